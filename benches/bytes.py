#!/usr/bin/env python3
"""Prints the bytes that a transaction takes in a ledger with full blocks, and what they are for: bytes.py SYNOD

The last lines are for a moderate load on three nodes, without and with a least time between blocks.

The parts have the sizes that an auditor sees. The rest is leaves, claims, request IDs and sizes, less what is
stored only once or derived.
"""

import collections
import json
import pathlib
import subprocess
import sys

from members import decide, synod
from sandbox import Sandbox


def account(program: str, workload: str) -> None:
    with Sandbox(program, "--nodes", "1") as network:
        folder = pathlib.Path(network.nodes).parent
        subprocess.run(
            [program, "identity", "new", "--name", "Eve", "--out", folder / "eve"], capture_output=True, check=True
        )
        decide(network, 'action = "grant_auditor"\nname = "Eve"\ncertificate_file = "eve.crt"\npart = "application"')

        def size() -> int:
            return sum(file.stat().st_size for file in (folder / "node-1/ledger").glob("*.chunk"))

        before = size()
        count = synod(network, "bench", *workload.split())["transactions"]
        total = size() - before
        decrypt = [program, "audit", "decrypt", "--json", "--key", str(folder / "eve.key"), str(folder / "node-1")]
        lines = subprocess.run(decrypt, capture_output=True, check=True).stdout.splitlines()

    digits: collections.Counter[str] = collections.Counter()
    for transaction in map(json.loads, lines):
        digits.update({part: len(transaction.get(part) or "") for part in ("input", "reply")})
        for write in transaction["writes"]:
            digits[write["map"]] += len(write["key"]) + len(write["value"] or "")
    parts = {part: own / 2 / count for part, own in digits.most_common() if own > 2 * count}
    print(f"{workload}: {total / count:.0f} bytes")
    for part, own in [*parts.items(), ("the rest", total / count - sum(parts.values()))]:
        print(f"{own:10.0f}  {part}")


def account_moderate_load(program: str, policy: str, interval_ms: int) -> None:
    """Each run first deploys a token and mints it. The difference between two runs leaves that out."""
    with Sandbox(program, "--policy", policy) as network:
        decide(network, f'action = "set_block_interval"\nmilliseconds = {interval_ms}')

        def ledger_bytes_of(count: int) -> int:
            before = network.ledger_bytes()
            workload = f"erc20 --rate 100 --transactions {count} --duration 60"
            assert synod(network, "bench", *workload.split())["transactions"] == count
            return int(network.ledger_bytes() - before)

        size = (ledger_bytes_of(3_000) - ledger_bytes_of(1_000)) / 2_000
    print(f"100 transfers a second, {policy}, block_interval_ms = {interval_ms}: {size:.0f} bytes")


if len(sys.argv) != 2:
    sys.exit(__doc__)
account(sys.argv[1], "erc20 --transactions 20000 --depth 2000")
account(sys.argv[1], "erc20 --transactions 20000 --depth 20 --batch 100")
account(sys.argv[1], "log --transactions 50000 --depth 2000 --size 100")
account(sys.argv[1], "log --transactions 500 --depth 100 --size 65536")
for interval_ms in (0, 100, 500):
    for policy in ("transparent", "confidential"):
        account_moderate_load(sys.argv[1], policy, interval_ms)
