#!/usr/bin/env python3
"""Moves the last block of stopped ledgers to a new chunk file, as if the old one were full: begin-file.py LEDGER...

crates/base/types/src/chunk.rs describes the format.
"""

import struct
import sys
from collections.abc import Iterator
from pathlib import Path

FILE_HEADER_SIZE = 64
RECORD_OVERHEAD = 52
KIND_BLOCK = 0
CRC32C_POLYNOMIAL = 0x82F63B78


def begin_file(ledger: Path) -> None:
    path = max(ledger.glob("ledger_*.chunk"))
    content = path.read_bytes()
    # Nodes delete files only up to one that begins with a block.
    offset, index = list(blocks_of(content))[-1]
    header = content[:16] + struct.pack("<Q", index) + content[24:60]
    with (ledger / f"ledger_{index:020}.chunk").open("xb") as file:
        file.write(header + struct.pack("<I", crc32c(header)) + content[offset:])
    path.write_bytes(content[:offset])


def blocks_of(content: bytes) -> Iterator[tuple[int, int]]:
    """The offset and the index of each block in a chunk file."""
    offset = FILE_HEADER_SIZE
    while offset < len(content):
        payload_size, index, kind = struct.unpack_from("<4xIQ20xB", content, offset)
        if kind == KIND_BLOCK:
            yield offset, index
        offset += RECORD_OVERHEAD + payload_size


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (CRC32C_POLYNOMIAL if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


if __name__ == "__main__":
    for argument in sys.argv[1:]:
        begin_file(Path(argument))
