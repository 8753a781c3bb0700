"""The exports of an npm package, with their types as the TypeScript compiler sees them.

Types are compared by their structure, so they can move to other files, and get or lose an alias. A subject is the way
to a value: `Client.get(2).after` is a field of the second parameter, and `Client.get()<Promise>` is the awaited result.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

from ..facts import Direction, alternatives, has, needs
from . import npm

# `typescript.mjs` defines these.
_Alternative = dict[str, Any]
_Call = dict[str, Any]


def facts(folder: Path) -> set[str]:
    """The lines for the package in `folder`."""
    package = npm.manifest(folder)
    lines = npm.facts(package)
    for path, target in package["exports"].items():
        if isinstance(target, dict):
            files = [_source(folder, target["types"]), _source(folder, target["default"])]
            lines.update(_module(package["name"] + path.removeprefix("."), npm.parse("typescript.mjs", files)))
    return lines


def _source(folder: Path, file: str) -> Path:
    """The source of a published file. The compiler writes `dist` from `src`."""
    if not file.startswith("./dist/"):
        return folder / file
    return folder / "src" / (file.removeprefix("./dist/").removesuffix(".d.ts").removesuffix(".js") + ".ts")


def _module(path: str, module: dict[str, Any]) -> Iterator[str]:
    yield from (f"{path}: exports {name}" for name in module["values"])
    yield from (f"{path}: error code {code}" for code in module["codes"])
    for name, export in module["exports"].items():
        if export["value"]:
            yield from _type(f"{path} {name}", export["value"], Direction.OUTPUT)
        if "bases" in export:
            yield from (f"{path} {name}: extends {base}" for base in export["bases"])
            yield from _type(f"{path} {name}.prototype", export["type"], Direction.OUTPUT)
        elif export["type"]:
            yield f"{path}: exports type {name}"
            yield from _type(f"{path} type {name}", export["type"], None)


def _type(subject: str, union: list[_Alternative], direction: Direction | None) -> Iterator[str]:
    """A type without a direction only keeps what it has. The functions that use it have the other lines."""
    objects = [alternative for alternative in union if "fields" in alternative]
    names = []
    for alternative in union:
        name = alternative["name"].replace(" ", "")
        if "element" in alternative:
            yield from _type(f"{subject}<{name}>", alternative["element"], direction)
        elif len(objects) > 1 and alternative in objects:
            # The required fields tell the objects of a union apart.
            name = "{" + ",".join(sorted(_required(alternative))) + "}"
            yield from _object(subject + name, alternative, direction)
        elif alternative in objects:
            yield from _object(subject, alternative, direction)
        names.append(name)
    yield alternatives(f"{subject} type", names, direction or Direction.INPUT)


def _object(subject: str, structure: _Alternative, direction: Direction | None) -> Iterator[str]:
    fields = structure["fields"]
    for name, field in fields.items():
        yield from _type(f"{subject}.{name}", field["type"], direction)
    if direction is Direction.INPUT:
        yield needs(subject, _required(structure))
    elif direction is Direction.OUTPUT and fields:
        yield has(subject, _required(structure))
        values = {name: field for name, field in fields.items() if not field["type"][0].get("calls")}
        if writable := [name for name, field in values.items() if not field.get("readonly")]:
            yield has(f"{subject} writable", writable)
    for prefix, calls in [(subject, structure["calls"]), (f"{subject}.constructor", structure["constructors"])]:
        for number, call in enumerate(calls, start=1):
            yield from _call(prefix if number == 1 else f"{prefix} overload {number}", call, direction)


def _call(subject: str, call: _Call, direction: Direction | None) -> Iterator[str]:
    # The package calls a function that users supply, so its parameters are outputs and its result is an input.
    opposite = {Direction.INPUT: Direction.OUTPUT, Direction.OUTPUT: Direction.INPUT, None: None}[direction]
    required = []
    for position, parameter in enumerate(call["parameters"], start=1):
        is_rest = call["rest"] and position == len(call["parameters"])
        yield from _type(f"{subject}({'...' if is_rest else position})", parameter["type"], opposite)
        if not is_rest and not parameter["optional"]:
            required.append(str(position))
    if direction is Direction.OUTPUT:
        yield needs(f"{subject} parameters", required)
    yield from _type(f"{subject}()", call["result"], direction)


def _required(structure: _Alternative) -> list[str]:
    return [name for name, field in structure["fields"].items() if not field["optional"]]
