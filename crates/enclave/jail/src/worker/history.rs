//! Moves older entries of append-only maps from memory to disk.
//!
//! The worker seals these files itself. Their keys are random, and open nothing but the state that it has anyway.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, TryRecvError};
use std::thread;
use std::time::{Duration, Instant};

use synod_kv::State;
use synod_lsm::{Latest, ManifestRefused, PendingState, Snapshots, Store};
use synod_types::Seqno;
use synod_types::boundary::SealedFiles;
use synod_worker::{Reader, Worker};

use crate::protocol::blocks::History;

/// Messages for the thread that writes and merges files.
pub enum ToHistory {
    /// The committed state has another full memtable.
    Full,
    /// A snapshot waits for files.
    Wanted,
    /// The node has [completed a snapshot](Latest::note_completed).
    SnapshotCompleted,
    /// The node has removed the snapshots from before a deletion: see [`Store::snapshots_removed`].
    SnapshotsRemoved { runs: u64, horizon: Seqno, answer: Sender<bool> },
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
            may_lack_files: history.may_lack_files,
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
        loop {
            let message = match inbox.try_recv() {
                // After a failure, the next message leads to another attempt.
                Err(TryRecvError::Empty) if self.store.is_converting() && self.convert(reader) => continue,
                Err(TryRecvError::Empty) => inbox.recv().ok(),
                received => received.ok(),
            };
            match message {
                Some(ToHistory::Full) => self.flush(reader, Store::flush),
                Some(ToHistory::Wanted) => {
                    self.store.forget_failures();
                    self.flush(reader, Store::flush);
                }
                Some(ToHistory::SnapshotCompleted) => self.store.follow_snapshots(),
                Some(ToHistory::SnapshotsRemoved { runs, horizon, answer }) => {
                    // If the other thread has ended, so does the process.
                    let _ = answer.send(self.store.snapshots_removed(runs, horizon));
                }
                None => return Ok(()),
            }
        }
    }

    /// Converts one segment. Returns whether that has succeeded.
    fn convert(&mut self, reader: &Reader) -> bool {
        let converted = self.store.convert(&|| reader.latest().state.clone());
        match &converted {
            Ok(()) if self.store.is_converting() => {}
            Ok(()) => tracing::info!(target: LOG_TARGET, "all history is in segments"),
            Err(error) => {
                let hint = "the conversion needs as much free space as the history takes";
                tracing::warn!(target: LOG_TARGET, %error, hint, "cannot convert the history to segments");
            }
        }
        converted.is_ok()
    }

    fn flush(&mut self, reader: &Reader, flush: Flush) {
        if let Err(error) = flush(&mut self.store, &|| reader.latest().state.clone()) {
            if self.store.awaits_deletion() {
                tracing::warn!(target: LOG_TARGET, %error, "old history stays, and no snapshot is taken, because its files cannot be read or written");
            } else {
                tracing::warn!(target: LOG_TARGET, %error, "history stays in memory, because its files cannot be read or written");
            }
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

    /// Keeps the files for a snapshot of `committed`.
    pub fn keep_for(&self, committed: &State) -> PendingState {
        self.latest.keep_for(committed.clone())
    }

    /// If `committed` has another full memtable, returns what tells the thread. Call it once that state is published.
    pub fn announcement(&mut self, committed: &State) -> Option<impl FnOnce() + Send + use<>> {
        self.announced = committed.full_memtables().last().filter(|full| full.upto() > self.announced)?.upto();
        let thread = self.thread.clone();
        // If that thread has ended, so does the process.
        Some(move || drop(thread.send(ToHistory::Full)))
    }
}

/// Waits until the `thread` with the files has written and merged those of `pending`. `None` if it cannot write them.
pub fn settle(pending: &PendingState, thread: &Sender<ToHistory>) -> Option<State> {
    let begun = Instant::now();
    if !pending.is_final() {
        thread.send(ToHistory::Wanted).ok()?;
    }
    while !pending.is_final() && begun.elapsed() < SETTLE_TIME_MAX {
        thread::sleep(LOOK_INTERVAL);
    }
    pending.settle()
}

/// How long a snapshot waits for files. A node that is asked to stop waits for the snapshot.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(10);

const LOOK_INTERVAL: Duration = Duration::from_millis(5);

/// The name by which operators filter these messages.
const LOG_TARGET: &str = "synod_enclave::history";
