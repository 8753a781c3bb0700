//! The addresses of the other nodes: `[peers]` of `node.toml`, reloaded when it may have changed.
//!
//! The host checks the file when the enclave dials a node that is not listed, or that was unreachable the last time.
//! Nodes that join or move are thus reached without a restart. If the file is not valid, the previous addresses stay
//! in use. Changes to other settings take effect at the next start.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::SystemTime;

use synod_types::NodeId;

use crate::{HostError, NodeConfig, config_warnings};

/// The addresses of the other nodes.
#[derive(Debug, Default)]
pub struct PeerAddresses {
    /// `None` if the settings were not loaded from a file.
    file: Option<PathBuf>,
    peers: BTreeMap<NodeId, String>,
    /// The file's state when it was last read.
    read: Option<Stamp>,
    /// Nodes that were unreachable the last time.
    unreached: BTreeSet<NodeId>,
    /// Nodes without an address for which a warning was logged.
    missing: BTreeSet<NodeId>,
}

/// Modification time, size and inode. The time alone may be too coarse to detect a change.
type Stamp = Result<(SystemTime, u64, u64), io::ErrorKind>;

impl PeerAddresses {
    /// Starts with the addresses in `config`.
    pub fn new(config: &NodeConfig) -> Self {
        Self { file: config.file.clone(), peers: config.peers.clone(), ..Self::default() }
    }

    /// The addresses of all known nodes.
    pub fn peers(&self) -> &BTreeMap<NodeId, String> {
        &self.peers
    }

    /// Returns a reload of the file if it is due before `node` is dialled.
    pub fn needs_refresh(&self, node: NodeId) -> Option<Refresh> {
        let is_stale = self.unreached.contains(&node) || !self.peers.contains_key(&node);
        let file = self.file.clone().filter(|_| is_stale)?;
        Some(Refresh { file, last: self.read })
    }

    /// The address of `node`. Logs one warning if it is unknown.
    pub fn address(&mut self, node: NodeId) -> Option<String> {
        let address = self.peers.get(&node).cloned();
        if address.is_some() {
            self.missing.remove(&node);
        } else if self.missing.len() < MISSING_MAX && self.missing.insert(node) {
            let hint = "add it under [peers]; the file is reloaded without a restart";
            tracing::warn!(%node, hint, "node.toml has no address for this node");
        }
        address
    }

    /// Records that `node` was reachable.
    pub fn reached(&mut self, node: NodeId) {
        self.unreached.remove(&node);
    }

    /// Records that `node` was unreachable. Logs the first of consecutive failures.
    pub fn missed(&mut self, node: NodeId, error: &io::Error) {
        if self.unreached.insert(node) {
            let address = self.peers.get(&node).map(String::as_str);
            tracing::info!(%node, address, %error, "cannot reach this node");
        }
    }

    /// Applies a changed file. Returns whether addresses have changed.
    pub fn take(&mut self, seen: ChangedFile) -> bool {
        self.read = Some(seen.stamp);
        match seen.config {
            Ok(config) => self.replace(config),
            Err(error) => {
                complain(&error);
                false
            }
        }
    }

    fn replace(&mut self, config: NodeConfig) -> bool {
        if config.peers == self.peers {
            return false;
        }
        config_warnings::log(&config);
        let peers = config.peers;
        tracing::info!(nodes = peers.len(), "node.toml has changed: peer addresses updated");
        self.unreached.retain(|node| peers.get(node) == self.peers.get(node));
        self.peers = peers;
        true
    }
}

/// A pending reload. Reading may block on the disk.
#[derive(Debug)]
pub struct Refresh {
    file: PathBuf,
    last: Option<Stamp>,
}

/// The content of a changed file.
#[derive(Debug)]
pub struct ChangedFile {
    stamp: Stamp,
    config: Result<NodeConfig, HostError>,
}

impl Refresh {
    /// Reads the file if it has changed.
    pub fn read(self) -> Option<ChangedFile> {
        let stamp = stamp(std::fs::metadata(&self.file));
        (self.last != Some(stamp)).then(|| ChangedFile { stamp, config: NodeConfig::load(&self.file) })
    }
}

fn complain(error: &HostError) {
    let why = std::error::Error::source(error).map(ToString::to_string).unwrap_or_default();
    let hint = "correct node.toml; it is reloaded without a restart";
    tracing::warn!(%error, why, hint, "node.toml is not valid: the previous peer addresses stay in use");
}

fn stamp(metadata: io::Result<Metadata>) -> Stamp {
    let of = |metadata: Metadata| Ok((metadata.modified()?, metadata.len(), metadata.ino()));
    metadata.and_then(of).map_err(|error| error.kind())
}

/// The maximum number of such warnings: the enclave dials the nodes of one network only.
const MISSING_MAX: usize = 2 * synod_types::limits::NODES_MAX;

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    const HEAD: &str = "network = '00000000000000000000000000000000000000000000000000000000000000aa'
client_address = 'a:1'
peer_address = 'b:2'
directory = 'ledger'
";

    fn write(file: &Path, peers: &str) {
        // Replace the file atomically, as editors do.
        let draft = file.with_extension("draft");
        fs::write(&draft, format!("{HEAD}[peers]\n{peers}")).unwrap();
        fs::rename(draft, file).unwrap();
    }

    /// Reloads the file if that is due for `node`. Returns whether addresses have changed.
    fn refresh(addresses: &mut PeerAddresses, node: u64) -> bool {
        addresses.needs_refresh(NodeId(node)).and_then(Refresh::read).is_some_and(|seen| addresses.take(seen))
    }

    fn addresses() -> (tempfile::TempDir, PathBuf, PeerAddresses) {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("node.toml");
        write(&file, "1 = 'one:7000'\n");
        let addresses = PeerAddresses::new(&NodeConfig::load(&file).unwrap());
        (directory, file, addresses)
    }

    #[test]
    fn added_nodes_are_found_after_a_reload() {
        let (_directory, file, mut addresses) = addresses();
        assert!(addresses.needs_refresh(NodeId(1)).is_none());
        assert_eq!((refresh(&mut addresses, 4), addresses.address(NodeId(4))), (false, None));
        write(&file, "1 = 'one:7000'\n4 = 'four:7000'\n");
        assert!(refresh(&mut addresses, 4));
        assert_eq!(addresses.address(NodeId(4)), Some("four:7000".into()));
        assert!(addresses.needs_refresh(NodeId(4)).is_none());
    }

    #[test]
    fn unreachable_nodes_trigger_a_reload() {
        let (_directory, file, mut addresses) = addresses();
        addresses.missed(NodeId(1), &io::ErrorKind::TimedOut.into());
        assert!(addresses.needs_refresh(NodeId(1)).is_some());
        write(&file, "1 = 'elsewhere:7000'\n");
        assert!(refresh(&mut addresses, 1) && addresses.needs_refresh(NodeId(1)).is_none());
        addresses.missed(NodeId(1), &io::ErrorKind::TimedOut.into());
        assert!(addresses.needs_refresh(NodeId(1)).unwrap().read().is_none(), "the file has not changed");
        addresses.reached(NodeId(1));
        assert!(addresses.needs_refresh(NodeId(1)).is_none());
    }

    #[test]
    fn invalid_files_leave_the_addresses_unchanged() {
        let (_directory, file, mut addresses) = addresses();
        for broken in [Some("1 = 'x:1'\nnode = 'y'\n"), None] {
            match broken {
                Some(text) => write(&file, text),
                None => fs::remove_file(&file).unwrap(),
            }
            assert!(!refresh(&mut addresses, 4));
            assert!(addresses.needs_refresh(NodeId(4)).unwrap().read().is_none(), "the error is logged once");
            assert_eq!(addresses.address(NodeId(1)), Some("one:7000".into()));
        }
        write(&file, "1 = 'two:7000'\n");
        assert!(refresh(&mut addresses, 4));
        assert_eq!(addresses.address(NodeId(1)), Some("two:7000".into()));
    }
}
