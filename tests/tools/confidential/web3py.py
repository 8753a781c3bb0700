"""The steps of scenario.mjs with web3.py. Reads [step, arguments...] from each line of input, and prints the result."""

import json
import sys
from pathlib import Path

from web3 import Web3
from web3.exceptions import ContractCustomError, TransactionNotFound
from web3.middleware import SignAndSendRawMiddlewareBuilder

TOKEN = json.loads(Path("artifacts.json").read_text())["Deposit"]
watchers = {}


def connect(url, key=None):
    web3 = Web3(Web3.HTTPProvider(url))
    if key:
        account = web3.eth.account.from_key(key)
        web3.middleware_onion.inject(SignAndSendRawMiddlewareBuilder.build(account), layer=0)
        web3.eth.default_account = account.address
    return web3.eth


def deploy(url, key):
    eth = connect(url, key)
    return eth.wait_for_transaction_receipt(eth.contract(**TOKEN).constructor().transact()).contractAddress


def transfer(url, key, address, to, amount):
    eth = connect(url, key)
    tx_hash = eth.contract(address, **TOKEN).functions.transfer(to, int(amount)).transact()
    return {"hash": tx_hash.to_0x_hex(), "blockNumber": eth.wait_for_transaction_receipt(tx_hash).blockNumber}


def watch(url, address):
    watchers[url] = connect(url).contract(address, **TOKEN).events.Transfer.create_filter(from_block="latest"), []


def poll(url):
    log_filter, amounts = watchers[url]
    amounts.extend(str(event.args.value) for event in log_filter.get_new_entries())
    return amounts


def read(url, query):
    address, tx_hash, block, holder = (query[name] for name in ("token", "hash", "blockNumber", "holder"))
    eth = connect(url)
    token = eth.contract(address, **TOKEN)
    receipt = none_if(TransactionNotFound, lambda: eth.get_transaction_receipt(tx_hash))
    return {
        "symbol": token.functions.symbol().call(),
        "balance": none_if(ContractCustomError, lambda: str(token.functions.balanceOf(holder).call())),
        "amounts": [str(event.args.value) for event in token.events.Transfer.get_logs(from_block=0)],
        "sender": none_if(TransactionNotFound, lambda: eth.get_transaction(tx_hash)["from"]),
        "receipt": receipt and {"from": receipt["from"], "logs": len(receipt.logs)},
        "inBlock": Web3.to_bytes(hexstr=tx_hash) in eth.get_block(block).transactions,
    }


def none_if(error, action):
    try:
        return action()
    except error:
        return None


STEPS = {step.__name__: step for step in (deploy, transfer, watch, poll, read)}

for line in sys.stdin:
    name, *arguments = json.loads(line)
    print(json.dumps(STEPS[name](*arguments)), flush=True)
