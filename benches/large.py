#!/usr/bin/env python3
"""Measures the leader of a large network: large.py relays|speculation ROUNDS SYNOD

relays       25 voters against 3: the leader's CPU time and bytes for a write, and the pause after a relay is killed
speculation  calls of a million gas that are sent to a follower, with and without speculation
"""

import json
import os
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable

from members import Json, decide, synod
from sandbox import Sandbox


def leader(network: Sandbox) -> Json:
    nodes: list[Json] = synod(network, "node", "status")["nodes"]
    return next(node for node in nodes if node["role"] == "leader")


def bench(network: Sandbox, *arguments: str) -> dict[str, float]:
    """Transactions a second, and the leader's CPU time for each in µs."""
    place = leader(network)["id"] - 1
    result = synod(network, "bench", *arguments)
    return {
        "per_s": result["committed_per_s"],
        "leader_cpu_us": result["cpu_s"]["nodes"][place] / result["transactions"] * 1e6,
    }


def compare(
    title: str, rounds: int, networks: tuple[Sandbox, Sandbox], run: Callable[[Sandbox], dict[str, float]]
) -> None:
    """Prints the medians of both networks, and the median ratio of the second to the first in the same round."""
    results = [[run(network) for network in networks] for _ in range(rounds)]
    for name in results[0][0]:
        first, second = (statistics.median(pair[side][name] for pair in results) for side in (0, 1))
        ratio = statistics.median(pair[1][name] / pair[0][name] for pair in results)
        print(f"{title:24} {name:14} {first:9.1f} {second:9.1f}  x{ratio:.2f}", flush=True)


def kill_a_relay(network: Sandbox) -> None:
    """Prints how many copies the leader sends, and the longest write of a node whose relay may be killed."""
    workload = "bench log --depth 100 --size 16000 --rate 20 --duration 6 --json"
    load = [network.synod, *workload.split(), "--nodes", network.nodes]
    with subprocess.Popen(load, stdout=subprocess.DEVNULL):
        time.sleep(4)
        links = sorted(leader(network)["links"], key=lambda link: -link["sent_bytes_per_second"])
    rates = [link["sent_bytes_per_second"] for link in links]
    busy = sum(rate > rates[0] / 2 for rate in rates)
    print(f"links of the leader that carry blocks: {busy}; all bytes: {sum(rates) / rates[0]:.2f} copies")

    nodes = {node["id"]: node for node in synod(network, "node", "status")["nodes"]}
    relay = nodes[links[0]["peer"]]
    with subprocess.Popen([*load, "--node", str(leader(network)["id"])], stdout=subprocess.DEVNULL):
        time.sleep(3)
        below = next(node for node in synod(network, "node", "status")["nodes"] if node["id"] == relay["id"])["links"]
    child = max(below, key=lambda link: link["sent_bytes_per_second"])["peer"]
    for name, end in (("undisturbed", None), ("its relay killed", signal.SIGKILL)):
        with subprocess.Popen([*load, "--node", str(child)], stdout=subprocess.PIPE) as writes:
            time.sleep(3)
            if end:
                os.kill(relay["pid"], end)
            result = json.loads(writes.communicate()[0])
        longest = result["quorum_commit_ms"]["max"]
        print(f"writes at node {child}, {name}: at most {longest:.0f} ms, {result['errors']} errors")


def relays(rounds: int, program: str) -> None:
    with Sandbox(program) as three, Sandbox(program, "--nodes", "25") as many:
        time.sleep(3)
        for title, workload in (
            ("log, 1,000 in flight", "log --depth 1000 --duration 3"),
            ("log, 5,000 a second", "log --depth 1000 --rate 5000 --duration 3"),
            ("erc20", "erc20 --transactions 5000 --depth 1000"),
            ("log, one in flight", "log --depth 1 --duration 2"),
        ):
            compare(title, rounds, (three, many), lambda network, words=workload: bench(network, *words.split()))  # type: ignore[misc]
        kill_a_relay(many)


def speculation(rounds: int, program: str) -> None:
    with Sandbox(program) as plain, Sandbox(program) as speculating:
        decide(speculating, 'action = "set_speculation"\ngas_min = 200000')
        for title, options in (
            ("disjoint", []),
            ("disjoint, batches of 10", ["--batch", "10", "--depth", "20"]),
            ("in conflict", ["--conflict"]),
        ):

            def run(network: Sandbox, options: list[str] = options) -> dict[str, float]:
                follower = str(leader(network)["id"] % 3 + 1)
                return bench(network, "compute", "--transactions", "3000", "--node", follower, *options)

            compare(title, rounds, (plain, speculating), run)


if len(sys.argv) != 4 or sys.argv[1] not in ("relays", "speculation") or not sys.argv[2].isdigit():
    sys.exit(__doc__)
(relays if sys.argv[1] == "relays" else speculation)(int(sys.argv[2]), sys.argv[3])
