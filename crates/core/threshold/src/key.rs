//! The keys that shares are encrypted to: a key on P-256, in memory or in an HSM, and the hybrid key that goes with it.

use std::fmt;

use aws_lc_rs::agreement::{self, ECDH_P256, ParsedPublicKey, UnparsedPublicKey};
use synod_crypto::{DecryptionKey, EncryptionKey, Purpose, SigningKey, VerifyingKey, remembered, sha256};
use zeroize::Zeroizing;

use crate::hpke;

/// A private key that can do ECDH on P-256: a [`PrivateKey`], or a key that never leaves its HSM.
pub trait KeyAgreement {
    /// The public half.
    fn public_key(&self) -> &PublicKey;

    /// Returns the x-coordinate of the point that this key and `peer` agree on: `DH` in RFC 9180, section 4.1. In
    /// PKCS #11, it is the result of `CKM_ECDH1_DERIVE` with `CKD_NULL`.
    ///
    /// # Errors
    /// If the key cannot be used. A key in memory always can.
    fn agree(&self, peer: &PublicKey) -> Result<Zeroizing<[u8; 32]>, KeyUnavailable>;

    /// The owner's key for shares in networks with hybrid keys, if it has one.
    fn decryption_key(&self) -> Option<&DecryptionKey>;

    /// The public halves of both keys.
    fn recipient(&self) -> Recipient {
        let hybrid = self.decryption_key().map(|key| key.encryption_key().clone());
        Recipient { classical: self.public_key().clone(), hybrid }
    }
}

/// The public keys of a node, a share key or an auditor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recipient {
    /// The key that identifies it. Without hybrid keys, shares are encrypted to this key.
    pub classical: PublicKey,
    /// With hybrid keys, shares are encrypted to this one.
    pub hybrid: Option<EncryptionKey>,
}

impl Recipient {
    /// The recipient with these keys.
    pub fn new(classical: &VerifyingKey, hybrid: Option<EncryptionKey>) -> Self {
        Self { classical: classical.into(), hybrid }
    }
}

/// The device with the private key refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the private key cannot be used: {why}")]
pub struct KeyUnavailable {
    /// The device's message.
    pub why: String,
}

/// A public key: a valid point on P-256.
#[derive(Clone, PartialEq, Eq)]
pub struct PublicKey([u8; Self::SIZE]);

impl PublicKey {
    /// The size in bytes: an uncompressed point.
    pub const SIZE: usize = 65;

    /// Parses an uncompressed point (SEC 1, section 2.3.3).
    ///
    /// # Errors
    /// If `point` is not on the curve, or has another encoding.
    pub fn from_point(point: &[u8]) -> Result<Self, PublicKeyInvalid> {
        let point: [u8; Self::SIZE] = point.try_into().map_err(|_| PublicKeyInvalid)?;
        // AWS-LC also accepts the hybrid encoding.
        let valid = point[0] == UNCOMPRESSED && parse(&point).is_some();
        if valid { Ok(Self(point)) } else { Err(PublicKeyInvalid) }
    }

    /// The uncompressed point.
    pub const fn point(&self) -> &[u8; Self::SIZE] {
        &self.0
    }
}

const UNCOMPRESSED: u8 = 4;

fn parse(point: &[u8]) -> Option<ParsedPublicKey> {
    UnparsedPublicKey::new(&ECDH_P256, point).try_into().ok()
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PublicKey({})", sha256(&[&self.0]))
    }
}

/// The bytes are not a public key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not an uncompressed point on P-256")]
pub struct PublicKeyInvalid;

/// A private key in memory. AWS-LC stores it, and clears its memory when it is dropped.
pub struct PrivateKey {
    key: agreement::PrivateKey,
    public: PublicKey,
    decryption: Option<DecryptionKey>,
}

impl PrivateKey {
    /// Derives the key from 32 random bytes: `DeriveKeyPair` in RFC 9180, section 7.1.3.
    /// The key is only as secret as `seed`.
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        let key = hpke::private_key_candidates(seed)
            .find_map(|scalar| agreement::PrivateKey::from_private_key(&ECDH_P256, &*scalar).ok())
            .expect("256 candidates do not all miss the group's order");
        Self::new(key)
    }

    fn new(key: agreement::PrivateKey) -> Self {
        let public = key.compute_public_key().expect("a valid private key has a public key");
        let public = PublicKey(public.as_ref().try_into().expect("AWS-LC returns an uncompressed point"));
        Self { key, public, decryption: None }
    }
}

/// Without hybrid keys, the key of a node's slot also decrypts the node's shares, and that of the service the credentials of sources.
/// ECDSA and ECIES-like encryption on one curve are secure together
/// (J. P. Degabriele et al., "On the Joint Security of Encryption and Signature in EMV",
/// CT-RSA 2012).
impl<P: Purpose> From<&SigningKey<P>> for PrivateKey {
    fn from(key: &SigningKey<P>) -> Self {
        let scalar = key.expose_scalar();
        let classical = agreement::PrivateKey::from_private_key(&ECDH_P256, &*scalar);
        Self { decryption: key.decryption_key().cloned(), ..Self::new(classical.expect("a signing key is on P-256")) }
    }
}

/// The public half of a node's key.
impl From<&VerifyingKey> for PublicKey {
    fn from(key: &VerifyingKey) -> Self {
        Self(*key.point())
    }
}

impl KeyAgreement for PrivateKey {
    fn public_key(&self) -> &PublicKey {
        &self.public
    }

    fn agree(&self, peer: &PublicKey) -> Result<Zeroizing<[u8; 32]>, KeyUnavailable> {
        // Both sides get the same secret, and a public key determines its private key.
        let mut points: [&[u8]; 2] = [&self.public.0, &peer.0];
        points.sort_unstable();
        Ok(remembered::pure("agree", &points, || {
            let peer = parse(&peer.0).expect("the point was checked");
            let secret = agreement::agree(&self.key, peer, (), |x| x.try_into().map(Zeroizing::new).map_err(drop));
            secret.expect("two valid keys on one curve agree on a point")
        }))
    }

    fn decryption_key(&self) -> Option<&DecryptionKey> {
        self.decryption.as_ref()
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PrivateKey(<redacted>, {:?})", self.public)
    }
}
