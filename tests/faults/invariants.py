"""Checks that each entry of INVARIANTS.md has a fault, which one of the entry's own tests must find."""

import re

from catalogue import ROOT, Fault, FaultError

PAGE = "crates/testing/INVARIANTS.md"

# The linker decides this one, so no switch can break it. One of its tests weakens a copy of the program instead.
WITHOUT_FAULT = "No memory of a node is writable and executable at once"


def entries() -> list[str]:
    """The text of each entry, on one line and without the marks for bold text."""
    items = re.findall(r"^- (\*\*.*(?:\n  .*)*)", (ROOT / PAGE).read_text(), re.MULTILINE)
    return [" ".join(item.replace("**", "").split()) for item in items]


def check(faults: list[Fault]) -> None:
    all_entries = entries()
    problems = []
    covered = {entry for entry in all_entries if entry.startswith(WITHOUT_FAULT)}
    for fault in faults:
        if fault.invariant is None:
            continue
        named = [entry for entry in all_entries if entry.startswith(fault.invariant)]
        covered.update(named)
        if len(named) != 1:
            problems.append(f"{fault.name}: {len(named)} entries begin with {fault.invariant!r}")
        elif f"`{fault.test}`" not in named[0]:
            problems.append(f"{fault.name}: the entry {fault.invariant!r} does not name the test {fault.test}")
    problems += [f"no fault breaks {entry[:80]!r}" for entry in all_entries if entry not in covered]
    if problems:
        raise FaultError("\n".join([f"the faults do not match {PAGE}", *problems]))
