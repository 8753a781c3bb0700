"""Checks that programs written for any release keep working.

  .ci/promises sources           Rust items, JSON fields, codes, methods, metrics, the OpenAPI document, and the
                                 packages for Python, TypeScript and Solidity; needs Node.js, but no build
  .ci/promises program SYNOD     commands and options, and the answers of a sandbox
  .ci/promises examples BUILD    the releases' examples against the crates in BUILD, which is target/tests/build.json
  .ci/promises self-test         the tests of this check

The lists are in .ci/compatibility/recorded. With --record, `sources` and `program` add what is new to them.
New Rust items are added only if synod-adapter exports them, or if PROMISED in compatibility/api.py names them.
The file `commit` there names the releases, one a line, oldest first.
"""

import argparse
import json
import subprocess
import sys
import unittest
from pathlib import Path

from . import answers, api, commands, facts, names, openapi, programs
from .packages import python, solidity, typescript
from .rust.workspace import Workspace

ROOT = Path(__file__).resolve().parents[2]
RECORDED = ROOT / ".ci/compatibility/recorded"

HINT = """\
hint: keep what was released, and add the new form beside it. docs/src/reference/stability.md has the rules.
If no program can notice the difference, correct the line in the list, and say why in the commit."""


def main() -> int:
    """Runs the command, and returns its exit status."""
    parser = argparse.ArgumentParser(".ci/promises", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    checks = parser.add_subparsers(dest="check", required=True)
    checks.add_parser("sources").add_argument("--record", action="store_true")
    program = checks.add_parser("program")
    program.add_argument("synod", type=lambda path: Path(path).resolve())
    program.add_argument("--record", action="store_true")
    checks.add_parser("examples").add_argument("build", type=Path)
    checks.add_parser("self-test")
    arguments = parser.parse_args()
    try:
        return 0 if _passes(arguments) else 1
    except subprocess.CalledProcessError as error:
        sys.exit(f"error: {error.cmd[0]} failed with status {error.returncode}")
    except FileNotFoundError as error:
        sys.exit(f"error: cannot find {error.filename}")


def _passes(arguments: argparse.Namespace) -> bool:
    match arguments.check:
        case "examples":
            programs.test(ROOT, (RECORDED / "commit").read_text().split(), arguments.build)
            return True
        case "self-test":
            tests = unittest.defaultTestLoader.discover(
                str(ROOT / ".ci/compatibility"), top_level_dir=str(ROOT / ".ci")
            )
            return unittest.TextTestRunner().run(tests).wasSuccessful()
        case "sources":
            workspace = Workspace(ROOT)
            lists = {
                "rust": api.facts(workspace, _recorded("rust")),
                "names": names.facts(workspace),
                "openapi": openapi.facts(json.loads((ROOT / "docs/src/reference/openapi.json").read_text())),
                "python": python.facts(ROOT / "clients/python"),
                "typescript": typescript.facts(ROOT / "clients/typescript") | typescript.facts(ROOT / "contracts"),
                "solidity": solidity.facts(ROOT / "contracts"),
            }
        case _:
            methods = {line.split()[-1] for line in _recorded("names") if line.startswith("JSON-RPC: method ")}
            lists = {"commands": commands.facts(arguments.synod), "answers": answers.facts(arguments.synod, methods)}
    results = [_is_kept(name, lines, record=arguments.record) for name, lines in lists.items()]
    if not all(results):
        print(HINT, file=sys.stderr)
    return all(results)


def _is_kept(name: str, lines: set[str], *, record: bool) -> bool:
    file, recorded = RECORDED / f"{name}.txt", _recorded(name)
    if not recorded and not record:
        sys.exit(f"error: {file.relative_to(ROOT)} is missing\nhint: run this with --record for the last release")
    if broken := list(facts.broken(recorded, lines)):
        print(f"error: users would lose this, of {file.relative_to(ROOT)}:", *broken, "", sep="\n\n", file=sys.stderr)
        return False
    if name == "rust":
        lines = api.stable(lines, recorded)
    if record:
        file.write_text("".join(f"{line}\n" for line in sorted(lines)))
    new = set(map(facts.parts, lines)) - set(map(facts.parts, recorded))
    print(f"{name}: {len(recorded)} released lines hold, {len(new)} {'were added' if record else 'are new'}")
    return True


def _recorded(name: str) -> list[str]:
    file = RECORDED / f"{name}.txt"
    return file.read_text().splitlines() if file.exists() else []
