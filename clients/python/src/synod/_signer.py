"""Keys that sign proposals, ballots and the other statements."""

from typing import Protocol

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.hazmat.primitives.serialization import Encoding, load_pem_private_key

from ._error import SynodError
from ._values import to_bytes


class Signer(Protocol):
    """A key of the gateway's organisation, such as in an HSM."""

    @property
    def certificates(self) -> str:
        """The key's certificate, followed by its issuers, in PEM."""

    def sign(self, data: bytes, /) -> bytes:
        """Signs with Ed25519, or with ECDSA and the curve's hash: SHA-256 or SHA-384. In DER, or r followed by s."""


class PemSigner:
    """Signs with a P-256, P-384 or Ed25519 key in PEM. One text with key and certificates can be both arguments."""

    def __init__(self, certificates: str | bytes, key: str | bytes, passphrase: str | bytes | None = None) -> None:
        try:
            chain = x509.load_pem_x509_certificates(to_bytes(certificates))
            public = chain[0].public_key()
        except (ValueError, UnsupportedAlgorithm):
            raise SynodError("SignerNotValid", "the certificates are not X.509 in PEM") from None
        try:
            private = load_pem_private_key(to_bytes(key), to_bytes(passphrase) if passphrase else None)
        except (ValueError, TypeError, UnsupportedAlgorithm):
            hint = "pass a private key in PEM, and a passphrase exactly if it is encrypted"
            raise SynodError("SignerNotValid", "the private key cannot be read", hint) from None
        if not isinstance(private, ed25519.Ed25519PrivateKey) and not (
            isinstance(private, ec.EllipticCurvePrivateKey) and private.curve.name in _HASHES
        ):
            raise SynodError("SignerNotValid", "the key is not P-256, P-384 or Ed25519")
        if private.public_key() != public:
            raise SynodError("SignerNotValid", "the key does not belong to the first certificate")
        self._key = private
        self.certificates = "".join(certificate.public_bytes(Encoding.PEM).decode() for certificate in chain)

    def sign(self, data: bytes, /) -> bytes:
        """Signs `data`; with ECDSA in DER."""
        if isinstance(self._key, ed25519.Ed25519PrivateKey):
            return self._key.sign(data)
        return self._key.sign(data, ec.ECDSA(_HASHES[self._key.curve.name]))


_HASHES = {"secp256r1": hashes.SHA256(), "secp384r1": hashes.SHA384()}
