"""The modules of all crates, and what each name means in them."""

import tomllib
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from . import macros
from .items import Item, items
from .tokens import Tokens, inside, parse, split, string


@dataclass(frozen=True)
class Import:
    """One path of a `use`. The name of a glob is `*`."""

    name: str
    path: tuple[str, ...]
    is_public: bool


@dataclass(eq=False)
class Module:
    """A module, without its items for tests."""

    crate: str
    file: Path
    parent: "Module | None"
    items: list[Item] = field(default_factory=list)
    imports: list[Import] = field(default_factory=list)
    children: dict[str, "Module"] = field(default_factory=dict)


@dataclass(frozen=True)
class Definition:
    """An item of the workspace, in the module that declares it."""

    module: Module
    item: Item


# What a path leads to. Text is the full path of something outside the workspace.
Target = Module | Definition | str


class Workspace:
    """The crates below `root` that users get: all but those that only tests need."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.folders = _shipped_crates(root)
        self.crates: dict[str, Module] = {}
        self.modules: list[Module] = []
        self._macros: list[Definition] = []
        self._calls: list[Definition] = []
        for name, folder in self.folders.items():
            sources = root / folder / "src"
            files = [file for file in (sources / "lib.rs", sources / "main.rs") if file.exists()]
            roots = [self._load(Module(name, file, None), parse(file.read_text()), sources) for file in files]
            self.crates[name] = roots[0]
        while self._calls:
            call = self._calls.pop()
            self._load(call.module, self._expand(call), call.module.file.parent)

    def definitions(self) -> Iterator[Definition]:
        """All items of all modules."""
        return (Definition(module, item) for module in self.modules for item in module.items)

    def members(self, block: Definition) -> Iterator[Item]:
        """The items of a trait or an `impl`."""
        pending = list(items(block.item.content()))
        for item in pending:
            if item.kind == "call":
                pending += items(self._expand(Definition(block.module, item)))
            else:
                yield item

    def resolve(self, module: Module, path: tuple[str, ...], visiting: frozenset[Import] = frozenset()) -> list[Target]:
        """What `path` means in `module`. A function and a module can share a name."""
        first, *rest = path
        targets = self._lookup(module, first, visiting) or [self.crates.get(first, first)]
        for name in rest:
            parent = next((target for target in targets if isinstance(target, Module)), targets[0])
            if isinstance(parent, Module):
                targets = self._lookup(parent, name, visiting) or [name]
            else:
                targets = [f"{parent if isinstance(parent, str) else parent.item.name}::{name}"]
        return targets

    def exports(self, module: Module) -> Iterator[tuple[str, Target]]:
        """The names that other crates find in `module`."""
        for item in module.items:
            if item.is_public and item.kind != "macro_rules" and not item.has("doc(hidden)"):
                yield item.name, module.children[item.name] if item.kind == "mod" else Definition(module, item)
        if module.parent is None:
            own = (macro for macro in self._macros if macro.module.crate == module.crate and macro.item.is_public)
            yield from ((macro.item.name, macro) for macro in own)
        for use in module.imports:
            for target in self.resolve(module, use.path, frozenset([use])) if use.is_public else []:
                if use.name == "*":
                    yield from self.exports(target) if isinstance(target, Module) else []
                elif not isinstance(target, Definition) or target.item.is_public:
                    yield use.name, target

    def _lookup(self, module: Module, name: str, visiting: frozenset[Import]) -> list[Target]:
        match name:
            case "self":
                return [module]
            case "super" if module.parent:
                return [module.parent]
            case "crate":
                return self._lookup(module.parent, name, visiting) if module.parent else [module]
        declared = (item for item in module.items if item.name == name and item.kind != "macro_rules")
        found: list[Target] = [module.children[name] if i.kind == "mod" else Definition(module, i) for i in declared]
        for use in module.imports:
            if use.name == name and use not in visiting:
                found += self.resolve(module, use.path, visiting | {use})
        for use in module.imports:
            if use.name == "*" and not found and use not in visiting:
                source = self.resolve(module, use.path, visiting | {use})[0]
                found = self._lookup(source, name, visiting | {use}) if isinstance(source, Module) else []
        return found

    def _load(self, module: Module, tokens: Tokens, folder: Path) -> Module:
        """Adds the items in `tokens` to `module`. The files of its children are in `folder`."""
        if module not in self.modules:
            self.modules.append(module)
        for item in items(tokens):
            if item.kind == "use":
                module.imports += (Import(name, path, item.is_public) for name, path in _paths(item.head, ()))
            elif item.kind == "call":
                self._calls.append(Definition(module, item))
            else:
                module.items.append(item)
            if item.kind == "macro_rules":
                self._macros.append(Definition(module, item))
            elif item.kind == "mod":
                file = module.file if item.body else _file_of(item, module.file, folder)
                content = item.content() if item.body else parse(file.read_text())
                module.children[item.name] = self._load(Module(module.crate, file, module), content, folder / item.name)
        return module

    def _expand(self, call: Definition) -> Tokens:
        """The result of the nearest macro with this name. Macros of other libraries give nothing."""

        def distance(macro: Definition) -> tuple[bool, bool]:
            return macro.module.file != call.module.file, macro.module.crate != call.module.crate

        macro = min((macro for macro in self._macros if macro.item.name == call.item.name), key=distance, default=None)
        return macros.expand(macro.item.content(), call.item.content(), macro.module.crate) if macro else []


def _shipped_crates(root: Path) -> dict[str, str]:
    """The folder of each crate outside `crates/testing`, and of each crate that these depend on."""
    members = tomllib.loads((root / "Cargo.toml").read_text())["workspace"]["members"]
    manifests = {folder: tomllib.loads((root / folder / "Cargo.toml").read_text()) for folder in members}
    shipped = [folder for folder in members if not folder.startswith("crates/testing/")]
    used = {name for folder in shipped for name in manifests[folder].get("dependencies", {})}
    names = {folder: manifest["package"]["name"] for folder, manifest in manifests.items()}
    return {name.replace("-", "_"): folder for folder, name in names.items() if folder in shipped or name in used}


def _file_of(declaration: Item, declaring: Path, folder: Path) -> Path:
    for attribute in declaration.attributes:
        if attribute[0] == "path":
            return declaring.parent / (string(attribute[-1]) or "")
    file = folder / f"{declaration.name}.rs"
    return file if file.exists() else folder / declaration.name / "mod.rs"


def _paths(tree: Tokens, prefix: tuple[str, ...]) -> Iterator[tuple[str, tuple[str, ...]]]:
    """The names that the tree of a `use` declares, each with its path."""
    words = [token for token in tree if isinstance(token, str) and token != "::"]
    if (branches := inside(tree[-1])) is not None:
        for branch in split(branches):
            yield from _paths(branch, (*prefix, *words))
        return
    path = (*prefix, *(words[:-2] if "as" in words else words))
    if path[-1] in ("self", "*"):
        path = path[:-1]
    yield path[-1] if words[-1] == "self" else words[-1], path
