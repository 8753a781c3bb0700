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
use tokio::task::JoinSet;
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

    /// Asks the peers for the lost records, and returns the first authentic ones.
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
        let requests = config.other_peers(self.dir.slot()).into_iter().map(|(peer, address)| {
            let request = ask(nodes.clone(), address, excerpt.clone());
            async move { request.await.map_err(|reason| format!("node {peer}: {reason}")) }
        });
        let reasons = match runtime.block_on(first_success(requests, HEAD_START)) {
            Ok(records) => return Ok(records),
            Err(reasons) => reasons,
        };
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

/// Returns the first result of the `requests`, or all their errors.
///
/// The next request begins when one fails, or after the `head_start`, so a slow peer holds up no other. The head start doubles each time,
/// because all running requests share this node's link.
async fn first_success<T: Send + 'static>(
    mut requests: impl Iterator<Item = impl Future<Output = Result<T, String>> + Send + 'static>,
    mut head_start: Duration,
) -> Result<T, Vec<String>> {
    let mut running = JoinSet::new();
    let mut errors = Vec::new();
    loop {
        if let Some(request) = requests.next() {
            running.spawn(request);
        }
        let Ok(ended) = timeout(head_start, running.join_next()).await else {
            head_start *= 2;
            continue;
        };
        let Some(ended) = ended else { return Err(errors) };
        match ended.expect("no request panics or is aborted") {
            Ok(result) => return Ok(result),
            Err(error) => errors.push(error),
        }
    }
}

/// Fetches from one peer, with one of this node's keys after the other.
async fn ask(nodes: Vec<Arc<LockedNode>>, address: String, excerpt: Excerpt) -> Result<Vec<LogRecord>, String> {
    let mut reasons = Vec::new();
    for node in nodes {
        match ask_once(&node, &address, excerpt.clone()).await {
            Ok(records) => return Ok(records),
            Err(error) => reasons.push(error.to_string()),
        }
    }
    Err(reasons.join(", "))
}

async fn ask_once(node: &LockedNode, address: &str, excerpt: Excerpt) -> Result<Vec<LogRecord>, ProvisionError> {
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

/// How long the first peer is the only one that is asked. Most damaged parts are small, and arrive sooner.
const HEAD_START: Duration = Duration::from_secs(1);

/// How long one peer may take to send lost records: a whole file at 1 Mbit/s, on a link that three peers share.
const EXCERPT_TIME_MAX: Duration = Duration::from_secs(900);

#[cfg(test)]
mod tests {
    use super::*;

    /// `None` for a peer that never answers.
    type Answer = Option<Result<u8, &'static str>>;

    async fn request(answer: Answer) -> Result<u8, String> {
        let Some(answer) = answer else { return std::future::pending().await };
        answer.map_err(String::from)
    }

    async fn ask_peers(answers: &[Answer]) -> Result<u8, Vec<String>> {
        first_success(answers.iter().copied().map(request), Duration::from_millis(1)).await
    }

    #[tokio::test]
    async fn slow_peers_hold_up_no_other() {
        assert_eq!(ask_peers(&[None, Some(Err("busy")), None, Some(Ok(7))]).await, Ok(7));
    }

    #[tokio::test]
    async fn a_failure_has_the_reason_of_each_peer() {
        let mut reasons = ask_peers(&[Some(Err("busy")), Some(Err("down"))]).await.unwrap_err();
        reasons.sort();
        assert_eq!(reasons, ["busy", "down"]);
        assert_eq!(ask_peers(&[]).await, Err(Vec::new()));
    }
}
