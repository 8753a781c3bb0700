#!/usr/bin/env python3
"""Counts the work of a write, and fails if a count is more than 5 % above that in benches/counts.json.

Those are counts of an idle x86-64 with two cores: under load, a lone write needs more wake-ups.
Builds a benchmark with cargo. Needs valgrind, and perf with the right to read tracepoints.

One thread of each worker, the executor, handles transactions in order. Other threads decode and index them.
The counted transfer is a confidential ERC-20 transfer, in blocks of 200, without the recovery of its sender.
A follower takes a slower path for blocks with imports, private transactions, mints or callbacks.
`benches/threads.py SYNOD WORKLOAD` measures the CPU time of all threads.

Besides its wake-ups and system calls, a lone write on three nodes waits for two signatures and their two checks.
In full blocks, a write shares these costs with hundreds of others. With 1,000 signed requests in flight, about 100
share one verification.

For each transaction, the formats make a follower hash this many SHA-256 blocks:

| input | needed for | ERC-20 transfer | message of 100 bytes |
|---|---|---|---|
| write set, with 24 bytes of salt and seqno | receipts | 7 or 8 | 3 or 4 |
| evidence, leaf and Merkle tree | receipts in the format of CCF | 8 | 8 |
| claims | the derived reply | 2 | |
| ciphertext | audits without keys | 6 | 3 |
"""

import argparse
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
from collections.abc import Iterator

import instructions
import network_counts
from instructions import Counts
from sandbox import OPTIONS, Sandbox

RECORDED = pathlib.Path(__file__).with_suffix(".json")
GROWTH_MAX = 1.05
ROUNDS = 7

# The size of a client's batches depends on when its responses arrive, so this count has a fixed bound.
REQUESTS_FOR_A_VERIFICATION_MIN = 32


def medians(rounds: list[Counts]) -> Counts:
    return {kind: round(statistics.median(counts[kind] for counts in rounds), 2) for kind in rounds[0]}


def count(executor: str, synod: str) -> Iterator[tuple[str, Counts]]:
    with Sandbox(synod) as network:
        yield "lone write on three nodes", medians([network_counts.lone_write(network) for _ in range(ROUNDS)])
    for worker, arguments in instructions.WORKERS.items():
        for threads, counts in instructions.count(executor, arguments).items():
            yield f"transfer, {worker}, {threads}", counts
    restored = subprocess.check_output([executor, "restart"], text=True)
    yield "slot after a restart", {"bytes": int(restored.split()[0])}


def show_serial_times(synod: str, baseline: str, workload: str) -> None:
    """The CPU time of a leader's serial threads, as parts of that of the baseline's worker and manager together."""
    options = OPTIONS.get(workload, [])
    with Sandbox(synod, *options) as ours, Sandbox(baseline, *options) as theirs:
        rounds: dict[Sandbox, list[Counts]] = {ours: [], theirs: []}
        for number in range(ROUNDS):
            order = (ours, theirs) if number % 2 else (theirs, ours)
            times = {network: network_counts.serial_times(network, workload) for network in order}
            chain = times[theirs]["synod-worker"] + times[theirs]["manager"]
            for network, ratios in rounds.items():
                ratios.append({thread: time / chain for thread, time in times[network].items()})
    show(f"{workload}, the leader's CPU time, baseline", medians(rounds[theirs]))
    show(f"{workload}, the leader's CPU time", medians(rounds[ours]))


def show(row: str, counts: Counts) -> None:
    print(f"{row:52}", "; ".join(f"{value:,} {kind}" for kind, value in counts.items()), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("synod", help="the program of this checkout")
    parser.add_argument("--baseline", help="also compare CPU times with this program; they are too noisy to fail")
    parser.add_argument("--record", action="store_true", help="write the counts to benches/counts.json")
    options = parser.parse_args()
    for program in filter(None, ["valgrind", "perf", options.synod, options.baseline]):
        if not shutil.which(program):
            sys.exit(f"error: cannot find the program {program}")
    executor = instructions.build()
    # Pools and wake-ups follow the number of cores.
    os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:2])

    counted: dict[str, Counts] = {}
    for row, counts in count(executor, options.synod):
        counted[row] = counts
        show(row, counts)
    batch_size = network_counts.requests_for_a_verification(options.synod)
    show("signed writes, 1,000 in flight", {"requests for each verification": batch_size})
    if options.baseline:
        for workload in ("erc20", "confidential", "log"):
            show_serial_times(options.synod, options.baseline, workload)
    if options.record:
        RECORDED.write_text(json.dumps(counted, indent=2) + "\n")

    recorded = json.loads(RECORDED.read_text())
    if recorded.keys() != counted.keys():
        sys.exit("error: other rows are recorded\nhint: run this with --record")
    grown = [
        f"error: {row}: {value} {kind}, but {recorded[row][kind]} are recorded"
        for row, counts in counted.items()
        for kind, value in counts.items()
        if value > GROWTH_MAX * recorded[row][kind]
    ]
    if grown:
        sys.exit("\n".join([*grown, "hint: if the growth is intended, run this with --record"]))
    if batch_size < REQUESTS_FOR_A_VERIFICATION_MIN:
        sys.exit(f"error: a verification must cover at least {REQUESTS_FOR_A_VERIFICATION_MIN} requests")


if __name__ == "__main__":
    main()
