//! The client's certificate and key.

use std::fmt;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use rustls::SignatureScheme;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::sign::{CertifiedKey, SigningKey};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use synod_crypto::{Algorithm, Certificate};
use zeroize::Zeroizing;

use crate::ClientError;
use crate::governance::statement::fixed_size;
use crate::network::IdentityFiles;
use crate::pkcs11::{self, DeviceKey, Uri};

/// An actor's certificate chain and private key. `Debug` prints neither.
#[derive(Clone)]
pub struct Identity {
    pub(crate) certificates: Vec<CertificateDer<'static>>,
    key: Arc<Key>,
}

enum Key {
    Memory(PrivateKeyDer<'static>),
    /// Opened when it is first needed: programs read their identity again and again, to notice a new one.
    Device(Uri, OnceLock<DeviceKey>),
}

impl Identity {
    /// Creates an identity from DER data; the leaf certificate comes first.
    pub fn new(certificates: Vec<CertificateDer<'static>>, key: PrivateKeyDer<'static>) -> Self {
        Self { certificates, key: Arc::new(Key::Memory(key)) }
    }

    /// Reads certificate and key from PEM files. For a key in an HSM, the file `key` contains its [URI](Uri::parse).
    ///
    /// # Errors
    /// If a file is unreadable or contains no matching PEM data.
    pub fn load(certificate: &Path, key: &Path) -> Result<Self, ClientError> {
        let certificates = read_certificates("certificate", certificate)?;
        let text = Zeroizing::new(read("key", key)?);
        if let Some(uri) = str::from_utf8(&text).ok().map(str::trim).filter(|text| pkcs11::is_uri(text)) {
            return Ok(Self { certificates, key: Arc::new(Key::Device(Uri::parse(uri)?, OnceLock::new())) });
        }
        let key = PrivateKeyDer::from_pem_slice(&text).map_err(|error| ClientError::FileNotValid {
            what: "key",
            path: key.into(),
            reason: match String::from_utf8_lossy(&text).contains(ENCRYPTED) {
                true => "the key is encrypted, and synod does not ask for passphrases".into(),
                false => error.to_string(),
            },
        })?;
        Ok(Self::new(certificates, key))
    }

    /// The certificates in DER, leaf first.
    pub fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.certificates
    }

    /// Reads `PATH.crt` and `PATH.key`, with or without an extension in `path`.
    ///
    /// # Errors
    /// If a file is unreadable or contains no matching PEM data.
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
        certified.keys_match().map_err(ClientError::CertificatesRefused)?;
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

/// Marks an encrypted key in its first line (RFC 7468, section 11) or in its header (RFC 1421).
const ENCRYPTED: &str = "ENCRYPTED";

/// Reads the certificates of a PEM file, at least one.
pub(crate) fn read_certificates(what: &'static str, path: &Path) -> Result<Vec<CertificateDer<'static>>, ClientError> {
    let text = read(what, path)?;
    let refused = |reason: String| ClientError::FileNotValid { what, path: path.into(), reason };
    let certificates = CertificateDer::pem_slice_iter(&text)
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| refused(error.to_string()))?;
    if certificates.is_empty() {
        return Err(refused("it holds no certificate in PEM form".into()));
    }
    Ok(certificates)
}

/// Reads a file; `what` describes it in errors.
pub(crate) fn read(what: &'static str, path: &Path) -> Result<Vec<u8>, ClientError> {
    std::fs::read(path).map_err(|source| ClientError::FileUnreadable { what, path: path.into(), source })
}
