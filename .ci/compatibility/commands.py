"""The commands of the program, with their arguments, options, values and variables, as `--help` shows them."""

import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

from .facts import needs


def facts(program: Path, command: tuple[str, ...] = ()) -> set[str]:
    """The lines for `command` and all below it."""
    # The help shows the values of variables, and options that have one do not count as required.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("SYNOD_")}
    arguments = [str(program), *command, "--help"]
    text = subprocess.run(arguments, env=environment, stdout=subprocess.PIPE, text=True, check=True).stdout
    lines = set(of_help(" ".join(["synod", *command]), text))
    for name in re.findall(r"^  (\S+)", _section(text, "Commands"), re.MULTILINE):
        lines |= facts(program, (*command, name)) if name != "help" else set()
    return lines


def of_help(command: str, text: str) -> Iterator[str]:
    """The lines for one command."""
    usage = text.partition("Usage: ")[2].partition("\n")[0]
    # A choice such as <--issuer|--csr> counts as its first option, so a required option may get alternatives.
    required = re.findall(r" <?(--[\w-]+)", usage) + (["command"] if "<COMMAND>" in usage else [])
    for position, entry in enumerate(_entries(_section(text, "Arguments")), start=1):
        name = f"argument-{position}"
        required += [name] if entry.startswith("<") else []
        yield f"{command}: {name}"
        yield from (f"{command}: {name} {fact}" for fact in _details(entry))
    # clap can list options under headings of their own.
    headings = re.findall(r"^(\w[\w ]*):\n(?=  -\w|      --)", text, re.MULTILINE)
    for entry in (entry for heading in headings for entry in _entries(_section(text, heading))):
        if option := re.match(r"(?:(-\w), )?(--[\w-]+)( <)?", entry):
            short, name, value = option.groups()
            if name not in ("--help", "--version") or command == "synod":
                yield f"{command}: {name}{' VALUE' if value else ''}"
                yield from (f"{command}: {name} {fact}" for fact in _details(entry))
                yield from [f"{command}: {short} is {name}"] if short else []
    yield needs(command, required)


def _section(text: str, heading: str) -> str:
    """The indented lines after a heading."""
    section = re.search(rf"^{heading}:\n((?:(?: .*)?\n)*)", text + "\n", re.MULTILINE)
    return section[1] if section else ""


def _entries(section: str) -> list[str]:
    return re.split(r"^(?:  (?=[-<\[])|      (?=--))", section, flags=re.MULTILINE)[1:]


def _details(entry: str) -> Iterator[str]:
    if re.match(r"[^\n]*?[>\]]\.\.\.", entry):
        yield "takes several values"
    yield from (f"reads {name}" for name in re.findall(r"\[env: (\w+)=", entry))
    values = re.findall(r"^ +- ([\w-]+)(?::|$)", entry.partition("Possible values:")[2], re.MULTILINE)
    text = " ".join(entry.split())
    for listed in re.findall(r"\[possible values: ([^\]]*)\]", text):
        values += listed.split(", ")
    yield from (f"accepts {value}" for value in values)
    # Longer defaults are descriptions, which may change.
    yield from (f"is {value} by default" for value in re.findall(r"\[default: ([^\] ]+)\]", text))
