"""Divides token trees into items, fields and variants."""

from collections.abc import Iterator
from dataclasses import dataclass

from .tokens import Group, Tokens, at, inside, partition, spell, split, string

_KINDS = ("fn", "struct", "enum", "trait", "impl", "mod", "use", "type", "static", "const", "macro_rules")


@dataclass(eq=False)
class Item:
    """A declaration: an item, a field, a variant, or the call of a macro."""

    attributes: list[Tokens]
    is_public: bool
    # The keyword, or "field", "variant" or "call".
    kind: str
    name: str
    # The words before the keyword, such as `async`.
    qualifiers: Tokens
    # What stands between the name and the body.
    head: Tokens
    body: Group | None = None

    def has(self, attribute: str) -> bool:
        """Whether the item has this attribute, such as `cfg(test)`."""
        return any(spell(tokens) == attribute for tokens in self.attributes)

    def arguments(self, attribute: str) -> list[Tokens]:
        """The arguments of all attributes with this name."""
        lists = (inside(at(tokens, 1)) or [] for tokens in self.attributes if at(tokens, 0) == attribute)
        return [argument for tokens in lists for argument in split(tokens)]

    def derives(self) -> set[str]:
        """The derived traits, without their paths."""
        return {str(path[-1]) for path in self.arguments("derive")}

    def serde(self) -> dict[str, str]:
        """The options for serde. Flags have an empty value."""
        return {str(option[0]): string(option[-1]) or "" for option in self.arguments("serde")}

    def content(self) -> Tokens:
        """The tokens of the body."""
        return self.body.tokens if self.body else []


def items(tokens: Tokens) -> Iterator[Item]:
    """The items of a module, a trait or an `impl`, except those for tests."""
    start = 0
    while start < len(tokens):
        attributes, is_public, start = _prefix(tokens, start)
        end = _end(tokens, start)
        declaration, start = tokens[start:end], end
        if declaration[-1:] == [";"]:
            declaration.pop()
        item = _item(attributes, is_public, declaration)
        if item and not item.has("cfg(test)"):
            yield item


def fields(item: Item) -> Iterator[Item]:
    """The fields of a struct or a variant. Those of a tuple have their index as their name."""
    for index, tokens in enumerate(split(item.content())):
        attributes, is_public, start = _prefix(tokens, 0)
        if item.body and item.body.opening == "{":
            field = Item(attributes, is_public, "field", str(tokens[start]), [], tokens[start + 2 :])
        else:
            field = Item(attributes, is_public, "field", str(index), [], tokens[start:])
        if not field.has("cfg(test)"):
            yield field


def variants(item: Item) -> Iterator[Item]:
    """The variants of an enum."""
    for tokens in split(item.content()):
        attributes, _, start = _prefix(tokens, 0)
        body = at(tokens, start + 1)
        yield Item(attributes, True, "variant", str(tokens[start]), [], [], body if isinstance(body, Group) else None)


def _prefix(tokens: Tokens, index: int) -> tuple[list[Tokens], bool, int]:
    """The attributes at `index`, whether `pub` follows them without a restriction, and the index after both."""
    attributes = []
    while at(tokens, index) == "#":
        if tokens[index + 1] == "!":
            index += 3
        else:
            attributes.append(inside(tokens[index + 1]) or [])
            index += 2
    if at(tokens, index) != "pub":
        return attributes, False, index
    if at(inside(at(tokens, index + 1), "(") or [], 0) in ("crate", "super", "self", "in"):
        return attributes, False, index + 2
    return attributes, True, index + 1


def _end(tokens: Tokens, start: int) -> int:
    """The index after the item at `start`."""
    needs_semicolon = at(tokens, start) in ("use", "static") or at(tokens, start + 2) == ":"
    needs_semicolon &= at(tokens, start) != "trait"
    for index in range(start, len(tokens)):
        if tokens[index] == ";" or (not needs_semicolon and inside(tokens[index], "{") is not None):
            return index + 1
    return len(tokens)


def _item(attributes: list[Tokens], is_public: bool, tokens: Tokens) -> Item | None:
    last = at(tokens, len(tokens) - 1)
    body = last if isinstance(last, Group) else None
    index = next((index for index, token in enumerate(tokens) if token in _KINDS), None)
    if index is None:
        is_call = at(tokens, len(tokens) - 2) == "!"
        return Item(attributes, is_public, "call", str(tokens[-3]), [], [], body) if is_call else None
    if tokens[index] == "const" and at(tokens, index + 2) != ":":
        index = tokens.index("fn")
    kind, qualifiers, rest = str(tokens[index]), tokens[:index], tokens[index + 1 :]
    match kind:
        case "use":
            return Item(attributes, is_public, kind, "", qualifiers, rest)
        case "impl":
            return Item(attributes, is_public, kind, "", qualifiers, rest[:-1], body)
        case "macro_rules":
            return Item(attributes, ["macro_export"] in attributes, kind, str(rest[1]), qualifiers, [], body)
        case "const" | "static":
            head, value = partition(rest[1:], "=")
            body = Group("{", value) if value else None
            return Item(attributes, is_public, kind, str(rest[0]), qualifiers, head, body)
    if body and (body.opening == "{" or kind == "struct"):
        return Item(attributes, is_public, kind, str(rest[0]), qualifiers, rest[1:-1], body)
    return Item(attributes, is_public, kind, str(rest[0]), qualifiers, rest[1:])
