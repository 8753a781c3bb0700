//! Reads private keys.

use std::fmt;
use std::path::Path;

use rustls_pki_types::PrivateKeyDer;
use synod_crypto::{Purpose, SigningKey, der};
use zeroize::Zeroizing;

use crate::contents::{Contents, StoredKey};
use crate::passphrase::{self, CONVERT_KEY};
use crate::{FileError, Remedy, invalid};

/// A private key, or its place.
pub enum PrivateKey {
    /// The key itself.
    Memory(PrivateKeyDer<'static>),
    /// The URI of a key in an HSM (RFC 7512).
    Hsm(String),
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PrivateKey(<redacted>)")
    }
}

/// Reads the one private key of a file, and decrypts it.
///
/// # Errors
/// If there is none or several, or the passphrase is missing or wrong.
pub fn private_key(path: &Path) -> Result<PrivateKey, FileError> {
    key_in(&mut Contents::read(path)?, path)
}

fn key_in(contents: &mut Contents, path: &Path) -> Result<PrivateKey, FileError> {
    if contents.keys.len() > 1 {
        return Err(invalid(path)(format!("it contains {} private keys; keep only one", contents.keys.len())));
    }
    let der = match contents.keys.pop().ok_or_else(|| contents.lacks("private key")).map_err(invalid(path))? {
        StoredKey::Hsm(uri) => return Ok(PrivateKey::Hsm(uri)),
        StoredKey::Plain(der) => der,
        StoredKey::Encrypted(der) if has_outdated_scheme(&der) => {
            return Err(outdated(path, "with a scheme other than PBES2"));
        }
        StoredKey::Encrypted(der) => passphrase::open(&der, path)?,
        StoredKey::LegacyEncrypted => return Err(outdated(path, "in OpenSSL's traditional format")),
    };
    let key = PrivateKeyDer::try_from(&der[..]).map_err(|_| "the private key is damaged").map_err(invalid(path))?;
    Ok(PrivateKey::Memory(key.clone_key()))
}

/// Like [`private_key`], for a use that needs a key on P-256 in memory. The result has the file's decryption key, if there is one.
///
/// # Errors
/// As [`private_key`], or if the key has another type.
pub fn p256_key<P: Purpose>(path: &Path) -> Result<SigningKey<P>, FileError> {
    let mut contents = Contents::read(path)?;
    match key_in(&mut contents, path)? {
        PrivateKey::Memory(key) => {
            let key = SigningKey::from_der(Zeroizing::new(key).secret_der());
            let key = key.map_err(|_| invalid(path)("the key is not on P-256"))?;
            key.with_decryption_block(&contents.own_blocks).map_err(invalid(path))
        }
        PrivateKey::Hsm(_) => Err(invalid(path)("it names a key in an HSM, and this command needs the key itself")),
    }
}

/// Whether an EncryptedPrivateKeyInfo (RFC 5958, section 3) names a scheme other than PBES2.
fn has_outdated_scheme(encrypted: &[u8]) -> bool {
    let scheme = der::fields(encrypted).next().and_then(|algorithm| der::fields(algorithm.raw).next());
    scheme.is_some_and(|scheme| scheme.tag == der::OBJECT_IDENTIFIER && scheme.content != PBES2)
}

fn outdated(path: &Path, how: &str) -> FileError {
    let reason = format!("the key is encrypted {how}; {CONVERT_KEY}");
    FileError::Encrypted { path: path.into(), reason, remedy: Remedy::Conversion }
}

/// The object identifier 1.2.840.113549.1.5.13 (RFC 8018, appendix A.4).
const PBES2: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x05, 0x0d];
