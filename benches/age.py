#!/usr/bin/env python3
"""Shows what age costs: fills a network, and then to ten times the history under the same state.

Each block has one transfer. Costs are CPU time, peak memory and bytes, which a busy machine disturbs less than durations.
The exit status is 1 if a cost grows by more than half. Needs Linux, and `synod` in the path.
"""

import argparse
import json
import pathlib
import shutil
import sys
from collections.abc import Iterator

from nodes import Network, Node, run, wait_until
from processes import free_ports

RATIO_MAX = 1.5

# The default history then has ten segments at first. Snapshots of a small state follow each other quickly.
SEGMENT_BYTES = 2 << 20
SETTINGS = "snapshot_interval_mib = 4\nsnapshots_kept = 3\nunsafe_no_fsync = true"

Costs = Iterator[tuple[str, float]]


def transfer(network: Network, count: int) -> None:
    workload = f"erc20 --connections 1 --depth 1 --transactions {count} --duration 9000"
    run("bench", *workload.split(), "--json", "--nodes", network.file)


def write(network: Network, size: int) -> None:
    wait_until("a write succeeds", lambda: network.nodes[0].request("PUT", "/app/log/1", b"x" * size) is not None)


def end_file(network: Network) -> None:
    """Fills the ledger's last file. Several operations read that file, so its size would hide what else they cost."""
    count = len(network.nodes[0].files("*.chunk"))
    while len(network.nodes[0].files("*.chunk")) == count:
        write(network, 60_000)


def confirm_next_snapshot(network: Network) -> None:
    """Writes until the ledger has the digest of a new snapshot, so that each start applies only a few blocks."""
    last = network.nodes[-1]
    earlier = last.files("snapshot_*.sealed")[-1:]
    while (newest := last.files("snapshot_*.sealed")[-1:]) == earlier:
        write(network, 60_000)
    line = f"synod_state_confirmed_entry {int(newest[0].stem.removeprefix('snapshot_'))}\n".encode()
    while not all(line in (node.request("GET", "/node/metrics") or b"") for node in network.nodes):
        write(network, 1)
    write(network, 1)


def start_with_new_key(network: Network) -> Costs:
    node = network.nodes[-1]
    proposal = run("node", "renew", "--dir", node.folder).output
    node.stop()
    network.accept(proposal)
    node.start()
    node.wait_until_serving()
    yield "a start with a new node key, CPU s", node.cpu_seconds()


def start_after_damage(network: Network) -> Costs:
    node = network.nodes[1]
    node.stop()
    # The first file has the genesis block, and the second is the first closed segment. Its last page is its root.
    file = node.files("history_*.sealed")[1]
    content = bytearray(file.read_bytes())
    content[-1] ^= 1
    file.write_bytes(content)
    node.start()
    node.wait_until_serving()
    wait_until("an old block is readable", lambda: node.rpc("eth_getBlockByNumber", "0x9", False))
    yield "a start and a repair after one byte of history was damaged, CPU s", node.cpu_seconds()


def join(network: Network, slot: int) -> Costs:
    """The new node is a validator, which members can remove again without a handover."""
    node = Node(network.folder / f"joining-{slot}", network.tls)
    clients, peers = (f"127.0.0.1:{port}" for port in free_ports(2))
    options = f"""--dir {node.folder} --like {network.nodes[0].folder} --id {slot} --name node-{slot} --validator
        --owner {network.members[0]}.crt --address {clients} --client-address {clients} --peer-address {peers}"""
    network.accept(run("node", "join", *options.split()).output)
    node.configure("whole_copy_mib = 0")
    node.start()
    try:
        node.wait_for_log("the node is running")
        yield "a join until the node runs, CPU s", node.cpu_seconds()
        copied = node.wait_for_log(r"copied the ledger and the state of another node.* mib=(\d+)")
        yield "a join until the node runs, MiB", float(copied[1])
        network.decide(f"action = 'remove_node'\nnode = {slot}")
    finally:
        node.stop()
    shutil.rmtree(node.folder)


def recovery(network: Network) -> Costs:
    folder = network.folder / "recovery"
    folder.mkdir()
    copy, plan, node = folder / "copy", folder / "plan.json", Node(folder / "node", network.tls)
    run("backup", copy, "--node", network.nodes[0].folder)
    clients, peers = (f"127.0.0.1:{port}" for port in free_ports(2))
    run("node", "vouch", "--dir", node.folder, "--issuer", network.members[0])
    options = f"""--dir {node.folder} --name rescue --owner {network.members[0]}.crt
        --address {clients} --client-address {clients} --peer-address {peers}"""
    (folder / "node.toml").write_text(run("node", "init", *options.split()).output)
    steps = [run("recover", "plan", "--ledger", copy, "--node", folder / "node.toml", "--out", plan)]
    approvals = [folder / f"{member.name}.json" for member in network.members]
    for member, approval in zip(network.members, approvals, strict=True):
        run("recover", "approve", plan, "--identity", member, "--share-key", f"{member}.share", "--out", approval)
    steps.append(run("recover", "finish", plan, "--ledger", copy, "--dir", node.folder, *approvals))
    node.start()
    try:
        node.wait_for_log("the node is running")
        yield "a recovery until the node runs, CPU s", node.cpu_seconds() + sum(step.cpu_seconds for step in steps)
    finally:
        node.stop()
    yield "`recover plan`, peak MB", steps[0].peak_mb
    shutil.rmtree(folder)


def audit(network: Network) -> Costs:
    """Grants an auditor one new epoch, which a checkpoint covers."""
    ledger, auditor = network.nodes[0].folder, network.folder / "auditor"
    checkpoint = network.folder / "checkpoint"
    if not auditor.with_suffix(".key").exists():
        run("identity", "new", "--name", "auditor", "--out", auditor)
    network.decide("action = 'begin_epoch'")
    transfer(network, 500)
    epoch = json.loads(network.nodes[0].request("GET", "/node/status") or "")["epoch"]
    network.decide("action = 'begin_epoch'")
    grant = "action = 'grant_auditor'\nname = 'Auditor'\ncertificate_file = 'auditor.crt'\npart = 'both'"
    network.decide(f"{grant}\nfirst_epoch = {epoch}\nlast_epoch = {epoch}")
    end_file(network)
    write(network, 1)
    write(network, 1)
    decrypt = ["audit", "decrypt", ledger, "--key", f"{auditor}.key", "--checkpoint", checkpoint, "--epoch", epoch]
    run(*decrypt)
    yield "an audit of one epoch from a checkpoint, CPU s", run(*decrypt).cpu_seconds


def reads(network: Network) -> Costs:
    node = network.nodes[0]
    cursor = json.loads(node.request("GET", "/node/changes?after=now") or "")["next"]
    write(network, 1)
    count, before = 500, node.cpu_seconds()
    for _ in range(count):
        assert node.request("GET", f"/node/changes?only=log&after={cursor}")
    yield "a page of the feed, CPU ms", (node.cpu_seconds() - before) / count * 1e3


def measure(network: Network, slot: int) -> Costs:
    end_file(network)
    confirm_next_snapshot(network)
    yield from start_after_damage(network)
    yield from start_with_new_key(network)
    yield from join(network, slot)
    yield from audit(network)
    yield from reads(network)
    yield from recovery(network)
    yield "`ledger replay`, peak MB", run("ledger", "replay", network.nodes[0].folder).peak_mb


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=pathlib.Path, help="a new directory, which stays for inspection")
    parser.add_argument("--transfers", type=int, default=20_000, help="the smaller history (default: %(default)s)")
    parser.add_argument("--cosigned", action="store_true", help="use four co-signers instead of three nodes")
    options = parser.parse_args()

    network = Network(options.folder.resolve(), "--policy", "transparent", *["--cosigned"] * options.cosigned)
    costs: dict[str, list[float]] = {}
    try:
        for node in network.nodes:
            node.configure(SETTINGS)
        network.start()
        network.decide(f"action = 'set_segment_size'\nbytes = {SEGMENT_BYTES}")
        for slot, count in enumerate([options.transfers, 9 * options.transfers], len(network.nodes) + 1):
            transfer(network, count)
            for name, cost in measure(network, slot):
                print(f"{name}: {cost:.2f}", file=sys.stderr, flush=True)
                costs.setdefault(name, []).append(cost)
    finally:
        network.stop()

    print(f"| operation | {options.transfers:,} transfers | {10 * options.transfers:,} | ratio |\n|---|---|---|---|")
    for name, (young, old) in costs.items():
        print(f"| {name} | {young:.2f} | {old:.2f} | {old / young:.1f} |")
    return int(any(old > RATIO_MAX * young for young, old in costs.values()))


if __name__ == "__main__":
    sys.exit(main())
