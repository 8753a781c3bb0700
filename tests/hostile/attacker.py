"""The attacker's process, and the two ways in which it keeps up its load."""

import contextlib
import multiprocessing
import os
import signal
import socket
import threading
import time
from collections.abc import Callable, Iterable

from network import Network, Node

Attack = Callable[[], object]

# The exit status after an exception, which `multiprocessing` also uses.
FAILED = 1


class Attacker:
    """Runs an attack for at most `seconds`. It has its own process, so that it cannot slow the measuring threads."""

    def __init__(self, attack: Attack, seconds: int) -> None:
        context = multiprocessing.get_context("fork")
        self.process = context.Process(target=run_until_alarm, args=(attack, seconds), daemon=True)
        self.process.start()

    def stop(self) -> None:
        self.process.kill()

    def has_failed(self) -> bool:
        return self.process.exitcode == FAILED


def run_until_alarm(attack: Attack, seconds: int) -> None:
    signal.alarm(seconds)
    threading.excepthook = lambda _: os._exit(FAILED)
    attack()


def repeat(tasks: Iterable[Callable[[], object]]) -> None:
    """Repeats each task in its own thread until the attack ends."""

    def loop(task: Callable[[], object]) -> None:
        while True:
            task()
            time.sleep(0.3)

    for task in tasks:
        threading.Thread(target=loop, args=(task,)).start()


def send_without_reading(network: Network, streams: Iterable[tuple[Node, bytes]]) -> None:
    """Sends each stream on its own connection, which then stays open and unread until the attack ends."""

    def send(node: Node, stream: bytes) -> None:
        # A node may close such a connection.
        with contextlib.suppress(OSError):
            connection = network.connect(node)
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            connection.sendall(stream)
            time.sleep(60)

    for node, stream in streams:
        threading.Thread(target=send, args=(node, stream)).start()
