//! Keeps the files with history of a running node complete. One thread fetches those that are missing after a join, or that were
//! discarded as damaged. Another one slowly reads all files in a circle, so that damage is found while peers still have the content.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use synod_enclave::{AgreedFile, EnclavePort, HistoryFiles, LockedNode, StoredLedger, StoredSnapshots};
use synod_governance::Tables;
use synod_host::{Host, NodeConfig, dial};
use synod_tee::Platform;
use synod_types::boundary::SealedFiles;
use tokio::runtime::Builder;

use super::SlotKey;
use crate::failure::{Failure, Hint};
use crate::ledger_files::Mark;
use crate::log;
use crate::node_dir::NodeDir;

/// Fetches missing files.
pub struct HistoryFetcher {
    dir: NodeDir,
    platform: Arc<Platform>,
    history: HistoryFiles,
    snapshots: StoredSnapshots,
    /// The files that have the node's [marks](Mark).
    marks: Arc<dyn SealedFiles>,
    /// Since when all peers have denied to have a file, by its number.
    denied_since: BTreeMap<u64, Instant>,
    /// How often a peer has not delivered. Each time, the next one becomes the first to be asked.
    failures: usize,
}

/// The result of asking all peers for a file.
#[derive(PartialEq, Eq)]
enum Asked {
    Fetched,
    /// All have answered that they lack the file.
    DeniedByAll,
    DeniedBySome,
    Unanswered,
}

impl HistoryFetcher {
    /// For the node in `dir`.
    pub fn new(dir: &NodeDir, platform: &Arc<Platform>, history: HistoryFiles, host: &Host) -> Self {
        Self {
            dir: dir.clone(),
            platform: Arc::clone(platform),
            history,
            snapshots: StoredSnapshots::new(host.snapshots()),
            marks: host.signatures(),
            denied_since: BTreeMap::new(),
            failures: 0,
        }
    }

    /// Starts both threads, which end with the process.
    ///
    /// # Errors
    /// If the operating system refuses a thread or a runtime.
    pub fn start(mut self, enclave: EnclavePort) -> io::Result<()> {
        let (history, runtime) = (self.history.clone(), Builder::new_current_thread().enable_all().build()?);
        thread::Builder::new().name("history scan".into()).spawn(move || scan(&history))?;
        let fetch = move || {
            let mut pause = LOOK_INTERVAL;
            loop {
                let is_complete = runtime.block_on(self.fetch_missing(&enclave)).unwrap_or_else(|failure| {
                    let (error, hint) = (failure.message(), failure.hint());
                    tracing::warn!(target: log::HISTORY, error, hint, "cannot look for missing files with history");
                    false
                });
                pause = if is_complete { LOOK_INTERVAL } else { (pause + LOOK_INTERVAL).min(RETRY_DELAY_MAX) };
                thread::sleep(pause);
            }
        };
        thread::Builder::new().name("history fetch".into()).spawn(fetch).map(drop)
    }

    /// Tries each missing file once. Returns whether all are there now.
    async fn fetch_missing(&mut self, enclave: &EnclavePort) -> Result<bool, Failure> {
        let missing = self.history.missing().hint("check the ledger's directory")?;
        self.denied_since.retain(|number, _| missing.iter().any(|file| file.number() == *number));
        let mut count = missing.len();
        enclave.report_missing_history(count);
        if missing.is_empty() {
            self.clear_marks(enclave).await.hint("check the ledger's directory")?;
            return Ok(true);
        }
        self.mark(Mark::HistoryMissing);
        let mib = missing.iter().map(AgreedFile::size).fold(0, u64::saturating_add) >> 20;
        tracing::info!(target: log::HISTORY, files = count, mib, "fetching files with history from other nodes");
        // Operators may correct the settings, and members may accept the next key.
        let config = self.dir.config().hint("correct node.toml")?;
        let slots = SlotKey::read_all(&self.dir, &self.platform)?;
        let nodes = SlotKey::lock_all(&slots, config.network, &self.platform, &StoredLedger::of(std::iter::empty))?;
        for file in &missing {
            let asked = self.ask_peers(file, &config, &nodes, enclave).await;
            if asked != Asked::DeniedByAll {
                self.denied_since.remove(&file.number());
            }
            match asked {
                Asked::Fetched => count -= 1,
                Asked::DeniedByAll => self.note_denial(file, enclave),
                Asked::DeniedBySome => {}
                // The same peers would fail for the other files.
                Asked::Unanswered => break,
            }
            enclave.report_missing_history(count);
        }
        if count == 0 {
            self.clear_marks(enclave).await.hint("check the ledger's directory")?;
            tracing::info!(target: log::HISTORY, "the history is complete");
        }
        Ok(count == 0)
    }

    /// Removes the marks that no longer hold, now that the newest snapshot has all its files.
    async fn clear_marks(&self, enclave: &EnclavePort) -> io::Result<()> {
        // The newest snapshot may be unconfirmed, and then a backup depends on an older one.
        if Mark::HistoryMissing.is_set(&*self.marks)? && self.history.has_all_files_of(&self.snapshots)? {
            Mark::HistoryMissing.clear(&*self.marks);
        }
        // A node that is left behind sets this mark too.
        if Mark::Outdated.is_set(&*self.marks)? && enclave.is_current().await {
            Mark::Outdated.clear(&*self.marks);
        }
        Ok(())
    }

    /// A full disk must not keep the node from fetching what fits.
    fn mark(&self, mark: Mark) {
        if let Err(error) = mark.set(&*self.marks) {
            let hint = "check the ledger's disk, and rely on the backups of other nodes meanwhile";
            tracing::warn!(target: log::HISTORY, %error, hint, "cannot note that files with history are missing");
        }
    }

    /// Asks each peer with each of this node's keys, which are those of the `nodes`, until it answers.
    async fn ask_peers(
        &mut self,
        file: &AgreedFile,
        config: &NodeConfig,
        nodes: &[Arc<LockedNode>],
        enclave: &EnclavePort,
    ) -> Asked {
        let peers: Vec<_> = config.other_peers(self.dir.slot()).into_iter().collect();
        let mut denials = 0;
        for _ in &peers {
            let (peer, address) = &peers[self.failures % peers.len()];
            for node in nodes {
                let fetch =
                    async { node.fetch_history(dial(address).await?, file, &self.history, enclave.nodes()).await };
                match fetch.await {
                    Ok(true) => return Asked::Fetched,
                    Ok(false) => {
                        denials += 1;
                        break;
                    }
                    Err(error) => {
                        let (file, cause) = (file.number(), std::error::Error::source(&error).map(ToString::to_string));
                        tracing::warn!(target: log::HISTORY, %peer, file, %error, cause, "no history from this node");
                    }
                }
            }
            self.failures += 1;
        }
        match denials {
            0 => Asked::Unanswered,
            _ if denials == peers.len() => Asked::DeniedByAll,
            _ => Asked::DeniedBySome,
        }
    }

    fn note_denial(&mut self, file: &AgreedFile, enclave: &EnclavePort) {
        // The bucket may return it again, and the archive's alert lasts until then.
        if self.history.files.is_archived(file.number()) {
            return;
        }
        if has_horizon(enclave) {
            self.mark(Mark::Outdated);
        }
        if self.denied_since.entry(file.number()).or_insert_with(Instant::now).elapsed() < DENIED_TIME_MAX {
            return;
        }
        let hint = if has_horizon(enclave) {
            "restart the node, which then copies a newer snapshot from a peer"
        } else {
            self.history.give_up(file, &self.snapshots);
            "restart the node, which then writes it again from an older snapshot or the whole ledger; or replace the node"
        };
        tracing::error!(target: log::HISTORY, file = file.number(), hint, "no other node has a missing file with history");
    }
}

/// Whether the network has let its nodes delete old blocks.
fn has_horizon(enclave: &EnclavePort) -> bool {
    Tables::new(&enclave.nodes().tables()).horizon().is_ok_and(|horizon| horizon.is_some())
}

/// Reads the files in a circle. A read discards a damaged file.
fn scan(history: &HistoryFiles) {
    // A node that often restarts must reach all files too.
    let first = u32::from_le_bytes(synod_crypto::random_bytes());
    for position in first as usize..usize::MAX {
        thread::sleep(SCAN_INTERVAL);
        let listed = history.listed();
        // A bucket checks its own objects, and each byte from it may cost money.
        let local: Vec<_> = listed.iter().filter(|file| !history.files.is_archived(file.number())).collect();
        let Some(file) = position.checked_rem(local.len()).map(|place| local[place]) else { continue };
        if history.missing().unwrap_or_default().iter().any(|other| other.number() == file.number()) {
            continue;
        }
        let mut unpaused_bytes = 0;
        // The host reports the error. A merge may also have removed the file meanwhile.
        let _ = file.read(Arc::clone(&history.files), |leaf| {
            unpaused_bytes += leaf.size();
            if unpaused_bytes >= SCAN_BYTES_PER_SECOND {
                unpaused_bytes = 0;
                thread::sleep(Duration::from_secs(1));
            }
            Ok(())
        });
    }
}

/// How soon the node notices that a file is missing. Each look lists the ledger's directory.
const LOOK_INTERVAL: Duration = Duration::from_secs(5);

/// The longest delay between two attempts to fetch files with history.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);

/// How long all peers may deny to have a file before the node gives it up. A peer offers a new file only after its next snapshot.
const DENIED_TIME_MAX: Duration = Duration::from_secs(600);

/// The pause before each file of the circle.
const SCAN_INTERVAL: Duration = Duration::from_secs(10);

/// The speed of the scan. A terabyte takes three days.
const SCAN_BYTES_PER_SECOND: usize = 4 << 20;
