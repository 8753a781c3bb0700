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


def decide(network: Sandbox, action: str) -> None:
    """Lets two members accept a proposal with this action, in TOML."""
    folder = pathlib.Path(network.nodes).parent
    (folder / "proposal.toml").write_text(f"[[action]]\n{action}\n")
    members = [["--identity", str(folder / f"members/member-{number}")] for number in (1, 2)]
    proposal = synod(network, "proposal", "submit", str(folder / "proposal.toml"), *members[0])["proposal"]
    for member in members:
        synod(network, "ballot", "submit", str(proposal), "accept", *member)
