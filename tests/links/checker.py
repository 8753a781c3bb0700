"""Checks a history. Each function yields the violations that it finds."""

import math
from collections import defaultdict
from collections.abc import Iterator
from itertools import groupby, pairwise

from history import Entry, Operation


def check(history: list[Operation], ledger: list[Entry]) -> list[str]:
    return [*registers(history), *exactly_once(history, ledger), *ledger_order(history, ledger)]


#: The longest time between two writes of a client that is served.
WRITE_INTERVAL_SECONDS_MAX = 5


def writes_without_reads(history: list[Operation], seconds_max: float) -> Iterator[str]:
    """No client writes for longer than this while all its reads fail: reads must find the same ways as writes."""
    for client in sorted({it.client for it in history}):
        done = sorted((it for it in history if it.client == client and it.outcome == "ok"), key=lambda it: it.end)
        for kind, operations in groupby(done, key=lambda it: it.kind):
            ends = [it.end for it in operations]
            # A client that could not write either has only waited for the end of an outage.
            served = sum(min(later - earlier, WRITE_INTERVAL_SECONDS_MAX) for earlier, later in pairwise(ends))
            if kind == "write" and served > seconds_max:
                yield f"writes without reads: {client} only wrote from {ends[0]:.2f} s to {ends[-1]:.2f} s"


def registers(history: list[Operation]) -> Iterator[str]:
    """Linearizability of each key, from the clients' view alone.

    Gibbons and Korach, "Testing shared memories", 1997: a write and the reads of its value have a *zone*, from their
    first end to their last start. If that runs forward, the key must have the value throughout. Otherwise, it must
    have it at some moment in between.
    """
    keys: dict[int, list[Operation]] = defaultdict(list)
    for operation in history:
        if operation.outcome == "ok" or (operation.kind == "write" and operation.outcome == "unknown"):
            keys[operation.key].append(operation)
    for key, operations in keys.items():
        yield from (f"not linearizable: key {key}: {reason}" for reason in _register(operations))


def _register(operations: list[Operation]) -> Iterator[str]:
    writes = {it.value: it for it in operations if it.kind == "write"}
    first_end = {value: it.end if it.outcome == "ok" else math.inf for value, it in writes.items()}
    last_start = {value: it.start for value, it in writes.items()}
    first_end[None] = last_start[None] = -math.inf
    for read in (it for it in operations if it.kind == "read"):
        if read.value is not None and (read.value not in writes or read.end < writes[read.value].start):
            yield f"{read.client} read {read.value} at {read.end:.2f} s, which nobody had written"
            continue
        first_end[read.value] = min(first_end[read.value], read.end)
        last_start[read.value] = max(last_start[read.value], read.start)
    zones = sorted((first_end[value], last_start[value], str(value)) for value in first_end)
    forward = [zone for zone in zones if zone[0] < zone[1]]
    for (_, until, value), (since, _, other) in pairwise(forward):
        if since < until:
            yield f"{value} was read at {until:.2f} s, but {other} had replaced it at {since:.2f} s"
    backward = [zone for zone in zones if zone[0] >= zone[1]]
    for since, until, value in forward:
        inner = next((other for end, start, other in backward if since < start and end < until), None)
        if inner:
            yield f"{value} was read at {until:.2f} s, but {inner} had replaced it"


def exactly_once(history: list[Operation], ledger: list[Entry]) -> Iterator[str]:
    """The ledger has each acknowledged write once, under its ID, and no failed or invented one."""
    txids: dict[tuple[int, str | None], list[str]] = defaultdict(list)
    for entry in ledger:
        txids[entry.key, entry.value].append(entry.txid)
    for write in (it for it in history if it.kind == "write"):
        found = txids.pop((write.key, write.value), [])
        name = f"{write.value} ({write.outcome}, sent at {write.start:.2f} s)"
        if len(found) > 1:
            yield f"applied twice: {name} is in {' and '.join(found)}"
        elif write.outcome == "ok" and found != [write.txid]:
            yield f"lost: {name} was acknowledged as {write.txid}, but is in {found}"
        elif write.outcome == "fail" and found:
            yield f"failed but applied: {name} is in {found[0]}, after: {write.error}"
    yield from (f"invented: {value} at key {key} in {found}" for (key, value), found in txids.items())


def ledger_order(history: list[Operation], ledger: list[Entry]) -> Iterator[str]:
    """The ledger's order explains all operations, across keys: none goes back behind one that ended before it began."""
    written: dict[tuple[int, str | None], int] = {}
    replaced: dict[tuple[int, str | None], int] = {}
    current: dict[int, str] = {}
    for entry in ledger:
        written.setdefault((entry.key, entry.value), entry.seqno)
        replaced[entry.key, current.get(entry.key)] = entry.seqno
        # A value that returns is a matter for `exactly_once`.
        replaced.pop((entry.key, entry.value), None)
        current[entry.key] = entry.value
    done = [it for it in history if it.outcome == "ok"]
    events = [(it.start, False, it) for it in done] + [(it.end, True, it) for it in done]
    reached = 0
    for _, is_end, it in sorted(events, key=lambda event: event[:2]):
        seqno = written.get((it.key, it.value))
        if is_end:
            reached = max(reached, seqno or 0)
        elif it.kind == "write" and seqno is not None and seqno <= reached:
            yield f"reordered: {it.value} has seqno {seqno}, but began after {reached} was visible"
        elif it.kind == "read" and it.value is not None and seqno is None:
            yield f"dirty read: {it.client} read {it.value}, which is not in the ledger"
        elif it.kind == "read" and replaced.get((it.key, it.value), math.inf) <= reached:
            yield f"stale read: {it.client} read {it.value} at {it.start:.2f} s, after seqno {reached} was visible"
