#!/usr/bin/env python3
"""Compares networks of four nodes with and without co-signatures, in turns: cosigning.py ROUNDS SYNOD"""

import statistics
import sys
from contextlib import ExitStack

from sandbox import WORKLOADS, Sandbox

MODES = {"ordinary": ["--cosigned=false"], "co-signed": ["--signed-requests=false"], "and signed": []}


def main(rounds: int, program: str) -> None:
    with ExitStack() as stack:
        networks = [
            stack.enter_context(Sandbox(program, "--nodes", "4", "--members", "4", *options))
            for options in MODES.values()
        ]
        for workload in ("erc20", "batches", "log", "one"):
            results = [[network.bench(*WORKLOADS[workload]) for network in networks] for _ in range(rounds)]
            for place, mode in enumerate(MODES):
                rate, cpu = (statistics.median(turn[place][name] for turn in results) for name in ("per_s", "cpu_us"))
                ratio = statistics.median(turn[place]["per_s"] / turn[0]["per_s"] for turn in results)
                print(f"{workload:8} {mode:11} {rate:8.0f} a second {cpu:6.0f} µs of CPU  x{ratio:.2f}", flush=True)


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(int(sys.argv[1]), sys.argv[2])
