"""What a running sandbox answers: the status and the JSON fields of routes, JSON-RPC methods and commands.

Some requests are incomplete on purpose. Their error shows that the route exists, and they need no preparation.
Only names and types are listed, so that every run gives the same lines.
"""

import http.client
import json
import os
import re
import socket
import ssl
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from .facts import has

# Seconds for one request or command. It only ends a run that hangs.
ANSWER_TIMEOUT = 60

# Fields whose content depends on the time of the request. `names.py` has their keys.
_VARYING = ("growth", "quorum_commit_ms", "all_commit_ms")

_METHOD_NOT_FOUND = -32601

_COMMANDS = """\
log get --key 1
log group banks member-2
log put --key 3 --message private --group banks
payload list
receipt get {txid} --out receipt.cose
receipt verify receipt.cose --key 1 --message hello
constitution show
constitution check {dir}/genesis.toml
constitution diff {dir}/genesis.toml
proposal submit proposal.toml --dry-run --identity {member}
ballot submit {proposal} accept --identity {member}
proposal list
proposal show {proposal}
rule list --identity {member}
identity new --name Eve --out eve
identity show eve
share new --owner eve.crt --out eve.share
share show eve.share
node status
node service
node proofs
verify node --save evidence
verify bundle evidence
measure
backup backup
ledger verify backup"""

_NODE = """\
GET /node/status
GET /node/commit
GET /node/tx/{txid}
GET /node/seqno/{seqno}
GET /node/receipt/{txid}
GET /node/attestation/{nonce}
GET /node/usage
GET /node/proofs
GET /node/service
GET /node/payloads/{payload}
PUT /node/payloads/{payload}
GET /encapsulated/key
POST /encapsulated
POST /gov/requests
POST /gov/dry-run {{"actions":[{{"action":"set_state_quota","bytes":1000000000}}]}}
GET /gov/constitution
GET /gov/proposals?status=all&after=0&limit=10
GET /gov/proposals?awaiting=mine
GET /gov/proposals/{proposal}
GET /gov/rules
GET /gov/bonds
GET /gov/events?after=0
PUT /app/log/2 hello
GET /app/log/2
POST /app/log/2/random
PUT /app/log/private/2?readers=everyone hello
GET /app/log/private/2
PUT /app/log/groups/empty
GET /app/evm/
GET /app/evm/main
GET /app/evm/main/blocks/1
POST /app/evm/main {call}
POST /app/evm/main/t/00 {call}
POST /app/evm/main/audit {call}
PUT /app/evm/old
POST /app/evm/old/alloc
POST /app/evm/old/blocks
POST /app/evm/old/transactions
POST /app/evm/old/blocks/close
POST /app/evm/old/complete
POST /app/payloads
GET /app/payloads?after=0
GET /app/payloads/{payload}
DELETE /app/payloads/{payload}
POST /app/corda/uniqueness-checker
POST /app/corda/decision"""

# By the field of `synod gateway --json` that has the URL.
_GATEWAY = {
    "url": "GET /\nPOST / {call}\nPOST /main {call}\nPOST /main/audit {call}\nPOST /t/00 {call}",
    "tessera_url": "GET /upcheck\nPOST /storeraw",
    "corda_url": "POST /api/5.2/uniqueness-checker\nPOST /api/5.3/uniqueness-checker\nPOST /decision",
    "sawtooth_url": """\
POST /batches
GET /batches
GET /batches/0
GET /batch_statuses
POST /batch_statuses
GET /blocks
GET /blocks/0
GET /transactions
GET /transactions/0
GET /receipts
POST /receipts
GET /state
GET /state/0
GET /peers
GET /status""",
}

_CALLS = """\
eth_getBlockByNumber ["0x1",true]
eth_getBlockReceipts ["0x1"]
eth_feeHistory ["0x1","0x1",[50]]
eth_config []
txpool_status []"""


def facts(program: Path, methods: Iterable[str]) -> set[str]:
    """Starts a sandbox, which runs this module. `methods` are the JSON-RPC methods to try."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "methods").write_text("\n".join(sorted(methods)))
        environment = {name: value for name, value in os.environ.items() if not name.startswith("SYNOD_")}
        environment |= {"PYTHON": sys.executable, "PYTHONPATH": str(Path(__file__).parents[1]), "PROGRAM": str(program)}
        arguments = [str(program), "sandbox", "--nodes", "1", "--exec", f'"$PYTHON" -B -m {__name__} >answers']
        sandbox = subprocess.run(arguments, cwd=folder, env=environment, capture_output=True, text=True, check=False)
        if sandbox.returncode != 0:
            sys.exit(f"{sandbox.stderr}\nerror: the requests to a sandbox failed")
        return set(Path(folder, "answers").read_text().splitlines())


def shapes(subject: str, document: Any) -> Iterator[str]:
    """A line for each kind of object in a JSON document, with the names and types of its fields."""
    types = {dict: ":object", list: ":array", str: ":string", bool: ":boolean", int: ":number", float: ":number"}
    found: dict[str, set[str]] = defaultdict(set)
    pending = [("", document)]
    for path, value in pending:
        if isinstance(value, list):
            pending += ((f"{path}[]", element) for element in value)
        for key, field in value.items() if isinstance(value, dict) else []:
            name = key if re.fullmatch(r"[A-Za-z_][\w-]{0,31}", key) else "*"  # not IDs and addresses
            found[path].add(name + ("" if name in _VARYING else types.get(type(field), "")))
            pending += [] if name in _VARYING else [(f"{path}.{name}", field)]
    return (has(f"{subject} {path}".rstrip(), words) for path, words in found.items())


def metrics(text: str) -> Iterator[str]:
    """A line for the type of each metric, and one for its labels."""
    for name, kind in re.findall(r"^# TYPE (\w+) (\w+)", text, re.MULTILINE):
        yield f"metric {name}: {kind}"
    for name, labels in re.findall(r"^(\w+)\{(.*)\}", text, re.MULTILINE):
        yield has(f"metric {name}", re.findall(r'(\w+)="', labels))


class _Sandbox:
    """A client in the environment of `synod sandbox --exec`."""

    def __init__(self) -> None:
        self.lines: set[str] = set()
        folder = Path(os.environ["SYNOD_DIR"])
        network = json.loads(Path(os.environ["SYNOD_NODES"]).read_text())
        self.node_url: str = network["nodes"][0]["url"]
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls_of_proxy = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        for context in (self.tls, self.tls_of_proxy):
            context.load_verify_locations(folder / network["service_certificate"])
        self.tls.load_cert_chain(folder / network["identity"]["certificate"], folder / network["identity"]["key"])
        # For the placeholders in requests.
        self.values = {"dir": str(folder), "member": str(folder / "members/member-1"), "nonce": "0" * 64}
        self.values["call"] = '{"jsonrpc":"2.0","id":1,"method":"eth_chainId","params":[]}'

    def ask_everything(self) -> None:
        Path("file").write_text("content")
        Path("proposal.toml").write_text('[[action]]\naction = "set_state_quota"\nbytes = 1000000000\n')
        txid = self.command("log put --key 1 --message hello")["txid"]
        self.values |= {"txid": txid, "seqno": txid.partition(".")[2]}
        self.values["payload"] = str(self.command("payload put file --holder member-1")["id"])
        self.values["proposal"] = str(self.command("proposal submit proposal.toml --identity {member}")["proposal"])
        self.command("bench erc20 --transactions 2 --connections 1 --depth 1")
        for command in _COMMANDS.splitlines():
            self.command(command)
        for request in _NODE.splitlines():
            self.request("node", self.node_url, request)
        self.lines.update(metrics(self.send(self.node_url, "GET", "/node/metrics", "")[1].decode()))
        self.ask_the_gateway()

    def ask_the_gateway(self) -> None:
        ports = "--rpc-port 0 --tessera-port 0 --corda-port 0 --sawtooth-port 0 --sawtooth-component 127.0.0.1:0"
        arguments = [os.environ["PROGRAM"], "gateway", "--json", "--console", *ports.split()]
        with subprocess.Popen(arguments, stdout=subprocess.PIPE) as gateway:
            try:
                urls = json.loads(gateway.stdout.readline() if gateway.stdout else "")
                self.lines.update(shapes("synod gateway", urls))
                for field, requests in _GATEWAY.items():
                    for request in requests.splitlines():
                        self.request(field.removesuffix("url").rstrip("_") or "gateway", urls[field], request)
                for method, _, parameters in (call.partition(" ") for call in _CALLS.splitlines()):
                    self.lines.update(shapes(f"JSON-RPC {method}", self.call(urls["url"], method, parameters)))
                for method in Path("methods").read_text().split():
                    if self.call(urls["url"], method, "[]").get("error", {}).get("code") != _METHOD_NOT_FOUND:
                        self.lines.add(f"JSON-RPC: serves {method}")
            finally:
                gateway.kill()

    def command(self, template: str) -> Any:
        arguments = [os.environ["PROGRAM"], *(word.format_map(self.values) for word in template.split()), "--json"]
        result = subprocess.run(
            arguments, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, timeout=ANSWER_TIMEOUT, check=False
        )
        self.lines.add(f"synod {template}: exit status {result.returncode}")
        document = _json(result.stdout)
        self.lines.update(shapes(f"synod {template}", document))
        return document

    def request(self, server: str, url: str, template: str) -> None:
        method, path, body, *_ = [*template.split(" ", 2), ""]
        subject = f"{server} {method} {path}"
        response, content = self.send(url, method, path.format_map(self.values), body.format_map(self.values))
        document = _json(content)
        error = document.get("error") if isinstance(document, dict) else None
        code = f", code {error['code']}" if isinstance(error, dict) and "code" in error else ""
        self.lines.add(f"{subject}: status {response.status}{code}")
        self.lines.update(shapes(subject, document))
        self.lines.update(f"{subject}: header {name}" for name in response.headers if name.startswith("synod-"))

    def call(self, url: str, method: str, parameters: str) -> Any:
        body = f'{{"jsonrpc":"2.0","id":1,"method":"{method}","params":{parameters}}}'
        return json.loads(self.send(url, "POST", "/", body)[1])

    def send(self, url: str, method: str, path: str, body: str) -> tuple[http.client.HTTPResponse, bytes]:
        """The response, and its body unless that is an endless stream."""
        address = urlsplit(url)
        connection = http.client.HTTPConnection(address.netloc)
        connection.sock = socket.create_connection((connection.host, connection.port), ANSWER_TIMEOUT)
        try:
            if address.scheme == "https":
                name = "governance.synod.internal" if path.startswith("/gov/") else "localhost"
                context = self.tls_of_proxy if path.startswith("/encapsulated") else self.tls
                connection.sock = context.wrap_socket(connection.sock, server_hostname=name)
            connection.request(method, path, body.encode() or None, {"content-type": "application/json"})
            with connection.getresponse() as response:
                is_stream = response.headers.get_content_type() == "text/event-stream"
                return response, b"" if is_stream else response.read()
        finally:
            connection.close()


def _json(content: bytes) -> Any:
    """The JSON document in `content`, if there is one."""
    try:
        return json.loads(content)
    except ValueError:
        return None


if __name__ == "__main__":
    client = _Sandbox()
    client.ask_everything()
    print("\n".join(client.lines))
