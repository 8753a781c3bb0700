//! The one record that may be on the disk before it is in the log.
//!
//! Until the engine appends the record, its write counts for nothing: the node neither acknowledges nor announces it.

use synod_types::boundary::{Append, LogRecord, Ticket};

use crate::context::Context;
use crate::event::Action;

pub(super) struct RecordAhead {
    record: LogRecord,
    /// The ticket of its write; `None` if an earlier process has written it.
    ticket: Option<Ticket>,
}

impl Context {
    /// Whether the disk has a record beyond the log.
    pub const fn has_record_ahead(&self) -> bool {
        self.record_ahead.is_some()
    }

    /// Writes a record that continues the log.
    pub fn write_ahead(&mut self, record: LogRecord) {
        assert!(!self.has_record_ahead(), "a start drops only one record");
        let ticket = self.log.synced.written();
        self.emit(Action::Append(Append { ticket, truncate_from: None, records: vec![record.clone()], vote: None }));
        self.record_ahead = Some(RecordAhead { record, ticket: Some(ticket) });
    }

    /// Notes that the disk of a starting node ends with such a record.
    pub fn note_record_ahead(&mut self, record: LogRecord) {
        self.record_ahead = Some(RecordAhead { record, ticket: None });
    }

    /// Removes that record from the disk, if there is one, and the node may write.
    pub fn remove_record_ahead(&mut self) {
        if self.is_running()
            && let Some(RecordAhead { record, .. }) = self.record_ahead.take()
        {
            let ticket = self.log.synced.written();
            let truncate_from = Some(record.index);
            self.emit(Action::Append(Append { ticket, truncate_from, records: Vec::new(), vote: None }));
        }
    }

    /// Lets the pending write of that record stand for the engine's append `number`, if that consists of the same `records`.
    pub(super) fn adopt_record_ahead(&mut self, number: u64, records: &[LogRecord]) -> bool {
        let Some(RecordAhead { record, ticket: Some(ticket) }) = &self.record_ahead else { return false };
        let is_adopted =
            records == std::slice::from_ref(record) && self.log.synced.adopt(*ticket, number, self.log.chain.end());
        if is_adopted {
            self.record_ahead = None;
        }
        is_adopted
    }
}
