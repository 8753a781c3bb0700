"""Controls the links between nodes, which `relay.py` implements."""

import multiprocessing
from collections import Counter
from dataclasses import dataclass
from typing import Any

import relay
from relay import Fault, Pair

BYTES_PER_MBIT = 125_000


@dataclass(frozen=True)
class Link:
    """Each direction delays by half of the round trip, plus up to `jitter_ms`. Without `mbit`, it has no limit."""

    rtt_ms: int = 0
    mbit: int | None = None
    jitter_ms: int = 0

    def __str__(self) -> str:
        rate = f"{self.mbit} Mbit/s" if self.mbit else "unlimited"
        return f"{self.rtt_ms} ms, {rate}"


class Links:
    """The relay's process."""

    def __init__(self) -> None:
        self.pipe, relay_pipe = multiprocessing.Pipe()
        self.process = multiprocessing.get_context("spawn").Process(target=relay.main, args=(relay_pipe,), daemon=True)
        self.process.start()
        # If the relay ends, a call now fails instead of waiting for ever.
        relay_pipe.close()

    def listen(self, pair: Pair, peer_port: int) -> str:
        """Returns the address at which the first node of `pair` reaches the second."""
        return str(self.call("listen", pair, peer_port))

    def shape(self, pairs: list[Pair], link: Link) -> None:
        bytes_per_second = link.mbit * BYTES_PER_MBIT if link.mbit else None
        self.call("shape", pairs, link.rtt_ms / 2 / 1000, link.jitter_ms / 1000, bytes_per_second)

    def fault(self, pairs: list[Pair], fault: Fault) -> None:
        self.call("fault", pairs, fault)

    def heal(self) -> None:
        self.call("heal")

    def sent_bytes(self) -> Counter[Pair]:
        """The bytes of each direction so far, without the headers of TCP and IP."""
        return Counter(self.call("sent_bytes"))

    def total_bytes(self) -> int:
        return self.sent_bytes().total()

    def close(self) -> None:
        self.process.kill()
        self.process.join()

    def call(self, method: str, *arguments: object) -> Any:
        self.pipe.send((method, arguments))
        return self.pipe.recv()


def both_ways(some: list[int], others: list[int]) -> list[Pair]:
    """All directions between two groups of nodes."""
    forth = {(one, other) for one in some for other in others if one != other}
    back = {(other, one) for one, other in forth}
    return sorted(forth | back)
