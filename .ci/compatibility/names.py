"""The names in the sources that programs meet: JSON fields, error codes, methods, events, metrics and variables.

This covers what a short run never shows, such as rare errors. It knows where a name comes from only as "node" or
"client", so code can move. `answers.py` ties the common names to their routes and commands.
"""

import re
from collections.abc import Iterable, Iterator

from .facts import has
from .rust.items import Item, fields, variants
from .rust.tokens import Tokens, at, levels, spell, string
from .rust.workspace import Definition, Workspace

# The zones of a node. A client that reads a name must not hide that nodes have stopped sending it.
_NODE = ("crates/base/", "crates/core/", "crates/adapters/", "crates/enclave/", "crates/host/")

_METHOD = re.compile(r"(eth|net|web3|debug|txpool|priv|eea)_[a-z][A-Za-z0-9]*")
_CODE = re.compile(r"([A-Z][a-z]*)*[A-Z][a-z]+")
_NUMBER = re.compile(r"[35]\d_?\d{3}")
_KEY_IN_TEXT = re.compile(r'[{,]"(\w+)":')


def facts(workspace: Workspace) -> set[str]:
    """The lines for all names."""
    lines: set[str] = set()
    objects: dict[str, dict[frozenset[str], str]] = {"node": {}, "client": {}}
    for definition in workspace.definitions():
        item, crate = definition.item, definition.module.crate
        if item.kind in ("mod", "macro_rules") or "Debug for" in spell(item.head):
            continue
        side = "node" if workspace.folders[crate].startswith(_NODE) else "client"
        for keys in _objects(item):
            objects[side].setdefault(frozenset(keys), f"{crate}, {item.name or definition.module.file.stem}")
        lines.update(_names(item, crate, is_node=side == "node"))
        if side == "node":
            lines.update(f"node: code {code}" for code in _variants_as_codes(workspace, definition))
            lines.update(_values(workspace, definition))
        elif crate == "synod_daemon":
            lines.update(_of_waiting_node(item))
    for side, found in objects.items():
        # A smaller object's line would hold as long as the larger one's does.
        largest = (keys for keys in found if keys and not any(keys < other for other in found))
        lines.update(f"{has(f'object of a {side}', keys)}  # {found[keys]}" for keys in largest)
    actions = {line.split()[-1] for line in lines if line.startswith("governance: action ")}
    lines -= {f"node: value {action}" for action in actions}
    return lines - {line.replace("node:", "gateway:") for line in lines if line.startswith("node:")}


def _names(item: Item, crate: str, *, is_node: bool) -> Iterator[str]:
    if item.kind == "enum" and item.name == "Action" and crate == "synod_governance":
        yield from (f"governance: action {name}" for name in _serde_names(item, variants(item)))
    server = "node" if is_node else "gateway" if crate == "synod_gateway" else None
    for tokens in levels(item.content()):
        for index, token in enumerate(tokens):
            text = string(token)
            if text is None:
                if server and at(tokens, index - 1) == "-" and isinstance(token, str) and _NUMBER.fullmatch(token):
                    yield f"JSON-RPC: code -{int(token)}"
            elif re.fullmatch(r"SYNOD_[A-Z_]+", text) and not text.startswith("SYNOD_TEST_"):
                yield f"environment: variable {text}"
            elif server is None:
                continue
            elif _METHOD.fullmatch(text) or (crate == "synod_evm" and re.fullmatch(r"synod_[A-Za-z]+", text)):
                yield f"JSON-RPC: method {text}"
            elif is_node and re.fullmatch(r"synod_[a-z_]+", text):
                yield f"node: metric {text}"
            elif not is_node and re.fullmatch(r"new[A-Z][A-Za-z]+s", text):
                yield f"JSON-RPC: subscription {text}"
            elif not is_node and re.fullmatch(r"(corda|sawtooth|tessera)_[a-z]+", text):
                yield f"gateway: permission {text}"
            elif _CODE.fullmatch(text) and crate != "synod_attest":  # its words name processors
                yield f"{server}: code {text}"
            else:
                yield from (f"{server}: code {code}" for code in re.findall(r'"code":"(\w+)"', text))


def _values(workspace: Workspace, definition: Definition) -> Iterator[str]:
    """The names of events, and the names of an enum's variants in JSON, such as the roles of a node."""
    item = definition.item
    if item.kind == "fn" and "EventView" in spell(item.head):
        yield from (f"governance: event {word}" for word in _words(item))
    elif item.kind == "impl":
        for member in workspace.members(definition):
            if member.name == "name" and member.is_public and spell(member.head).endswith("-> &'static str"):
                yield from (f"node: value {word}" for word in _words(member))


def _words(item: Item) -> Iterator[str]:
    texts = (string(token) for tokens in levels(item.content()) for token in tokens)
    return (text for text in texts if text and re.fullmatch(r"[\w-]+", text))


def _of_waiting_node(item: Item) -> Iterator[str]:
    """The paths and codes of a node in a VM before it runs. A sandbox never shows them."""
    for tokens in levels([*item.head, *item.content()]):
        for index, token in enumerate(tokens):
            text = string(token) or ""
            follows_status = re.fullmatch(r"[45]\d\d", str(at(tokens, index - 2)))
            if re.fullmatch(r"/setup(/[a-z]+)?", text):
                yield f"waiting node: path {text}"
            elif follows_status and _CODE.fullmatch(text):
                yield f"waiting node: code {text}"


def _variants_as_codes(workspace: Workspace, block: Definition) -> Iterator[str]:
    """The variants of an enum whose methods use their names as codes."""
    if block.item.kind != "impl" or "for" in block.item.head:
        return
    text = spell(block.item.content())
    if ("{self:?}" in text and '"code"' in text) or ("fn code(" in text and "stringify!" in text):
        for target in workspace.resolve(block.module, (str(block.item.head[-1]),)):
            yield from (variant.name for variant in variants(target.item)) if isinstance(target, Definition) else []


def _objects(item: Item) -> Iterator[list[str]]:
    """The keys of each object that the item writes, or that it reads from a format of this project."""
    options, derives = item.serde(), item.derives()
    if "Serialize" in derives or ("Deserialize" in derives and "deny_unknown_fields" in options):
        if item.kind == "enum" and "untagged" not in options:
            yield _serde_names(item, variants(item))
        for record in variants(item) if item.kind == "enum" else [item]:
            if record.body and record.body.opening == "{":
                yield _serde_names(record, fields(record))
    for tokens in levels(item.content()):
        for index, token in enumerate(tokens):
            if isinstance(token, str):
                yield from [_KEY_IN_TEXT.findall(text)] if (text := string(token)) else []
                continue
            content, before = token.tokens or [""], tokens[max(index - 2, 0) : index]
            if before == ["json", "!"]:
                yield from map(_literal_keys, levels(content))
            elif before == [".", "name"] or (at(tokens, index + 1) == "=" and token.opening == "["):
                # `json.name("key")` and `object["key"] = ..` add one key.
                yield [key] if (key := string(content[0])) else []


def _literal_keys(tokens: Tokens) -> list[str]:
    return [key for index, token in enumerate(tokens) if at(tokens, index + 1) == ":" and (key := string(token))]


def _serde_names(container: Item, members: Iterable[Item]) -> list[str]:
    names = []
    for member in members:
        options = member.serde()
        if not options.keys() & {"skip", "skip_serializing", "flatten"}:
            names.append(options.get("rename") or _renamed(member.name, container.serde().get("rename_all")))
            names += [options["alias"]] if "alias" in options else []
    return names


def _renamed(name: str, rule: str | None) -> str:
    name = name.removeprefix("r#")
    first, *rest = words = re.sub(r"(?<=.)(?=[A-Z])", "_", name).lower().split("_")
    renamed = {
        None: name,
        "snake_case": "_".join(words),
        "kebab-case": "-".join(words),
        "lowercase": name.lower(),
        "UPPERCASE": name.upper(),
        "SCREAMING_SNAKE_CASE": "_".join(words).upper(),
        "camelCase": first + "".join(word.title() for word in rest),
        "PascalCase": "".join(word.title() for word in words),
    }
    return renamed[rule]
