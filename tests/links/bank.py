"""Transfers of an ERC-20 token. The total must hold in every block, and the final balances must fit the transfers."""

import json
import random
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from client import Gateway
from ethereum import Account
from network import CHAIN_ID

_TRANSFER = bytes.fromhex("a9059cbb")
_BALANCE_OF = bytes.fromhex("70a08231")
_FUNDS = 10**9


class RpcError(Exception):
    pass


def _rpc(gateway: Gateway, method: str, *parameters: Any) -> Any:
    status, body = gateway.call("POST", "", {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters})
    if status != 200 or "result" not in json.loads(body):
        raise RpcError(body)
    return json.loads(body)["result"]


def _transfer(to: Account, amount: int) -> bytes:
    return _TRANSFER + to.address.rjust(32, b"\0") + amount.to_bytes(32, "big")


@dataclass
class Holder:
    account: Account = field(default_factory=Account)
    #: The receiver and the amount of each nonce. All but the last were acknowledged, and that too unless it is pending.
    sent: list[tuple[Account, int]] = field(default_factory=list)
    pending: str | None = None


class Bank:
    def __init__(self, gateway: Gateway, code: bytes, holders: int) -> None:
        """Deploys a token whose `code` gives the supply to the deployer, and funds the holders."""
        issuer = Account()
        self.holders = [Holder() for _ in range(holders)]
        self.operations = 0
        self._violations: list[str] = []
        receipt = _rpc(gateway, "eth_sendRawTransactionSync", issuer.sign(CHAIN_ID, 0, b"", code))
        self._token = bytes.fromhex(receipt["contractAddress"][2:])
        for nonce, holder in enumerate(self.holders, 1):
            data = _transfer(holder.account, _FUNDS)
            _rpc(gateway, "eth_sendRawTransactionSync", issuer.sign(CHAIN_ID, nonce, self._token, data))

    def step(self, gateway: Gateway, holder: Holder) -> None:
        """Sends a new transfer or repeats the last one, and then checks the total."""
        is_first = holder.pending is None
        if holder.pending is None:
            to, amount = random.choice([it.account for it in self.holders if it is not holder]), random.randint(1, 999)
            holder.pending = holder.account.sign(CHAIN_ID, len(holder.sent), self._token, _transfer(to, amount))
            holder.sent.append((to, amount))
        try:
            _rpc(gateway, "eth_sendRawTransaction", holder.pending)
        except RpcError as error:
            if "nonce too low" not in str(error):
                return
            if is_first:
                self._violations.append(f"failed but applied: the first attempt of a transfer got {error}")
        holder.pending = None
        self.operations += 1
        try:
            block = _rpc(gateway, "eth_blockNumber")
            total = sum(self._balance(gateway, it.account, block) for it in self.holders)
        except RpcError:
            return
        self.operations += 1
        if total != _FUNDS * len(self.holders):
            self._violations.append(f"wrong total: {total} in block {block}")

    def check(self, gateway: Gateway) -> Iterator[str]:
        yield from self._violations
        expected = {holder.account: _FUNDS for holder in self.holders}
        for holder in self.holders:
            count = int(_rpc(gateway, "eth_getTransactionCount", f"0x{holder.account.address.hex()}", "latest"), 16)
            if not len(holder.sent) - bool(holder.pending) <= count <= len(holder.sent):
                yield f"lost: an account has sent {len(holder.sent)} transfers, but has the nonce {count}"
            for to, amount in holder.sent[:count]:
                expected[holder.account] -= amount
                expected[to] += amount
        for account, amount in expected.items():
            if (balance := self._balance(gateway, account, "latest")) != amount:
                yield f"wrong balance: {balance} instead of {amount}"

    def _balance(self, gateway: Gateway, account: Account, block: str) -> int:
        data = _BALANCE_OF + account.address.rjust(32, b"\0")
        return int(_rpc(gateway, "eth_call", {"to": f"0x{self._token.hex()}", "data": f"0x{data.hex()}"}, block), 16)
