//! Opens PKCS #12 and encrypted PKCS #8, with a passphrase from a file or from the user.
//!
//! This crate only recognises these formats. Their parsers and ciphers must stay out of the process that holds a network's keys, so each
//! process chooses a [`Decryptor`].

use std::collections::VecDeque;
use std::path::Path;
use std::sync::{Mutex, OnceLock, PoisonError};

use synod_crypto::sha256;
use synod_types::Digest;
use zeroize::Zeroizing;

use crate::{FileError, Remedy, invalid};

/// The environment variable that names a file with the passphrase of encrypted keys.
pub const PASSPHRASE_VARIABLE: &str = "SYNOD_KEY_PASSPHRASE_FILE";

/// Asks the user for the passphrase of a file. Returns `None` without a terminal.
pub type Prompt = fn(&Path) -> Option<Zeroizing<String>>;

/// Decrypts one DER value: PKCS #12 (RFC 7292), or an EncryptedPrivateKeyInfo (RFC 5958, section 3).
pub type Decryptor = fn(der: &[u8], passphrase: &str) -> Result<Decrypted, DecryptError>;

/// Certificates, and private keys in PKCS #8: DER values, one after the other.
pub type Decrypted = Zeroizing<Vec<u8>>;

/// Why a [`Decryptor`] failed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecryptError {
    /// Another passphrase may work.
    #[error("it is encrypted, and the passphrase is wrong")]
    WrongPassphrase,
    /// No passphrase works. The text has the cause, and where it helps, the way to convert the file.
    #[error("{0}")]
    Unusable(String),
}

static PROMPT: OnceLock<Prompt> = OnceLock::new();
static DECRYPTOR: OnceLock<Decryptor> = OnceLock::new();

/// Lets this process ask for passphrases if [`PASSPHRASE_VARIABLE`] is not set. A library does not ask by itself.
pub fn ask_for_passphrases(prompt: Prompt) {
    PROMPT.get_or_init(|| prompt);
}

/// Chooses how this process decrypts files. Only the first call has an effect; the result says whether this was the first.
pub fn decrypt_with(decryptor: Decryptor) -> bool {
    DECRYPTOR.set(decryptor).is_ok()
}

/// Decrypts a part of the file at `path`. Tries no passphrase, then the user's.
pub fn open(der: &[u8], path: &Path) -> Result<Decrypted, FileError> {
    // Programs read their identity again and again, to notice a new one. They must neither ask nor derive a key each time.
    static OPENED: Mutex<VecDeque<(Digest, Decrypted)>> = Mutex::new(VecDeque::new());

    let decrypt = DECRYPTOR
        .get()
        .ok_or("it is PKCS #12 or an encrypted key, and this process decrypts no files")
        .map_err(invalid(path))?;
    let locked = |reason| FileError::Encrypted { path: path.into(), reason, remedy: Remedy::Passphrase };
    let mut opened = OPENED.lock().unwrap_or_else(PoisonError::into_inner);
    let digest = sha256(&[der]);
    if let Some((_, decrypted)) = opened.iter().find(|(known, _)| *known == digest) {
        return Ok(decrypted.clone());
    }
    let mut result = decrypt(der, "");
    if matches!(result, Err(DecryptError::WrongPassphrase)) {
        result = decrypt(der, &passphrase(path).map_err(locked)?);
    }
    let decrypted = result.map_err(|error| match error {
        DecryptError::WrongPassphrase => locked(error.to_string()),
        DecryptError::Unusable(reason) => invalid(path)(reason),
    })?;
    opened.push_front((digest, decrypted.clone()));
    opened.truncate(OPENED_MAX);
    Ok(decrypted)
}

fn passphrase(path: &Path) -> Result<Zeroizing<String>, String> {
    if let Some(file) = std::env::var_os(PASSPHRASE_VARIABLE).filter(|file| !file.is_empty()) {
        return crate::secret(Path::new(&file))
            .map_err(|error| format!("it is encrypted, and its passphrase is missing: {error}"));
    }
    let missing = || format!("it is encrypted; set {PASSPHRASE_VARIABLE} to a file with its passphrase");
    PROMPT.get().and_then(|prompt| prompt(path)).ok_or_else(missing)
}

/// How to get a key whose encryption is supported.
pub const CONVERT_KEY: &str = "openssl pkcs8 -topk8 -in KEY -out NEW converts it";

/// The most decrypted files that a process remembers: a node reads five files with keys or certificates.
const OPENED_MAX: usize = 5;
