"""The Python package: each public name by its import path, with its signature or its members.

A module is public if no part of its path begins with `_`. It exports `__all__`, or else its own public definitions. A
definition can move to another file if its old path still leads to it.
"""

import ast
import tomllib
from collections.abc import Iterator
from pathlib import Path

from ..facts import Direction, alternatives, has, needs

_Function = ast.FunctionDef | ast.AsyncFunctionDef

# These decorators change how a method is called.
_KINDS = ("property", "staticmethod", "classmethod")


def facts(folder: Path) -> set[str]:
    """The lines for the project in `folder`, whose modules are below `src`."""
    project = tomllib.loads((folder / "pyproject.toml").read_text())["project"]
    lines = {f"package: is {project['name']}", f"package: runs on Python {project['requires-python']}"}
    lines.update(f"{file.parent.name}: declares types" for file in folder.glob("src/*/py.typed"))
    return lines | set(_Package(folder / "src").lines())


class _Package:
    def __init__(self, sources: Path) -> None:
        # By dotted path. The path of a package ends with `.__init__`, so that relative imports need no special case.
        self.modules = {
            ".".join(file.relative_to(sources).with_suffix("").parts): ast.parse(file.read_text(), file)
            for file in sources.rglob("*.py")
        }

    def lines(self) -> Iterator[str]:
        for module, tree in self.modules.items():
            yield from (f"error: code {code}" for code in _error_codes(tree))
            path = module.removesuffix(".__init__")
            if "._" in path:
                continue
            yield f"{path}: module"
            for name in _exports(tree):
                yield f"{path}: exports {name}"
                if found := self.resolve(module, name):
                    yield from self.definition(f"{path}.{name}", *found)

    def resolve(self, module: str, name: str) -> tuple[str, ast.stmt] | None:
        """The definition of `name` with its module, unless it is a module or belongs to another package."""
        for statement in self.modules[module].body:
            if _name(statement) == name:
                return module, statement
            if isinstance(statement, ast.ImportFrom):
                parent = module.split(".")[: -statement.level] if statement.level else []
                source = ".".join([*parent, statement.module] if statement.module else parent)
                files = self.modules.keys() & {source, f"{source}.__init__"} - {module}
                for alias in statement.names:
                    if files and name == (alias.asname or alias.name):
                        return self.resolve(files.pop(), alias.name)
        return None

    def definition(self, subject: str, module: str, statement: ast.stmt) -> Iterator[str]:
        if isinstance(statement, _Function):
            yield from _function(subject, statement, is_member=False)
        elif isinstance(statement, ast.ClassDef):
            yield from self.class_lines(subject, module, statement)
        elif isinstance(statement, ast.Assign | ast.AnnAssign) and statement.value:
            # A constant has one alternative, which is its value. An alias of a type may have several.
            yield has(subject, _types(statement.value))

    def ancestry(self, module: str, definition: ast.ClassDef) -> list[ast.ClassDef]:
        """The bases of a class that this package defines, and then the class itself."""
        classes = []
        for base in definition.bases:
            match self.resolve(module, _spell(base)):
                case (home, ast.ClassDef() as parent):
                    classes += self.ancestry(home, parent)
        return [*classes, definition]

    def class_lines(self, subject: str, module: str, definition: ast.ClassDef) -> Iterator[str]:
        classes = self.ancestry(module, definition)
        bases = {_spell(base) for parent in classes for base in parent.bases}
        yield " ".join([f"{subject}: implements", *sorted(filter(_is_public, bases))])
        statements = (statement for parent in classes for statement in parent.body)
        members = {name: member for member in statements if (name := _name(member)) and _is_public(name)}
        is_input = "TypedDict" in bases

        for name, member in members.items():
            if isinstance(member, _Function):
                yield from _function(f"{subject}.{name}", member, is_member=True)
                yield from (f"{subject}: attribute {attribute}" for attribute in _assigned_attributes(member))
                continue
            yield f"{subject}: attribute {name}"
            if isinstance(member, ast.AnnAssign):
                direction = Direction.INPUT if is_input else Direction.OUTPUT
                yield alternatives(f"{subject}.{name}", _types(member.annotation), direction)
            else:
                yield from self.definition(f"{subject}.{name}", module, member)

        if is_input:
            yield needs(subject, (key for parent in classes for key in _required_keys(parent)))
        elif "Protocol" in bases:
            yield needs(subject, members)
        elif any(_spell(decorator).startswith("dataclass") for decorator in definition.decorator_list):
            # Programs read these results and do not build them, so they may get more fields.
            yield f"{subject}: dataclass"
        elif "__init__" not in members:
            yield needs(f"{subject}.__init__", [])


def _function(subject: str, function: _Function, *, is_member: bool) -> Iterator[str]:
    kinds = [kind for kind in map(_spell, function.decorator_list) if kind in _KINDS]
    yield " ".join([f"{subject}:", *kinds, "async def" if isinstance(function, ast.AsyncFunctionDef) else "def"])
    yield alternatives(f"{subject}()", _types(function.returns), Direction.OUTPUT)

    arguments = function.args
    positional = [*arguments.posonlyargs, *arguments.args]
    defaults = dict(zip(reversed(positional), reversed(arguments.defaults), strict=False))
    defaults |= {name: value for name, value in zip(arguments.kwonlyargs, arguments.kw_defaults, strict=True) if value}
    if is_member and "staticmethod" not in kinds:
        positional = positional[1:]

    # Callers cannot see the name of a parameter that is only positional.
    names = {parameter: parameter.arg for parameter in [*positional, *arguments.kwonlyargs]}
    for position, parameter in enumerate(positional, start=1):
        if parameter in arguments.posonlyargs:
            names[parameter] = str(position)
        else:
            yield f"{subject}: parameter {position} is {parameter.arg}"
    yield needs(subject, (name for parameter, name in names.items() if parameter not in defaults))

    if arguments.vararg:
        names[arguments.vararg] = "*"
    if arguments.kwarg:
        names[arguments.kwarg] = "**"
    for parameter, name in names.items():
        yield alternatives(f"{subject}({name})", _types(parameter.annotation), Direction.INPUT)
        if parameter in defaults:
            yield f"{subject}({name}): is {ast.unparse(defaults[parameter])} by default"


def _types(annotation: ast.expr | None) -> list[str]:
    """A word for each alternative of a type."""
    match annotation:
        case None:
            return ["Any"]
        case ast.BinOp(left, ast.BitOr(), right):
            return _types(left) + _types(right)
        case ast.Subscript(generic, ast.Tuple(values)) if _spell(generic) == "Literal":
            return [_spell(value) for value in values]
        case ast.Subscript(generic, inner) if _spell(generic) in ("Literal", "Required", "NotRequired"):
            return _types(inner)
        case _:
            return [_spell(annotation)]


def _spell(expression: ast.expr) -> str:
    """The expression as one word. `models.Node` becomes `Node`, so that the style of imports can change."""
    match expression:
        case ast.Attribute(_, name):
            return name
        case ast.Subscript(generic, inner):
            return f"{_spell(generic)}[{_spell(inner)}]"
        case ast.Tuple(elements) if len(elements) > 1:
            return ",".join(map(_spell, elements))
        case _:
            return ast.unparse(expression).replace(" ", "")


def _required_keys(typed_dict: ast.ClassDef) -> Iterator[str]:
    is_total = "total=False" not in map(ast.unparse, typed_dict.keywords)
    for field in typed_dict.body:
        if isinstance(field, ast.AnnAssign):
            marker = _spell(field.annotation).partition("[")[0]
            if marker == "Required" or (is_total and marker != "NotRequired"):
                yield _spell(field.target)


def _assigned_attributes(method: _Function) -> Iterator[str]:
    for node in ast.walk(method):
        match node:
            case ast.Attribute(ast.Name("self"), name, ast.Store()) if _is_public(name):
                yield name


def _error_codes(tree: ast.Module) -> Iterator[str]:
    for node in ast.walk(tree):
        match node:
            case ast.Call(ast.Name("SynodError"), [ast.Constant(str(code)), *_]):
                yield code


def _exports(tree: ast.Module) -> list[str]:
    for statement in tree.body:
        if isinstance(statement, ast.Assign) and _name(statement) == "__all__":
            return list(ast.literal_eval(statement.value))
    return [name for name in map(_name, tree.body) if name and _is_public(name)]


def _name(statement: ast.stmt) -> str | None:
    """The name that a statement defines."""
    match statement:
        case ast.FunctionDef(name) | ast.AsyncFunctionDef(name) | ast.ClassDef(name):
            return name
        case ast.Assign([ast.Name(name)]) | ast.AnnAssign(ast.Name(name)):
            return name
        case _:
            return None


def _is_public(name: str) -> bool:
    return not name.startswith("_") or name.endswith("__")
