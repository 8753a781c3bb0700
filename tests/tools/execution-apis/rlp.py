"""Ethereum's Recursive Length Prefix encoding (yellow paper, appendix B), as far as the import of a chain needs it."""

from collections.abc import Iterator
from dataclasses import dataclass

STRING = 0x80
LIST = 0xC0
# A longer payload has its length in separate bytes.
SHORT_BYTES_MAX = 55


@dataclass(frozen=True)
class Item:
    """A string or a list. `encoded` is `payload` with its prefix."""

    is_list: bool
    encoded: bytes
    payload: bytes

    def children(self) -> list["Item"]:
        return list(decode(self.payload))


def decode(data: bytes) -> Iterator[Item]:
    """Yields the items that follow each other in `data`."""
    start = 0
    while start < len(data):
        first = data[start]
        length = first & 0x3F
        payload_start = start + 1
        if first < STRING:
            length = 1
            payload_start = start
        elif length > SHORT_BYTES_MAX:
            payload_start += length - SHORT_BYTES_MAX
            length = int.from_bytes(data[start + 1 : payload_start], "big")
        end = payload_start + length
        yield Item(is_list=first >= LIST, encoded=data[start:end], payload=data[payload_start:end])
        start = end


def encode_strings(strings: list[bytes]) -> bytes:
    """Encodes a list of strings."""
    return with_prefix(LIST, b"".join(map(encode_string, strings)))


def encode_string(string: bytes) -> bytes:
    if len(string) == 1 and string[0] < STRING:
        return string
    return with_prefix(STRING, string)


def with_prefix(kind: int, payload: bytes) -> bytes:
    if len(payload) <= SHORT_BYTES_MAX:
        return bytes([kind + len(payload)]) + payload
    length = len(payload).to_bytes((len(payload).bit_length() + 7) // 8, "big")
    return bytes([kind + SHORT_BYTES_MAX + len(length)]) + length + payload
