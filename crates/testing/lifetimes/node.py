"""One node: its process and its files. Each node has a folder of its own, as if it had its own machine."""

import json
import signal
import subprocess
import tomllib
from dataclasses import dataclass
from pathlib import Path

from claims import WAIT_SECONDS_MAX


@dataclass(eq=False, repr=False)
class Node:
    machine: Path
    slot: int
    owner: str
    is_voter: bool
    client_port: int
    peer_port: int
    process: subprocess.Popen[bytes] | None = None

    def __repr__(self) -> str:
        # A recovered network uses slots again, so only the machine's name is unique.
        return f"node {self.slot} on {self.machine.name}"

    @property
    def home(self) -> Path:
        return self.machine / "node"

    @property
    def ledger(self) -> Path:
        return self.home / "ledger"

    @property
    def log(self) -> Path:
        return self.machine / "node.log"

    @property
    def proposal(self) -> Path:
        """The output of `synod node init`."""
        return self.machine / "add-node.toml"

    @property
    def client_address(self) -> str:
        return f"127.0.0.1:{self.client_port}"

    @property
    def peer_address(self) -> str:
        return f"127.0.0.1:{self.peer_port}"

    def start(self) -> None:
        assert not self.is_running()
        with self.log.open("a") as log:
            command = ["synod", "node", "run", "--dir", str(self.home)]
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        if self.process:
            self.process.send_signal(how)
            self.process.wait(WAIT_SECONDS_MAX)

    def kill(self) -> None:
        self.stop(signal.SIGKILL)

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def last_words(self) -> str:
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-5:])

    def payload_file(self, payload: int) -> Path:
        return self.ledger / f"payloads/{payload}.sealed"

    def payloads(self) -> set[int]:
        return {int(file.stem) for file in self.ledger.glob("payloads/*.sealed")}

    def configure(self, changes: dict[str, str | int], peers: list["Node"]) -> None:
        """Changes settings in node.toml, and replaces its peers."""
        file = self.home / "node.toml"
        settings = tomllib.loads(file.read_text()) | changes
        lines = [f"{key} = {json.dumps(value)}\n" for key, value in settings.items() if key != "peers"]
        lines.append("[peers]\n")
        lines += [f'{peer.slot} = "{peer.peer_address}"\n' for peer in peers]
        # A running node may load the file at any time.
        draft = self.machine / "node.toml.new"
        draft.write_text("".join(lines))
        draft.replace(file)
