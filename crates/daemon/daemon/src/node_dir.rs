//! A node's directory, and the names of its files.
//!
//! ```text
//! node.toml          the operator's settings
//! slot.key slot.crt  the slot's key, sealed by the platform, and its certificate
//! service.crt        the service's certificate
//! operator.key       authenticates the operator of a node that creates its own keys
//! ledger/            the blocks, unless node.toml names another directory
//! ```
//! [`NodeDir::config`] knows where the other files are. For a path from a user, see [`crate::ledger_files::locate`].

use std::collections::btree_map::Entry;
use std::fs::{File, TryLockError};
use std::ops::Deref;
use std::path::{Path, PathBuf};

use synod_crypto::slot::slot_of;
use synod_crypto::{ActorKey, Certificate, NodeKey};
use synod_enclave::SLOT_KEY;
use synod_governance::limits::EVIDENCE_BYTES_MAX;
use synod_host::{ArchivePlace, HostError, NodeConfig, begin_ledger, is_locked};
use synod_ledger::SealedBlock;
use synod_tee::Platform;
use synod_types::boundary::LogRecord;
use synod_types::{Decode, Digest, NodeId};

use crate::failure::{Failure, Hint};
use crate::file::{Access, write};
use crate::stall;

/// The directory of one node. It may not exist yet.
#[derive(Clone, Debug)]
pub struct NodeDir(PathBuf);

impl NodeDir {
    /// The directory at `path`.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self(path.into())
    }

    /// The node that a user means by `path`: the one in that directory, or the node of the organisation with that directory.
    pub fn find(path: &Path) -> Self {
        let inner = path.join(NODE);
        let is_organisation = !path.join(NODE_CONFIG).exists() && inner.join(NODE_CONFIG).exists();
        Self(if is_organisation { inner } else { path.into() })
    }

    /// Reads `node.toml`, and resolves the paths in it. These are the paths that the node uses.
    ///
    /// # Errors
    /// If the file is unreadable or not valid.
    pub fn config(&self) -> Result<NodeConfig, HostError> {
        let config = stall::watched(|| NodeConfig::load(&self.join(NODE_CONFIG)))?;
        if std::env::var_os(CONTAINER_CONTEXT).is_none() {
            return Ok(config);
        }
        // The host of a confidential container must not choose which of the container's files the node writes. That also holds on the
        // software platform, which the host can select by removing a file.
        let archive = config.archive.map(|place| match place {
            ArchivePlace::Directory(_) => ArchivePlace::Directory(self.join("archive")),
            bucket @ ArchivePlace::Bucket(_) => bucket,
        });
        Ok(NodeConfig { directory: self.join(LEDGER), archive, record_boundary: None, ..config })
    }

    /// The slot that `slot.crt` names; `None` before the node has got the network's keys once.
    pub fn slot(&self) -> Option<NodeId> {
        let certificate = stall::watched(|| synod_files::certificate(&self.join(SLOT_CERTIFICATE))).ok()?;
        slot_of(certificate.der()).ok()
    }

    /// Whether the node runs. Its file `pid` outlives a crash, and in a container the next process gets the same ID.
    pub fn is_running(&self) -> bool {
        // Nodes of release 0.2.0 lock only their ledger.
        self.is_locked() || self.config().is_ok_and(|config| is_locked(&config.directory))
    }

    /// Whether a node has locked the directory.
    pub fn is_locked(&self) -> bool {
        File::open(&self.0).is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
    }

    /// Shows to commands that the node runs, whatever `node.toml` says later, until the result is dropped. The lock of the ledger
    /// keeps a second process out, so a node also runs on a file system that cannot lock directories.
    pub(crate) fn lock(&self) -> Option<File> {
        File::open(&self.0).ok().filter(|lock| lock.try_lock().is_ok())
    }

    /// Reads `node.toml` to change it: its paths stay as they are.
    pub(crate) fn written_config(&self) -> Result<NodeConfig, Failure> {
        let text = synod_files::text(&self.join(NODE_CONFIG), synod_files::SMALL_FILE_BYTES_MAX)?;
        NodeConfig::parse(&text).hint("correct node.toml")
    }

    /// The [operator's key](OPERATOR_KEY), if the node has one.
    ///
    /// # Errors
    /// If the file is unusable.
    pub fn operator_key(&self) -> Result<Option<ActorKey>, Failure> {
        let path = self.join(OPERATOR_KEY);
        let key = path.exists().then(|| synod_files::p256_key(&path)).transpose();
        key.hint("restore the file that synod node init --keys-at-start created")
    }

    /// Replaces `node.toml`.
    ///
    /// # Errors
    /// If the file is not writable.
    pub fn write_config(&self, config: &NodeConfig) -> Result<(), Failure> {
        write(&self.join(NODE_CONFIG), config.to_toml().as_bytes(), Access::Public)
    }

    /// Writes the genesis block to `ledger`, if it is empty, and the service's certificate. The keys of the
    /// network are on no disk.
    ///
    /// # Errors
    /// If a file is not writable.
    pub fn write_network(&self, ledger: &Path, service_certificate: &str, genesis: &LogRecord) -> Result<(), Failure> {
        let block = SealedBlock::from_bytes(&genesis.payload).expect("the genesis block was parsed before");
        begin_ledger(ledger, block.header.network, genesis).hint("choose another directory for the ledger")?;
        write(&self.join(NEVER_STARTED), b"The node removes this file at its first start.\n", Access::Public)?;
        write(&self.join(SERVICE_CERTIFICATE), service_certificate.as_bytes(), Access::Public)
    }

    /// Writes a slot's key, sealed by `platform`, and its certificate.
    ///
    /// # Errors
    /// If a file is not writable.
    pub fn write_slot(&self, key: &NodeKey, certificate: &Certificate, platform: &Platform) -> Result<(), Failure> {
        let (file, name) = SLOT_KEY_FILE;
        write(&self.join(file), &platform.seal_node_key(name, key), Access::Secret)?;
        write(&self.join(SLOT_CERTIFICATE), certificate.to_pem().as_bytes(), Access::Public)
    }

    /// Names the network in `node.toml`.
    ///
    /// # Errors
    /// If the file is not valid or not writable.
    pub fn set_network(&self, network: Digest) -> Result<(), Failure> {
        self.write_config(&NodeConfig { network, ..self.written_config()? })
    }

    /// Adds the peers to `node.toml` that the operator did not list.
    ///
    /// # Errors
    /// If the file is not valid or not writable.
    pub fn add_peers(&self, peers: impl IntoIterator<Item = (NodeId, String)>) -> Result<(), Failure> {
        let file = self.join(NODE_CONFIG);
        let text = synod_files::text(&file, synod_files::SMALL_FILE_BYTES_MAX)?;
        let mut config = NodeConfig::parse(&text).hint("correct node.toml")?;
        let mut lines = String::new();
        for (slot, address) in peers {
            if let Entry::Vacant(unknown) = config.peers.entry(slot) {
                lines += &format!("{slot} = {address:?}\n");
                unknown.insert(address);
            }
        }
        if lines.is_empty() {
            return Ok(());
        }
        // Keep the operator's comments, unless the table has an unusual form.
        let extended = match text.split_once("\n[peers]\n") {
            Some((before, after)) => format!("{before}\n[peers]\n{lines}{after}"),
            None => format!("{}\n\n[peers]\n{lines}", text.trim_end()),
        };
        let is_complete = NodeConfig::parse(&extended).is_ok_and(|found| found.peers == config.peers);
        write(&file, if is_complete { extended } else { config.to_toml() }.as_bytes(), Access::Public)
    }

    /// Whether the node in this directory creates its own keys: it is from `synod node init --keys-at-start`, and not admitted yet.
    pub fn creates_keys_at_start(&self) -> bool {
        self.join(REQUEST).exists() && !self.join(SERVICE_CERTIFICATE).exists()
    }

    /// The signed release of the build that runs the node in this directory, if there is one.
    pub(crate) fn release(&self) -> Result<Option<Vec<u8>>, Failure> {
        let file = self.join(RELEASE);
        Ok(file.exists().then(|| synod_files::bytes(&file, EVIDENCE_BYTES_MAX)).transpose()?)
    }
}

impl Deref for NodeDir {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.0
    }
}

/// Reads the one certificate that a file stands for.
///
/// # Errors
/// With `hint`, if the file is unusable.
pub fn read_certificate(path: &Path, hint: &str) -> Result<Certificate, Failure> {
    synod_files::certificate(path).hint(hint)
}

/// The file of a sealed key in a node's directory, and the name under which the key is sealed.
pub type KeyFile = (&'static str, &'static str);

/// The slot's key.
pub const SLOT_KEY_FILE: KeyFile = ("slot.key", SLOT_KEY);

/// The slot's next key, until members accept it.
pub const NEXT_SLOT_KEY_FILE: KeyFile = ("slot.key.next", SLOT_KEY);

/// The file of a slot's certificate.
pub const SLOT_CERTIFICATE: &str = "slot.crt";

/// The file of the certificate for a slot's next key.
pub const NEXT_SLOT_CERTIFICATE: &str = "slot.crt.next";

/// The file name of the service's certificate, in the network's and in each node's directory.
pub const SERVICE_CERTIFICATE: &str = "service.crt";

/// The file name of a node's configuration.
pub const NODE_CONFIG: &str = "node.toml";

/// The entries of `[peers]` that other nodes have reported, in a node's directory.
pub(crate) const REPORTED_PEERS: &str = "reported-peers";

/// The directory of the node, in that of its organisation.
pub const NODE: &str = "node";

/// The name of a new node's ledger directory. Only `node.toml` knows that of an existing node.
pub const LEDGER: &str = "ledger";

/// Marks a node that has a genesis block, but has not opened its ledger yet. The operator may still choose another `directory`.
pub(crate) const NEVER_STARTED: &str = "never-started";

/// What members need to know of a node that creates its own keys, in its directory.
pub const REQUEST: &str = "new-node.toml";

/// The proposal to accept the key that the node has created at its start, in its directory.
pub const PROPOSAL: &str = "proposal.toml";

/// The publisher's signed release (COSE_Sign1), in the directory of a node that creates its keys in its VM.
pub const RELEASE: &str = "release.cose";

/// The file with the approvals, in the directory of a node that creates its key in its VM.
pub const APPROVALS: &str = "approvals";
/// The time of the quarantine that the node's VM lifts at its next boot.
pub const LIFT_QUARANTINE: &str = "lift-quarantine";
/// Intel's collateral that the node has last adopted.
pub const ADOPTED_COLLATERAL: &str = "collateral.json";

/// The operator's key, in the directory of a node that creates its own keys. It authenticates the operator to the waiting node, and signs
/// the renewals of the node's key. It opens no data.
pub const OPERATOR_KEY: &str = "operator.key";

/// The node's disk, in its directory.
pub const DISK: &str = "disk";

/// The network in `node.toml` until the founders have created one.
pub const NO_NETWORK: Digest = Digest([0; 32]);

/// The variable that Azure sets in a confidential container.
pub(crate) const CONTAINER_CONTEXT: &str = "UVM_SECURITY_CONTEXT_DIR";

/// The directory of a node in a VM. It is in memory.
pub(crate) const IN_VM: &str = "/run/synod/node";
