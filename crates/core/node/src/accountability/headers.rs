//! The signed headers of this log's blocks, as evidence of an equivocation.
//!
//! A node that has started from a snapshot has earlier blocks only on disk. It reads one when it is first needed; peers repeat
//! their announcements, so the header is there for the next one. The host may return any block, but only signatures count in a proof.

use std::collections::BTreeMap;

use synod_misbehaviour::SignedHeader;
use synod_types::boundary::{LogRecord, Ticket};
use synod_types::limits::NODES_MAX;
use synod_types::{LogIndex, Untrusted};

use crate::event::Action;
use crate::log::sealing::decode;
use crate::node::Node;

/// The headers that were read from disk.
#[derive(Debug, Default)]
pub struct Headers {
    /// At most one for each node; `None` for an entry that is no block.
    read: BTreeMap<LogIndex, Option<SignedHeader>>,
    /// The read in progress.
    pub reading: Option<Ticket>,
}

impl Headers {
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

impl Node {
    /// The header of the block at `index`. Begins to read a committed one that is not in memory.
    pub(super) fn header_at(&mut self, index: LogIndex) -> Option<SignedHeader> {
        if let Some(record) = self.record_at(index) {
            return decode(&record).ok().as_ref().map(SignedHeader::of);
        }
        let headers = &mut self.accountability.headers;
        let is_on_disk = (LogIndex(2)..=self.log.chain.committed().tip.index).contains(&index);
        if is_on_disk && headers.reading.is_none() && !headers.read.contains_key(&index) {
            let read @ Action::ReadLedger { ticket, .. } = self.reads.ledger.begin_for_peer(index, index) else {
                unreachable!("it begins a read")
            };
            headers.reading = Some(ticket);
            self.actions.push_back(read);
        }
        headers.read.get(&index).cloned().flatten()
    }
}
