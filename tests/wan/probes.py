"""Clients that run beside a scenario, and measure what users would notice."""

import contextlib
import itertools
import statistics
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial

from client import Client, Response
from network import Network


@dataclass(frozen=True)
class Write:
    started: float
    acknowledged: float


class Probes:
    """The small writes that each node has acknowledged. Times are those of `time.monotonic`."""

    def __init__(self, nodes: list[int]) -> None:
        self.writes: dict[int, list[Write]] = {node: [] for node in nodes}

    def write(self, node: int, client: Client) -> None:
        started = time.monotonic()
        if client.put(node, b"probe").is_ok():
            self.writes[node].append(Write(started, time.monotonic()))
        time.sleep(0.05)

    def longest_pause(self, start: float, end: float | None = None, *, node: int | None = None) -> float:
        """The longest time without an acknowledged write, at `node` or at all nodes. `end` defaults to now."""
        end = end or time.monotonic()
        nodes = [node] if node else list(self.writes)
        times = [write.acknowledged for each in nodes for write in self.writes[each]]
        within = sorted(moment for moment in times if start < moment < end)
        return max(later - earlier for earlier, later in itertools.pairwise([start, *within, end]))

    def all_wrote_since(self, start: float) -> bool:
        """Whether each node has acknowledged a write that began after `start`."""
        return all(writes and writes[-1].started > start for writes in self.writes.values())


@contextlib.contextmanager
def probing(network: Network) -> Iterator[Probes]:
    """Runs a client at each node, which writes one small message after the other."""
    probes = Probes(network.nodes)
    with repeating(partial(probes.write, node, network.client(node)) for node in network.nodes):
        yield probes


@contextlib.contextmanager
def repeating(steps: Iterable[Callable[[], None]]) -> Iterator[None]:
    """Repeats each step in its own thread, until the end of the `with` block."""
    is_done = threading.Event()

    def repeat(step: Callable[[], None]) -> None:
        while not is_done.is_set():
            step()

    threads = [threading.Thread(target=repeat, args=(step,), daemon=True) for step in steps]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        is_done.set()
        for thread in threads:
            thread.join()


def median_ms(request: Callable[[], Response], count: int = 15) -> float:
    """The median time of `count` requests. One more request comes first, and opens the connection."""
    times_ms = []
    for _ in range(count + 1):
        started = time.monotonic()
        response = request()
        assert response.is_ok(), response
        times_ms.append(1000 * (time.monotonic() - started))
    return statistics.median(times_ms[1:])
