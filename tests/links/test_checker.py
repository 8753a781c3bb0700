"""Shows that the checker can fail, and compares it with a search through all orders."""

import random
import unittest
from dataclasses import replace
from itertools import permutations

import checker
from history import Entry, Operation

LEDGER = [Entry("1.1", 1, "a"), Entry("1.2", 1, "b")]
HISTORY = [
    Operation("x", "write", 1, "a", 0, 1, "ok", "1.1"),
    Operation("x", "write", 1, "b", 2, 3, "ok", "1.2"),
    Operation("y", "read", 1, "b", 4, 5, "ok"),
]


def kinds(history: list[Operation], ledger: list[Entry]) -> set[str]:
    return {violation.partition(":")[0] for violation in checker.check(history, ledger)}


def explains(order: tuple[Operation, ...]) -> bool:
    value = None
    for place, it in enumerate(order):
        if it.kind == "write":
            value = it.value
        if it.value != value or any(later.outcome == "ok" and later.end < it.start for later in order[place:]):
            return False
    return True


class Checker(unittest.TestCase):
    def test_edited_histories_fail(self) -> None:
        first, second, read = HISTORY
        self.assertEqual(kinds(HISTORY, LEDGER), set())
        self.assertEqual(kinds([first, second, replace(read, value="a")], LEDGER), {"not linearizable", "stale read"})
        self.assertEqual(kinds(HISTORY, LEDGER[:1]), {"lost", "dirty read"})
        self.assertEqual(kinds(HISTORY, [*LEDGER, Entry("1.3", 1, "a")]), {"applied twice"})
        self.assertEqual(kinds([first, replace(second, outcome="fail")], LEDGER), {"failed but applied"})
        self.assertEqual(kinds([first], LEDGER), {"invented"})
        self.assertEqual(kinds([replace(first, start=4, end=5), second], LEDGER), {"reordered"})

    def test_a_client_that_only_writes_fails(self) -> None:
        def violations(*read_ends: float) -> list[str]:
            writes = [Operation("x", "write", 1, str(end), end - 1, end, "ok") for end in range(1, 21)]
            reads = [Operation("x", "read", 1, "1", end - 1, end, "ok") for end in read_ends]
            failed = Operation("x", "read", 1, None, 9, 10.5, "fail")
            elsewhere = Operation("y", "read", 1, "1", 9, 10.5, "ok")
            return list(checker.writes_without_reads([*writes, *reads, failed, elsewhere], 15))

        self.assertEqual(violations(2.5), ["writes without reads: x only wrote from 3.00 s to 20.00 s"])
        self.assertEqual(violations(2.5, 10.5), [])

    def test_an_outage_between_two_writes_passes(self) -> None:
        writes = [Operation("x", "write", 1, str(end), 0, end, "ok") for end in (1, 30)]
        self.assertEqual(list(checker.writes_without_reads(writes, 15)), [])

    def test_zones_agree_with_a_search(self) -> None:
        dice = random.Random(1)
        for _ in range(3000):
            history = []
            for number in range(6):
                start = dice.uniform(0, 4)
                it = Operation("x", "write", 1, str(number), start, start + dice.uniform(0, 3), "ok")
                if number >= 3:
                    it = replace(it, kind="read", value=dice.choice([None, "0", "1", "2"]))
                elif dice.random() < 0.3:
                    it = replace(it, outcome="unknown")
                history.append(it)
            self.assertEqual(not list(checker.registers(history)), any(map(explains, permutations(history))), history)


if __name__ == "__main__":
    unittest.main()
