#!/usr/bin/env python3
"""Imports a generated chain of QBFT into three nodes, kills the import halfway, resumes it, and continues the chain.

    benches/old_chain.py SYNOD [ACCOUNTS BLOCKS]

It does so at a tenth of the size and at the full size, and prints time and memory of both.
It needs the tests' npm packages.
"""

import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import urllib.request
from typing import Any

from sandbox import Sandbox, processes_of

TOOLS = pathlib.Path(os.environ.get("SYNOD_NPM", pathlib.Path(__file__).resolve().parents[1] / "target/tools/npm"))


def rpc(url: str, method: str, *params: Any) -> Any:
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).encode()
    try:
        with urllib.request.urlopen(
            urllib.request.Request(url, body, {"content-type": "application/json"})
        ) as response:
            return json.load(response).get("result")
    except OSError:
        return None


def peak_mib(pid: int) -> int:
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) >> 10


def measure(synod: str, accounts: int, blocks: int) -> dict[str, float]:
    with tempfile.TemporaryDirectory() as work, Sandbox(synod, "--dir", f"{work}/net") as sandbox:
        generate = ["node", str(TOOLS / "old-chain.mjs"), "qbft", str(accounts), str(blocks)]
        facts = json.loads(subprocess.check_output(generate, cwd=work))
        env = {**os.environ, "SYNOD_DIR": f"{work}/net", "SYNOD_NODES": sandbox.nodes}
        url = f"{sandbox.rpc_url}/old"

        def run(*arguments: str) -> bytes:
            return subprocess.check_output([synod, *arguments], cwd=work, env=env)

        importing = ["evm", "import", "--genesis", "genesis.json", "--chain", "chain.rlp", "--instance", "old"]
        began = time.monotonic()
        with subprocess.Popen([synod, *importing], cwd=work, env=env) as first:
            while int(rpc(url, "eth_blockNumber") or "0", 16) < blocks // 2 and first.poll() is None:
                time.sleep(0.1)
            client_mib = peak_mib(first.pid)
            first.kill()
        pathlib.Path(work, "continue.toml").write_bytes(run(*importing))
        seconds = time.monotonic() - began

        members = [f"{work}/net/members/member-{number}" for number in (1, 2)]
        proposal = json.loads(run("proposal", "submit", "continue.toml", "--identity", members[0], "--json"))[
            "proposal"
        ]
        for member in members:
            run("ballot", "submit", str(proposal), "accept", "--identity", member)
        cast = TOOLS / "node_modules/@foundry-rs/cast-linux-amd64/bin/cast"
        subprocess.check_output(
            [cast, "send", "--legacy", "--private-key", facts["key"], "--rpc-url", url, facts["beneficiary"]]
        )
        if rpc(url, "eth_getBlockByNumber", hex(blocks + 1), False)["parentHash"] != facts["head"]:
            raise SystemExit("the new block does not follow the imported ones")
        nodes = json.loads(run("node", "status", "--json"))["nodes"]
        node_mib = max(sum(map(peak_mib, processes_of(node["pid"]))) for node in nodes)
        return {
            "accounts": accounts,
            "blocks": blocks,
            "seconds": round(seconds, 1),
            "node MiB": node_mib,
            "client MiB": client_mib,
        }


def main() -> None:
    accounts, blocks = map(int, sys.argv[2:] or (1_000_000, 200_000))
    tenth, full = (measure(os.path.abspath(sys.argv[1]), accounts // part, blocks // part) for part in (10, 1))
    for name, value in full.items():
        print(f"{name:10} {tenth[name]:>9} {value:>9} {value / tenth[name]:6.1f} times")


if __name__ == "__main__":
    main()
