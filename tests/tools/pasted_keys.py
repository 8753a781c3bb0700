"""Pastes private keys into each place of an actor or an account, in the environment of `synod sandbox --exec`.

The command reaches the node through a proxy that ends TLS, and records all that it sends. A gateway accepts no such
proxy, because it verifies the node. Its errors show that it has refused a request itself.
"""

import asyncio
import contextlib
import json
import os
import shlex
import ssl
import subprocess
import threading
import unittest
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlsplit

SANDBOX = Path(os.environ["SYNOD_DIR"])
MEMBER = SANDBOX / "members/member-1"

DIGITS = "4c0883a69102937d6231471b5dbb6204fe5129617082792ae468d01a3f362318"
PEM = (SANDBOX / "members/member-2.key").read_text()
MNEMONIC = "zebra walrus " * 11 + "zebra wagon"
BITCOIN_KEY = "K" + "wx" * 25 + "y"
KEYS = (DIGITS, DIGITS.upper(), f"0x{DIGITS}", f" {DIGITS}\n", f"0x{DIGITS} ", DIGITS[:-1], PEM, MNEMONIC, BITCOIN_KEY)

# Even the start of a key must not appear.
TRACES = (DIGITS[:8].encode(), bytes.fromhex(DIGITS[:16]), PEM.splitlines()[1][48:].encode(), b"walrus", b"wxwxwx")

# The contract of this transaction stops at once. Its signature is of no known key.
CREATION = "0xd8808083030d4080808a60015ff3000000000000820a950101"

NEW_NODE = "--name n --address n.example:1 --client-address 127.0.0.1:1 --peer-address 127.0.0.1:2"

COMMANDS = f"""\
contract show KEY
contract check KEY
contract check CONTRACT --abi KEY
contract protect KEY --preset erc20
contract protect CONTRACT --reader KEY
contract protect CONTRACT --reader=KEY --dry-run --json
contract protect CONTRACT --preset erc20 --abi KEY
contract protect CONTRACT --allow f()=KEY
contract hand-over CONTRACT KEY --yes
log put --key 1 --message text --reader KEY
log get --key 1 --author KEY
log group banks member-2 KEY
log get --key 1 --identity KEY
payload put ca.crt --holder KEY
rule list --member KEY
bitcoin address KEY
feed --only evm/main/KEY
share new --owner KEY --out new.share
node init --dir new --owner KEY {NEW_NODE}
node join --dir new --like {SANDBOX}/node-1 --id 2 --owner KEY {NEW_NODE}
receipt verify ca.crt --key 1 --message text --author KEY
KEY"""

RULES_FILES = (
    "readers = [KEY]",
    "readers = KEY",
    "[functions]\n'f()' = [KEY]",
    "[functions]\n'f(address a)' = { allow = [], only = { a = [KEY] } }",
)


def actions_with(key: str) -> list[dict[str, Any]]:
    """Actions that have `key` in place of an actor or an account."""
    instance = {"name": "main", "chain_id": 1337}
    settings = (
        {"instances": [instance], "auditors": [key]},
        {"instances": [instance | {"access": {"regulators": {key: {"contracts": [], "until": ""}}}}]},
        {"instances": [instance | {"access": {"contracts": {"0x" + "11" * 20: {"manager": key}}}}]},
    )
    return [
        {"action": "remove_member", "id": key},
        {"action": "replace_node", "node": 1, "owner": key},
        {"action": "settle_bitcoin", "debt": "reserve", "amount": 1, "remedy": "pay", "to": key},
        {"action": "set_adapter", "name": "sawtooth", "settings": json.dumps({"families": {}, "readers": [key]})},
        *({"action": "set_adapter", "name": "evm", "settings": json.dumps(each)} for each in settings),
    ]


def write_proposal(*actions: dict[str, Any]) -> None:
    lines = (["[[action]]", *(f"{name} = {json.dumps(value)}" for name, value in each.items())] for each in actions)
    Path("proposal.toml").write_text("\n".join(line for table in lines for line in table))


class Recorder:
    """A proxy for the sandbox's node, with a certificate of its own. `recorded.json` is its network file."""

    def __init__(self) -> None:
        self.sent = bytearray()
        network = json.loads(Path(os.environ["SYNOD_NODES"]).read_text())
        self._node = urlsplit(network["nodes"][0]["url"])
        self._upstream = ssl.create_default_context(cafile=SANDBOX / "service.crt")
        self._upstream.check_hostname = False
        self._upstream.verify_flags = ssl.VERIFY_DEFAULT
        self._upstream.load_cert_chain(f"{MEMBER}.crt", f"{MEMBER}.key")
        self._names: dict[object, str | None] = {}
        loop = asyncio.new_event_loop()
        server = loop.run_until_complete(asyncio.start_server(self._serve, "127.0.0.1", 0, ssl=self._server_context()))
        threading.Thread(target=loop.run_forever, daemon=True).start()
        node = {"id": 1, "url": f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}"}
        identity = {"certificate": f"{MEMBER}.crt", "key": f"{MEMBER}.key"}
        recorded = {"service_certificate": "ca.crt", "identity": identity, "nodes": [node]}
        Path("recorded.json").write_text(json.dumps(recorded))

    def _server_context(self) -> ssl.SSLContext:
        create = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
        issued = "-CA ca.crt -CAkey ca.key -addext basicConstraints=CA:false"
        for name, options in (("ca", ""), ("proxy", issued)):
            command = f"{create} -subj /CN={name} -keyout {name}.key -out {name}.crt {options}"
            subprocess.run(command.split(), check=True, capture_output=True)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain("proxy.crt", "proxy.key")
        # The name of the server tells a node whether a connection is for governance.
        context.sni_callback = lambda connection, name, _: self._names.update({connection: name})
        return context

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        name = self._names.pop(writer.get_extra_info("ssl_object"), None) or "localhost"
        from_node, to_node = await asyncio.open_connection(
            self._node.hostname, self._node.port, ssl=self._upstream, server_hostname=name
        )
        await asyncio.gather(self._copy(reader, to_node, self.sent), self._copy(from_node, writer, bytearray()))

    @staticmethod
    async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, record: bytearray) -> None:
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while data := await reader.read(1 << 16):
                record.extend(data)
                writer.write(data)


recorder = Recorder()
os.environ["SYNOD_NODES"] = str(Path("recorded.json").resolve())


def synod(*arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
    environment = os.environ | variables
    return subprocess.run(["synod", *arguments], capture_output=True, text=True, env=environment, check=False)


class PastedKeys(unittest.TestCase):
    url: str
    contract: str

    @classmethod
    def setUpClass(cls) -> None:
        command = "synod gateway --json --manage --rpc-port 0 --api log,payloads,governance,signing,bitcoin,feed"
        network = ["--nodes", str(SANDBOX), "--identity", str(MEMBER)]
        gateway = cls.enterClassContext(subprocess.Popen(command.split() + network, stdout=subprocess.PIPE))
        cls.addClassCleanup(gateway.kill)
        cls.url = json.loads(gateway.stdout.readline() if gateway.stdout else "")["url"]
        cls.contract = cls.call("eth_sendRawTransactionSync", CREATION)["result"]["contractAddress"]

    @classmethod
    def request(cls, method: str, path: str, body: object = None) -> Any:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(cls.url + path, data, {"content-type": "application/json"}, method=method)
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            return json.load(error)

    @classmethod
    def call(cls, method: str, *params: object) -> Any:
        return cls.request("POST", "/", {"jsonrpc": "2.0", "id": 1, "method": method, "params": params})

    def assert_secret(self, what: object, output: str) -> None:
        sent = bytes(recorder.sent)
        recorder.sent.clear()
        for trace in TRACES:
            self.assertNotIn(trace.lower(), output.encode().lower(), f"printed: {what}")
            self.assertFalse(trace.lower() in sent.lower(), f"sent: {what}")

    def assert_refused(self, line: str, key: str = "", **variables: str) -> None:
        arguments = [word.replace("CONTRACT", self.contract).replace("KEY", key) for word in shlex.split(line)]
        result = synod(*arguments, **variables)
        self.assert_secret(arguments, result.stdout + result.stderr)
        self.assertIn(result.returncode, (1, 2), arguments)

    def assert_succeeds(self, line: str) -> str:
        result = synod(*line.split())
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stdout

    def test_arguments(self) -> None:
        for key in KEYS:
            for line in COMMANDS.splitlines():
                with self.subTest(line=line, key=key[:4]):
                    self.assert_refused(line, key)

    def test_variables(self) -> None:
        for key in KEYS:
            self.assert_refused("log get --key 1", SYNOD_IDENTITY=key)
            self.assert_refused("log get --help", SYNOD_IDENTITY=key)

    def test_rules_files(self) -> None:
        for key in KEYS:
            for text in RULES_FILES:
                with self.subTest(text=text, key=key[:4]):
                    Path("rules.toml").write_text(text.replace("KEY", json.dumps(key)))
                    self.assert_refused("contract protect CONTRACT --rules rules.toml")

    def test_proposals_and_standing_rules(self) -> None:
        for key in KEYS:
            for action in actions_with(key):
                with self.subTest(action=action):
                    write_proposal(action)
                    self.assert_refused("proposal submit proposal.toml")
                    self.assert_refused("proposal submit proposal.toml --dry-run --json")
            rule = f"kinds = ['add_node']\ncondition = {{ is = {{ proposer_is = [{json.dumps(key)}] }} }}"
            Path("rule.toml").write_text(rule)
            self.assert_refused("rule set rule.toml")

    def test_founding(self) -> None:
        def check(auditor: str) -> subprocess.CompletedProcess[str]:
            settings = json.dumps({"instances": [], "auditors": [auditor]})
            Path("founding.toml").write_text(
                f"network = {{ name = 'n' }}\nmember = [{{ name = 'm', certificate_file = '{MEMBER}.crt' }}]\n"
                f"adapter = [{{ name = 'evm', settings = {json.dumps(settings)} }}]"
            )
            return synod("constitution", "check", "founding.toml")

        self.assertEqual(check(self.request("GET", "/v1/constitution")["actor"]).returncode, 0)
        for key in KEYS:
            result = check(key)
            self.assert_secret(key, result.stdout + result.stderr)
            self.assertEqual(result.returncode, 1)

    def test_gateway(self) -> None:
        for key in KEYS:
            in_url = quote(key, safe="")
            requests = [
                ("PUT", "/v1/log/1", {"message": "text", "readers": [key]}),
                ("PUT", "/v1/log/1", {"message": "text", "readers": key}),
                ("GET", f"/v1/log/1?author={in_url}", None),
                ("PUT", "/v1/groups/banks", {"actors": [key]}),
                ("POST", "/v1/payloads", {"content": "AA==", "holders": [key]}),
                ("GET", f"/v1/changes?only=evm/main/{in_url}", None),
                ("POST", "/v1/bitcoin/addresses", {"account": key}),
                *(("POST", "/v1/proposals", {"actions": [action]}) for action in actions_with(key)),
                *(("POST", "/v1/dry-run", {"actions": [action]}) for action in actions_with(key)),
            ]
            calls = [
                ("access_getRules", key),
                ("access_setManager", self.contract, key),
                ("access_checkRules", self.contract, {"rules": {"readers": [key]}}),
                ("access_setRules", self.contract, {"readers": [key]}),
                ("access_prepareRules", self.contract, {"functions": {"f()": [key]}}),
            ]
            for request in requests + calls:
                with self.subTest(request=request):
                    response = self.request(*request) if request in requests else self.call(*request)
                    self.assert_secret(request, json.dumps(response))
                    self.assertRegex(json.dumps(response["error"]), "RequestNotValid|StatementNotValid|it was not sent")
            # An ID that is no member's has no rules, so the gateway responds without asking a node.
            request = ("GET", f"/v1/rules?member={in_url}", None)
            response = self.request(*request)
            self.assert_secret(request, json.dumps(response))
            self.assertTrue(response == {"rules": []} or response["error"]["code"] == "RequestNotValid", response)

    def test_ids_of_present_former_and_proposed_actors_are_sent(self) -> None:
        self.assert_succeeds("identity new --name Eve --out eve")
        proposed, former, present = (
            json.loads(self.assert_succeeds(f"identity show --json {path}"))["certificates"][0]["id"]
            for path in ("eve", SANDBOX / "participants/participant-2", SANDBOX / "members/member-2")
        )
        self.assert_refused(f"log group banks {proposed}")
        write_proposal({"action": "remove_participant", "id": former})
        number = json.loads(self.assert_succeeds("proposal submit proposal.toml --json"))["proposal"]
        self.assert_succeeds(f"ballot submit {number} accept")
        second = f"--nodes {SANDBOX}/network.json --identity {SANDBOX}/members/member-2"
        self.assertIn("accepted", self.assert_succeeds(f"ballot submit {number} accept {second}"))
        # A proposal may name the actor that it admits.
        admission = {"action": "add_member", "name": "Eve", "certificate_file": "eve.crt"}
        write_proposal(admission, {"action": "replace_node", "node": 1, "owner": proposed})
        self.assertNotIn("NoSuchActor", synod("proposal", "submit", "proposal.toml", "--dry-run").stderr)
        write_proposal(admission)
        self.assert_succeeds("proposal submit proposal.toml")

        for actor in (proposed, former, present):
            recorder.sent.clear()
            self.assert_succeeds(f"log group banks {actor}")
            self.assertIn(actor.encode(), recorder.sent, "the recorder sees what is sent")
            self.assertIn("txid", self.request("PUT", "/v1/groups/banks", {"actors": [actor]}))
            self.assertIn(actor, self.call("synod_publishedIds")["result"])
        self.assert_succeeds(f"share new --owner {present} --out present.share")


if __name__ == "__main__":
    unittest.main()
