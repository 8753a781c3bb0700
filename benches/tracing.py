#!/usr/bin/env python3
"""Measures what tracing costs another actor, in turns: tracing.py [PAIRS [LOAD...]]

One actor transfers tokens: alone, and while fifty clients of another actor trace, simulate and subscribe. tracing.mjs
describes the loads paced, unpaced and heavy. Needs the tests' npm packages, and `synod` in the path.

Standard error gets a line for each pair of runs. Standard output gets a line for each load, with the median of its
ratios and the ratio of its sums. Single runs vary much, because nodes write snapshots.
"""

import json
import os
import pathlib
import statistics
import subprocess
import sys

from members import Json, synod
from processes import gateway, running
from sandbox import Sandbox

HERE = pathlib.Path(__file__).resolve().parent
TOOLS = pathlib.Path(os.environ.get("SYNOD_NPM", HERE.parent / "target/tools/npm"))
LOADS = ["paced", "unpaced", "heavy"]
WORKLOAD = "bench erc20 --batch 100 --depth 20 --duration 4"


def measure_pair(network: Sandbox, url: str, load: str) -> Json:
    alone = synod(network, *WORKLOAD.split())["committed_per_s"]
    with running(["node", str(HERE / "tracing.mjs"), url, load], cwd=TOOLS, stdout=subprocess.PIPE) as clients:
        assert clients.stdout
        if clients.stdout.readline() != b"ready\n":
            sys.exit("error: the clients of tracing.mjs did not start")
        beside = synod(network, *WORKLOAD.split())["committed_per_s"]
        clients.terminate()
        counts = json.loads(clients.stdout.read())
    return {"alone": alone, "beside": beside, "ratio": round(beside / alone, 2), **counts}


def measure_load(network: Sandbox, url: str, load: str, pair_count: int) -> Json:
    pairs = []
    for _ in range(pair_count):
        pairs.append(measure_pair(network, url, load))
        print(json.dumps(pairs[-1]), file=sys.stderr)
    return {
        "load": load,
        "median": statistics.median_high(pair["ratio"] for pair in pairs),
        "sums": sum(pair["beside"] for pair in pairs) / sum(pair["alone"] for pair in pairs),
    }


def main(pair_count: int, loads: list[str]) -> None:
    with Sandbox("synod", "--participants", "2") as network:
        other_actor = pathlib.Path(network.nodes).parent / "participants/participant-2"
        with gateway(network, "--identity", str(other_actor)) as (_, urls):
            for load in loads:
                print(json.dumps(measure_load(network, urls["url"], load, pair_count)), flush=True)


if __name__ == "__main__":
    count, *chosen = sys.argv[1:] or ["9"]
    if not count.isdigit() or int(count) == 0 or not set(chosen) <= set(LOADS):
        sys.exit(__doc__)
    main(int(count), chosen or LOADS)
