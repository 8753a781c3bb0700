//! What the host returns when the node reads its ledger: the requested records, an error, or wrong data.

use bytes::Bytes;
use synod_types::Seqno;
use synod_types::boundary::{EntryKind, LedgerRange, LogRecord, ReadFailed};

use super::Disk;
use crate::corrupt::place_to_change;

impl Disk {
    pub(super) fn read(&mut self, range: LedgerRange) -> Result<Vec<LogRecord>, ReadFailed> {
        if self.prng.chance(self.faults.read_fails_ppm) {
            return Err(ReadFailed::Unreadable);
        }
        let mut records = self.find(range);
        if self.faults.archive_is_offline
            && let Some((snapshot, _)) = self.snapshots.front()
            && let Some(first) = self.readable().find(|record| record.index >= *snapshot)
            && records.iter().any(|record| record.index < first.index)
        {
            return Err(ReadFailed::Archived(Seqno(first.first_seqno.0 - 1)));
        }
        if self.prng.chance(self.faults.reads_corrupted_ppm) {
            self.corrupt(&mut records);
        }
        if records.is_empty() { Err(ReadFailed::Unreadable) } else { Ok(records) }
    }

    fn find(&self, range: LedgerRange) -> Vec<LogRecord> {
        let records = self.readable().cloned();
        match range {
            LedgerRange::Indexes { from, to, bytes_max } => {
                let mut size = 0;
                let fits = |record: &LogRecord| {
                    size += record.payload.len();
                    record.index == from || size <= bytes_max
                };
                records.filter(|record| (from..=to).contains(&record.index)).take_while(fits).collect()
            }
            LedgerRange::Covering(seqno) => records.filter(|record| covers(record, seqno)).collect(),
        }
    }

    /// Corrupts the result of a read: another record, fewer records, an empty entry, or a changed byte.
    fn corrupt(&mut self, records: &mut Vec<LogRecord>) {
        match self.prng.below(4) {
            2 => {
                let Some(record) = records.last_mut() else { return };
                (record.kind, record.count, record.payload) = (EntryKind::Engine, 0, Bytes::new());
            }
            0 => {
                let all: Vec<_> = self.readable().cloned().collect();
                *records = vec![self.prng.pick(&all).clone()];
            }
            1 => drop(records.pop()),
            _ => {
                let Some(record) = records.last_mut().filter(|record| !record.payload.is_empty()) else { return };
                let mut payload = record.payload.to_vec();
                let at = place_to_change(&mut self.prng, payload.len());
                payload[at] ^= 1 << self.prng.below(8);
                record.payload = payload.into();
            }
        }
    }
}

fn covers(record: &LogRecord, seqno: Seqno) -> bool {
    record.first_seqno <= seqno && seqno.0 < record.first_seqno.0 + u64::from(record.count)
}
