"""Checks that the test which a fault names passes without the fault, and fails with it."""

import os
import subprocess
from pathlib import Path

import planting
from catalogue import Fault

# The exit status of `test.sh` after a failed test. Any other error, such as an unknown name, shows nothing.
TEST_FAILED = 1

# Builds the tests, and prints the variables with which they run.
BUILD = "set -e; source tests/tools/build.sh; build_tests; export tests; env -0"


class Tests:
    """The built tests of a copy with planted faults."""

    def __init__(self, copy: Path, logs: Path) -> None:
        self.copy = copy
        self.logs = logs
        variables = subprocess.run(["bash", "-c", BUILD], cwd=copy, check=True, stdout=subprocess.PIPE).stdout
        self.environment = dict(os.fsdecode(line).split("=", 1) for line in variables.split(b"\0") if line)

    def miss(self, fault: Fault) -> str | None:
        """Why the fault's test does not show it, or None if it does."""
        assert fault.test is not None, "seeds look for the other faults"
        log = self.logs / f"{fault.name}.log"
        if self.run(fault.test, "", log) != 0:
            return f"{fault.test} does not pass without the fault; see {log}"
        with planting.planted_for_a_while(fault, self.copy):
            status = self.run(fault.test, fault.name, log)
        if status == TEST_FAILED:
            return None
        return f"{fault.test} passes" if status == 0 else f"{fault.test} has not run; see {log}"

    def run(self, test: str, fault: str, log: Path) -> int:
        # `test.sh` would build again what a fault in a manifest or a source file has just changed.
        folder = self.environment["tests"]
        command = [f"{folder}/release/synod-runner", "--build", f"{folder}/build.json", "--times", os.devnull]
        command += ["--plan", "crates/testing/plan.txt", "--all", test]
        environment = self.environment | {planting.VARIABLE: fault}
        with log.open("w") as output:
            return subprocess.run(command, cwd=self.copy, env=environment, stdout=output, stderr=output).returncode
