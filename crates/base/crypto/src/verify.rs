//! Public keys and signatures: ECDSA on P-256 with SHA-256 (FIPS 186-5), in fixed-size encoding.

use std::fmt;

use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED, ParsedPublicKey};
use synod_types::codec::DecodeReason;
use synod_types::{ActorId, Decode, DecodeError, Decoder, Digest, Encode, Encoder, encode_fields};

use crate::digest::sha256;
use crate::{pem, remembered};

/// The size of a signature, in bytes: r and s, 32 bytes each, big-endian.
pub const SIGNATURE_SIZE: usize = 64;

/// The size of a public key, in bytes: an uncompressed point.
pub const PUBLIC_KEY_SIZE: usize = 65;

/// A signature.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Signature(pub [u8; SIGNATURE_SIZE]);

impl AsRef<[u8]> for Signature {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Signature(..)")
    }
}

encode_fields! { Signature { 0 } }

/// A public key: a valid point on the curve.
#[derive(Clone)]
pub struct VerifyingKey {
    point: [u8; PUBLIC_KEY_SIZE],
    parsed: ParsedPublicKey,
    /// Nodes compare it for each message of a peer.
    digest: Digest,
}

impl VerifyingKey {
    /// Parses an uncompressed point (SEC 1, section 2.3.3).
    ///
    /// # Errors
    /// If `point` is not on the curve, or has another encoding.
    pub fn from_point(point: &[u8]) -> Result<Self, SignatureInvalid> {
        let point: [u8; PUBLIC_KEY_SIZE] = point.try_into().map_err(|_| SignatureInvalid)?;
        if point[0] != UNCOMPRESSED {
            return Err(SignatureInvalid);
        }
        remembered::pure("parse a point", &[&point], || {
            let parsed = ParsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point).map_err(|_| SignatureInvalid)?;
            Ok(Self { point, parsed, digest: sha256(&[&SPKI_PREFIX, &point]) })
        })
    }

    /// Parses a DER SubjectPublicKeyInfo (RFC 5480) for the named curve P-256.
    ///
    /// # Errors
    /// If `der` has another format.
    pub fn from_spki_der(der: &[u8]) -> Result<Self, SignatureInvalid> {
        Self::from_point(der.strip_prefix(&SPKI_PREFIX).ok_or(SignatureInvalid)?)
    }

    /// The DER SubjectPublicKeyInfo.
    pub fn to_spki_der(&self) -> Vec<u8> {
        [&SPKI_PREFIX[..], &self.point].concat()
    }

    /// The PEM SubjectPublicKeyInfo.
    pub fn to_spki_pem(&self) -> String {
        pem::encode("PUBLIC KEY", &self.to_spki_der())
    }

    /// The uncompressed point.
    pub const fn point(&self) -> &[u8; PUBLIC_KEY_SIZE] {
        &self.point
    }

    /// The digest of the SubjectPublicKeyInfo, which identifies the key.
    pub const fn digest(&self) -> Digest {
        self.digest
    }

    /// The id of the actor with this key.
    pub const fn actor_id(&self) -> ActorId {
        ActorId(self.digest().0)
    }

    /// Verifies a signature of `message`.
    ///
    /// # Errors
    /// If the signature is not valid.
    pub fn verify(&self, message: &[u8], signature: &Signature) -> Result<(), SignatureInvalid> {
        remembered::pure("verify", &[&signature.0, &self.point, message], || {
            self.parsed.verify_sig(message, &signature.0).map_err(|_| SignatureInvalid)
        })
    }

    /// Notes that the private half of this key has just made `signature`.
    #[cfg(feature = "remembered-signatures")]
    pub(crate) fn remember(&self, message: &[u8], signature: &Signature) {
        let _ = remembered::pure("verify", &[&signature.0, &self.point, message], || Ok::<_, SignatureInvalid>(()));
    }

    /// Verifies a signature of `message` with `label`; see [`crate::SigningKey::sign_labelled`].
    ///
    /// # Errors
    /// If the signature is not valid.
    pub fn verify_labelled(
        &self,
        label: &'static str,
        message: &[u8],
        signature: &Signature,
    ) -> Result<(), SignatureInvalid> {
        self.verify(&labelled(label, message), signature)
    }
}

pub(crate) fn labelled(label: &'static str, message: &[u8]) -> Vec<u8> {
    [label.as_bytes(), &[0], message].concat()
}

const UNCOMPRESSED: u8 = 4;

/// SEQUENCE { SEQUENCE { id-ecPublicKey, prime256v1 }, BIT STRING of 65 bytes follows }.
const SPKI_PREFIX: [u8; 26] = [
    0x30, 0x59, 0x30, 0x13, 0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01, 0x06, 0x08, 0x2a, 0x86, 0x48, 0xce,
    0x3d, 0x03, 0x01, 0x07, 0x03, 0x42, 0x00,
];

impl PartialEq for VerifyingKey {
    fn eq(&self, other: &Self) -> bool {
        self.point == other.point
    }
}

impl Eq for VerifyingKey {}

impl fmt::Debug for VerifyingKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "VerifyingKey({})", self.digest())
    }
}

impl Encode for VerifyingKey {
    fn encode(&self, out: &mut Encoder) {
        out.raw(&self.point);
    }
}

impl Decode for VerifyingKey {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let at = input.reading("public key").clone();
        Self::from_point(input.raw(PUBLIC_KEY_SIZE)?).map_err(|_| at.error(DecodeReason::ValueNotAllowed))
    }
}

/// A signature or a public key is not valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("signature or public key is not valid")]
pub struct SignatureInvalid;
