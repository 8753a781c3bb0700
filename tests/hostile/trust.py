"""Cases in which the attacker tries to get what it has no right to: a receipt, a session or a response."""

import http.client
import json
import re
import subprocess
import sys
import time
from urllib.parse import urlsplit

from authority import create_authority
from ethereum import call, first_payment, keccak, send_raw, to_main
from network import Network, Outcome, Request, synod

FOREIGN_ORIGIN = "https://evil.example"


def forged_receipt(network: Network) -> None:
    """A message in the log gets no receipt that claims an Ethereum payment."""
    payment = first_payment(network, to=bytes.fromhex("33" * 20), value=10**18)
    # A successful transaction claims these bytes (docs/src/concepts/ledger.md). A message claims 8 bytes of key, and
    # its text. The tag of the log, the author and the name of the adapter keep the two digests apart.
    claimed = b"synod evm live transaction v1" + keccak(network, payment) + b"\x01" + b"main"
    key = int.from_bytes(claimed[:8], "big")
    forged = receipt_claims(network, network.send(Request("PUT", f"/app/log/{key}", claimed[8:])))

    genuine = receipt_claims(network, network.send(to_main(send_raw(payment))))
    if genuine is None:
        sys.exit("the receipt of a payment claims nothing")
    if forged == genuine:
        sys.exit("before the payment was made, a message got a receipt that claims it")


def receipt_claims(network: Network, write: Outcome) -> object:
    """What `synod receipt verify` reports as the claims of a write, or None."""
    receipt = network.folder / "receipt.cose"
    if write.txid is None or not synod("receipt", "get", write.txid, "--out", receipt).succeeded:
        return None
    verified = synod("receipt", "verify", receipt, "--service", network.service_certificate)
    return verified.json().get("claims") if verified.succeeded else None


def revocation_list(network: Network) -> None:
    """An accepted revocation list revokes its keys, even if it names a distribution point."""
    folder = network.folder / "acme"
    create_authority(folder)

    def stolen_key_is_served() -> bool:
        return network.send(Request("PUT", "/app/log/1", b"hello"), identity=folder / "desk").succeeded

    def is_accepted(list_name: str) -> bool:
        outcome = synod("revoke", folder / list_name, "--identity", folder / "acme")
        time.sleep(1)
        return outcome.succeeded

    network.decide(f'[[action]]\naction = "add_participant"\nname = "Acme"\ncertificate_file = "{folder}/acme.crt"\n')
    if not stolen_key_is_served():
        sys.exit("a key is refused before its revocation")
    if is_accepted("pointed.crl") and stolen_key_is_served():
        sys.exit("a list that revokes a key is in force, and the key is served")
    if not is_accepted("plain.crl") or stolen_key_is_served():
        sys.exit("a list without a distribution point does not revoke its key")


def web_pages(network: Network) -> None:
    """A sandbox with the identity of a real organisation lets no foreign web page read its responses."""
    # The members of a second network bring their own keys. The sandbox creates only the keys of the nodes.
    constitution = network.folder / "founders.toml"
    constitution.write_text(re.sub("(?m)^public_key.*", "", synod("constitution", "show").json()["toml"]))
    command = ["synod", "sandbox", "--constitution", str(constitution), "--identity", str(network.members[0])]
    command += ["--dir", str(network.folder / "second"), "--exec", "echo $SYNOD_RPC_URL; cat"]

    # The end of the block closes the sandbox's input, which stops it.
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as sandbox:
        assert sandbox.stdout is not None
        url = urlsplit(sandbox.stdout.readline().strip())
        if not url.netloc:
            sys.exit("the second sandbox did not start")
        gateway = http.client.HTTPConnection(url.netloc, timeout=10)
        headers = {"content-type": "application/json", "origin": FOREIGN_ORIGIN}
        gateway.request("POST", url.path or "/", json.dumps(call("eth_blockNumber")), headers)
        allowed = gateway.getresponse().headers["access-control-allow-origin"]
    if allowed in ("*", FOREIGN_ORIGIN):
        sys.exit(f"a page of {FOREIGN_ORIGIN} may read responses: access-control-allow-origin is {allowed}")
