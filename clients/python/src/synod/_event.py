"""The receipt of one Ethereum event: JSON with a receipt of the ledger, the event, and a path between the two.

    leaf    SHA-256(0, salt, block number u64, timestamp u64, transaction hash, address, count u8, topics, data)
    node    SHA-256(1, the smaller child, the larger child)
    claims  SHA-256("synod evm events v1", root, name of the instance)

Numbers are big-endian.
"""

import base64
import dataclasses
import json
import re
from collections.abc import Iterable
from hashlib import sha256
from typing import Any

from ._error import SynodError
from .claims import _of_adapter
from .models import EventProof


@dataclasses.dataclass(frozen=True)
class EventReceipt:
    """A well-formed receipt that is not yet verified."""

    txid: str
    receipt: bytes
    event: EventProof


def parse(text: str | bytes) -> EventReceipt:
    """Accepts only the fields and spellings of nodes. A salt with two spellings would let one payment count twice."""
    try:
        document = json.loads(
            text.removeprefix("\ufeff") if isinstance(text, str) else text, object_pairs_hook=_distinct
        )
    except (ValueError, TypeError, RecursionError):
        raise _malformed("it is not JSON") from None
    _check_fields(document, ["txid", "receipt", "event"])
    event = document["event"]
    _check_fields(event, [field.name for field in dataclasses.fields(EventProof)])
    proof = EventProof(
        instance=_text(event["instance"], _INSTANCE, "instance"),
        block_number=_integer(event["block_number"], "block_number"),
        timestamp=_integer(event["timestamp"], "timestamp"),
        transaction_hash=_text(event["transaction_hash"], _WORD, "transaction_hash"),
        address=_text(event["address"], _ADDRESS, "address"),
        topics=_words(event["topics"], _TOPICS_MAX, "topics"),
        data=_data(event["data"]),
        salt=_text(event["salt"], _WORD, "salt"),
        path=_words(event["path"], _PATH_LENGTH_MAX, "path"),
    )
    return EventReceipt(_text(document["txid"], _TXID, "txid"), _base64(document["receipt"]), proof)


def _distinct(members: list[tuple[str, Any]]) -> dict[str, Any]:
    """Refuses a repeated field, because a reader of the file could take its other value as proven."""
    found = dict(members)
    if len(found) != len(members):
        raise _malformed("a field is repeated")
    return found


def claims_of(event: EventProof) -> bytes:
    """The claims digest that proves an event from `parse`."""
    leaf = [
        b"\0",
        _bytes(event.salt),
        event.block_number.to_bytes(8, "big"),
        event.timestamp.to_bytes(8, "big"),
        _bytes(event.transaction_hash),
        _bytes(event.address),
        bytes([len(event.topics)]),
        *map(_bytes, event.topics),
        _bytes(event.data),
    ]
    root = sha256(b"".join(leaf)).digest()
    for sibling in map(_bytes, event.path):
        root = sha256(b"\1" + min(root, sibling) + max(root, sibling)).digest()
    return _of_adapter("evm", b"synod evm events v1", root, event.instance.encode())


def _check_fields(value: Any, names: Iterable[str]) -> None:
    # A reader of the file could take any further field as proven.
    if not isinstance(value, dict) or value.keys() != set(names):
        raise _malformed(f"expected an object with exactly the fields {', '.join(names)}")


def _text(value: object, pattern: str, name: str) -> str:
    if not isinstance(value, str) or not re.fullmatch(pattern, value):
        raise _invalid_field(name)
    return value


def _integer(value: object, name: str) -> int:
    if type(value) is not int or not 0 <= value < 1 << 64:
        raise _invalid_field(name)
    return value


def _words(value: object, count_max: int, name: str) -> list[str]:
    if not isinstance(value, list) or len(value) > count_max:
        raise _invalid_field(name)
    return [_text(word, _WORD, name) for word in value]


def _data(value: object) -> str:
    data = _text(value, "0x[0-9a-f]*", "data")
    if len(data) % 2 != 0:
        raise _invalid_field("data")
    return data


def _base64(value: Any) -> bytes:
    try:
        decoded = base64.b64decode(value)
    except (ValueError, TypeError):
        raise _invalid_field("receipt") from None
    if base64.b64encode(decoded).decode() != value:
        raise _invalid_field("receipt")
    return decoded


def _bytes(digits: str) -> bytes:
    return bytes.fromhex(digits.removeprefix("0x"))


def _invalid_field(name: str) -> SynodError:
    return _malformed(f"the field {name} is invalid")


def _malformed(reason: str) -> SynodError:
    return SynodError("ReceiptNotValid", f"the event's receipt is malformed: {reason}")


_WORD = "0x[0-9a-f]{64}"
_ADDRESS = "0x[0-9a-f]{40}"
_INSTANCE = "[a-z0-9-]{1,32}"
_TXID = r"[0-9]+\.[0-9]+"

# The EVM has the instructions LOG0 to LOG4.
_TOPICS_MAX = 4
# A path climbs the tree of one block, and then the tree of all blocks. Each has fewer than 2^64 leaves.
_PATH_LENGTH_MAX = 128
