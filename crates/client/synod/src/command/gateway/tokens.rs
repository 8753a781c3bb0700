//! The files with a gateway's tokens.
//!
//! Gateways may share a network file. So the name of a default file depends on the identity, the rights and the services, and
//! a token never opens a gateway that gives it more.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use synod_client::Identity;
use synod_crypto::{Certificate, sha256};
use synod_daemon::file::{Access, write_new};
use synod_files::SMALL_FILE_BYTES_MAX;
use synod_gateway::Token;

use crate::failure::{Failure, Hint};

/// A token, and the file that keeps it.
pub(super) struct TokenFile {
    pub token: Token,
    pub path: PathBuf,
}

impl TokenFile {
    /// Opens the file that `option` has `named`, or else `default`. Creates it if it does not exist.
    pub fn open(option: &str, named: Option<&Path>, default: &Path) -> Result<Self, Failure> {
        let path = named.unwrap_or(default);
        if !path.exists() {
            let line = format!("{}\n", Token::generate().expose_secret());
            // Another gateway may create the file at the same time. Both then use its token.
            if write_new(path, line.as_bytes(), Access::Secret).is_err() && !path.exists() {
                let message = format!("cannot create {} for a token", path.display());
                return Err(Failure::new(message, format!("set {option} to a file that this user can write")));
            }
        }
        // Mounted secrets have other owners and modes, so the operator answers for a named file.
        if named.is_none() && !is_private(path) {
            let message = format!("other users can read {}, or have written it", path.display());
            return Err(Failure::new(message, format!("delete it to get a new token, or set {option}")));
        }
        let Some(token) = Token::parse(synod_files::text(path, SMALL_FILE_BYTES_MAX)?.trim()) else {
            let message =
                format!("{} contains no token: {} or more letters and digits", path.display(), Token::SIZE_MIN);
            return Err(Failure::new(message, "use a file that does not exist; the gateway then creates a token"));
        };
        Ok(Self { token, path: path.into() })
    }
}

/// The default name of a token's file, such as `gateway-1f0c9a2e7b44d311.token`. A renewed certificate keeps it.
///
/// `services` names what the token opens besides Ethereum's JSON-RPC, always in the same order.
pub(super) fn default_name(purpose: &str, services: &[&str], identity: &Identity) -> Result<String, Failure> {
    let chain = identity.certificates().iter().take(2).map(|der| Certificate::from_der(der.to_vec()));
    let chain: Vec<_> = chain.collect::<Result<_, _>>().hint("check the certificates of the identity")?;
    // A leaf gets a new key each year, but keeps its name and its issuer. A certificate without an issuer is its own.
    let (leaf, issuer) = chain.first().zip(chain.last()).expect("an identity has a certificate");
    let digest = sha256(&[&issuer.spki_digest().0, &leaf.subject_der(), services.join(",").as_bytes()]).to_hex();
    Ok(format!("{purpose}-{}.token", &digest[..16]))
}

fn is_private(path: &Path) -> bool {
    let own_user = rustix::process::geteuid().as_raw();
    path.metadata().is_ok_and(|file| file.uid() == own_user && file.mode() & 0o077 == 0)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn token_files_are_created_once() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("token");
        let open = || TokenFile::open("--token-file", None, &file).map(|opened| opened.token);
        assert_eq!(open().unwrap(), open().unwrap());
        assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o600);
        fs::write(&file, "short").unwrap();
        assert!(open().is_err());
    }

    #[test]
    fn only_a_named_file_may_be_shared() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("token");
        fs::write(&file, "0123456789abcdef").unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
        assert!(TokenFile::open("--token-file", None, &file).is_err());
        assert!(TokenFile::open("--token-file", Some(&file), Path::new("unused")).is_ok());
    }
}
