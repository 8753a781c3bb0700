"""The faults that the TOML files in this folder describe."""

import tomllib
from dataclasses import dataclass
from pathlib import Path

FOLDER = Path(__file__).resolve().parent
ROOT = FOLDER.parent.parent

# In the wrong text of an edit, this word stands for "the fault is switched on".
SWITCH = "PLANTED"

# In place of the name of a fault, this makes each guard report when it is first reached.
COUNT = "count"


class FaultError(Exception):
    """A fault is described wrongly, or no longer fits the sources."""


@dataclass(frozen=True)
class Edit:
    """Replaces the only occurrence of `right` in `file`."""

    file: str
    right: str
    wrong: str


@dataclass(frozen=True)
class Fault:
    name: str
    # The stem of its TOML file.
    group: str
    edits: tuple[Edit, ...]
    # The test that must fail with it. Without one, a seed of the simulator must fail.
    test: str | None
    # The start of the invariant that it breaks, if INVARIANTS.md has one.
    invariant: str | None

    @property
    def is_compiled(self) -> bool:
        """Whether it is built into the programs. Other faults change what a check of the sources reads."""
        return any(SWITCH in edit.wrong for edit in self.edits)


def read_all() -> list[Fault]:
    faults: dict[str, Fault] = {}
    for path in sorted(FOLDER.rglob("*.toml")):
        for fault in read_file(path):
            if fault.name in faults:
                raise FaultError(f"two faults have the name {fault.name}")
            faults[fault.name] = fault
    return list(faults.values())


def read_file(path: Path) -> list[Fault]:
    try:
        tables = tomllib.loads(path.read_text(encoding="utf-8-sig"))
        return [read_fault(name, path.stem, table) for name, table in tables.items()]
    except UnicodeDecodeError as cause:
        raise FaultError(f"{path.relative_to(ROOT)} is not in UTF-8") from cause
    except (tomllib.TOMLDecodeError, FaultError) as cause:
        raise FaultError(f"{path.relative_to(ROOT)}: {cause}") from cause


def read_fault(name: str, group: str, table: object) -> Fault:
    if not isinstance(table, dict):
        raise FaultError(f"{name} is no table; begin each fault with a line such as [name_of_the_fault]")
    further = table.pop("also", [])
    if not isinstance(further, list) or not all(isinstance(edit, dict) for edit in further):
        raise FaultError(f"begin each further edit of {name} with [[{name}.also]]")
    if not_text := [key for edit in [table, *further] for key, value in edit.items() if not isinstance(value, str)]:
        raise FaultError(f"the key {not_text[0]} of {name} must be a text")
    test, invariant = table.pop("test", None), table.pop("invariant", None)
    fault = Fault(name, group, tuple(read_edit(name, edit) for edit in [table, *further]), test, invariant)
    if name == COUNT:
        raise FaultError(f"the name {COUNT} is reserved")
    if test is None and invariant is not None:
        raise FaultError(f"{name} has the key invariant, and so needs the key test")
    if test is None and not fault.is_compiled:
        raise FaultError(f"{name} has neither a test nor the word {SWITCH}, so it would never be planted")
    return fault


def read_edit(name: str, table: dict[str, str]) -> Edit:
    if table.keys() != {"file", "right", "wrong"}:
        raise FaultError(f"an edit of {name} needs the keys file, right and wrong, but has: {', '.join(table)}")
    if table["right"] == table["wrong"]:
        raise FaultError(f"an edit of {name} changes nothing")
    return Edit(**table)


def choose(faults: list[Fault], names: list[str]) -> list[Fault]:
    """The faults with these names, or from files with these stems. Without names, all of them."""
    known = {fault.name for fault in faults} | {fault.group for fault in faults}
    for name in names:
        if name not in known:
            raise FaultError(f"there is no fault or file of faults named {name!r}")
    return [fault for fault in faults if not names or fault.name in names or fault.group in names]
