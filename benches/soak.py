#!/usr/bin/env python3
"""Draws what the soak test has measured: soak.py CSV DIRECTORY_FOR_PICTURES

`.ci/nightly soak` writes the table to target/soak.csv. deploy/RELEASING.md has the command for a release.
"""

import csv
import pathlib
import sys

import chart

if len(sys.argv) != 3:
    sys.exit(__doc__)
with open(sys.argv[1]) as table:
    rows = list(csv.DictReader(table))
curve = lambda column: [(int(row["seconds"]) / 60, float(row[column])) for row in rows]
for file, title, curves in [
    ("soak-memory.svg", "Resident memory in MiB", {"the largest node": curve("memory_mib")}),
    ("soak-latency.svg", "Milliseconds until a write is acknowledged", {"p50": curve("p50_ms"), "p99": curve("p99_ms")}),
    ("soak-pauses.svg", "Milliseconds that the slowest write of each six faults took", {"with all retries": curve("max_ms")}),
]:
    chart.draw(pathlib.Path(sys.argv[2], file), title, "minutes", curves)
