"""The operations on nodes, by the guide "Add and remove nodes"."""

from checks import check_shares
from claims import Violation, attempts, expect
from consortium import LEASE_SECONDS, PROTOCOL_LIFETIMES, Party
from node import Node
from plan import Operation
from refusals import are_enough
from votes import action
from world import World

# The most nodes that a lifetime keeps for long.
NODES_MAX = 5

# The fewest writes that a node misses during its maintenance.
MISSED_WRITES_MIN = 3


def add_voter(world: World, operation: Operation) -> bool:
    if len(world.network.nodes) >= NODES_MAX:
        return False
    return add(world, next_owner(world, operation), is_voter=True)


def add_validator(world: World, operation: Operation) -> bool:
    nodes = world.network.nodes
    if len(nodes) >= NODES_MAX or not all(node.is_voter for node in nodes):
        return False
    return add(world, next_owner(world, operation), is_voter=False)


def remove_node(world: World, operation: Operation) -> bool:
    return remove(world, operation.select(world.network.nodes))


def replace_machine(world: World, operation: Operation) -> bool:
    old = operation.select(world.network.nodes)
    if not add_successor(world, old):
        return False
    if world.consortium.protocol < PROTOCOL_LIFETIMES:
        # No refusal guards the last copies here, so the operator compares the two nodes first.
        world.application.pause()
        new = world.network.nodes[-1]
        held = {payload.id for payload in world.application.stored_payloads() if old.owner in payload.holders}
        expect("a new node copies the payloads of its owner", new, lambda: held <= new.payloads())
        world.monitor.await_older_records(new)
    return remove(world, old)


def lose_disk(world: World, operation: Operation) -> bool:
    """Members accept the loss of what only that disk had."""
    lost = operation.select(world.network.nodes)
    if not may_stop(world, lost):
        return False
    lost.kill()
    # The manual says to add the new node first, unless one of three is down.
    has_successor = len(world.network.voters()) != 3 and add_successor(world, lost)
    world.votes.decide(world.votes.accepting_lost_payloads(action("remove_node", node=lost.slot)))
    retire(world, [lost])
    world.application.pause()
    world.application.give_up_payloads(lost.owner)
    if not has_successor and not add_successor(world, lost):
        raise Violation("members can replace a lost node", lost)
    return True


def renew_node_key(world: World, operation: Operation) -> bool:
    return renew(world, operation.select(world.network.nodes))


def maintain(world: World, operation: Operation) -> bool:
    """Stops a node for longer than its lease, if it has one."""
    node = operation.select(world.network.nodes)
    if not may_stop(world, node):
        return False
    node.stop()
    for _ in range(MISSED_WRITES_MIN):
        world.application.write("log")
    # The leader suspends no node that the network needs, so this wait may end without a suspension.
    if world.consortium.is_leased and any(world.monitor.is_suspended(node) for _ in attempts(2 * LEASE_SECONDS)):
        reinstate(world, node)
    else:
        node.start()
    return True


def restart_all(world: World, _operation: Operation) -> bool:
    for node in world.network.nodes:
        node.kill()
    for node in world.network.nodes:
        node.start()
    return True


def add(world: World, owner: Party, *, is_voter: bool) -> bool:
    """Starts a new machine, and has members admit it."""
    node = world.network.create_node(owner, is_voter=is_voter)
    node.start()
    if not world.votes.try_decide(node.proposal.read_text()):
        node.stop()
        return False
    world.network.list_node(node)
    world.network.write_files()
    world.monitor.await_node(node)
    world.monitor.await_configuration()
    return True


def add_successor(world: World, old: Node) -> bool:
    return add(world, world.consortium.parties[old.owner], is_voter=old.is_voter)


def remove(world: World, node: Node) -> bool:
    if not world.votes.try_decide(action("remove_node", node=node.slot)):
        return False
    retire(world, [node])
    if world.consortium.protocol < PROTOCOL_LIFETIMES:
        world.application.pause()
        world.application.give_up_payloads(node.owner)
    return True


def retire(world: World, removed: list[Node]) -> None:
    """Keeps removed nodes running until their status says so, and the others accept writes."""

    def has_left(node: Node) -> bool:
        return not node.is_running() or world.monitor.status(node).get("role") == "removed"

    world.network.nodes = world.network.others(*removed)
    expect("a removed node learns of its removal", removed, lambda: all(map(has_left, removed)))
    world.monitor.await_configuration()
    world.application.write("log")
    for node in removed:
        node.stop()
    world.network.write_files()


def renew(world: World, node: Node) -> bool:
    if not world.votes.try_decide(world.synod.run("node", "renew", "--dir", node.home)):
        return False
    expect("a node stops when members replace its key", node, lambda: not node.is_running())
    node.start()
    return True


def reinstate(world: World, suspended: Node) -> None:
    # Under an earlier protocol, a suspension takes its owner's share.
    if world.consortium.protocol >= PROTOCOL_LIFETIMES:
        check_shares(world, world.network.owners())
    if not renew(world, suspended):
        raise Violation("members can reinstate a suspended node", suspended)


def may_stop(world: World, node: Node) -> bool:
    """Whether the others commit without `node`."""
    voters = world.network.voters()
    return are_enough(voters - {node}, voters, is_cosigned=world.consortium.is_cosigned)


def next_owner(world: World, operation: Operation) -> Party:
    """One of the organisations with the fewest nodes."""
    counts = {party: len(world.network.nodes_of(party.id)) for party in world.consortium.actors()}
    fewest = min(counts.values())
    return operation.select([party for party, count in counts.items() if count == fewest])
