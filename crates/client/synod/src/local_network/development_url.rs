//! The file through which `synod contract` finds the development chain of a sandbox. It exists only while that chain runs.
//!
//! It has two lines: the digest of the first key of the sandbox's service, and the URL. The directory may also contain the network file of
//! another network, whose commands must not end at this chain. A rotation replaces the service's certificate, but not its first key.

use std::fs;
use std::path::{Path, PathBuf};

use synod_client::{Service, service_text};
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
    /// Writes `url` to the file in `dir`, for the network of that directory.
    pub fn new(dir: &Path, url: &str) -> Result<Self, Failure> {
        let text = format!("{}\n{url}\n", first_key_digest(dir)?);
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

/// The URL of the development chain that runs beside a network. `network` is its network file or its directory.
///
/// # Errors
/// If the file is for this network, but has a URL that no sandbox writes.
pub fn read(network: &Path) -> Result<Option<FoundUrl>, Failure> {
    let file = if network.is_dir() { network.join(FILE) } else { network.with_file_name(FILE) };
    let Ok(text) = fs::read_to_string(&file) else { return Ok(None) };
    let mut lines = text.lines();
    if lines.next() != Some(&first_key_digest(network)?) {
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

fn first_key_digest(network: &Path) -> Result<String, Failure> {
    let first_key = Service::from_pem(&service_text(network)?).and_then(|service| service.first_key());
    let first_key = first_key.hint("set the service's certificate in the network file")?;
    Ok(sha256(&[&first_key.to_spki_der()]).to_hex())
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use synod_crypto::ServiceKey;
    use synod_crypto::x509::{Validity, service_certificate};
    use synod_ledger::{ServiceHistory, ServiceIdentity};
    use synod_types::Time;

    use super::*;

    /// Writes the network file `name` of a service with the first key `first`, which may have a `later` one.
    fn write_network(dir: &Path, name: &str, first: &ServiceKey, later: Option<&ServiceKey>) {
        let mut text = service_certificate(later.unwrap_or(first), Validity::endless(Time(0))).to_pem();
        if let Some(later) = later {
            let mut history = ServiceHistory::new(first.verifying_key().clone());
            history.push(later.verifying_key().clone(), "2.14".parse().unwrap());
            text.push_str(&history.to_pem(&ServiceIdentity::new(later.clone())));
        }
        fs::write(dir.join(format!("{name}.crt")), text).unwrap();
        let network = json!({
            "service_certificate": format!("{name}.crt"),
            "identity": {"certificate": "actor.crt", "key": "actor.key"},
            "nodes": [{"id": 1, "url": "https://127.0.0.1:4001"}],
        });
        fs::write(dir.join(format!("{name}.json")), network.to_string()).unwrap();
    }

    #[test]
    fn the_file_counts_only_for_its_own_network() {
        let dir = tempfile::tempdir().unwrap();
        let first = ServiceKey::generate();
        write_network(dir.path(), "network", &first, None);
        write_network(dir.path(), "rotated", &first, Some(&ServiceKey::generate()));
        write_network(dir.path(), "production", &ServiceKey::generate(), None);
        let published = PublishedUrl::new(dir.path(), "http://127.0.0.1:4000").unwrap();
        for network in [dir.path(), &dir.path().join("network.json"), &dir.path().join("rotated.json")] {
            let found = read(network).unwrap().unwrap();
            assert_eq!(found.url, "http://127.0.0.1:4000");
            assert!(found.hint_if_stale.contains(dir.path().join(FILE).to_str().unwrap()));
        }
        assert!(read(&dir.path().join("production.json")).unwrap().is_none());
        drop(published);
        assert!(read(dir.path()).unwrap().is_none());
    }

    #[test]
    fn only_a_port_of_the_loopback_address_is_accepted() {
        let dir = tempfile::tempdir().unwrap();
        write_network(dir.path(), "network", &ServiceKey::generate(), None);
        for url in ["", "http://host.example:80", "http://127.0.0.1:80@host.example", "http://127.0.0.1:80/path"] {
            let _published = PublishedUrl::new(dir.path(), url).unwrap();
            assert!(read(dir.path()).is_err(), "{url}");
        }
    }
}
