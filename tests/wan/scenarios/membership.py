"""Scenarios with nodes that return, join, or are many."""

import json
import time

import report
from founding import admit_node
from links import BYTES_PER_MBIT, Link
from network import Network, wait_for
from options import Options
from probes import median_ms

FAILOVER_SECONDS_MAX = 3
# The relay's single thread cannot serve all pairs of a larger network.
RELAYED_NODES_MAX = 16


def catch_up(options: Options) -> None:
    """A node that was stopped, and a new node, catch up at about the rate of their link."""
    with options.network() as network:
        # The node misses 15, 5 and 46 MB.
        for rtt_ms, mbit, writes in [(20, 100, 1860), (200, 10, 620), (200, 100, 5580)]:
            leader = network.leader()
            node = network.others(leader)[0]
            network.stop(node)
            stored_before = network.ledger_bytes(leader)
            network.bench(f"log --size 8000 --keys 100 --depth 16 --duration 60 --transactions {writes}")
            missing_bytes = network.ledger_bytes(leader) - stored_before
            check_catch_up(network, "lagging node", node, missing_bytes, rtt_ms, mbit)
        node = admit_node(network)
        check_catch_up(network, "new node", node, network.ledger_bytes(network.leader()), rtt_ms=200, mbit=100)


def check_catch_up(network: Network, name: str, node: int, missing_bytes: int, rtt_ms: int, mbit: int) -> None:
    """Starts `node`, which may take 1.5 times the time of the transfer, plus 5 s and 20 round trips."""
    link = Link(rtt_ms, mbit)
    network.shape(link)
    target = network.committed(network.leader())
    view = network.view()
    sent_before = network.links.sent_bytes()
    transfer_seconds = missing_bytes / (mbit * BYTES_PER_MBIT)
    allowed_seconds = 1.5 * transfer_seconds + 5 + 20 * rtt_ms / 1000

    def has_caught_up() -> bool:
        return network.status(node).get("role") == "follower" and network.committed(node) >= target

    network.start(node)
    seconds = wait_for(has_caught_up, 30 + 4 * transfer_seconds, pause=0.2)
    sent = network.links.sent_bytes() - sent_before
    received_bytes = sum(sent[peer, node] for peer in network.others(node))
    new_views = network.view() - view
    report.goal(
        seconds is not None and seconds < allowed_seconds and new_views == 0,
        f"{name}, {link}: {missing_bytes / 1e6:.0f} MB in {report.seconds(seconds)} (the link needs "
        f"{transfer_seconds:.1f} s), {received_bytes / 1e6:.0f} MB received, {new_views} new views",
    )
    network.shape(Link())
    network.settle()


def size(options: Options) -> None:
    """A large network starts, stays quiet, replaces its leader, and starts again after all nodes were killed."""
    for count in [options.nodes] if options.nodes else [7, 13]:
        with options.network(count, relayed=count <= RELAYED_NODES_MAX) as network:
            network.shape(Link(80, 100))
            leader = network.leader()
            view = network.view()
            report.figure(
                f"{count} nodes{'' if network.relayed else ', without the relay'}: started in "
                f"{network.start_seconds:.1f} s, view {view}, genesis {network.ledger_bytes(leader)} B, "
                f"leader {network.resident_mib(leader)} MiB"
            )
            measure_idle(network, leader)
            check_writes(network, leader, view)

            pauses = [failover_seconds(network) for _ in range(3)]
            report.goal(
                max(pauses) < FAILOVER_SECONDS_MAX,
                f"kill -9 of the leader: writes paused {', '.join(map(report.seconds, pauses))}; "
                f"{network.view() - view} new views",
            )

            network.kill(*network.nodes)
            for node in network.nodes:
                network.start(node)
            seconds = network.settle(120)
            report.goal(seconds is not None, f"kill -9 of all nodes: back after {report.seconds(seconds)}")
            verify_ledgers(network)


def measure_idle(network: Network, leader: int) -> None:
    seconds = 4
    sent_before = network.links.total_bytes()
    cpu_before = network.cpu_seconds(leader)
    time.sleep(seconds)
    rate = (network.links.total_bytes() - sent_before) / seconds
    cpu_percent = 100 * (network.cpu_seconds(leader) - cpu_before) / seconds
    report.figure(f"idle: {rate:.0f} B/s on all links, leader {cpu_percent:.1f} % of a core")


def check_writes(network: Network, leader: int, view: int) -> None:
    """Measures single writes, and checks that the network is still in `view`."""
    writes = 20
    sent_before = network.links.total_bytes()
    client = network.client(leader)
    write_ms = median_ms(lambda: client.put(1, bytes(100)), count=writes - 1)
    write_bytes = (network.links.total_bytes() - sent_before) / writes
    new_views = network.view() - view
    report.goal(
        new_views == 0, f"one write: {write_ms:.0f} ms, {write_bytes:.0f} B on all links; {new_views} new views"
    )


def failover_seconds(network: Network) -> float:
    """Kills the leader, and returns the time until a write succeeds. Then starts that node again."""
    leader = network.leader()
    client = network.client(network.others(leader)[0])
    started = time.monotonic()
    network.kill(leader)
    wait_for(lambda: client.put(1, b"after").is_ok(), 40)
    seconds = time.monotonic() - started
    network.start(leader)
    network.settle()
    return seconds


def verify_ledgers(network: Network) -> None:
    """Kills all nodes, and checks that their ledgers are valid and have the same root."""
    network.kill(*network.processes)
    results = [network.try_synod("ledger", "verify", "--json", network.home(node)) for node in network.nodes]
    statuses = {result.returncode for result in results}
    roots = {json.loads(result.stdout).get("root") for result in results if result.returncode == 0}
    report.goal(
        statuses == {0} and len(roots) == 1 and None not in roots,
        f"synod ledger verify: exit statuses {sorted(statuses)}, {len(roots)} distinct roots",
    )
