"""Checks that a history of registers is linearizable, provided that each value is written only once.

The method is that of Gibbons and Korach, "Testing shared memories" (1997). Among the write and the reads of one value,
take the first end and the last start. If that end precedes that start, the register must hold the value during the
whole time between them: a forward zone. Otherwise, it must hold the value at some moment of that time: a backward zone.
A history is linearizable if no forward zones overlap, and no forward zone contains a backward zone.
"""

import collections
import itertools
import math
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Literal


@dataclass(frozen=True)
class Operation:
    """A read of an empty register has no `value`. A write with an unknown outcome has no `end`."""

    key: int
    kind: Literal["put", "get"]
    value: str | None
    start: float
    end: float | None

    def latest_end(self) -> float:
        return math.inf if self.end is None else self.end


@dataclass(frozen=True)
class Zone:
    value: str | None
    start: float
    end: float


def violations(operations: list[Operation]) -> list[str]:
    by_key = collections.defaultdict(list)
    for operation in operations:
        by_key[operation.key].append(operation)
    return [f"key {key}: {found}" for key, of_key in by_key.items() for found in register_violations(key, of_key)]


def register_violations(key: int, operations: list[Operation]) -> Iterator[str]:
    initial_write = Operation(key, "put", None, -math.inf, -math.inf)
    writes = [initial_write] + [operation for operation in operations if operation.kind == "put"]
    reads = [operation for operation in operations if operation.kind == "get"]
    # Each value has its write first, and then its reads.
    by_value = {write.value: [write] for write in writes}
    for read in reads:
        if read.value not in by_value or read.latest_end() < by_value[read.value][0].start:
            yield f"{read.value} was read before it was written"
        else:
            by_value[read.value].append(read)

    forward, backward = zones(by_value)
    forward.sort(key=lambda zone: (zone.start, zone.end))
    for earlier, later in itertools.pairwise(forward):
        if later.start < earlier.end:
            yield f"{earlier.value} and {later.value} were both current at {later.start}"
    for inner, outer in itertools.product(backward, forward):
        if outer.start < inner.start and inner.end < outer.end:
            yield f"{outer.value} was read after {inner.value} had replaced it"


def zones(by_value: dict[str | None, list[Operation]]) -> tuple[list[Zone], list[Zone]]:
    """Returns the forward zones and the backward zones."""
    forward = []
    backward = []
    for value, operations in by_value.items():
        first_end = min(operation.latest_end() for operation in operations)
        last_start = max(operation.start for operation in operations)
        if first_end < last_start:
            forward.append(Zone(value, first_end, last_start))
        else:
            backward.append(Zone(value, last_start, first_end))
    return forward, backward


def self_test() -> None:
    def put(value: str, start: int, end: int | None) -> Operation:
        return Operation(1, "put", value, start, end)

    def get(value: str | None, start: int, end: int) -> Operation:
        return Operation(1, "get", value, start, end)

    assert not violations([put("a", 0, 1), put("b", 2, 6), get("a", 3, 4), get("b", 5, 7)]), "reads during a write"
    assert not violations([put("a", 0, None), put("b", 2, 3), get("a", 8, 9)]), "an unknown write may happen late"
    assert violations([put("a", 0, 1), put("b", 2, 3), get("a", 4, 5)]), "a stale read"
    assert violations([put("a", 0, 1), get(None, 2, 3)]), "a lost write"
    assert violations([get("a", 0, 1), put("a", 2, 3)]), "a read of the future"
    assert violations([put("a", 0, 9), put("b", 0, 9), get("a", 1, 2), get("b", 3, 4), get("a", 5, 6)]), "written twice"
