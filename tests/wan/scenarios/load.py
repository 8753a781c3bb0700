"""Scenarios with load on intact links."""

import json
import math
import time
from dataclasses import dataclass

import report
from founding import evm_instance
from links import BYTES_PER_MBIT, Link
from network import Benchmark, Network
from options import Options
from probes import median_ms, probing

# A request may exceed its round trips by a quarter of one, and by this time.
LATENCY_TOLERANCE_MS = 15


def latency(options: Options) -> None:
    """A write takes one round trip at the leader and two at a follower, also at 200 writes a second."""
    with options.network() as network:
        without_delay_ms = {}
        for rtt_ms in (0, 20, 80, 200):
            network.shape(Link(rtt_ms))
            leader = network.leader()
            for role, node, round_trips in [("leader", leader, 1), ("follower", network.others(leader)[0], 2)]:
                for name, taken_ms in latencies_ms(network, node).items():
                    text = f"{rtt_ms:3} ms, {role:8} {name:22} {taken_ms:6.1f} ms"
                    if rtt_ms == 0:
                        without_delay_ms[role, name] = taken_ms
                        report.figure(text)
                        continue
                    added_ms = taken_ms - without_delay_ms[role, name]
                    allowed_ms = (round_trips + 0.25) * rtt_ms + LATENCY_TOLERANCE_MS
                    report.goal(added_ms <= allowed_ms, f"{text} = {added_ms / rtt_ms:.2f} round trips more")


def latencies_ms(network: Network, node: int) -> dict[str, float]:
    client = network.client(node)
    write_ms = median_ms(lambda: client.put(1, bytes(100)))
    read_ms = median_ms(lambda: client.get(1))
    loaded_ms = network.bench(f"log --rate 200 --depth 400 --duration 4 --node {node}").p50_ms
    # A benchmark without results fails every comparison.
    return {
        "one write": write_ms,
        "one linearizable read": read_ms,
        "a write at 200/s": math.nan if loaded_ms is None else loaded_ms,
    }


def throughput(options: Options) -> None:
    """Under full load, a network keeps its leader and refuses no request."""
    loads = {"100-byte writes": "log --depth 2000", "ERC-20": "erc20 --depth 1000 --transactions 6000"}
    links = options.links or [Link(), Link(20, 100), Link(80, 100), Link(200, 100), Link(20, 10), Link(200, 10)]
    with options.network() as network:
        for name, load in loads.items():
            for link in links:
                network.shape(link)
                result = measure(network, f"{load} --duration 5")
                used_mbit = result.benchmark.per_second * result.link_bytes / BYTES_PER_MBIT
                sizes = f"each {result.link_bytes:.0f} B per follower, {result.disk_bytes:.0f} B on disk"
                report.goal(result.is_undisturbed(), f"{name}, {link}: {result}; {sizes}; {used_mbit:.1f} Mbit/s")


def large_writes(options: Options) -> None:
    """Large writes within the limits succeed, and cause no elections."""
    large = "log --size 65536 --keys 100 --transactions 600"
    loads = {f"{depth} x 64 KiB in flight": f"{large} --depth {depth}" for depth in (8, 32, 128)}
    loads["batches of 1,000 transfers"] = "erc20 --batch 1000 --depth 1 --transactions 3000"
    for link in options.links or [Link(80), Link(80, 100), Link(80, 10)]:
        with options.network() as network:
            network.shape(link)
            for name, load in loads.items():
                if options.only not in name:
                    continue
                result = measure(network, f"{load} --duration 6")
                details = f"{result.link_bytes:.0f} B each; settled after {report.seconds(result.settle_seconds)}"
                report.goal(result.is_undisturbed(), f"{link}, {name}: {result}; {details}")


def large_proposal(options: Options) -> None:
    """A proposal of 0.9 MB, less than half of the limit, causes no elections."""
    settings = {"instances": [evm_instance("main", 1337, accounts=0), evm_instance("second", 4242, accounts=13_500)]}
    proposal = "[[action]]\naction = 'set_adapter'\nname = 'evm'\nsettings_file = 'evm.json'\n"
    for link in options.links or [Link(80, 100), Link(80, 10)]:
        with options.network() as network:
            (network.folder / "evm.json").write_text(json.dumps(settings))
            (network.folder / "large.toml").write_text(proposal)
            network.shape(link)
            view = network.view()
            sent_before = network.links.total_bytes()
            started = time.monotonic()
            with probing(network) as probes:
                submitted = network.try_synod("proposal", "submit", "large.toml", "--identity", "org-1")
                seconds = time.monotonic() - started
                time.sleep(3)
                pause = probes.longest_pause(started)
            new_views = network.view() - view
            sent_mb = (network.links.total_bytes() - sent_before) / 1e6
            output = (submitted.stdout or submitted.stderr).strip()
            report.goal(
                submitted.returncode == 0 and new_views == 0,
                f"{link}: {output[-160:]!r} after {seconds:.1f} s, {new_views} new views, "
                f"small writes paused {pause:.1f} s, {sent_mb:.1f} MB on all links",
            )


@dataclass(frozen=True)
class Measurement:
    benchmark: Benchmark
    new_views: int
    pause_seconds: float
    settle_seconds: float | None
    # For each transaction: the bytes on the link to one follower, and in the leader's ledger.
    link_bytes: float
    disk_bytes: float

    def is_undisturbed(self) -> bool:
        return self.new_views == 0 and self.benchmark.errors == 0

    def __str__(self) -> str:
        benchmark = self.benchmark
        text = (
            f"{benchmark.per_second:.0f}/s, p50 {benchmark.p50_ms} ms, max {benchmark.max_ms} ms, "
            f"{benchmark.errors} errors, {self.new_views} new views, small writes paused {self.pause_seconds:.1f} s"
        )
        return f"{text} ({benchmark.stderr[:160]!r})" if benchmark.errors else text


def measure(network: Network, load: str) -> Measurement:
    """Runs a benchmark beside small writes at each node."""
    leader = network.leader()
    view = network.view()
    sent_before = network.links.total_bytes()
    stored_before = network.ledger_bytes(leader)
    started = time.monotonic()
    with probing(network) as probes:
        benchmark = network.bench(load)
        ended = time.monotonic()
    settle_seconds = network.settle()

    transactions = max(1, benchmark.transactions)
    followers = len(network.nodes) - 1
    return Measurement(
        benchmark=benchmark,
        new_views=network.view() - view,
        pause_seconds=probes.longest_pause(started, ended),
        settle_seconds=settle_seconds,
        link_bytes=(network.links.total_bytes() - sent_before) / followers / transactions,
        disk_bytes=(network.ledger_bytes(leader) - stored_before) / transactions,
    )
