//! Reads the sealed keys of a node, and seals them again for a new build or firmware.

use std::fs;
use std::path::Path;

use synod_attest::Tee;
use synod_crypto::{DecryptionKey, NodeKey};
use synod_tee::{Platform, UnsealError};

use crate::failure::{Failure, unreadable};
use crate::file::{Access, write};
use crate::log;
use crate::node_dir::{KeyFile, NEXT_SLOT_KEY_FILE, SLOT_KEY_FILE};

/// Reads a key of the node in the directory `node`.
///
/// # Errors
/// If the file is unreadable, or was sealed on another platform or by another build.
pub fn unsealed(node: &Path, platform: &Platform, (file, name): KeyFile) -> Result<NodeKey, Failure> {
    let path = node.join(file);
    let key = platform.unseal_node_key(name, &fs::read(&path).map_err(unreadable(&path))?);
    key.map_err(|error| refused(name, &error))
}

/// Reads a key of the node in the directory `node`. `None` if the file does not exist, or the node needs a new
/// key, because its build or its processor's key is new.
///
/// # Errors
/// If `platform.key` is not the one that sealed the key, or the file is unreadable.
pub(crate) fn readable_key(
    node: &Path,
    platform: &Platform,
    (file, name): KeyFile,
) -> Result<Option<NodeKey>, Failure> {
    let path = node.join(file);
    if !path.exists() {
        return Ok(None);
    }
    let sealed = fs::read(&path).map_err(unreadable(&path))?;
    let found = match platform.unseal_node_key(name, &sealed) {
        Err(error @ UnsealError::Derivation { .. }) => Err(error),
        // SEV-SNP has another key for each build, and the others for each start.
        Err(_) if platform.kind() != Tee::Software => Ok(None),
        // Only the right platform.key can reseal it.
        Err(UnsealError::OtherBuild { .. }) => platform.reseal(name, &sealed).map(|_| None),
        // The platform's seed was lost, and has been replaced. A next key can simply be created again.
        Err(UnsealError::OtherSeed) if file == NEXT_SLOT_KEY_FILE.0 && platform.protects_decryption_keys() => Ok(None),
        found => found.map(Some),
    };
    found.map_err(|error| refused(name, &error))
}

/// Whether the file has an [inherited](Platform::is_inherited) key. The caller must then leave the key and its proposal alone:
/// members may have accepted it, but it gets no fresh evidence.
pub(crate) fn keeps_inherited_key(node: &Path, platform: &Platform, file: KeyFile) -> bool {
    let is_inherited = refuse_inherited_key(node, platform, file).is_err();
    if is_inherited {
        let hint = "if members refuse that proposal, create the node again, with a new disk";
        tracing::warn!(target: log::RUN, file = file.0, hint, "the key and its proposal are from before a firmware update");
    }
    is_inherited
}

/// Checks that the key in this file may found or recover a network.
///
/// # Errors
/// If it is [inherited](Platform::is_inherited), so that the host may have chosen it.
pub(crate) fn refuse_inherited_key(node: &Path, platform: &Platform, (file, name): KeyFile) -> Result<(), Failure> {
    if fs::read(node.join(file))
        .is_ok_and(|sealed| platform.is_inherited(&sealed) && platform.unseal(name, &sealed).is_ok())
    {
        return Err(Failure::new(
            format!("the {name} is from before a firmware update"),
            "create the node again, with a new disk",
        ));
    }
    Ok(())
}

/// The node's key in this file, or a new one if it needs one.
///
/// # Errors
/// As [`readable_key`].
pub(crate) fn readable_or_new_key(node: &Path, platform: &Platform, file: KeyFile) -> Result<NodeKey, Failure> {
    Ok(readable_key(node, platform, file)?.unwrap_or_else(|| platform.generate_node_key()))
}

/// Gives each key of the node that this build can read a decryption key, unless it has one. Returns whether any lacked it.
pub(super) fn add_decryption_keys(node: &Path, platform: &Platform) -> Result<bool, Failure> {
    let mut has_added = false;
    for (file, name) in [SLOT_KEY_FILE, NEXT_SLOT_KEY_FILE] {
        let lacking = unsealed(node, platform, (file, name)).ok().filter(|key| key.decryption_key().is_none());
        let Some(key) = lacking else { continue };
        let key = key.with_decryption_key(Some(DecryptionKey::generate()));
        write(&node.join(file), &platform.seal_node_key(name, &key), Access::Secret)?;
        has_added = true;
    }
    Ok(has_added)
}

/// Seals a key for the build of `platform`, if another build has sealed it. Returns whether it did.
pub(super) fn reseal_key(node: &Path, platform: &Platform, (file, name): KeyFile) -> Result<bool, Failure> {
    let path = node.join(file);
    let sealed = fs::read(&path).map_err(unreadable(&path))?;
    match platform.unseal(name, &sealed) {
        Ok(_) => Ok(false),
        Err(UnsealError::OtherBuild { .. }) => {
            let resealed = platform.reseal(name, &sealed).map_err(|error| refused(name, &error))?;
            write(&path, &resealed, Access::Secret)?;
            Ok(true)
        }
        Err(error) => Err(refused(name, &error)),
    }
}

/// Seals the keys of the node in the directory `node` again, if the firmware of SEV-SNP was updated. Leaves unreadable keys alone.
///
/// # Errors
/// If the processor refuses, or a file is unreadable or not writable.
pub(super) fn refresh_keys(node: &Path, platform: &Platform) -> Result<(), Failure> {
    if !platform.kind().seals_keys() {
        return Ok(());
    }
    for (file, name) in [SLOT_KEY_FILE, NEXT_SLOT_KEY_FILE].into_iter().filter(|(file, _)| node.join(file).exists()) {
        let path = node.join(file);
        match platform.refresh(name, &fs::read(&path).map_err(unreadable(&path))?) {
            Ok(None) => {}
            Ok(Some(sealed)) => {
                write(&path, &sealed, Access::Secret)?;
                tracing::info!(target: log::RUN, file, "sealed the key for the updated firmware");
            }
            Err(error @ UnsealError::Derivation { .. }) => return Err(refused(name, &error)),
            Err(cause @ UnsealError::NewerFirmware { .. }) => {
                tracing::warn!(target: log::RUN, file, %cause, hint = NEWER_FIRMWARE, "cannot unseal the key");
            }
            Err(cause) => tracing::warn!(target: log::RUN, file, %cause, "cannot unseal the key"),
        }
    }
    Ok(())
}

const NEWER_FIRMWARE: &str = "to keep the key, install and commit the newer firmware again, then restart the VM";

/// Explains why the key `name` cannot be unsealed.
pub(crate) fn refused(name: &str, error: &UnsealError) -> Failure {
    let hint = match error {
        UnsealError::OtherBuild { .. } => {
            "after an upgrade, if members have rules for code, create a new key: synod node renew --dir DIR; \
             without such rules, seal the key for the new build: synod node reseal --dir DIR; \
             or start the version of the program that created the key"
        }
        UnsealError::NewerFirmware { .. } => NEWER_FIRMWARE,
        UnsealError::OtherSeed => {
            "restore the whole platform.key: a copy from before reseal --add-decryption-key lacks that block, and tools that convert or \
             encrypt a key drop it, so append it to their output; only if it is lost, run synod node reseal --add-decryption-key, and then synod node renew"
        }
        UnsealError::Derivation { .. } => "restart the VM; if that fails too, see the log of the host's kernel",
        _ => {
            "use the key file and the platform.key with which the node was created; if platform.key is lost, create a new key for the \
             node: synod node renew --dir DIR"
        }
    };
    Failure::new(format!("cannot read the {name}: {error}"), hint)
}

#[cfg(test)]
mod tests {

    use synod_crypto::{PlatformKey, pem};
    use synod_tee::Build;

    use super::*;
    use crate::platform::{of_node, reseal};
    use crate::testing::made_for_test;

    /// All files below `dir`.
    fn files(dir: &Path) -> Vec<Vec<u8>> {
        let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
        entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![fs::read(path).unwrap()] }).collect()
    }

    /// Whether a file below `dir` contains 16 bytes of the secret in `der` at `place`, as bytes or in PEM.
    fn is_exposed(dir: &Path, der: &[u8], place: usize) -> bool {
        let secret = &der[place..place + 32];
        let pem_text = pem::encode("KEY", der).replace('\n', "");
        let text = &pem_text.as_bytes()["-----BEGIN KEY-----".len() + place * 4 / 3 + 2..][..22];
        files(dir).iter().any(|file| {
            let unbroken: Vec<_> = file.iter().copied().filter(|byte| *byte != b'\n').collect();
            file.windows(16).any(|part| part == &secret[..16] || part == &secret[16..])
                || unbroken.windows(text.len()).any(|part| part == text)
        })
    }

    #[test]
    fn no_file_of_a_node_contains_a_key() {
        let net = made_for_test(1);
        let node = net.path().join("node-1");
        let platform = of_node(&node).unwrap();
        let text = unsealed(&node, &platform, SLOT_KEY_FILE).unwrap().expose_pem();
        let der = pem::decode("PRIVATE KEY", &text).unwrap();
        // The private scalar in PKCS #8.
        let place = 36;
        assert!(!is_exposed(&node, &der, place));
        for plain in [text.as_bytes(), &der] {
            fs::write(node.join("plain"), plain).unwrap();
            assert!(is_exposed(&node, &der, place), "the search finds what it looks for");
        }
        fs::remove_file(node.join("plain")).unwrap();
        let admin = fs::read_to_string(net.path().join("auditor/admin.key")).unwrap();
        let admin = pem::decode("SYNOD AUDITOR KEYS V1", &admin).unwrap();
        assert!(!is_exposed(&node, &admin, 4), "the network's keys are on no disk of a node");
    }

    #[test]
    fn the_next_version_gets_the_keys_resealed() {
        let net = made_for_test(1);
        let node = net.path().join("node-1");
        let key = PlatformKey::from_pem(&fs::read_to_string(net.path().join("platform.key")).unwrap()).unwrap();
        let old = Platform::new(key, Vec::new(), Build([7; 48]));
        let (file, name) = SLOT_KEY_FILE;
        let before = unsealed(&node, &of_node(&node).unwrap(), SLOT_KEY_FILE).unwrap();
        fs::write(node.join(file), old.seal_node_key(name, &before)).unwrap();
        let refused = unsealed(&node, &of_node(&node).unwrap(), SLOT_KEY_FILE).unwrap_err().to_string();
        assert!(
            refused.contains("sealed by build 0707070707070707") && refused.contains("synod node reseal"),
            "{refused}"
        );
        assert!(refused.find("node renew").unwrap() < refused.find("node reseal").unwrap(), "{refused}");
        assert!(reseal(&node).unwrap());
        assert_eq!(unsealed(&node, &of_node(&node).unwrap(), SLOT_KEY_FILE).unwrap().expose_pem(), before.expose_pem());
        assert!(!reseal(&node).unwrap(), "nothing is left to do");
    }
}
