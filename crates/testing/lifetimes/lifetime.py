"""Plays one plan: founds its network, and checks the claims after each operation."""

import contextlib
import shutil
import sys
import tempfile
import time
import traceback
from collections import Counter
from pathlib import Path

from checks import check_ledgers, check_step
from claims import Violation, interrupted
from founding import found
from operations import OPERATIONS
from plan import Operation, Plan
from world import World

# The fewest operations that a drawn lifetime carries out. Its plan has spare ones before the closing operations.
OPERATIONS_MIN = 40
CLOSING_OPERATIONS = 2

# How many records are read after most operations, and after those that concern all readers. The last checks read all.
SAMPLE_SIZE = 4
LARGER_SAMPLE_SIZES = {"replace-actor-key": 40, "recover": 40}

# With this growth of the ledger in each step, nodes write a snapshot about every tenth step.
STEP_GROWTH_KIB = 64


class Lifetime:
    def __init__(self, plan: Plan, *, is_verbose: bool) -> None:
        self.plan = plan
        self.is_verbose = is_verbose
        # How often each kind of operation was carried out while each mode held.
        self.coverage: Counter[tuple[str, str]] = Counter()
        self.begun: list[Operation] = []
        self.stage = "the founding"
        self.failure: str | None = None
        self.kept: Path | None = None
        self.records = 0
        self.seconds = 0.0

    def play(self, *, keeps_folder: bool) -> None:
        """Runs to the end or to the first failure. A failure keeps the folder in any case."""
        started = time.monotonic()
        folder = Path(tempfile.mkdtemp(prefix=f"synod-lifetime-{self.plan.seed}-"))
        with contextlib.closing(World(folder, self.plan)) as world:
            try:
                self.live(world)
            except Violation as violation:
                self.failure = f"{violation}\n{world.monitor.summary()}"
            except Exception:
                self.failure = traceback.format_exc()
        self.records = len(world.application.records) + len(world.application.lost)
        self.seconds = time.monotonic() - started
        if keeps_folder or (self.failure and not interrupted.is_set()):
            self.kept = folder
        else:
            shutil.rmtree(folder)

    def live(self, world: World) -> None:
        found(world, self.plan)
        done = 0
        for number, operation in enumerate(self.plan.operations, start=1):
            if done + 1 == OPERATIONS_MIN and number + CLOSING_OPERATIONS <= len(self.plan.operations):
                continue
            self.begun.append(operation)
            self.stage = f"step {len(self.begun)}, {operation}"
            if self.step(world, operation):
                done += 1
        self.stage = "the last checks"
        check_step(world, sample_size=sys.maxsize)
        check_ledgers(world)

    def step(self, world: World, operation: Operation) -> bool:
        """Returns whether the operation was carried out."""
        started = time.monotonic()
        modes = world.consortium.modes()
        world.synod.note(f"== {self.stage}")
        world.grow_ledger(STEP_GROWTH_KIB)
        world.application.resume()
        is_done = OPERATIONS[operation.kind](world, operation)
        world.monitor.await_nodes()
        world.application.pause()
        if is_done:
            check_step(world, LARGER_SAMPLE_SIZES.get(operation.kind, SAMPLE_SIZE))
            self.coverage.update((operation.kind, mode) for mode in modes)
        world.client.close()
        if self.is_verbose:
            outcome = f"{'done' if is_done else 'skipped'} in {time.monotonic() - started:.1f} s"
            print(f"     seed {self.plan.seed}, {self.stage} ({', '.join(modes)}): {outcome}", flush=True)
        return is_done
