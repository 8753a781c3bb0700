"""Claims digests: what a receipt must contain to prove some content. Pass the result to `Service.verify`.

Texts count as UTF-8. IDs of actors, digests and hashes are in hexadecimal digits.
"""

from collections.abc import Iterable
from hashlib import sha256

from ._values import digest_bytes, to_bytes, u64

__all__ = [
    "deletion",
    "ethereum_transaction",
    "message",
    "payload",
    "payload_digest",
]


def message(key: int, content: str | bytes, *, author: str | None) -> bytes:
    """The actor with the ID `author` wrote `content` at `key`.

    `author=None` means an older network's shared message, which any actor may have written.
    """
    fields = u64(key).to_bytes(8, "big"), to_bytes(content)
    if author is None:
        return _of_adapter("log", b"synod log message v1", *fields)
    return _of_adapter("log", b"synod log private message v1", digest_bytes(author), *fields)


def deletion(key: int, *, author: str | None) -> bytes:
    """The message at `key` was deleted. `author` is as for `message`."""
    if author is None:
        return _of_adapter("log", b"synod log deletion v1", u64(key).to_bytes(8, "big"))
    return _of_adapter("log", b"synod log private deletion v1", digest_bytes(author), u64(key).to_bytes(8, "big"))


def ethereum_transaction(hash: str, *, success: bool = True, instance: str = "main", imported: bool = False) -> bytes:
    """The transaction with this hash was executed. An `imported` one may be from a chain that a participant made up."""
    label = b"synod evm imported transaction v1" if imported else b"synod evm live transaction v1"
    return _of_adapter("evm", label, digest_bytes(hash), b"\1" if success else b"\0", to_bytes(instance))


def payload(author: str, digest: str, holders: Iterable[str]) -> bytes:
    """`author` stored the payload with this digest at `holders`, in any order."""
    ascending = sorted({digest_bytes(holder) for holder in holders})
    return _of_adapter("payloads", b"synod payload v1", digest_bytes(author), digest_bytes(digest), *ascending)


def payload_digest(salt: bytes, content: str | bytes) -> str:
    """The digest of a payload, for `payload`. It ties a receipt to the content."""
    return sha256(salt + to_bytes(content)).hexdigest()


def _of_adapter(name: str, *fields: bytes) -> bytes:
    return sha256(b"synod adapter claims v1" + sha256(b"".join(fields)).digest() + name.encode()).digest()
