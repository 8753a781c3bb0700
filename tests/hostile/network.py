"""The sandbox of a case: its nodes, its identities, and requests to it."""

import functools
import http.client
import json
import re
import socket
import ssl
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit


@dataclass(frozen=True)
class Request:
    """An HTTP request. A body that is not `bytes` is sent as JSON."""

    method: str
    path: str
    body: object = None

    def content(self) -> bytes | None:
        if self.body is None or isinstance(self.body, bytes):
            return self.body
        return json.dumps(self.body).encode()

    def encode(self) -> bytes:
        """The request in HTTP/1.1, for a raw connection."""
        content = self.content() or b""
        head = f"{self.method} {self.path} HTTP/1.1\r\nhost: node\r\ncontent-length: {len(content)}\r\n\r\n"
        return head.encode() + content


@dataclass(frozen=True)
class Outcome:
    """The outcome of a request or a command. Without a response, `body` has the reason."""

    succeeded: bool
    body: bytes
    seconds: float
    txid: str | None = None

    def json(self) -> Any:
        return json.loads(self.body)

    def reason(self) -> str:
        """The start of the error message."""
        message = re.search(rb'"message":"([^"]*)', self.body)
        text = message[1] if message else self.body.strip()
        return text.decode(errors="replace")[:120]


@dataclass(frozen=True)
class Node:
    """A node as it was at the start of the case."""

    id: int
    host: str
    port: int
    pid: int
    is_leader: bool

    def is_running(self) -> bool:
        return Path(f"/proc/{self.pid}").is_dir()

    def peak_memory_mib(self) -> int:
        """The most memory that the process has used so far, or 0 if it has ended."""
        try:
            status = Path(f"/proc/{self.pid}/status").read_text()
        except OSError:
            return 0
        peak = re.search(r"VmHWM:\s*(\d+) kB", status)
        return int(peak[1]) // 1024 if peak else 0


class Network:
    """A running sandbox with two participants. An identity is a path, which stands for PATH.crt and PATH.key."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.service_certificate = folder / "service.crt"
        self.attacker = folder / "participants/participant-1"
        self.victim = folder / "participants/participant-2"
        self.members = [folder / f"members/member-{number}" for number in (1, 2, 3)]
        self.nodes = nodes_with_leader()
        self.leader = next(node for node in self.nodes if node.is_leader)
        self.follower = next(node for node in self.nodes if not node.is_leader)

    def send(
        self, request: Request, node: Node | None = None, *, identity: Path | None = None, timeout: int = 10
    ) -> Outcome:
        """Sends a request on a new connection. By default, the attacker sends it to the leader."""
        started = time.monotonic()
        node = node or self.leader
        context = tls_context(self.service_certificate, identity or self.attacker)
        connection = http.client.HTTPSConnection(node.host, node.port, timeout=timeout, context=context)
        try:
            connection.request(request.method, request.path, request.content())
            response = connection.getresponse()
            body = response.read()
        except TimeoutError:
            return Outcome(False, f"no response within {timeout} s".encode(), time.monotonic() - started)
        except (OSError, http.client.HTTPException) as error:
            return Outcome(False, f"no response: {error}".encode(), time.monotonic() - started)
        finally:
            connection.close()
        # JSON-RPC reports its errors with the status 200.
        succeeded = response.status == 200 and b'"error":' not in body[:1000]
        return Outcome(succeeded, body, time.monotonic() - started, response.headers["synod-txid"])

    def connect(self, node: Node) -> ssl.SSLSocket:
        """Opens a raw TLS connection as the attacker."""
        connection = socket.create_connection((node.host, node.port), timeout=10)
        return tls_context(self.service_certificate, self.attacker).wrap_socket(connection)

    def decide(self, proposal: str) -> None:
        """Lets a majority of the members accept a proposal, which is given as TOML."""
        file = self.folder / "proposal.toml"
        file.write_text(proposal)
        number = synod("proposal", "submit", file, "--identity", self.members[0]).json()["proposal"]
        for member in self.members[:2]:
            synod("ballot", "submit", number, "accept", "--identity", member)


def synod(*arguments: object, timeout: int = 20) -> Outcome:
    """Runs `synod ARGUMENTS --json`."""
    started = time.monotonic()
    try:
        finished = subprocess.run(["synod", *map(str, arguments), "--json"], capture_output=True, timeout=timeout)
    except subprocess.TimeoutExpired:
        return Outcome(False, f"no response within {timeout} s".encode(), time.monotonic() - started)
    return Outcome(finished.returncode == 0, finished.stdout or finished.stderr, time.monotonic() - started)


def nodes_with_leader() -> list[Node]:
    """Returns all nodes, as soon as one of them is the leader."""
    for _ in range(100):
        nodes = []
        for status in synod("node", "status").json()["nodes"]:
            url = urlsplit(status["url"])
            nodes.append(Node(status["id"], url.hostname, url.port, status["pid"], status["role"] == "leader"))
        if any(node.is_leader for node in nodes):
            return nodes
        time.sleep(0.1)
    sys.exit("the network has no leader before the attack")


@functools.cache
def tls_context(service_certificate: Path, identity: Path) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=service_certificate)
    context.check_hostname = False
    context.load_cert_chain(f"{identity}.crt", f"{identity}.key")
    return context
