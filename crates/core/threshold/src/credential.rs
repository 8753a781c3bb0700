//! The credential of a source, encrypted to a key that only nodes have.
//!
//! With hybrid keys, that is a [credential key](synod_crypto::NodesKey::credential_key). Otherwise, it is a key of the service.

use synod_crypto::{DecryptionKey, EncryptionKey, ServiceKey, VerifyingKey, labels};
use zeroize::Zeroizing;

use crate::key::PrivateKey;

/// Where a credential may be sent. It cannot be decrypted for another place.
#[derive(Clone, Copy, Debug)]
pub struct CredentialUse<'a> {
    /// The source's origin.
    pub origin: &'a str,
    /// The name of the header.
    pub header: &'a str,
}

impl CredentialUse<'_> {
    /// Encrypts `value`, padded with spaces so that members do not learn its exact size. `seed` must be random.
    pub fn encrypt(&self, key: &EncryptionKey, value: &[u8], seed: &[u8; 32]) -> Vec<u8> {
        let sealed = synod_crypto::hpke::seal(key, INFO, &self.associated(), &padded(value), seed);
        [&[HYBRID_CREDENTIAL], &sealed[..]].concat()
    }

    /// The value, if it was encrypted for this use and `key`, and [fits a header](is_header_value).
    pub fn decrypt(&self, key: &DecryptionKey, encrypted: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let sealed = encrypted.strip_prefix(&[HYBRID_CREDENTIAL])?;
        unpadded(synod_crypto::hpke::open(key, INFO, &self.associated(), sealed)?)
    }

    /// Like [`Self::encrypt`], in a network without hybrid keys.
    pub fn encrypt_to_service(&self, service: &VerifyingKey, value: &[u8], seed: &[u8; 32]) -> Vec<u8> {
        crate::hpke::seal(&service.into(), INFO, &self.associated(), &padded(value), seed)
    }

    /// Like [`Self::decrypt`], for a credential from [`Self::encrypt_to_service`].
    pub fn decrypt_as_service(&self, service: &ServiceKey, encrypted: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        unpadded(crate::hpke::open(&PrivateKey::from(service), INFO, &self.associated(), encrypted).ok()??)
    }

    /// Origins have no spaces.
    fn associated(&self) -> Vec<u8> {
        format!("{} {}", self.origin, self.header).into_bytes()
    }
}

/// Whether `value` is one line of printable ASCII.
pub fn is_header_value(value: &[u8]) -> bool {
    !value.is_empty() && value.iter().all(|byte| (b' '..=b'~').contains(byte))
}

fn padded(value: &[u8]) -> Zeroizing<Vec<u8>> {
    let mut padded = Zeroizing::new(vec![b' '; value.len().next_multiple_of(PADDING)]);
    padded[..value.len()].copy_from_slice(value);
    padded
}

fn unpadded(mut value: Zeroizing<Vec<u8>>) -> Option<Zeroizing<Vec<u8>>> {
    let size = value.trim_ascii_end().len();
    value.truncate(size);
    is_header_value(&value).then_some(value)
}

const PADDING: usize = 64;

const INFO: &[u8] = labels::SOURCE_CREDENTIAL.as_bytes();

/// The first byte of a hybrid credential. Governance tells it by this byte from a classical one, which begins with 4.
const HYBRID_CREDENTIAL: u8 = 1;

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: CredentialUse<'_> = CredentialUse { origin: "https://a", header: "authorization" };

    #[test]
    fn a_credential_opens_only_for_its_use() {
        let [key, other] = [1, 2].map(|seed| DecryptionKey::from_seed(&[seed; 32]));
        let encrypted = OWN.encrypt(key.encryption_key(), b"Bearer x", &[3; 32]);
        assert_eq!(OWN.decrypt(&key, &encrypted).unwrap()[..], *b"Bearer x");
        assert_eq!((encrypted[0], encrypted.len()), (1, 1 + PADDING + synod_crypto::hpke::OVERHEAD));
        assert!(OWN.decrypt(&other, &encrypted).is_none());
        assert!(CredentialUse { origin: "https://b", ..OWN }.decrypt(&key, &encrypted).is_none());
        assert!(CredentialUse { header: "x-echo", ..OWN }.decrypt(&key, &encrypted).is_none());
        assert!(OWN.decrypt(&key, &OWN.encrypt(key.encryption_key(), b"x\r\nhost: b", &[3; 32])).is_none());
    }

    #[test]
    fn a_classical_credential_opens_only_for_its_use() {
        let [key, other] = [1, 2].map(|seed| ServiceKey::from_seed(&[seed; 32]));
        let encrypted = OWN.encrypt_to_service(key.verifying_key(), b"Bearer x", &[3; 32]);
        assert_eq!(OWN.decrypt_as_service(&key, &encrypted).unwrap()[..], *b"Bearer x");
        assert_eq!(encrypted.len(), PADDING + crate::hpke::OVERHEAD);
        assert!(OWN.decrypt_as_service(&other, &encrypted).is_none());
        assert!(CredentialUse { origin: "https://b", ..OWN }.decrypt_as_service(&key, &encrypted).is_none());
        assert!(CredentialUse { header: "x-echo", ..OWN }.decrypt_as_service(&key, &encrypted).is_none());
    }
}
