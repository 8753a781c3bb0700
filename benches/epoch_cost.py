#!/usr/bin/env python3
"""Measures the start of an epoch in networks of 4 and 25 organisations: epoch_cost.py SYNOD...

Each organisation has one node and one share key. Prints the bytes that an epoch adds to the ledger, and the longest
wait of one client that writes without a pause, with and without an epoch's start. All nodes share this machine, and
each of them computes all shares.
"""

import statistics
import sys
import time

from members import decide, synod
from sandbox import Sandbox

EPOCH_SECONDS = 2
RUNS = 5
WRITES = f"bench log --connections 1 --depth 1 --duration {EPOCH_SECONDS}"


def longest_wait(network: Sandbox) -> float:
    """The median over several runs, in milliseconds."""
    return float(statistics.median(synod(network, *WRITES.split())["quorum_commit_ms"]["max"] for _ in range(RUNS)))


def measure(program: str, organisations: int) -> None:
    count = str(organisations)
    with Sandbox(program, "--nodes", count, "--members", count, "--cosigned=false") as network:
        without_epochs = longest_wait(network)
        epochs = f"{{ length_seconds = {EPOCH_SECONDS}, key_lifetime_seconds = 600 }}"
        decide(network, f'action = "set_epochs"\nvalue = {epochs}')
        with_epochs = longest_wait(network)
        # An epoch ends on time if it has a transaction, and an empty one never does.
        time.sleep(2 * EPOCH_SECONDS)
        before = network.ledger_bytes()
        network.bench("log", "--transactions", "1")
        time.sleep(2 * EPOCH_SECONDS)
        size = network.ledger_bytes() - before
    waits = f"longest wait {with_epochs:5.1f} ms, without an epoch {without_epochs:5.1f} ms"
    print(f"{program}: {organisations:2} organisations   {size:6} bytes with one write   {waits}", flush=True)


if __name__ == "__main__":
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    for size in [4, 25]:
        for argument in sys.argv[1:]:
            measure(argument, size)
