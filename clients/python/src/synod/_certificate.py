"""Certified receipts: a receipt, and the proof that more than two thirds of the voters have co-signed its root.

    COSE         the receipt, with the proof in its unprotected header under the label -65537
    older file   "SYNODCR1", [receipt byte], proof
    proof        [tree of a later block], certificate, voters, [voters, certificate]
    certificate  format u8, statement, in format 2 also view u64 and base u64, [node u64, signature]
    statement    index u64, chain, seqno u64, root, digest of the voters, flag u8, if set the digest of the next voters
    voters       network, [node u64, organisation u64, point on P-256]

Numbers are little-endian, and each [list] begins with a count u32. The last list has the handovers, oldest first:
earlier voters, with the certificate in which they name their successors.
"""

from collections import Counter
from dataclasses import dataclass
from hashlib import sha256
from itertools import pairwise

import cbor2
from cryptography.hazmat.primitives.asymmetric import ec

from ._ecdsa import is_signed
from ._error import SynodError


@dataclass(frozen=True)
class Certification:
    """A proven transaction, and who has co-signed it."""

    txid: str
    signers: list[int]
    """The nodes that have co-signed."""
    voters: int
    """The number of voters at that time."""
    cosigners: str
    """The digest of these voters."""


@dataclass(frozen=True)
class _Voter:
    node: int
    organisation: int
    key: ec.EllipticCurvePublicKey


@dataclass(frozen=True)
class _Cosigners:
    voters: list[_Voter]
    digest: bytes


@dataclass(frozen=True)
class _Certificate:
    to_be_signed: bytes
    root: bytes
    by: bytes
    next: bytes | None
    signatures: list[tuple[int, bytes]]


@dataclass(frozen=True)
class CertifiedReceipt:
    """A well-formed receipt that is not yet verified."""

    receipt: bytes
    trees: list[bytes]
    certificate: _Certificate
    cosigners: _Cosigners
    handovers: list[tuple[_Cosigners, _Certificate]]


def split(file: bytes) -> tuple[bytes, bytes | None]:
    """The receipt that the service has signed, and the encoded proof. Any other input is returned without a proof."""
    if not isinstance(file, bytes | bytearray | memoryview) or len(file) > _FILE_BYTES_MAX:
        return file, None
    file = bytes(file)
    if file.startswith(_MAGIC):
        reader = _Reader(file[len(_MAGIC) :])
        receipt = reader.take(reader.count(RECEIPT_BYTES_MAX))
        return receipt, reader.data[reader.offset :]
    try:
        return _split_cose(file)
    # The kinds of errors for malformed input differ between the versions of cbor2.
    except Exception:
        return file, None


def _split_cose(file: bytes) -> tuple[bytes, bytes]:
    header, unprotected, _, signature = cbor2.loads(file).value
    inclusion = {396: {-1: [unprotected[396][-1][0]]}}
    proof = unprotected[_PROOF_LABEL]
    canonical = cbor2.dumps(cbor2.CBORTag(18, [header, {**inclusion, _PROOF_LABEL: proof}, None, signature]))
    if canonical != file or not isinstance(proof, bytes):
        raise ValueError
    return cbor2.dumps(cbor2.CBORTag(18, [header, inclusion, None, signature])), proof


def parse(file: bytes) -> CertifiedReceipt:
    """Decodes a certified receipt, and verifies nothing."""
    if not isinstance(file, bytes | bytearray | memoryview):
        raise SynodError("ArgumentNotValid", "the receipt must be bytes")
    receipt, proof = split(file)
    if proof is None:
        message = "the receipt has no certificate, so one node could have made it"
        raise SynodError("NotCertified", message, "fetch it again, with certified=True if it is older than protocol 8")
    reader = _Reader(proof)
    parsed = CertifiedReceipt(
        receipt=receipt,
        trees=[reader.take(32) for _ in range(reader.count(_TREES_MAX))],
        certificate=_read_certificate(reader),
        cosigners=_read_cosigners(reader),
        handovers=[(_read_cosigners(reader), _read_certificate(reader)) for _ in range(reader.count(_HANDOVERS_MAX))],
    )
    if reader.offset != len(reader.data):
        raise _malformed("bytes are left over")
    return parsed


def verify(certified: CertifiedReceipt, txid: str, root: bytes, trusted: list[bytes]) -> Certification:
    """Verifies that voters with one of the `trusted` digests, or their successors, have certified `root`."""
    for tree in certified.trees:
        root = sha256(root + tree).digest()
    if root != certified.certificate.root:
        raise SynodError("CertificateNotValid", "the certificate does not cover the receipt")
    if not _have_certified(certified.cosigners, certified.certificate):
        message = "the certificate lacks valid co-signatures of more than two thirds of the voters"
        raise SynodError("CertificateNotValid", message)
    if not any(_descends_from(certified, digest) for digest in trusted):
        hint = (
            "use a new file of synod node service --out, or name voters from before the transaction, "
            "and from after any recovery or change of voters without co-signatures before it"
        )
        raise SynodError("OtherVoters", "the voters of the certificate do not descend from the trusted ones", hint)
    signers = [node for node, _ in certified.certificate.signatures]
    return Certification(txid, signers, len(certified.cosigners.voters), certified.cosigners.digest.hex())


def _descends_from(certified: CertifiedReceipt, trusted: bytes) -> bool:
    current = trusted
    for cosigners, certificate in certified.handovers:
        if current == certified.cosigners.digest:
            break
        # Handovers before the trusted voters are skipped, and so are those after a gap.
        if cosigners.digest == current and _have_certified(cosigners, certificate):
            current = certificate.next or current
    return current == certified.cosigners.digest


def _have_certified(cosigners: _Cosigners, certificate: _Certificate) -> bool:
    signers = [node for node, _ in certificate.signatures]
    if certificate.by != cosigners.digest or not _ascend(signers) or not _are_two_thirds(cosigners.voters, signers):
        return False
    keys = {voter.node: voter.key for voter in cosigners.voters}
    return all(
        node in keys and is_signed(keys[node], certificate.to_be_signed, signature)
        for node, signature in certificate.signatures
    )


def _are_two_thirds(voters: list[_Voter], signers: list[int]) -> bool:
    """More than two thirds of the nodes, and of the organisations. An organisation counts with most of its nodes."""
    owned = Counter(voter.organisation for voter in voters)
    signing = Counter(voter.organisation for voter in voters if voter.node in signers)
    organisations = sum(2 * signing[organisation] > count for organisation, count in owned.items())
    return 3 * signing.total() > 2 * len(voters) and 3 * organisations > 2 * len(owned)


def _ascend(nodes: list[int]) -> bool:
    return all(earlier < later for earlier, later in pairwise(nodes))


class _Reader:
    def __init__(self, data: bytes) -> None:
        self.data = data
        self.offset = 0

    def take(self, size: int) -> bytes:
        if size > len(self.data) - self.offset:
            raise _malformed("it is incomplete")
        self.offset += size
        return self.since(self.offset - size)

    def since(self, start: int) -> bytes:
        return self.data[start : self.offset]

    def number(self, size: int) -> int:
        return int.from_bytes(self.take(size), "little")

    def count(self, count_max: int) -> int:
        count = self.number(4)
        if count > count_max:
            raise _malformed("a list is too long")
        return count

    def flag(self) -> bool:
        flag = self.number(1)
        if flag > 1:
            raise _malformed("a flag is neither 0 nor 1")
        return flag == 1


def _read_certificate(reader: _Reader) -> _Certificate:
    version = reader.number(1)
    if version not in _LABELS:
        raise _malformed(f"this version of the package does not know certificate format {version}")
    start = reader.offset
    reader.take(8 + 32 + 8)  # index, chain and seqno
    root = reader.take(32)
    by = reader.take(32)
    successors = reader.take(32) if reader.flag() else None
    if version == 2:
        reader.take(8 + 8)  # view and base
    to_be_signed = _LABELS[version] + reader.since(start)
    signatures = [(reader.number(8), reader.take(64)) for _ in range(reader.count(_NODES_MAX))]
    return _Certificate(to_be_signed, root, by, successors, signatures)


def _read_cosigners(reader: _Reader) -> _Cosigners:
    start = reader.offset
    reader.take(32)  # network
    voters = [_Voter(reader.number(8), reader.number(8), _read_key(reader)) for _ in range(reader.count(_NODES_MAX))]
    if not voters or not _ascend([voter.node for voter in voters]):
        raise _malformed("the voters are missing or out of order")
    return _Cosigners(voters, sha256(b"synod cosigners v1\0" + reader.since(start)).digest())


def _read_key(reader: _Reader) -> ec.EllipticCurvePublicKey:
    point = reader.take(65)
    if point[0] != 4:
        raise _malformed("the key of a voter is not an uncompressed point")
    try:
        return ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), point)
    except ValueError:
        raise _malformed("the key of a voter is not on P-256") from None


def _malformed(reason: str) -> SynodError:
    return SynodError("ReceiptNotValid", f"the certified receipt is malformed: {reason}")


_MAGIC = b"SYNODCR1"
_PROOF_LABEL = -65537
_LABELS = {1: b"synod co-signature v1\0", 2: b"synod co-signature v2\0"}

# The bounds of the nodes' own verifier.
RECEIPT_BYTES_MAX = 16 << 10
_FILE_BYTES_MAX = 64 << 20
_TREES_MAX = 1024
_HANDOVERS_MAX = 1 << 16
_NODES_MAX = 64
