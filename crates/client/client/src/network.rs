//! The network file: the certificates and nodes that a client needs.
//!
//! `synod sandbox` writes one as `network.json`, and the environment variable `SYNOD_NODES` names it:
//!
//! ```json
//! {
//!   "service_certificate": "service.crt",
//!   "identity": { "certificate": "participants/participant-1.crt", "key": "participants/participant-1.key" },
//!   "nodes": [ { "id": 1, "url": "https://127.0.0.1:24551", "dir": "node-1" } ]
//! }
//! ```
//!
//! Paths are relative to the file. `dir` is set for nodes on this machine.
//!
//! With `"encapsulate": true`, the URLs are those of proxies that end TLS, such as `https://proxy.example/node-1`. The client then
//! encrypts and signs its requests for the enclaves.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};

use rustls_pki_types::CertificateDer;
use serde::{Deserialize, Serialize};
use synod_files::SMALL_FILE_BYTES_MAX;
use synod_types::{Digest, NodeId};

use crate::{ClientError, Identity};

/// A network from the perspective of one client.
#[derive(Clone, Debug)]
pub struct Network {
    /// The pinned certificate of the service.
    pub service: CertificateDer<'static>,
    /// The file of that certificate. A client replaces it once most nodes confirm a later key.
    pub service_file: Option<PathBuf>,
    /// The client's identity.
    pub identity: Identity,
    /// The nodes, at least one.
    pub nodes: Vec<NodeEntry>,
}

/// A node in the network file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeEntry {
    /// Its slot.
    pub id: NodeId,
    /// The node's URL as written in the network file.
    pub url: String,
    /// The address that clients try first, before the others of the URL's host name. With port 0 if that name has none, or if the
    /// node is behind a proxy.
    pub address: SocketAddr,
    /// Whether requests are [encapsulated](synod_encapsulation), and sent to the URL.
    pub is_encapsulated: bool,
    /// Its directory, if it runs on this machine.
    pub dir: Option<PathBuf>,
}

impl NodeEntry {
    /// The node's process id, if it runs on this machine.
    pub fn pid(&self) -> Option<u32> {
        Self::pid_in(self.dir.as_ref()?)
    }

    /// The process id of the node with this directory, if it runs and has the network's keys.
    pub fn pid_in(dir: &Path) -> Option<u32> {
        let pid = std::fs::read_to_string(dir.join("pid")).ok()?.trim().parse().ok()?;
        Path::new("/proc").join(format!("{pid}")).exists().then_some(pid)
    }

    /// `NAME:PORT`, if the URL has a host name instead of an address.
    pub(crate) fn name_and_port(&self) -> Option<&str> {
        let place = self.url.strip_prefix("https://")?.trim_end_matches('/');
        place.parse::<SocketAddr>().is_err().then_some(place)
    }
}

impl Network {
    /// Reads the network file at `path`, or `network.json` in the directory at `path`.
    ///
    /// # Errors
    /// If the file, or one that it names, cannot be read or is not valid.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, ClientError> {
        Self::load_as(path, None)
    }

    /// Like [`Network::load`], but replaces the file's identity with `PATH.crt` and `PATH.key`, if given.
    ///
    /// # Errors
    /// As [`Network::load`].
    pub fn load_as(path: impl AsRef<Path>, identity: Option<&Path>) -> Result<Self, ClientError> {
        let (file, base) = read_file(path.as_ref())?;
        let NetworkFile { service_certificate, identity: own, nodes, encapsulate } = file;
        // Report errors in the file itself before errors in the files that it refers to.
        if nodes.is_empty() {
            return Err(ClientError::NoNodes);
        }
        let nodes = resolve(nodes, encapsulate, path.as_ref(), &base)?;
        synod_keystore::install();
        let service_file = base.join(service_certificate);
        let service =
            synod_files::certificates(&service_file).map_err(ClientError::of_file("service certificate"))?[0].to_pki();
        let mut identity = match identity {
            Some(path) => Identity::load_pair(path)?,
            None => Identity::load(&base.join(own.certificate), &base.join(own.key))?,
        };
        identity.pinned_network = read_network_id(&base.join(NETWORK_ID_FILE))?;
        Ok(Self { service, service_file: Some(service_file), identity, nodes })
    }

    /// Reads only the nodes of the network file at `path`. Its identity need not be usable.
    ///
    /// # Errors
    /// If the file cannot be read or is not valid.
    pub fn load_nodes(path: impl AsRef<Path>) -> Result<Vec<NodeEntry>, ClientError> {
        let (file, base) = read_file(path.as_ref())?;
        resolve(file.nodes, file.encapsulate, path.as_ref(), &base)
    }
}

/// The ID in the file at `path`; `None` if there is no such file.
fn read_network_id(path: &Path) -> Result<Option<Digest>, ClientError> {
    let what = "file with the network's ID";
    if !path.exists() {
        return Ok(None);
    }
    let text = synod_files::text(path, SMALL_FILE_BYTES_MAX).map_err(ClientError::of_file(what))?;
    let Some(id) = Digest::from_hex(text.trim()) else {
        let reason = "it must contain 64 hexadecimal digits".to_owned();
        return Err(ClientError::FileNotValid { what, path: path.to_path_buf(), reason });
    };
    Ok(Some(id))
}

/// Reads the network file at `path`, or in the directory at `path`. Returns it with the base directory of its paths.
fn read_file(path: &Path) -> Result<(NetworkFile, PathBuf), ClientError> {
    let path = if path.is_dir() { path.join(NETWORK_FILE) } else { path.to_path_buf() };
    let file: NetworkFile =
        synod_files::json(&path, SMALL_FILE_BYTES_MAX).map_err(ClientError::of_file("network file"))?;
    let mut ids = std::collections::BTreeSet::new();
    if let Some(node) = file.nodes.iter().find(|node| !ids.insert(node.id)) {
        return Err(not_valid(&path, format!("node {} is listed twice", node.id)));
    }
    Ok((file, path.parent().unwrap_or(Path::new(".")).to_path_buf()))
}

fn resolve(nodes: Vec<NodeLine>, encapsulate: bool, path: &Path, base: &Path) -> Result<Vec<NodeEntry>, ClientError> {
    let nodes: Result<Vec<_>, _> = nodes.into_iter().map(|node| node.resolve(encapsulate, base)).collect();
    let nodes = nodes.map_err(|reason| not_valid(path, reason))?;
    match nodes.iter().all(|node| node.address == NO_ADDRESS && !node.is_encapsulated) {
        true => Err(not_valid(path, "no host name in it has an address".into())),
        false => Ok(nodes),
    }
}

/// Stands for the address of a node whose host name has none.
pub(crate) const NO_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

fn not_valid(path: &Path, reason: String) -> ClientError {
    ClientError::FileNotValid { what: "network file", path: path.to_path_buf(), reason }
}

/// The content of the service certificate file that the network file at `path` refers to.
///
/// # Errors
/// If one of the two is unreadable.
pub fn service_text(path: &Path) -> Result<String, ClientError> {
    let (file, base) = read_file(path)?;
    synod_keystore::install();
    let text = synod_files::pem_text(&base.join(file.service_certificate));
    Ok(text.map_err(ClientError::of_file("service certificate"))?.to_string())
}

/// The files of the identity that the network file at `path` refers to. They are not read.
///
/// # Errors
/// If the network file is unreadable.
pub fn identity_files(path: &Path) -> Result<IdentityFiles, ClientError> {
    let (file, base) = read_file(path)?;
    Ok(IdentityFiles { certificate: base.join(file.identity.certificate), key: base.join(file.identity.key) })
}

/// The JSON form of the network file.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NetworkFile {
    /// The path of the service's certificate.
    pub service_certificate: PathBuf,
    /// The paths of the client's certificate and key.
    pub identity: IdentityFiles,
    /// The nodes.
    pub nodes: Vec<NodeLine>,
    /// Whether the nodes are behind proxies that end TLS.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub encapsulate: bool,
}

/// The paths of a client's certificate and key.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IdentityFiles {
    /// The certificate and its issuers.
    pub certificate: PathBuf,
    /// The private key.
    pub key: PathBuf,
}

impl IdentityFiles {
    /// `PATH.crt` and `PATH.key`. `path` may name either of them. Without such files, it may also name an existing file
    /// with both, such as `desk.p12`, or a certificate beside its key, such as `desk.cer` beside `desk.key`.
    pub fn of(path: impl AsRef<Path>) -> Self {
        let path = path.as_ref();
        let stem = match path.extension().and_then(|extension| extension.to_str()) {
            Some("crt" | "key") => path.with_extension(""),
            _ => path.to_path_buf(),
        };
        // `with_added_extension` would move the files of `keys/` out of that directory.
        let with = |extension: &str| {
            let mut name = stem.clone().into_os_string();
            name.push(extension);
            name.into()
        };
        let usual = Self { certificate: with(".crt"), key: with(".key") };
        if usual.certificate.exists() || stem != path || !path.is_file() || path.extension().is_none() {
            return usual;
        }
        let is_archive = path
            .extension()
            .is_some_and(|ending| ["p12", "pfx"].iter().any(|known| ending.eq_ignore_ascii_case(known)));
        let beside = Some(path.with_extension("key")).filter(|key| !is_archive && key.exists());
        Self { certificate: path.into(), key: beside.unwrap_or_else(|| path.into()) }
    }
}

/// One node in a network file.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeLine {
    /// Its slot.
    pub id: u64,
    /// `https://host:port`.
    pub url: String,
    /// Its directory, if it runs on this machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dir: Option<PathBuf>,
}

impl NodeLine {
    fn resolve(self, is_encapsulated: bool, base: &Path) -> Result<NodeEntry, String> {
        let address = if is_encapsulated { self.check_proxy().map(|()| NO_ADDRESS) } else { self.address() }?;
        Ok(NodeEntry {
            id: NodeId(self.id),
            url: self.url,
            address,
            is_encapsulated,
            dir: self.dir.map(|dir| base.join(dir)),
        })
    }

    fn address(&self) -> Result<SocketAddr, String> {
        let place = self.url.strip_prefix("https://").ok_or(format!("{} does not begin with https://", self.url))?;
        match place.trim_end_matches('/').to_socket_addrs() {
            Ok(mut addresses) => Ok(addresses.next().unwrap_or(NO_ADDRESS)),
            Err(error) if error.kind() == ErrorKind::InvalidInput => Err(format!(
                "{} names no address as https://HOST:PORT; URLs at a proxy need \"encapsulate\": true",
                self.url
            )),
            // One unknown host name must not keep clients from the other nodes.
            Err(_) => Ok(NO_ADDRESS),
        }
    }

    fn check_proxy(&self) -> Result<(), String> {
        let is_valid = |url: hyper::Uri| matches!(url.scheme_str(), Some("http" | "https")) && url.query().is_none();
        self.url
            .parse()
            .is_ok_and(is_valid)
            .then_some(())
            .ok_or_else(|| format!("{} is not the URL of a proxy", self.url))
    }
}

/// The name of the network file in a network's directory.
pub const NETWORK_FILE: &str = "network.json";

/// The name of an optional file beside the network file. It contains the network's ID, with which a client can sign requests
/// although it reaches only one node. The ID is not a field of the network file, because earlier releases refuse unknown fields.
pub const NETWORK_ID_FILE: &str = "network.id";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_host_name_disables_only_its_node() {
        let nodes = |urls: &[&str]| {
            let line = |(id, url): (u64, &&str)| NodeLine { id, url: (*url).to_owned(), dir: None };
            resolve((1..).zip(urls).map(line).collect(), false, Path::new("n"), Path::new(""))
        };
        // No resolver looks for a name with an empty part.
        let found = nodes(&["https://a..b:7", "https://127.0.0.1:7"]).unwrap();
        assert_eq!(found.iter().map(|node| node.address.port()).collect::<Vec<_>>(), [0, 7]);
        assert!(nodes(&["https://a..b:7"]).is_err());
    }

    fn load(text: &str) -> Result<Network, ClientError> {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(NETWORK_FILE), text).unwrap();
        Network::load(dir.path())
    }

    #[test]
    fn unusable_network_files_are_refused_with_a_reason() {
        for (text, reason) in [
            ("", "EOF while parsing"),
            (r#"{"service_certificate": "x"}"#, "missing field `identity`"),
            (
                r#"{"service_certificate":"s","identity":{"certificate":"c","key":"k"},"nodes":[{"id":1,"url":"http://127.0.0.1:1"}]}"#,
                "does not begin with https://",
            ),
            (
                r#"{"service_certificate":"s","identity":{"certificate":"c","key":"k"},"nodes":[{"id":1,"url":"https://127.0.0.1"}]}"#,
                "names no address",
            ),
            (r#"{"service_certificate":"s","identity":{"certificate":"c","key":"k"},"nodes":[]}"#, "lists no node"),
            (
                r#"{"service_certificate":"s","identity":{"certificate":"c","key":"k"},"nodes":[{"id":1,"url":"https://127.0.0.1:1"}]}"#,
                "cannot read the service certificate",
            ),
        ] {
            let message = load(text).unwrap_err().to_string();
            assert!(message.contains(reason), "{message}");
        }
    }

    #[test]
    fn the_file_with_the_network_id_is_optional() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(NETWORK_ID_FILE);
        assert_eq!(read_network_id(&path).unwrap(), None);
        std::fs::write(&path, format!("{}\n", Digest([7; 32]))).unwrap();
        assert_eq!(read_network_id(&path).unwrap(), Some(Digest([7; 32])));
        std::fs::write(&path, "0707").unwrap();
        assert!(matches!(read_network_id(&path), Err(ClientError::FileNotValid { .. })));
    }

    #[test]
    fn only_running_local_nodes_have_a_process_id() {
        let dir = tempfile::tempdir().unwrap();
        let (id, url, address) = (NodeId(1), "https://127.0.0.1:1".to_owned(), ([127, 0, 0, 1], 1).into());
        let remote = NodeEntry { id, url, address, is_encapsulated: false, dir: None };
        assert_eq!(remote.pid(), None);
        let local = NodeEntry { dir: Some(dir.path().into()), ..remote };
        assert_eq!(local.pid(), None);
        std::fs::write(dir.path().join("pid"), format!("{}\n", std::process::id())).unwrap();
        assert_eq!(local.pid(), Some(std::process::id()));
    }

    #[test]
    fn an_identity_is_named_with_or_without_an_extension() {
        for (path, stem) in [("bank.example", "bank.example"), ("a.b.crt", "a.b"), ("a.key", "a"), ("keys/", "keys/")] {
            let IdentityFiles { certificate, key } = IdentityFiles::of(path);
            assert_eq!([certificate, key], ["crt", "key"].map(|end| PathBuf::from(format!("{stem}.{end}"))));
        }
    }

    #[test]
    fn a_missing_network_file_is_named() {
        let error = Network::load("/nowhere/network.json").unwrap_err();
        assert_eq!(error.to_string(), "cannot read the network file /nowhere/network.json");
        assert!(error.hint().contains("SYNOD_NODES"));
    }
}
