"""Logins of several accounts. They need a confidential sandbox, because only that checks the sender of a call."""

import os
import subprocess
import unittest
from collections.abc import Callable
from typing import Any
from unittest import mock

import urllib3
from synod import Client, SynodError
from synod._http import Http

URL = os.environ["SYNOD_RPC_URL"]
# The code of a deployment that returns its caller.
RETURN_CALLER = "0x3360005260206000f3"
UNPROVEN = -32001


def wallet(key: str, *words: str) -> str:
    return subprocess.check_output(["cast", "wallet", *words, "--private-key", key], text=True).strip()


def signer(key: str) -> Callable[[str], bytes]:
    return lambda text: bytes.fromhex(wallet(key, "sign", text)[2:])


def call_as(account: str, token: str) -> Any:
    params = [{"from": account, "data": RETURN_CALLER}, "latest"]
    body = {"jsonrpc": "2.0", "id": 1, "method": "eth_call", "params": params}
    return urllib3.request("POST", f"{URL}/main/t/{token}", json=body, timeout=60).json()


SIGNERS = {wallet(key, "address"): signer(key) for key in ["08" * 32, "09" * 32]}
client = Client(URL)


class SeveralAccounts(unittest.TestCase):
    def test_one_token_calls_as_each_account(self) -> None:
        token = client.login(SIGNERS)
        for account in SIGNERS:
            self.assertEqual(int(call_as(account, token)["result"], 16), int(account, 16))
        self.assertEqual(call_as("0x" + "11" * 20, token)["error"]["code"], UNPROVEN)

    def test_a_login_needs_signers(self) -> None:
        for account in [{}, "0x" + "11" * 20]:
            with self.assertRaisesRegex(SynodError, "ArgumentNotValid"):
                client.login(account)

    def test_a_failure_names_its_cause_and_ends_the_logins(self) -> None:
        send = Http.call
        rows = [("status 502: no route to PATH", "502: no route"), ("status 404: the path must be /, ", "upgrade")]
        for text, expected in rows:
            tried: list[str] = []

            def fail_if_joined(http: Http, *args: Any, text: str = text, tried: list[str] = tried) -> Any:
                token = args[2].partition("/t/")[2]
                if len(token) <= 80:
                    return send(http, *args)
                tried += [token[:80], token[80:]]
                raise SynodError("HttpError", text.replace("PATH", args[2]))

            with (
                mock.patch.object(Http, "call", fail_if_joined),
                self.assertRaisesRegex(SynodError, expected) as caught,
            ):
                client.login(SIGNERS)
            for account, token in zip(SIGNERS, tried, strict=True):
                self.assertNotIn(token, str(caught.exception))
                self.assertEqual(call_as(account, token)["error"]["code"], UNPROVEN)
