"""Observes the nodes, and waits until they have followed a change."""

from typing import Any

from claims import Violation, expect
from client import Client, Request, Response
from network import Network
from node import Node


class Monitor:
    def __init__(self, network: Network, client: Client) -> None:
        self.network = network
        self.client = client

    def get(self, path: str, nodes: list[Node] | None = None) -> Any:
        """The JSON that a member gets at `path`, after retries."""
        response = self.client.get(self.network.consortium.members()[0], path, nodes)
        if response.status != 200:
            raise Violation("the network answers reads", f"{path}: {response}")
        return response.json()

    def probe(self, node: Node, path: str) -> Response:
        return self.client.send(self.network.consortium.members()[0].identity, node, Request("GET", path))

    def status(self, node: Node) -> dict[str, Any]:
        """The node's status, which is empty if the node does not respond."""
        response = self.probe(node, "/node/status")
        return response.json() if response.status == 200 else {}

    def is_suspended(self, node: Node) -> bool:
        # The constitution shows a suspension only in a comment.
        tables = self.get("/gov/constitution", self.network.running())["toml"].split("[[node]]")
        return any(f"slot = {node.slot}\n" in table and "# Suspended" in table for table in tables)

    def await_nodes(self) -> None:
        for node in self.network.nodes:
            self.await_node(node)

    def await_node(self, node: Node) -> None:
        """Waits until a node is ready, and has applied all that is committed now."""

        def is_ready() -> bool:
            if not node.is_running():
                raise Violation("a listed node keeps running", f"{node} has ended:\n{node.last_words()}")
            return self.probe(node, "/readiness").status == 200

        expect("a listed node joins, and returns after a restart", node, is_ready)
        self.get("/node/commit", [node])

    def await_older_records(self, node: Node) -> None:
        def is_complete() -> bool:
            status = self.status(node)
            return bool(status) and not status.get("missing_records")

        expect("a new node fetches the older records", node, is_complete)

    def await_configuration(self) -> None:
        """Waits until the voters in consensus are those of the node list."""
        voters = {node.slot for node in self.network.voters()}

        def is_followed() -> bool:
            return all(set(self.status(node).get("voters", [])) == voters for node in self.network.running())

        expect("consensus follows the node list", f"the voters are not {voters}", is_followed)

    def summary(self) -> str:
        lines = []
        for node in self.network.nodes:
            status = self.status(node)
            facts = [
                f"{key} {status[key]}" for key in ("role", "leader", "last", "committed", "voters") if key in status
            ]
            silence = "no answer" if node.is_running() else "not running"
            lines.append(f"{node}: {', '.join(facts) or silence}")
        return "\n".join(lines)
