#!/usr/bin/env python3
"""Replays the JSON-RPC cases of ethereum/execution-apis, the conformance suite of Ethereum clients.

    synod sandbox --exec "tests/tools/execution-apis/replay.py $(.ci/data evm/rpc-compat)"

The script imports the suite's chain, sends the requests of each case, and prints a line for each case that fails.
It compares responses by the suite's rules: the whole JSON counts, except for the message of an expected error.
A case that is marked "speconly" fixes only the fields and their types.
"""

import argparse
import json
import os
import sys
import urllib.request
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from chain import import_chain
from compare import differences, differences_of_shape
from node import Node

METHOD_NOT_FOUND = -32601

# Sends a JSON-RPC request, and returns the response.
Endpoint = Callable[[bytes], Any]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("suite", type=Path, help="the folder with the chain and the cases")
    parser.add_argument("--cases", type=Path, metavar="FOLDER", help="replay only the .io files below this folder")
    parser.add_argument("--url", help="import nothing, and ask this endpoint, which already has the chain")
    options = parser.parse_args()
    folder = options.cases or options.suite
    cases = sorted(folder.rglob("*.io"))
    if not cases:
        parser.error(f"there are no .io files in {folder}")

    endpoint = partial(post, options.url) if options.url else new_instance(options.suite)
    failed = 0
    for case in cases:
        problems = replay(case, endpoint)
        if problems:
            failed += 1
            more = f" (and {len(problems) - 1} more)" if len(problems) > 1 else ""
            print(f"FAIL {case.parent.name}/{case.stem}: {problems[0]}{more}")
    print(f"{len(cases) - failed} passed, {failed} failed")
    return 1 if failed else 0


def post(url: str, body: bytes) -> Any:
    request = urllib.request.Request(url, body, {"content-type": "application/json"})
    with urllib.request.urlopen(request, timeout=60) as response:
        return json.load(response)


def new_instance(suite: Path) -> Endpoint:
    """Imports the suite's chain into the network of `SYNOD_NODES`."""
    if "SYNOD_NODES" not in os.environ:
        sys.exit("error: SYNOD_NODES is unset\nhint: run this script with synod sandbox --exec")
    node = Node(Path(os.environ["SYNOD_NODES"]))
    # An instance cannot be replaced, so each run has its own.
    instance = f"/app/evm/execution-apis-{os.getpid()}"
    import_chain(node, instance, suite)
    return partial(node.request, "POST", instance)


def replay(case: Path, endpoint: Endpoint) -> list[str]:
    """Returns what is wrong with the responses. In a case, `>>` precedes a request, and `<<` its response."""
    lines = case.read_text().splitlines()
    checks_only_shape = any(line.startswith("// speconly:") for line in lines)
    compare = differences_of_shape if checks_only_shape else differences
    requests = [line.removeprefix(">> ") for line in lines if line.startswith(">> ")]
    responses = [json.loads(line.removeprefix("<< ")) for line in lines if line.startswith("<< ")]
    problems: list[str] = []
    for request, expected in zip(requests, responses, strict=True):
        got = endpoint(request.encode())
        if "error" in got:
            if got["error"]["code"] == METHOD_NOT_FOUND:
                return ["the method is missing"]
            if "error" not in expected:
                return [f"error {got['error']['code']}: {got['error']['message']}"]
            got["error"].pop("message")
            expected["error"].pop("message", None)
        problems += compare(got, expected)
    return problems


if __name__ == "__main__":
    sys.exit(main())
