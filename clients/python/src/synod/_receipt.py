"""Offline verification of receipts: COSE_Sign1 messages of RFC 9942, with CCF's profile.

    18([ << {1: -7, 4: key ID, 395: 2} >>, {396: {-1: [ << proof >> ]}}, null, signature ])
    proof: {1: [write set digest, evidence, claims digest], 2: [[left?, digest], ..]}

The service signs the Merkle root that the proof leads to. The evidence contains the transaction's ID.
"""

from __future__ import annotations

import base64
import re
import struct
from dataclasses import dataclass
from hashlib import sha256
from io import BytesIO
from itertools import pairwise
from typing import NamedTuple

import cbor2
from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from . import _certificate, _event
from ._certificate import RECEIPT_BYTES_MAX, Certification
from ._ecdsa import is_signed
from ._error import SynodError
from ._values import digest_bytes
from .models import EventProof


class Service:
    """The keys of a network's service. Get the PEM from a source that you trust.

    It is a single certificate, or the output of `synod node service --out` or `Client.get_service`. The latter also
    has the earlier keys, each of which is accepted for the transactions of its term only. If the PEM names any
    voters, each receipt must carry their certificate.

    `allow_uncertified` waives that for transactions from before protocol 8, or without co-signatures. Any single node
    can forge such a receipt, with any content.
    """

    def __init__(self, pem: str | bytes, *, allow_uncertified: bool = False) -> None:
        self._allow_uncertified = allow_uncertified
        text = pem if isinstance(pem, str) else pem.decode("latin-1")
        try:
            terms = _read_terms(text)
            self._voters = _read_voters(text, terms[-1].key)
        except (ValueError, struct.error, UnsupportedAlgorithm, x509.InvalidVersion) as error:
            hint = "use service.crt, or the file of synod node service --out"
            raise SynodError("ServiceNotValid", f"the service's PEM is invalid: {error}", hint) from None
        ends = [term.after for term in terms[1:]]
        self._terms = [(_header(term.key), term, until) for term, until in zip(terms, [*ends, None], strict=True)]

    def verify(self, receipt: bytes, claims: bytes | str | None) -> str:
        """Returns the ID of the transaction that the receipt proves, such as `2.14`, or raises a `SynodError`.

        `claims` is a result of `synod.claims`, or any other claims digest, in bytes or hexadecimal digits.
        With None, the receipt proves only that some transaction has this ID.
        """
        signed, _ = _certificate.split(receipt)
        parsed = self._verify_signed(signed, claims)
        trusted = [voters.digest for voters in self._voters if voters.first <= parsed.txid.seqno <= voters.last]
        if trusted:
            _certificate.verify(_certificate.parse(receipt), str(parsed.txid), parsed.root, trusted)
        elif self._voters and not self._allow_uncertified:
            self._verify_outside_terms(receipt, parsed)
        return str(parsed.txid)

    def _verify_outside_terms(self, receipt: bytes, parsed: _Receipt) -> None:
        """A forger would name such a transaction. But the voters of the next term may have certified it."""
        later = [voters.digest for voters in self._voters if parsed.txid.seqno < voters.first]
        try:
            _certificate.verify(_certificate.parse(receipt), str(parsed.txid), parsed.root, later[:1])
        except SynodError:
            message = "no voters in the PEM have certified this transaction, so one node could have made the receipt"
            hint = (
                "fetch it with certified=True, and use verify_certified; "
                "to rely on the word of a single node, use Service(pem, allow_uncertified=True)"
            )
            raise SynodError("NotCertified", message, hint) from None

    def _verify_signed(self, receipt: bytes, claims: bytes | str | None) -> _Receipt:
        expected = digest_bytes(claims) if isinstance(claims, str) else claims
        parsed = _parse(receipt)
        found = next(((term, until) for header, term, until in self._terms if header == parsed.header), None)
        if found is None:
            hint = "after a rotation of the service key, use the file of synod node service --out"
            raise SynodError("OtherService", "the receipt was signed by another service", hint)
        (term, until), txid = found, parsed.txid
        if not is_signed(term.key, cbor2.dumps(["Signature1", parsed.header, b"", parsed.root]), parsed.signature):
            raise SynodError("ReceiptNotValid", "the signature of the receipt is invalid")
        # The last transaction of a key is the one that replaced it.
        has_begun = term.after is None or (term.after.seqno < txid.seqno and term.after.view <= txid.view)
        has_ended = until is not None and (until.seqno < txid.seqno or until.view < txid.view)
        if not has_begun or has_ended:
            raise SynodError("KeyNotInForce", f"the key that signed the receipt was not valid at transaction {txid}")
        if expected is not None and expected != parsed.claims:
            raise SynodError("OtherClaims", f"the receipt of transaction {txid} proves other content")
        return parsed

    def verify_event(self, receipt: str | bytes, *, instance: str = "main") -> EventProof:
        """Returns the Ethereum event of `instance` that the receipt proves, or raises a `SynodError`.

        `receipt` is JSON, from `Client.get_event_receipt` or from `synod receipt event`.
        Any contract can emit any event, so check the `address` of the result.
        """
        parsed = _event.parse(receipt)
        txid = self.verify(parsed.receipt, _event.claims_of(parsed.event))
        return _proven_event(parsed, txid, instance)

    def verify_certified(self, receipt: bytes, claims: bytes | str | None, cosigners: str) -> Certification:
        """Like `verify`, but always requires a certificate, and of other voters than those that the PEM names.

        `cosigners` is the digest of voters that you trust, as `synod node status` shows it. The successors that they
        have certified count too. Do not take it from the party that gives you the receipt.
        """
        trusted = digest_bytes(cosigners)
        certified = _certificate.parse(receipt)
        parsed = self._verify_signed(certified.receipt, claims)
        return _certificate.verify(certified, str(parsed.txid), parsed.root, [trusted])

    def verify_certified_event(self, receipt: str | bytes, cosigners: str, *, instance: str = "main") -> EventProof:
        """Like `verify_event`, with the checks of `verify_certified`."""
        parsed = _event.parse(receipt)
        certification = self.verify_certified(parsed.receipt, _event.claims_of(parsed.event), cosigners)
        return _proven_event(parsed, certification.txid, instance)


def _proven_event(parsed: _event.EventReceipt, txid: str, instance: str) -> EventProof:
    if txid != parsed.txid:
        raise SynodError("ReceiptNotValid", f"the field txid differs from the receipt's transaction {txid}")
    if parsed.event.instance != instance:
        message = f"the receipt proves an event on instance {parsed.event.instance}, not on {instance}"
        raise SynodError("OtherClaims", message, "check the option instance")
    return parsed.event


class _TxId(NamedTuple):
    view: int
    seqno: int

    def __str__(self) -> str:
        return f"{self.view}.{self.seqno}"


class _Term(NamedTuple):
    key: ec.EllipticCurvePublicKey
    after: _TxId | None


class _Voters(NamedTuple):
    first: int
    last: int
    digest: bytes


@dataclass(frozen=True)
class _Receipt:
    header: bytes
    txid: _TxId
    claims: bytes
    root: bytes
    signature: bytes


def _parse(receipt: bytes) -> _Receipt:
    try:
        return _decode(receipt)
    # The kinds of errors for malformed input differ between the versions of cbor2.
    except Exception:
        raise SynodError("ReceiptNotValid", "the receipt is malformed") from None


def _decode(receipt: bytes) -> _Receipt:
    if len(receipt) > RECEIPT_BYTES_MAX:
        raise ValueError
    header, unprotected, _, signature = cbor2.loads(receipt).value
    proof = cbor2.loads(unprotected[396][-1][0])
    write_set, evidence, claims = proof[1]
    path = [(bool(left), _sized(sibling, 32)) for left, sibling in proof[2]]

    # Other encodings or additional values would allow several receipts for one transaction.
    canonical = cbor2.dumps({1: [_sized(write_set, 32), evidence, _sized(claims, 32)], 2: path})
    message = [header, {396: {-1: [canonical]}}, None, _sized(signature, 64)]
    match = _EVIDENCE.fullmatch(evidence)
    if cbor2.dumps(cbor2.CBORTag(18, message)) != receipt or not isinstance(header, bytes) or not match:
        raise ValueError
    txid = _TxId(int(match[1]), int(match[2]))
    if max(txid) > _NUMBER_MAX:
        raise ValueError

    root = sha256(write_set + sha256(evidence.encode()).digest() + claims).digest()
    for left, sibling in path:
        root = sha256(sibling + root if left else root + sibling).digest()
    return _Receipt(header, txid, claims, root, signature)


def _sized(value: object, size: int) -> bytes:
    if not isinstance(value, bytes) or len(value) != size:
        raise ValueError
    return value


def _header(key: ec.EllipticCurvePublicKey) -> bytes:
    key_id = sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)).hexdigest()
    return cbor2.dumps({1: -7, 4: key_id.encode(), 395: 2})


def _read_terms(text: str) -> list[_Term]:
    key = x509.load_der_x509_certificate(_pem_block(text, "CERTIFICATE")).public_key()
    if not isinstance(key, ec.EllipticCurvePublicKey) or not isinstance(key.curve, ec.SECP256R1):
        raise ValueError("the certificate's key is not on P-256")
    if _HISTORY not in text:
        return [_Term(key, None)]
    terms = _read_history(_signed_block(text, _HISTORY, key))
    if terms[-1].key != key:
        raise ValueError("the key history does not end with the certificate's key")
    return terms


def _read_history(history: bytes) -> list[_Term]:
    """Little-endian: format u8, count u32, and for each key its point, a flag, and if set, the view and the seqno."""
    malformed = ValueError("the key history is malformed")
    stream, terms = BytesIO(history), []
    version, count = struct.unpack("<BI", stream.read(5))
    if version != 1 or not 1 <= count <= _KEYS_MAX:
        raise malformed
    for _ in range(count):
        point, follows = struct.unpack("65sB", stream.read(66))
        after = _TxId(*struct.unpack("<QQ", stream.read(16))) if follows else None
        if follows > 1 or point[0] != 4:
            raise malformed
        terms.append(_Term(ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), point), after))
    starts = [term.after.seqno if term.after else -1 for term in terms]
    if stream.read() or any(earlier >= later for earlier, later in pairwise(starts)):
        raise malformed
    return terms


def _read_voters(text: str, key: ec.EllipticCurvePublicKey) -> list[_Voters]:
    """Little-endian: format u8, count u32, and for each term its first seqno, a flag, if set its last, and a digest."""
    if _SIGNERS not in text:
        return []
    stream = BytesIO(_signed_block(text, _SIGNERS, key))
    version, count = struct.unpack("<BI", stream.read(5))
    if version != 2:
        raise ValueError("the history of the signers has an unknown format")
    terms = []
    for _ in range(count):
        first, has_ended = struct.unpack("<Q?", stream.read(9))
        (last,) = struct.unpack("<Q", stream.read(8)) if has_ended else (_NUMBER_MAX,)
        terms.append(_Voters(first, last, _sized(stream.read(32), 32)))
    return terms


def _signed_block(text: str, label: str, key: ec.EllipticCurvePublicKey) -> bytes:
    # Parsers could disagree on which block counts.
    if text.count(f"BEGIN {label}") > 1:
        raise ValueError(f"it has several blocks {label}")
    block = _pem_block(text, label)
    content, signature = block[:-64], block[-64:]
    if not is_signed(key, b"synod service history v1\0" + content, signature):
        raise ValueError(f"the certificate's key has not signed the block {label}")
    return content


def _pem_block(text: str, label: str) -> bytes:
    block = re.search(f"-----BEGIN {label}-----(.*?)-----END {label}-----", text, re.DOTALL)
    if not block:
        raise ValueError(f"it has no complete block {label}")
    return base64.b64decode("".join(block[1].split()), validate=True)


_EVIDENCE = re.compile(r"ce:(0|[1-9][0-9]{0,18})\.(0|[1-9][0-9]{0,18}):[0-9a-f]{64}")
_HISTORY = "SYNOD SERVICE HISTORY V1"
_SIGNERS = "SYNOD SIGNER HISTORY V1"

# The bounds of the nodes' own verifier.
_NUMBER_MAX = 1 << 62
_KEYS_MAX = 256
