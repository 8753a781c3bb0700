//! The file through which `synod contract` finds the development chain of a sandbox. It exists only while that chain runs.
//!
//! It has two lines: the digest of the sandbox's service certificate, and the URL. The directory may also contain the network file of
//! another network, whose commands must not end at this chain.

use std::fs;
use std::path::{Path, PathBuf};

use synod_crypto::sha256;

use crate::failure::{Failure, Hint};

/// The name of the file, in the network's directory.
const FILE: &str = "development.url";

/// The start of each URL. The port follows.
const LOOPBACK: &str = "http://127.0.0.1:";

/// The file, until this is dropped.
pub struct PublishedUrl {
    dir: PathBuf,
}

/// A URL that a sandbox has published.
pub struct FoundUrl {
    pub url: String,
    /// What to do if no development chain answers there. It names the file.
    pub hint_if_stale: String,
}

impl PublishedUrl {
    /// Writes `url` to the file in `dir`, for the network with the certificate `service`.
    pub fn new(dir: &Path, service: &[u8], url: &str) -> Result<Self, Failure> {
        let text = format!("{}\n{url}\n", sha256(&[service]).to_hex());
        fs::write(dir.join(FILE), text).hint("choose another directory with --dir")?;
        Ok(Self { dir: dir.to_path_buf() })
    }
}

impl Drop for PublishedUrl {
    fn drop(&mut self) {
        remove(&self.dir);
    }
}

/// Removes the file from `dir`, if it is there. A killed sandbox leaves it behind.
pub fn remove(dir: &Path) {
    let _ = fs::remove_file(dir.join(FILE));
}

/// The URL of the development chain that runs beside a network. `network` is its network file or its directory, and `service` its
/// certificate.
///
/// # Errors
/// If the file is for this network, but has a URL that no sandbox writes.
pub fn read(network: &Path, service: &[u8]) -> Result<Option<FoundUrl>, Failure> {
    let file = if network.is_dir() { network.join(FILE) } else { network.with_file_name(FILE) };
    let Ok(text) = fs::read_to_string(&file) else { return Ok(None) };
    let mut lines = text.lines();
    if lines.next() != Some(&sha256(&[service]).to_hex()) {
        return Ok(None);
    }
    let file = file.display();
    let hint_if_stale = format!("start the sandbox again, or remove {file} to act on the network itself");
    let port = lines.next().and_then(|url| url.strip_prefix(LOOPBACK)?.parse::<u16>().ok());
    let Some(port) = port else {
        return Err(Failure::new(format!("{file} has no URL of the form {LOOPBACK}PORT"), hint_if_stale));
    };
    Ok(Some(FoundUrl { url: format!("{LOOPBACK}{port}"), hint_if_stale }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_counts_only_for_its_own_network() {
        let dir = tempfile::tempdir().unwrap();
        let published = PublishedUrl::new(dir.path(), b"sandbox", "http://127.0.0.1:4000").unwrap();
        for network in [dir.path(), &dir.path().join("network.json")] {
            let found = read(network, b"sandbox").unwrap().unwrap();
            assert_eq!(found.url, "http://127.0.0.1:4000");
            assert!(found.hint_if_stale.contains(dir.path().join(FILE).to_str().unwrap()));
            assert!(read(network, b"production").unwrap().is_none());
        }
        drop(published);
        assert!(read(dir.path(), b"sandbox").unwrap().is_none());
    }

    #[test]
    fn only_a_port_of_the_loopback_address_is_accepted() {
        let dir = tempfile::tempdir().unwrap();
        for url in ["", "http://host.example:80", "http://127.0.0.1:80@host.example", "http://127.0.0.1:80/path"] {
            let _published = PublishedUrl::new(dir.path(), b"sandbox", url).unwrap();
            assert!(read(dir.path(), b"sandbox").is_err(), "{url}");
        }
    }
}
