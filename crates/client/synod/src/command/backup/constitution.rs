//! Saves the constitution in force with a backup, for `synod recover approve --constitution`.
//!
//! The ledger has the constitution only under the network's keys, which a member lacks when it approves. The provider that stores a
//! backup must not learn who takes part. So the file is encrypted to the share key of the backup's owner, which that member opens anyway.
//! Backups before release 0.4.0 have the plain document under the same name.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};
use synod_crypto::{VerifyingKey, random_bytes};
use synod_daemon::ledger_files::{Folder, url_of};
use synod_files::LARGE_FILE_BYTES_MAX;
use synod_governance::Constitution;
use synod_governance::hybrid_keys::ShareKeyParts;
use synod_threshold::{KeyAgreement, Recipient};
use synod_worker::AdapterKit;

use super::network::NetworkState;
use super::target::Target;
use crate::failure::{Failure, Hint, SAME_VERSION, cannot_read, unwritable};
use crate::founding::read_expected;

/// The content of the file: one message of HPKE in base64, under the name of its KEM.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Encrypted {
    Hybrid(String),
    /// For a share key without an encryption key.
    Classical(String),
}

/// Replaces the saved constitution by that of `state`. Without a share key, the copy keeps none.
pub(super) fn save(state: &NetworkState, target: &Target) -> Result<(), Failure> {
    let path = target.place().join(FILE);
    let Some(share_key) = state.constitution.share_keys.get(&state.owner.unwrap_or(state.actor)) else {
        eprintln!("the copy has no constitution, because its owner has no share key to which it could be encrypted");
        eprintln!(
            "hint: register one with synod share new, or keep the output of synod constitution show for a recovery"
        );
        if target.listing().contains_key(FILE) {
            target.remove(FILE).map_err(unwritable(&path))?;
        }
        return Ok(());
    };
    let parts = ShareKeyParts::of(share_key);
    let classical = VerifyingKey::from_spki_der(parts.classical).hint(SAME_VERSION)?;
    let file = encrypt(&state.constitution_text, &Recipient::new(&classical, parts.encryption_key()), &random_bytes());
    Ok(target.write(FILE, file.into()).map_err(unwritable(&path))?)
}

/// Reads a saved constitution: a file, or an object in a bucket. The one in a backup needs its owner's share `key`.
///
/// # Errors
/// If it is missing, unreadable or invalid, or encrypted to another key.
pub fn read_saved(place: &Path, key: Option<&impl KeyAgreement>, kits: &[AdapterKit]) -> Result<Constitution, Failure> {
    let mut text = match url_of(place).and_then(|url| url.rsplit_once('/')) {
        Some((url, name)) => download(url, name, place)?,
        None => synod_files::text(place, LARGE_FILE_BYTES_MAX).hint("use a TOML file with a constitution")?,
    };
    if let Ok(encrypted) = toml::from_str::<Encrypted>(&text) {
        let decrypted = key.map(|key| decrypt(&encrypted, key)).transpose()?.flatten();
        text = decrypted.ok_or_else(|| {
            let what = format!("{} opens only with the share key that its owner had at that backup", place.display());
            Failure::new(what, "set --share-key, and name your own backup or a saved output of synod constitution show")
        })?;
    } else if url_of(place).is_none() {
        return read_expected(place, None, kits).map_err(|refused| refused.into_failure(place));
    }
    // A document may name other files beside it. An empty directory has none, and only this user can read it.
    let directory = tempfile::Builder::new().permissions(fs::Permissions::from_mode(0o700)).tempdir();
    let directory = directory.hint("set TMPDIR to a writable directory")?;
    let file = directory.path().join(FILE);
    fs::write(&file, text).map_err(unwritable(&file))?;
    read_expected(&file, None, kits).map_err(|refused| refused.into_failure(place))
}

/// The text of the object `name` below `url`, which together are `place`.
fn download(url: &str, name: &str, place: &Path) -> Result<String, Failure> {
    let folder = Folder::open(Path::new(url))?;
    let read = folder.list().and_then(|listing| folder.read_listed(&listing, name));
    let Some(bytes) = read.map_err(cannot_read(place, Folder::BUCKET_HINT))? else {
        let hint = format!("add /{FILE} to the URL of your backup; it has that file only if the network has answered");
        return Err(Failure::new(format!("there is no {}", place.display()), hint));
    };
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The file for the constitution `text`. `seed` must be random.
fn encrypt(text: &str, recipient: &Recipient, seed: &[u8; 32]) -> String {
    let plaintext = text.as_bytes();
    let encrypted = match &recipient.hybrid {
        Some(key) => {
            Encrypted::Hybrid(BASE64_STANDARD.encode(synod_crypto::hpke::seal(key, INFO, &[], plaintext, seed)))
        }
        None => {
            let sealed = synod_threshold::hpke::seal(&recipient.classical, INFO, &[], plaintext, seed);
            Encrypted::Classical(BASE64_STANDARD.encode(sealed))
        }
    };
    let document = toml::to_string(&encrypted).expect("one text has a TOML form");
    format!("# Encrypted to a share key, for synod recover approve --constitution.\n{document}")
}

/// `None` if the file is damaged, or is for another key.
fn decrypt(encrypted: &Encrypted, key: &impl KeyAgreement) -> Result<Option<String>, Failure> {
    let (Encrypted::Hybrid(digits) | Encrypted::Classical(digits)) = encrypted;
    let Ok(sealed) = BASE64_STANDARD.decode(digits) else { return Ok(None) };
    let plaintext = match encrypted {
        Encrypted::Hybrid(_) => key.decryption_key().and_then(|key| synod_crypto::hpke::open(key, INFO, &[], &sealed)),
        Encrypted::Classical(_) => {
            synod_threshold::hpke::open(key, INFO, &[], &sealed).hint("check that the device is connected")?
        }
    };
    Ok(plaintext.map(|plaintext| String::from_utf8_lossy(&plaintext).into_owned()))
}

pub(super) const FILE: &str = "constitution.toml";

/// Binds a message to this use, and to the version of the format.
const INFO: &[u8] = b"synod constitution in a backup v1";

#[cfg(test)]
mod tests {
    use synod_crypto::NodeKey;
    use synod_threshold::PrivateKey;

    use super::*;

    #[test]
    fn only_the_share_key_opens_the_constitution() {
        let new_key = || PrivateKey::from(&NodeKey::generate_hybrid());
        let other = new_key();
        for (key, kem) in [(new_key(), "\nhybrid = "), (PrivateKey::from_seed(&[1; 32]), "\nclassical = ")] {
            let file = encrypt("name = 'Bidder'", &key.recipient(), &[2; 32]);
            assert!(file.contains(kem) && !file.contains("Bidder"), "{file}");
            let encrypted = toml::from_str(&file).unwrap();
            assert_eq!(decrypt(&encrypted, &key).unwrap().unwrap(), "name = 'Bidder'");
            assert_eq!(decrypt(&encrypted, &other).unwrap(), None);
        }
    }
}
