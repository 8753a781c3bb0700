"""Expands `macro_rules!`, because macros declare many public types.

The Rust Reference, "Macros by example", has the rules. Like rustc, the matcher never goes back within a rule.
"""

from collections.abc import Iterator

from .tokens import Group, Token, Tokens, at, inside, is_word, outside_angles

# The tokens of a variable for each of its repetitions. The key has the index of the repetition at each depth.
Bindings = dict[tuple[str, tuple[int, ...]], Tokens]


def expand(rules: Tokens, arguments: Tokens, crate: str) -> Tokens:
    """The result of the first rule that matches, or nothing. `crate` has declared the macro."""
    groups = [token.tokens for token in rules if isinstance(token, Group)]
    for pattern, template in zip(groups[::2], groups[1::2], strict=True):
        bindings: Bindings = {("crate", ()): [crate]}
        if _match(pattern, arguments, 0, (), bindings) == len(arguments):
            return _transcribe(template, (), bindings)
    return []


def _repetition(tokens: Tokens, start: int) -> tuple[Tokens, Token, int]:
    """The separator and the operator of the repetition at `start`, and the index after it."""
    if at(tokens, start + 2) in ("*", "+", "?"):
        return [], tokens[start + 2], start + 3
    return [tokens[start + 2]], tokens[start + 3], start + 4


def _match(pattern: Tokens, tokens: Tokens, position: int, depth: tuple[int, ...], bindings: Bindings) -> int | None:
    """The position in `tokens` after `pattern`, if it matches at `position`."""
    index = 0
    while index < len(pattern):
        expected, found = pattern[index], at(tokens, position)
        if expected == "$" and (repeated := inside(pattern[index + 1])) is not None:
            separator, operator, index = _repetition(pattern, index)
            count = 0
            while not (operator == "?" and count == 1):
                attempt: Bindings = {}
                end = _match((separator if count else []) + repeated, tokens, position, (*depth, count), attempt)
                if end is None or end == position:
                    break
                bindings.update(attempt)
                position, count = end, count + 1
        elif expected == "$":
            size = _fragment_size(pattern[index + 3], tokens[position:])
            if size is None:
                return None
            bindings[str(pattern[index + 1]), depth] = tokens[position : position + size]
            position, index = position + size, index + 4
        else:
            if isinstance(expected, Group) and (content := inside(found, expected.opening)) is not None:
                if _match(expected.tokens, content, 0, depth, bindings) != len(content):
                    return None
            elif expected != found:
                return None
            position, index = position + 1, index + 1
    return position


def _fragment_size(kind: Token, tokens: Tokens) -> int | None:
    """The number of tokens in the fragment at the start of `tokens`, if there is one of this kind."""
    first = at(tokens, 0)
    match kind:
        case "vis":
            return 0 if first != "pub" else 1 if inside(at(tokens, 1), "(") is None else 2
        case "ident":
            size = int(is_word(first))
        case "literal":
            is_literal = isinstance(first, str) and (first[:1].isdigit() or first.endswith(('"', "'", '"#')))
            size = 2 if first == "-" else int(is_literal or first in ("true", "false"))
        case "lifetime":
            size = int(isinstance(first, str) and first.startswith("'"))
        case "tt" | "block":
            size = int(bool(tokens))
        case "item":
            size = next((i + 1 for i, token in enumerate(tokens) if token == ";" or inside(token, "{") is not None), 0)
        case "ty" | "path":
            ends = (",", ";", "=>", "=", "|", "as", "where")
            found = (i for i, token in outside_angles(tokens) if token in ends or inside(token, "{") is not None)
            size = next(found, len(tokens))
        case _:
            size = next((i for i, token in enumerate(tokens) if token in (",", ";", "=>")), len(tokens))
    return size or None


def _transcribe(template: Tokens, depth: tuple[int, ...], bindings: Bindings) -> Tokens:
    result: Tokens = []
    index = 0
    while index < len(template):
        token = template[index]
        if token == "$" and (repeated := inside(template[index + 1])) is not None:
            separator, _, index = _repetition(template, index)
            names = set(_variables(repeated))
            own = (key for name, key in bindings if name in names and len(key) > len(depth))
            for count in sorted({key[len(depth)] for key in own if key[: len(depth)] == depth}):
                result += (separator if count else []) + _transcribe(repeated, (*depth, count), bindings)
        elif token == "$":
            keys = ((str(template[index + 1]), depth[:size]) for size in range(len(depth) + 1))
            result += next((bindings[key] for key in keys if key in bindings), [])
            index += 2
        elif isinstance(token, Group):
            result.append(Group(token.opening, _transcribe(token.tokens, depth, bindings)))
            index += 1
        else:
            result.append(token)
            index += 1
    return result


def _variables(template: Tokens) -> Iterator[str]:
    for index, token in enumerate(template):
        if isinstance(token, Group):
            yield from _variables(token.tokens)
        elif at(template, index - 1) == "$":
            yield token
