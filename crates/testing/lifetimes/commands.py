"""Runs the commands of `synod` in the folder of a lifetime, and keeps a journal of them."""

import json
import os
import shlex
import subprocess
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from claims import WAIT_SECONDS_MAX, Violation


class CommandFailed(Violation):
    """A violation, unless the caller finds a true reason in `stderr`."""

    def __init__(self, command: list[str], stderr: str) -> None:
        super().__init__("the commands of the manual succeed", f"{shlex.join(command)}\n{stderr.strip()}")
        self.stderr = stderr


class Commands:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.environment = {**os.environ, "SYNOD_NODES": str(folder / "net/network.json"), "NO_COLOR": "1"}
        self.environment.pop("SYNOD_IDENTITY", None)

    def run(self, *arguments: object) -> str:
        """Returns the output of a command that must succeed."""
        command = ["synod", *map(str, arguments)]
        self.note(f"$ {shlex.join(command)}")
        finished = subprocess.run(
            command,
            cwd=self.folder,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=WAIT_SECONDS_MAX,
        )
        if finished.stderr:
            self.note(finished.stderr.strip())
        if finished.returncode != 0:
            raise CommandFailed(command, finished.stderr)
        return finished.stdout

    def json(self, *arguments: object) -> Any:
        return json.loads(self.run(*arguments, "--json"))

    def note(self, text: str) -> None:
        """Adds to the journal. Its times are in UTC, like those in the logs of the nodes."""
        with (self.folder / "journal.log").open("a") as journal:
            print(f"{datetime.now(UTC):%H:%M:%S.%f} {text}", file=journal)
