"""Counts the instructions and allocations of one ERC-20 transfer in a worker, with valgrind."""

import json
import pathlib
import re
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parent.parent

# The arguments of crates/adapters/evm/benches/executor.rs.
WORKERS: dict[str, list[str]] = {
    "leader": [],
    "leader with access rules": ["protected"],
    "follower": ["follower"],
}

# Callgrind ends a part of its profile at each of these events. The value says whose work that part contains.
# Without the wildcard, callgrind ignores the third option.
TRIGGERS: dict[str, str | None] = {
    "--dump-before=executor::on_the_executor": None,
    "--dump-after=executor::on_the_executor": "executor",
    "--dump-before=*::on_another_thread": "executor",
    "--dump-after=executor::on_another_thread": "other threads",
}

ALLOCATIONS = re.compile(r"^cfn=.*__rust_(?:alloc|alloc_zeroed|realloc)\ncalls=(\d+)", re.MULTILINE)
INSTRUCTIONS = re.compile(r"^totals: (\d+)", re.MULTILINE)

Counts = dict[str, float]


def build() -> str:
    """Returns the path of the benchmark's program."""
    command = "cargo build --locked --release --workspace --bench executor --message-format json-render-diagnostics"
    output = subprocess.run(command.split(), cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout
    messages = [json.loads(line) for line in output.splitlines()]
    return str(next(message["executable"] for message in messages if message.get("executable")))


def count(program: str, arguments: list[str]) -> dict[str, Counts]:
    """The counts of the executor, and of the other threads."""
    profiles = {threads: "" for threads in TRIGGERS.values() if threads}
    with tempfile.TemporaryDirectory() as folder:
        command = ["valgrind", "--quiet", "--tool=callgrind", "--compress-strings=no", *TRIGGERS]
        command += [f"--callgrind-out-file={folder}/part", program, *arguments]
        output = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
        parts = [path.read_text() for path in pathlib.Path(folder).iterdir()]
    for trigger, threads in TRIGGERS.items():
        triggered = [part for part in parts if f"Trigger: {trigger.replace('*', 'executor')}\n" in part]
        if not triggered:
            sys.exit(f"error: callgrind has ignored {trigger}\nhint: the program needs its symbols")
        if threads:
            profiles[threads] += "".join(triggered)
    return {threads: for_each_transfer(profile, int(output.split()[0])) for threads, profile in profiles.items()}


def for_each_transfer(profile: str, transfers: int) -> Counts:
    instructions = sum(map(int, INSTRUCTIONS.findall(profile)))
    allocations = sum(map(int, ALLOCATIONS.findall(profile)))
    if not instructions or not allocations:
        sys.exit("error: callgrind has written its profile in an unknown format")
    return {"instructions": round(instructions / transfers), "allocations": round(allocations / transfers, 2)}
