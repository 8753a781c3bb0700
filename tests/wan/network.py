"""Starts, stops and observes the nodes of a network. `founding.py` creates it."""

import functools
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from client import Client
from links import Link, Links, both_ways
from relay import Pair


@dataclass(frozen=True)
class Benchmark:
    """The results of `synod bench`. The times are those until a quorum has committed."""

    transactions: int
    errors: int
    per_second: float
    p50_ms: float | None
    max_ms: float | None
    stderr: str


class Network:
    """Nodes are numbered from 1. Each has its own folder, as if it ran on its organisation's machine."""

    def __init__(self, folder: Path, links: Links, *, relayed: bool) -> None:
        self.folder = folder
        self.links = links
        self.relayed = relayed
        self.id = ""
        self.start_seconds = 0.0
        self.nodes: list[int] = []
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.client_ports: dict[int, int] = {}
        self.peer_ports: dict[int, int] = {}
        self.reservations: list[socket.socket] = []

    def add_node(self) -> int:
        """Returns the number of the next node, and reserves its ports."""
        node = len(self.nodes) + 1
        self.nodes.append(node)
        self.client_ports[node] = self.reserve_port()
        self.peer_ports[node] = self.reserve_port()
        return node

    def reserve_port(self) -> int:
        # Linux never chooses a bound port for another socket, but lets a listener share it with a socket that does
        # not listen. So a node finds its ports free after each restart.
        reservation = socket.socket()
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        self.reservations.append(reservation)
        return int(reservation.getsockname()[1])

    def start(self, node: int) -> None:
        with self.log_file(node).open("a") as log:
            command = ["synod", "node", "run", "--dir", str(self.home(node))]
            self.processes[node] = subprocess.Popen(command, stdout=log, stderr=log)

    def stop(self, node: int, how: signal.Signals = signal.SIGTERM) -> None:
        self.processes[node].send_signal(how)
        self.processes[node].wait(30)
        del self.processes[node]

    def kill(self, *nodes: int) -> None:
        for node in nodes:
            self.stop(node, signal.SIGKILL)

    def close(self) -> None:
        self.kill(*self.processes)
        for reservation in self.reservations:
            reservation.close()

    def ended(self) -> dict[int, int]:
        """The exit status of each node that has ended by itself."""
        return {node: process.returncode for node, process in self.processes.items() if process.poll() is not None}

    def others(self, *nodes: int) -> list[int]:
        return [node for node in self.nodes if node not in nodes]

    def all_pairs(self) -> list[Pair]:
        return both_ways(self.nodes, self.nodes)

    def shape(self, link: Link) -> None:
        """Applies `link` to all pairs of nodes."""
        self.links.shape(self.all_pairs(), link)

    def home(self, node: int) -> Path:
        return self.folder / f"machine-{node}/node"

    def log_file(self, node: int) -> Path:
        return self.folder / f"node-{node}.log"

    def environment(self) -> dict[str, str]:
        return {**os.environ, "SYNOD_NODES": str(self.folder / "net/network.json")}

    def try_synod(self, *arguments: object) -> subprocess.CompletedProcess[str]:
        """Runs `synod` in the network's folder."""
        command = ["synod", *map(str, arguments)]
        return subprocess.run(
            command, cwd=self.folder, env=self.environment(), capture_output=True, text=True, timeout=180
        )

    def synod(self, *arguments: object) -> str:
        """Returns the output of a command that must succeed."""
        finished = self.try_synod(*arguments)
        if finished.returncode != 0:
            raise RuntimeError(f"synod {' '.join(map(str, arguments[:2]))}: {finished.stderr}")
        return finished.stdout

    def bench(self, arguments: str) -> Benchmark:
        """Runs `synod bench`. A run without results counts as one error."""
        finished = self.try_synod("bench", *arguments.split(), "--json")
        stderr = finished.stderr.strip()
        try:
            results = json.loads(finished.stdout)
        except ValueError:
            return Benchmark(transactions=0, errors=1, per_second=0, p50_ms=None, max_ms=None, stderr=stderr)
        return Benchmark(
            transactions=results["transactions"],
            errors=results["errors"],
            per_second=results["committed_per_s"],
            p50_ms=results["quorum_commit_ms"]["p50"],
            max_ms=results["quorum_commit_ms"]["max"],
            stderr=stderr,
        )

    @functools.cached_property
    def tls(self) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=self.folder / "net/service.crt")
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.load_cert_chain(self.folder / "desk.crt", self.folder / "desk.key")
        return context

    def client(self, node: int, timeout: float = 15) -> Client:
        return Client(self.client_ports[node], self.tls, timeout)

    def status(self, node: int) -> dict[str, Any]:
        """The node's status, which is empty if the node does not respond."""
        client = self.client(node, timeout=3)
        response = client.request("GET", "/node/status")
        client.close()
        return response.json() if response.is_ok() else {}

    def view(self) -> int:
        """The highest view of any node. Each election raises it."""
        return max(int(self.status(node).get("view", 0)) for node in self.processes)

    def leader(self) -> int:
        """Waits for a leader, and returns that of the highest view."""
        for _ in range(300):
            leaders = [status for status in map(self.status, self.processes) if status.get("role") == "leader"]
            if leaders:
                return int(max(leaders, key=lambda status: status["view"])["id"])
            time.sleep(0.1)
        raise RuntimeError("the network has no leader")

    def committed(self, node: int) -> int:
        """The sequence number of the node's last committed transaction."""
        _view, seqno = self.status(node).get("committed", "0.0").split(".")
        return int(seqno)

    def settle(self, seconds_max: float = 90) -> float | None:
        """Waits until all running nodes follow one leader and have committed everything. Returns like `wait_for`."""
        return wait_for(self.is_settled, seconds_max, pause=0.2)

    def is_settled(self) -> bool:
        statuses = [self.status(node) for node in self.processes]
        for status in statuses:
            if status.get("role") not in ("leader", "follower") or not status["leader"]:
                return False
            if status["last"] != status["committed"]:
                return False
        return len({(status["leader"], status["view"], status["committed"]) for status in statuses}) == 1

    def ledger_bytes(self, node: int) -> int:
        """The size of the node's ledger, without the zeros that it writes ahead."""
        chunks = (self.home(node) / "ledger").glob("ledger_*.chunk")
        return sum(len(chunk.read_bytes().rstrip(b"\0")) for chunk in chunks)

    def resident_mib(self, node: int) -> int:
        status = Path(f"/proc/{self.processes[node].pid}/status").read_text()
        return int(re.findall(r"VmRSS:\s*(\d+) kB", status)[0]) // 1024

    def cpu_seconds(self, node: int) -> float:
        fields_after_name = Path(f"/proc/{self.processes[node].pid}/stat").read_text().rpartition(")")[2].split()
        user_ticks, system_ticks = map(int, fields_after_name[11:13])
        return (user_ticks + system_ticks) / os.sysconf("SC_CLK_TCK")


def wait_for(condition: Callable[[], object], seconds_max: float, pause: float = 0.05) -> float | None:
    """Returns the seconds until `condition` holds, or None if it does not within `seconds_max`."""
    started = time.monotonic()
    while time.monotonic() - started < seconds_max:
        if condition():
            return time.monotonic() - started
        time.sleep(pause)
    return None
