//! Stores the records that a new node copies from a peer, and discards them unless the enclave accepts the whole copy.
//!
//! Before the first record, the mark [`UNCHECKED_COPY`] takes the place of the vote record. The enclave accepts the copy by sealing
//! the node's first vote record, which replaces the mark atomically. So a ledger never has both a mark and a vote, and discarding
//! a marked ledger breaks no promise. Earlier releases refuse the mark as an invalid vote record.

use bytes::Bytes;
use synod_types::boundary::Append;

use super::gap::START;
use super::{Ledger, LedgerError, Storage};
use crate::sync;
use crate::vote::{self, UNCHECKED_COPY};

impl Ledger {
    /// Whether the ledger has only the genesis block and no vote record. A node can vote before it gets its second record, and a
    /// copy would replace that vote.
    ///
    /// # Errors
    /// If the vote record is unreadable.
    pub fn may_copy(&self) -> Result<bool, LedgerError> {
        Ok(self.next_index() == Some(START) && self.vote()?.is_none())
    }

    /// Like [`Self::write_behind`] for a copy from another node. Its first record may leave a gap after the genesis block. An append
    /// with a vote record ends the copy, and makes it permanent.
    ///
    /// # Errors
    /// As [`Self::write`], or if the ledger [may not take a copy](Self::may_copy).
    ///
    /// # Panics
    /// If `append` truncates the log.
    pub fn write_copy(&mut self, append: &Append) -> Result<(), LedgerError> {
        assert!(append.truncate_from.is_none(), "a copy only grows, or is discarded as a whole");
        if !self.has_unchecked_copy()? {
            if !self.may_copy()? {
                return Err(LedgerError::NotEmpty { path: self.directory.clone() });
            }
            self.replace_vote(&Bytes::from_static(UNCHECKED_COPY))?;
            if let Some(first) = append.records.first().filter(|first| first.index > START) {
                self.begin_gap(first.index)?;
            }
        }
        self.write_behind(&Append { records: append.records.clone(), ..Append::default() })?;
        if let Some(vote) = &append.vote {
            self.sync()?;
            self.replace_vote(vote)?;
        }
        Ok(())
    }

    /// Leaves only the genesis block if a copy has begun and was not accepted. Has no effect on any other ledger.
    ///
    /// # Errors
    /// As [`Self::write`].
    pub fn discard_unchecked_copy(&mut self) -> Result<(), LedgerError> {
        if !self.has_unchecked_copy()? {
            return Ok(());
        }
        tracing::info!("discarding an unchecked copy of another node's ledger");
        self.truncate(START)?;
        self.abandon_gap()?;
        // The mark goes last, so that the next start continues after a crash.
        match &mut self.storage {
            Storage::Directory { .. } => {
                vote::remove(&self.directory)?;
                sync::directory(&self.directory, self.fsync)
            }
            Storage::Device(device) => device.replace_vote(None),
        }
    }

    pub(super) fn has_unchecked_copy(&self) -> Result<bool, LedgerError> {
        Ok(self.vote()?.is_some_and(|vote| vote == UNCHECKED_COPY))
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::ops::Range;
    use std::path::Path;

    use synod_types::boundary::{EntryKind, LogRecord};
    use synod_types::{Digest, LogIndex, Seqno, View};

    use super::*;
    use crate::ledger::CHUNK_BYTES_MAX;
    use crate::ledger::device::SLOTS;
    use crate::sync::Fsync;

    fn records(indexes: Range<u64>) -> Append {
        let record = |index| LogRecord {
            index: LogIndex(index),
            view: View(1),
            kind: EntryKind::Block,
            first_seqno: Seqno(index),
            count: 1,
            payload: vec![2; 100].into(),
        };
        Append { records: indexes.map(record).collect(), ..Append::default() }
    }

    fn vote() -> Append {
        Append { vote: Some(Bytes::from_static(b"vote")), ..Append::default() }
    }

    /// Six records fill a file.
    fn open(path: &Path) -> Ledger {
        let mut ledger = Ledger::open(path, Digest::default(), Fsync::Never).unwrap();
        ledger.set_chunk_bytes_max(1_000);
        ledger
    }

    /// The number of records, and the vote record.
    fn content(ledger: &Ledger) -> (usize, Option<Bytes>) {
        let records: Result<Vec<_>, _> = ledger.records().collect();
        (records.unwrap().len(), ledger.vote().unwrap())
    }

    /// Runs `test` on a directory and on a device, each with a genesis block.
    fn on_each_storage(test: impl Fn(&Path)) {
        let folder = tempfile::tempdir().unwrap();
        let device = folder.path().join("disk");
        File::create(&device).unwrap().set_len(SLOTS + 3 * CHUNK_BYTES_MAX as u64).unwrap();
        for path in [folder.path().join("ledger"), device] {
            open(&path).write(&[records(1..2)]).unwrap();
            test(&path);
        }
    }

    #[test]
    fn a_start_discards_an_unchecked_copy() {
        on_each_storage(|path| {
            // Only the mark, records in the first file, and records in two files.
            for end in [2, 4, 10] {
                open(path).write_copy(&records(2..end)).unwrap();
                assert_eq!(content(&open(path)), (1, None));
            }
        });
    }

    #[test]
    fn a_start_completes_an_interrupted_discard() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path();
        open(path).write(&[records(1..2)]).unwrap();
        open(path).write_copy(&records(2..20)).unwrap();
        let files = crate::ledger::open::chunk_paths(path).unwrap();
        assert!(files.len() > 2);
        std::fs::remove_file(&files[1].1).unwrap();
        assert_eq!(content(&open(path)), (1, None));
    }

    #[test]
    fn an_accepted_copy_stays_after_a_discarded_one() {
        on_each_storage(|path| {
            let mut ledger = open(path);
            ledger.write_copy(&records(2..10)).unwrap();
            ledger.discard_unchecked_copy().unwrap();
            for append in [records(2..4), records(4..6), vote()] {
                ledger.write_copy(&append).unwrap();
            }
            drop(ledger);
            assert_eq!(content(&open(path)), (5, vote().vote));
        });
    }

    #[test]
    fn a_ledger_with_a_vote_or_records_takes_no_copy() {
        for promise in [vote(), records(2..3)] {
            on_each_storage(|path| {
                let mut ledger = open(path);
                ledger.write(std::slice::from_ref(&promise)).unwrap();
                let before = content(&ledger);
                let refused = ledger.write_copy(&records(ledger.next_index().unwrap().0..5));
                assert!(matches!(refused, Err(LedgerError::NotEmpty { .. })));
                drop(ledger);
                assert_eq!(content(&open(path)), before);
            });
        }
    }
}
