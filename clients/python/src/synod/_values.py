"""Checks and conversions of arguments."""

import base64
import re

from ._error import SynodError


def u64(number: int) -> int:
    if isinstance(number, bool) or not isinstance(number, int) or not 0 <= number < 1 << 64:
        raise SynodError("ArgumentNotValid", "a key or an ID must be an integer from 0 to 2^64 - 1")
    return number


def digest_bytes(digits: str) -> bytes:
    if not isinstance(digits, str) or not re.fullmatch(r"(0x)?[0-9a-fA-F]{64}", digits):
        raise SynodError("ArgumentNotValid", "a digest, a hash or an actor's ID must have 64 hexadecimal digits")
    return bytes.fromhex(digits.removeprefix("0x"))


def to_bytes(content: str | bytes) -> bytes:
    try:
        return content.encode() if isinstance(content, str) else content
    except UnicodeEncodeError:
        raise SynodError("ArgumentNotValid", "the text has a lone surrogate", "pass bytes instead") from None


def to_base64(content: str | bytes) -> str:
    return base64.b64encode(to_bytes(content)).decode()
