//! A node's HPKE keys, of either KEM.

use synod_crypto::{DecryptionKey, EncryptionKey, hpke, labels, random_bytes, sha256};
use zeroize::Zeroizing;

use crate::legacy;

/// The KEM of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kem {
    /// MLKEM1024-P384.
    Hybrid,
    /// X25519, for the releases that lack the other.
    Classical,
}

impl Kem {
    /// The target of the request for a [`crate::KeyConfig`]. A query passes proxies that allow only this path.
    pub const fn key_target(self) -> &'static str {
        match self {
            Self::Hybrid => "/encapsulated/key?hybrid",
            Self::Classical => "/encapsulated/key",
        }
    }

    /// The KEM whose key this target requests.
    pub fn of_key_target(target: &str) -> Option<Self> {
        [Self::Hybrid, Self::Classical].into_iter().find(|kem| kem.key_target() == target)
    }

    /// The label of the node's signature over a key.
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Self::Hybrid => labels::SIGN_HYBRID_KEY_CONFIG,
            Self::Classical => labels::SIGN_KEY_CONFIG,
        }
    }

    pub(crate) const fn key_size(self) -> usize {
        match self {
            Self::Hybrid => EncryptionKey::SIZE,
            Self::Classical => legacy::KEY_SIZE,
        }
    }
}

/// Names a [`PublicKey`] in requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyId(pub [u8; 32]);

impl KeyId {
    /// The key for which the first frame of a request is sealed.
    pub fn of_hello(frame: &[u8]) -> Option<Self> {
        frame.first_chunk().copied().map(Self)
    }

    /// What a node's evidence names in place of the `tls-exporter` value. It shows that the enclave has this key.
    pub fn channel_binding(&self) -> [u8; 32] {
        sha256(&[b"synod encapsulated channel v1", &self.0]).0
    }
}

/// A node's HPKE key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PublicKey {
    /// Its ID is its digest.
    Hybrid(EncryptionKey),
    /// A point on Curve25519, which is its own ID.
    Classical([u8; legacy::KEY_SIZE]),
}

impl PublicKey {
    /// Parses a key of this KEM.
    pub fn parse(kem: Kem, bytes: &[u8]) -> Option<Self> {
        match kem {
            Kem::Hybrid => EncryptionKey::parse(bytes).ok().map(Self::Hybrid),
            Kem::Classical => bytes.try_into().ok().map(Self::Classical),
        }
    }

    /// Its KEM.
    pub const fn kem(&self) -> Kem {
        match self {
            Self::Hybrid(_) => Kem::Hybrid,
            Self::Classical(_) => Kem::Classical,
        }
    }

    /// Its ID.
    pub fn id(&self) -> KeyId {
        match self {
            Self::Hybrid(key) => KeyId(key.digest().0),
            Self::Classical(point) => KeyId(*point),
        }
    }

    /// The encoded key.
    pub fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Hybrid(key) => key.as_bytes(),
            Self::Classical(point) => point,
        }
    }

    /// `None` if the key is not valid.
    pub(crate) fn seal(&self, info: &[u8], aad: &[u8], plaintext: &[u8]) -> Option<Vec<u8>> {
        match self {
            Self::Hybrid(key) => Some(hpke::seal(key, info, aad, plaintext, &Zeroizing::new(random_bytes()))),
            Self::Classical(point) => legacy::seal(point, info, aad, plaintext),
        }
    }
}

/// The private half. It is erased when it is dropped.
pub enum PrivateKey {
    Hybrid(DecryptionKey),
    Classical(legacy::PrivateKey),
}

impl PrivateKey {
    pub fn generate(kem: Kem) -> (PublicKey, Self) {
        match kem {
            Kem::Hybrid => {
                let key = DecryptionKey::generate();
                (PublicKey::Hybrid(key.encryption_key().clone()), Self::Hybrid(key))
            }
            Kem::Classical => {
                let (point, key) = legacy::generate();
                (PublicKey::Classical(point), Self::Classical(key))
            }
        }
    }

    pub fn open(&self, info: &[u8], aad: &[u8], sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        match self {
            Self::Hybrid(key) => hpke::open(key, info, aad, sealed),
            Self::Classical(key) => legacy::open(key, info, aad, sealed),
        }
    }
}
