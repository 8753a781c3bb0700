"""Each test changes a small package or document, and compares it with the list of its first version."""

import json
import tempfile
import unittest
from collections.abc import Callable
from pathlib import Path

from . import facts, openapi
from .packages import python, solidity, typescript

OPENAPI = {
    "openapi.json": """{
        "paths": {"/notes/{id}": {"put": {
            "operationId": "put_note", "tags": ["notes"], "summary": "Writes a note.",
            "parameters": [
                {"in": "path", "name": "id", "required": true, "schema": {"type": "integer", "format": "uint64"}},
                {"in": "query", "name": "mode", "schema": {"enum": ["add", "replace"]}}
            ],
            "requestBody": {"content": {"application/json": {"schema": {"$ref": "#/components/schemas/NewNote"}}}},
            "responses": {"200": {"$ref": "#/components/responses/Done"}}
        }}},
        "components": {
            "responses": {"Done": {"content": {"application/json": {"schema": {"$ref": "#/components/schemas/Note"}}}}},
            "schemas": {
                "NewNote": {"required": ["text"], "properties": {
                    "text": {"type": "string", "maxLength": 9}, "title": {"type": ["string", "null"], "default": ""}
                }},
                "Note": {"required": ["state"], "properties": {
                    "state": {"enum": ["open", "closed"]}, "readers": {"type": "array", "items": {"type": "number"}}
                }}
            }
        }
    }"""
}

PYTHON = {
    "pyproject.toml": 'project = {name = "notes", requires-python = ">=3.10"}',
    "src/notes/__init__.py": 'from . import models\nfrom ._client import Client\n__all__ = ["Client", "models"]',
    "src/notes/_client.py": """
class Client:
    def __init__(self, url: str) -> None:
        self.url = url
    def get(self, key: int | str, *, wait: int = 1) -> models.Note:
        raise SynodError("Timeout")
    def _send(self): ...
""",
    "src/notes/models.py": """
LIMIT = 100
Mode = Literal["add", "replace"]
@dataclass
class Note:
    size: int
    @property
    def text(self) -> str: ...
class _Base(TypedDict):
    content: bytes
class NewNote(_Base, total=False):
    title: str
class Signer(Protocol):
    def sign(self, data: bytes, /) -> bytes: ...
""",
}

TYPESCRIPT = {
    "package.json": """{
        "name": "notes", "type": "module", "engines": {"node": ">=20"}, "files": ["/dist"],
        "exports": {".": {"types": "./dist/index.d.ts", "default": "./dist/index.js"}, "./package.json": "./x"}
    }""",
    "src/index.ts": 'export { Client, LIMIT, type Note } from "./client.js"; export * as keys from "./keys.js";',
    "src/keys.ts": "export function hash(key: string): Uint8Array { return new Uint8Array(); }",
    "src/client.ts": """
        export const LIMIT = 100;
        type Key = number | bigint;
        interface Options { wait?: number; signer: { sign(data: string): string } }
        export interface Note { size: number; state: "open" | "closed" }
        export class Client {
            #secret = 1;
            constructor(url: string) {}
            async get(key: Key, options?: Options): Promise<Note[]> { throw new SynodError("Timeout"); }
        }
    """,
}

SOLIDITY = {
    "Notes.sol": """
        pragma solidity ^0.8.20;
        abstract contract Notes is Access {
            enum State { Open, Closed }
            struct Note { uint64 size; State state; }
            uint256 internal constant LIMIT = 100;
            uint256 private constant SECRET = 1;
            event Written(address indexed author, uint64 size);
            error TooLarge(uint64 limit);
            modifier onlyAuthor() { _; }
            function get(bytes32 key) public view virtual returns (uint64) {}
            function _check(bytes calldata text) internal virtual;
        }
    """
}


class Packages(unittest.TestCase):
    def check(
        self, lines_of: Callable[[Path], set[str]], released: dict[str, str], changes: list[tuple[str, str, str | None]]
    ) -> None:
        """Each change replaces a text in all files and their names. It fails with its message, or passes with None."""

        def lines(files: dict[str, str]) -> set[str]:
            with tempfile.TemporaryDirectory() as folder:
                for name, text in files.items():
                    Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
                    Path(folder, name).write_text(text)
                return lines_of(Path(folder))

        recorded = lines(released)
        for old, new, message in changes:
            with self.subTest(old=old, new=new):
                changed = {name.replace(old, new): text.replace(old, new) for name, text in released.items()}
                self.assertNotEqual(changed, released)
                broken = "\n".join(facts.broken(recorded, lines(changed)))
                if message is None:
                    self.assertEqual(broken, "")
                else:
                    self.assertIn(message, broken)

    def test_generated_clients_keep_working(self) -> None:
        changes = [
            ('"put"', '"post"', "is PUT /notes/{id}"),
            ("put_note", "write_note", "put_note: is"),
            ('["notes"]', '["log"]', "tag notes"),
            ('"mode"', '"how"', "query.mode"),
            ('"name": "mode"', '"name": "mode", "required": true', "also needs query.mode"),
            ('"requestBody": {', '"requestBody": {"required": true, ', "also needs body"),
            ('"uint64"', '"uint32"', 'format is "uint64"'),
            ('"add", "replace"', '"add"', 'lacks "replace"'),
            ('["text"]', '["text", "title"]', "also needs title"),
            ('["string", "null"]', '"string"', "lacks null"),
            ('"maxLength": 9', '"maxLength": 8', "also needs maxLength=8"),
            ('"default": ""', '"default": "-"', 'default is ""'),
            ('"200"', '"201"', "lacks 200"),
            ('"readers"', '"actors"', "Note.readers"),
            ('["state"]', "[]", "lacks state"),
            ('"number"', '["number", "null"]', "also needs null"),
            ('"open", "closed"', '"open", "closed", "lost"', 'also needs "lost"'),
            ("NewNote", "Draft", "schema: NewNote"),
            ('"paths": {', '"paths": {"/new": {"get": {"operationId": "new", "responses": {}}}, ', None),
            ('"parameters": [', '"parameters": [{"in": "query", "name": "new", "schema": {}}, ', None),
            ('"add", "replace"', '"add", "replace", "merge"', None),
            ('["text"]', "[]", None),
            (', "maxLength": 9', "", None),
            ('["state"], "properties": {', '["state", "new"], "properties": {"new": {"type": "string"}, ', None),
            ('"schemas": {', '"schemas": {"New": {}, ', None),
            ("Writes a note.", "Stores a note.", None),
        ]
        self.check(lambda folder: openapi.facts(json.loads((folder / "openapi.json").read_text())), OPENAPI, changes)

    def test_python_programs_keep_working(self) -> None:
        changes = [
            ("models", "values", "notes.models: module"),
            ('["Client", ', "[", "exports Client"),
            ("def get", "def read", "notes.Client.get: def"),
            ("def get", "async def get", "notes.Client.get: def"),
            ("key:", "id:", "parameter 1 is key"),
            ("key: int | str, *,", "*, key: int | str,", "parameter 1 is key"),
            ("int | str", "int", "lacks str"),
            ("wait: int = 1", "wait: int", "also needs wait"),
            ("wait: int = 1", "wait: int = 2", "is 1 by default"),
            ("-> models.Note", "-> models.Note | None", "also needs None"),
            ("self.url", "self._url", "attribute url"),
            ("Timeout", "TooLate", "code Timeout"),
            ("LIMIT = 100", "LIMIT = 10", "lacks 100"),
            (', "replace"', "", "lacks 'replace'"),
            ("size: int", "length: int", "attribute size"),
            ("    @property\n", "", "property def"),
            ("content: bytes", "content: str", "NewNote.content: has bytes"),
            (", total=False", "", "also needs title"),
            ("(Protocol):", "(Protocol):\n    def close(self): ...", "also needs close"),
            (">=3.10", ">=3.12", "Python >=3.10"),
            ("_client", "_http", None),
            ("def _send", "def send", None),
            ("wait: int = 1", "wait: int | None = 1, new: bool = False", None),
            ("models.Note", "Note", None),
            ("data: bytes", "message: bytes", None),
            ('"replace"', '"replace", "merge"', None),
            ("size: int", "size: int\n    new: str", None),
            ("title: str", "title: str\n    new: str", None),
            ("LIMIT = 100", "LIMIT = 100\nclass New: ...", None),
        ]
        self.check(python.facts, PYTHON, changes)

    def test_typescript_programs_keep_working(self) -> None:
        changes = [
            ('"./package.json"', '"./manifest"', "path ./package.json"),
            (", type Note }", " }", "exports type Note"),
            ("{ Client,", "{ type Client,", "exports Client"),
            ("function hash", "function digest", "exports keys.hash"),
            ("LIMIT = 100", "LIMIT = 10", "LIMIT type: needs 100"),
            ("constructor(", "private constructor(", "Client.constructor(1)"),
            ("async get", "private async get", "Client.prototype: has get"),
            ("number | bigint", "number", "lacks bigint"),
            ("options?:", "options:", "also needs 2"),
            ("wait?:", "wait:", "also needs wait"),
            ("data: string", "data: string | null", "also needs null"),
            ("size: number", "size?: number", "lacks size"),
            ('"closed"', '"closed" | "lost"', 'also needs "lost"'),
            ("Timeout", "TooLate", "code Timeout"),
            ("client.", "http.", None),
            ("Options", "Settings", None),
            ("#secret = 1;", "close() {}", None),
            ("url: string", "address: string | URL, timeout = 1", None),
            ("wait?: number;", "wait?: number; retries?: number;", None),
            ("size: number;", "size: number; author: string;", None),
            ("export function", "export const ROUNDS = 1; export function", None),
        ]
        self.check(typescript.facts, TYPESCRIPT, changes)

    def test_contracts_keep_working(self) -> None:
        changes = [
            ("Notes.sol", "Log.sol", "Notes.sol: abstract Notes"),
            ("^0.8.20", "^0.8.24", "pragma solidity ^0.8.20"),
            (" is Access", "", "lacks Access"),
            ("Open, Closed", "Closed, Open", "enum State"),
            ("State state;", "State state; bool hidden;", "struct Note"),
            ("LIMIT = 100", "LIMIT = 10", "LIMIT = 100"),
            ("address indexed", "address", "event Written"),
            ("uint64 limit", "uint32 limit", "error TooLarge"),
            ("onlyAuthor", "onlyWriter", "onlyAuthor(): modifier"),
            ("bytes32 key", "uint256 key", "Notes.get(bytes32)"),
            ("bytes32 key", "bytes32 id", "parameter 1 is key"),
            ("public view", "external view", "public view"),
            ("view virtual", "view", "get(bytes32): virtual"),
            ("returns (uint64)", "returns (uint32)", "returns (uint64)"),
            ("calldata", "memory", "function(bytes calldata)"),
            ("internal virtual;", "internal virtual; function _log() internal virtual;", "also needs _log()"),
            ("modifier", "constructor(uint64 limit) {} modifier", "constructor()"),
            ("SECRET = 1", "OTHER = 2", None),
            ("internal virtual;", "internal virtual {}", None),
            (" is Access", " is Access, Owned", None),
            ("modifier", "event New(); error Late(); function get() external {} uint8 public count; modifier", None),
        ]
        self.check(solidity.facts, SOLIDITY, changes)
