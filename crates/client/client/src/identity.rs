//! The client's certificate and key.

use std::fmt;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use rustls::SignatureScheme;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::sign::{CertifiedKey, SigningKey};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use synod_crypto::{Algorithm, Certificate};
use synod_files::PrivateKey;
use synod_types::Digest;

use crate::ClientError;
use crate::governance::statement::fixed_size;
use crate::network::IdentityFiles;
use crate::pkcs11::{DeviceKey, Uri};

/// An actor's certificate chain and private key. `Debug` prints neither.
#[derive(Clone)]
pub struct Identity {
    pub(crate) certificates: Vec<CertificateDer<'static>>,
    key: Arc<Key>,
    /// The network for which its owner lets it sign requests, if a [file](crate::NETWORK_ID_FILE) says so.
    pub(crate) pinned_network: Option<Digest>,
}

enum Key {
    Memory(PrivateKeyDer<'static>),
    /// Opened when it is first needed: programs read their identity again and again, to notice a new one.
    Device(Uri, Box<OnceLock<DeviceKey>>),
}

impl Identity {
    /// Creates an identity from DER data; the leaf certificate comes first.
    pub fn new(certificates: Vec<CertificateDer<'static>>, key: PrivateKeyDer<'static>) -> Self {
        Self { certificates, key: Arc::new(Key::Memory(key)), pinned_network: None }
    }

    /// Reads a certificate chain and its key, each as PEM, DER or PKCS #12. Both may be in one file. For a key in an HSM, the file
    /// `key` contains its [URI](Uri::parse). The passphrase of an encrypted key is in the file that the environment variable
    /// `SYNOD_KEY_PASSPHRASE_FILE` names.
    ///
    /// # Errors
    /// If a file is unreadable or does not contain this.
    pub fn load(certificate: &Path, key: &Path) -> Result<Self, ClientError> {
        synod_keystore::install();
        let listed = synod_files::certificates(certificate).map_err(ClientError::of_file("certificate"))?;
        let key = match synod_files::private_key(key).map_err(ClientError::of_file("key"))? {
            PrivateKey::Memory(key) => Key::Memory(key),
            PrivateKey::Hsm(uri) => Key::Device(Uri::parse(&uri)?, Box::default()),
        };
        let place_of = |key: &PrivateKeyDer<'_>| {
            let key = any_supported_type(key).ok()?;
            let own = key.public_key()?;
            // The key of an issuer beside a leaf's chain is a mistake, which must not give the issuer's rights.
            let is_issuer = |one: &Certificate| {
                listed.iter().any(|other| other.spki_der() != one.spki_der() && other.names_issuer(one))
            };
            let place = listed.iter().position(|certificate| *own == *certificate.spki_der())?;
            (place == 0 || !is_issuer(&listed[place])).then_some(place)
        };
        let own = if let Key::Memory(key) = &key { place_of(key) } else { None };
        let chain = match own {
            Some(own) => synod_files::starting_at(listed, own),
            None => synod_files::leaf_first(listed),
        };
        Ok(Self {
            certificates: chain.iter().map(Certificate::to_pki).collect(),
            key: Arc::new(key),
            pinned_network: None,
        })
    }

    /// The certificates in DER, leaf first.
    pub fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.certificates
    }

    /// Reads `PATH.crt` and `PATH.key`, with or without an extension in `path`.
    ///
    /// # Errors
    /// If a file is unusable: see [`Self::load`].
    pub fn load_pair(path: &Path) -> Result<Self, ClientError> {
        let files = IdentityFiles::of(path);
        Self::load(&files.certificate, &files.key)
    }

    /// Signs `message` with ECDSA on P-256 or P-384, or with Ed25519. ECDSA signatures are in DER; see
    /// [`crate::governance::finish`].
    ///
    /// # Errors
    /// If the key is of another kind.
    pub fn sign(&self, message: &[u8]) -> Result<Vec<u8>, ClientError> {
        let schemes =
            [SignatureScheme::ECDSA_NISTP256_SHA256, SignatureScheme::ECDSA_NISTP384_SHA384, SignatureScheme::ED25519];
        let key = self.signing_key()?;
        let other = || ClientError::KeyRefused(rustls::Error::General("the key type is not supported".into()));
        let signer = key.choose_scheme(&schemes).ok_or_else(other)?;
        signer.sign(message).map_err(ClientError::KeyRefused)
    }

    /// Whether the key is in an HSM. Signing then blocks until the device responds.
    pub fn is_in_hsm(&self) -> bool {
        matches!(*self.key, Key::Device(..))
    }

    /// Like [`Self::sign`], with ECDSA signatures as `r || s`.
    pub(crate) fn sign_fixed(&self, message: &[u8]) -> Result<Vec<u8>, ClientError> {
        let leaf = self.certificates.first().and_then(|der| Certificate::from_der(der.to_vec()).ok());
        let (algorithm, signature) = (leaf.and_then(|leaf| Algorithm::of_spki(leaf.spki_der())), self.sign(message)?);
        Ok(algorithm.and_then(|algorithm| fixed_size(algorithm, &signature)).unwrap_or(signature))
    }

    /// The certificates and the key, for TLS.
    ///
    /// # Errors
    /// If the key is not usable, or does not match the certificate.
    pub fn certified_key(&self) -> Result<CertifiedKey, ClientError> {
        let certified = CertifiedKey::new(self.certificates.clone(), self.signing_key()?);
        // rustls reads the certificate as a leaf, and refuses the critical extensions of some CAs.
        let first = self.certificates.first().and_then(|der| Certificate::from_der(der.to_vec()).ok());
        if first.zip(certified.key.public_key()).is_none_or(|(first, own)| *own != *first.spki_der()) {
            certified.keys_match().map_err(ClientError::CertificatesRefused)?;
        }
        Ok(certified)
    }

    fn signing_key(&self) -> Result<Arc<dyn SigningKey>, ClientError> {
        match &*self.key {
            Key::Memory(key) => any_supported_type(key).map_err(ClientError::KeyRefused),
            Key::Device(uri, opened) => {
                let key = opened.get().cloned().map_or_else(|| DeviceKey::open(uri), Ok)?;
                Ok(Arc::new(opened.get_or_init(|| key).clone()))
            }
        }
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Identity(<redacted>)")
    }
}
