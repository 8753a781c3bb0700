//! Stores the records that a node copies from a peer, and discards them unless the enclave accepts the whole copy.
//!
//! Before the first record, the vote record gets the prefix [`UNCHECKED_COPY`]. The enclave accepts the copy by sealing a new vote record,
//! which replaces that one atomically. Until then, the copy has changed none of the node's own records, so discarding it breaks no
//! promise. Earlier releases refuse the prefix as an invalid vote record.
//!
//! Only a copy that overlaps the node's records needs none of this, because the enclave checks it before the first write.

use bytes::Bytes;
use synod_types::LogIndex;
use synod_types::boundary::Append;

use super::gap::{Gap, START};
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

    /// The first record of the last file, if the node has run before. Unless it has a gap already, a copy may follow that file after one.
    ///
    /// # Errors
    /// If the vote record is unreadable.
    pub fn file_before_copy(&self) -> Result<Option<LogIndex>, LedgerError> {
        let has_run = self.vote()?.is_some_and(|vote| !vote.is_empty());
        let last = self.files.last().filter(|last| has_run && last.next_index > last.first_index);
        Ok(last.map(|last| last.first_index))
    }

    /// Like [`Self::write_behind`] for a copy from another node. Its first record may leave a gap, and must do so unless the node is new.
    /// An append with a vote record ends the copy, and makes it permanent.
    ///
    /// A copy that overlaps the ledger is checked before it is written. Its appends are ordinary writes: a vote record, and any records after a truncation.
    ///
    /// # Errors
    /// As [`Self::write`], or if the ledger [may not take a copy](Self::may_copy).
    ///
    /// # Panics
    /// If an unchecked `append` truncates the log.
    pub fn write_copy(&mut self, append: &Append) -> Result<(), LedgerError> {
        let has_begun = self.has_unchecked_copy()?;
        let overlaps = append.vote.is_some() && (append.truncate_from.is_some() || append.records.is_empty());
        if overlaps && !has_begun && self.file_before_copy()?.is_some() {
            // The vote record may name records that an earlier process has not synced.
            self.sync()?;
            return self.write(std::slice::from_ref(append));
        }
        assert!(append.truncate_from.is_none(), "a copy only grows, or is discarded as a whole");
        if !has_begun {
            self.begin_copy(append.records.first().map(|first| first.index))?;
        }
        self.write_behind(&Append { records: append.records.clone(), ..Append::default() })?;
        if let Some(vote) = &append.vote {
            self.sync()?;
            self.replace_vote(vote)?;
        }
        Ok(())
    }

    fn begin_copy(&mut self, first: Option<LogIndex>) -> Result<(), LedgerError> {
        let gap_end = first.filter(|first| self.next_index().is_some_and(|next| *first > next));
        match gap_end {
            _ if self.may_copy()? => {}
            Some(end) if self.gap.is_none() && self.file_before_copy()?.is_some() => self.mark_gap(end)?,
            _ => return Err(LedgerError::NotEmpty { path: self.directory.clone() }),
        }
        self.replace_vote(&[UNCHECKED_COPY, &self.vote()?.unwrap_or_default()].concat().into())?;
        gap_end.map_or(Ok(()), |end| self.begin_gap(end))
    }

    /// Returns to the ledger from before a copy that has begun and was not accepted. Has no effect on the records of any other ledger.
    ///
    /// # Errors
    /// As [`Self::write`].
    pub fn discard_unchecked_copy(&mut self) -> Result<(), LedgerError> {
        if let Some(kept) = self.vote()?.as_deref().and_then(vote::from_before_copy).map(Bytes::copy_from_slice) {
            tracing::info!("discarding an unchecked copy of another node's ledger");
            let first_copied = if kept.is_empty() { Some(START) } else { self.gap.as_ref().map(Gap::end) };
            first_copied.map_or(Ok(()), |first| self.truncate(first))?;
            self.abandon_gap()?;
            // Only now, so that the next start continues after a crash.
            self.restore_vote(kept)?;
        }
        // Otherwise, the mark of a gap could meet a later file of the node's own.
        if self.gap.is_none() { self.unmark_gap() } else { Ok(()) }
    }

    /// A new node has an empty `vote`.
    fn restore_vote(&mut self, vote: Bytes) -> Result<(), LedgerError> {
        match &mut self.storage {
            _ if !vote.is_empty() => self.replace_vote(&vote),
            Storage::Directory { .. } => {
                vote::remove(&self.directory)?;
                sync::directory(&self.directory, self.fsync)
            }
            Storage::Device(device) => device.replace_vote(None),
        }
    }

    pub(super) fn has_unchecked_copy(&self) -> Result<bool, LedgerError> {
        Ok(self.vote()?.is_some_and(|vote| vote::from_before_copy(&vote).is_some()))
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::ops::Range;
    use std::path::Path;

    use synod_types::boundary::{EntryKind, LedgerRange, LogRecord};
    use synod_types::{Digest, Seqno, View};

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
        File::create(&device).unwrap().set_len(SLOTS + 24 * CHUNK_BYTES_MAX as u64).unwrap();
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

    fn later_vote() -> Append {
        Append { vote: Some(Bytes::from_static(b"later vote")), ..Append::default() }
    }

    /// A node that has run, with the records up to `last`. That one was never committed.
    fn open_after_absence(path: &Path, last: u64) -> Ledger {
        let mut ledger = open(path);
        let mut uncommitted = records(last..last + 1);
        uncommitted.records[0].payload = vec![9; 100].into();
        ledger.write(&[vote(), records(ledger.next_index().unwrap().0..last), uncommitted]).unwrap();
        ledger
    }

    /// Fetches the gap from its first missing record up to `end`, and closes it if that is its end.
    fn fill(ledger: &mut Ledger, end: u64) {
        let gap = ledger.gap().unwrap().clone();
        let mut writer = gap.writer(Some(0)).unwrap();
        let first = gap.start().0 + writer.reader().starting_at(gap.start()).unwrap().count() as u64;
        writer.write(&records(first..end)).unwrap();
        if end == gap.end().0 {
            writer.finish().unwrap();
            ledger.close_gap().unwrap();
        }
    }

    fn assert_whole(ledger: &Ledger, end: u64) {
        let unchecked =
            |record: Result<synod_types::Untrusted<LogRecord>, _>| record.unwrap().danger_unchecked("a test");
        assert_eq!(Vec::from_iter(ledger.records().map(unchecked)), records(1..end).records);
        let read = ledger.reader().starting_at(LogIndex(2)).unwrap().map(unchecked);
        assert_eq!(Vec::from_iter(read), records(2..end).records);
        assert!(ledger.gap().is_none());
    }

    #[test]
    fn a_discarded_copy_leaves_the_records_and_the_vote_of_a_node() {
        on_each_storage(|path| {
            drop(open_after_absence(path, 9));
            let before = content(&open(path));
            for end in [21, 30] {
                open(path).write_copy(&records(20..end)).unwrap();
                let mut ledger = open(path);
                assert_eq!(content(&ledger), before);
                ledger.write_copy(&records(20..end)).unwrap();
                ledger.discard_unchecked_copy().unwrap();
                assert_eq!(content(&ledger), before);
            }

            // A crash has left only the mark of a gap, at which a later file begins.
            open(path).mark_gap(LogIndex(13)).unwrap();
            open(path).write(&[records(10..20)]).unwrap();
            assert!(open(path).gap().is_none());
        });
    }

    #[test]
    fn a_node_skips_records_after_each_absence() {
        on_each_storage(|path| {
            // The first gap replaces the first file.
            for (last, end) in [(4, 12), (22, 34)] {
                let mut ledger = open_after_absence(path, last);
                ledger.write_copy(&records(end..end + 2)).unwrap();
                ledger.write_copy(&later_vote()).unwrap();
                drop(ledger);

                let mut ledger = open(path);
                assert_eq!((ledger.vote().unwrap(), ledger.gap().is_some()), (later_vote().vote, true));
                assert_eq!(ledger.in_gap(LedgerRange::Covering(Seqno(last))), Some(Seqno(end - 1)));
                let refused = ledger.reader().starting_at(LogIndex(last));
                assert!(matches!(refused, Err(LedgerError::OlderRecordsMissing { .. })));
                fill(&mut ledger, end - 3);
                drop(ledger);

                let mut ledger = open(path);
                fill(&mut ledger, end);
                assert_whole(&ledger, end + 2);
                drop(ledger);
                assert_whole(&open(path), end + 2);
            }
        });
    }

    #[test]
    fn a_node_that_has_joined_with_a_gap_skips_records_later() {
        on_each_storage(|path| {
            let mut ledger = open(path);
            ledger.write_copy(&records(10..12)).unwrap();
            ledger.write_copy(&vote()).unwrap();
            assert!(matches!(ledger.write_copy(&records(30..32)), Err(LedgerError::NotEmpty { .. })));
            fill(&mut ledger, 10);
            ledger.write_copy(&records(30..32)).unwrap();
            ledger.write_copy(&later_vote()).unwrap();
            drop(ledger);
            fill(&mut open(path), 30);
            assert_whole(&open(path), 32);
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
