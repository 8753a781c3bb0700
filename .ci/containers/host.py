"""Runs the commands of containers as processes on loopback, with directories for their volumes."""

import json
import re
import socket
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
WAIT_SECONDS_MAX = 90

Process = subprocess.Popen[bytes]


@dataclass
class Container:
    name: str
    argv: list[str]
    # The directory for each mount point.
    mounts: dict[str, Path] = field(default_factory=dict)
    env: dict[str, str] = field(default_factory=dict)

    def on_host(self, word: str) -> str:
        """Replaces a path in the container, alone or as the value of an option, by that of its volume."""
        match = re.fullmatch(r"(--[a-z-]+=)?(/.*)", word)
        if not match:
            return word
        path = Path(match[2])
        for point, volume in self.mounts.items():
            if path.is_relative_to(point):
                return f"{match[1] or ''}{volume / path.relative_to(point)}"
        raise AssertionError(f"{self.name} uses {path}, which is in none of its volumes")


class Host:
    """Owns a temporary directory, and the processes that it has started."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.logs: dict[Process, Path] = {}
        self.reservations: list[socket.socket] = []
        # The user and the fsGroup of all containers. Only root can set it.
        self.assigned_id: int | None = None

    def as_user(self) -> list[str]:
        """The words before a container's command. As in OpenShift, an assigned user has the primary group 0."""
        if self.assigned_id is None:
            return []
        return ["setpriv", f"--reuid={self.assigned_id}", "--regid=0", f"--groups={self.assigned_id}", "--no-new-privs"]

    def directory(self, name: str) -> Path:
        (self.root / name).mkdir(parents=True, exist_ok=True)
        return self.root / name

    def free_port(self) -> int:
        """A port that Linux gives to no other program, because a socket stays bound to it.

        That socket never listens, so a server with SO_REUSEADDR can use the port, also after a restart.
        """
        reservation = socket.socket()
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        self.reservations.append(reservation)
        return int(reservation.getsockname()[1])

    def spawn(self, name: str, argv: Sequence[str], cwd: Path, env: Mapping[str, str] | None = None) -> Process:
        log = self.directory("logs") / f"{len(self.logs)}-{name}"
        with log.open("wb") as file:
            process = subprocess.Popen(argv, cwd=cwd, env=env, stdin=subprocess.DEVNULL, stdout=file, stderr=file)
        self.logs[process] = log
        return process

    def start(self, container: Container) -> Process:
        argv = [*self.as_user(), container.argv[0], *map(container.on_host, container.argv[1:])]
        env = {name: container.on_host(value) for name, value in container.env.items()}
        # The working directory of the image.
        return self.spawn(container.name, argv, container.mounts.get("/data", self.directory("empty")), env)

    def log(self, process: Process) -> str:
        return self.logs[process].read_text(errors="replace")


@contextmanager
def temporary_host() -> Iterator[Host]:
    """Ends all processes afterwards. After a failure, it prints the ends of their logs."""
    with tempfile.TemporaryDirectory() as root:
        host = Host(Path(root))
        try:
            yield host
        except Exception:
            for process, log in host.logs.items():
                lines = [line[:300] for line in host.log(process).splitlines()[-8:]]
                print(f"==> {log.name}, status {process.poll()}", *lines, sep="\n", file=sys.stderr)
            raise
        finally:
            for process in reversed(host.logs):
                process.terminate()
                try:
                    process.wait(10)
                except subprocess.TimeoutExpired:
                    process.kill()
                    process.wait()


def stop(process: Process) -> int:
    process.terminate()
    return process.wait(WAIT_SECONDS_MAX)


def output(*argv: str | Path, cwd: Path | None = None, stdin: str = "") -> str:
    """The standard output of a command that must succeed."""
    result = subprocess.run(argv, cwd=cwd, input=stdin, capture_output=True, text=True, timeout=WAIT_SECONDS_MAX)
    assert result.returncode == 0, f"{argv} failed:\n{result.stdout}{result.stderr}"
    return result.stdout


def refusal(*argv: str | Path, stdin: str = "") -> str:
    """The standard error of a command that must fail."""
    result = subprocess.run(argv, input=stdin, capture_output=True, text=True, timeout=WAIT_SECONDS_MAX)
    assert result.returncode != 0, f"{argv} succeeded"
    return result.stderr


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while not condition():
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.1)


def request(
    url: str, put: object = None, headers: Mapping[str, str] | None = None, tls: ssl.SSLContext | None = None
) -> tuple[int, str]:
    """The status and body, or status 0 without a response. Like a kubelet, it verifies no certificate by default."""
    if tls is None:
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname = False
        tls.verify_mode = ssl.CERT_NONE
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
    body, method = (None, "GET") if put is None else (json.dumps(put).encode(), "PUT")
    try:
        with opener.open(urllib.request.Request(url, body, dict(headers or {}), method=method), timeout=30) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError as error:
        return 0, str(error)


def call(url: str, put: object = None, headers: Mapping[str, str] | None = None) -> Any:
    """The JSON of a request that must succeed."""
    status, body = request(url, put, headers)
    assert status == 200, f"{url} returned {status}: {body}"
    return json.loads(body)
