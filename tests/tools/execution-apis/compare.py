"""Describes where a JSON value differs from the expected one, with one line for each place."""

import json
import os
from collections.abc import Iterator

SHOWN_CHARACTERS_MAX = 80


def differences(got: object, expected: object, path: str = "") -> Iterator[str]:
    if isinstance(got, dict) and isinstance(expected, dict):
        for key in sorted(got.keys() | expected.keys()):
            if key not in got:
                yield f"{path}{key} is missing, expected {shorten(expected[key])}"
            elif key not in expected:
                yield f"{path}{key} is not expected, got {shorten(got[key])}"
            else:
                yield from differences(got[key], expected[key], f"{path}{key}.")
    elif isinstance(got, list) and isinstance(expected, list) and len(got) == len(expected):
        for index in range(len(got)):
            yield from differences(got[index], expected[index], f"{path}{index}.")
    elif got != expected or type(got) is not type(expected):
        # Long values are shown from shortly before their first difference.
        common = len(os.path.commonprefix([json.dumps(got), json.dumps(expected)]))  # noqa: RUF071 (not paths)
        start = common - 10 if common > 60 else 0
        yield f"{path.removesuffix('.')} is {shorten(got, start)}, expected {shorten(expected, start)}"


def differences_of_shape(got: object, expected: object, path: str = "") -> Iterator[str]:
    """Like `differences`, but reports only missing fields and wrong types."""
    if type(got) is not type(expected):
        yield f"{path.removesuffix('.')} is {shorten(got)}, expected something like {shorten(expected)}"
    elif isinstance(got, dict) and isinstance(expected, dict):
        for key in expected:
            if key in got:
                yield from differences_of_shape(got[key], expected[key], f"{path}{key}.")
            else:
                yield f"{path}{key} is missing"


def shorten(value: object, start: int = 0) -> str:
    """The JSON of `value` from the character `start` on, cut to fit into a line."""
    text = json.dumps(value)
    if start:
        text = "…" + text[start:]
    if len(text) > SHOWN_CHARACTERS_MAX:
        return text[: SHOWN_CHARACTERS_MAX - 1] + "…"
    return text
