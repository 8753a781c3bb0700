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
import time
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

# Seconds before a request with status 503 is repeated. Followers learn of commits and certificates a moment later.
_RETRY_PAUSE = 0.1

# The options of each sandbox.
_SANDBOXES = {"plain": "--nodes 1", "cosigned": "--cosigned --bitcoin"}

_COMMANDS = """\
log get --key 1
log group banks member-2
log put --key 3 --message private --group banks
log delete --key 3 --private
payload list
payload get {payload}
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
node bonds
feed --only log
contract show 0xcA11bde05977b3631167028862bE2a173976CA11
identity new --monitor --name Prometheus --issuer {member} --out monitor
source credential --origin https://localhost --header authorization file
verify node --save evidence
verify bundle evidence
measure
backup backup
ledger verify backup"""

_NODE = """\
GET /liveness
GET /readiness
GET /node/status
GET /node/commit
GET /node/tx/{txid}
GET /node/seqno/{seqno}
GET /node/receipt/{txid}
GET /node/attestation/{nonce}
GET /node/metrics
GET /node/usage
GET /node/proofs
GET /node/service
GET /node/erasures
GET /node/changes?only=log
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
DELETE /app/log/private/2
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
POST /app/evm/old/steps
POST /app/evm/old/root
POST /app/evm/old/complete
POST /app/evm/old/reopen
POST /app/payloads
GET /app/payloads?after=0
GET /app/payloads/{payload}
DELETE /app/payloads/{payload}
POST /app/corda/uniqueness-checker
POST /app/corda/decision
POST /app/sawtooth/families"""

# A malformed value shows that the node reads the header.
_HEADERS = {
    "synod-request-id": "PUT /app/log/2 hello",
    "synod-signature": "PUT /app/log/2 hello",
    "synod-at-least": "GET /app/log/2",
    "synod-consistency": "GET /app/log/2",
    "synod-recent": "GET /app/log/2",
    "last-event-id": "GET /gov/events",
}

# With each kind of certificate that authenticates no actor.
_MONITORING = """\
GET /liveness
GET /readiness
GET /node/metrics
GET /node/status"""

_COSIGNED_COMMANDS = """\
receipt get {txid} --certified --out receipt.bin
receipt verify receipt.bin --genesis {dir}/node-1/ledger"""

# Members have not configured the adapter `bitcoin`, so its routes say that. `names.py` has their fields.
_COSIGNED_NODE = """\
GET /node/receipt/{txid}/certified
GET /app/bitcoin/status
GET /app/bitcoin/deposits?before=9
GET /app/bitcoin/withdrawals?before=9
GET /app/bitcoin/watched?from=0
POST /app/bitcoin/addresses {{"account":"0x0000000000000000000000000000000000000001"}}
POST /app/bitcoin/reserves
POST /app/bitcoin/vault
GET /app/bitcoin/debts
GET /app/bitcoin/settlements?before=9
POST /app/bitcoin/headers
POST /app/bitcoin/proofs {proof}
POST /app/bitcoin/relay {{"fee_rate":2,"scanned":0}}"""

# A malformed proof gets the same error as an unknown route, so this one is well-formed: the hash of a block and an
# index, and then twice a transaction with an empty branch. The transaction has version 1, one input and no output.
_BITCOIN_PROOF = "\0" * 36 + ("\1\0\0\0\1" + "\0" * 46 + "\0" * 4) * 2

# Each operation of the gateway's JSON API. A test compares this with the OpenAPI document.
JSON_API = """\
PUT /v1/log/4 {{"message":"hello"}}
GET /v1/log/4
PUT /v1/private-log/4 {{"message":"hello","readers":["everyone"]}}
GET /v1/private-log/4
DELETE /v1/log/4
DELETE /v1/private-log/4
PUT /v1/groups/empty {{"actors":[]}}
POST /v1/payloads {{"content":"AA==","holders":["{holder}"]}}
GET /v1/payloads
GET /v1/payloads/{kept_payload}
GET /v1/payloads/{kept_payload}/content
DELETE /v1/payloads/{kept_payload}
GET /v1/payloads/{kept_payload}/erasure
GET /v1/transactions/{txid}
GET /v1/receipts/{txid}
GET /v1/ethereum/main/receipts/0x{nonce}
GET /v1/service
GET /v1/expiry
GET /v1/nodes
GET /v1/evidence
GET /v1/constitution
GET /v1/proposals?status=all
GET /v1/proposals/{proposal}
GET /v1/rules
GET /v1/events?after=0
GET /v1/changes?only=log
GET /v1/bitcoin/status
POST /v1/bitcoin/addresses {{"account":"0x0000000000000000000000000000000000000001"}}
POST /v1/bitcoin/vault
POST /v1/bitcoin/reserves
GET /v1/bitcoin/deposits?before=9
GET /v1/bitcoin/withdrawals?before=9
GET /v1/bitcoin/debts
GET /v1/bitcoin/settlements?before=9
POST /v1/dry-run {actions}
POST /v1/proposals {actions}
POST /v1/ballots {{"proposal":{proposal},"choice":"accept"}}
POST /v1/statements/prepare
POST /v1/statements/submit"""

# By the field of `synod gateway --json` that has the URL.
_GATEWAY = {
    "url": "GET /\nPOST / {call}\nPOST /main {call}\nPOST /main/audit {call}\nPOST /t/00 {call}\n"
    f"GET /liveness\nGET /readiness\nGET /openapi.json\n{JSON_API}",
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
access_getRules ["0xcA11bde05977b3631167028862bE2a173976CA11"]
txpool_status []"""

_TRACERS = ("callTracer", "prestateTracer", "4byteTracer", "noopTracer")


def facts(program: Path, methods: Iterable[str]) -> set[str]:
    """Starts sandboxes, which run this module. `methods` are the JSON-RPC methods to try."""
    return {line for sandbox in _SANDBOXES for line in _of_sandbox(program, sandbox, methods)}


def _of_sandbox(program: Path, name: str, methods: Iterable[str]) -> set[str]:
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "methods").write_text("\n".join(sorted(methods)))
        environment = {name: value for name, value in os.environ.items() if not name.startswith("SYNOD_")}
        environment |= {"PYTHON": sys.executable, "PYTHONPATH": str(Path(__file__).parents[1]), "PROGRAM": str(program)}
        command = f'"$PYTHON" -B -m {__name__} {name} >answers'
        arguments = [str(program), "sandbox", *_SANDBOXES[name].split(), "--exec", command]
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
        self.node_urls: list[str] = [node["url"] for node in network["nodes"]]
        self.node_url = self.node_urls[0]
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls_of_proxy = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls_of_monitor = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        for context in (self.tls, self.tls_of_proxy, self.tls_of_monitor):
            context.load_verify_locations(folder / network["service_certificate"])
        self.tls.load_cert_chain(folder / network["identity"]["certificate"], folder / network["identity"]["key"])
        # For the placeholders in requests.
        self.values = {"dir": str(folder), "member": str(folder / "members/member-1"), "nonce": "0" * 64}
        self.values["call"] = '{"jsonrpc":"2.0","id":1,"method":"eth_chainId","params":[]}'
        self.values["actions"] = '{"actions":[{"action":"set_state_quota","bytes":2000000000}]}'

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
        for header, request in _HEADERS.items():
            self.request(f"node, with a malformed {header},", self.node_url, request, headers={header: "?"})
        self.tls_of_monitor.load_cert_chain("monitor.crt", "monitor.key")
        for request in _MONITORING.splitlines():
            self.request("node, to a monitor,", self.node_url, request, tls=self.tls_of_monitor)
            self.request("node, to a proxy,", self.node_url, request, tls=self.tls_of_proxy)
        # The requests to the node have deleted the first payload.
        kept = self.command("payload put file --holder member-1")
        self.values |= {"kept_payload": str(kept["id"]), "holder": kept["holders"][0]}
        self.ask_the_gateway()

    def ask_the_cosigned_network(self) -> None:
        self.values["txid"] = self.command("log put --key 1 --message hello")["txid"]
        self.values["proof"] = _BITCOIN_PROOF
        for command in _COSIGNED_COMMANDS.splitlines():
            self.command(command)
        for request in _COSIGNED_NODE.splitlines():
            self.request("node", self.node_url, request)
        status = json.loads(self.send(self.node_url, "GET", "/node/status", "")[1])
        self.lines.update(shapes("node GET /node/status .cosigners", status["cosigners"]))
        # Some metrics exist only at the leader, and others only with peers.
        for url in self.node_urls:
            self.lines.update(metrics(self.send(url, "GET", "/node/metrics", "")[1].decode()))

    def ask_the_gateway(self) -> None:
        ports = "--rpc-port 0 --tessera-port 0 --corda-port 0 --sawtooth-port 0 --sawtooth-component 127.0.0.1:0"
        arguments = [os.environ["PROGRAM"], "gateway", "--json", "--console", *ports.split()]
        arguments += ["--api", "nodes,receipts,log,payloads,governance,signing,bitcoin,feed"]
        with subprocess.Popen(arguments, stdout=subprocess.PIPE) as gateway:
            try:
                urls = json.loads(gateway.stdout.readline() if gateway.stdout else "")
                self.lines.update(shapes("synod gateway", urls))
                for field, requests in _GATEWAY.items():
                    for request in requests.splitlines():
                        self.request(field.removesuffix("url").rstrip("_") or "gateway", urls[field], request)
                for method, _, parameters in (call.partition(" ") for call in _CALLS.splitlines()):
                    self.lines.update(shapes(f"JSON-RPC {method}", self.call(urls["url"], method, parameters)))
                for tracer in _TRACERS:
                    traces = self.call(urls["url"], "debug_traceBlockByNumber", f'["0x1",{{"tracer":"{tracer}"}}]')
                    self.lines.update(shapes(f"JSON-RPC debug_traceBlockByNumber {tracer}", traces))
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

    def request(self, server: str, url: str, template: str, **options: Any) -> None:
        """`options` are those of `send`."""
        method, path, body, *_ = [*template.split(" ", 2), ""]
        subject = f"{server} {method} {path}"
        path, body = path.format_map(self.values), body.format_map(self.values)
        deadline = time.monotonic() + ANSWER_TIMEOUT
        response, content = self.send(url, method, path, body, **options)
        while response.status == 503 and time.monotonic() < deadline:
            time.sleep(_RETRY_PAUSE)
            response, content = self.send(url, method, path, body, **options)
        document = _json(content)
        error = document.get("error") if isinstance(document, dict) else None
        code = f", code {error['code']}" if isinstance(error, dict) and "code" in error else ""
        self.lines.add(f"{subject}: status {response.status}{code}")
        if path != "/openapi.json":  # `openapi.py` checks its content
            self.lines.update(shapes(subject, document))
        self.lines.update(f"{subject}: header {name}" for name in response.headers if name.startswith("synod-"))

    def call(self, url: str, method: str, parameters: str) -> Any:
        body = f'{{"jsonrpc":"2.0","id":1,"method":"{method}","params":{parameters}}}'
        return json.loads(self.send(url, "POST", "/", body)[1])

    def send(
        self,
        url: str,
        method: str,
        path: str,
        body: str,
        *,
        headers: dict[str, str] | None = None,
        tls: ssl.SSLContext | None = None,
    ) -> tuple[http.client.HTTPResponse, bytes]:
        """The response, and its body unless that is an endless stream."""
        address = urlsplit(url)
        connection = http.client.HTTPConnection(address.netloc)
        connection.sock = socket.create_connection((connection.host, connection.port), ANSWER_TIMEOUT)
        try:
            if address.scheme == "https":
                name = "governance.synod.internal" if path.startswith("/gov/") else "localhost"
                context = tls or (self.tls_of_proxy if path.startswith("/encapsulated") else self.tls)
                connection.sock = context.wrap_socket(connection.sock, server_hostname=name)
            connection.request(
                method, path, body.encode() or None, {"content-type": "application/json"} | (headers or {})
            )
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
    if sys.argv[1] == "cosigned":
        client.ask_the_cosigned_network()
    else:
        client.ask_everything()
    print("\n".join(client.lines))
