"""The machines and the keys of a lifetime, and the files that list the nodes."""

import json
import socket
from pathlib import Path

from commands import Commands
from consortium import Consortium, Party
from node import Node
from plan import Plan


class Network:
    def __init__(self, folder: Path, plan: Plan) -> None:
        self.folder = folder
        self.synod = Commands(folder)
        self.id = ""
        self.consortium = Consortium(plan.protocol, plan.cosigning, plan.signed_requests, list(plan.adapters))
        self.takes_snapshots = plan.snapshots
        # The nodes in the constitution, oldest first.
        self.nodes: list[Node] = []
        # All nodes and all keys of actors that have ever existed.
        self.machines: list[Node] = []
        self.identities: list[Path] = []
        self.reservations: list[socket.socket] = []

    def close(self) -> None:
        for node in self.machines:
            node.kill()
        for reservation in self.reservations:
            reservation.close()

    def voters(self) -> set[Node]:
        return {node for node in self.nodes if node.is_voter}

    def running(self) -> list[Node]:
        return [node for node in self.nodes if node.is_running()]

    def others(self, *nodes: Node) -> list[Node]:
        return [node for node in self.nodes if node not in nodes]

    def nodes_of(self, *owners: str) -> list[Node]:
        return [node for node in self.nodes if node.owner in owners]

    def owners(self) -> list[Party]:
        return [party for party in self.consortium.actors() if self.nodes_of(party.id)]

    def former_identities(self) -> list[Path]:
        current = {party.identity for party in self.consortium.actors()}
        return [identity for identity in self.identities if identity not in current]

    def create_party(self, role: str, name: str | None = None) -> Party:
        """Creates a certificate authority for a new organisation, or another one for the organisation `name`."""
        number = len(self.identities) + 1
        name = name or f"org-{number}"
        identity = self.folder / f"identity-{number}"
        [certificate] = self.synod.json("identity", "new", "--name", name, "--ca", "--out", identity)["certificates"]
        self.identities.append(identity)
        return Party(name, role, certificate["id"], identity)

    def create_node(self, owner: Party, *, is_voter: bool = True) -> Node:
        """Creates a node for the next slot, with the listed nodes as its peers."""
        machine = self.folder / f"machine-{len(self.machines) + 1}"
        node = Node(machine, self.consortium.next_slot, owner.id, is_voter, self.reserve_port(), self.reserve_port())
        self.machines.append(node)
        self.vouch(node)
        options = ["--dir", node.home, "--name", machine.name, "--owner", owner.certificate]
        options += ["--address", node.client_address, "--client-address", node.client_address]
        options += ["--peer-address", node.peer_address]
        if not is_voter:
            options.append("--validator")
        node.proposal.write_text(self.synod.run("node", "init", *options))
        if self.id:
            self.configure(node)
        return node

    def vouch(self, node: Node) -> None:
        self.synod.run("node", "vouch", "--dir", node.home, "--issuer", self.consortium.parties[node.owner].identity)

    def list_node(self, node: Node) -> None:
        # The application iterates over the list in another thread, so the list is replaced and never changed.
        self.nodes = [*self.nodes, node]
        self.consortium.next_slot = node.slot + 1

    def write_files(self) -> None:
        """Writes the listed nodes into the settings of each node, and into the network file."""
        for node in self.nodes:
            self.configure(node)
        member = self.consortium.members()[0]
        network_file = {
            # The first service key endorses all later ones, whichever rotations a recovery loses.
            "service_certificate": "service.crt",
            "identity": {"certificate": str(member.certificate), "key": str(member.key)},
            "nodes": [{"id": node.slot, "url": f"https://{node.client_address}"} for node in self.nodes],
        }
        (self.folder / "net/network.json").write_text(json.dumps(network_file))

    def configure(self, node: Node) -> None:
        # With the lowest limits, a ledger of a few MiB has snapshots, and new nodes start from them.
        settings = {"network": self.id, "snapshot_interval_mib": 1 if self.takes_snapshots else 0, "whole_copy_mib": 1}
        node.configure(settings, self.others(node))

    def reserve_port(self) -> int:
        # Linux never chooses a bound port for another socket, but lets a listener share it with a socket that does
        # not listen. So a node finds its ports free after each restart, and no other network gets those of old nodes.
        reservation = socket.socket()
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        self.reservations.append(reservation)
        return int(reservation.getsockname()[1])
