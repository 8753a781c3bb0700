"""Token trees, as Rust's macros see them."""

import re
from collections.abc import Iterator
from dataclasses import dataclass


@dataclass(frozen=True)
class Group:
    """The tokens between two brackets."""

    opening: str
    tokens: "Tokens"


Token = str | Group
Tokens = list[Token]

CLOSING = {"(": ")", "[": "]", "{": "}"}

_TOKEN = re.compile(
    r"""\s+ | //[^\n]* | /\*.*?\*/ | (
        [bc]?r(\#*)".*?"\2           # raw string
      | [bc]?"(?:[^"\\]|\\.)*"       # string
      | b?'(?:[^'\\]|\\.[^']*)'      # character
      | (?:r\#|')?\w+                # word, number or lifetime
      | :: | -> | => | .
    )""",
    re.VERBOSE | re.DOTALL,
)


def parse(source: str) -> Tokens:
    """The token trees of `source`, without its comments."""
    stack: list[Tokens] = [[]]
    for text, _ in _TOKEN.findall(source):
        if text in CLOSING:
            group = Group(text, [])
            stack[-1].append(group)
            stack.append(group.tokens)
        elif text in {")", "]", "}"}:
            stack.pop()
        elif text:
            stack[-1].append(text)
    return stack[0]


def at(tokens: Tokens, index: int) -> Token:
    """The token at `index`, or an empty one outside the list."""
    return tokens[index] if 0 <= index < len(tokens) else ""


def inside(token: Token, openings: str = "([{") -> Tokens | None:
    """The content of `token`, if it is a group that starts with one of `openings`."""
    return token.tokens if isinstance(token, Group) and token.opening in openings else None


def is_word(token: Token) -> bool:
    """Whether `token` is an identifier or a keyword."""
    return isinstance(token, str) and token.removeprefix("r#").isidentifier()


def string(token: Token) -> str | None:
    """The content of a string literal. Of its escapes, only those of quotes are replaced."""
    if isinstance(token, str) and '"' in token and (literal := re.fullmatch(r'(?:r#*)?"(.*)"#*', token, re.DOTALL)):
        return literal[1].replace('\\"', '"')
    return None


def outside_angles(tokens: Tokens) -> Iterator[tuple[int, Token]]:
    """The tokens that are not between `<` and `>`, with their indexes."""
    depth = 0
    for index, token in enumerate(tokens):
        if token == "<":
            depth += 1
        elif token == ">":
            depth -= 1
        elif depth <= 0:
            yield index, token


def partition(tokens: Tokens, separator: str) -> tuple[Tokens, Tokens]:
    """The parts of a declaration before and after the first `separator` outside of angle brackets."""
    index = next((index for index, token in outside_angles(tokens) if token == separator), len(tokens))
    return tokens[:index], tokens[index + 1 :]


def split(tokens: Tokens) -> Iterator[Tokens]:
    """The parts of a declaration between its commas."""
    while tokens:
        first, tokens = partition(tokens, ",")
        yield first


def generics(tokens: Tokens) -> tuple[Tokens, Tokens]:
    """The generic parameters at the start of `tokens`, and the rest."""
    end = next((index for index, _ in outside_angles(tokens)), len(tokens))
    if at(tokens, 0) != "<":
        return [], tokens
    return tokens[:end], tokens[end:]


def levels(tokens: Tokens) -> Iterator[Tokens]:
    """`tokens`, and the content of every group in them."""
    yield tokens
    for token in tokens:
        if isinstance(token, Group):
            yield from levels(token.tokens)


def spell(tokens: Tokens) -> str:
    """A declaration as text, with about the spaces that rustfmt gives it."""
    parts = (t if isinstance(t, str) else t.opening + spell(t.tokens) + CLOSING[t.opening] for t in tokens)
    text = re.sub(r" (?=[,;:<>(!])|(?<=[<&?!]) |(?<=::) ", "", " ".join(parts))
    text = re.sub(r"(->|[,:=]|'\w+|\bmut)(?=\()", r"\1 ", text)
    return re.sub(r",(?=>|$)", "", text)
