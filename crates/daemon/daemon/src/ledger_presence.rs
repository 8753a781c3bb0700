//! Notices that a node's ledger is not where `node.toml` says, as when its volume is not mounted.
//!
//! The host creates a missing directory, because a new node has none. A node that has had a ledger would then begin an empty one on the
//! wrong disk, and its peers would report a rollback. Such a node has `service.crt`, which is written only after the genesis block.
//!
//! A genesis block in `ledger/` does not show that the node is new: release 0.2.0 left it there if `directory` named another place.

use std::path::Path;
use std::{fs, io};

use synod_host::{Host, HostError, LEDGER_START, NodeConfig, explained, has_vote};
use synod_types::LogIndex;
use synod_types::chunk::{file_name, parse_file_name};

use crate::failure::{Failure, REFUSED, unwritable};
use crate::host_failure::host_failure;
use crate::ledger_files::{first_record, records};
use crate::log;
use crate::node_dir::{LEDGER, NEVER_STARTED, NodeDir, SERVICE_CERTIFICATE};

/// What a node finds in the directory of its ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// A ledger, or an error that the host will report.
    Found,
    /// Nothing, as expected: the node has not joined its network yet.
    NewNode,
    /// Nothing. The operator has set `directory` before the first start, and the genesis block is still in `ledger/`.
    OnlyGenesis,
    /// Nothing, although the node has had a ledger.
    Missing,
}

impl Presence {
    /// Looks into the directories.
    ///
    /// # Errors
    /// If `directory` is a file that cannot be the disk of a VM.
    pub fn of(dir: &NodeDir, config: &NodeConfig) -> Result<Self, Failure> {
        if fs::metadata(&config.directory).is_ok_and(|file| file.is_file() && file.len() < LEDGER_START) {
            let what = format!("{} is not a directory", config.directory.display());
            return Err(Failure::new(what, "correct `directory` in node.toml"));
        }
        let default = dir.join(LEDGER);
        Ok(if !is_empty(&config.directory) {
            Self::Found
        } else if !dir.join(SERVICE_CERTIFICATE).exists() {
            Self::NewNode
        } else if dir.join(NEVER_STARTED).exists() && has_only_genesis(&default) {
            Self::OnlyGenesis
        } else {
            Self::Missing
        })
    }

    /// Checks that the node may start. With an empty `ledger/` it may, because that is how a new node begins its copy again.
    pub(crate) fn check(self, dir: &NodeDir, config: &NodeConfig) -> Result<(), Failure> {
        if self != Self::Missing {
            return Ok(());
        }
        let failure = missing(dir, config);
        if config.directory != dir.join(LEDGER) || config.directory.is_symlink() {
            return Err(failure);
        }
        tracing::warn!(target: log::RUN, hint = failure.hint(), "{}; beginning an empty one", failure.message());
        Ok(())
    }

    /// Notes that the node has opened its ledger, so that it misses that ledger from now on.
    pub(crate) fn settle(self, dir: &NodeDir, host: &mut Host) -> Result<(), Failure> {
        if self == Self::OnlyGenesis {
            move_genesis(dir, host)?;
        }
        let mark = dir.join(NEVER_STARTED);
        if mark.exists() {
            fs::remove_file(&mark).map_err(unwritable(&mark))?;
        }
        Ok(())
    }

    /// Like [`host_failure`]. Peers take an empty ledger for a rollback.
    pub(crate) fn explain(self, config: &NodeConfig, error: &HostError) -> Failure {
        if self != Self::Missing || !matches!(error, HostError::SlotRefused { .. }) {
            return host_failure(error);
        }
        let what = format!("{}; it has started without a ledger in {}", explained(error), config.directory.display());
        Failure::new(what, MOUNT).with_exit(REFUSED)
    }
}

/// The failure for [`Presence::Missing`].
pub fn missing(dir: &NodeDir, config: &NodeConfig) -> Failure {
    let what = format!("there is no ledger in {}, although this node has had one", config.directory.display());
    let default = dir.join(LEDGER);
    if is_empty(&default) {
        return Failure::new(what, MOUNT);
    }
    let condition =
        if has_only_genesis(&default) { "has not joined its network yet, and has only" } else { "last ran with" };
    let hint = format!(
        "mount its volume, or correct `directory` in node.toml; if the node {condition} {}, move those files there",
        default.display()
    );
    Failure::new(what, hint)
}

/// Moves the block of [`Presence::OnlyGenesis`] to the ledger. A founder has the only copy.
fn move_genesis(dir: &NodeDir, host: &mut Host) -> Result<(), Failure> {
    let default = dir.join(LEDGER);
    host.begin(&first_record(&default)?).map_err(|error| host_failure(&error))?;
    let file = default.join(file_name(LogIndex(1)));
    fs::remove_file(&file).map_err(unwritable(&file))
}

fn has_only_genesis(directory: &Path) -> bool {
    !has_vote(directory) && records(directory).is_ok_and(|records| records.take(2).count() == 1)
}

fn is_empty(directory: &Path) -> bool {
    match fs::read_dir(directory) {
        Ok(entries) => !entries.flatten().any(|entry| entry.file_name().to_str().and_then(parse_file_name).is_some()),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

const MOUNT: &str =
    "mount its volume, or correct `directory` in node.toml; if the ledger is lost, add a new node and remove this one";
