//! Share keys in an HSM (PKCS #11). The device only does ECDH; the key never leaves it.
//!
//! Few devices have ML-KEM. So the decryption key for hybrid keys is in a file, encrypted to the device's key. A thief needs both
//! while the curve holds, and the file alone afterwards.

use cryptoki::mechanism::Mechanism;
use cryptoki::mechanism::elliptic_curve::{EcKdf, Ecdh1DeriveParams};
use cryptoki::object::{Attribute, AttributeType, KeyType, ObjectClass};
pub use synod_client::pkcs11::is_uri;
use synod_client::pkcs11::{DeviceError, KeyPair, Uri, Usage};
use synod_crypto::{DecryptionKey, pem, random_bytes};
use synod_threshold::{KeyAgreement, KeyUnavailable, PrivateKey, PublicKey, hpke};
use zeroize::Zeroizing;

use crate::failure::{Failure, Hint};

/// A share key in an HSM.
pub struct DeviceKey {
    pair: KeyPair,
    public: PublicKey,
    decryption: Option<DecryptionKey>,
}

impl DeviceKey {
    /// Opens the key pair with this URI.
    ///
    /// # Errors
    /// If the URI is malformed, or the device does not have the key.
    pub fn open(uri: &str) -> Result<Self, Failure> {
        Self::new(Uri::parse(uri)?.open()?)
    }

    /// Creates a key pair in the device.
    ///
    /// # Errors
    /// If the URI is malformed, the key exists, or the device refuses.
    pub fn create(uri: &str) -> Result<Self, Failure> {
        let uri = Uri::parse(uri)?;
        Self::new(uri.create(Usage::Derive)?).inspect_err(|_| drop(uri.discard()))
    }

    /// This key with a new decryption key, and the PEM block that stores that.
    pub fn with_new_decryption_key(self) -> (Self, Zeroizing<String>) {
        let key = DecryptionKey::generate();
        let sealed = hpke::seal(&self.public, SEED_TAG.as_bytes(), &[], key.expose_seed(), &random_bytes());
        (Self { decryption: Some(key), ..self }, pem::encode(SEED_TAG, &sealed).into())
    }

    /// This key with the decryption key in these PEM blocks, if they have one.
    ///
    /// # Errors
    /// If the device refuses, or the block belongs to another key.
    pub fn with_decryption_block(self, blocks: &str) -> Result<Self, Failure> {
        let Some(sealed) = pem::find(SEED_TAG, blocks) else { return Ok(self) };
        let seed = hpke::open(&self, SEED_TAG.as_bytes(), &[], &sealed).hint("check that the device is connected")?;
        let key = seed.and_then(|seed| Some(DecryptionKey::from_seed(seed[..].try_into().ok()?)));
        let key = key.ok_or(format!("the block {SEED_TAG} is damaged, or belongs to another key of the HSM"));
        Ok(Self { decryption: Some(key.hint("use another copy of the file from synod share new")?), ..self })
    }

    /// Tries one agreement. Some devices create such a key and then refuse to use it, which would show only in a recovery.
    fn new(pair: KeyPair) -> Result<Self, Failure> {
        let key = Self {
            public: PublicKey::from_point(pair.public.point()).hint("use a key pair on P-256")?,
            pair,
            decryption: None,
        };
        let peer = PrivateKey::from_seed(&random_bytes());
        let hint = "the device must allow CKM_ECDH1_DERIVE with CKD_NULL, and reveal the derived secret; or use a key in a file";
        let secret = key.derive(peer.public_key());
        let secret = secret
            .map_err(|error| {
                format!("the HSM refuses a key agreement (ECDH), so this key could open no share: {error}")
            })
            .hint(hint)?;
        match peer.agree(&key.public) {
            Ok(expected) if expected == secret => Ok(key),
            _ => Err(Failure::new(
                "the HSM's key agreement (ECDH) does not match the public key",
                "check that the URI names one key pair",
            )),
        }
    }

    fn derive(&self, peer: &PublicKey) -> Result<Zeroizing<[u8; 32]>, cryptoki::error::Error> {
        let mechanism = Mechanism::Ecdh1Derive(Ecdh1DeriveParams::new(EcKdf::null(), peer.point()));
        let template = [
            Attribute::Class(ObjectClass::SECRET_KEY),
            Attribute::KeyType(KeyType::GENERIC_SECRET),
            Attribute::ValueLen(32.into()),
            Attribute::Sensitive(false),
            Attribute::Extractable(true),
            Attribute::Token(false),
        ];
        let secret = self.pair.session.derive_key(&mechanism, self.pair.private, &template)?;
        let value = self.pair.session.get_attributes(secret, &[AttributeType::Value]);
        self.pair.session.destroy_object(secret)?;
        match value?.pop() {
            Some(Attribute::Value(value)) => {
                let value = Zeroizing::new(value);
                value[..].try_into().map(Zeroizing::new).map_err(|_| cryptoki::error::Error::InvalidValue)
            }
            _ => Err(cryptoki::error::Error::InvalidValue),
        }
    }
}

impl KeyAgreement for DeviceKey {
    fn public_key(&self) -> &PublicKey {
        &self.public
    }

    fn agree(&self, peer: &PublicKey) -> Result<Zeroizing<[u8; 32]>, KeyUnavailable> {
        self.derive(peer).map_err(|error| KeyUnavailable { why: error.to_string() })
    }

    fn decryption_key(&self) -> Option<&DecryptionKey> {
        self.decryption.as_ref()
    }
}

const SEED_TAG: &str = "SYNOD DECRYPTION KEY FOR HSM V1";

impl From<DeviceError> for Failure {
    fn from(error: DeviceError) -> Self {
        let hint = error.hint;
        Self::new(error, hint)
    }
}
