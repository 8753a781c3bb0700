"""Founds a network and admits nodes, with the commands of the guide for operators.

Member N is `org-N`, and owns node N. Clients use the identity `desk`, which `org-1` issues.
"""

import contextlib
import json
import re
import shutil
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from links import Links
from network import Network

# What `synod node init` writes into node.toml while the network has no ID.
UNKNOWN_NETWORK_ID = "0" * 64

# The scenarios measure Raft at every size, and one actor writes the whole load.
SETTINGS = f"[settings]\ncosigning = false\nstate_quota_bytes = {16 << 30}\n\n"


@contextlib.contextmanager
def new_network(size: int, *, settings: str, relayed: bool, keep: bool) -> Iterator[Network]:
    """Runs a network of `size` nodes. `settings` is TOML for its constitution. `keep` leaves its folder behind."""
    with contextlib.ExitStack() as cleanup:
        folder = Path(tempfile.mkdtemp(prefix="synod-wan-"))
        if keep:
            cleanup.callback(print, f"kept {folder}")
        else:
            cleanup.callback(shutil.rmtree, folder)
        links = cleanup.enter_context(contextlib.closing(Links()))
        network = cleanup.enter_context(contextlib.closing(Network(folder, links, relayed=relayed)))
        found(network, size, settings)
        start(network)
        yield network


def found(network: Network, size: int, settings: str) -> None:
    constitution = '[network]\nname = "wan"\n\n'
    node_options = []
    for number in range(1, size + 1):
        member = f"org-{number}"
        network.synod("identity", "new", "--name", member, "--ca", "--out", member)
        constitution += f'[[member]]\nname = "{member}"\ncertificate_file = "{member}.crt"\n\n'
        node = init_node(network, member)
        node_options += ["--node", f"node-{node}.toml"]
    constitution += "[[adapter]]\nname = 'log'\nsettings = ''\n\n" + evm_adapter(accounts=0) + SETTINGS + settings
    (network.folder / "constitution.toml").write_text(constitution)

    network.synod("identity", "new", "--name", "desk", "--issuer", "org-1", "--out", "desk")
    options = ["--constitution", "constitution.toml", "--dir", network.home(1), "--out", "net", "--identity", "desk"]
    network.id = network.synod("network", "new", *options, *node_options).strip()
    write_peers(network)


def start(network: Network) -> None:
    started = time.monotonic()
    for node in network.nodes:
        network.start(node)
    if network.settle(60 + 3 * len(network.nodes)) is None:
        log = network.log_file(1).read_text(errors="replace")
        raise RuntimeError(f"the network did not start: {log[-2000:]}")
    network.start_seconds = time.monotonic() - started


def admit_node(network: Network) -> int:
    """Creates another node of `org-1`, and lets a majority of the members accept it. The node does not run yet."""
    majority = len(network.nodes) // 2 + 1
    node = init_node(network, "org-1", "--network", network.id)
    write_peers(network)
    submitted = network.synod("proposal", "submit", f"node-{node}.toml", "--json", "--identity", "org-1")
    proposal = json.loads(submitted)["proposal"]
    for member in range(1, majority + 1):
        network.synod("ballot", "submit", proposal, "accept", "--identity", f"org-{member}")
    return node


def init_node(network: Network, owner: str, *more_options: str) -> int:
    """Creates the folder of the next node, and the file node-N.toml that adds it to a network."""
    node = network.add_node()
    client_address = f"127.0.0.1:{network.client_ports[node]}"
    peer_address = f"127.0.0.1:{network.peer_ports[node]}"
    network.synod("node", "vouch", "--dir", network.home(node), "--issuer", owner)
    options = ["--dir", network.home(node), "--name", f"node-{node}", "--owner", f"{owner}.crt"]
    addresses = ["--address", client_address, "--client-address", client_address, "--peer-address", peer_address]
    description = network.synod("node", "init", *options, *addresses, *more_options)
    (network.folder / f"node-{node}.toml").write_text(description)
    return node


def write_peers(network: Network) -> None:
    """Writes the network's ID and the addresses of all peers into the settings of each node."""
    for node in network.nodes:
        file = network.home(node) / "node.toml"
        before_peers = re.split(r"(?m)^\[peers\]", file.read_text())[0]
        text = before_peers.replace(UNKNOWN_NETWORK_ID, network.id) + "[peers]\n"
        for peer in network.others(node):
            port = network.peer_ports[peer]
            address = network.links.listen((node, peer), port) if network.relayed else f"127.0.0.1:{port}"
            text += f'{peer} = "{address}"\n'
        file.write_text(text)


def evm_adapter(accounts: int) -> str:
    """The TOML of an adapter evm with the usual instance."""
    settings = json.dumps({"instances": [evm_instance("main", 1337, accounts)]})
    return f"[[adapter]]\nname = 'evm'\nsettings = '{settings}'\n\n"


def evm_instance(name: str, chain_id: int, accounts: int) -> dict[str, Any]:
    """The settings of an instance with a number of funded accounts."""
    first_address = 1 << 20
    alloc = {f"0x{first_address + index:040x}": {"balance": "0x1"} for index in range(accounts)}
    return {"name": name, "chain_id": chain_id, "alloc": alloc}
