//! Decrypts PKCS #12 and PKCS #8, with a passphrase from a file or from the user.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::{Mutex, OnceLock, PoisonError};

use p12_keystore::Pkcs12Archive;
use p12_keystore::error::Error as Pkcs12Error;
use pkcs8::EncryptedPrivateKeyInfoRef;
use synod_crypto::sha256;
use synod_types::Digest;
use zeroize::Zeroizing;

/// The environment variable that names a file with the passphrase of encrypted keys.
pub const PASSPHRASE_VARIABLE: &str = "SYNOD_KEY_PASSPHRASE_FILE";

/// Asks the user for the passphrase of a file. Returns `None` without a terminal.
pub type Prompt = fn(&Path) -> Option<Zeroizing<String>>;

static PROMPT: OnceLock<Prompt> = OnceLock::new();

/// Lets this process ask for passphrases if [`PASSPHRASE_VARIABLE`] is not set. A library does not ask by itself.
pub fn ask_for_passphrases(prompt: Prompt) {
    PROMPT.get_or_init(|| prompt);
}

/// A decrypted part of a file, DER.
#[derive(Clone)]
pub enum Part {
    /// A certificate.
    Certificate(Vec<u8>),
    /// A private key in PKCS #8.
    Key(Zeroizing<Vec<u8>>),
}

/// The certificates and keys of a PKCS #12 file (RFC 7292).
pub fn open_pkcs12(der: &[u8], path: &Path) -> Result<Vec<Part>, String> {
    open(der, path, |passphrase| match Pkcs12Archive::from_pkcs12(der, passphrase) {
        Ok(Pkcs12Archive { keys, certs, .. }) => {
            let certificates = certs.iter().map(|bag| Part::Certificate(bag.cert.as_der().to_vec()));
            Ok(Some(certificates.chain(keys.iter().map(|bag| Part::Key(bag.key.as_der().to_vec().into()))).collect()))
        }
        Err(Pkcs12Error::MacError(_) | Pkcs12Error::Pkcs5Error(_) | Pkcs12Error::UnpadError) => Ok(None),
        Err(error) => {
            Err(format!("cannot read this PKCS #12 file: {error}; openssl pkcs12 -in FILE -out PEM converts it"))
        }
    })
}

/// The key in an EncryptedPrivateKeyInfo (RFC 5958, section 3).
pub fn open_pkcs8(der: &[u8], path: &Path) -> Result<Zeroizing<Vec<u8>>, String> {
    let unsupported = || format!("the key is encrypted with a scheme other than PBES2; {CONVERT}");
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(der).map_err(|_| unsupported())?;
    encrypted.encryption_algorithm.pbes2().ok_or_else(unsupported)?;
    let decrypt = |passphrase: &str| {
        encrypted.decrypt(passphrase).ok().map(|key| vec![Part::Key(key.as_bytes().to_vec().into())])
    };
    match open(der, path, |passphrase| Ok(decrypt(passphrase)))?.pop() {
        Some(Part::Key(key)) => Ok(key),
        _ => Err(unsupported()),
    }
}

/// How to get a key whose encryption is supported.
pub const CONVERT: &str = "openssl pkcs8 -topk8 -in KEY -out NEW converts it";

/// Tries no passphrase, then the user's. `decrypt` returns `None` for a wrong one.
fn open(
    der: &[u8],
    path: &Path,
    decrypt: impl Fn(&str) -> Result<Option<Vec<Part>>, String>,
) -> Result<Vec<Part>, String> {
    // Programs read their identity again and again, to notice a new one. They must neither ask nor derive a key each time.
    static OPENED: Mutex<VecDeque<(Digest, Vec<Part>)>> = Mutex::new(VecDeque::new());
    let mut opened = OPENED.lock().unwrap_or_else(PoisonError::into_inner);
    let digest = sha256(&[der]);
    if let Some((_, parts)) = opened.iter().find(|(known, _)| *known == digest) {
        return Ok(parts.clone());
    }
    let parts = match decrypt("")? {
        Some(parts) => parts,
        None => decrypt(&passphrase(path)?)?.ok_or("it is encrypted, and the passphrase is wrong")?,
    };
    opened.push_front((digest, parts.clone()));
    opened.truncate(OPENED_MAX);
    Ok(parts)
}

fn passphrase(path: &Path) -> Result<Zeroizing<String>, String> {
    if let Some(file) = std::env::var_os(PASSPHRASE_VARIABLE).filter(|file| !file.is_empty()) {
        return crate::secret(Path::new(&file))
            .map_err(|error| format!("it is encrypted, and its passphrase is missing: {error}"));
    }
    let missing = || format!("it is encrypted; set {PASSPHRASE_VARIABLE} to a file with its passphrase");
    PROMPT.get().and_then(|prompt| prompt(path)).ok_or_else(missing)
}

/// The most decrypted files that a process remembers: a gateway has two keys, and both may be replaced.
const OPENED_MAX: usize = 4;
