"""A client of the nodes' HTTP API. Polls and bulk checks use it, because a request costs far less than a command."""

import functools
import http.client
import json
import os
import random
import re
import socket
import ssl
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from claims import WAIT_SECONDS_MAX, Violation, attempts
from consortium import Party
from network import Network
from node import Node
from signatures import signature_header

# The manual's limit on retries with one request ID.
RETRY_SECONDS_MAX = 30

# A node answers by itself when a request has waited for 10 s.
RESPONSE_SECONDS_MAX = 15


@dataclass(frozen=True)
class Request:
    method: str
    path: str
    body: bytes = b""


@dataclass(frozen=True)
class Response:
    """If no response arrives, `status` is 0, and `body` has the error."""

    node: Node
    status: int
    body: bytes
    txid: str = ""

    def json(self) -> Any:
        return json.loads(self.body)

    def error_code(self) -> str | None:
        code = re.search(rb'"code":"(\w+)"', self.body)
        return code[1].decode() if code else None

    def is_temporary(self) -> bool:
        """Whether the manual says to try again, or to try another node."""
        return self.status in (0, 503) or self.error_code() == "Archived"


class Unavailable(Violation):
    """Only temporary errors arrived. A write may have been executed nevertheless."""


class Client:
    """Keeps a connection for each identity and node. Each thread needs a client of its own."""

    def __init__(self, network: Network) -> None:
        self.network = network
        self.connections: dict[tuple[Path, Node, str], http.client.HTTPConnection] = {}

    def close(self) -> None:
        """Closes all connections. Later requests open new ones."""
        for connection in self.connections.values():
            connection.close()
        self.connections.clear()

    def get(self, party: Party, path: str, nodes: list[Node] | None = None) -> Response:
        return self.read(party, Request("GET", path), nodes)

    def read(self, party: Party, request: Request, nodes: list[Node] | None = None) -> Response:
        """A linearizable read at one of `nodes`, or at any node."""
        for _ in attempts(WAIT_SECONDS_MAX):
            node = random.choice(nodes or self.network.nodes)
            response = self.send(party.identity, node, request, {"synod-consistency": "linearizable"})
            if not response.is_temporary():
                return response
        raise Unavailable("the network answers reads", f"{party.name}, {request}: {response}")

    def write(self, party: Party, request: Request) -> Response:
        """Sends a write that must succeed to any node."""
        request_id = os.urandom(16).hex()
        request_line = f"{request.method} {request.path}"
        headers = {"synod-request-id": request_id}
        must_sign = self.network.consortium.requires_signatures
        for _ in attempts(RETRY_SECONDS_MAX):
            if must_sign:
                signature = signature_header(party.identity, self.network.id, request_id, request_line, request.body)
                headers["synod-signature"] = signature
            response = self.send(party.identity, random.choice(self.network.nodes), request, headers)
            if response.status == 200:
                return response
            if response.error_code() == "SignatureRequired" and not must_sign:
                # Members have just decided so.
                must_sign = True
            elif not response.is_temporary():
                raise Violation("a valid write succeeds", f"{party.name}, {request_line}: {response}")
        raise Unavailable("the network commits", f"{party.name}, {request_line}: {response}")

    def send(self, identity: Path, node: Node, request: Request, headers: dict[str, str] | None = None) -> Response:
        """Makes one attempt."""
        server_name = "governance.synod.internal" if request.path.startswith("/gov/") else "127.0.0.1"
        unopened = http.client.HTTPConnection(node.client_address)
        connection = self.connections.setdefault((identity, node, server_name), unopened)
        try:
            if connection.sock is None:
                connection.sock = self.connect(identity, node, server_name)
            connection.request(request.method, request.path, request.body or None, headers or {})
            response = connection.getresponse()
            return Response(node, response.status, response.read(), response.getheader("synod-txid", ""))
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            return Response(node, 0, repr(error).encode())

    def connect(self, identity: Path, node: Node, server_name: str) -> ssl.SSLSocket:
        context = tls_context(self.network.folder / "net/service.crt", identity)
        plain = socket.create_connection(("127.0.0.1", node.client_port), RESPONSE_SECONDS_MAX)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return context.wrap_socket(plain, server_hostname=server_name)


@functools.cache
def tls_context(service_certificate: Path, identity: Path) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=service_certificate)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.load_cert_chain(f"{identity}.crt", f"{identity}.key")
    return context
