"""Violations of claims, and waiting for claims that must hold soon."""

import threading
import time
from collections.abc import Callable, Iterator

# How long a claim may take to hold. On a busy machine, a new node needs much of this time to apply the ledger.
WAIT_SECONDS_MAX = 120

# The pause between two attempts doubles from the first value to the second, so that long waits cost little.
PAUSE_SECONDS_MIN = 0.05
PAUSE_SECONDS_MAX = 0.5

# A signal sets this event. Each lifetime then ends at its next wait, and stops its nodes.
interrupted = threading.Event()


class Violation(Exception):
    """The network has not done what the manual says."""

    def __init__(self, claim: str, seen: object) -> None:
        super().__init__(f'violated "{claim}": {seen}')


class Interrupted(Exception):
    """The user has ended the run."""


def attempts(seconds_max: float = WAIT_SECONDS_MAX) -> Iterator[int]:
    """Counts attempts from 0, with pauses between them, until the time is up."""
    deadline = time.monotonic() + seconds_max
    pause = PAUSE_SECONDS_MIN
    number = 0
    while time.monotonic() < deadline:
        if interrupted.is_set():
            raise Interrupted
        yield number
        interrupted.wait(pause)
        pause = min(2 * pause, PAUSE_SECONDS_MAX)
        number += 1


def expect(claim: str, subject: object, holds: Callable[[], object]) -> None:
    """Waits until `holds` returns a true value. Otherwise, `claim` is violated for `subject`."""
    if not any(holds() for _ in attempts()):
        raise Violation(claim, f"{subject}, after {WAIT_SECONDS_MAX} s")
