"""The Solidity files: what other contracts can import, inherit, override and call.

Names of parameters count, because calls and ABI files use them. Structs and enums cannot grow: a deployed contract
reverts if it cannot decode a value.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

from ..facts import needs
from . import npm

# A node of the syntax tree of `@solidity-parser/parser`.
_Node = dict[str, Any]


def facts(folder: Path) -> set[str]:
    """The lines for the files in `folder`, without its subfolders."""
    files = sorted(folder.glob("*.sol"))
    trees = npm.parse("solidity.mjs", files)
    return {line for file, tree in zip(files, trees, strict=True) for line in _File(file).lines(tree)}


class _File:
    def __init__(self, file: Path) -> None:
        self.name = file.name
        self.source = file.read_text()

    def lines(self, tree: _Node) -> Iterator[str]:
        for node in tree["children"]:
            if node["type"] == "PragmaDirective":
                yield f"{self.name}: pragma {node['name']} {node['value']}"
            elif node["type"] == "ContractDefinition":
                yield f"{self.name}: {node['kind']} {node['name']}"
                yield from self.contract(node)
            else:
                yield from self.member(self.name, node)

    def contract(self, contract: _Node) -> Iterator[str]:
        name, members = contract["name"], contract["subNodes"]
        bases = (base["baseName"]["namePath"] for base in contract["baseContracts"])
        yield " ".join([f"{name}: implements", *sorted(bases)])
        for member in members:
            yield from self.member(name, member)

        # What a derived contract must implement, and what it must pass to the constructor.
        callables = [member for member in members if member["type"] in ("FunctionDefinition", "ModifierDefinition")]
        yield needs(name, (self.signature(member) for member in callables if member["body"] is None))
        constructors = [member for member in callables if member.get("isConstructor")]
        parameters = constructors[0]["parameters"] if constructors else []
        yield f"{name}: constructor({self.variables(parameters)})"

    def member(self, owner: str, node: _Node) -> Iterator[str]:
        match node["type"]:
            case "FunctionDefinition" if node["visibility"] != "private" and not node["isConstructor"]:
                yield from self.function(f"{owner}.{self.signature(node)}", node)
            case "ModifierDefinition":
                yield f"{owner}.{self.signature(node)}: modifier"
                yield from [f"{owner}.{self.signature(node)}: virtual"] if node["isVirtual"] else []
            case "EventDefinition":
                suffix = " anonymous" if node["isAnonymous"] else ""
                yield f"{owner}: event {node['name']}({self.variables(node['parameters'])}){suffix}"
            case "CustomErrorDefinition":
                yield f"{owner}: error {node['name']}({self.variables(node['parameters'])})"
            case "StructDefinition":
                yield f"{owner}: struct {node['name']} {{ {self.variables(node['members'])} }}"
            case "EnumDefinition":
                yield f"{owner}: enum {node['name']} {{ {', '.join(value['name'] for value in node['members'])} }}"
            case "StateVariableDeclaration" if node["variables"][0]["visibility"] != "private":
                yield f"{owner}: {self.state_variable(node['variables'][0])}"
            case "FileLevelConstant" | "TypeDefinition":
                yield f"{owner}: {self.text(node)}"

    def function(self, subject: str, function: _Node) -> Iterator[str]:
        parameters = function["parameters"]
        # An override must repeat the data locations, but not the names.
        types = self.variables(parameters, with_names=False)
        results = self.variables(function["returnParameters"] or [], with_names=False)
        mutability = function["stateMutability"] or "nonpayable"
        yield f"{subject}: function({types}) {function['visibility']} {mutability} returns ({results})"
        if function["isVirtual"]:
            yield f"{subject}: virtual"
        for position, parameter in enumerate(parameters, start=1):
            if parameter["name"]:
                yield f"{subject}: parameter {position} is {parameter['name']}"

    def state_variable(self, variable: _Node) -> str:
        visibility = "internal" if variable["visibility"] == "default" else variable["visibility"]
        declaration = f"{self.text(variable['typeName'])} {visibility} {variable['name']}"
        if variable["isDeclaredConst"]:
            return f"constant {declaration} = {self.text(variable['expression'])}"
        return f"{'immutable' if variable['isImmutable'] else 'variable'} {declaration}"

    def signature(self, function: _Node) -> str:
        """The name and the types of the parameters as one word, which tells overloads apart."""
        name = function["name"] or ("receive" if function["isReceiveEther"] else "fallback")
        types = ",".join(self.text(parameter["typeName"]) for parameter in function["parameters"] or [])
        return f"{name}({types})".replace(" ", "")

    def variables(self, variables: list[_Node], *, with_names: bool = True) -> str:
        declarations = []
        for variable in variables:
            words = [self.text(variable["typeName"]), variable.get("storageLocation")]
            words += ["indexed" if variable.get("isIndexed") else None, variable["name"] if with_names else None]
            declarations.append(" ".join(word for word in words if word))
        return ", ".join(declarations)

    def text(self, node: _Node) -> str:
        first, last = node["range"]
        return " ".join(self.source[first : last + 1].split())
