"""The family `script`, version `python`: processor.py URL. See processor.cjs."""

import json
import sys

import asyncio_compat  # noqa: F401
from sawtooth_sdk.processor.core import TransactionProcessor
from sawtooth_sdk.processor.exceptions import InternalError, InvalidTransaction
from sawtooth_sdk.processor.handler import TransactionHandler


class Script(TransactionHandler):
    family_name, family_versions, namespaces = "script", ["python"], ["5c"]

    def apply(self, transaction, context):
        for step in json.loads(transaction.payload):
            match step:
                case ["set", address, text]:
                    assert list(context.set_state({address: text.encode()})) == [address]
                case ["count", address]:
                    found = context.get_state([address])
                    context.set_state({address: b"%d" % (int(found[0].data) + 1 if found else 1)})
                case ["delete", address]:
                    context.delete_state([address])
                case ["event", kind, value]:
                    context.add_event(kind, [("key", value)], value.encode())
                case ["data", text]:
                    context.add_receipt_data(text.encode())
                case ["refuse", text]:
                    raise InvalidTransaction(text, b"more")
                case ["fail", text]:
                    raise InternalError(text)


processor = TransactionProcessor(sys.argv[1])
processor.add_handler(Script())
processor.start()
