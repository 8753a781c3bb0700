"""The plan of a lifetime, as `synod-sim --lifetimes --plan` prints it."""

import json
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self, TypeVar

Item = TypeVar("Item")


@dataclass(frozen=True)
class Operation:
    """One step. It names no node or organisation, so it keeps a meaning when earlier steps are left out."""

    kind: str
    pick: int

    @classmethod
    def parse(cls, text: str) -> Self:
        """Reads `KIND` or `KIND:PICK`."""
        kind, _, pick = text.partition(":")
        return cls(kind, int(pick or 0))

    def select(self, items: Sequence[Item]) -> Item:
        return items[self.pick % len(items)]

    def __str__(self) -> str:
        return f"{self.kind}:{self.pick}"


@dataclass(frozen=True)
class Plan:
    """How a network is founded, and what happens to it."""

    seed: int
    nodes: int
    protocol: int
    cosigning: bool
    signed_requests: bool
    speculation: bool
    snapshots: bool
    adapters: list[str]
    operations: list[Operation]

    @classmethod
    def parse(cls, text: str) -> Self:
        fields = json.loads(text)
        fields["operations"] = [Operation.parse(operation) for operation in fields["operations"]]
        return cls(**fields)

    @classmethod
    def draw(cls, seed: int, operations: str | None) -> Self:
        """Asks the simulator for the plan of `seed`. `operations` replace those that it draws."""
        command = ["synod-sim", "--lifetimes", "--seed", str(seed), "--plan"]
        if operations:
            command += ["--operations", operations]
        return cls.parse(subprocess.check_output(command, text=True))
