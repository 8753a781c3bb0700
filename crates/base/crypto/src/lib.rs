//! The cryptography of Synod: one key type per purpose, and the operations on them.
//!
//! All primitives come from AWS-LC, except ML-KEM and SHA-3: see [`kem`]. The key table of the design describes what each key protects and for how long;
//! [`labels`] lists the derived keys.
//!
//! This crate reads no clock. Only functions that say so use randomness (`generate`, [`random_bytes`]), and ECDSA
//! signing. No digest covers a signature, so two runs with the same inputs produce the same digests.

mod any_key;
mod cbor;
mod certificate;
pub mod chain;
pub mod cose;
pub mod crl;
pub mod der;
mod digest;
pub mod hpke;
pub mod issue;
pub mod kem;
mod key_file;
pub mod labels;
pub mod pem;
mod random;
pub mod remembered;
mod request_ids;
pub mod rotated;
mod seal;
mod secret;
mod sign;
pub mod slot;
pub mod statement;
mod verify;
pub mod x509;

pub use any_key::{Algorithm, Algorithms, has_unusual_pss};
pub use certificate::{AUDITOR_CERTIFICATE_TAG, AuditorCertificateRefused, Certificate, CertificateRefused};
pub use digest::{Hasher, HmacKey, derive, sha256, sha512};
pub use kem::{DecryptionKey, EncryptionKey, EncryptionKeyInvalid};
pub use key_file::DecryptionKeyRefused;
pub use random::random_bytes;
pub use request_ids::RequestIds;
pub use seal::{OpenError, SEAL_OVERHEAD, SealingKey};
pub use secret::{
    AdminKey, ApplicationKey, AuditorKeys, HistoryKey, LedgerKeys, LinkKey, NetworkKeys, NodesKey, PreviousKeys,
    SALT_SIZE, SecretRefused, SessionKeys,
};
pub use sign::{
    Actor, ActorKey, KeyRefused, Node, NodeKey, Platform, PlatformKey, Purpose, Service, ServiceKey, SigningKey,
};
pub use verify::{PUBLIC_KEY_SIZE, SIGNATURE_SIZE, Signature, SignatureInvalid, VerifyingKey};
