"""Imports the suite's chain, which passes through all forks, as a historic instance."""

import json
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import rlp
from node import Node

# genesis.json lists the accounts, but not the root of their trie.
GENESIS_STATE_ROOT = "0xdc43f460541a253c0f64b6943ef83fa3bd601699a255622f088d46f7fde359fc"
EMPTY_TRIE_ROOT = "0x56e81f171bcc55a6ff8345e692c0f86e5b48e01b996cadc001622fb5e363b421"

# The forks of Synod's schedule, each with the field of genesis.json that says when it begins.
FORKS_BY_BLOCK = {
    "homestead": "homesteadBlock",
    "tangerine": "eip150Block",
    "spurious dragon": "eip158Block",
    "byzantium": "byzantiumBlock",
    "petersburg": "constantinopleBlock",
    "istanbul": "istanbulBlock",
    "berlin": "berlinBlock",
    "london": "londonBlock",
    "merge": "mergeNetsplitBlock",
}
FORKS_BY_TIME = {"shanghai": "shanghaiTime", "cancun": "cancunTime", "prague": "pragueTime", "osaka": "osakaTime"}

# The fields in the order of their encoding (yellow paper, section 4.4, and later EIPs). JSON has no leading zeros in
# numbers, so each field has its type.
HEADER = {
    "parentHash": bytes,
    "sha3Uncles": bytes,
    "miner": bytes,
    "stateRoot": bytes,
    "transactionsRoot": bytes,
    "receiptsRoot": bytes,
    "logsBloom": bytes,
    "difficulty": int,
    "number": int,
    "gasLimit": int,
    "gasUsed": int,
    "timestamp": int,
    "extraData": bytes,
    "mixHash": bytes,
    "nonce": bytes,
    "baseFeePerGas": int,
    "withdrawalsRoot": bytes,
    "blobGasUsed": int,
    "excessBlobGas": int,
    "parentBeaconBlockRoot": bytes,
    "requestsHash": bytes,
}
WITHDRAWAL = {"index": int, "validatorIndex": int, "address": bytes, "amount": int}


@dataclass(frozen=True)
class Block:
    """`header` includes uncles and withdrawals, as a node takes them. `transactions` are signed."""

    header: dict[str, Any]
    transactions: list[bytes]


def import_chain(node: Node, instance: str, folder: Path) -> None:
    """Imports the chain in `folder` at the path `instance`. A block with a wrong hash ends the script."""
    genesis = json.loads((folder / "genesis.json").read_text())
    blocks = [decode_block(item) for item in rlp.decode((folder / "chain.rlp").read_bytes())]
    head_hash = json.loads((folder / "headfcu.json").read_text())["params"][0]["headBlockHash"]
    hashes = [block.header["parentHash"] for block in blocks] + [head_hash]

    node.request("PUT", instance, instance_settings(genesis, hashes[0]))
    for block, expected in zip([genesis_block(genesis), *blocks], hashes, strict=True):
        node.request("POST", f"{instance}/blocks", block.header)
        if block.transactions:
            node.request("POST", f"{instance}/transactions", rlp.encode_strings(block.transactions))
        found = node.request("POST", f"{instance}/blocks/close")["hash"]
        if found != expected:
            sys.exit(f"import: the hash of block {int(block.header['number'], 16)} is {found}, expected {expected}")
    node.request("POST", f"{instance}/complete")


def instance_settings(genesis: dict[str, Any], genesis_hash: str) -> dict[str, Any]:
    config = genesis["config"]
    forks = [{"fork": fork, "block": config[field]} for fork, field in FORKS_BY_BLOCK.items()]
    forks += [{"fork": fork, "timestamp": config[field]} for fork, field in FORKS_BY_TIME.items()]
    alloc = {"0x" + address.removeprefix("0x"): account for address, account in genesis["alloc"].items()}
    return {"chain_id": hex(config["chainId"]), "forks": forks, "alloc": alloc, "blockHashes": {"0": genesis_hash}}


def genesis_block(genesis: dict[str, Any]) -> Block:
    header = {field: genesis[field] for field in ("timestamp", "gasLimit", "difficulty", "mixHash", "extraData")}
    header |= {
        "number": "0x0",
        "miner": genesis["coinbase"],
        "nonce": "0x" + "00" * 8,
        "parentHash": "0x" + "00" * 32,
        "stateRoot": GENESIS_STATE_ROOT,
        "receiptsRoot": EMPTY_TRIE_ROOT,
    }
    return Block(header, transactions=[])


def decode_block(block: rlp.Item) -> Block:
    fields, transactions, uncles, *since_shanghai = block.children()
    header = to_json(fields, HEADER)
    header["uncles"] = [to_json(uncle, HEADER) for uncle in uncles.children()]
    if since_shanghai:
        header["withdrawals"] = [to_json(withdrawal, WITHDRAWAL) for withdrawal in since_shanghai[0].children()]
    # A legacy transaction is a list and keeps its prefix. A typed transaction is a string.
    signed = [item.encoded if item.is_list else item.payload for item in transactions.children()]
    return Block(header, signed)


def to_json(record: rlp.Item, fields: dict[str, type]) -> dict[str, Any]:
    """Names the values of a list. Headers of early forks lack the last fields."""
    named = {}
    for (name, kind), value in zip(fields.items(), record.children(), strict=False):
        named[name] = hex(int.from_bytes(value.payload, "big")) if kind is int else "0x" + value.payload.hex()
    return named
