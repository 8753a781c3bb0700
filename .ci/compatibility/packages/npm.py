"""What the packages for TypeScript and Solidity share: a manifest, and parsers that run in Node.js."""

import functools
import json
import subprocess
from pathlib import Path
from typing import Any

from ..facts import has

_ROOT = Path(__file__).resolve().parents[3]


def manifest(folder: Path) -> dict[str, Any]:
    """The content of `package.json`."""
    content: dict[str, Any] = json.loads((folder / "package.json").read_text())
    return content


def facts(package: dict[str, Any]) -> set[str]:
    """The lines for the import paths in a manifest, and for what the package needs."""
    name = package["name"]
    lines = {f"{name}: type {package['type']}", f"{name}: runs on Node.js {package['engines']['node']}"}
    lines.add(has(f"{name} files", package["files"]))
    lines.update(f"{name}: path {path}" for path in package["exports"])
    lines.update(
        f"{name}: works with {peer} {versions}" for peer, versions in package.get("peerDependencies", {}).items()
    )
    return lines


def parse(script: str, files: list[Path]) -> Any:
    """Runs a script of this folder on `files`, and returns the JSON that it prints."""
    # A script that comes from stdin finds its imports in the working directory.
    command = ["node", "--input-type=module", "-", *(str(file.resolve()) for file in files)]
    source = Path(__file__).with_name(script).read_bytes()
    return json.loads(subprocess.check_output(command, input=source, cwd=_parsers()))


@functools.cache
def _parsers() -> Path:
    """Installs the parsers if they are missing or outdated, and returns their folder."""
    subprocess.run([_ROOT / ".ci/lint", "install"], check=True)
    return _ROOT / "target/tools/linters/npm"
