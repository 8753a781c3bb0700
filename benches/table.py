#!/usr/bin/env python3
"""Writes the figures in results.json, which race.py prints, into the manual and the README: table.py [--check]

With --check, writes nothing, and fails if a document differs from the data.

To measure again, install the packages that race.py and etcd.py name. For the replay, put the mainnet blocks that
crates/testing/data.toml lists into the folder SYNOD_DATA.

    cargo build --profile archive
    benches/race.py target/archive/synod docs/src/images > benches/results.json
    benches/table.py
"""

import json
import sys
import textwrap
from pathlib import Path
from typing import TypedDict

ROOT = Path(__file__).resolve().parent.parent
BEGIN, END = "<!-- generated: begin -->\n", "<!-- generated: end -->"

# The workloads of sandbox.py that the manual shows, each with its description and its arguments of `synod bench`.
WORKLOADS = {
    "log": ("log writes, 1,000 in flight", "log --connections 1 --depth 1000 --duration 2"),
    "one": ("one write in flight, median latency", "log --connections 1 --depth 1 --duration 1"),
    "erc20": ("ERC-20 transfers", "erc20 --transactions 10000"),
    "mainnet": ("replayed transactions of Ethereum mainnet", "replay BLOCKS --batch 100"),
    "call": ("`eth_call`, under the confidential policy", "call --duration 1"),
}

RATIOS = {
    "postgres_one": "PostgreSQL, one write in flight",
    "postgres_peak": "PostgreSQL, each at its peak",
    "etcd_one": "etcd, one write in flight",
    "etcd_peak": "etcd, each at its peak",
    "anvil": "anvil, ERC-20 transfers in JSON-RPC batches of 100",
}


class Machine(TypedDict):
    processor: str
    cores: int
    sha_instructions: bool
    p256_signatures_per_s: float


class Results(TypedDict):
    machine: Machine
    build: str
    workloads: dict[str, dict[str, float]]
    pictures: dict[str, str]
    idle_percent: float
    ratios: dict[str, float]


def rounded(value: float) -> str:
    """Two significant digits: runs differ by more than that."""
    return f"{float(f'{value:.2g}'):,.10g}"


def in_words(ratio: float) -> str:
    """How one rate compares with another."""
    return "the same" if rounded(ratio) == "1" else f"{rounded(ratio)} times as high"


def figure(results: Results, workload: str) -> str:
    measured = results["workloads"][workload]
    return f"{rounded(measured['p50_ms'])} ms" if workload == "one" else f"{rounded(measured['per_s'])} a second"


def paragraph(text: str) -> str:
    return textwrap.fill(text, width=120, break_on_hyphens=False) + "\n"


def manual(results: Results) -> str:
    machine = results["machine"]
    hardware = paragraph(
        f"The machine has {machine['cores']} cores ({machine['processor']}), "
        f"{'with' if machine['sha_instructions'] else 'without'} SHA-256 instructions. "
        f"It makes {rounded(machine['p256_signatures_per_s'])} signatures a second in `openssl speed ecdsap256`. "
        f"The build has Cargo's profile `{results['build']}`."
    )
    lines = [hardware, "| workload | result | command |", "|---|---|---|"]
    for name, (what, arguments) in WORKLOADS.items():
        if name in results["workloads"]:
            lines.append(f"| {what} | {figure(results, name)} | `synod bench {arguments}` |")
    lines.append(f"| three idle nodes | {rounded(results['idle_percent'])} % of a core | |")
    lines += ["", "| compared with | Synod's rate is |", "|---|---|"]
    lines += [f"| {what} | {in_words(results['ratios'][name])} |" for name, what in RATIOS.items()]
    lines += [f"\n![{title}](../images/{file})" for file, title in results["pictures"].items()]
    return "\n".join(lines) + "\n"


def readme(results: Results) -> str:
    machine = results["machine"]
    log, erc20 = (rounded(results["workloads"][name]["per_s"]) for name in ("log", "erc20"))
    return paragraph(
        f"With three nodes and the client on the same {machine['cores']} cores ({machine['processor']}), "
        f"Synod commits {log} small writes or {erc20} ERC-20 transfers a second. "
        f"A single write takes {figure(results, 'one')}."
    )


def main(arguments: list[str]) -> None:
    if arguments not in ([], ["--check"]):
        sys.exit(__doc__)
    results: Results = json.loads((ROOT / "benches/results.json").read_text())
    for name, expected in {"docs/src/reference/performance.md": manual(results), "README.md": readme(results)}.items():
        before, rest = (ROOT / name).read_text().split(BEGIN)
        written, after = rest.split(END)
        if not arguments:
            (ROOT / name).write_text(before + BEGIN + expected + END + after)
        elif written != expected:
            sys.exit(f"error: {name} differs from benches/results.json\nhint: run benches/table.py")


if __name__ == "__main__":
    main(sys.argv[1:])
