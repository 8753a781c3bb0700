#!/usr/bin/env python3
"""Prints a participant's rate and latency, alone and beside each attack of another participant: attacks.py [SECONDS]

The victim writes messages at a tenth of the rate that the network reaches for a single participant. The attacker runs
at the lowest priority, because a real one has a machine of its own. The output is a table in Markdown.
Needs curl, openssl, and a release build of `synod` in the path.
"""

import json
import pathlib
import random
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from functools import partial
from typing import IO

from members import Json
from processes import running
from sandbox import Sandbox

# The time between the start of an attack and the measurement. A thousand handshakes take a while.
HEAD_START_SECONDS = 3
LOWEST_PRIORITY = ["nice", "-n", "19"]
GAS = 30_000_000

# JUMPDEST, PUSH1 0, JUMP
ENDLESS_LOOP = "5b600056"
# The same with a hash of a million bytes in the loop: PUSH3 1000000, PUSH1 0, KECCAK256, POP
ENDLESS_HASHING = "5b620f424060002050600056"
# PUSH3 500000, PUSH1 0, RETURN
LARGE_RETURN = "6207a1206000f3"

Rlp = int | bytes | list["Rlp"]


class Attacker:
    """The clients of one attack by participant 1. They run until `close`."""

    def __init__(self, network: Sandbox) -> None:
        self.network = network
        self.urls: list[str] = [node["url"] for node in json.loads(pathlib.Path(network.nodes).read_text())["nodes"]]
        identity = pathlib.Path(network.nodes).parent / "participants/participant-1"
        self.curl = ["curl", "-sk", "--http1.1", "--cert", f"{identity}.crt", "--key", f"{identity}.key"]
        self.openssl_identity = ["-cert", f"{identity}.crt", "-key", f"{identity}.key"]
        self.threads: list[threading.Thread] = []
        self.held = ExitStack()
        # The lock guards the two fields below it, so that no client starts after `close`.
        self.lock = threading.Lock()
        self.repeated: set[subprocess.Popen[bytes]] = set()
        self.is_closed = False

    def post(self, url: str) -> list[str]:
        """The command that posts its input to the Ethereum instance at a node."""
        return [*self.curl, "-H", "expect:", "--data-binary", "@-", f"{url}/app/evm/main"]

    def openssl(self, command: str, url: str, *options: str) -> list[str]:
        return ["openssl", command, "-connect", url.removeprefix("https://"), *self.openssl_identity, *options]

    def chain_id(self) -> int:
        """Nodes would refuse transactions for another chain at once, and these would attack nothing."""
        response = subprocess.check_output(self.post(self.urls[0]), input=json.dumps(call("eth_chainId")).encode())
        return int(json.loads(response)["result"], 16)

    def hold(self, command: list[str]) -> IO[bytes]:
        """Starts a client whose output is never read, and returns its input."""
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
        client = self.held.enter_context(running([*LOWEST_PRIORITY, *command], bufsize=0, **pipes))
        assert client.stdin
        return client.stdin

    def repeat(self, command: list[str], next_input: Callable[[], bytes]) -> None:
        """Starts a client again whenever it ends."""
        thread = threading.Thread(target=self._repeat, args=([*LOWEST_PRIORITY, *command], next_input))
        self.threads.append(thread)
        thread.start()

    def _repeat(self, command: list[str], next_input: Callable[[], bytes]) -> None:
        while True:
            with self.lock:
                if self.is_closed:
                    return
                client = subprocess.Popen(
                    command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
                )
                self.repeated.add(client)
            client.communicate(next_input())
            with self.lock:
                self.repeated.remove(client)
            if client.returncode != 0:
                time.sleep(0.1)

    def close(self) -> None:
        with self.lock:
            self.is_closed = True
            for client in self.repeated:
                client.kill()
        self.held.close()
        for thread in self.threads:
            thread.join()


def big_endian(number: int) -> bytes:
    return number.to_bytes((number.bit_length() + 7) // 8)


def rlp(item: Rlp) -> bytes:
    """Ethereum's encoding: Yellow Paper, appendix B."""
    if isinstance(item, int):
        return rlp(big_endian(item))
    if isinstance(item, list):
        return with_length(0xC0, b"".join(map(rlp, item)))
    if len(item) == 1 and item[0] < 0x80:
        return item
    return with_length(0x80, item)


def with_length(offset: int, payload: bytes) -> bytes:
    if len(payload) < 56:
        return bytes([offset + len(payload)]) + payload
    length = big_endian(len(payload))
    return bytes([offset + 55 + len(length)]) + length + payload


def call(method: str, *params: object) -> Json:
    return {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}


def calls_of(code: str) -> bytes:
    """Sixteen calls that run this code."""
    return json.dumps([call("eth_call", {"data": f"0x{code}"}, "latest")] * 16).encode()


def creations(chain_id: int, code: str, client: int) -> bytes:
    """A thousand transactions that run this code to create a contract.

    With r = 1, each s is the signature of another sender, so nothing has to be signed. Each client has its own range
    of s. These values take three bytes, so the transactions differ only in their last three bytes.
    """
    first = 100_000 + client * 50_000 + random.randrange(1 << 15)
    # The nonce, the gas price, the gas, no recipient, the value, the code, and v, r and s (EIP-155).
    prefix = rlp([0, 0, GAS, b"", 0, bytes.fromhex(code), 2 * chain_id + 35, 1, first])[:-3].hex()
    transactions = (f"0x{prefix}{s:06x}" for s in range(first, first + 1000))
    return json.dumps([call("eth_sendRawTransaction", raw) for raw in transactions]).encode()


def delegations(chain_id: int) -> bytes:
    """One transaction with 66,000 authorizations (EIP-7702)."""
    address = bytes(20)
    signature: list[Rlp] = [0, 1, 1]
    authorization: Rlp = [chain_id, address, 0, *signature]
    # The chain, the nonce, two fees, the gas, the recipient, the value, no data, and no access list.
    fields: list[Rlp] = [chain_id, 0, 0, 0, GAS, address, 0, b"", []]
    transaction = rlp([*fields, [authorization] * 66_000, *signature])
    return json.dumps(call("eth_sendRawTransaction", f"0x04{transaction.hex()}")).encode()


def import_large_account(attacker: Attacker) -> str:
    """Imports an account with 55,000 storage slots, and returns the ID of the transaction."""
    storage = {f"0x{slot:064x}": f"0x{slot:064x}" for slot in range(1, 55_001)}
    genesis = {"chain_id": 5, "fork": "prague", "alloc": {f"0x{1:040x}": {"storage": storage}}}
    put = ["--fail", "-X", "PUT", "-H", "expect:", "--data-binary", "@-", "-o", "/dev/null"]
    command = [*attacker.curl, *put, "--write-out", "%header{synod-txid}", f"{attacker.urls[0]}/app/evm/large"]
    return subprocess.check_output(command, input=json.dumps(genesis, separators=(",", ":")), text=True)


def flood(attacker: Attacker, workload: str) -> None:
    network = attacker.network
    attacker.hold([network.synod, "bench", *workload.split(), "--duration", "1000", "--nodes", network.nodes])


def exhaust_gas(attacker: Attacker, code: str) -> None:
    chain_id = attacker.chain_id()
    for client, url in enumerate(attacker.urls * 3):
        attacker.repeat(attacker.post(url), partial(creations, chain_id, code, client))


def authorize(attacker: Attacker) -> None:
    request = delegations(attacker.chain_id())
    for url in attacker.urls * 2:
        attacker.repeat(attacker.post(url), lambda: request)


def call_endlessly(attacker: Attacker) -> None:
    request = calls_of(ENDLESS_LOOP)
    for url in attacker.urls * 8:
        attacker.repeat(attacker.post(url), lambda: request)


def read_receipts(attacker: Attacker, txids: list[str]) -> None:
    """Each client asks for all of these receipts on one connection."""
    for url in attacker.urls * 4:
        attacker.repeat([*attacker.curl, *(f"{url}/node/receipt/{txid}" for txid in txids)], lambda: b"")


def read_large_receipt(attacker: Attacker) -> None:
    read_receipts(attacker, [import_large_account(attacker)] * 500)


def leave_unread(attacker: Attacker) -> None:
    for url in attacker.urls * 32:
        with attacker.hold(attacker.post(url)) as request:
            request.write(calls_of(LARGE_RETURN))


def leave_unfinished(attacker: Attacker) -> None:
    for url in attacker.urls * 64:
        request = attacker.hold(attacker.openssl("s_client", url, "-quiet"))
        # The node may already have refused the connection.
        with suppress(BrokenPipeError):
            request.write(b"POST /app/evm/main HTTP/1.1\r\nhost: a\r\ncontent-length: 2\r\n\r\n[")


def reconnect(attacker: Attacker) -> None:
    for url in attacker.urls * 4:
        attacker.repeat(attacker.openssl("s_time", url, "-new", "-time", "100"), lambda: b"")


ATTACKS: dict[str, Callable[[Attacker], None]] = {
    "does nothing": lambda _: None,
    "writes messages on 8 connections, with 8,000 in flight": partial(
        flood, workload="log --connections 8 --depth 1000"
    ),
    "writes messages on 1,000 connections, with 100,000 in flight": partial(
        flood, workload="log --connections 1000 --depth 100"
    ),
    "transfers Ether, with 1,600 transactions in flight": partial(flood, workload="transfer --connections 8"),
    "sends transactions that loop until they run out of gas, 9,000 in flight": partial(exhaust_gas, code=ENDLESS_LOOP),
    "sends transactions that hash until they run out of gas, 9,000 in flight": partial(
        exhaust_gas, code=ENDLESS_HASHING
    ),
    "sends transactions with 66,000 signatures and too little gas for them": authorize,
    "makes calls that loop until they run out of gas, on 24 connections": call_endlessly,
    "requests receipts in sequence on 12 connections": partial(
        read_receipts, txids=[f"2.{seqno}" for seqno in range(10, 501)]
    ),
    "requests the receipt of its own 4 MB block repeatedly on 12 connections": read_large_receipt,
    "requests responses of 16 MB on 96 connections and does not read them": leave_unread,
    "starts requests on 192 connections and does not finish them": leave_unfinished,
    "connects and disconnects as often as it can": reconnect,
}


def write_as_victim(network: Sandbox, seconds: int, *options: str) -> Json:
    identity = pathlib.Path(network.nodes).parent / "participants/participant-2"
    workload = f"bench log --depth 1000 --duration {seconds} --json"
    command = [network.synod, *workload.split(), *options, "--nodes", network.nodes, "--identity", identity]
    # The command fails if the network has refused a write, but still prints its report.
    printed = subprocess.run(command, stdout=subprocess.PIPE, check=False).stdout
    report: Json = json.loads(printed or "{}")
    return report


def columns(report: Json) -> str:
    if not report:
        return "failed | |"
    waits = report["quorum_commit_ms"]
    return f"{report['committed_per_s']:.0f} | {waits['p50']} ms | {waits['p99']} ms"


def main(seconds: int = 8) -> None:
    with Sandbox("synod", "--participants", "2") as network:
        peak = write_as_victim(network, seconds)
        if not peak:
            sys.exit("error: the victim cannot write even without an attack")
        rate = int(peak["committed_per_s"] / 10)
        print("| the attacker | victim's writes/s | p50 | p99 |")
        print("|---|---|---|---|")
        for description, start in ATTACKS.items():
            with closing(Attacker(network)) as attacker:
                start(attacker)
                time.sleep(HEAD_START_SECONDS)
                report = write_as_victim(network, seconds, "--rate", str(rate))
            print(f"| {description} | {columns(report)} |", flush=True)


if __name__ == "__main__":
    if len(sys.argv) > 2 or not all(map(str.isdigit, sys.argv[1:])):
        sys.exit(__doc__)
    main(*map(int, sys.argv[1:]))
