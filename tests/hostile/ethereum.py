"""Builds Ethereum transactions and JSON-RPC requests, without a library."""

import json
from collections.abc import Iterable, Sequence
from typing import Any, TypeAlias

from network import Network, Request

# The live instance of a sandbox, and the most gas that it allows a transaction.
MAIN = "/app/evm/main"
GAS_MAX = 30_000_000

# JUMPDEST, PUSH1 0, JUMP. As the code that creates a contract, this loop uses up all gas.
ENDLESS_LOOP = bytes.fromhex("5b600056")
# Seven times PUSH3 500000, PUSH1 0, LOG0, and then STOP. Each log has 500,000 zeros.
LARGE_LOGS = bytes.fromhex("6207a1206000a0" * 7 + "00")

SECP256K1_GENERATOR_X = 0x79BE667EF9DCBBAC55A06295CE870B07029BFCDB2DCE28D959F2815B16F81798
SECP256K1_ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141

Encodable: TypeAlias = bytes | int | Sequence["Encodable"]


def call(method: str, *parameters: object, request_id: int = 1) -> dict[str, Any]:
    return {"jsonrpc": "2.0", "id": request_id, "method": method, "params": parameters}


def send_raw(transaction: bytes, request_id: int = 1) -> dict[str, Any]:
    return call("eth_sendRawTransaction", "0x" + transaction.hex(), request_id=request_id)


def to_main(body: object) -> Request:
    """The request that posts a call, or a batch of calls, to the live instance."""
    return Request("POST", MAIN, body)


def chain_id(network: Network) -> int:
    return int(network.send(to_main(call("eth_chainId"))).json()["result"], 16)


def keccak(network: Network, data: bytes) -> bytes:
    """Lets a node compute Keccak-256, which Python lacks."""
    digest = network.send(to_main(call("web3_sha3", "0x" + data.hex()))).json()["result"]
    return bytes.fromhex(digest.removeprefix("0x"))


def keyless_transaction(
    gas: int, *, to: bytes = b"", data: bytes = b"", chain: int | None = None, sender: int = 1
) -> bytes:
    """A legacy transaction with the signature r = 1, s = `sender`. Each value of s recovers to another address."""
    v = 27 if chain is None else 2 * chain + 35
    return rlp([0, 0, gas, to, 0, data, v, 1, sender])


def creations(code: bytes, chain: int, senders: Iterable[int]) -> Request:
    """A batch with one transaction for each sender, which runs `code` with the most gas."""
    transactions = [keyless_transaction(GAS_MAX, data=code, chain=chain, sender=sender) for sender in senders]
    return to_main([send_raw(transaction, index) for index, transaction in enumerate(transactions)])


def first_payment(network: Network, to: bytes, value: int) -> bytes:
    """A payment with nonce 0 from the sandbox's first account, whose key is public."""
    key = int(json.loads((network.folder / "accounts.json").read_text())[0]["private_key"], 16)
    chain = chain_id(network)
    fields: list[Encodable] = [0, 0, 21_000, to, value, b""]
    digest = int.from_bytes(keccak(network, rlp([*fields, chain, 0, 0])), "big")
    # With the ECDSA nonce 1, the point R is the generator, so the signature needs no arithmetic on the curve.
    r = SECP256K1_GENERATOR_X
    s = (digest + r * key) % SECP256K1_ORDER
    v = 2 * chain + 35
    # EIP-2 allows only the lower of the two values of s. Negating s flips the parity in v.
    if s > SECP256K1_ORDER // 2:
        s = SECP256K1_ORDER - s
        v += 1
    return rlp([*fields, v, r, s])


def rlp(item: Encodable) -> bytes:
    """Ethereum's Recursive Length Prefix encoding (yellow paper, appendix B)."""
    if isinstance(item, int):
        return rlp(big_endian(item))
    if not isinstance(item, bytes):
        return with_prefix(0xC0, b"".join(map(rlp, item)))
    if len(item) == 1 and item[0] < 0x80:
        return item
    return with_prefix(0x80, item)


def with_prefix(kind: int, payload: bytes) -> bytes:
    if len(payload) <= 55:
        return bytes([kind + len(payload)]) + payload
    length = big_endian(len(payload))
    return bytes([kind + 55 + len(length)]) + length + payload


def big_endian(number: int) -> bytes:
    return number.to_bytes((number.bit_length() + 7) // 8, "big")
