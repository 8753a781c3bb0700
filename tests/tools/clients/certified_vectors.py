"""Rewrites clients/certified-vectors.json, which tests both packages and the gateway. Needs the package synod.

The case `recorded` stays: it is from a sandbox whose members removed one of five voters. The other cases give its
receipt the certificates of invented voters.
"""

import base64
import json
import struct
from collections.abc import Sequence
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from synod import _certificate, _receipt

CLIENTS = Path(__file__).resolve().parents[3] / "clients"
TREES = [b"a" * 32, b"b" * 32]


def listed(items: Sequence[bytes]) -> bytes:
    return struct.pack("<I", len(items)) + b"".join(items)


@dataclass
class Voters:
    """The nodes from 1 up. Each has the organisation at its place in `owners`."""

    seed: int
    owners: Sequence[int] = (1,)

    def key(self, node: int) -> ec.EllipticCurvePrivateKey:
        return ec.derive_private_key(100 * self.seed + node, ec.SECP256R1())

    def encode(self) -> bytes:
        voters = []
        for node, owner in enumerate(self.owners, 1):
            point = self.key(node).public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
            voters.append(struct.pack("<QQ", node, owner) + point)
        return b"n" * 32 + listed(voters)

    def digest(self) -> bytes:
        return sha256(b"synod cosigners v1\0" + self.encode()).digest()


@dataclass
class Certificate:
    """The fields `label` and `by` replace the correct values."""

    voters: Voters
    signers: Sequence[int] = (1,)
    version: int = 2
    next: Voters | None = None
    label: int | None = None
    by: Voters | None = None

    def encode(self, root: bytes) -> bytes:
        signed = struct.pack("<Q32sQ", 30, b"c" * 32, 25) + root + (self.by or self.voters).digest()
        signed += b"\1" + self.next.digest() if self.next else b"\0"
        if self.version != 1:
            signed += struct.pack("<QQ", 2, 29)
        message = f"synod co-signature v{self.label or self.version}\0".encode() + signed
        algorithm = ec.ECDSA(hashes.SHA256(), deterministic_signing=True)
        signatures = []
        for node in self.signers:
            r, s = decode_dss_signature(self.voters.key(node).sign(message, algorithm))
            signatures.append(struct.pack("<Q", node) + r.to_bytes(32, "big") + s.to_bytes(32, "big"))
        return bytes([self.version]) + signed + listed(signatures)


def certify(receipt: bytes, chain: list[Certificate]) -> str:
    """The last certificate covers the receipt, and the others are handovers."""
    *earlier, last = chain
    root = _receipt._parse(receipt).root
    for tree in TREES:
        root = sha256(root + tree).digest()
    handovers = [certificate.voters.encode() + certificate.encode(b"r" * 32) for certificate in earlier]
    proof = listed(TREES) + last.encode(root) + last.voters.encode() + listed(handovers)
    return base64.b64encode(b"SYNODCR1" + struct.pack("<I", len(receipt)) + receipt + proof).decode()


FIRST, SECOND, THIRD = Voters(1), Voters(2), Voters(3)
FOUR = Voters(4, [1, 2, 3, 4])
UNEQUAL = Voters(5, [1, 1, 3, 4])
LOPSIDED = Voters(6, [1, 1, 1, 4, 5, 6])
MIXED = [Certificate(FIRST, version=1, next=SECOND), Certificate(SECOND, next=THIRD), Certificate(THIRD)]
INVALID = "CertificateNotValid"

# The trusted voters, the certificates, and the error.
CASES: dict[str, tuple[Voters, list[Certificate], str | None]] = {
    "format 2": (FOUR, [Certificate(FOUR, [1, 2, 4], next=FOUR)], None),
    "mixed formats": (FIRST, MIXED, None),
    "trust in later voters": (SECOND, MIXED, None),
    "trust in other voters": (FOUR, MIXED, "OtherVoters"),
    "a missing handover": (FIRST, [MIXED[0], MIXED[2]], "OtherVoters"),
    "an unsigned handover": (FIRST, [Certificate(FIRST, [], next=THIRD), MIXED[2]], "OtherVoters"),
    "a handover without successors": (FIRST, [Certificate(FIRST), MIXED[2]], "OtherVoters"),
    "only two thirds of the nodes": (LOPSIDED, [Certificate(LOPSIDED, [1, 4, 5, 6])], INVALID),
    "only two thirds of the organisations": (UNEQUAL, [Certificate(UNEQUAL, [1, 3, 4])], INVALID),
    "a repeated signer": (FIRST, [Certificate(FIRST, [1, 1])], INVALID),
    "an unlisted signer": (FIRST, [Certificate(FIRST, [1, 2])], INVALID),
    "a statement of other voters": (FIRST, [Certificate(FIRST, by=SECOND)], INVALID),
    "the label of the other format": (FIRST, [Certificate(FIRST, label=1)], INVALID),
    "an unknown format": (FIRST, [Certificate(FIRST, version=255)], "ReceiptNotValid"),
}


def main() -> None:
    file = CLIENTS / "certified-vectors.json"
    vectors = json.loads(file.read_text())
    recorded = vectors["cases"]["recorded"]
    receipt = _certificate.parse(base64.b64decode(recorded["receipt"])).receipt
    vectors["cases"] = {"recorded": recorded}
    for name, (trusted, chain, error) in CASES.items():
        last = chain[-1]
        by = {"signers": last.signers, "voters": len(last.voters.owners), "cosigners": last.voters.digest().hex()}
        outcome = {"error": error} if error else {"certification": by}
        vectors["cases"][name] = {"trusted": trusted.digest().hex(), "receipt": certify(receipt, chain), **outcome}
    event = base64.b64decode(json.loads((CLIENTS / "event-vector.json").read_text())["receipt"]["receipt"])
    vectors["event"] = {"trusted": FIRST.digest().hex(), "receipt": certify(event, [Certificate(FIRST)])}
    file.write_text(json.dumps(vectors, indent=2) + "\n")


if __name__ == "__main__":
    main()
