#!/usr/bin/env python3
"""Shows what age costs: fills a network, and then to ten times the history under the same state.

Each block has one transfer. Costs are CPU time, peak memory and bytes, which a busy machine disturbs less than
durations. A new epoch begins before the audit and the recovery, as it does each day. The exit status is 1 if a cost
grows by more than half, or the pages of a lookup more than a logarithm can. Needs Linux, and `synod` in the path.
"""

import argparse
import json
import pathlib
import shutil
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial

from nodes import Network, Node, run, wait_until
from processes import free_ports

RATIO_MAX = 1.5

# A lookup visits one to three files on each level of the index, and ten times the history has at most two more levels.
PAGES_RATIO_MAX = 3
PAGES = "KiB of pages"

# The default history then has ten segments at first. Snapshots of a small state follow each other quickly.
SEGMENT_BYTES = 2 << 20
FILE_BYTES = 32 << 20
SETTINGS = "snapshot_interval_mib = 4\nsnapshots_kept = 3\nunsafe_no_fsync = true"

# An account whose statement stays the same, as an argument of a call.
HOLDER = "00" * 12 + "ab" * 20
HOLDER_EVENTS = 10

COSIGNERS = 4
SIGNATURE_BYTES = 96

Costs = Iterator[tuple[str, float]]


def transfer(network: Network, count: int) -> None:
    workload = f"erc20 --connections 1 --depth 1 --transactions {count} --duration 9000"
    run("bench", *workload.split(), "--json", "--nodes", network.file, "--identity", network.members[0])


@dataclass(frozen=True)
class Token:
    address: str
    first_block: int
    transfer_topic: str


def transfer_new_token(network: Network, count: int) -> Token:
    node = network.nodes[0]
    block = int(node.rpc("eth_blockNumber"), 16)
    transfer(network, count)
    while not (receipts := node.rpc("eth_getBlockReceipts", hex(block := block + 1))):
        pass
    address = receipts[0]["contractAddress"]
    options = ["--preset", "erc20", "--reader", network.members[0].name, "--identity", network.members[0]]
    run("contract", "protect", address, *options, "--nodes", network.file)
    chain_id = int(node.rpc("eth_chainId"), 16)
    for number in range(HOLDER_EVENTS):
        assert node.rpc("eth_sendRawTransaction", empty_transfer(chain_id, address, gas=100_000 + number))
    return Token(address, block, receipts[0]["logs"][0]["topics"][0])


def empty_transfer(chain_id: int, token: str, gas: int) -> str:
    """A transfer of nothing to the holder. Any signature is valid for some account, which needs no funds for it."""

    def with_size(offset: int, content: bytes) -> bytes:
        size = len(content)
        return (bytes([offset + size]) if size < 56 else bytes([offset + 56, size])) + content

    def string(content: bytes) -> bytes:
        return content if len(content) == 1 and content[0] < 0x80 else with_size(0x80, content)

    def number(value: int) -> bytes:
        return string(value.to_bytes((value.bit_length() + 7) // 8))

    call = [string(bytes.fromhex(token[2:])), number(0), string(bytes.fromhex(f"a9059cbb{HOLDER}{0:064x}"))]
    # The number 1 is the first coordinate of a point on the curve.
    fields = [number(0), number(0), number(gas), *call, number(35 + 2 * chain_id), number(1), number(1)]
    return "0x" + with_size(0xC0, b"".join(fields)).hex()


def write(network: Network, size: int) -> None:
    wait_until("a write succeeds", lambda: network.nodes[0].request("PUT", "/app/log/1", b"x" * size) is not None)


def end_file(network: Network) -> None:
    """Fills the ledger's last file. Several operations read that file, so its size would hide what else they cost."""
    count = len(network.nodes[0].files("*.chunk"))
    while len(network.nodes[0].files("*.chunk")) == count:
        write(network, 60_000)


def fill_half_file(network: Network) -> None:
    """A join copies the file that has its snapshot. Both sizes get the average case, or chance would decide."""
    while network.nodes[0].files("*.chunk")[-1].stat().st_size < FILE_BYTES // 2:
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
    if len(network.nodes) == COSIGNERS:
        for node in network.nodes:
            signatures = node.folder / "ledger" / newest[0].name.replace("snapshot", "signatures")
            wait_until("a node has all signatures", partial(has_all_signatures, signatures))


def has_all_signatures(file: pathlib.Path) -> bool:
    return file.exists() and file.stat().st_size > COSIGNERS * SIGNATURE_BYTES


def start_with_new_key(network: Network, token: Token) -> Costs:
    node = network.nodes[-1]
    proposal = run("node", "renew", "--dir", node.folder).output
    node.stop()
    network.accept(proposal)
    node.start()
    node.wait_until_serving()
    yield "a start with a new node key, CPU s", node.cpu_seconds()

    # A merge or the background scan may read at the same moment, which only adds bytes.
    unknown, old = zip(*(pages_after_restart(node, token) for _ in range(3)), strict=True)
    yield f"an unknown hash, {PAGES}", min(unknown) / 1024
    yield f"a call on an old state, {PAGES}", min(old) / 1024


def pages_after_restart(node: Node, token: Token) -> tuple[int, int]:
    """The bytes that a node without pages in memory reads for an unknown hash, and then for a call on an old state."""
    node.stop()
    node.start()
    node.wait_until_serving()
    before = node.bytes_read()
    assert node.rpc("eth_getTransactionReceipt", f"0x{'80' * 32}") is None
    between = node.bytes_read()
    balance = {"to": token.address, "data": f"0x70a08231{HOLDER}"}
    assert node.rpc("eth_call", balance, hex(token.first_block + 100))
    return between - before, node.bytes_read() - between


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
        last_file_mib = node.files("*.chunk")[-1].stat().st_size / 2**20
        print(f"of these, the ledger's last file has {last_file_mib:.1f} MiB", file=sys.stderr)
        network.decide(f"action = 'remove_node'\nnode = {slot}")
    finally:
        node.stop()
    shutil.rmtree(node.folder)


def recovery(network: Network) -> Costs:
    folder = network.folder / "recovery"
    folder.mkdir()
    copy, plan, node = folder / "copy", folder / "plan.json", Node(folder / "node", network.tls)
    confirm_next_snapshot(network)
    run("backup", copy, "--node", network.nodes[0].folder)
    clients, peers = (f"127.0.0.1:{port}" for port in free_ports(2))
    run("node", "vouch", "--dir", node.folder, "--issuer", network.members[0])
    options = f"""--dir {node.folder} --name rescue --owner {network.members[0]}.crt
        --address {clients} --client-address {clients} --peer-address {peers}"""
    (folder / "node.toml").write_text(run("node", "init", *options.split()).output)
    steps = [run("recover", "plan", "--ledger", copy, "--node", folder / "node.toml", "--out", plan)]
    approvals = [folder / f"{member.name}.json" for member in network.members]
    for member, approval in zip(network.members, approvals, strict=True):
        keys = ["--identity", member, "--share-key", f"{member}.share"]
        steps.append(run("recover", "approve", plan, "--ledger", copy, *keys, "--out", approval, "--yes"))
    steps.append(run("recover", "finish", plan, "--ledger", copy, "--dir", node.folder, *approvals))
    node.start()
    try:
        node.wait_for_log("the node is running")
        wait_until("the first write succeeds", lambda: node.request("PUT", "/app/log/1", b"x") is not None)
        seconds = node.cpu_seconds() + sum(step.cpu_seconds for step in steps)
        yield "a recovery, from `plan` to the first write, CPU s", seconds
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


def reads(network: Network, token: Token) -> Costs:
    node = network.nodes[0]
    cursor = json.loads(node.request("GET", "/node/changes?after=now") or "")["next"]
    write(network, 1)
    received = [token.transfer_topic, None, f"0x{HOLDER}"]
    statement = {"fromBlock": "0x0", "address": token.address, "topics": received}
    page = f"/node/changes?only=log&after={cursor}"
    yield "a page of the feed, CPU ms", cpu_ms(node, partial(node.request, "GET", page))
    yield "one holder's events, CPU ms", cpu_ms(node, lambda: len(node.rpc("eth_getLogs", statement)) == HOLDER_EVENTS)


def cpu_ms(node: Node, request: Callable[[], object]) -> float:
    """The cost of a request in the cheapest of several rounds, so that the node's background work does not count."""
    rounds, count = [], 200
    for _ in range(5):
        before = node.cpu_seconds()
        assert all(request() for _ in range(count))
        rounds.append((node.cpu_seconds() - before) / count * 1e3)
    return min(rounds)


def measure(network: Network, slot: int, token: Token) -> Costs:
    end_file(network)
    confirm_next_snapshot(network)
    yield from start_after_damage(network)
    yield from start_with_new_key(network, token)
    fill_half_file(network)
    confirm_next_snapshot(network)
    yield from join(network, slot)
    yield from audit(network)
    yield from reads(network, token)
    yield from recovery(network)
    yield "`ledger replay`, peak MB", run("ledger", "replay", network.nodes[0].folder).peak_mb


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=pathlib.Path, help="a new directory, which stays for inspection")
    parser.add_argument("--transfers", type=int, default=20_000, help="the smaller history (default: %(default)s)")
    parser.add_argument("--cosigned", action="store_true", help="use four co-signers instead of three nodes")
    options = parser.parse_args()

    network = Network(options.folder.resolve(), *["--cosigned", "--signed-requests=false"] * options.cosigned)
    costs: dict[str, list[float]] = {}
    try:
        for node in network.nodes:
            node.configure(SETTINGS)
        network.start()
        network.decide(f"action = 'set_segment_size'\nbytes = {SEGMENT_BYTES}")
        for slot, count in enumerate([options.transfers, 9 * options.transfers], len(network.nodes) + 1):
            for name, cost in measure(network, slot, transfer_new_token(network, count)):
                print(f"{name}: {cost:.2f}", file=sys.stderr, flush=True)
                costs.setdefault(name, []).append(cost)
    finally:
        network.stop()

    print(f"| operation | {options.transfers:,} transfers | {10 * options.transfers:,} | ratio |\n|---|---|---|---|")
    for name, (young, old) in costs.items():
        print(f"| {name} | {young:.2f} | {old:.2f} | {old / young:.1f} |")
    limits = {name: PAGES_RATIO_MAX if PAGES in name else RATIO_MAX for name in costs}
    return int(any(old > limits[name] * young for name, (young, old) in costs.items()))


if __name__ == "__main__":
    sys.exit(main())
