"""The faults that the TOML files in this folder describe."""

import tomllib
from dataclasses import dataclass
from pathlib import Path

FOLDER = Path(__file__).resolve().parent
ROOT = FOLDER.parent.parent

# In the wrong text of an edit, this word stands for "the fault is switched on".
SWITCH = "PLANTED"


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
        tables = tomllib.loads(path.read_text())
    except tomllib.TOMLDecodeError as cause:
        raise FaultError(f"{path.relative_to(ROOT)}: {cause}") from cause
    faults = []
    for name, table in tables.items():
        try:
            edits = tuple(Edit(edit["file"], edit["right"], edit["wrong"]) for edit in [table, *table.get("also", [])])
        except KeyError as cause:
            raise FaultError(f"an edit of {name} lacks the key {cause}") from cause
        faults.append(Fault(name, path.stem, edits, table.get("test"), table.get("invariant")))
    return faults


def choose(faults: list[Fault], names: list[str]) -> list[Fault]:
    """The faults with these names, or from files with these stems. Without names, all of them."""
    known = {fault.name for fault in faults} | {fault.group for fault in faults}
    for name in names:
        if name not in known:
            raise FaultError(f"there is no fault or file of faults named {name}")
    return [fault for fault in faults if not names or fault.name in names or fault.group in names]
