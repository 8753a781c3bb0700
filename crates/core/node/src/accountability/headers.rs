//! The signed headers of this log's blocks, as evidence of an equivocation.
//!
//! A node that has started from a snapshot has earlier blocks only on disk. It reads one when it is first needed; peers repeat
//! their announcements, so the header is there for the next one. The host may return any block, but only signatures count in a proof.

use std::collections::BTreeMap;

use synod_misbehaviour::SignedHeader;
use synod_types::boundary::{LogRecord, Ticket};
use synod_types::limits::NODES_MAX;
use synod_types::{LogIndex, Untrusted};

use crate::context::Context;
use crate::log::sealing::decode;
use crate::reads::Reads;

/// The headers that were read from disk.
#[derive(Debug, Default)]
pub struct Headers {
    /// At most one for each node; `None` for an entry that is no block.
    read: BTreeMap<LogIndex, Option<SignedHeader>>,
    /// The read in progress.
    reading: Option<Ticket>,
}

impl Headers {
    /// The header of the block at `index`. Begins to read a committed one that is not in memory.
    pub(super) fn header_at(&mut self, cx: &mut Context, reads: &mut Reads, index: LogIndex) -> Option<SignedHeader> {
        if let Some(record) = cx.record_at(index) {
            return decode(&record).ok().as_ref().map(SignedHeader::of);
        }
        let is_on_disk = (LogIndex(2)..=cx.log().chain.committed().tip.index).contains(&index);
        if is_on_disk && self.reading.is_none() && !self.read.contains_key(&index) {
            self.reading = Some(reads.read_for_peer(cx, index, index));
        }
        self.read.get(&index).cloned().flatten()
    }

    /// Whether `ticket` belongs to the read in progress.
    pub fn is_reading(&self, ticket: Ticket) -> bool {
        self.reading == Some(ticket)
    }

    /// Keeps the result of the read in progress, which was for the entry `index`.
    pub fn on_read(&mut self, index: LogIndex, record: Option<Untrusted<LogRecord>>) {
        self.reading = None;
        let Some(record) = record else { return };
        if self.read.len() > NODES_MAX {
            self.read.pop_first();
        }
        self.read.insert(index, record.check(|record| decode(&record)).ok().as_ref().map(SignedHeader::of));
    }
}
