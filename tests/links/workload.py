"""Clients that write and read until they are stopped, and the history of their operations."""

import importlib.util
import itertools
import random
import threading
import time
from collections.abc import Callable
from functools import partial

from bank import Bank
from client import Client, Command, Direct, Gateway, Package, Retrying
from history import Operation
from hosts import inside
from network import APPLICATION, OFFICE, PADDING, Network

#: The organisation whose identity the direct clients have.
_DIRECT_AUTHOR = "n1"
#: The bounds of each client's loop.
_STEPS_MAX = 5_000
_SECONDS_MAX = 900


def _registers(author: str) -> range:
    """Each author has its own messages. Their keys differ too, so that the history needs no authors."""
    first = 10 * int(author.removeprefix("n"))
    return range(first, first + 3)


class Workload:
    """Each client has a thread that writes and one that reads. Half of the writes append a new key."""

    def __init__(self, network: Network, organisations: list[str], token: bytes | None, is_stale: bool) -> None:
        self.history: list[Operation] = []
        self.writers: list[str] = []
        self.bank: Bank | None = None
        #: Clients wait while this is clear.
        self.is_active = threading.Event()
        self._is_over = threading.Event()
        self._threads: list[threading.Thread] = []
        self._numbers = itertools.count(100)
        self._organisations = organisations
        self._gateways = [network.start_gateway(organisation) for organisation in organisations]
        self._began = time.monotonic()
        # The direct clients cannot sign.
        can_write = network.mode != "signed"
        for node in network.nodes:
            direct = partial(Direct, network, node, is_stale=is_stale)
            self._add(f"direct-{node}", _DIRECT_AUTHOR, OFFICE, direct, 0.3, can_write)
        self._add("retrying", _DIRECT_AUTHOR, OFFICE, partial(Retrying, network, organisations[0]), 0.1, can_write)
        for organisation, gateway in zip(organisations, self._gateways, strict=True):
            self._add(f"command-{organisation}", organisation, OFFICE, partial(Command, network, organisation), 0.7)
            self._add(f"gateway-{organisation}", organisation, OFFICE, partial(Gateway, *gateway), 0.3)
        if importlib.util.find_spec("synod"):
            package = Package(*self._gateways[-1])
            self._add(f"python-{organisations[-1]}", organisations[-1], APPLICATION, lambda: package, 0.3)
        if token:
            with inside(OFFICE):
                self.bank = Bank(Gateway(*self._gateways[0]), token, len(self._gateways))
            for gateway, holder in zip(self._gateways, self.bank.holders, strict=True):
                self._loop(OFFICE, partial(self.bank.step, Gateway(*gateway), holder), 1)
        self.is_active.set()

    def now(self) -> float:
        return time.monotonic() - self._began

    def stop(self) -> None:
        self._is_over.set()
        self.is_active.set()
        for thread in self._threads:
            thread.join()

    def read_finally(self, network: Network) -> list[str]:
        """Reads each register, and those of the direct clients at each node. Returns the violations of the bank."""
        with inside(OFFICE):
            for node, key in itertools.product(network.nodes, _registers(_DIRECT_AUTHOR)):
                self._read(f"final-{node}", _DIRECT_AUTHOR, Direct(network, node), key)
            for author in self._organisations:
                for key in _registers(author):
                    self._read(f"final-command-{author}", author, Command(network, author), key)
            return list(self.bank.check(Gateway(*self._gateways[0]))) if self.bank else []

    def _add(
        self, name: str, author: str, host: str, client: Callable[[], Client], pause: float, can_write: bool = True
    ) -> None:
        if can_write:
            self.writers.append(name)
            self._loop(host, partial(self.write, name, author, client()), pause)
        self._loop(host, partial(self._read, name, author, client()), max(pause, 0.3))

    def _loop(self, host: str, step: Callable[[], None], pause: float) -> None:
        def repeat() -> None:
            with inside(host):
                for _ in range(_STEPS_MAX):
                    self.is_active.wait()
                    if self._is_over.wait(pause * random.uniform(0.5, 1.5)) or self.now() > _SECONDS_MAX:
                        return
                    step()

        self._threads.append(threading.Thread(target=repeat, daemon=True))
        self._threads[-1].start()

    def write(self, name: str, author: str, client: Client, large_share: float = 0.1) -> None:
        """Writes once. A large message needs several packets."""
        number = next(self._numbers)
        key, value = random.choice(_registers(author)) if random.random() < 0.5 else number, f"{name}:{number}"
        operation = Operation(name, "write", key, value, self.now())
        self.history.append(operation)
        result = client.write(key, value.ljust(3000 if random.random() < large_share else 0, PADDING))
        operation.end, operation.txid, operation.error = self.now(), result.text, result.error
        operation.outcome = result.outcome

    def _read(self, name: str, author: str, client: Client, key: int | None = None) -> None:
        operation = Operation(name, "read", key or random.choice(_registers(author)), None, self.now())
        self.history.append(operation)
        result = client.read(operation.key)
        operation.end, operation.error = self.now(), result.error
        operation.value, operation.outcome = result.text and result.text.rstrip(PADDING), result.outcome
