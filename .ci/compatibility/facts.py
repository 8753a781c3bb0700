"""The lines of the recorded lists, and what it takes to keep one.

A line is `subject: fact`, with an optional comment after `  # `. A later version keeps it if it has the same line.
Some facts list words, and can change in one direction:

    subject: has a b           what users get. More words are fine. `a:number` keeps `a`.
    subject: implements A B    the same for traits.
    subject: needs a b         what users must supply or handle. Fewer words are fine.
"""

import difflib
from collections import defaultdict
from collections.abc import Iterable, Iterator
from enum import Enum

_GROWING = ("has", "implements")


class Direction(Enum):
    """Whether users supply a value or get it."""

    INPUT = "input"
    OUTPUT = "output"


def has(subject: str, words: Iterable[str]) -> str:
    """The line for a list that must not get shorter."""
    return " ".join([f"{subject}: has", *sorted(set(words))])


def needs(subject: str, words: Iterable[str]) -> str:
    """The line for a list that must not get longer."""
    return " ".join([f"{subject}: needs", *sorted(set(words))])


def alternatives(subject: str, types: Iterable[str], direction: Direction) -> str:
    """The line for the types that a value can have. An input must not lose one, and an output must not get one."""
    return has(subject, types) if direction is Direction.INPUT else needs(subject, types)


def parts(line: str) -> tuple[str, str]:
    """The subject and the fact of a line."""
    subject, _, fact = line.partition("  # ")[0].partition(": ")
    return subject, fact


def broken(recorded: Iterable[str], current: Iterable[str]) -> Iterator[str]:
    """A message for each line of `recorded` that `current` does not keep."""
    released = {line: parts(line) for line in recorded}
    old = set(released.values())
    facts: dict[str, set[str]] = defaultdict(set)
    for subject, fact in map(parts, current):
        facts[subject].add(fact)
    for line, (subject, fact) in released.items():
        if not any(_keeps(other, fact) for other in facts[subject]):
            new = sorted(other for other in facts[subject] if (subject, other) not in old)
            yield f"released: {line}\n     now: {_instead(fact, new)}"


def _keeps(current: str, recorded: str) -> bool:
    verb = recorded.partition(" ")[0]
    if verb in _GROWING and verb == current.partition(" ")[0]:
        return not _lost(current, recorded)
    if verb == "needs" == current.partition(" ")[0]:
        return set(current.split()) <= set(recorded.split())
    return recorded in (current, current.replace("const fn ", "fn ", 1))


def _lost(current: str, recorded: str) -> list[str]:
    words = set(current.split())
    return sorted(set(recorded.split()) - words - {word.partition(":")[0] for word in words})


def _instead(fact: str, new: list[str]) -> str:
    """Describes what has probably replaced `fact`, of the facts that are `new` for its subject."""
    verb = fact.partition(" ")[0]
    alike = [other for other in new if other.partition(" ")[0] == verb]
    if alike and verb in _GROWING:
        return " ".join(["lacks", *min((_lost(other, fact) for other in alike), key=len)])
    if alike and verb == "needs":
        return " ".join(["also needs", *sorted(set(alike[0].split()) - set(fact.split()))])
    return next(iter(difflib.get_close_matches(fact, new, n=1)), "gone")
