"""The operations on members and participants, by the guide "Add and remove members"."""

import dataclasses
import tomllib

from consortium import PROTOCOL_LIFETIMES, Party
from plan import Operation
from votes import action
from world import World

from operations.nodes import retire

# The fewest and the most members that a lifetime keeps. Each ballot costs a command.
MEMBERS_MIN = 2
MEMBERS_MAX = 4


def add_member(world: World, _operation: Operation) -> bool:
    if len(world.consortium.members()) >= MEMBERS_MAX:
        return False
    member = world.network.create_party("member")
    world.votes.decide(action("add_member", name=member.name, certificate_file=member.certificate.name))
    # A node refuses the new member until it has applied the decision.
    world.monitor.await_nodes()
    world.consortium.parties[member.id] = member
    register_share_keys(world, [member])
    return True


def remove_member(world: World, operation: Operation) -> bool:
    """Removes a member with its nodes. Members accept the loss of the payloads that only those nodes have."""
    members = world.consortium.members()
    if len(members) <= MEMBERS_MIN:
        return False
    member = operation.select(members)
    world.application.pause()
    nodes = world.network.nodes_of(member.id)
    actions = [action("remove_node", node=node.slot) for node in nodes]
    actions.append(action("remove_member", id=member.name))
    if not world.votes.try_decide(world.votes.accepting_lost_payloads("".join(actions)), leaving=member):
        return False
    del world.consortium.parties[member.id]
    retire(world, nodes)
    world.application.give_up_payloads(member.id)
    return True


def replace_actor_key(world: World, operation: Operation) -> bool:
    parties = world.consortium.parties
    old = operation.select(world.consortium.actors())
    new = world.network.create_party(old.role, old.name)
    world.application.pause()
    world.votes.decide(action(f"replace_{old.role}", id=old.name, certificate_file=new.certificate.name), leaving=old)
    if world.consortium.protocol >= PROTOCOL_LIFETIMES:
        parties[old.id] = dataclasses.replace(new, id=old.id)
    else:
        # Under an earlier protocol, the successor is another actor. It inherits the nodes, but no data.
        del parties[old.id]
        parties[new.id] = new
        for node in world.network.nodes_of(old.id):
            node.owner = new.id
        world.application.give_up_payloads(old.id)
    world.network.write_files()
    return True


def register_share_keys(world: World, parties: list[Party]) -> None:
    """Creates the share keys of `parties`, and registers them in one proposal."""
    actions = []
    for party in parties:
        printed = world.synod.run("share", "new", "--owner", party.certificate, "--out", party.share_key)
        [fields] = tomllib.loads(printed)["action"]
        actions.append(action("set_share_key", id=fields["id"], public_key=fields["public_key"]))
    world.votes.decide("".join(actions))
