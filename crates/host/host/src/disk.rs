//! The disk thread, with group commit: all appends that were queued during a sync are written and synced together.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError};

use synod_types::Untrusted;
use synod_types::boundary::{Append, LedgerRange, ReadFailed, Ticket, ToEnclave};

use crate::archive_reads::ArchiveReads;
use crate::disk_space::{MEASURE_IDLE_EVERY, SpaceMonitor};
use crate::error::explained;
use crate::ledger::{Ledger, LedgerError};
use crate::network::Sink;

/// Jobs for the disk thread, executed in order.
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
    jobs: &Receiver<Job>,
    sink: &Sink,
) -> Result<(), LedgerError> {
    let (mut appends, mut reported) = (Vec::new(), BTreeSet::new());
    let mut archive = ArchiveReads::new(Arc::clone(sink));
    loop {
        if let Some(space) = monitor.measure_if_due(&ledger) {
            sink(ToEnclave::FreeSpace(space));
        }
        archive.expire();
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
                if let Some(read) = ledger.in_archive(range) {
                    archive.begin(ticket, read);
                    continue;
                }
                let records = ledger.read(range).map_err(|error| {
                    // Clients and other nodes cause reads, and must not fill the log.
                    if reported.len() < REPORTS_MAX && reported.insert(error.to_string()) {
                        tracing::warn!(error = %explained(&error), "the ledger could not be read");
                    }
                    ReadFailed::Unreadable
                });
                let records = records.map(|records| records.into_iter().map(Untrusted::new).collect());
                sink(ToEnclave::LedgerRead { ticket, records });
            }
            Some(Job::Stop) => return Ok(()),
            Some(Job::Append(_)) | None => {}
        }
    }
}

fn size(appends: &[Append]) -> usize {
    appends.iter().flat_map(|append| &append.records).map(|record| record.payload.len()).sum()
}

/// The most failed reads that the log names.
const REPORTS_MAX: usize = 100;

/// The maximum size of a group: it bounds the memory of the disk thread and the time of one sync.
const GROUP_BYTES_MAX: usize = 64 << 20;
