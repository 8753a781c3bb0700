#!/usr/bin/env python3
"""Draws the resident memory of a sandbox's nodes under load, as an SVG.

    benches/memory.py OUT.svg 'synod bench erc20 --batch 100 --depth 20 --transactions 2000000 --duration 900'

Needs `synod` in the path, and Linux.
"""

import pathlib
import subprocess
import sys
import tempfile
import time

import chart
from sandbox import processes_of

EVERY_SECONDS = 2


def resident_mb(directory):
    """The resident memory of each running node with its worker. Pages of the program that both use count twice."""
    found = []
    for pid in sorted(directory.glob("node-*/pid")):
        try:
            statuses = [pathlib.Path(f"/proc/{process}/status").read_text() for process in processes_of(int(pid.read_text()))]
            found.append(sum(int(status.split("VmRSS:")[1].split()[0]) for status in statuses) / 1024)
        except (OSError, IndexError, ValueError):
            return []
    return found


def measure(load):
    """Runs the load in a new sandbox, and samples its nodes."""
    samples = []
    with tempfile.TemporaryDirectory() as parent:
        directory = pathlib.Path(parent, "net")
        command = ["synod", "sandbox", "--dir", directory, "--rpc-port", "0", "--exec", load]
        begun = time.monotonic()
        with subprocess.Popen(command) as sandbox:
            while sandbox.poll() is None:
                time.sleep(EVERY_SECONDS)
                nodes = resident_mb(directory)
                if nodes:
                    samples.append((time.monotonic() - begun, nodes))
        if sandbox.returncode != 0:
            sys.exit(sandbox.returncode)
    return samples


if len(sys.argv) != 3:
    sys.exit(__doc__)
out, load = sys.argv[1:]
samples = measure(load)
curves = {f"node {node + 1}": [(at, nodes[node]) for at, nodes in samples if node < len(nodes)] for node in range(len(samples[-1][1]))}
chart.draw(out, "Resident memory in MB: " + load.split(" --")[0], "seconds", curves)
