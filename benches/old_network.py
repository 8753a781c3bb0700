#!/usr/bin/env python3
"""Measures an old network: old_network.py DIR [WRITES [TRANSFERS]]

Fills one network with log writes and ERC-20 transfers. Then measures a restart, reads of history beside writes, and a
join under load. With the defaults, this takes ten minutes and 35 GB in DIR. Needs `synod` in the path.
"""

import json
import pathlib
import shutil
import subprocess
import sys
import time
from collections.abc import Callable

from members import Json, accept, synod
from processes import free_ports, resident_mb, running
from sandbox import Sandbox, processes_of

HISTORY_SECONDS = 10
JOIN_LOAD_SECONDS = 100


def bench(network: Sandbox, workload: str) -> list[str]:
    """The command that runs a workload and prints its report."""
    return [network.synod, "bench", *workload.split(), "--json", "--nodes", network.nodes]


def finish(load: subprocess.Popen[bytes]) -> None:
    if load.wait() != 0:
        sys.exit("error: the load beside the measurement has failed")


def print_memory(network: Sandbox) -> None:
    for node in synod(network, "node", "status")["nodes"]:
        print(f"{sum(map(resident_mb, processes_of(node['pid']))):.0f} MB", end="  ")
    print("resident, with the workers", flush=True)


def fill(network: Sandbox, writes: int, transfers: int) -> None:
    for workload in (
        f"log --connections 8 --depth 200 --transactions {writes}",
        f"erc20 --batch 100 --depth 20 --transactions {transfers}",
    ):
        subprocess.run(bench(network, f"{workload} --duration 900"), check=True)
        print_memory(network)


def read_history(network: Sandbox) -> None:
    reads = f"history --rate 1000 --connections 8 --depth 50 --duration {HISTORY_SECONDS}"
    for rate in (200, 1000):
        print(f"history beside {rate} writes/s", flush=True)
        # The writes last longer, because the reader first prepares its transactions.
        writes = f"log --rate {rate} --connections 2 --depth 1000 --duration {HISTORY_SECONDS + 4}"
        with running(bench(network, writes), stdout=subprocess.DEVNULL) as load:
            subprocess.run(bench(network, reads), check=True)
            finish(load)


def prepare_fourth_node(network: Sandbox, folder: pathlib.Path) -> None:
    """Creates node-4, the network file four.json that lists it, and the proposal add-node.toml."""
    shutil.copy(network.nodes, folder / "four.json")
    clients, peers = (f"127.0.0.1:{port}" for port in free_ports(2))
    options = f"""--dir {folder}/node-4 --like {folder}/node-3 --id 4 --name node-4
        --owner {folder}/members/member-1.crt --add-to {folder}/four.json
        --address {clients} --client-address {clients} --peer-address {peers}"""
    proposal = subprocess.check_output([network.synod, "node", "join", *options.split()])
    (folder / "add-node.toml").write_bytes(proposal)


def fourth_node_status(network: Sandbox, folder: pathlib.Path) -> Json:
    # The command fails while a node is silent, but still prints the status.
    command = [network.synod, "node", "status", "--json", "--nodes", folder / "four.json"]
    nodes: list[Json] = json.loads(subprocess.run(command, capture_output=True, check=False).stdout)["nodes"]
    return next(node for node in nodes if node["id"] == 4)


def follows(status: Json) -> bool:
    return bool(status["role"] == "follower")


def has_whole_ledger(status: Json) -> bool:
    """Only a node that has joined from a snapshot misses records. A young network has no snapshot."""
    return follows(status) and status.get("missing_records") is None


def wait_until(condition: Callable[[], bool], node: subprocess.Popen[bytes]) -> None:
    while not condition():
        if node.poll() is not None:
            sys.exit("error: the fourth node has ended\nhint: read node-4.log in the network's directory")
        time.sleep(0.5)


def join(network: Sandbox, folder: pathlib.Path) -> None:
    prepare_fourth_node(network, folder)
    log = folder / "node-4.log"
    run_node = [network.synod, "node", "run", "--dir", str(folder / "node-4")]
    with running(bench(network, f"erc20 --rate 1000 --duration {JOIN_LOAD_SECONDS}")) as load:
        time.sleep(5)
        accept(network, folder / "add-node.toml")
        started = time.monotonic()
        with log.open("w") as output, running(run_node, stdout=output, stderr=output) as node:
            wait_until(lambda: follows(fourth_node_status(network, folder)), node)
            print(f"the fourth node follows after {time.monotonic() - started:.1f} s", flush=True)
            wait_until(lambda: has_whole_ledger(fourth_node_status(network, folder)), node)
            print(f"it has the whole ledger after {time.monotonic() - started:.1f} s", flush=True)
            finish(load)


def main(folder: pathlib.Path, writes: int = 10_000_000, transfers: int = 2_000_000) -> None:
    with Sandbox("synod", "--dir", folder) as network:
        fill(network, writes, transfers)
    subprocess.run(["du", "-sh", folder / "node-1"], check=True)

    started = time.monotonic()
    with Sandbox("synod", "--dir", folder):
        pass
    print(f"all nodes start and stop in {time.monotonic() - started:.1f} s", flush=True)

    with Sandbox("synod", "--dir", folder) as network:
        read_history(network)
        join(network, folder)


if __name__ == "__main__":
    if not 2 <= len(sys.argv) <= 4 or sys.argv[1].startswith("-") or not all(map(str.isdigit, sys.argv[2:])):
        sys.exit(__doc__)
    main(pathlib.Path(sys.argv[1]), *map(int, sys.argv[2:]))
