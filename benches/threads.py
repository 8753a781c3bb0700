#!/usr/bin/env python3
"""Prints the CPU time and the wake-ups of each thread, for each transaction: threads.py SYNOD WORKLOAD...

The workloads are those of compare.py. Threads with the same name are added up, and the followers averaged.
"""

import collections
import contextlib
import pathlib
import sys

from members import Json, synod
from sandbox import OPTIONS, WORKLOADS, Sandbox, processes_of

# By the role of the node and the name of the thread.
Counts = collections.defaultdict[tuple[str, str], float]


def counters(nodes: list[Json]) -> tuple[Counts, Counts]:
    """The CPU time in µs, and how often the threads have waited."""
    cpu, waits = Counts(float), Counts(float)
    for node in nodes:
        share = 1 if node["role"] == "leader" else 1 / (len(nodes) - 1)
        for thread in (it for pid in processes_of(node["pid"]) for it in pathlib.Path(f"/proc/{pid}/task").iterdir()):
            # It may have ended meanwhile.
            with contextlib.suppress(OSError):
                status = dict(line.split(":\t", 1) for line in (thread / "status").read_text().splitlines())
                key = (node["role"], status["Name"])
                cpu[key] += share * int((thread / "schedstat").read_text().split()[0]) / 1e3
                waits[key] += share * int(status["voluntary_ctxt_switches"])
    return cpu, waits


def account(program: str, workload: str) -> None:
    with Sandbox(program, *OPTIONS.get(workload, [])) as network:
        nodes = synod(network, "node", "status")["nodes"]
        synod(network, "bench", *WORKLOADS[workload])
        cpu_before, waits_before = counters(nodes)
        result = synod(network, "bench", *WORKLOADS[workload])
        cpu, waits = counters(nodes)
    count = result["transactions"]
    print(f"{workload}: {result['committed_per_s']:.0f} a second")
    for key in sorted(cpu):
        used, woken = cpu[key] - cpu_before[key], waits[key] - waits_before[key]
        if used > 10_000:
            print(f"{key[0]:>10} {key[1]:14} {used / count:8.1f} µs {woken / count:7.3f} wake-ups")


if __name__ == "__main__":
    if len(sys.argv) < 3 or not set(sys.argv[2:]) <= set(WORKLOADS):
        sys.exit(__doc__)
    for name in sys.argv[2:]:
        account(sys.argv[1], name)
