//! Repairs a damaged file of the ledger with the records of peers.
//!
//! The host [finds the damaged part](LedgerFiles::inspect) and the intact blocks around it. Any peer sends the records between them,
//! and an [`Excerpt`] authenticates these before the host writes them. This needs none of the network's secret keys, so it also
//! works for a node that cannot start.

use std::error::Error;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use synod_enclave::{LockedNode, ProvisionError, StoredLedger, StoredSnapshots};
use synod_host::{DamagedPart, LedgerError, LedgerFiles, dial};
use synod_ledger::Excerpt;
use synod_tee::Platform;
use synod_types::LogIndex;
use synod_types::boundary::LogRecord;
use synod_types::chunk::file_name;
use tokio::runtime::Builder;
use tokio::time::timeout;

use super::{SlotKey, ledger_of};
use crate::failure::{Failure, Hint};
use crate::log;
use crate::node_dir::NodeDir;

/// Repairs the files of one node.
pub struct Repairer {
    dir: NodeDir,
    platform: Arc<Platform>,
    files: LedgerFiles,
}

impl Repairer {
    /// For the node in `dir`, whose ledger has these `files`.
    pub fn new(dir: &NodeDir, platform: &Arc<Platform>, files: LedgerFiles) -> Self {
        Self { dir: dir.clone(), platform: Arc::clone(platform), files }
    }

    /// The files of the ledger.
    pub const fn files(&self) -> &LedgerFiles {
        &self.files
    }

    /// Repairs the damage that has caused `error` at the node's start. Returns the repaired files. Without any, another start would
    /// fail in the same way.
    pub fn repair_cause_of(&self, error: &(dyn Error + 'static)) -> Vec<LogIndex> {
        let Some(path) = damaged_path(error) else { return Vec::new() };
        let mut repaired = Vec::new();
        for file in self.files.at_path(path) {
            if self.is_damaged(file) && self.repair(file) {
                repaired.push(file);
            }
        }
        repaired
    }

    /// Checks a file, and logs its damage.
    pub fn is_damaged(&self, file: LogIndex) -> bool {
        let name = file_name(file);
        match self.files.inspect(file) {
            Ok(None) => false,
            Ok(Some(part)) => {
                let hint = "the node fetches the records again from its peers; check its disk";
                tracing::warn!(target: log::REPAIR, file = name, offset = part.offset, hint, "a file of the ledger is damaged");
                true
            }
            // The host logs the reads that fail when a record is needed.
            Err(error) => {
                tracing::debug!(target: log::REPAIR, file = name, %error, "cannot check a file of the ledger");
                false
            }
        }
    }

    /// Tries to repair a damaged file, and logs the result. Returns whether the file is intact now.
    pub fn repair(&self, file: LogIndex) -> bool {
        let name = file_name(file);
        let Err(failure) = self.repair_parts(file) else {
            tracing::info!(target: log::REPAIR, file = name, "repaired a file of the ledger");
            return true;
        };
        let error = failure.message();
        tracing::warn!(target: log::REPAIR, file = name, error, hint = failure.hint(), "cannot repair a file of the ledger");
        false
    }

    fn repair_parts(&self, file: LogIndex) -> Result<(), Failure> {
        for _ in 0..DAMAGED_PARTS_MAX {
            let Some(part) = self.files.inspect(file).hint(DISK)? else { return Ok(()) };
            let records = self.fetch(file, &part)?;
            self.files.repair(&part, &records).hint(DISK)?;
        }
        Err(Failure::new(format!("the file has {DAMAGED_PARTS_MAX} damaged parts or more"), DISK))
    }

    /// Asks one peer after the other for the lost records, and returns the first authentic ones.
    fn fetch(&self, file: LogIndex, part: &DamagedPart) -> Result<Vec<LogRecord>, Failure> {
        let Some(anchor) = &part.anchor else {
            let hint = "a running node repairs it after the next write; otherwise, see Troubleshooting in the manual";
            return Err(Failure::new("no intact block follows the damage, so no copy can be authenticated", hint));
        };
        // Operators may correct the settings, and members may accept the next key.
        let config = self.dir.config().hint("correct node.toml")?;
        let slots = SlotKey::read_all(&self.dir, &self.platform)?;
        let empty = StoredLedger::of(std::iter::empty);
        let nodes = SlotKey::lock_all(&slots, config.network, &self.platform, &empty)?;
        let ledger = ledger_of(self.files.reader.clone(), StoredSnapshots::new(Arc::clone(&self.files.snapshots)));
        let own = nodes.first().expect("a node has at least one key");
        let excerpt = own.excerpt_for(&ledger, file, part.block_before, part.lost.clone(), anchor.clone());
        let excerpt = excerpt.map_err(|error| {
            let what = format!("the earlier files, which show the keys of that time, are unreadable: {error}");
            Failure::new(what, "make the archive readable; or copy the file from a backup while this node is stopped")
        })?;

        let runtime =
            Builder::new_current_thread().enable_all().build().hint("let the process open files and sockets")?;
        let mut reasons = Vec::new();
        for (peer, address) in config.peers.iter().filter(|(_, address)| **address != config.peer_address) {
            for node in &nodes {
                match runtime.block_on(ask(node, address, excerpt.clone())) {
                    Ok(records) => return Ok(records),
                    Err(error) => reasons.push(format!("node {peer}: {error}")),
                }
            }
        }
        if reasons.is_empty() {
            return Err(Failure::new(
                "this node has no peers",
                "copy the file from a backup while the node is stopped",
            ));
        }
        Err(Failure::new(
            format!("no peer has sent the records ({})", reasons.join("; ")),
            "start a node that has them, and list it under [peers]; or copy the file from a backup while this node is stopped",
        ))
    }
}

/// Fetches from one peer.
async fn ask(node: &LockedNode, address: &str, excerpt: Excerpt) -> Result<Vec<LogRecord>, ProvisionError> {
    let stream = dial(address).await?;
    timeout(EXCERPT_TIME_MAX, node.fetch_excerpt(stream, excerpt)).await.map_err(io::Error::from)?
}

/// The file of the ledger whose damage may have caused `error`.
fn damaged_path<'e>(error: &'e (dyn Error + 'static)) -> Option<&'e Path> {
    let mut causes = std::iter::successors(Some(error), |error| (*error).source());
    causes.find_map(|cause| {
        let wrapped = cause.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        let wrapped = wrapped.and_then(|inner| inner.downcast_ref::<LedgerError>());
        wrapped.or_else(|| cause.downcast_ref::<LedgerError>()).and_then(LedgerError::path)
    })
}

const DISK: &str = "check the ledger's disk; see Troubleshooting in the manual";

/// The most parts of a file that one attempt repairs. Each takes a read of the whole file, here and at a peer.
const DAMAGED_PARTS_MAX: usize = 64;

/// How long one peer may take to send lost records, so that a slow one does not hide the others: a whole file at 1 Mbit/s.
const EXCERPT_TIME_MAX: Duration = Duration::from_secs(300);
