"""What must hold after each operation. The application is paused meanwhile."""

import random
from collections.abc import Sequence
from pathlib import Path
from typing import TypeVar

from claims import Violation, attempts, expect
from client import Request
from consortium import Party
from records import Payload, Record
from world import World

Item = TypeVar("Item")

# Verifying a receipt costs a command, so only one in this many fetched receipts is verified.
RECEIPTS_PER_VERIFICATION = 10


def check_step(world: World, sample_size: int) -> None:
    """Checks the network, and up to `sample_size` each of the records, the lost records and the receipts."""
    world.monitor.await_nodes()
    check_commits(world)
    check_nodes(world)
    check_shares(world, world.network.owners())
    for identity in world.network.former_identities():
        check_former_key(world, identity)
    check_copies(world)

    records = world.application.records
    for record in sample(records, sample_size):
        check_readers(world, record)
    for record in sample(world.application.lost, sample_size):
        check_lost(world, record)

    # Only its author gets the receipt of a private record.
    provable = [record for record in records if record.author in world.consortium.parties]
    chosen = sample(provable, sample_size)
    for record in chosen:
        fetch_receipt(world, record)
    for record in chosen[::RECEIPTS_PER_VERIFICATION]:
        verify_receipt(world, record)


def check_commits(world: World) -> None:
    """Writes with a command, and to each adapter. All nodes run, so a payload must reach its holders."""
    author = random.choice(world.consortium.actors())
    world.synod.run("log", "put", "--key", 1, "--message", "it commits", "--identity", author.identity)
    for adapter in world.application.writer.adapters():
        record = world.application.write(adapter)
        if isinstance(record, Payload) and not record.is_stored:
            complete_upload(world, record)


def complete_upload(world: World, payload: Payload) -> None:
    author = world.consortium.parties[payload.author]
    expect("running holders store a payload", payload, lambda: world.application.writer.upload(author, payload))
    payload.is_stored = True


def check_nodes(world: World) -> None:
    for node in world.network.nodes:
        world.monitor.await_older_records(node)
        if proofs := world.monitor.get("/node/proofs", [node])["proofs"]:
            raise Violation("no honest node is accused", f"{node} has {proofs}")
        if refused := world.monitor.status(node).get("settings_refused"):
            raise Violation("adapters accept the settings that members decide", f"{node}: {refused}")
    for node in world.network.machines:
        if b"panicked" in node.log.read_bytes():
            raise Violation("no node panics", node.log)


def check_shares(world: World, holders: list[Party]) -> None:
    """Tests the share key of one of `holders`. From three holders on, a recovery must not need all of them."""
    holder = random.choice(holders)
    node = random.choice(world.network.running())
    world.monitor.await_node(node)
    shares = world.synod.json("share", "show", holder.share_key, "--ledger", node.home)
    if shares["holder"] != holder.id or shares["holders"] != len(holders):
        raise Violation("each owner of a node has a share", f"{holder.name} is one of {len(holders)}: {shares}")
    if len(holders) >= 3 and shares["needed"] >= len(holders):
        raise Violation("members can recover without one organisation", shares)


def check_former_key(world: World, identity: Path) -> None:
    for _ in attempts():
        response = world.client.send(identity, random.choice(world.network.nodes), Request("GET", "/app/log/1"))
        if not response.is_temporary():
            break
    if response.status != 403:
        raise Violation("a replaced or removed key has no rights", f"{identity.name}: {response}")


def check_copies(world: World) -> None:
    """Looks for the files of all payloads, and reads one with the command."""
    payloads = world.application.stored_payloads()
    for payload in payloads:
        if not payload.copies(world.network):
            raise Violation("a payload keeps a copy", f"no listed node has {payload}")
    for payload in sample(payloads, 1):
        holder = world.consortium.parties[payload.copies(world.network)[0].owner]
        content = world.synod.run("payload", "get", payload.id, "--raw", "--identity", holder.identity)
        payload.compare(content.encode(), payload.content)


def check_readers(world: World, record: Record) -> None:
    for party in world.consortium.actors():
        check_access(party, record, is_found=record.is_found_by(world.client, party))
        if isinstance(record, Payload) and record.is_stored:
            response = world.client.get(party, f"/node/payloads/{record.id}", record.copies(world.network))
            check_access(party, record, is_found=response.status == 200)
            if response.status == 200:
                record.compare(response.body, record.content)


def check_access(party: Party, record: Record, *, is_found: bool) -> None:
    if party.id in record.readers and not is_found:
        raise Violation("an actor reads all that it could read before", f"{party.name}, {record}")
    if party.id not in record.readers and is_found:
        raise Violation("an actor reads nothing more than before", f"{party.name}, {record}")


def check_lost(world: World, record: Record) -> None:
    """Checks that the IDs of a record that a recovery has lost name nothing else."""
    if world.monitor.get(f"/node/tx/{record.txid}")["status"] == "Committed":
        raise Violation("no ID names two things", f"another transaction has the ID of {record}")
    for party in world.consortium.actors():
        if record.is_found_by(world.client, party):
            raise Violation("a recovery keeps nothing from after its backup", record)


def fetch_receipt(world: World, record: Record, suffix: str = "") -> bytes:
    response = world.client.get(world.consortium.parties[record.author], f"/node/receipt/{record.txid}{suffix}")
    if response.status != 200:
        raise Violation("old receipts can be fetched", f"{response} for {record}")
    if record.claims_digest() not in response.body:
        raise Violation("no ID names two things", f"the receipt from {response.node} does not prove {record}")
    return response.body


def verify_receipt(world: World, record: Record) -> None:
    """Verifies the certified receipt, which contains the ordinary one, or else the ordinary receipt."""
    file = world.folder / "receipt.bin"
    options = ["--service", world.service_keys, *record.verify_options()]
    if record.cosigners:
        file.write_bytes(fetch_receipt(world, record, "/certified"))
        options += ["--cosigners", record.cosigners]
    else:
        file.write_bytes(fetch_receipt(world, record))
    verified = world.synod.json("receipt", "verify", file, *options)
    record.compare(verified["txid"], record.txid)
    record.compare(verified["claims"], record.claims_digest().hex())


def check_ledgers(world: World) -> None:
    """Stops all nodes, and verifies their files."""
    for node in world.network.nodes:
        node.stop()
    for node in world.network.nodes:
        world.synod.run("ledger", "verify", node.ledger)


def sample(items: Sequence[Item], size: int) -> list[Item]:
    return random.sample(items, min(size, len(items)))
