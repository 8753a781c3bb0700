//! Moves older entries of append-only maps from memory to disk.
//!
//! The worker seals these files itself. Their keys are random, and open nothing but the state that it has anyway.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender};

use synod_kv::{DiskMaps, State};
use synod_lsm::{Latest, ManifestRefused, Snapshots, Store};
use synod_types::Seqno;
use synod_types::boundary::SealedFiles;
use synod_worker::{Reader, Worker};

use crate::protocol::blocks::History;

/// Messages for the thread that writes and merges files.
pub enum ToHistory {
    /// The committed state has another full memtable.
    Full,
    /// The node has completed a snapshot, which uses these files.
    SnapshotCompleted(Arc<dyn DiskMaps>),
}

/// The files, and the size at which entries move there.
pub struct HistoryStore {
    pub store: Store,
    memtable_bytes: usize,
}

type Flush = fn(&mut Store, &dyn Fn() -> State) -> io::Result<()>;

impl HistoryStore {
    pub fn open(files: Arc<dyn SealedFiles>, history: &History) -> Result<Self, ManifestRefused> {
        let snapshots = Snapshots {
            kept: history.snapshots_kept as usize,
            older: history.snapshots_older as usize,
            set_aside: history.snapshots_set_aside as usize,
        };
        let store = Store::open(files, &history.manifest, snapshots, history.seed)?;
        Ok(Self { store, memtable_bytes: history.memtable_bytes as usize })
    }

    /// Writes the full memtables of a worker that applies the ledger.
    pub fn flush_at_start(&mut self, worker: &mut Worker) {
        if !worker.layers().committed().full_memtables().is_empty() {
            self.flush(&worker.reader(), Store::flush_at_start);
        }
        worker.set_disk_maps(self.store.latest().get(), self.memtable_bytes);
    }

    /// The executor's connection to the `thread` of [`Self::run`].
    pub fn flusher(&self, thread: Sender<ToHistory>) -> Flusher {
        Flusher { latest: self.store.latest(), memtable_bytes: self.memtable_bytes, thread, announced: Seqno(0) }
    }

    /// Writes and merges files until the senders have ended.
    pub fn run(mut self, inbox: &Receiver<ToHistory>, reader: &Reader) -> io::Result<()> {
        // The start may have left merges.
        self.flush(reader, Store::flush);
        while let Ok(message) = inbox.recv() {
            match message {
                ToHistory::Full => self.flush(reader, Store::flush),
                ToHistory::SnapshotCompleted(files) => self.store.snapshot_completed(&*files),
            }
        }
        Ok(())
    }

    fn flush(&mut self, reader: &Reader, flush: Flush) {
        if let Err(error) = flush(&mut self.store, &|| reader.latest().state.clone()) {
            tracing::warn!(target: "synod_enclave::history", %error, "history stays in memory, because it cannot be written");
        }
    }
}

/// Connects the executor with the thread that writes and merges files.
pub struct Flusher {
    latest: Latest,
    memtable_bytes: usize,
    thread: Sender<ToHistory>,
    /// The newest memtable that the thread knows.
    announced: Seqno,
}

impl Flusher {
    /// Lets the worker use the latest files.
    pub fn update(&self, worker: &mut Worker) {
        worker.set_disk_maps(self.latest.get(), self.memtable_bytes);
    }

    /// If `committed` has another full memtable, returns what tells the thread. Call it once that state is published.
    pub fn announcement(&mut self, committed: &State) -> Option<impl FnOnce() + Send + use<>> {
        self.announced = committed.full_memtables().last().filter(|full| full.upto() > self.announced)?.upto();
        let thread = self.thread.clone();
        // If that thread has ended, so does the process.
        Some(move || drop(thread.send(ToHistory::Full)))
    }
}
