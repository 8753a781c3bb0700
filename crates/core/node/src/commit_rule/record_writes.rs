//! Limits the writes of the agreement's record that wait for the disk.
//!
//! The record changes with each view, also while the disk hangs. Only its latest state matters, so one write can stand for all changes
//! that have found the queue full. The agreement signs nothing until that write is on disk.

use std::collections::VecDeque;

use synod_types::boundary::Ticket;

/// The writes of the record that are not on disk.
#[derive(Debug, Default)]
pub struct RecordWrites {
    /// Oldest first.
    pending: VecDeque<Ticket>,
    /// Whether the record has changed since the last of them began.
    is_due: bool,
}

impl RecordWrites {
    /// Notes a change that must be on disk before the next signature.
    pub const fn note_change(&mut self) {
        self.is_due = true;
    }

    /// Calls `write` if a write is due and the queue has room.
    pub fn write_if_due(&mut self, write: impl FnOnce() -> Ticket) {
        if self.is_due && self.pending.len() < RECORD_WRITES_MAX {
            self.is_due = false;
            self.pending.push_back(write());
        }
    }

    /// The write `ticket` and all earlier ones are on disk. Returns whether that has brought the last change there.
    pub fn on_persisted(&mut self, ticket: Ticket) -> bool {
        let was_writing = !self.pending.is_empty();
        self.pending.retain(|pending| *pending > ticket);
        was_writing && self.pending.is_empty() && !self.is_due
    }
}

/// The writes of a co-signer's vote record that may wait for the disk. A healthy disk has one or two, so only a hung one delays a write.
const RECORD_WRITES_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hung_disk_queues_few_writes_and_loses_no_change() {
        let mut writes = RecordWrites::default();
        let mut begun = 0;
        for _ in 0..1_000 {
            writes.note_change();
            writes.write_if_due(|| {
                begun += 1;
                Ticket(begun)
            });
        }
        assert_eq!(begun, RECORD_WRITES_MAX as u64);
        assert!(!writes.on_persisted(Ticket(begun)), "the last change is in none of these writes");

        writes.write_if_due(|| Ticket(begun + 1));
        writes.write_if_due(|| unreachable!("nothing has changed"));
        assert!(!writes.on_persisted(Ticket(begun)));
        assert!(writes.on_persisted(Ticket(begun + 1)));
        assert!(!writes.on_persisted(Ticket(begun + 2)), "that is another write");
    }
}
