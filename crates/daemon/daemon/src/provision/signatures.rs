//! Asks the co-signers to sign the digest of each snapshot, and keeps their signatures beside it. The snapshot is then usable without
//! them, as in a recovery. A sole co-signer needs no other word, and offers each snapshot to new nodes at once.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use synod_enclave::{EnclavePort, HistoryFiles, StoredLedger};
use synod_governance::Tables;
use synod_host::dial;
use synod_tee::Platform;
use synod_types::{Digest, LogIndex, NodeId};
use tokio::runtime::Builder;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::SlotKey;
use crate::failure::{Failure, Hint};
use crate::log;
use crate::node_dir::NodeDir;

/// Collects signatures while the node runs.
pub struct SignatureCollector {
    dir: NodeDir,
    platform: Arc<Platform>,
    history: HistoryFiles,
    ledger: StoredLedger,
    /// By the entry and the digest of each snapshot.
    collections: BTreeMap<(LogIndex, Digest), Collection>,
}

/// The requests for one snapshot.
struct Collection {
    answered: BTreeSet<NodeId>,
    attempts: u32,
    next_attempt: Instant,
}

impl SignatureCollector {
    /// For the node in `dir`.
    pub fn new(dir: &NodeDir, platform: &Arc<Platform>, history: HistoryFiles, ledger: StoredLedger) -> Self {
        Self { dir: dir.clone(), platform: Arc::clone(platform), history, ledger, collections: BTreeMap::new() }
    }

    /// Starts a thread, which ends with the process.
    ///
    /// # Errors
    /// If the operating system refuses a thread or a runtime.
    pub fn start(mut self, enclave: EnclavePort) -> io::Result<()> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let collect = move || {
            loop {
                if let Err(failure) = runtime.block_on(self.collect(&enclave)) {
                    let (error, hint) = (failure.message(), failure.hint());
                    tracing::warn!(target: log::HISTORY, error, hint, "cannot store the signatures of a snapshot");
                }
                thread::sleep(LOOK_INTERVAL);
            }
        };
        thread::Builder::new().name("signatures".into()).spawn(collect).map(drop)
    }

    /// Makes the attempts that are due.
    async fn collect(&mut self, enclave: &EnclavePort) -> Result<(), Failure> {
        let tables = enclave.nodes().tables();
        let mode = Tables::new(&tables).mode();
        if !mode.is_ok_and(|mode| mode.certifies_snapshots()) {
            return Ok(());
        }
        let snapshots = self.history.digests();
        self.collections.retain(|snapshot, _| snapshots.contains(snapshot));
        for snapshot in snapshots {
            let begin = || Collection { answered: BTreeSet::new(), attempts: 0, next_attempt: Instant::now() };
            let collection = self.collections.entry(snapshot).or_insert_with(begin);
            if collection.attempts >= ATTEMPTS_MAX || Instant::now() < collection.next_attempt {
                continue;
            }
            collection.next_attempt = Instant::now() + LOOK_INTERVAL * (1 << collection.attempts);
            collection.attempts += 1;
            let mut awaited = voters(Tables::new(&tables));
            awaited.retain(|voter| !collection.answered.contains(voter));
            if awaited.is_empty() {
                collection.attempts = ATTEMPTS_MAX;
                continue;
            }
            if collection.attempts == ATTEMPTS_MAX {
                let (snapshot, hint) =
                    (snapshot.0, "list all voters under [peers], and give them the same snapshot_interval_mib");
                tracing::info!(target: log::HISTORY, %snapshot, ?awaited, hint, "some co-signers have not signed a snapshot");
            }
            // A failed write may lose the earlier signatures too, so the next attempt then asks all again.
            let mut answered = std::mem::take(&mut collection.answered);
            answered.extend(self.ask(snapshot.0, &awaited, enclave.listed_slot()).await?);
            // After a recovery, no leader may have announced a snapshot that the new co-signer can confirm.
            if voters(Tables::new(&tables)).into_iter().eq(enclave.listed_slot()) {
                enclave.offer_snapshot(snapshot.0);
            }
            self.collections.entry(snapshot).and_modify(|collection| collection.answered = answered);
        }
        Ok(())
    }

    /// Asks the `voters` for their signatures of the snapshot of the entry `index`, and stores them. Returns those that have answered,
    /// with the `own` slot.
    async fn ask(
        &self,
        index: LogIndex,
        voters: &BTreeSet<NodeId>,
        own: Option<NodeId>,
    ) -> Result<Vec<NodeId>, Failure> {
        // Operators may correct the settings, and members may accept the next key.
        let config = self.dir.config().hint("correct node.toml")?;
        let slot = SlotKey::read_current(&self.dir, &self.platform)?;
        let no_ledger = StoredLedger::of(std::iter::empty);
        let node = SlotKey::lock_all(&[slot], config.network, &self.platform, &no_ledger)?.remove(0);
        let mut requests = JoinSet::new();
        for (peer, address) in config.peers.into_iter().filter(|(peer, _)| voters.contains(peer) && Some(*peer) != own)
        {
            let node = Arc::clone(&node);
            let request = async move { node.request_confirmation(dial(&address).await?, index).await };
            requests.spawn(async move { Some((peer, timeout(ANSWER_TIME_MAX, request).await.ok()?.ok()?)) });
        }
        // A peer that fails is down, or has not written the snapshot yet.
        let (mut answered, confirmations): (Vec<_>, Vec<_>) = requests.join_all().await.into_iter().flatten().unzip();
        let StoredLedger { snapshots, signatures, .. } = &self.ledger;
        let stored = node.store_signatures(index, &confirmations, &self.history, &self.ledger);
        stored.and_then(|()| signatures.retain(&snapshots.list()?)).hint("check the ledger's directory")?;
        answered.extend(own);
        Ok(answered)
    }
}

fn voters(tables: Tables<'_>) -> BTreeSet<NodeId> {
    let nodes = tables.nodes().unwrap_or_default();
    nodes.into_iter().filter(|(_, node)| node.role.is_voter()).map(|(slot, _)| slot).collect()
}

/// How soon the node notices a new snapshot. The delay between two attempts begins with this, and doubles.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The last attempt comes after an hour, in which the slowest peer has written the largest snapshot.
const ATTEMPTS_MAX: u32 = 13;

/// How long one peer may delay the signatures of the others. It knows the digest already.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(5);
