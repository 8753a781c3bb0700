"""The operations of the manual, with the names and the limits that they have in the simulator.

An operation returns whether it was carried out. Otherwise it had no object, or members were refused it.
"""

from collections.abc import Callable

from plan import Operation
from world import World

from operations import damage, nodes, organisations, recovery, settings

OPERATIONS: dict[str, Callable[[World, Operation], bool]] = {
    "add-node": nodes.add_voter,
    "add-validator": nodes.add_validator,
    "remove-node": nodes.remove_node,
    "replace-machine": nodes.replace_machine,
    "lose-disk": nodes.lose_disk,
    "damage-disk": damage.damage_disk,
    "renew-node-key": nodes.renew_node_key,
    "maintenance": nodes.maintain,
    "restart-all": nodes.restart_all,
    "add-member": organisations.add_member,
    "remove-member": organisations.remove_member,
    "replace-actor-key": organisations.replace_actor_key,
    "rotate-service": settings.rotate_service,
    "toggle-cosigning": settings.toggle_cosigning,
    "toggle-signed-requests": settings.toggle_signed_requests,
    "toggle-leases": settings.toggle_leases,
    "raise-protocol": settings.raise_protocol,
    "add-adapter": settings.add_adapter,
    "backup": recovery.backup,
    "recover": recovery.recover,
}
