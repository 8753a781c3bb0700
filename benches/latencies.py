#!/usr/bin/env python3
"""Measures delays under faults and load, and ends with status 1 if one misses its threshold: latencies.py SYNOD

Tests share their machine, so they assert only order and counts. This script needs an idle machine for two minutes.
"""

import http.client
import itertools
import json
import os
import pathlib
import resource
import signal
import socket
import ssl
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from sandbox import Sandbox

# Ends a run that hangs. It is far above every threshold.
WAIT_SECONDS_MAX = 60
# A sandbox doubles its pause before a restart if the node has run for less than three seconds.
STEADY_SECONDS = 3.5


@dataclass(frozen=True)
class Figure:
    """A measured value, and the most that it may be."""

    name: str
    value: float
    limit: float
    unit: str = "s"


class Network:
    """The commands and the client ports of a sandbox with three nodes."""

    def __init__(self, sandbox: Sandbox) -> None:
        self.sandbox = sandbox
        self.folder = pathlib.Path(sandbox.nodes).parent
        self.environment = {**os.environ, "SYNOD_NODES": sandbox.nodes}
        listed = json.loads(pathlib.Path(sandbox.nodes).read_text())
        self.ports = {node["id"]: int(node["url"].rpartition(":")[2]) for node in listed["nodes"]}
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.check_hostname = False
        self.tls.load_verify_locations(self.folder / listed["service_certificate"])
        self.tls.load_cert_chain(*(self.folder / listed["identity"][part] for part in ("certificate", "key")))

    def run(self, *arguments: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        command = [self.sandbox.synod, *arguments]
        return subprocess.run(
            command, env=self.environment, capture_output=True, text=True, check=check, timeout=WAIT_SECONDS_MAX
        )

    def member(self, number: int) -> str:
        return f"--identity={self.folder}/members/member-{number}"

    def propose_lease(self, seconds: int) -> str:
        """Returns the ID of the proposal."""
        file = self.folder / "lease.toml"
        file.write_text(f"[[action]]\naction = 'set_lease'\nseconds = {seconds}\n")
        submitted = self.run("proposal", "submit", str(file), "--json", self.member(1))
        return str(json.loads(submitted.stdout)["proposal"])

    def accept(self, proposal: str, member: int) -> None:
        self.run("ballot", "submit", proposal, "accept", self.member(member))

    def nodes(self) -> list[dict[str, Any]]:
        """The status of each node, the leader first. Waits until all nodes take part."""
        deadline = time.monotonic() + WAIT_SECONDS_MAX
        while time.monotonic() < deadline:
            nodes = json.loads(self.run("node", "status", "--json", check=False).stdout)["nodes"]
            if sorted(str(node["role"]) for node in nodes) == ["follower", "follower", "leader"]:
                return sorted(nodes, key=lambda node: node["role"] != "leader")
            time.sleep(0.05)
        raise SystemExit("the nodes have not agreed on a leader")

    def connect(self, node: int) -> http.client.HTTPSConnection:
        connection = http.client.HTTPSConnection(
            "127.0.0.1", self.ports[node], context=self.tls, timeout=WAIT_SECONDS_MAX
        )
        connection.connect()
        return connection

    def write_anywhere(self) -> None:
        """Tries the nodes in turn until one acknowledges a write."""
        deadline = time.monotonic() + WAIT_SECONDS_MAX
        for node in itertools.cycle(self.ports):
            with suppress(OSError, http.client.HTTPException), closing(self.connect(node)) as connection:
                if send(connection, "PUT", b"after a kill") == 200:
                    return
            if time.monotonic() > deadline:
                raise SystemExit("no node acknowledges a write")
            time.sleep(0.02)

    def start_load(self, stack: ExitStack, *options: str) -> None:
        """Writes messages until `stack` closes."""
        command = [self.sandbox.synod, "bench", "log", "--duration", "3600", *options]
        load = subprocess.Popen(command, env=self.environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        stack.enter_context(load)
        stack.callback(load.kill)


def send(connection: http.client.HTTPSConnection, method: str, message: bytes | None = None) -> int:
    """Writes or reads one message of the log, and returns the status."""
    connection.request(method, "/app/log/1", message)
    response = connection.getresponse()
    response.read()
    return response.status


class Stopwatch:
    def __init__(self) -> None:
        self.started = time.monotonic()

    def seconds(self) -> float:
        return time.monotonic() - self.started


def kills(network: Network, victims: str, count: int, rounds: int) -> Iterator[Figure]:
    """The longest time from a kill of `count` nodes, the leader among them, to the next acknowledged write.

    The load is light, because a node that starts again first verifies the blocks in its ledger.
    """
    gaps = []
    with ExitStack() as stack:
        network.start_load(stack, "--connections", "6", "--rate", "100")
        for _ in range(rounds):
            time.sleep(STEADY_SECONDS)
            for node in network.nodes()[:count]:
                os.kill(node["pid"], signal.SIGKILL)
            stopwatch = Stopwatch()
            network.write_anywhere()
            gaps.append(stopwatch.seconds())
    yield Figure(f"first write after a kill of {victims}", max(gaps), 2)


def idle_connections(network: Network) -> Iterator[Figure]:
    """The slowest write and read at a node while a thousand connections to it open and stay idle."""
    times = []
    with ExitStack() as stack:
        client = stack.enter_context(closing(network.connect(1)))
        for number in range(1000):
            if number < 800:
                stack.enter_context(socket.create_connection(("127.0.0.1", network.ports[1])))
            else:
                idle = stack.enter_context(closing(network.connect(1)))
                if number >= 950:
                    idle.send(b"PUT /app/log/1 HTTP/1.1\r\nhost: a\r\ncontent-length: 100\r\n\r\nhalf")
            stopwatch = Stopwatch()
            if (send(client, "PUT", b"served"), send(client, "GET")) != (200, 200):
                raise SystemExit(f"the node refuses a client beside {number + 1} idle connections")
            times.append(stopwatch.seconds())
    yield Figure("write and read beside idle connections", max(times), 2)


def governance(network: Network) -> Iterator[Figure]:
    """The median times of a proposal and of a vote, while applications send more requests than a node accepts."""

    def measure(rounds: int) -> dict[str, float]:
        proposals = []
        votes = []
        for _ in range(rounds):
            stopwatch = Stopwatch()
            proposal = network.propose_lease(3600)
            proposals.append(stopwatch.seconds())
            stopwatch = Stopwatch()
            network.accept(proposal, member=1)
            votes.append(stopwatch.seconds())
        return {"proposal": statistics.median(proposals), "vote": statistics.median(votes)}

    idle = measure(3)
    with ExitStack() as stack:
        network.start_load(stack, "--connections", "12", "--depth", "4000")
        time.sleep(2)  # The queues fill.
        loaded = measure(12)
    for command, seconds in loaded.items():
        # The command shares the cores with the load, so a slow machine needs more than a second without any queue.
        yield Figure(f"{command} under application load", seconds, max(1, 10 * idle[command]))


def pipelining(network: Network) -> Iterator[Figure]:
    """The time of a write among a thousand in flight, and that of a transaction in each workload."""

    def milliseconds(workload: str, depth: int) -> float:
        rate: float = network.sandbox.bench(workload, "--duration", "1", "--depth", str(depth))["per_s"]
        return 1000 / rate

    yield Figure("pipelined write", milliseconds("log", 1000), milliseconds("log", 1) / 5, "ms")
    for workload in ("log", "transfer", "erc20", "history"):
        yield Figure(f"transaction of the workload {workload}", milliseconds(workload, 50), 20, "ms")


def hanging_node(network: Network) -> Iterator[Figure]:
    """The slowest command while the first node of the network file accepts connections and never responds."""
    commands = [
        ("log", "put", "--key", "1", "--message", "x"),
        ("log", "get", "--key", "1"),
        ("proposal", "list", network.member(1)),
        ("constitution", "show"),
        ("node", "service"),
        ("node", "status"),
    ]
    pid = next(node["pid"] for node in network.nodes() if node["id"] == 1)
    times = []
    with ExitStack() as stack:
        os.kill(pid, signal.SIGSTOP)
        stack.callback(os.kill, pid, signal.SIGCONT)
        time.sleep(2)  # The others elect a leader.
        for command in commands:
            stopwatch = Stopwatch()
            # The status of a network with a silent node is an error.
            network.run(*command, check=command != ("node", "status"))
            times.append(stopwatch.seconds())
    yield Figure("command while a node hangs", max(times), 5)


def leases(network: Network) -> Iterator[Figure]:
    """A lease of 12 seconds leaves each node 3 seconds to restart and to renew it."""
    proposal = network.propose_lease(12)
    for member in (1, 2):
        network.accept(proposal, member)
    # The first challenge comes after 9 seconds, and the next one after the renewal.
    time.sleep(17)
    audit = network.run("ledger", "audit", f"{network.folder}/node-1", f"--key={network.folder}/auditor/admin.key")
    yield Figure("nodes that have not renewed a short lease", 3 - audit.stdout.count("renewed its lease"), 0, "")


SCENARIOS: list[Callable[[Network], Iterator[Figure]]] = [
    partial(kills, victims="the leader", count=1, rounds=10),
    partial(kills, victims="a majority", count=2, rounds=2),
    partial(kills, victims="all nodes", count=3, rounds=2),
    idle_connections,
    governance,
    pipelining,
    hanging_node,
    leases,
]


def main(program: str) -> None:
    # The usual soft limit of 1,024 open files leaves too few beside the idle connections.
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    missed = []
    for scenario in SCENARIOS:
        with Sandbox(program) as sandbox:
            for figure in scenario(Network(sandbox)):
                result = f"{figure.value:7.3f} {figure.unit:2}  at most {figure.limit:.3g}"
                print(f"{figure.name:42} {result}", flush=True)
                if figure.value > figure.limit:
                    missed.append(figure.name)
    if missed:
        sys.exit(f"error: above the threshold: {'; '.join(missed)}")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(sys.argv[1])
