"""The votes on the network as a whole: its modes, its protocol, its adapters and its service key."""

import time

import adapters
from claims import Violation, expect
from commands import CommandFailed
from consortium import LEASE_SECONDS, PROTOCOL_LATEST, PROTOCOL_LIFETIMES
from plan import Operation
from votes import action
from world import World


def rotate_service(world: World, _operation: Operation) -> bool:
    world.votes.decide(action("rotate_service_identity"))
    # The new key is in force from the next block on.
    world.application.write("log")
    world.hand_out_service_keys()
    return True


def toggle_cosigning(world: World, _operation: Operation) -> bool:
    # For a write during the vote, it would be unknown whether it must have a certificate.
    world.application.pause()
    value = not world.consortium.is_cosigned
    if not world.votes.try_decide(action("set_cosigning", value=value)):
        return False
    world.consortium.is_cosigned = value
    world.hand_out_cosigners()
    for record in world.application.records:
        record.cosigners = None
    return True


def toggle_signed_requests(world: World, _operation: Operation) -> bool:
    value = not world.consortium.requires_signatures
    world.votes.decide(action("set_signed_requests", value=value))
    world.consortium.requires_signatures = value
    return True


def toggle_leases(world: World, _operation: Operation) -> bool:
    was_leased = world.consortium.is_leased
    world.votes.decide(action("set_lease") if was_leased else action("set_lease", seconds=LEASE_SECONDS))
    world.consortium.is_leased = not was_leased
    world.consortium.last_lease_ends = time.monotonic() + LEASE_SECONDS
    return True


def try_protocol(world: World, number: int) -> bool:
    """A new protocol needs every node, so members may be refused while a lease restarts one."""
    try:
        world.votes.decide(action("set_protocol", number=number))
    except CommandFailed as refusal:
        may_be_restarting = world.consortium.is_leased or time.monotonic() < world.consortium.last_lease_ends
        if "ProtocolUnknown" not in refusal.stderr or not may_be_restarting:
            raise
        world.votes.withdraw_open_proposals()
        return False
    return True


def raise_protocol(world: World, operation: Operation) -> bool:
    """With an odd pick, members stop at protocol 6. They then vote for unique IDs of payloads."""
    consortium = world.consortium
    if consortium.protocol == PROTOCOL_LATEST:
        return False
    stops_on_the_way = consortium.protocol < PROTOCOL_LIFETIMES and operation.pick % 2 == 1
    target = PROTOCOL_LIFETIMES if stops_on_the_way else PROTOCOL_LATEST
    expect("valid decisions are accepted", "set_protocol", lambda: try_protocol(world, target))
    consortium.protocol = target
    if "payloads" in consortium.adapters:
        world.votes.decide(action("set_adapter", name="payloads", settings=adapters.settings("payloads", consortium)))
    return True


def add_adapter(world: World, operation: Operation) -> bool:
    """An earlier protocol must refuse a new adapter, so there the refusal counts as the operation."""
    consortium = world.consortium
    missing = [name for name in adapters.ADDABLE if name not in consortium.adapters]
    if not missing:
        return False
    name = operation.select(missing)
    proposal = action("set_adapter", name=name, settings=adapters.settings(name, consortium))
    if consortium.protocol < PROTOCOL_LIFETIMES:
        if world.votes.try_decide(proposal):
            raise Violation("a released protocol keeps its rules", f"members have added {name}")
        return True
    world.votes.decide(proposal)
    # An adapter gets its settings in a transaction that follows the decision.
    world.application.write("log")
    world.monitor.await_nodes()
    for node in world.network.nodes:
        response = world.client.get(consortium.members()[0], f"/app/{name}/", [node])
        if response.error_code() == "NoSuchAdapter":
            raise Violation("every node serves an added adapter", response)
    consortium.adapters.append(name)
    return True
