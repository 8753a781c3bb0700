"""Scenarios with links that stall, break or are too slow."""

import time
from collections.abc import Callable
from functools import partial

import report
from gateway import Gateway, run_gateway
from links import Link, both_ways
from network import Network, wait_for
from options import Options
from probes import probing
from relay import Fault, Pair

PAUSE_SECONDS_MAX = 3
RECOVERY_SECONDS_MAX = 8
# A longer stall may cause an election.
HARMLESS_STALL_SECONDS_MAX = 0.6

TOTAL_OUTAGE = "all links in a black hole"

# Transfers of no value on chain 1337, with nonce 0. They are signed with the keys 1, 2 and 3.
TRANSFER_WITHOUT_SIGNATURE = "0xf86180808252089400000000000000000000000000000000000012348080"
TRANSFERS = [
    f"{TRANSFER_WITHOUT_SIGNATURE}820a95"
    "a0c959752277373d1f1646eed0200b14589b7dc8be7e8953a873ac386211ef9ec5"
    "a078d8130a1d5ecec0ad427f212793b91f9fc25001f1b1c7ebd57121d776454ad5",
    f"{TRANSFER_WITHOUT_SIGNATURE}820a96"
    "a002c53dbbbfa8497a0e0ed32565a1b169f40865d5654ad33163d630926de044df"
    "a0278973d912c2484074c602ab5ce036bf4c783322d8b6ded87da7f7c899ce0622",
    f"{TRANSFER_WITHOUT_SIGNATURE}820a95"
    "a0438565475f9e8adb83945b0798ee488e815f33f06f73515433d0f90fcd103373"
    "a0518196783e96d88f082ec9b58888016279c743f43192cdca3102b18ac4d25452",
]


def jitter(options: Options) -> None:
    """Jitter, and short stalls like those after lost packets, cause no elections."""
    cases = [(80, 50, 0), (200, 150, 0), (200, 300, 0), (200, 0, 0.4), (200, 0, 0.8)]
    with options.network() as network:
        for rtt_ms, jitter_ms, stall_seconds in cases:
            network.shape(Link(rtt_ms, 100, jitter_ms))
            view = network.view()
            started = time.monotonic()
            with probing(network) as probes:
                for _ in range(6):
                    time.sleep(2)
                    if stall_seconds:
                        hold(network, both_ways([network.leader()], network.nodes), Fault.STALL, stall_seconds)
                pause = probes.longest_pause(started)
            new_views = network.view() - view
            text = (
                f"{rtt_ms} ms, jitter up to {jitter_ms} ms each way, six stalls of {stall_seconds} s: "
                f"{new_views} new views, longest pause {pause:.1f} s"
            )
            if stall_seconds < HARMLESS_STALL_SECONDS_MAX:
                report.goal(new_views == 0, text)
            else:
                report.figure(text)


def partitions(options: Options) -> None:
    """Writes pause for less than 3 s while a majority is connected. All nodes serve within 8 s of the repair."""
    with options.network() as network:
        network.shape(Link(80, 100))

        def partition(name: str, seconds: float, leader: int) -> None:
            pairs, fault = partitions_around(network, leader)[name]
            hold(network, pairs, fault, seconds)

        def flap(leader: int) -> None:
            for _ in range(6):
                hold(network, both_ways([leader], network.nodes), Fault.CUT, 0.9)
                time.sleep(0.9)

        causes: dict[str, Callable[[int], None]] = {
            name: partial(partition, name, 7) for name in partitions_around(network, leader=1)
        }
        silent_death = "all connections die silently"
        causes[silent_death] = partial(partition, TOTAL_OUTAGE, 0)
        causes["links of the first leader flap"] = flap
        for name, cause in causes.items():
            if options.only in name:
                observe(network, name, cause, may_pause=name in (TOTAL_OUTAGE, silent_death))


def partitions_around(network: Network, leader: int) -> dict[str, tuple[list[Pair], Fault]]:
    """The kinds of partitions by name, each with its directions and their fault."""
    followers = network.others(leader)
    follower = followers[0]
    rest = network.others(follower)
    return {
        "leader cut off": (both_ways([leader], followers), Fault.CUT),
        "leader in a black hole": (both_ways([leader], followers), Fault.BLACK_HOLE),
        "leader sends but does not receive": ([(node, leader) for node in followers], Fault.STALL),
        "leader receives but does not send": ([(leader, node) for node in followers], Fault.STALL),
        "follower in a black hole": (both_ways([follower], rest), Fault.BLACK_HOLE),
        "follower sends but does not receive": ([(node, follower) for node in rest], Fault.STALL),
        "bridge: only the link from leader to one follower is down": (both_ways([leader], [follower]), Fault.CUT),
        "star: only one follower reaches all": (both_ways(rest, rest), Fault.CUT),
        TOTAL_OUTAGE: (network.all_pairs(), Fault.BLACK_HOLE),
    }


def hold(network: Network, pairs: list[Pair], fault: Fault, seconds: float) -> None:
    network.links.fault(pairs, fault)
    time.sleep(seconds)
    network.links.heal()


def observe(network: Network, name: str, cause: Callable[[int], None], *, may_pause: bool) -> None:
    """Checks the goals for one partition. `cause` gets the leader, and returns when the links have healed."""
    network.settle()
    view = network.view()
    with probing(network) as probes:
        time.sleep(1)
        started = time.monotonic()
        cause(network.leader())
        healed = time.monotonic()
        recovery_seconds = wait_for(lambda: probes.all_wrote_since(healed), 40)
        ended = time.monotonic()
    pause = probes.longest_pause(started, ended)
    by_node = " ".join(f"{probes.longest_pause(started, ended, node=node):.1f}" for node in network.nodes)
    has_recovered = recovery_seconds is not None and recovery_seconds < RECOVERY_SECONDS_MAX
    report.goal(
        (may_pause or pause < PAUSE_SECONDS_MAX) and has_recovered and not network.ended(),
        f"{name} for {healed - started:.0f} s: writes paused {pause:.1f} s (by node: {by_node}), "
        f"{network.view() - view} new views, all serve after {report.seconds(recovery_seconds)}",
    )


def cut_off_gateway(options: Options) -> None:
    """A gateway that knows all nodes stops serving old blocks from a node that has lost its peers."""
    with options.network() as network, run_gateway(network) as gateway:
        network.shape(Link(80, 100))
        # With its first request, the gateway chooses a node.
        gateway.result("eth_blockNumber")
        for node, transfer in zip(network.nodes, TRANSFERS, strict=False):
            network.links.fault(both_ways([node], network.nodes), Fault.BLACK_HOLE)
            follows = follows_the_majority(network, gateway, node, transfer)
            network.links.heal()
            network.settle()
            if not follows:
                break


def follows_the_majority(network: Network, gateway: Gateway, cut_off: int, transfer: str) -> bool:
    """Adds a block through a connected node, and checks that the gateway serves it within 10 s."""
    started = time.monotonic()
    time.sleep(3)
    client = network.client(network.others(cut_off)[0])
    sent = client.ethereum("eth_sendRawTransaction", transfer)
    assert b'"result"' in sent.body, sent
    head = client.ethereum("eth_blockNumber").json()["result"]
    assert int(head, 16) > 0, "the transfer has created a block"

    def has_the_block() -> bool:
        # A node without a leader refuses the read.
        number = gateway.result("eth_blockNumber")
        return number is not None and int(number, 16) >= int(head, 16)

    follows = wait_for(has_the_block, 10, pause=0.5) is not None
    report.goal(
        follows,
        f"node {cut_off} cut off for {time.monotonic() - started:.0f} s: the network is at block {head}, "
        f"the gateway at {gateway.result('eth_blockNumber')}; eth_syncing {gateway.result('eth_syncing')}, "
        f"net_peerCount {gateway.result('net_peerCount')}",
    )
    return follows


def slow_follower(options: Options) -> None:
    """A follower whose link is too slow for the load does not disturb the other nodes."""
    usual_link = Link(20, 100)
    with options.network() as network:
        network.shape(usual_link)
        leader = network.leader()
        view = network.view()
        slow = network.others(leader)[0]
        load = f"log --size 1000 --rate 250 --depth 200 --node {leader}"
        before_ms = network.bench(f"{load} --duration 4").p50_ms

        network.links.shape(both_ways([slow], network.nodes), Link(80, 2))
        started = time.monotonic()
        memory_mib = network.resident_mib(leader)
        with probing(network) as probes:
            during_ms = network.bench(f"{load} --duration 25").p50_ms
            slow_pause = probes.longest_pause(started, node=slow)
            role = network.status(slow).get("role")
            lag = network.committed(leader) - network.committed(slow)
            new_views = network.view() - view
            keeps_pace = before_ms is not None and during_ms is not None and during_ms < 1.5 * before_ms + 10
            report.goal(
                new_views == 0 and keeps_pace,
                f"the others: p50 {before_ms} ms before, {during_ms} ms during; {new_views} new views; "
                f"leader {memory_mib} to {network.resident_mib(leader)} MiB",
            )
            report.figure(f"the slow node: {role}, {lag} transactions behind, its client paused {slow_pause:.1f} s")

            network.links.fault(both_ways(network.others(leader, slow), network.nodes), Fault.CUT)
            failed = time.monotonic()
            time.sleep(20)
            report.figure(
                f"then the fast followers fail: writes paused {probes.longest_pause(failed):.1f} s of 20, "
                f"{network.view() - view} new views"
            )
            network.links.heal()
            network.shape(usual_link)
        report.goal(network.settle() is not None, "all nodes agree afterwards")
