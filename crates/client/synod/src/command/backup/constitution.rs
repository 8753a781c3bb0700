//! Saves the constitution in force with a backup, for `synod recover approve --constitution`.
//!
//! The ledger has the constitution only under the network's keys, which a member lacks when it approves. The provider that stores a
//! backup must not learn who takes part. So the file is encrypted to each key with which the backup's owner can approve: its share key, and
//! the keys of its nodes. Backups before release 0.4.0 have the plain document under the same name.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};
use synod_crypto::{EncryptionKey, VerifyingKey, random_bytes};
use synod_daemon::ledger_files::{Folder, url_of};
use synod_files::LARGE_FILE_BYTES_MAX;
use synod_governance::Constitution;
use synod_governance::hybrid_keys::ShareKeyParts;
use synod_threshold::{KeyAgreement, Recipient};
use synod_types::ActorId;
use synod_worker::AdapterKit;

use super::network::NetworkState;
use super::shortfalls::Shortfalls;
use super::target::Target;
use crate::failure::{Failure, Hint, SAME_VERSION, cannot_read, unwritable};
use crate::founding::read_expected;

/// The content of the file: one message of HPKE in base64 for each key, under the name of its KEM.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Encrypted {
    hybrid: Vec<String>,
    /// For keys without an encryption key.
    classical: Vec<String>,
}

/// Replaces the saved constitution by that of `state`. Without a key for it, the earlier one stays, and the backup falls short.
pub(super) fn save(state: &NetworkState, target: &Target, shortfalls: &mut Shortfalls) -> Result<(), Failure> {
    let recipients = keys_of(state.owner.unwrap_or(state.actor), &state.constitution)?;
    if recipients.is_empty() {
        shortfalls.add_fault(
            "the copy lacks the constitution in force: the node has no known owner, and you have no key to encrypt it to",
            "set --identity to an identity of the node's owner",
        );
        return Ok(());
    }
    let file = encrypt(&state.constitution_text, &recipients);
    Ok(target.write(FILE, file.into()).map_err(unwritable(&target.place().join(FILE)))?)
}

/// The share key of `owner`, and the keys of its nodes.
fn keys_of(owner: ActorId, constitution: &Constitution) -> Result<Vec<Recipient>, Failure> {
    let mut keys = Vec::new();
    if let Some(share_key) = constitution.share_keys.get(&owner) {
        let parts = ShareKeyParts::of(share_key);
        let classical = VerifyingKey::from_spki_der(parts.classical).hint(SAME_VERSION)?;
        keys.push(Recipient::new(&classical, parts.encryption_key()));
    }
    for (slot, node) in constitution.nodes.iter().filter(|(_, node)| node.owner == owner) {
        let classical = VerifyingKey::from_spki_der(&node.public_key).hint(SAME_VERSION)?;
        let hybrid = constitution.encryption_keys.get(slot).and_then(|key| EncryptionKey::parse(key).ok());
        keys.push(Recipient::new(&classical, hybrid));
    }
    Ok(keys)
}

/// Reads a saved constitution: a file, or an object in a bucket. The one in a backup needs a `key` of its owner.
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
            let what =
                format!("{} opens only with a share key or a node that its owner had at that backup", place.display());
            Failure::new(
                what,
                "set --share-key or --node, and name your own backup or a saved output of synod constitution show",
            )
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

/// The file for the constitution `text`.
fn encrypt(text: &str, recipients: &[Recipient]) -> String {
    let plaintext = text.as_bytes();
    let mut encrypted = Encrypted::default();
    for recipient in recipients {
        let seed: [u8; 32] = random_bytes();
        let (list, sealed) = match &recipient.hybrid {
            Some(key) => (&mut encrypted.hybrid, synod_crypto::hpke::seal(key, INFO, &[], plaintext, &seed)),
            None => (
                &mut encrypted.classical,
                synod_threshold::hpke::seal(&recipient.classical, INFO, &[], plaintext, &seed),
            ),
        };
        list.push(BASE64_STANDARD.encode(sealed));
    }
    let document = toml::to_string(&encrypted).expect("lists of texts have a TOML form");
    format!("# Encrypted to the keys of the backup's owner, for synod recover approve --constitution.\n{document}")
}

/// `None` if the file is damaged, or is for other keys.
fn decrypt(encrypted: &Encrypted, key: &impl KeyAgreement) -> Result<Option<String>, Failure> {
    let decode = |digits: &String| BASE64_STANDARD.decode(digits).ok();
    for sealed in encrypted.hybrid.iter().filter_map(decode) {
        if let Some(plaintext) = key.decryption_key().and_then(|key| synod_crypto::hpke::open(key, INFO, &[], &sealed))
        {
            return Ok(Some(String::from_utf8_lossy(&plaintext).into_owned()));
        }
    }
    for sealed in encrypted.classical.iter().filter_map(decode) {
        let opened = synod_threshold::hpke::open(key, INFO, &[], &sealed).hint("check that the device is connected")?;
        if let Some(plaintext) = opened {
            return Ok(Some(String::from_utf8_lossy(&plaintext).into_owned()));
        }
    }
    Ok(None)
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
    fn only_the_owners_keys_open_the_constitution() {
        let new_key = || PrivateKey::from(&NodeKey::generate_hybrid());
        let keys = [new_key(), new_key(), PrivateKey::from_seed(&[1; 32]), PrivateKey::from_seed(&[2; 32])];
        let file = encrypt("name = 'Bidder'", &Vec::from_iter(keys.iter().map(PrivateKey::recipient)));
        assert!(!file.contains("Bidder"), "{file}");
        let encrypted: Encrypted = toml::from_str(&file).unwrap();
        assert_eq!((encrypted.hybrid.len(), encrypted.classical.len()), (2, 2));
        for key in &keys {
            assert_eq!(decrypt(&encrypted, key).unwrap().unwrap(), "name = 'Bidder'");
        }
        assert_eq!(decrypt(&encrypted, &new_key()).unwrap(), None);
    }
}
