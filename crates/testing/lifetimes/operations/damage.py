"""Flips bits on a node's disk, and expects the repairs that the section "Damaged files" of the manual promises."""

from dataclasses import dataclass
from pathlib import Path

from claims import Violation, expect
from node import Node
from plan import Operation
from records import Payload
from world import World

# The layout of a chunk file: see synod_types::chunk.
FILE_HEADER_BYTES = 64
RECORD_OVERHEAD_BYTES = 52
RECORD_MAGIC = b"SYNR"


@dataclass(frozen=True)
class Flip:
    file: Path
    offset: int
    original: bytes

    def is_repaired(self) -> bool:
        with self.file.open("rb") as opened:
            opened.seek(self.offset)
            return opened.read(1) == self.original


def damage_disk(world: World, operation: Operation) -> bool:
    """Damages the newest snapshot. If peers have copies, also damages a payload and an old record of the ledger."""
    node = operation.select(world.network.nodes)
    node.kill()
    damage_snapshot(world, node)
    payload = damage_payload(world, node)
    record = damage_record(world, node) if world.network.others(node) else None
    node.start()
    world.monitor.await_node(node)
    if record:
        expect("a node repairs a damaged record", record, record.is_repaired)
    if payload:
        # A node notices a damaged payload only when a client reads it.
        response = world.client.get(world.consortium.parties[node.owner], f"/node/payloads/{payload.id}", [node])
        if response.body != payload.content:
            raise Violation("a node repairs a damaged payload", f"{response} for {payload}")
    return True


def damage_snapshot(world: World, node: Node) -> None:
    if snapshots := list(node.ledger.glob("snapshot_*.sealed")):
        newest = max(snapshots, key=lambda file: file.stat().st_mtime_ns)
        flip(world, newest, range(newest.stat().st_size))


def damage_payload(world: World, node: Node) -> Payload | None:
    for payload in world.application.stored_payloads():
        copies = payload.copies(world.network)
        if node in copies and len(copies) > 1:
            file = node.payload_file(payload.id)
            flip(world, file, range(file.stat().st_size))
            return payload
    return None


def damage_record(world: World, node: Node) -> Flip:
    """Damages a record in the older half of the first file. These are committed, so every peer has them."""
    file = min(node.ledger.glob("ledger_*.chunk"))
    records = record_ranges(file.read_bytes())
    return flip(world, file, world.random.choice(records[: len(records) // 2 + 1]))


def record_ranges(chunk: bytes) -> list[range]:
    records = []
    start = FILE_HEADER_BYTES
    while chunk.startswith(RECORD_MAGIC, start):
        payload_bytes = int.from_bytes(chunk[start + 4 : start + 8], "little")
        end = start + RECORD_OVERHEAD_BYTES + payload_bytes
        records.append(range(start, end))
        start = end
    return records


def flip(world: World, file: Path, offsets: range) -> Flip:
    offset = world.random.choice(offsets)
    world.synod.note(f"flipping the lowest bit at offset {offset} of {file}")
    with file.open("r+b") as opened:
        opened.seek(offset)
        original = opened.read(1)
        opened.seek(offset)
        opened.write(bytes([original[0] ^ 1]))
    return Flip(file, offset, original)
