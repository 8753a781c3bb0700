//! The file of a private key: a PEM block with the signing key, and one with the decryption key if there is one.

use zeroize::Zeroizing;

use crate::kem::DecryptionKey;
use crate::pem;
use crate::seal::SealingKey;
use crate::sign::{KeyRefused, Purpose, SigningKey};

impl<P: Purpose> SigningKey<P> {
    /// Parses a PEM private key in PKCS #8 format, and the decryption key after it.
    ///
    /// # Errors
    /// If `text` is not a P-256 key in this format, or has the decryption key of another. For a user's file, call
    /// [`Self::with_decryption_block`] separately, so that the error names the block.
    pub fn from_pem(text: &str) -> Result<Self, KeyRefused> {
        let der = pem::decode(PKCS8_TAG, text).ok_or(KeyRefused { purpose: P::NAME })?;
        let key = Self::from_pkcs8_der(&Zeroizing::new(der))?;
        key.with_decryption_block(text).map_err(|DecryptionKeyRefused| KeyRefused { purpose: P::NAME })
    }

    /// Encodes the private key as PKCS #8 PEM, followed by its decryption key. The caller must protect it.
    pub fn expose_pem(&self) -> Zeroizing<String> {
        let signing = Zeroizing::new(pem::encode(PKCS8_TAG, &self.expose_pkcs8_der()));
        Zeroizing::new([signing.as_str(), &self.expose_decryption_block()].concat())
    }

    /// The PEM block with the decryption key; empty without such a key.
    ///
    /// The seed is sealed under this signing key. So a passphrase on the signing key also protects the seed while the curve holds,
    /// and the block of another key is noticed.
    pub fn expose_decryption_block(&self) -> Zeroizing<String> {
        let Some(decryption) = self.decryption_key() else { return Zeroizing::default() };
        let sealed = Zeroizing::new(SealingKey::seed(self).seal(0, 0, &[], decryption.expose_seed().to_vec()));
        Zeroizing::new(pem::encode(DECRYPTION_KEY_TAG, &sealed))
    }

    /// This key with the decryption key in the PEM blocks of `text`, if they have one.
    ///
    /// # Errors
    /// If that block is damaged, or belongs to another signing key.
    pub fn with_decryption_block(self, text: &str) -> Result<Self, DecryptionKeyRefused> {
        if !text.contains(DECRYPTION_KEY_TAG) {
            return Ok(self);
        }
        let sealed = Zeroizing::new(pem::find(DECRYPTION_KEY_TAG, text).ok_or(DecryptionKeyRefused)?);
        let seed = Zeroizing::new(SealingKey::seed(&self).open(0, 0, &[], &sealed).map_err(|_| DecryptionKeyRefused)?);
        let seed = seed[..].try_into().map_err(|_| DecryptionKeyRefused)?;
        Ok(self.with_decryption_key(Some(DecryptionKey::from_seed(seed))))
    }
}

const PKCS8_TAG: &str = "PRIVATE KEY";
const DECRYPTION_KEY_TAG: &str = "SYNOD DECRYPTION KEY V1";

/// A key file has a decryption key that its signing key does not open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the block {DECRYPTION_KEY_TAG} is damaged, or belongs to another private key")]
pub struct DecryptionKeyRefused;
