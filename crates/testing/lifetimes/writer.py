"""Writes random records: private messages, payloads, and transactions of Ethereum."""

import json
import random
from hashlib import sha256

from adapters import CHAIN_ID
from claims import Violation, attempts
from client import Client, Request, Unavailable
from consortium import Party
from network import Network
from records import Message, Payload, Record, Transaction, json_rpc

# The adapters that get records.
ADAPTERS = ["log", "payloads", "evm"]

# How long an author tries to send the content of a payload. The only node of a holder may be off for longer.
UPLOAD_SECONDS_MAX = 5


class Writer:
    def __init__(self, network: Network, seed: int) -> None:
        self.network = network
        self.client = Client(network)
        self.random = random.Random(seed)
        # Counts all attempts, so that no two records have the same key or content.
        self.number = 0

    def adapters(self) -> list[str]:
        return [adapter for adapter in ADAPTERS if adapter in self.network.consortium.adapters]

    def write(self, adapter: str | None = None) -> Record:
        """Writes to `adapter`, or to any. If an outage outlasts the retries, tries again with another record."""
        writers = {"log": self.put_message, "payloads": self.store_payload, "evm": self.send_transaction}
        write = writers[adapter or self.random.choice(self.adapters())]
        for _ in attempts():
            self.number += 1
            author = self.random.choice(self.network.consortium.actors())
            try:
                record = write(author, f"record {self.number}".encode())
            except Unavailable as error:
                outage = error
            else:
                record.cosigners = self.network.consortium.cosigners
                return record
        raise outage

    def put_message(self, author: Party, content: bytes) -> Record:
        reader = self.random.choice(self.network.consortium.actors())
        request = Request("PUT", f"/app/log/private/{self.number}?readers={reader.id}", content)
        txid = self.client.write(author, request).txid
        return Message(txid=txid, author=author.id, readers={author.id, reader.id}, content=content, key=self.number)

    def store_payload(self, author: Party, content: bytes) -> Record:
        # A sole holder has the last copy, and a second one lets a node repair a damaged copy.
        chosen = self.random.choices(self.network.owners(), k=self.random.randint(1, 2))
        holders = sorted({holder.id for holder in chosen})
        description = {"digest": sha256(content).hexdigest(), "size": len(content), "holders": holders}
        response = self.client.write(author, Request("POST", "/app/payloads", json.dumps(description).encode()))
        payload = Payload(
            txid=response.txid,
            author=author.id,
            readers={author.id, *holders},
            content=content,
            id=response.json()["id"],
            holders=holders,
            is_stored=False,
        )
        payload.is_stored = self.upload(author, payload)
        return payload

    def upload(self, author: Party, payload: Payload) -> bool:
        """Whether a node acknowledges the content. A holder may have lost its last node meanwhile."""
        request = Request("PUT", f"/node/payloads/{payload.id}", payload.content)
        for _ in attempts(UPLOAD_SECONDS_MAX):
            for node in self.network.nodes_of(*payload.holders):
                response = self.client.send(author.identity, node, request, {"synod-at-least": payload.txid})
                if response.status == 200:
                    return True
                if not response.is_temporary() and response.error_code() not in ("HolderWithoutNode", "NotAHolder"):
                    raise Violation("a valid write succeeds", f"{payload}: {response}")
        return False

    def send_transaction(self, author: Party, content: bytes) -> Record:
        request = json_rpc("eth_sendRawTransaction", "0x" + keyless_transaction(content).hex())
        response = self.client.write(author, request)
        digest = response.json().get("result")
        if digest is None:
            raise Violation("a valid write succeeds", response)
        return Transaction(txid=response.txid, author=author.id, readers={author.id}, content=content, hash=digest)


def keyless_transaction(data: bytes) -> bytes:
    """A legacy transaction with the signature r = s = 1. Each `data` recovers to another sender, whose nonce is 0."""
    nonce = gas_price = value = b""
    gas = (50_000).to_bytes(2)
    recipient = b"\xaa" * 20
    v = (2 * CHAIN_ID + 35).to_bytes(2)
    # In RLP, a short string has one byte before it, and the number 1 stands for itself (yellow paper, appendix B).
    strings = [bytes([0x80 + len(field)]) + field for field in (nonce, gas_price, gas, recipient, value, data, v)]
    fields = b"".join(strings) + b"\x01\x01"
    assert len(data) > 1 and len(fields) <= 55, "other sizes need other prefixes"
    return bytes([0xC0 + len(fields)]) + fields
