"""The gateway of the first organisation, with its console."""

import contextlib
import http.client
import json
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from client import json_rpc
from network import Network, wait_for


@dataclass(frozen=True)
class TimedResponse:
    """If no response arrives, `status` is 0, and `text` has the error."""

    status: int
    text: str
    seconds: float


@dataclass(frozen=True)
class Gateway:
    address: str
    console_path: str
    log_file: Path

    def request(self, method: str, path: str, body: str | None = None) -> TimedResponse:
        started = time.monotonic()
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=30)) as connection:
            # The gateway may refuse a request before its body is sent.
            with contextlib.suppress(ConnectionError):
                connection.request(method, path, body, {"content-type": "application/json"})
            try:
                response = connection.getresponse()
                return TimedResponse(response.status, response.read().decode(), time.monotonic() - started)
            except (OSError, http.client.HTTPException) as error:
                return TimedResponse(0, repr(error), time.monotonic() - started)

    def post(self, body: str) -> TimedResponse:
        return self.request("POST", "/", body)

    def result(self, method: str) -> Any:
        """The result of a JSON-RPC method without parameters, or None after an error."""
        return json.loads(self.post(json_rpc(method)).text).get("result")


@contextlib.contextmanager
def run_gateway(network: Network) -> Iterator[Gateway]:
    urls_file = network.folder / "gateway.json"
    log_file = network.folder / "gateway.log"
    command = ["synod", "gateway", "--json", "--identity", "org-1", "--console", "--rpc-port", "0"]
    with urls_file.open("w") as urls, log_file.open("w") as log:
        process = subprocess.Popen(command, cwd=network.folder, env=network.environment(), stdout=urls, stderr=log)
    try:
        if wait_for(lambda: urls_file.read_text().endswith("}\n"), 20) is None:
            raise RuntimeError(f"the gateway did not start: {log_file.read_text()}")
        console = urlsplit(json.loads(urls_file.read_text())["console_url"])
        yield Gateway(console.netloc, console.path, log_file)
    finally:
        process.kill()
        process.wait()
