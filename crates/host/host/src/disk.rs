//! The disk thread, with group commit: all appends that were queued during a sync are written and synced together.

use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError};

use synod_types::boundary::{Append, FileKind, LedgerRange, Ticket, ToEnclave};

use crate::disk_space::{MEASURE_IDLE_EVERY, SpaceMonitor};
use crate::file_watch::FileWatch;
use crate::ledger::{Ledger, LedgerError};
use crate::ledger_reads::LedgerReads;
use crate::network::Sink;

/// Jobs for the disk thread, begun in order. Slow reads may finish after later jobs.
#[derive(Debug)]
pub enum Job {
    /// Append records.
    Append(Append),
    /// Read records back.
    Read(Ticket, LedgerRange),
    /// Stop. This is the last job.
    Stop,
}

/// Runs until [`Job::Stop`] or until the disk fails. After a failed write nothing is retried, because it is unknown
/// what reached the disk.
pub fn run(
    mut ledger: Ledger,
    mut monitor: SpaceMonitor,
    mut reads: LedgerReads,
    jobs: &Receiver<Job>,
    sink: &Sink,
    watch: &FileWatch,
) -> Result<(), LedgerError> {
    let mut appends = Vec::new();
    loop {
        let upkeep = watch.begin(FileKind::Ledger);
        if let Some(space) = monitor.measure_if_due(&ledger) {
            sink(ToEnclave::FreeSpace(space));
        }
        reads.expire(&mut ledger);
        ledger.close_gap()?;
        ledger.remove_released()?;
        ledger.publish_files();
        drop(upkeep);
        let mut next = match jobs.recv_timeout(MEASURE_IDLE_EVERY) {
            Ok(job) => job,
            Err(RecvTimeoutError::Timeout) => continue,
            // All senders are gone: the enclave has ended.
            Err(RecvTimeoutError::Disconnected) => Job::Stop,
        };
        let other = loop {
            match next {
                Job::Append(append) => appends.push(append),
                other => break Some(other),
            }
            if size(&appends) >= GROUP_BYTES_MAX {
                break None;
            }
            match jobs.try_recv() {
                Ok(job) => next = job,
                Err(TryRecvError::Empty | TryRecvError::Disconnected) => break None,
            }
        };
        if let Some(last) = appends.last() {
            let ticket = last.ticket;
            ledger.write(&appends)?;
            sink(ToEnclave::Persisted { ticket });
            appends.clear();
        }
        match other {
            Some(Job::Read(ticket, range)) => {
                let _read = watch.begin(FileKind::Ledger);
                ledger.close_gap()?;
                reads.begin(&ledger, ticket, range);
            }
            Some(Job::Stop) => return Ok(()),
            Some(Job::Append(_)) | None => {}
        }
    }
}

fn size(appends: &[Append]) -> usize {
    appends.iter().flat_map(|append| &append.records).map(|record| record.payload.len()).sum()
}

/// The maximum size of a group: it bounds the memory of the disk thread and the time of one sync.
const GROUP_BYTES_MAX: usize = 64 << 20;
