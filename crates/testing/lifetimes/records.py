"""What the application has written, how a reader finds it, and what its receipt proves."""

import json
from abc import ABC, abstractmethod
from dataclasses import dataclass
from hashlib import sha256

from claims import Violation
from client import Client, Request, Response
from consortium import Party
from network import Network
from node import Node


@dataclass(kw_only=True)
class Record(ABC):
    txid: str
    author: str
    # The IDs of the actors that may read it, with its author.
    readers: set[str]
    content: bytes
    # The digest of the voters from which its certified receipt verifies, if voters have co-signed ever since.
    cosigners: str | None = None

    @abstractmethod
    def is_found_by(self, client: Client, party: Party) -> bool:
        """Whether `party` can read this record. Anything else under the record's ID is a violation."""

    @abstractmethod
    def claims_digest(self) -> bytes:
        """The digest in its receipt, by the section "Claims digests" of the manual."""

    def verify_options(self) -> list[object]:
        """The options with which `synod receipt verify` checks its content."""
        return []

    def compare(self, found: object, expected: object) -> None:
        if found != expected:
            raise Violation("no ID names two things", f"{found!r} is not {self}")


@dataclass(kw_only=True)
class Message(Record):
    """A private message of the log."""

    key: int

    def is_found_by(self, client: Client, party: Party) -> bool:
        response = client.get(party, f"/app/log/private/{self.key}?author={self.author}")
        if not exists(response):
            return False
        self.compare(response.body, self.content)
        return True

    def claims_digest(self) -> bytes:
        author = bytes.fromhex(self.author)
        return adapter_claims(b"log", b"synod log private message v1", author, self.key.to_bytes(8), self.content)

    def verify_options(self) -> list[object]:
        return ["--key", self.key, "--message", self.content.decode(), "--author", self.author]


@dataclass(kw_only=True)
class Payload(Record):
    id: int
    holders: list[str]
    # False if no node has acknowledged the content, or if a recovery or a vote has given it up.
    is_stored: bool

    def is_found_by(self, client: Client, party: Party) -> bool:
        response = client.get(party, f"/app/payloads/{self.id}")
        if not exists(response):
            return False
        self.compare(response.json()["digest"], sha256(self.content).hexdigest())
        return True

    def claims_digest(self) -> bytes:
        author = bytes.fromhex(self.author)
        holders = bytes.fromhex("".join(sorted(self.holders)))
        return adapter_claims(b"payloads", b"synod payload v1", author, sha256(self.content).digest(), holders)

    def copies(self, network: Network) -> list[Node]:
        """The listed nodes of its holders that have its file."""
        return [node for node in network.nodes_of(*self.holders) if node.payload_file(self.id).exists()]


@dataclass(kw_only=True)
class Transaction(Record):
    """A confidential transaction of Ethereum. Its input is the content."""

    hash: str

    def is_found_by(self, client: Client, party: Party) -> bool:
        response = client.read(party, json_rpc("eth_getTransactionByHash", self.hash))
        if not exists(response):
            return False
        if "result" not in response.json():
            raise Violation("the network answers reads", response)
        transaction = response.json()["result"]
        if transaction is None:
            return False
        self.compare(transaction["input"], "0x" + self.content.hex())
        return True

    def claims_digest(self) -> bytes:
        digest = bytes.fromhex(self.hash.removeprefix("0x"))
        succeeded = b"\x01"
        return adapter_claims(b"evm", b"synod evm live transaction v1", digest, succeeded, b"main")

    def verify_options(self) -> list[object]:
        return ["--transaction", self.hash]


def json_rpc(method: str, *parameters: object) -> Request:
    call = {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}
    return Request("POST", "/app/evm/main", json.dumps(call).encode())


def exists(response: Response) -> bool:
    if response.status not in (200, 404):
        raise Violation("the network answers reads", response)
    return response.status == 200


def adapter_claims(adapter: bytes, *fields: bytes) -> bytes:
    content_digest = sha256(b"".join(fields)).digest()
    return sha256(b"synod adapter claims v1" + content_digest + adapter).digest()
