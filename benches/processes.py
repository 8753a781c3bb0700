"""Processes that run beside a measurement: their ports, their end and their memory."""

import json
import pathlib
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

from sandbox import Sandbox


@contextmanager
def running(command: list[str], **options: Any) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a command until the end of a `with` block. The options are those of `subprocess.Popen`."""
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.terminate()


@contextmanager
def gateway(network: Sandbox, *options: str) -> Iterator[tuple[int, dict[str, Any]]]:
    """Runs a further gateway, and yields its process ID and its URLs."""
    command = [network.synod, "gateway", "--json", "--rpc-port", "0", "--nodes", network.nodes, *options]
    with running(command, stdout=subprocess.PIPE) as process:
        assert process.stdout
        urls = process.stdout.readline()
        if not urls:
            raise SystemExit("error: the gateway did not start")
        yield process.pid, json.loads(urls)


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [listener.getsockname()[1] for listener in listeners]


def resident_mb(pid: int) -> float:
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(status.split("VmRSS:")[1].split()[0]) / 1024
