"""A sandbox whose nodes the script runs itself, so that it can restart each one and read its CPU time."""

import http.client
import json
import os
import pathlib
import re
import ssl
import subprocess
import sys
import tempfile
import time
import tomllib
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from sandbox import processes_of

WAIT_SECONDS_MAX = 1_800


@dataclass(frozen=True)
class Finished:
    output: str
    cpu_seconds: float
    peak_mb: float


def run(*arguments: object) -> Finished:
    """Runs `synod` to its end."""
    command = ["synod", *map(str, arguments)]
    with tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as errors:
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=errors) as process:
            _, status, usage = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
        output.seek(0)
        errors.seek(0)
        if process.returncode != 0:
            sys.exit(f"error: {' '.join(command)} has failed\n{errors.read()}")
        return Finished(output.read(), usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024)


def wait_until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"error: waited in vain until {what}")
        time.sleep(0.05)


class Node:
    def __init__(self, folder: pathlib.Path, tls: ssl.SSLContext) -> None:
        self.folder = folder
        self.tls = tls
        self.process: subprocess.Popen[bytes] | None = None
        self.connection: http.client.HTTPSConnection | None = None

    def configure(self, settings: str) -> None:
        """Puts these lines at the beginning of node.toml, in place of those with the same keys."""
        file, keys = self.folder / "node.toml", tuple(f"{key} =" for key in tomllib.loads(settings))
        kept = [line for line in file.read_text().splitlines() if not line.startswith(keys)]
        file.write_text("\n".join([settings, *kept, ""]))

    def start(self) -> None:
        with (self.folder / "log").open("w") as log:
            command = ["synod", "node", "run", "--dir", str(self.folder)]
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def stop(self) -> None:
        if self.process:
            self.process.terminate()
            self.process.wait()
        self.process = self.connection = None

    def wait_for_log(self, pattern: str) -> re.Match[str]:
        def find() -> re.Match[str] | None:
            if not self.process or self.process.poll() is not None:
                sys.exit(f"error: a node has ended\nhint: read {self.folder}/log")
            return re.search(pattern, (self.folder / "log").read_text())

        wait_until(f"{self.folder.name} logs `{pattern}`", find)
        found = find()
        assert found
        return found

    def wait_until_serving(self) -> None:
        self.wait_for_log("the node is running")
        wait_until(f"{self.folder.name} serves", lambda: self.rpc("eth_blockNumber"))

    def cpu_seconds(self) -> float:
        """The CPU time of the node and its worker. The clocks are those of clock_getcpuclockid(3) on Linux."""
        assert self.process
        return sum(time.clock_gettime(~pid << 3 | 2) for pid in processes_of(self.process.pid))

    def bytes_read(self) -> int:
        """What the node's own process has read from files and pipes."""
        assert self.process
        counters = pathlib.Path(f"/proc/{self.process.pid}/io").read_text()
        return int(counters.split("rchar:")[1].split()[0])

    def request(self, method: str, path: str, body: bytes | None = None) -> bytes | None:
        """The body of a successful response."""
        if not self.connection:
            address = tomllib.loads((self.folder / "node.toml").read_text())["client_address"]
            self.connection = http.client.HTTPSConnection(address, context=self.tls, timeout=60)
        try:
            self.connection.request(method, path, body)
            response = self.connection.getresponse()
            content = response.read()
        except (OSError, http.client.HTTPException):
            self.connection = None
            return None
        return content if response.status == http.HTTPStatus.OK else None

    def rpc(self, method: str, *parameters: object) -> Any:
        """The result of a call; `None` after any error."""
        call = {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}
        return json.loads(self.request("POST", "/app/evm/main", json.dumps(call).encode()) or "{}").get("result")

    def files(self, pattern: str) -> list[pathlib.Path]:
        return sorted((self.folder / "ledger").glob(pattern))


class Network:
    def __init__(self, folder: pathlib.Path, *options: str) -> None:
        run("sandbox", "--dir", folder, "--rpc-port", 0, *options, "--exec", "true")
        self.folder = folder
        self.file = folder / "network.json"
        self.members = sorted(file.with_suffix("") for file in folder.glob("members/member-*.crt"))
        self.tls = ssl.create_default_context(cafile=folder / "service.crt")
        self.tls.load_cert_chain(f"{self.members[0]}.crt", f"{self.members[0]}.key")
        self.nodes = [Node(path, self.tls) for path in sorted(folder.glob("node-*")) if path.is_dir()]

    def start(self) -> None:
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_until_serving()

    def stop(self) -> None:
        for node in self.nodes:
            node.stop()

    def accept(self, proposal: str) -> None:
        """Submits this proposal, in TOML, and lets a majority of the members accept it."""
        file = self.folder / "proposal.toml"
        file.write_text(proposal)
        options = ["--nodes", self.file, "--identity"]
        number = json.loads(run("proposal", "submit", file, "--json", *options, self.members[0]).output)["proposal"]
        for member in self.members[: len(self.members) // 2 + 1]:
            run("ballot", "submit", number, "accept", *options, member)

    def decide(self, action: str) -> None:
        self.accept(f"[[action]]\n{action}\n")
