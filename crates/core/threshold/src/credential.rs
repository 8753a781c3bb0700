//! The credential of a source, encrypted to the service's key. Auditors never get that key.

use synod_crypto::{ServiceKey, VerifyingKey, labels};
use zeroize::Zeroizing;

use crate::hpke;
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
    pub fn encrypt(&self, service: &VerifyingKey, value: &[u8], seed: &[u8; 32]) -> Vec<u8> {
        let mut padded = Zeroizing::new(vec![b' '; value.len().next_multiple_of(PADDING)]);
        padded[..value.len()].copy_from_slice(value);
        hpke::seal(&service.into(), labels::SOURCE_CREDENTIAL.as_bytes(), &self.associated(), &padded, seed)
    }

    /// The value, if it was encrypted for this use and `service`, and [fits a header](is_header_value).
    pub fn decrypt(&self, service: &ServiceKey, encrypted: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let key = PrivateKey::from(service);
        let mut value =
            hpke::open(&key, labels::SOURCE_CREDENTIAL.as_bytes(), &self.associated(), encrypted).ok()??;
        let size = value.trim_ascii_end().len();
        value.truncate(size);
        is_header_value(&value).then_some(value)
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

const PADDING: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_credential_opens_only_for_its_use() {
        let [key, other] = [1, 2].map(|seed| ServiceKey::from_seed(&[seed; 32]));
        let own = CredentialUse { origin: "https://a", header: "authorization" };
        let encrypted = own.encrypt(key.verifying_key(), b"Bearer x", &[3; 32]);
        assert_eq!(own.decrypt(&key, &encrypted).unwrap()[..], *b"Bearer x");
        assert_eq!(encrypted.len(), PADDING + hpke::OVERHEAD);
        assert!(own.decrypt(&other, &encrypted).is_none());
        assert!(CredentialUse { origin: "https://b", ..own }.decrypt(&key, &encrypted).is_none());
        assert!(CredentialUse { header: "x-echo", ..own }.decrypt(&key, &encrypted).is_none());
        assert!(own.decrypt(&key, &own.encrypt(key.verifying_key(), b"x\r\nhost: b", &[3; 32])).is_none());
    }
}
