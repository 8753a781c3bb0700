//! `synod share backup` and `restore`: a share key, encrypted with a passphrase.
//!
//! ```text
//! backup = PEM(salt: 32 bytes, encrypted scalar: 32 bytes, encrypted seed of the decryption key: 32 bytes or none, tag: 16 bytes)
//! ```
//! PBKDF2-HMAC-SHA-256 (RFC 8018) derives a key for AES-256-GCM. Each backup has a random salt and so a key of its own. The nonce
//! is therefore zero.

use std::num::NonZeroU32;
use std::path::Path;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::pbkdf2;
use serde_json::json;
use synod_crypto::{DecryptionKey, NodeKey, SALT_SIZE, pem, random_bytes, sha256};
use synod_daemon::file::{Access, write_new};
use synod_governance::hybrid_keys::ShareKeyParts;
use zeroize::Zeroizing;

use super::share;
use crate::cli::ShareCopyArgs;
use crate::failure::{Failure, Hint};
use crate::{hsm, output};

/// Writes an encrypted copy of a share key.
///
/// # Errors
/// If the key is in an HSM, the passphrase is short, or the new file exists.
pub fn backup(args: &ShareCopyArgs, json: bool) -> Result<(), Failure> {
    if hsm::is_uri(&args.file) {
        return Err(Failure::new(
            "a key in an HSM cannot leave the device",
            "create a backup as the device's maker describes",
        ));
    }
    let (key, passphrase) = (share::read(&args.file)?, synod_files::secret(&args.passphrase_file)?);
    if passphrase.chars().count() < PASSPHRASE_CHARACTERS_MIN {
        let why = format!("the passphrase has fewer than {PASSPHRASE_CHARACTERS_MIN} characters");
        return Err(Failure::new(why, "use a random one: openssl rand -base64 24"));
    }
    if key.decryption_key().is_none() {
        eprintln!("warning: this backup cannot recover a network with hybrid keys\nhint: {}", share::NO_DECRYPTION_KEY);
    }
    let text = pem::encode(TAG, &seal(&key, &passphrase, &random_bytes()));
    write_new(&args.out, text.as_bytes(), Access::Secret)?;
    report(&key, "encrypted", "keep the passphrase in another place than the backup", json)
}

/// Writes the share key in a backup to a new file.
///
/// # Errors
/// If the passphrase is wrong, the backup is damaged, or the new file exists.
pub fn restore(args: &ShareCopyArgs, json: bool) -> Result<(), Failure> {
    let file = &args.file;
    let text = synod_files::pem_text(Path::new(file))?;
    let sealed = pem::decode(TAG, &text).ok_or_else(|| format!("{file} contains no backup of a share key"));
    let (sealed, passphrase) =
        (sealed.hint("use the file from synod share backup")?, synod_files::secret(&args.passphrase_file)?);
    // In backups of release 3541c2ab, the byte order mark of the file is part of the passphrase.
    let key = open(&sealed, &passphrase).or_else(|| open(&sealed, &Zeroizing::new(["\u{feff}", &passphrase].concat())));
    let key = key.ok_or_else(|| format!("cannot decrypt {file}: the passphrase is wrong, or the file is damaged"));
    let key = key.hint("check the first line of --passphrase-file, or use another copy of the backup")?;
    write_new(&args.out, key.expose_pem().as_bytes(), Access::Secret)?;
    report(&key, "restored", "test it with synod share show FILE --ledger DIR", json)
}

fn report(key: &NodeKey, done: &str, hint: &str, json: bool) -> Result<(), Failure> {
    let digest = sha256(&[&ShareKeyParts::join(key.verifying_key(), key.encryption_key())]).to_hex();
    if json {
        return output::json(&json!({"key": digest}));
    }
    eprintln!("{done} the share key {digest}\nhint: {hint}");
    Ok(())
}

fn seal(key: &NodeKey, passphrase: &str, salt: &[u8; SALT_SIZE]) -> Vec<u8> {
    let (cipher, nonce) = cipher(passphrase, salt);
    let seed: &[u8] = key.decryption_key().map_or(&[], |key| key.expose_seed());
    let mut secrets = Zeroizing::new([&key.expose_scalar()[..], seed].concat());
    let tag = cipher.seal_in_place_separate_tag(nonce, Aad::empty(), &mut secrets).expect("the plaintext is short");
    [salt, &secrets[..], tag.as_ref()].concat()
}

fn open(sealed: &[u8], passphrase: &str) -> Option<NodeKey> {
    let (salt, encrypted) = sealed.split_first_chunk()?;
    let ((cipher, nonce), mut buffer) = (cipher(passphrase, salt), Zeroizing::new(encrypted.to_vec()));
    let (scalar, seed) = cipher.open_in_place(nonce, Aad::empty(), &mut buffer).ok()?.split_first_chunk()?;
    let decryption_key = if seed.is_empty() { None } else { Some(DecryptionKey::from_seed(seed.try_into().ok()?)) };
    Some(NodeKey::from_scalar(scalar).ok()?.with_decryption_key(decryption_key))
}

fn cipher(passphrase: &str, salt: &[u8; SALT_SIZE]) -> (LessSafeKey, Nonce) {
    let mut key = Zeroizing::new([0; 32]);
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, ITERATIONS, salt, passphrase.as_bytes(), &mut *key);
    let key = UnboundKey::new(&AES_256_GCM, &*key).expect("the key has 32 bytes");
    (LessSafeKey::new(key), Nonce::assume_unique_for_key([0; 12]))
}

const TAG: &str = "SYNOD SHARE KEY BACKUP V1";

/// The number that OWASP recommends for PBKDF2 with SHA-256. It is part of the format.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(600_000).expect("it is not zero");

/// The shortest passphrase of a backup: a thief can guess without a limit.
const PASSPHRASE_CHARACTERS_MIN: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_keeps_the_decryption_key() {
        let key = NodeKey::generate_hybrid();
        let restored = open(&seal(&key, "passphrase", &[2; 32]), "passphrase").unwrap();
        assert_eq!((restored.verifying_key(), restored.encryption_key()), (key.verifying_key(), key.encryption_key()));
    }

    /// Computed with Node.js. A change would make existing backups unreadable.
    #[test]
    fn backups_match_their_vector() {
        let key = NodeKey::from_scalar(&[1; 32]).unwrap();
        let mut sealed = seal(&key, "passphrase", &[2; 32]);
        assert_eq!(
            synod_crypto::sha256(&[&sealed]).to_hex(),
            "08cd47eb602e714c443c292a7334976745fa055c24bc51c5f8537ccde3f59727"
        );
        assert_eq!(open(&sealed, "passphrase").unwrap().verifying_key(), key.verifying_key());
        assert!([0, 32, 79].iter().all(|size| open(&sealed[..*size], "passphrase").is_none()));
        sealed[40] ^= 1;
        assert!(open(&sealed, "passphrase").is_none());
    }
}
