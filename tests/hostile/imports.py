"""Cases in which the attacker imports a block into its own instance, and so chooses the header."""

from collections.abc import Mapping

from ethereum import ENDLESS_LOOP, keyless_transaction, rlp
from network import Network, Node, Request
from service import expect_good_service

INSTANCE = "/app/evm/mine"
U64_MAX = "0xffffffffffffffff"


def blob_price(network: Network) -> None:
    """An imported header with the highest price of blobs, sent through a follower, stops no node."""
    header = {"baseFeePerGas": "0x1", "withdrawals": [], "blobGasUsed": "0x0", "excessBlobGas": U64_MAX}
    expect_good_service(network, lambda: open_block(network, network.follower, "cancun", alloc={}, header=header))


def endless_import(network: Network) -> None:
    """An endless loop in an imported transaction, with gas for a century, delays no other user."""
    contract = bytes.fromhex("11" * 20)
    alloc = {"0x" + contract.hex(): {"code": "0x" + ENDLESS_LOOP.hex()}}
    transaction = keyless_transaction(1 << 62, to=contract)

    def attack() -> None:
        open_block(network, network.leader, "homestead", alloc=alloc, header={"gasLimit": U64_MAX})
        network.send(Request("POST", f"{INSTANCE}/transactions", rlp([transaction])))

    expect_good_service(network, attack)


def open_block(
    network: Network, node: Node, fork: str, *, alloc: Mapping[str, object], header: Mapping[str, object]
) -> None:
    """Creates the instance, and opens its first block. `header` adds fields to a plain header, or replaces them."""
    plain_header = {"number": "0x1", "timestamp": "0x1", "gasLimit": "0x1c9c380", "miner": "0x" + "00" * 20}
    network.send(Request("PUT", INSTANCE, {"chain_id": "0x5", "fork": fork, "alloc": alloc}), node)
    network.send(Request("POST", f"{INSTANCE}/blocks", {**plain_header, **header}), node)
