//! Seals the key of a node, together with its decryption key.
//!
//! The software platform derives its sealing key from the signing key in `platform.key`, whose certificate is public. That would
//! expose the decryption key once the curve is broken. So this platform first seals that key under its own seed, which nothing
//! public depends on. Earlier releases ignore this second PEM block, so an operator can still go back to them.

use synod_attest::Tee;
use synod_crypto::{NodeKey, SealingKey, pem};
use zeroize::Zeroizing;

use crate::error::UnsealError;
use crate::platform::Platform;

impl Platform {
    /// Whether this platform can seal a decryption key. A `platform.key` of an earlier release has no seed for that.
    pub fn protects_decryption_keys(&self) -> bool {
        self.kind() != Tee::Software || self.decryption_key().is_some()
    }

    /// Generates the key of a node, with a decryption key if this platform protects one.
    pub fn generate_node_key(&self) -> NodeKey {
        if self.protects_decryption_keys() { NodeKey::generate_hybrid() } else { NodeKey::generate() }
    }

    /// Like [`Self::seal`], for the key of a node.
    ///
    /// # Panics
    /// If `key` has a decryption key that this platform cannot protect.
    pub fn seal_node_key(&self, name: &str, key: &NodeKey) -> Vec<u8> {
        if self.kind() != Tee::Software || key.decryption_key().is_none() {
            return self.seal(name, key.expose_pem().as_bytes());
        }
        let sealing =
            SealingKey::node_seed(self.decryption_key().expect("the platform has generated or unsealed this key"));
        let block = key.expose_decryption_block().as_bytes().to_vec();
        // Each node key has its own associated data, and the cipher tolerates a repeated nonce.
        let sealed = sealing.seal(0, 0, key.verifying_key().point(), block);
        let signing = key.clone().with_decryption_key(None).expose_pem();
        self.seal(name, Zeroizing::new([signing.as_str(), &pem::encode(SEALED_SEED_TAG, &sealed)].concat()).as_bytes())
    }

    /// Decrypts a key from [`Self::seal_node_key`].
    ///
    /// # Errors
    /// As [`Self::unseal`], or if `platform.key` has lost the seed with which the key was sealed.
    pub fn unseal_node_key(&self, name: &str, sealed: &[u8]) -> Result<NodeKey, UnsealError> {
        let text = self.unseal(name, sealed)?;
        let text = str::from_utf8(&text).map_err(|_| UnsealError::NotAKey)?;
        let key = NodeKey::from_pem(text).map_err(|_| UnsealError::NotAKey)?;
        let Some(sealed_seed) = pem::find(SEALED_SEED_TAG, text) else { return Ok(key) };

        let sealing = SealingKey::node_seed(self.decryption_key().ok_or(UnsealError::OtherSeed)?);
        let block =
            sealing.open(0, 0, key.verifying_key().point(), &sealed_seed).map_err(|_| UnsealError::OtherSeed)?;
        let block = Zeroizing::new(String::from_utf8(block).map_err(|_| UnsealError::NotAKey)?);
        key.with_decryption_block(&block).map_err(|_| UnsealError::NotAKey)
    }
}

const SEALED_SEED_TAG: &str = "SYNOD SEALED SEED V1";

#[cfg(test)]
mod tests {
    use synod_crypto::PlatformKey;

    use super::*;
    use crate::Build;

    fn platform(key: &PlatformKey) -> Platform {
        Platform::new(key.clone(), Vec::new(), Build([7; 48]))
    }

    #[test]
    fn the_platforms_signing_key_reveals_no_decryption_key() {
        let own = PlatformKey::generate_hybrid();
        let key = platform(&own).generate_node_key();
        let sealed = platform(&own).seal_node_key("key", &key);
        let unsealed = platform(&own).unseal_node_key("key", &sealed).unwrap();
        assert_eq!(unsealed.encryption_key(), Some(key.encryption_key().unwrap()));

        // An earlier release reads the same, and so does an attacker with the logarithm of platform.crt.
        let signing_only = platform(&own.clone().with_decryption_key(None));
        let visible = signing_only.unseal("key", &sealed).unwrap();
        let visible = NodeKey::from_pem(str::from_utf8(&visible).unwrap()).unwrap();
        assert_eq!((visible.verifying_key(), visible.encryption_key()), (key.verifying_key(), None));

        let other_seed = platform(&own.with_decryption_key(key.decryption_key().cloned()));
        for platform in [signing_only, other_seed] {
            assert_eq!(platform.unseal_node_key("key", &sealed).map(drop), Err(UnsealError::OtherSeed));
        }
    }

    #[test]
    fn a_platform_without_a_seed_creates_no_decryption_key() {
        let older = platform(&PlatformKey::generate());
        let key = older.generate_node_key();
        assert!(!older.protects_decryption_keys() && key.decryption_key().is_none());
        assert_eq!(*older.unseal("key", &older.seal_node_key("key", &key)).unwrap(), key.expose_pem().as_bytes());
    }
}
