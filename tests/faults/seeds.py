"""Counts the seeds that reach each guard, and searches among them for one that fails without the guard."""

import os
import subprocess
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import planting
from catalogue import COUNT, ROOT, Fault, FaultError

# The same file tells the tests and `.ci/nightly` how many seeds of each kind to run.
VOLUMES = ROOT / "crates/testing/sim/seeds.txt"

BUILD = ["cargo", "build", "--locked", "--release", "--package", "synod-sim", "--features", "remembered-signatures"]

# The exit status of `synod-sim` after a violated claim. A panic of a node counts as one.
VIOLATION = 1

# The longest lifetimes take about a minute.
SECONDS_MAX = 1_200


@dataclass(frozen=True)
class Seed:
    # The options of `synod-sim` that select its kind.
    options: tuple[str, ...]
    number: int

    def __str__(self) -> str:
        return " ".join([*self.options, "--seed", str(self.number)])


def planned() -> tuple[list[Seed], list[Seed]]:
    """The seeds of CI, and as many further ones as a nightly run has."""
    of_ci: list[Seed] = []
    of_nightly: list[Seed] = []
    for line in VOLUMES.read_text().splitlines():
        if not line or line.startswith("#"):
            continue
        _kind, ci_count, nightly_count, *options = line.split()
        of_ci += [Seed(tuple(options), number) for number in range(int(ci_count))]
        of_nightly += [Seed(tuple(options), number) for number in range(int(ci_count), int(nightly_count))]
    # Low numbers come first, so that a search tries all kinds early.
    return sorted(of_ci, key=lambda seed: seed.number), sorted(of_nightly, key=lambda seed: seed.number)


def build(copy: Path, target: Path) -> Path:
    subprocess.run([*BUILD, "--target-dir", target], cwd=copy, check=True)
    return target / "release/synod-sim"


class Simulator:
    """The simulator of a copy with planted faults."""

    def __init__(self, program: Path) -> None:
        self.program = program
        self.jobs = len(os.sched_getaffinity(0))

    def run(self, seed: Seed, fault: str) -> subprocess.CompletedProcess[str]:
        command = [str(self.program), "--no-shrink", *str(seed).split()]
        environment = os.environ | {planting.VARIABLE: fault}
        try:
            run = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=SECONDS_MAX)
        except subprocess.TimeoutExpired as cause:
            raise FaultError(f"synod-sim {seed} does not end with {planting.VARIABLE}={fault}") from cause
        if run.returncode not in (0, VIOLATION):
            raise FaultError(f"synod-sim {seed} ends with status {run.returncode}:\n{run.stderr}")
        return run

    def reaching(self, seeds: list[Seed]) -> dict[str, list[Seed]]:
        """For each fault, the seeds that reach its guard. In all other seeds, the fault would change nothing."""
        reaching = defaultdict(list)
        with ThreadPoolExecutor(self.jobs) as pool:
            for seed, run in zip(seeds, pool.map(lambda seed: self.run(seed, COUNT), seeds), strict=True):
                if run.returncode != 0:
                    pool.shutdown(cancel_futures=True)
                    raise FaultError(f"synod-sim {seed} fails without any fault:\n{run.stdout}{run.stderr}")
                lines = run.stderr.splitlines()
                names = {line.removeprefix(planting.REACHED) for line in lines if line.startswith(planting.REACHED)}
                for name in names:
                    reaching[name].append(seed)
        return reaching

    def first_failure(self, fault: Fault, seeds: list[Seed]) -> str | None:
        """The first of the seeds that fails with the fault, and the claim that it violates."""
        with ThreadPoolExecutor(self.jobs) as pool:
            for seed, run in zip(seeds, pool.map(lambda seed: self.run(seed, fault.name), seeds), strict=True):
                if run.returncode != 0:
                    pool.shutdown(cancel_futures=True)
                    control = self.run(seed, "")
                    if control.returncode != 0:
                        raise FaultError(f"synod-sim {seed} fails without any fault:\n{control.stdout}{control.stderr}")
                    first_line = (run.stdout + run.stderr).strip().partition("\n")[0]
                    return f"{seed}: {first_line}"
        return None
