#!/usr/bin/env python3
"""Compares builds in turn: compare.py ROUNDS WORKLOAD,... SYNOD...

The workloads are log, signed, one, many, large, erc20, batches, confidential, call, mainnet and mainnet-long. The policy is
confidential for call, and for confidential, which otherwise equals batches. signed is log with co-signatures and signed requests.
cosigned, cosigned-one and cosigned-erc20 are log, one and erc20 with co-signatures.
Prints medians, and the median ratio to the first build in the same round.
"""

import contextlib
import math
import statistics
import sys

from sandbox import OPTIONS, WORKLOADS, Sandbox

if len(sys.argv) < 4 or not sys.argv[1].isdigit() or not set(sys.argv[2].split(",")) <= set(WORKLOADS):
    sys.exit(__doc__)
rounds, workloads, builds = int(sys.argv[1]), sys.argv[2].split(","), sys.argv[3:]
for workload in workloads:
    with contextlib.ExitStack() as stack:
        options = OPTIONS.get(workload, [])
        sandboxes = [stack.enter_context(Sandbox(build, *options)) for build in builds]
        results = {sandbox: [] for sandbox in sandboxes}
        for number in range(rounds):
            first = number % len(sandboxes)
            for sandbox in sandboxes[first:] + sandboxes[:first]:
                results[sandbox].append(sandbox.bench(*WORKLOADS[workload]))
    for sandbox, own in results.items():
        def column(name):
            ratio = statistics.median(ours[name] / (theirs[name] or math.nan) for ours, theirs in zip(own, results[sandboxes[0]]))
            return f"{name} {statistics.median(ours[name] for ours in own):9.2f} x{ratio:.2f}"
        print(f"{workload:12}", *map(column, ["per_s", "p50_ms", "leader_us", "follower_us", "bytes"]), sandbox.synod, sep="  ", flush=True)
