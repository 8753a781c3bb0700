//! The files of a node's directory that travel in the settings of its VM.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use synod_crypto::ActorKey;
use zeroize::Zeroizing;

use crate::bucket::{ROOTS_FILE, VARIABLES_FILE};
use crate::failure::{Failure, Hint, unreadable, unwritable};
use crate::file::{Access, write};
use crate::node_dir::{
    ADOPTED_COLLATERAL, APPROVALS, LIFT_QUARANTINE, NEXT_SLOT_CERTIFICATE, NEXT_SLOT_KEY_FILE, OPERATOR_KEY, PROPOSAL,
    RELEASE, REPORTED_PEERS, REQUEST, SERVICE_CERTIFICATE, SLOT_CERTIFICATE, SLOT_KEY_FILE,
};

/// Files of the node's directory, in base64.
pub(super) type Files = BTreeMap<String, String>;

/// The name of the file with the platform's endorsements, which is next to the node's directory.
pub const ENDORSEMENTS: &str = "platform.crt";

/// The files that only the operator changes. So the VM always uses the current ones.
pub(super) const OPERATOR_FILES: [&str; 7] =
    [REQUEST, RELEASE, APPROVALS, OPERATOR_KEY, LIFT_QUARANTINE, VARIABLES_FILE, ROOTS_FILE];

/// The files that the node changes.
pub(super) const NODE_FILES: [&str; 8] = [
    PROPOSAL,
    OWN_KEY[0],
    OWN_KEY[1],
    NEXT_SLOT_KEY_FILE.0,
    NEXT_SLOT_CERTIFICATE,
    SERVICE_CERTIFICATE,
    ADOPTED_COLLATERAL,
    REPORTED_PEERS,
];

/// The files that every node has after its first start.
pub(super) const OWN_KEY: [&str; 2] = [SLOT_KEY_FILE.0, SLOT_CERTIFICATE];

/// Reads those of the files that exist.
pub(super) fn read_files(node: &Path, names: &[&str]) -> Result<Files, Failure> {
    let mut files = Files::new();
    for name in names {
        let path = node.join(name);
        match fs::read(&path) {
            Ok(content) => drop(files.insert((*name).to_owned(), BASE64_STANDARD.encode(content))),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(unreadable(&path)(error)),
        }
    }
    Ok(files)
}

/// Like [`read_files`], for commands. Converts PKCS #12 and encrypted keys to PEM, because a VM gets no passphrase.
pub(super) fn read_decrypted_files(node: &Path, names: &[&str]) -> Result<Files, Failure> {
    let mut files = read_files(node, names)?;
    for (name, text) in &mut files {
        let content = Zeroizing::new(BASE64_STANDARD.decode(&*text).expect("read_files has encoded it"));
        let path = node.join(name);
        let pem = match name.as_str() {
            OPERATOR_KEY if synod_files::is_encrypted(&content) => {
                let key: ActorKey = synod_files::p256_key(&path)?;
                eprintln!("warning: the settings of the VM will contain {} without its passphrase", path.display());
                key.expose_pem()
            }
            // This leaves out a private key that PKCS #12 has beside the certificate.
            SLOT_CERTIFICATE | NEXT_SLOT_CERTIFICATE if synod_files::is_encrypted(&content) => {
                synod_files::pem_text(&path)?
            }
            ROOTS_FILE => super::archive::roots_in_pem(&path)?.into(),
            _ => continue,
        };
        *text = BASE64_STANDARD.encode(pem.as_bytes());
    }
    Ok(files)
}

/// Writes the files, and removes those of `names` that no longer exist.
pub(super) fn write_files(node: &Path, names: &[&str], files: &Files) -> Result<(), Failure> {
    for name in names {
        let path = node.join(name);
        if let Some(text) = files.get(*name) {
            write(&path, &BASE64_STANDARD.decode(text).hint(REWRITE)?, Access::Secret)?;
        } else if path.exists() {
            fs::remove_file(&path).map_err(unwritable(&path))?;
        }
    }
    Ok(())
}

pub(super) const REWRITE: &str = "write the disk with synod image disk";

/// Refuses a cut-off download, or the error page of a server. Only the VM can tell whether collateral fits its processor.
pub fn check_collateral(path: &Path, text: &str) -> Result<(), Failure> {
    let invalid = |why| format!("{} is not Intel's collateral: {why}", path.display());
    let hint = "fetch it again with synod image collateral";
    let json: serde_json::Value = serde_json::from_str(text).map_err(|error| invalid(error.to_string())).hint(hint)?;
    let missing = ["tcb_info", "qe_identity", "pck_crl"].into_iter().find(|field| json.get(field).is_none());
    missing.map_or(Ok(()), |field| Err(Failure::new(invalid(format!("it lacks {field}")), hint)))
}

#[cfg(test)]
mod tests {
    use synod_crypto::Certificate;
    use synod_crypto::x509::{Validity, actor_certificate};
    use synod_files::{DecryptError, Decrypted};
    use synod_tee::Cloud;
    use synod_types::{Digest, Time};

    use super::*;
    use crate::vm::settings::Settings;
    use crate::vm::testing::{cloud_node, cloud_settings};

    /// The outline of PKCS #12: a version and a SEQUENCE.
    const PKCS12: &[u8] = b"\x30\x05\x02\x01\x03\x30\x00";

    fn key() -> ActorKey {
        ActorKey::from_seed(&[9; 32])
    }

    /// Finds [`key`] and its certificate in every file.
    fn stand_in(_encrypted: &[u8], _passphrase: &str) -> Result<Decrypted, DecryptError> {
        let certificate = actor_certificate(&key(), "north", Validity::days(Time(1_700_000_000_000_000), 30));
        Ok([certificate.der(), &key().expose_pkcs8_der()[..]].concat().into())
    }

    #[test]
    fn commands_convert_encrypted_files_to_pem() {
        synod_files::decrypt_with(stand_in);
        let (_folder, dir) = cloud_node("north");
        for name in [OPERATOR_KEY, SLOT_CERTIFICATE, RELEASE] {
            fs::write(dir.join(name), PKCS12).unwrap();
        }
        let settings = Settings::for_cloud(&dir, Cloud::Gcp).unwrap();
        assert_eq!(settings.operator_key().unwrap(), *key().expose_pem());
        assert_eq!(settings.file(RELEASE).unwrap(), PKCS12, "only keys and certificates are converted");

        let files = read_decrypted_files(&dir, &NODE_FILES).unwrap();
        let pem = String::from_utf8(BASE64_STANDARD.decode(&files[SLOT_CERTIFICATE]).unwrap()).unwrap();
        assert_eq!(Certificate::from_pem(&pem).unwrap().to_pem(), pem, "the private key stays behind");
        assert_eq!(fs::read(dir.join(OPERATOR_KEY)).unwrap(), PKCS12, "the operator's file is unchanged");
    }

    #[test]
    fn converted_settings_replace_those_with_an_encrypted_key() {
        let converted = cloud_settings("north");
        let mut on_disk = converted.clone();
        on_disk.node.network = Digest([1; 32]);
        on_disk.operator_files.insert(OPERATOR_KEY.into(), BASE64_STANDARD.encode(PKCS12));
        assert!(on_disk.is_certainly_same_node(&converted));
        assert!(!on_disk.is_same_node(&cloud_settings("south")));
    }

    #[test]
    fn an_unconverted_key_still_identifies_its_node() {
        let encrypted_key = BASE64_STANDARD.encode(synod_crypto::pem::encode("PKCS12", PKCS12));
        let mut on_disk = cloud_settings("north");
        on_disk.operator_files.insert(OPERATOR_KEY.into(), encrypted_key);
        let mut edited = on_disk.clone();
        edited.operator_files.insert(REQUEST.into(), BASE64_STANDARD.encode("# edited"));
        on_disk.node.network = Digest([1; 32]);
        assert!(on_disk.is_certainly_same_node(&edited));
    }
}
