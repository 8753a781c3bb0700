"""Commands for a sandbox, as its participant or its members."""

import json
import pathlib
import subprocess
from typing import Any

from sandbox import Sandbox

Json = dict[str, Any]


def synod(network: Sandbox, *arguments: str) -> Json:
    """The JSON output of a command."""
    command = [network.synod, *arguments, "--json", "--nodes", network.nodes]
    result: Json = json.loads(subprocess.run(command, capture_output=True, check=True).stdout)
    return result


def accept(network: Sandbox, file: pathlib.Path) -> None:
    """Submits the proposal in this file, and lets a majority of the members accept it."""
    folder = pathlib.Path(network.nodes).parent
    majority = len(list(folder.glob("members/member-*.crt"))) // 2 + 1
    members = [["--identity", str(folder / f"members/member-{number + 1}")] for number in range(majority)]
    proposal = synod(network, "proposal", "submit", str(file), *members[0])["proposal"]
    for member in members:
        synod(network, "ballot", "submit", str(proposal), "accept", *member)


def decide(network: Sandbox, action: str) -> None:
    """Lets the members accept a proposal with this action, in TOML."""
    file = pathlib.Path(network.nodes).with_name("proposal.toml")
    file.write_text(f"[[action]]\n{action}\n")
    accept(network, file)
