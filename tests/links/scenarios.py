"""The faults. Each function causes one, lets it last, and undoes what is not a rule of the firewall."""

import random
import signal
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from client import Command
from hosts import inside
from network import OFFICE, Network
from workload import Workload


@dataclass
class Stage:
    network: Network
    workload: Workload
    #: The leader when the fault begins, and the other nodes in the order of their turns.
    leader: str
    followers: list[str]
    dice: random.Random

    def others(self, host: str) -> list[str]:
        return [name for name in self.network.hosts.names if name != host]

    def note(self, event: str) -> None:
        with (self.network.directory / "events.log").open("a") as log:
            print(f"{self.workload.now():7.2f} {time.strftime('%T', time.gmtime())} {event}", file=log)


@dataclass(frozen=True)
class Scenario:
    fault: Callable[[Stage], None]
    #: Further settings of a network with co-signatures.
    settings: str = ""
    #: The least time for which clients continue after the fault.
    after_seconds: float = 8
    #: Whether nodes run with libfaketime.
    fakes_time: bool = False
    #: The office's first TCP timeout. With 300 ms, as at a round trip of 100 ms, it retransmits after 38 s and 77 s.
    retransmit_ms: int = 200
    #: Whether the fault is that the firewall's rules stay.
    keeps_rules: bool = False
    #: Whether each organisation has commands and a gateway, instead of two.
    has_all_gateways: bool = False
    #: Whether enough nodes can work throughout, so that no long pause is allowed.
    keeps_quorum: bool = True
    #: Whether direct clients accept old state. The checker must then find violations.
    is_stale: bool = False


def calm(_: Stage) -> None:
    time.sleep(10)


def isolate_leader(stage: Stage, seconds: float = 15) -> None:
    """Clients still reach the leader."""
    stage.network.hosts.cut([stage.leader], stage.followers)
    time.sleep(seconds)


def black_hole(stage: Stage, seconds: float = 15) -> None:
    """Nothing reaches the leader's host, or leaves it."""
    stage.network.hosts.cut([stage.leader], stage.others(stage.leader))
    time.sleep(seconds)


def blackout(stage: Stage) -> None:
    """No host reaches another. The fault ends soon after a retransmission of TCP, so that the next one is far away."""
    stage.network.hosts.lose(100)
    time.sleep(28)


def no_quorum(stage: Stage) -> None:
    """No node reaches another, for longer than clients retry."""
    stage.network.hosts.cut(stage.network.nodes, stage.network.nodes)
    time.sleep(36)


def one_way(stage: Stage) -> None:
    """The leader hears no node. Then no node hears the next leader."""
    hosts, nodes = stage.network.hosts, stage.network.nodes
    hosts.drop(nodes, [stage.leader])
    time.sleep(10)
    hosts.heal()
    time.sleep(5)
    hosts.drop([stage.network.leader()], nodes)
    time.sleep(10)


def broken_link(stage: Stage) -> None:
    """Only the link between the leader and its successor fails."""
    stage.network.hosts.cut([stage.leader], stage.followers[:1])
    time.sleep(20)


def bridge(stage: Stage) -> None:
    """The leader reaches only the last follower, which reaches all nodes."""
    stage.network.hosts.cut([stage.leader], stage.followers[:-1])
    time.sleep(20)


def star(stage: Stage) -> None:
    """Only the links of the last follower work."""
    rim = [stage.leader, *stage.followers[:-1]]
    stage.network.hosts.cut(rim, rim)
    time.sleep(30)


def loss(stage: Stage, percent: int) -> None:
    stage.network.hosts.lose(percent)
    time.sleep(25)


def small_mtu(stage: Stage) -> None:
    """The leader's links to other nodes drop packets above 1,400 bytes, and send no ICMP."""
    stage.network.hosts.cut([stage.leader], stage.followers, "ip length > 1400")
    time.sleep(30)


def small_mtu_outbound(stage: Stage) -> None:
    """The same, only for what the leader sends."""
    stage.network.hosts.drop([stage.leader], stage.followers, "ip length > 1400")
    time.sleep(30)


def idle_firewall(stage: Stage) -> None:
    """Clients rest, and a firewall forgets their connections. Those between nodes are busy enough to stay."""
    stage.workload.is_active.clear()
    time.sleep(1)
    stage.network.hosts.track_connections(idle_seconds=5)
    time.sleep(12)
    stage.workload.is_active.set()


def new_address(stage: Stage) -> None:
    """The leader's name gets another address for good."""
    stage.network.hosts.move(stage.leader)


def kill_leader(stage: Stage) -> None:
    stage.network.kill(stage.leader)
    time.sleep(10)
    stage.network.start(stage.leader)


def kill_all(stage: Stage) -> None:
    stage.network.kill(*stage.network.nodes)
    time.sleep(2)
    for node in stage.network.nodes:
        stage.network.start(node)


def freeze_leader(stage: Stage, seconds: float) -> None:
    stage.network.send(stage.leader, signal.SIGSTOP)
    time.sleep(seconds)
    stage.network.send(stage.leader, signal.SIGCONT)


def clock_jumps(stage: Stage) -> None:
    """The leader's clock jumps by an hour in each direction. Then a follower starts with a clock that is ahead."""
    for offset in (3600, -3600, 0):
        stage.network.set_clock(stage.leader, offset)
        time.sleep(5)
    restart(stage.network, stage.followers[0], 3600)
    time.sleep(25)
    restart(stage.network, stage.followers[0], 0)


def fast_clock(stage: Stage, offset: int) -> None:
    """The next leader starts with a clock that is ahead, by less than the minute that the others accept."""
    network, successor = stage.network, stage.followers[0]
    restart(network, successor, offset)
    time.sleep(6)
    network.send(stage.leader, signal.SIGSTOP)
    time.sleep(2)
    network.send(stage.leader, signal.SIGCONT)
    time.sleep(100)
    restart(network, successor, 0)


def restart(network: Network, node: str, clock_offset: int) -> None:
    network.kill(node)
    network.set_clock(node, clock_offset)
    network.start(node)


def stop_in_doubt(stage: Stage) -> None:
    """A command's only node forwards a large write, does not get its block, and is shut down."""
    network, node = stage.network, stage.followers[-1]
    stage.workload.is_active.clear()
    time.sleep(2)
    network.hosts.cut([OFFICE], [it for it in network.nodes if it != node])
    network.hosts.drop(network.nodes, [node], "ip length > 1400")
    threading.Timer(7, network.stop, [node]).start()
    with inside(OFFICE):
        stage.workload.write(f"command-{node}", node, Command(network, node), large_share=1)
    network.start(node)
    stage.workload.is_active.set()


def link_and_node(stage: Stage) -> None:
    """One follower is dead, and the link between two others fails. With three nodes, only the first happens."""
    dead, *others = stage.followers
    stage.network.kill(dead)
    stage.network.hosts.cut(others, others)
    time.sleep(20)
    stage.network.start(dead)


def flapping(stage: Stage) -> None:
    """Partitions that end before their connections do, so that messages arrive in later views."""
    nodes, dice = stage.network.nodes, stage.dice
    for _ in range(50):
        side = dice.sample(nodes, dice.randint(1, 2))
        stage.network.hosts.drop(side, [node for node in nodes if node not in side])
        time.sleep(dice.uniform(0.2, 2))
        stage.network.hosts.heal()
        time.sleep(dice.uniform(0, 0.6))


def crash_loop(stage: Stage) -> None:
    """Random nodes die and start again at once."""
    network, dice = stage.network, stage.dice
    for _ in range(30):
        victims = dice.sample(network.nodes, dice.choice([1, 1, 2, len(network.nodes)]))
        stage.note(f"kill {victims}")
        network.kill(*victims)
        for node in victims:
            network.start(node)
        time.sleep(dice.uniform(0.3, 4))


def mixed(stage: Stage, rounds: int = 12) -> None:
    """Two or three random faults at a time, for 1 to 7 s."""
    network, hosts, dice = stage.network, stage.network.hosts, stage.dice
    for _ in range(rounds):
        undo: list[Callable[[], None]] = [hosts.heal]
        for node in dice.sample(network.nodes, dice.randint(2, 3)):
            peers = dice.sample([it for it in network.nodes if it != node], dice.randint(1, len(network.nodes) - 1))
            fault = dice.choice(["cut", "deaf", "mute", "loss", "mtu", "clients", "kill", "freeze", "clock"])
            stage.note(f"{fault} {node} {peers}")
            match fault:
                case "cut":
                    hosts.cut([node], peers)
                case "deaf":
                    hosts.drop(peers, [node])
                case "mute":
                    hosts.drop([node], peers)
                case "loss":
                    hosts.lose(dice.randint(1, 10))
                case "mtu":
                    hosts.cut([node], peers, "ip length > 1400")
                case "clients":
                    hosts.drop([node], [OFFICE])
                case "kill":
                    network.kill(node)
                    undo.append(partial(network.start, node))
                case "freeze":
                    network.send(node, signal.SIGSTOP)
                    undo.append(partial(network.send, node, signal.SIGCONT))
                case "clock":
                    network.set_clock(node, dice.randint(-20, 20))
        time.sleep(dice.uniform(1, 7))
        for step in undo:
            step()
        stage.note("undone")
        time.sleep(dice.uniform(0, 4))


_SHORT_TURNS = "turn_seconds = 3"

SCENARIOS = {
    "calm": Scenario(calm, after_seconds=2),
    "stale-reads": Scenario(partial(isolate_leader, seconds=5), after_seconds=2, is_stale=True),
    "isolate-leader": Scenario(isolate_leader),
    "black-hole": Scenario(black_hole),
    "long-black-hole": Scenario(partial(black_hole, seconds=65), after_seconds=25, retransmit_ms=300),
    "blackout": Scenario(blackout, keeps_quorum=False),
    "no-quorum": Scenario(no_quorum, keeps_quorum=False),
    "one-way": Scenario(one_way),
    "broken-link": Scenario(broken_link),
    "bridge": Scenario(bridge),
    "star": Scenario(star, _SHORT_TURNS, has_all_gateways=True),
    "loss-1": Scenario(partial(loss, percent=1)),
    "loss-5": Scenario(partial(loss, percent=5)),
    "loss-10": Scenario(partial(loss, percent=10)),
    "small-mtu": Scenario(small_mtu),
    "small-mtu-outbound": Scenario(small_mtu_outbound),
    "idle-firewall": Scenario(idle_firewall, keeps_rules=True),
    "new-address": Scenario(new_address, after_seconds=20),
    "kill-leader": Scenario(kill_leader),
    "kill-all": Scenario(kill_all),
    "freeze": Scenario(partial(freeze_leader, seconds=12)),
    "long-freeze": Scenario(partial(freeze_leader, seconds=70)),
    "clock-jumps": Scenario(clock_jumps, _SHORT_TURNS, fakes_time=True),
    "fast-clock": Scenario(partial(fast_clock, offset=35), fakes_time=True, has_all_gateways=True),
    "stop-in-doubt": Scenario(stop_in_doubt, keeps_quorum=False),
    "link-and-node": Scenario(link_and_node, has_all_gateways=True),
    "flapping": Scenario(flapping, _SHORT_TURNS, keeps_quorum=False),
    "crash-loop": Scenario(crash_loop, _SHORT_TURNS, keeps_quorum=False),
    "mixed": Scenario(mixed, _SHORT_TURNS, fakes_time=True, keeps_quorum=False),
}
