"""The operations of the guides "Backup" and "Disaster recovery"."""

import copy
from pathlib import Path

from claims import Violation
from consortium import PROTOCOL_LIFETIMES
from node import Node
from plan import Operation
from records import Payload
from world import Backup, World

from operations.nodes import add, next_owner
from operations.settings import rotate_service


def backup(world: World, operation: Operation) -> bool:
    back_up(world, operation.select(world.network.nodes))
    return True


def recover(world: World, operation: Operation) -> bool:
    """All nodes are lost, with their payloads. A new node continues the last backup, and members add nodes again."""
    assert world.backup, "each lifetime begins with a backup"
    world.application.pause()
    for node in world.network.nodes:
        node.kill()
    world.network.nodes = []
    return_to(world, world.backup)
    rescue = continue_ledger(world, world.backup)
    world.network.list_node(rescue)
    world.network.write_files()
    rescue.start()
    world.monitor.await_node(rescue)
    world.hand_out_cosigners()

    world.application.resume()
    size = 4 if world.consortium.is_cosigned else 3
    while len(world.network.nodes) < size:
        if not add(world, next_owner(world, operation), is_voter=True):
            raise Violation("a recovered network admits nodes", "members were refused")
    rotate_service(world, operation)
    # A second recovery from the same backup would fork the ledger.
    back_up(world, rescue)
    return True


def back_up(world: World, node: Node) -> None:
    """The application pauses, so that the player knows which records the copy has."""
    world.application.pause()
    last = world.application.write("log")
    world.monitor.await_node(node)
    if last.cosigners:
        # The certificate of the last write follows it into the ledger.
        world.client.get(world.consortium.parties[last.author], f"/node/receipt/{last.txid}/certified", [node])
    ledger = world.folder / f"backup-of-{node.machine.name}"
    world.synod.run("backup", ledger, "--node", node.home)
    world.synod.run("ledger", "verify", ledger)
    constitution = world.folder / "constitution-saved.toml"
    constitution.write_text(world.synod.run("constitution", "show"))
    records = copy.deepcopy(world.application.records)
    world.backup = Backup(ledger, constitution, copy.deepcopy(world.consortium), world.network.owners(), records)


def return_to(world: World, saved: Backup) -> None:
    """Forgets all that has happened since the backup. A backup contains no payloads."""
    application = world.application
    application.lost += application.records[len(saved.records) :]
    application.records = saved.records
    for payload in application.stored_payloads():
        payload.is_stored = False
    world.network.consortium = saved.consortium
    # Under an earlier protocol, a recovered network uses the IDs of lost payloads and proposals again.
    if saved.consortium.protocol < PROTOCOL_LIFETIMES:
        application.lost = [record for record in application.lost if not isinstance(record, Payload)]
        world.votes.used_ids.clear()


def continue_ledger(world: World, saved: Backup) -> Node:
    """Returns the new node, which does not run yet."""
    rescue = world.network.create_node(world.consortium.members()[0])
    plan = rescue.machine / "recovery.json"
    world.synod.run("recover", "plan", "--ledger", saved.ledger, "--node", rescue.proposal, "--out", plan)
    approvals = approve(world, saved, plan)
    finished = world.synod.json("recover", "finish", plan, "--ledger", saved.ledger, "--dir", rescue.home, *approvals)
    rescue.slot = finished["slot"]
    return rescue


def approve(world: World, saved: Backup, plan: Path) -> list[Path]:
    """Collects the approvals and the shares. With three share holders or more, one has lost its share key."""
    holders = list(saved.share_holders)
    if len(holders) >= 3:
        holders.remove(world.random.choice(holders))
    approvals = []
    for party in world.consortium.actors():
        keys: list[object] = []
        if party.role == "member":
            keys += ["--identity", party.identity]
        if party in holders:
            keys += ["--share-key", party.share_key]
        if not keys:
            continue
        approval = plan.with_name(f"approval-of-{party.name}.json")
        copies = ["--ledger", saved.ledger, "--constitution", saved.constitution]
        world.synod.run("recover", "approve", plan, *copies, *keys, "--out", approval)
        approvals.append(approval)
    return approvals
