"""Calls the Python package, and prints a JSON list with each result or error code.

package.py fetch URL HASH [LOGIN]    the receipt of the first event, and that of the transaction
package.py verify PEM FILE...        the event that each file proves
"""

import dataclasses
import json
import sys
from collections.abc import Callable
from pathlib import Path

from synod import Client, Service, SynodError


def outcome(call: Callable[[], object]) -> object:
    try:
        return call()
    except SynodError as error:
        return error.code


def fetch(url: str, hash: str, login: str | None = None) -> list[object]:
    with Client(url) as client:
        event = outcome(lambda: json.loads(client.get_event_receipt(hash, 0, login=login)))
        return [event, outcome(lambda: len(client.get_ethereum_receipt(hash, login=login)))]


def verify(pem: str, file: str) -> object:
    service = Service(Path(pem).read_bytes())
    return outcome(lambda: dataclasses.asdict(service.verify_event(Path(file).read_bytes())))


command, first, *rest = sys.argv[1:]
print(json.dumps(fetch(first, *rest) if command == "fetch" else [verify(first, file) for file in rest]))
