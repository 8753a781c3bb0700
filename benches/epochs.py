#!/usr/bin/env python3
"""Compares two networks under the same load, in turns: epochs.py [PAIRS]

One network begins an epoch every second, the other none. Prints the CPU time of all nodes for each transaction at full
load, and the longest wait for a commit at 10,000 writes a second. Needs `synod` in the path.
"""

import pathlib
import subprocess
import sys

from members import decide, synod
from sandbox import Sandbox

WORKLOAD = "bench log --connections 1 --depth 1000 --duration 4"


def measure(name: str, network: Sandbox) -> None:
    full = synod(network, *WORKLOAD.split())
    cpu_us = sum(full["cpu_s"]["nodes"]) / full["transactions"] * 1e6
    waits = synod(network, *WORKLOAD.split(), "--rate", "10000")["quorum_commit_ms"]
    print(f"{name:8} {cpu_us:6.2f} µs of CPU   p99 {waits['p99']:5.1f} ms   longest {waits['max']:5.1f} ms", flush=True)


def count_epochs(network: Sandbox) -> int:
    node = pathlib.Path(network.nodes).with_name("node-1")
    ledger = subprocess.check_output([network.synod, "ledger", "show", node], text=True)
    return sum("epoch" in line for line in ledger.lower().splitlines())


def main(pairs: int = 8) -> None:
    with Sandbox("synod") as with_epochs, Sandbox("synod") as without_epochs:
        decide(with_epochs, 'action = "set_epochs"\nvalue = { length_seconds = 1, key_lifetime_seconds = 2 }')
        for _ in range(pairs):
            measure("with", with_epochs)
            measure("without", without_epochs)
        print(f"epochs: {count_epochs(with_epochs)}")


if __name__ == "__main__":
    if len(sys.argv) > 2 or not all(map(str.isdigit, sys.argv[1:])):
        sys.exit(__doc__)
    main(*map(int, sys.argv[1:]))
