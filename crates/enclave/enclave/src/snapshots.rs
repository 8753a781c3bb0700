//! Snapshots: a thread seals them, and a starting node continues from the newest one.

use std::collections::BTreeSet;
use std::error::Error;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Instant;

use bytes::Bytes;
use synod_api::{Contents, Service};
use synod_jail::{HistorySettings, Loader, PendingSnapshot};
use synod_ledger::Checkpoint;
use synod_node::{Event, MapsSink, Snapshot, Start};
use synod_peers::StoredSnapshots;
use synod_transport::ManagerPort;
use synod_types::boundary::SealedFiles;
use synod_types::{Encode, LogIndex, Seqno};

/// The state of a node after a block.
pub struct FullSnapshot {
    pub node: Box<Snapshot>,
    pub events: Contents,
    pub worker: PendingSnapshot,
}

/// Seals snapshots until the manager has ended.
pub fn run(inbox: &Receiver<FullSnapshot>, snapshots: &StoredSnapshots, kept: usize, manager: &ManagerPort) {
    while let Ok(FullSnapshot { node, events, worker }) = inbox.recv() {
        let (begun, index) = (Instant::now(), node.index());
        let written = worker.write(|maps| {
            let checkpoint = node.seal_from(maps, events.to_bytes(), |part: Bytes| snapshots.write(index, &part))?;
            snapshots.complete(index, kept).map(|()| checkpoint)
        });
        match &written {
            Ok(Checkpoint { size, .. }) => {
                let (txid, mib, seconds) = (node.txid(), size >> 20, begun.elapsed().as_secs());
                tracing::info!(%txid, mib, seconds, "wrote a snapshot of the state");
            }
            Err(error) => {
                let hint = "the node continues, but its next start takes longer";
                tracing::warn!(%error, hint, "a snapshot was not written");
                snapshots.remove(index);
            }
        }
        #[cfg(feature = "adversary")]
        let written = written.map(crate::adversary::claimed_checkpoint);
        manager.event(Event::SnapshotEnded(written.ok()));
    }
}

/// Removes the snapshots of the entry `from` and of all later ones. One that stays does not match the log at the next start.
pub fn remove_from(snapshots: &StoredSnapshots, from: LogIndex) {
    snapshots.list().into_iter().flatten().filter(|index| *index >= from).for_each(|index| snapshots.remove(index));
}

/// Reports whether the state after entry `index` equals the one whose digest is in the ledger.
pub fn compared(service: &Service, index: LogIndex, is_equal: bool) {
    if is_equal {
        return service.telemetry.metrics.state_confirmed.set(index.0);
    }
    service.telemetry.metrics.state_differs.set(1);
    let hint = "see Troubleshooting in the manual";
    tracing::error!(%index, hint, "the state of this node differs from that of the leader");
}

/// How a node takes snapshots.
#[derive(Clone)]
pub struct SnapshotSettings {
    /// After how much growth of the log a snapshot is due, in bytes.
    pub interval: u64,
    /// The number of snapshots to keep.
    pub kept: usize,
    /// The files for older entries of append-only maps. The snapshots list them.
    pub history: Arc<dyn SealedFiles>,
}

impl SnapshotSettings {
    /// The worker's part.
    pub(crate) fn for_worker(&self) -> HistorySettings {
        HistorySettings {
            files: Arc::clone(&self.history),
            snapshots_kept: self.kept,
            memtable_bytes: self.interval.min(MEMTABLE_BYTES),
        }
    }
}

/// The size at which entries leave memory, in bytes. Larger memtables take more memory; smaller ones are merged more often.
const MEMTABLE_BYTES: u64 = 32 << 20;

/// Continues from the newest snapshot that is not damaged, and removes the others: they would count among those to keep.
///
/// The snapshots that are `set_aside` are neither used nor removed. They keep their history files until newer snapshots replace them.
///
/// # Errors
/// If the host cannot list its files, or the worker ends. This says nothing about the snapshots.
pub fn restore(
    start: &mut Start,
    worker: &mut Loader,
    snapshots: &StoredSnapshots,
    settings: Option<&SnapshotSettings>,
    set_aside: &BTreeSet<LogIndex>,
) -> io::Result<()> {
    if let Some(settings) = settings {
        settings.history.list()?;
    }
    let indexes = snapshots.list()?;
    let mut skipped = 0;
    for (older, index) in indexes.iter().copied().rev().enumerate().rev() {
        if set_aside.contains(&index) {
            skipped += 1;
            continue;
        }
        worker.reset(older, skipped);
        match start.restore_into(snapshots.parts(index), worker) {
            Ok(txid) => {
                tracing::info!(%txid, "starting from a snapshot");
                return Ok(());
            }
            Err(error) => {
                worker.check()?;
                let causes = std::iter::successors(error.source(), |cause| (*cause).source());
                let cause = causes.last().map(ToString::to_string);
                tracing::warn!(snapshot = %index, %error, cause, "removing a snapshot that is not usable");
                snapshots.remove(index);
            }
        }
    }
    if !indexes.is_empty() {
        tracing::info!("applying the whole ledger, because no snapshot is usable");
    }
    worker.reset(0, skipped);
    if let Err(error) = worker.finish(Seqno(0), &[], &[]) {
        worker.check()?;
        tracing::warn!(%error, "history stays in memory");
    }
    Ok(())
}
