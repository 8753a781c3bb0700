"""The counts that need a running network."""

import contextlib
import http.client
import json
import pathlib
import ssl
import sys
from subprocess import PIPE, Popen

from instructions import Counts
from members import Json, synod
from sandbox import OPTIONS, WORKLOADS, Sandbox, processes_of
from threads import counters

LONE_WRITES = 1_000
SYSTEM_CALL = "raw_syscalls:sys_enter"


def connect(network: Sandbox, node: Json) -> contextlib.closing[http.client.HTTPSConnection]:
    path = pathlib.Path(network.nodes)
    file = json.loads(path.read_text())
    tls = ssl.create_default_context(cafile=path.parent / file["service_certificate"])
    tls.load_cert_chain(path.parent / file["identity"]["certificate"], path.parent / file["identity"]["key"])
    url = next(listed["url"] for listed in file["nodes"] if listed["id"] == node["id"])
    connection = http.client.HTTPSConnection(url.removeprefix("https://"), context=tls)
    connection.connect()
    return contextlib.closing(connection)


def exchange(connection: http.client.HTTPSConnection, method: str, path: str, body: str = "") -> str:
    """Sends the head and the body in one TLS record, which `request` would not. Returns the body of the response."""
    connection.send(f"{method} {path} HTTP/1.1\r\nhost: synod\r\ncontent-length: {len(body)}\r\n\r\n{body}".encode())
    response = http.client.HTTPResponse(connection.sock)
    response.begin()
    text = response.read().decode()
    if response.status != http.HTTPStatus.OK:
        sys.exit(f"error: {method} {path}: {response.status} {text}")
    return text


def lone_write(network: Sandbox) -> Counts:
    """The wake-ups and system calls of all nodes and their workers. `synod bench` would add reads on all nodes."""
    nodes = synod(network, "node", "status")["nodes"]
    leader = next(node for node in nodes if node["role"] == "leader")
    processes = ",".join(str(pid) for node in nodes for pid in processes_of(node["pid"]))
    # perf counts from the shell's first line until the end of its input.
    command = ["perf", "stat", "--field-separator", ",", "--event", SYSTEM_CALL, "--pid", processes]
    command += ["--", "sh", "-c", "echo counting; cat"]
    with (
        connect(network, leader) as connection,
        Popen(command, stdin=PIPE, stdout=PIPE, stderr=PIPE, text=True) as perf,
    ):
        if not perf.stdout or not perf.stdout.readline():
            sys.exit(f"error: cannot count system calls\n{perf.communicate()[1]}")
        before = wake_ups(nodes)
        for key in range(LONE_WRITES):
            exchange(connection, "PUT", f"/app/log/{key}", "m" * 100)
        woken = wake_ups(nodes) - before
        _, report = perf.communicate()
    calls = next(int(line.split(",")[0]) for line in report.splitlines() if f",{SYSTEM_CALL}," in line)
    return {"wake-ups": woken / LONE_WRITES, "system calls": calls / LONE_WRITES}


def wake_ups(nodes: list[Json]) -> float:
    _, waits = counters(nodes)
    return sum(count * (1 if role == "leader" else len(nodes) - 1) for (role, _), count in waits.items())


def serial_times(network: Sandbox, workload: str) -> Counts:
    """The CPU time for a transaction in µs, of the leader's threads that all transactions pass in order."""
    nodes = synod(network, "node", "status")["nodes"]
    before, _ = counters(nodes)
    transactions = synod(network, "bench", *WORKLOADS[workload])["transactions"]
    after, _ = counters(nodes)
    threads = [name for name in ("synod-worker", "manager", "sealing", "indexer") if ("leader", name) in after]
    return {name: (after["leader", name] - before["leader", name]) / transactions for name in threads}


def requests_for_a_verification(program: str) -> int:
    """On the node that verifies most."""
    with Sandbox(program, *OPTIONS["signed"]) as network:
        requests: int = synod(network, "bench", *WORKLOADS["signed"])["transactions"]
        nodes = synod(network, "node", "status")["nodes"]
        return requests // max(counter(network, node, "synod_request_signatures_verified_total") for node in nodes)


def counter(network: Sandbox, node: Json, name: str) -> int:
    with connect(network, node) as connection:
        for line in exchange(connection, "GET", "/node/metrics").splitlines():
            if line.startswith(f"{name} "):
                return int(line.split()[1])
    sys.exit(f"error: {network.synod} has no metric {name}")
