"""Prints the result of each lifetime, and the table of modes by operations."""

import shlex
import sys
import textwrap
from pathlib import Path

from consortium import MODES
from lifetime import Lifetime
from operations import OPERATIONS


def print_result(lifetime: Lifetime, plan_file: Path | None) -> None:
    seed = lifetime.plan.seed
    if lifetime.failure:
        print(f"FAIL seed {seed}, {lifetime.stage}")
        print(textwrap.indent(lifetime.failure.strip(), "     "))
        print(f"     replay: {replay_command(lifetime, plan_file)}")
    else:
        print(f"ok   seed {seed}: {len(lifetime.begun)} steps, {lifetime.records} records, {lifetime.seconds:.0f} s")
    if lifetime.kept:
        print(f"     kept {lifetime.kept}, with the commands in journal.log")
    sys.stdout.flush()


def print_coverage(lifetimes: list[Lifetime]) -> None:
    print("\n" + row("operation", list(MODES)))
    for kind in OPERATIONS:
        print(row(kind, [sum(lifetime.coverage[kind, mode] for lifetime in lifetimes) for mode in MODES]))


def row(heading: str, cells: list[object]) -> str:
    return f"{heading:24}" + "".join(f"{cell:>11}" for cell in cells)


def replay_command(lifetime: Lifetime, plan_file: Path | None) -> str:
    command = [sys.argv[0]]
    command += ["--plan", str(plan_file)] if plan_file else ["--seed", str(lifetime.plan.seed)]
    if lifetime.begun:
        command += ["--operations", ",".join(map(str, lifetime.begun))]
    return shlex.join(command)
