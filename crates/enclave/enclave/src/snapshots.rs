//! Snapshots: a thread seals them, and a starting node continues from the newest one.

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender};
use std::time::Instant;

use bytes::Bytes;
use synod_api::{Contents, Service};
use synod_kv::DiskMaps;
use synod_ledger::Checkpoint;
use synod_lsm::{ManifestRefused, Snapshots, Store};
use synod_node::{Event, Snapshot, Start};
use synod_peers::{KeyProvider, StoredSnapshots};
use synod_transport::ManagerPort;
use synod_types::boundary::SealedFiles;
use synod_types::{Digest, Encode, LogIndex};
use synod_worker::WorkerSnapshot;

use crate::history::ToHistory;

/// The state of a node after a block.
pub struct FullSnapshot {
    pub node: Box<Snapshot>,
    pub events: Contents,
    pub worker: WorkerSnapshot,
}

/// Seals snapshots until the worker has ended.
pub fn run(
    inbox: &Receiver<FullSnapshot>,
    (snapshots, kept): (&StoredSnapshots, usize),
    manager: &ManagerPort,
    history: Option<&Sender<ToHistory>>,
) {
    while let Ok(FullSnapshot { node, events, worker }) = inbox.recv() {
        let (begun, index) = (Instant::now(), node.index());
        let sealed = node.seal(&worker, events.to_bytes(), |part: Bytes| snapshots.write(index, &part));
        let written = sealed.and_then(|checkpoint| snapshots.complete(index, kept).map(|()| checkpoint));
        match &written {
            Ok(Checkpoint { size, .. }) => {
                let (txid, mib, seconds) = (node.txid(), size >> 20, begun.elapsed().as_secs());
                tracing::info!(%txid, mib, seconds, "wrote a snapshot of the state");
                if let (Some(history), Some(files)) = (history, worker.state.disk_maps()) {
                    // That thread ends only after this one.
                    let _ = history.send(ToHistory::SnapshotCompleted(Arc::clone(files)));
                }
            }
            Err(error) => {
                let hint = "the node continues, but its next start takes longer";
                tracing::warn!(%error, hint, "a snapshot was not written");
                snapshots.remove(index);
            }
        }
        manager.event(Event::SnapshotEnded(written.ok()));
    }
}

/// Removes the snapshots of the entry `from` and of all later ones. One that stays does not match the log at the next start.
pub fn remove_from(snapshots: &StoredSnapshots, from: LogIndex) {
    snapshots.list().into_iter().flatten().filter(|index| *index >= from).for_each(|index| snapshots.remove(index));
}

/// Notes whether the state after entry `index` equals the one whose digest is in the ledger, up to the committed block `committed`.
pub fn compared(service: &Service, keys: &KeyProvider, index: LogIndex, committed: (LogIndex, Digest), is_equal: bool) {
    if is_equal {
        keys.copy.note_committed(committed);
        keys.copy.confirm(index);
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

/// Continues from the newest snapshot that is not damaged, and removes the others: they would count among those to keep. Returns
/// what is on disk of append-only maps; `None` if the node takes no snapshots.
///
/// # Errors
/// If the host cannot list its files. This says nothing about the snapshots.
pub fn restore(
    start: &mut Start,
    snapshots: &StoredSnapshots,
    settings: Option<&SnapshotSettings>,
) -> io::Result<Option<Store>> {
    if let Some(settings) = settings {
        settings.history.list()?;
    }
    let indexes = snapshots.list()?;
    for (place, index) in indexes.iter().copied().enumerate() {
        let mut store = None;
        let open = |manifest: &[u8]| match settings {
            Some(settings) => {
                let opened = store.insert(open(settings, manifest, indexes.len() - place - 1)?);
                Ok(Some(opened.latest().get() as Arc<dyn DiskMaps>))
            }
            None if manifest.is_empty() => Ok(None),
            None => Err(HistoryRefused::NoSnapshots),
        };
        match start.restore(snapshots.parts(index), open) {
            Ok(txid) => {
                tracing::info!(%txid, "starting from a snapshot");
                return Ok(store);
            }
            Err(error) => {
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
    let opened = settings.map(|settings| open(settings, &[], 0)).transpose();
    Ok(opened.unwrap_or_else(|error| {
        tracing::warn!(%error, "history stays in memory");
        None
    }))
}

/// Why a node cannot continue with the files that a snapshot lists.
#[derive(Debug, thiserror::Error)]
enum HistoryRefused {
    #[error(transparent)]
    Manifest(#[from] ManifestRefused),
    /// The files would be incomplete after the next restart.
    #[error("snapshot_interval_mib is 0, so this node keeps history in memory")]
    NoSnapshots,
}

fn open(settings: &SnapshotSettings, manifest: &[u8], older: usize) -> Result<Store, ManifestRefused> {
    let snapshots = Snapshots { kept: settings.kept, older };
    Store::open(Arc::clone(&settings.history), manifest, snapshots, synod_crypto::random_bytes())
}
