"""Checks that the test which a fault names passes without the fault, and fails with it."""

import os
import re
import subprocess
from enum import Enum
from pathlib import Path

import planting
from catalogue import Fault

# The exit status of `test.sh` after a failed test. Any other error, such as an unknown name, shows nothing.
TEST_FAILED = 1

# Builds the tests, and prints the variables with which they run.
BUILD = "set -e; source tests/tools/build.sh; build_tests; export tests; env -0"


class Result(Enum):
    FOUND = "found"
    MISSED = "MISSED"
    # The test needs data that this machine lacks.
    SKIPPED = "skipped"


class Tests:
    """The built tests of a copy with planted faults."""

    def __init__(self, copy: Path, logs: Path) -> None:
        self.copy = copy
        self.logs = logs
        variables = subprocess.run(["bash", "-c", BUILD], cwd=copy, check=True, stdout=subprocess.PIPE).stdout
        self.environment = dict(os.fsdecode(line).split("=", 1) for line in variables.split(b"\0") if line)

    def search(self, fault: Fault) -> tuple[Result, str]:
        """Whether the fault's test finds it, and what shows that."""
        assert fault.test is not None, "seeds look for the other faults"
        log = self.logs / f"{fault.name}.log"
        skips = log.with_suffix(".skipped")
        skips.unlink(missing_ok=True)
        if self.run(fault.test, "", log) != 0:
            return Result.MISSED, f"{fault.test} does not pass without the fault; see {log}"
        if skips.exists() and skips.read_text():
            return Result.SKIPPED, skips.read_text().strip()
        with planting.planted_for_a_while(fault, self.copy):
            status = self.run(fault.test, fault.name, log)
        if status == 0:
            return Result.MISSED, f"{fault.test} passes"
        # A test that cannot start, or that the runner ends, has asserted nothing.
        failure = re.search(r"panicked at (.*)|test did not panic", log.read_text())
        if status != TEST_FAILED or failure is None:
            return Result.MISSED, f"{fault.test} has failed no assertion; see {log}"
        return Result.FOUND, f"{fault.test} {failure[0]}"

    def run(self, test: str, fault: str, log: Path) -> int:
        # `test.sh` would build again what a fault in a manifest or a source file has just changed.
        folder = self.environment["tests"]
        command = [f"{folder}/release/synod-runner", "--build", f"{folder}/build.json", "--times", os.devnull]
        command += ["--plan", "crates/testing/plan.txt", "--all", test]
        environment = self.environment | {planting.VARIABLE: fault, "SYNOD_SKIPPED": str(log.with_suffix(".skipped"))}
        with log.open("w") as output:
            return subprocess.run(command, cwd=self.copy, env=environment, stdout=output, stderr=output).returncode
