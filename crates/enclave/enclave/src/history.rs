//! Moves older entries of append-only maps from memory to disk.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender};

use synod_kv::{DiskMaps, State};
use synod_lsm::{Latest, Store};
use synod_types::Seqno;
use synod_worker::{Reader, Worker};

/// Messages for the thread that writes and merges files.
pub enum ToHistory {
    /// The committed state has another full memtable.
    Full,
    /// The node has completed a snapshot, which uses these files.
    SnapshotCompleted(Arc<dyn DiskMaps>),
}

/// Writes and merges files until the senders have ended.
pub fn run(mut store: Store, inbox: &Receiver<ToHistory>, reader: &Reader) {
    // The start may have left merges.
    flush(&mut store, reader, Store::flush);
    while let Ok(message) = inbox.recv() {
        match message {
            ToHistory::Full => flush(&mut store, reader, Store::flush),
            ToHistory::SnapshotCompleted(files) => store.snapshot_completed(&*files),
        }
    }
}

/// Connects the worker with the thread that writes and merges files.
pub struct Flusher {
    latest: Latest,
    memtable_bytes: usize,
    thread: Sender<ToHistory>,
    /// The newest memtable that the thread knows.
    announced: Seqno,
}

impl Flusher {
    /// Starts with these files.
    pub const fn new(latest: Latest, memtable_bytes: usize, thread: Sender<ToHistory>) -> Self {
        Self { latest, memtable_bytes, thread, announced: Seqno(0) }
    }

    /// Lets the worker use the latest files, and announces full memtables.
    pub fn update(&mut self, worker: &mut Worker) {
        worker.set_disk_maps(self.latest.get(), self.memtable_bytes);
        if let Some(full) = worker.layers().committed().full_memtables().last()
            && full.upto() > self.announced
        {
            self.announced = full.upto();
            // That thread ends only after this one.
            let _ = self.thread.send(ToHistory::Full);
        }
    }
}

/// Writes the full memtables of a starting node, which applies its ledger.
pub fn flush_at_start(store: &mut Store, memtable_bytes: usize, worker: &mut Worker) {
    if !worker.layers().committed().full_memtables().is_empty() {
        flush(store, &worker.reader(), Store::flush_at_start);
    }
    worker.set_disk_maps(store.latest().get(), memtable_bytes);
}

type Flush = fn(&mut Store, &dyn Fn() -> State) -> io::Result<()>;

fn flush(store: &mut Store, reader: &Reader, flush: Flush) {
    if let Err(error) = flush(store, &|| reader.latest().state.clone()) {
        tracing::warn!(%error, "history stays in memory, because it cannot be written");
    }
}

/// The size at which entries leave memory, in bytes. Larger memtables take more memory; smaller ones are merged more often.
pub const MEMTABLE_BYTES: u64 = 32 << 20;
