#!/usr/bin/env python3
"""Measures Synod beside PostgreSQL, etcd and anvil, and draws its curves: race.py SYNOD DIRECTORY_FOR_PICTURES

Prints the results as JSON, from which table.py writes the manual's tables.
Takes five minutes. Needs Debian's postgresql-15, what etcd.py needs, and what ./test.sh --all installs.
"""

import json
import os
import pathlib
import socket
import statistics
import subprocess
import sys
import time
import urllib.request

import chart
import etcd
import postgres
from sandbox import MAINNET, WORKLOADS, Sandbox

HERE = pathlib.Path(__file__).resolve().parent


def output(*command):
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def median_of(rounds, sandbox, arguments):
    results = [sandbox.bench(*arguments) for _ in range(rounds)]
    return {name: round(statistics.median(result[name] for result in results), 2) for name in results[0]}


def beside_database(name, rates):
    """Synod runs before and after the other, whose first rate is that with one write in flight."""
    with Sandbox(synod) as sandbox:
        measure = lambda: [median_of(3, sandbox, WORKLOADS[name])["per_s"] for name in ("one", "log")]
        before, theirs, after = measure(), rates(), measure()
    print(name, theirs, "beside", before, after, file=sys.stderr)
    one, peak = map(statistics.mean, zip(before, after))
    return {f"{name}_one": round(one / theirs[0], 2), f"{name}_peak": round(peak / max(theirs), 2)}


def beside_anvil():
    """anvil is one process without a disk, and makes ten blocks a second. Synod has three nodes behind a gateway."""
    with Sandbox(synod) as sandbox, socket.socket() as free:
        request = urllib.request.Request(sandbox.rpc_url, b'{"jsonrpc": "2.0", "id": 1, "method": "eth_chainId"}')
        chain = int(json.load(urllib.request.urlopen(request))["result"], 16)
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
        free.close()
        program = next((HERE.parent / "target/tools/npm/node_modules/@foundry-rs").glob("anvil-linux-*/bin/anvil"))
        options = f"--silent --port {port} --chain-id {chain} --base-fee 0 --gas-price 0 --block-time 0.1 --disable-block-gas-limit --prune-history"
        with subprocess.Popen([program, *options.split()]) as anvil:
            try:
                time.sleep(1)
                ours, theirs = json.loads(output("node", HERE / "transfers.mjs", sandbox.rpc_url, f"http://127.0.0.1:{port}"))
            finally:
                anvil.kill()
    return {"anvil": round(ours / theirs, 2)}


def machine():
    cpuinfo = pathlib.Path("/proc/cpuinfo").read_text()
    return {
        "processor": next(line for line in cpuinfo.splitlines() if line.startswith("model name")).split(": ", 1)[1],
        "cores": len(os.sched_getaffinity(0)),
        "sha_instructions": "sha_ni" in cpuinfo,
        "p256_signatures_per_s": round(float(output("openssl", "speed", "-seconds", "2", "ecdsap256").split()[-2]), -2),
    }


def draw(file, title, across, curves):
    print(file, curves, file=sys.stderr)
    report["pictures"][file] = title
    chart.draw(pathlib.Path(pictures, file), title, across, curves)


def latency_curve(peak):
    rates = [round(peak * part, -2) for part in (0.02, 0.15, 0.3, 0.45, 0.6, 0.75, 0.9)]
    with Sandbox(synod) as sandbox:
        results = [median_of(3, sandbox, ["log", "--depth", "1000", "--duration", "1", "--rate", f"{rate:.0f}"]) for rate in rates]
    curves = {name: [(rate, result[f"{name}_ms"]) for rate, result in zip(rates, results)] for name in ("p50", "p99")}
    draw("latency.svg", "Milliseconds until a write is committed: three nodes on two cores", "log writes a second", curves)


def nodes_curve():
    curves = {"log writes": [], "ERC-20 transfers": []}
    for nodes in (1, 3, 5, 7):
        with Sandbox(synod, "--nodes", str(nodes)) as sandbox:
            for points, workload in zip(curves.values(), ("log", "erc20")):
                points.append((nodes, median_of(3, sandbox, WORKLOADS[workload])["per_s"]))
    draw("nodes.svg", "Transactions a second", "nodes, all on the same two cores", curves)


if len(sys.argv) != 3:
    sys.exit(__doc__)
synod, pictures = sys.argv[1:]
# Cargo names the directory of a program after its profile.
report = {"machine": machine(), "build": pathlib.Path(synod).resolve().parent.name, "workloads": {}, "pictures": {}}
with Sandbox(synod) as sandbox:
    report["idle_percent"] = round(sandbox.idle_percent(20), 2)
table = report["workloads"]
for name in ["log", "one", "many", "erc20", "call"] + ["mainnet"] * bool(MAINNET):
    with Sandbox(synod, "--policy", "confidential" if name == "call" else "transparent") as sandbox:
        table[name] = median_of(5, sandbox, WORKLOADS[name])
    print(name, table[name], file=sys.stderr)
report["ratios"] = beside_database("postgres", lambda: postgres.rates(3)) | beside_database("etcd", lambda: list(etcd.rates(3).values())) | beside_anvil()
latency_curve(table["log"]["per_s"])
nodes_curve()
print(json.dumps(report, indent=2))
