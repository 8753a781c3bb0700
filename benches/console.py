#!/usr/bin/env python3
"""Measures the memory and the CPU time of a gateway's console beside 1,000 transfers a second: console.py

It does so without pages, with one, with fifty, and while fifty people also reload the page of the ledger every five
seconds. Needs curl, and `synod` in the path.
"""

import os
import pathlib
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from processes import gateway, resident_mb, running
from sandbox import Sandbox

SECONDS = 20
RELOAD_SECONDS = 5
# The open pages, and the people who reload.
CASES = [(0, 0), (1, 0), (50, 0), (50, 50)]
# The exit status of curl when its time is up.
CURL_TIMED_OUT = 28


def cpu_seconds(pid: int) -> float:
    """The sum of the fields utime and stime of proc_pid_stat(5)."""
    after_name = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(after_name[11]) + int(after_name[12])) / os.sysconf("SC_CLK_TCK")


def watch(url: str) -> int:
    """Keeps a page open, and returns the number of its updates."""
    command = ["curl", "--silent", "--max-time", str(SECONDS), f"{url}events"]
    events = subprocess.run(command, capture_output=True, check=False)
    if events.returncode != CURL_TIMED_OUT:
        events.check_returncode()
    return sum(line.startswith(b"data:") for line in events.stdout.splitlines())


def reload(url: str) -> None:
    command = ["curl", "--silent", "--show-error", "--fail", f"{url}ledger"]
    for _ in range(SECONDS // RELOAD_SECONDS):
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
        time.sleep(RELOAD_SECONDS)


def measure(pid: int, url: str, pages: int, reloaders: int) -> None:
    with ThreadPoolExecutor(max_workers=max(pages + reloaders, 1)) as clients:
        cpu_before = cpu_seconds(pid)
        watching = [clients.submit(watch, url) for _ in range(pages)]
        reloading = [clients.submit(reload, url) for _ in range(reloaders)]
        time.sleep(SECONDS - 1)
        memory = resident_mb(pid)  # The pages are still open.
        time.sleep(1)
        percent = (cpu_seconds(pid) - cpu_before) / SECONDS * 100
    for reloader in reloading:
        reloader.result()
    updates = sum(page.result() for page in watching)
    cost = f"{memory:.0f} MB, {percent:.1f} % of a core"
    print(f"{pages} pages, {reloaders} reload: {cost}, {updates} updates", flush=True)


def main() -> None:
    with Sandbox("synod") as network:
        transfers = f"bench erc20 --rate 1000 --duration {(len(CASES) + 1) * SECONDS} --json"
        load = [network.synod, *transfers.split(), "--nodes", network.nodes]
        with running(load, stdout=subprocess.DEVNULL), gateway(network, "--console") as (pid, urls):
            for pages, reloaders in CASES:
                measure(pid, urls["console_url"], pages, reloaders)


if __name__ == "__main__":
    if len(sys.argv) != 1:
        sys.exit(__doc__)
    main()
