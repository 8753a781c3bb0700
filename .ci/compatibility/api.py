"""The public Rust items, each by its public path and with its signature.

Paths in signatures are resolved, so an item can move to another file or crate if its old path still leads to it.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from fnmatch import fnmatchcase
from re import findall, fullmatch

from .facts import needs, parts
from .rust.items import Item, fields, variants
from .rust.tokens import Group, Tokens, at, generics, inside, is_word, levels, partition, spell, split
from .rust.workspace import Definition, Module, Target, Workspace

# Programs can use the items of these crates, and the types of other crates in their signatures, with the types of their
# fields, and with the methods that need no further types except errors. Only the recorded ones are stable.
PUBLIC = (
    "synod_adapter::",
    "synod_types::",
    "synod_kv::",
    "synod_worker::",
    "synod_client::",
    "synod_gateway::",
    "synod::",
)

# A release records only the new lines that begin like one of these. All other new items stay internal. If a user needs
# one, add it here with the reason: "synod_client::Feed:" for a type, or "synod_client::Client: fn feed(" for a method.
PROMISED = ("synod_adapter::",)

# Users pass the types of these modules to the client, also where a signature names only a trait.
PUBLIC_TYPES = ("synod_governance::bounded::", "synod_governance::statement::", "synod_governance::view::")

# Types that may get more fields or variants. Errors may too. For all others, that would break a literal or a `match`.
MAY_GROW = (
    # Members add actions, with the reasons against them.
    "synod_governance::Action",
    "synod_governance::ActionKind",
    "synod_governance::Reason",
    # Messages to the parts of a node. Programs may send them, but only the node matches on them.
    "synod_governance::Request",
    "synod_types::boundary::ToEnclave",
    "synod_types::boundary::ToHost",
    "synod_worker::ToWorker",
    # Programs parse these from the JSON and TOML of nodes, which may get more fields, and do not build them.
    "synod_client::NodeStatus",
    "synod_governance::Constitution",
    "synod_governance::view::*",
)

# These have the same name whether they are derived or implemented, and whatever is imported.
_DERIVABLE = {"Clone", "Copy", "Debug", "Default", "Display", "Eq", "Error", "Hash", "Ord", "PartialEq", "PartialOrd"}
_DERIVABLE |= {"Deserialize", "Serialize", "Zeroize", "ZeroizeOnDrop"}


def facts(workspace: Workspace, recorded: Iterable[str]) -> set[str]:
    """The lines for all public items. An item with several paths keeps the name that it has in `recorded`."""
    names = {name for line in recorded if ": same as " not in line for name in findall(r"synod_\w+(?:::\w+)+", line)}
    return set(_Api(workspace, names).lines())


def stable(lines: set[str], recorded: Iterable[str], promised: tuple[str, ...] = PROMISED) -> set[str]:
    """The lines that a release records: the `recorded` ones, the `promised` ones, and those of the types they need."""
    released = set(recorded)
    by_subject: dict[str, set[str]] = defaultdict(set)
    for line in lines:
        by_subject[parts(line)[0]].add(line)
    known = {parts(line)[0] for line in released}
    chosen = {line for line in lines if line.startswith(promised)}
    waiting = list(chosen)
    while waiting:
        subject, fact = parts(waiting.pop())
        names = set(findall(r"synod\w*(?:::\w+)+", fact))
        # A re-export promises the whole item. A signature promises only the types that no release has recorded.
        needed = names if fact.startswith("same as ") else names - known
        for name in [*needed, subject.partition("::")[0]]:
            waiting += by_subject[name] - chosen
            chosen |= by_subject[name]
    return released | chosen


class _Api:
    def __init__(self, workspace: Workspace, recorded_names: set[str]) -> None:
        self.workspace = workspace
        self.recorded_names = recorded_names
        self.paths: dict[Target, list[str]] = defaultdict(list)
        for name, module in workspace.crates.items():
            self.add_paths(name, module)
        self.impls: dict[Target | None, list[Definition]] = defaultdict(list)
        for definition in workspace.definitions():
            if definition.item.kind == "impl":
                self.impls[self.owner(definition)].append(definition)
        # The items to describe. Describing one appends those in its signature.
        self.public = [target for target in self.paths if self.is_exported(target)]
        # The types that methods of internal crates may name.
        self.known = set(self.public)

    def lines(self) -> Iterator[str]:
        # The methods of an internal crate's type lead to most of that crate, so the first pass does not follow them.
        for target in self.public:
            list(self.describe(target, with_impls=self.is_exported(target)))
        self.known = set(self.public)
        for target in self.public:
            yield from self.describe(target, with_impls=True)

    def describe(self, target: Target, *, with_impls: bool) -> Iterator[str]:
        name = self.name(target)
        crate = name.partition("::")[0]
        if crate in self.workspace.folders:
            yield f"{crate}: in {self.workspace.folders[crate]}"
        aliases = (path for path in self.paths[target] if path.startswith((*PUBLIC, f"{crate}::")))
        yield from (f"{alias}: same as {name}" for alias in aliases if alias != name)
        if not isinstance(target, Definition):
            return
        found = list(self.declaration(target))
        if with_impls:
            found += (fact for block in self.impls[target] for fact in self.impl(block, target))
        plain = [fact for fact in found if fullmatch(r"impl [\w:]+", fact)]
        yield from (f"{name}: {fact}" for fact in found if fact not in plain)
        if plain:
            yield " ".join([f"{name}: implements", *sorted({fact.removeprefix("impl ") for fact in plain})])
        if (required := self.required(target)) is not None:
            yield needs(name, required)

    def is_exported(self, target: Target) -> bool:
        is_type = isinstance(target, Definition) and target.item.kind in ("struct", "enum", "trait")
        return any(path.startswith(PUBLIC + PUBLIC_TYPES if is_type else PUBLIC) for path in self.paths[target])

    def is_internal(self, module: Module, tokens: Tokens) -> bool:
        """Whether `tokens` name a type of the workspace that is not public, except an error."""
        targets = (target for level in levels(tokens) for _, target in self.walk(module, level))
        others = (target.item for target in targets if isinstance(target, Definition) and target not in self.known)
        return any(item.kind != "const" and "Error" not in item.derives() for item in others)

    def add_paths(self, path: str, module: Module) -> None:
        for name, target in self.workspace.exports(module):
            if isinstance(target, Module):
                self.add_paths(f"{path}::{name}", target)
            elif f"{path}::{name}" not in self.paths[target]:
                self.paths[target].append(f"{path}::{name}")

    def name(self, target: Target) -> str:
        if not isinstance(target, Definition):
            return target if isinstance(target, str) else target.crate

        def rank(path: str) -> tuple[bool, bool, bool, int, str]:
            is_own = path.startswith(f"{target.module.crate}::")
            return path not in self.recorded_names, not path.startswith(PUBLIC), not is_own, path.count("::"), path

        return min(self.paths[target], key=rank, default=target.item.name)

    def declaration(self, definition: Definition) -> Iterator[str]:
        module, item = definition.module, definition.item
        if item.kind == "fn":
            yield self.member(module, item)
            return
        yield self.spell(module, [item.kind], item.head)
        derives = item.derives()
        yield from (f"impl {trait}" for trait in derives | ({"Display"} if "Error" in derives else set()))
        if item.kind == "struct":
            public = (field for field in fields(item) if field.is_public)
            yield from (f"field {field.name}: {self.spell(module, [], field.head)}" for field in public)
        elif item.kind == "enum":
            yield from (fact for variant in variants(item) for fact in self.variant(module, variant))
        elif item.kind == "trait":
            for member in self.workspace.members(definition):
                if self.name(definition).startswith(PUBLIC) or not self.is_internal(module, member.head):
                    yield self.member(module, member)

    def required(self, definition: Definition) -> list[str] | None:
        """What an implementation, a literal or a `match` must name, if users can write one."""
        item = definition.item
        if item.kind == "trait":
            members = self.workspace.members(definition)
            return [member.name for member in members if member.body is None]
        if item.has("non_exhaustive") or any(fnmatchcase(self.name(definition), name) for name in MAY_GROW):
            return None
        if item.kind == "struct" and all(field.is_public for field in fields(item)):
            return [field.name for field in fields(item)]
        if item.kind == "enum" and "Error" not in item.derives():
            return [variant.name for variant in variants(item)]
        return None

    def variant(self, module: Module, variant: Item) -> Iterator[str]:
        types = {field.name: self.spell(module, [], field.head) for field in fields(variant)}
        if variant.body is None:
            yield f"variant {variant.name}"
        elif variant.body.opening == "(":
            yield f"variant {variant.name}({', '.join(types.values())})"
        else:
            yield f"variant {variant.name} {{ {', '.join(f'{name}: {types[name]}' for name in sorted(types))} }}"
        yield from (f"impl From<{types[field.name]}>" for field in fields(variant) if field.has("from"))

    def owner(self, block: Definition) -> Definition | None:
        """The item that an `impl` belongs to: its type, or else an item in its trait."""
        _, trait, subject = _header(block.item)
        mentioned = [target for _, target in self.walk(block.module, [*subject, ",", *trait])]
        ours = [target for target in mentioned if isinstance(target, Definition) and target.item.kind != "const"]
        return ours[0] if ours and all(target.item.is_public for target in ours) else None

    def impl(self, block: Definition, owner: Definition) -> Iterator[str]:
        module = block.module
        parameters, trait, subject = _header(block.item)
        members = list(self.workspace.members(block))
        if not (self.name(owner).startswith(PUBLIC) and f"{module.crate}::" in (*PUBLIC, f"{owner.module.crate}::")):
            if self.is_internal(module, block.item.head):
                return
            members = [member for member in members if not self.is_internal(module, member.head)]
        if not trait:
            bounds = f" in {self.spell(module, ['impl'], [*parameters, *subject])}" if ":" in parameters else ""
            public = (member for member in members if member.is_public and not member.has("doc(hidden)"))
            yield from (self.member(module, member) + bounds for member in public)
            return
        name = spell(trait).removesuffix("<'de>").rpartition("::")[2]
        header = f"impl {name if name in _DERIVABLE else self.spell(module, [], trait)}"
        if next((target for _, target in self.walk(module, subject) if target), None) != owner:
            header += f" for {self.spell(module, [], subject)}"
        yield header
        yield from (f"{header}, {self.member(module, member)}" for member in members if member.kind == "type")

    def member(self, module: Module, item: Item) -> str:
        """The signature of a function, a constant or an associated type, without the names of parameters."""
        head = item.head
        if item.kind == "fn":
            parameters, (arguments, *result) = generics(head)
            types: Tokens = []
            for argument in split(inside(arguments) or []):
                pattern, kind = partition(argument, ":")
                types += [*(kind or (["self"] if pattern[0] == "mut" else pattern)), ","]
            head = [*parameters, Group("(", types), *result]
        return self.spell(module, [*item.qualifiers, item.kind, item.name], head)

    def spell(self, module: Module, start: Tokens, tokens: Tokens) -> str:
        return spell(start + self.qualify(module, tokens))

    def qualify(self, module: Module, tokens: Tokens) -> Tokens:
        """Replaces each path by the name of its target, and makes that target public."""
        result: Tokens = []
        for token, target in self.walk(module, tokens):
            if isinstance(token, Group):
                result.append(Group(token.opening, self.qualify(module, token.tokens)))
            elif not isinstance(target, Definition):
                result.append(target if isinstance(target, str) else token)
            elif target.item.kind == "type" and not target.item.is_public and target.item.head[0] == "=":
                result += self.qualify(target.module, target.item.head[1:])
            elif target.item.kind == "const":
                result.append(target.item.name)
            else:
                result.append(self.name(target))
                if target.item.is_public and target not in self.public:
                    self.public.append(target)
        return result

    def walk(self, module: Module, tokens: Tokens) -> Iterator[tuple[str | Group, Target | None]]:
        """The tokens, with each path as one token beside its target."""
        index = 0
        while index < len(tokens):
            end = index + 1
            if not is_word(tokens[index]) or tokens[index] in ("self", "mut", "dyn") or at(tokens, index - 1) == "::":
                yield tokens[index], None
            else:
                while at(tokens, end) == "::" and is_word(at(tokens, end + 1)):
                    end += 2
                path = tuple(map(str, tokens[index:end:2]))
                targets = (t for t in self.workspace.resolve(module, path) if not isinstance(t, Module))
                types = (t for t in targets if isinstance(t, str) or t.item.kind != "fn")
                yield "::".join(path), next(types, None)
            index = end


def _header(block: Item) -> tuple[Tokens, Tokens, Tokens]:
    """The generic parameters, the trait and the type of an `impl`."""
    parameters, rest = generics(block.head)
    first, second = partition(rest, "for")
    return (parameters, first, second) if second else (parameters, [], first)
