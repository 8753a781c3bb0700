//! Decrypts PKCS #12 files and encrypted private keys, for [`synod_files`].
//!
//! These formats need more than thirty libraries, among them old ciphers. This crate keeps them above `synod-daemon`: commands and clients
//! call [`install`], and a node runs [`decrypt`] in a jailed child process.

use p12_keystore::Pkcs12Archive;
use p12_keystore::error::Error as Pkcs12Error;
use pkcs8::EncryptedPrivateKeyInfoRef;
use synod_crypto::der;
use synod_files::{CONVERT_KEY, DecryptError, Decrypted};

/// Lets [`synod_files`] decrypt files in this process, unless the process has chosen another way.
pub fn install() {
    synod_files::decrypt_with(decrypt);
}

/// A [`synod_files::Decryptor`] that works in the calling process.
///
/// # Errors
/// If the passphrase is wrong, or the content is damaged or has an unsupported scheme.
pub fn decrypt(encrypted: &[u8], passphrase: &str) -> Result<Decrypted, DecryptError> {
    // PKCS #12 begins with its version, and an encrypted key with a SEQUENCE.
    let is_pkcs12 = der::fields(encrypted).next().is_some_and(|first| first.tag == der::INTEGER);
    if is_pkcs12 { decrypt_pkcs12(encrypted, passphrase) } else { decrypt_pkcs8(encrypted, passphrase) }
}

/// The certificates and keys of a PKCS #12 file (RFC 7292).
fn decrypt_pkcs12(encrypted: &[u8], passphrase: &str) -> Result<Decrypted, DecryptError> {
    let archive = Pkcs12Archive::from_pkcs12(encrypted, passphrase).map_err(|error| match error {
        Pkcs12Error::MacError(_) | Pkcs12Error::Pkcs5Error(_) | Pkcs12Error::UnpadError => {
            DecryptError::WrongPassphrase
        }
        other => DecryptError::Unusable(format!(
            "cannot read this PKCS #12 file: {other}; openssl pkcs12 -in FILE -out PEM converts it"
        )),
    })?;
    let certificates = archive.certs.iter().map(|bag| bag.cert.as_der());
    let keys = archive.keys.iter().map(|bag| bag.key.as_der());
    let parts: Vec<&[u8]> = certificates.chain(keys).collect();
    Ok(parts.concat().into())
}

/// The key in an EncryptedPrivateKeyInfo (RFC 5958, section 3).
fn decrypt_pkcs8(encrypted: &[u8], passphrase: &str) -> Result<Decrypted, DecryptError> {
    let unsupported =
        || DecryptError::Unusable(format!("the key is encrypted with a scheme other than PBES2; {CONVERT_KEY}"));
    // The parser refuses the schemes that it does not know.
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(encrypted).map_err(|_| unsupported())?;
    if encrypted.encryption_algorithm.pbes2().is_none() {
        return Err(unsupported());
    }
    // The format has no MAC, so a wrong passphrase shows only as bad padding or bad DER.
    let key = encrypted.decrypt(passphrase).map_err(|_| DecryptError::WrongPassphrase)?;
    Ok(key.as_bytes().to_vec().into())
}
