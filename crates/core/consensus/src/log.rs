//! The log as the engine reads it: the views of all entries, and recent entries in memory.
//!
//! A view covers many entries, so views are stored as runs. The entries in memory form a window. It contains all
//! entries that are not applied yet, and earlier ones for lagging followers, up to a limit in bytes. Entries before the
//! window come from the ledger, through [`Log::request_records`] and [`Log::fetched`].

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use raft::eraftpb::{Entry, EntryType};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{Configuration, ConfigurationChange, Decode, LogIndex, Seqno, View};

use crate::prefix::LogPrefix;

/// The log. Indexes begin with 1, the genesis block, and have no gaps.
#[derive(Debug)]
pub(crate) struct Log {
    runs: Vec<Run>,
    window: VecDeque<Slot>,
    window_first: u64,
    window_bytes: usize,
    /// The next seqno at the beginning of the window.
    window_seqno: u64,
    applied: u64,
    /// All configuration changes with their indexes. There are few.
    changes: Vec<(u64, ConfigurationChange)>,
    bytes_max: usize,
    /// Entries from the ledger for lagging followers, oldest first.
    segments: VecDeque<Vec<Entry>>,
    /// Entries that the engine has requested and that were not yet requested from the ledger. In a cell, because the
    /// engine only has a shared reference.
    wanted: RefCell<BTreeSet<(u64, u64)>>,
    /// The first indexes of reads in progress.
    reading: BTreeSet<u64>,
}

/// Entries from `first` up to the next run have this view.
#[derive(Clone, Copy, Debug)]
struct Run {
    first: u64,
    view: u64,
}

/// An entry, with the transactions from its block header.
#[derive(Clone, Debug)]
pub(crate) struct Slot {
    pub entry: Entry,
    pub first_seqno: u64,
    pub count: u32,
}

impl Slot {
    /// The seqno after the entry's last transaction.
    pub fn next_seqno(&self) -> u64 {
        self.first_seqno + u64::from(self.count)
    }

    /// The slot of `entry`. `next_seqno` is the next seqno before it.
    pub fn of(entry: Entry, next_seqno: u64) -> Self {
        let (first_seqno, count) = facts(&entry).unwrap_or((next_seqno, 0));
        Self { entry, first_seqno, count }
    }

    pub fn record(&self) -> LogRecord {
        LogRecord {
            index: LogIndex(self.entry.index),
            view: View(self.entry.term),
            kind: kind(&self.entry),
            first_seqno: Seqno(self.first_seqno),
            count: self.count,
            payload: self.entry.data.clone(),
        }
    }

    fn bytes(&self) -> usize {
        entry_bytes(&self.entry)
    }
}

/// Why records from the ledger are rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordsRefused {
    /// No read from this entry is in progress.
    #[error("records from entry {from} were not requested")]
    NotAskedFor {
        /// The first index.
        from: LogIndex,
    },
    /// A record differs from this log: the host returned wrong data.
    #[error("record {index} of view {view} from the ledger differs from our log")]
    NotOurs {
        /// The first record that differs.
        index: LogIndex,
        /// Its view.
        view: View,
    },
}

impl Log {
    /// A log with only the genesis block, committed and applied.
    pub fn new(genesis: &LogRecord) -> Self {
        let empty = LogPrefix { views: vec![], changes: vec![], last: LogIndex(0), next_seqno: genesis.first_seqno };
        let mut log = Self::after(empty);
        log.append(vec![entry_of(genesis)]);
        log.release(1);
        log
    }

    /// A log that continues this prefix, which is committed and applied.
    pub fn after(LogPrefix { views, changes, last, next_seqno }: LogPrefix) -> Self {
        Self {
            runs: views.into_iter().map(|(first, view)| Run { first: first.0, view: view.0 }).collect(),
            window: VecDeque::new(),
            window_first: last.0 + 1,
            window_bytes: 0,
            window_seqno: next_seqno.0,
            applied: last.0,
            changes: changes.into_iter().map(|(index, change)| (index.0, change)).collect(),
            bytes_max: crate::config::RETAINED_BYTES_MAX,
            segments: VecDeque::new(),
            wanted: RefCell::default(),
            reading: BTreeSet::new(),
        }
    }

    /// The log up to the applied entry `last`.
    pub fn prefix(&self, last: u64, next_seqno: Seqno) -> LogPrefix {
        let views = self.runs.iter().take_while(|run| run.first <= last);
        let changes = self.changes.iter().take_while(|(index, _)| *index <= last);
        LogPrefix {
            views: views.map(|run| (LogIndex(run.first), View(run.view))).collect(),
            changes: changes.map(|(index, change)| (LogIndex(*index), *change)).collect(),
            last: LogIndex(last),
            next_seqno,
        }
    }

    pub fn last(&self) -> u64 {
        self.window_first + self.window.len() as u64 - 1
    }

    pub fn applied(&self) -> u64 {
        self.applied
    }

    pub fn last_view(&self) -> u64 {
        self.runs.last().expect("the log holds at least the genesis block").view
    }

    /// The view of entry `index`, if the log contains it.
    pub fn view(&self, index: u64) -> Option<u64> {
        if index > self.last() {
            return None;
        }
        let after = self.runs.partition_point(|run| run.first <= index);
        after.checked_sub(1).map(|run| self.runs[run].view)
    }

    /// The last index up to `index` whose view is at most `view`; 0 if there is none.
    ///
    /// The engine's `find_conflict_by_term` finds the same index by counting down.
    pub fn last_up_to_view(&self, index: u64, view: u64) -> u64 {
        let after = self.runs.partition_point(|run| run.view <= view);
        match (after, self.runs.get(after)) {
            (0, _) => 0,
            (_, Some(next)) => index.min(next.first - 1),
            (_, None) => index,
        }
    }

    /// The entry at `index`, if it is in the window.
    pub fn slot(&self, index: u64) -> Option<&Slot> {
        let place = index.checked_sub(self.window_first)?;
        self.window.get(usize::try_from(place).ok()?)
    }

    /// The next seqno after entry `index`, which must be in the window or just before it.
    pub fn next_seqno_after(&self, index: u64) -> Option<u64> {
        if index + 1 == self.window_first { Some(self.window_seqno) } else { self.slot(index).map(Slot::next_seqno) }
    }

    /// The records of `from ..= to`, which must be in the window.
    pub fn records(&self, from: u64, to: u64) -> Vec<LogRecord> {
        (from..=to).map(|i| self.slot(i).expect("entries not applied yet are in the window").record()).collect()
    }

    /// Appends contiguous `entries` and replaces existing ones from their first index on. Returns the first replaced
    /// index, if any.
    pub fn append(&mut self, entries: Vec<Entry>) -> Option<u64> {
        let first = entries.first()?.index;
        assert!(first > self.applied, "entry {first} replaces an applied one (applied up to {})", self.applied);
        assert!(first <= self.last() + 1, "entry {first} leaves a gap after {}", self.last());
        let truncated = (first <= self.last()).then_some(first);
        if truncated.is_some() {
            self.truncate(first);
        }
        for entry in entries {
            assert_eq!(entry.index, self.last() + 1, "entries are contiguous");
            self.push(entry);
        }
        truncated
    }

    /// Removes the entry `from` and all later ones. They must not be applied.
    pub fn truncate(&mut self, from: u64) {
        while self.last() >= from {
            let slot = self.window.pop_back().expect("entries after the applied ones are in the window");
            self.window_bytes -= slot.bytes();
        }
        self.runs.truncate(self.runs.partition_point(|run| run.first < from));
        self.changes.retain(|(index, _)| *index < from);
    }

    fn push(&mut self, entry: Entry) {
        if self.runs.last().is_none_or(|run| run.view != entry.term) {
            assert!(self.runs.last().is_none_or(|run| run.view < entry.term), "views rise along the log");
            self.runs.push(Run { first: entry.index, view: entry.term });
        }
        self.changes.extend(change_of(&entry).map(|change| (entry.index, change)));
        let next_seqno = self.window.back().map_or(self.window_seqno, Slot::next_seqno);
        let slot = Slot::of(entry, next_seqno);
        self.window_bytes += slot.bytes();
        self.window.push_back(slot);
    }

    /// The configuration after entry `index`, beginning with `start`; `None` if the log contains an invalid change.
    pub fn configuration_at(&self, start: &Configuration, index: u64) -> Option<Configuration> {
        let changes = self.changes.iter().take_while(|(at, _)| *at <= index);
        changes.map(|(_, change)| *change).try_fold(start.clone(), |now, change| now.after(change))
    }

    /// The index of the second last change.
    pub fn change_before_last(&self) -> Option<u64> {
        self.changes.iter().rev().nth(1).map(|(index, _)| *index)
    }

    /// The configuration change at entry `index`, if there is one.
    pub fn change_at(&self, index: u64) -> Option<ConfigurationChange> {
        let place = self.changes.binary_search_by_key(&index, |(at, _)| *at).ok()?;
        Some(self.changes[place].1)
    }

    /// The configuration changes that are not applied yet.
    pub fn changes_under_way(&self) -> impl Iterator<Item = ConfigurationChange> + '_ {
        let under_way = self.changes.iter().rev().take_while(|(index, _)| *index > self.applied);
        under_way.map(|(_, change)| *change)
    }

    /// The indexes of those changes.
    pub fn indexes_of_changes_under_way(&self) -> impl Iterator<Item = u64> + '_ {
        self.changes.iter().rev().map(|(index, _)| *index).take_while(|index| *index > self.applied)
    }

    /// Whether a configuration change is not applied yet.
    pub fn is_changing(&self) -> bool {
        self.changes.last().is_some_and(|(index, _)| *index > self.applied)
    }

    pub fn set_bytes_max(&mut self, bytes_max: usize) {
        self.bytes_max = bytes_max;
    }

    /// Releases applied entries from memory, oldest first, until the rest is within the limit.
    pub fn release(&mut self, applied: u64) {
        self.applied = self.applied.max(applied);
        while self.window_bytes > self.bytes_max && self.window_first <= self.applied {
            let slot = self.window.pop_front().expect("window_first <= applied <= last");
            self.window_bytes -= slot.bytes();
            self.window_seqno = slot.next_seqno();
            self.window_first += 1;
        }
    }

    /// Entries `low .. high` from memory: as many as fit into `bytes_max`, but at least one. `None` if entry `low` is
    /// not in memory.
    ///
    /// A follower that does not know the leader accepts no append without a block. So unsigned entries at the end of a segment
    /// continue in the next one, which this requests if necessary.
    pub fn read(&self, low: u64, high: u64, bytes_max: u64) -> Option<Vec<Entry>> {
        let mut entries = self.read_adjacent(low, high, bytes_max)?;
        while let Some(next) = entries.last().map(|last| last.index + 1)
            && next < high.min(self.last() + 1)
            && entries.iter().all(|entry| kind(entry) != EntryKind::Block)
        {
            let Some(following) = self.read_adjacent(next, high, bytes_max) else {
                self.request_records(next, high);
                break;
            };
            entries.extend(following);
        }
        Some(entries)
    }

    /// Like [`Self::read`], but only from the window or from one segment.
    fn read_adjacent(&self, low: u64, high: u64, bytes_max: u64) -> Option<Vec<Entry>> {
        if low >= self.window_first {
            let place = usize::try_from(low - self.window_first).ok()?;
            let count = usize::try_from(high.saturating_sub(low)).ok()?;
            return Some(fitting(self.window.range(place..).take(count).map(|slot| &slot.entry), bytes_max));
        }
        let segment = self.segments.iter().find(|segment| covers(segment, low))?;
        let entries = segment.iter().skip_while(|entry| entry.index < low).take_while(|entry| entry.index < high);
        Some(fitting(entries, bytes_max))
    }

    /// Requests entries `low .. high` from the ledger.
    pub fn request_records(&self, low: u64, high: u64) {
        if !self.reading.contains(&low) {
            let to = (high - 1).min(low + FETCH_ENTRIES_MAX - 1).min(self.window_first - 1);
            self.wanted.borrow_mut().insert((low, to));
        }
    }

    /// Returns the new requests, which are now in progress.
    pub fn take_requested(&mut self) -> Vec<(u64, u64)> {
        std::mem::take(self.wanted.get_mut()).into_iter().filter(|(low, _)| self.reading.insert(*low)).collect()
    }

    /// Whether entry `low` is in memory.
    pub fn holds(&self, low: u64) -> bool {
        low <= self.last() && (low >= self.window_first || self.segments.iter().any(|segment| covers(segment, low)))
    }

    /// Adds records from the ledger. No records means that the read failed; the engine will repeat its request.
    pub fn fetched(&mut self, from: u64, records: &[LogRecord]) -> Result<(), RecordsRefused> {
        if !self.reading.remove(&from) {
            return Err(RecordsRefused::NotAskedFor { from: LogIndex(from) });
        }
        for (expected, record) in (from..).zip(records) {
            let ours = record.index.0 == expected && self.view(expected) == Some(record.view.0);
            let sound = match record.kind {
                EntryKind::Block => true,
                EntryKind::Engine => record.payload.is_empty(),
                EntryKind::Configuration => ConfigurationChange::from_bytes(&record.payload).is_ok(),
            };
            if !ours || !sound {
                return Err(RecordsRefused::NotOurs { index: record.index, view: record.view });
            }
        }
        if records.is_empty() {
            return Ok(());
        }
        if self.segments.len() == SEGMENTS_MAX {
            self.segments.pop_front();
        }
        self.segments.push_back(records.iter().map(entry_of).collect());
        Ok(())
    }

    /// Drops all records from the ledger after a loss of leadership.
    pub fn forget_fetched(&mut self) {
        self.segments.clear();
        self.wanted.get_mut().clear();
    }
}

/// Converts `record` to the engine's format.
pub(crate) fn entry_of(record: &LogRecord) -> Entry {
    let mut entry = Entry { term: record.view.0, index: record.index.0, ..Entry::default() };
    match record.kind {
        EntryKind::Engine => {}
        EntryKind::Block => {
            entry.data = record.payload.clone();
            entry.context = context(record.first_seqno.0, record.count);
        }
        EntryKind::Configuration => {
            entry.set_entry_type(EntryType::EntryConfChangeV2);
            entry.data = record.payload.clone();
        }
    }
    entry
}

/// Encodes the first seqno and the count of a block for the engine's entry. Engine entries have none.
pub(crate) fn context(first_seqno: u64, count: u32) -> Bytes {
    let mut context = [0; CONTEXT_BYTES];
    context[..8].copy_from_slice(&first_seqno.to_le_bytes());
    context[8..].copy_from_slice(&count.to_le_bytes());
    Bytes::copy_from_slice(&context)
}

/// The first seqno and the count of a block; `None` for an engine entry.
pub(crate) fn facts(entry: &Entry) -> Option<(u64, u32)> {
    let context: [u8; CONTEXT_BYTES] = entry.context.as_ref().try_into().ok()?;
    let (first_seqno, count) = context.split_at(8);
    let first_seqno = u64::from_le_bytes(first_seqno.try_into().expect("split at 8"));
    Some((first_seqno, u32::from_le_bytes(count.try_into().expect("four of twelve bytes are left"))))
}

fn kind(entry: &Entry) -> EntryKind {
    if entry.get_entry_type() == EntryType::EntryConfChangeV2 {
        EntryKind::Configuration
    } else if entry.context.len() == CONTEXT_BYTES {
        EntryKind::Block
    } else {
        EntryKind::Engine
    }
}

/// The change in a configuration entry; `None` for any other entry.
///
/// The engine checks the type of such an entry but never decodes its data.
pub(crate) fn change_of(entry: &Entry) -> Option<ConfigurationChange> {
    let is_change = kind(entry) == EntryKind::Configuration;
    is_change.then(|| ConfigurationChange::from_bytes(&entry.data).expect("the entry was checked when it was appended"))
}

fn covers(segment: &[Entry], index: u64) -> bool {
    matches!((segment.first(), segment.last()), (Some(a), Some(b)) if (a.index..=b.index).contains(&index))
}

/// As many of `entries` as fit into `bytes_max`, but at least one. An unsigned entry is followed by the next one: a
/// follower that does not know the leader accepts it only with the signed block after it.
fn fitting<'a>(entries: impl Iterator<Item = &'a Entry>, bytes_max: u64) -> Vec<Entry> {
    let mut taken: Vec<Entry> = Vec::new();
    let mut bytes = 0;
    for entry in entries {
        bytes += entry_bytes(entry) as u64;
        if bytes > bytes_max && taken.last().is_some_and(|last| kind(last) == EntryKind::Block) {
            break;
        }
        taken.push(entry.clone());
    }
    taken
}

/// The approximate size of an entry in memory.
fn entry_bytes(entry: &Entry) -> usize {
    entry.data.len() + ENTRY_OVERHEAD_BYTES
}

/// The size of a first seqno and a count.
const CONTEXT_BYTES: usize = 12;

/// The size of an entry without its payload: its fields and the allocation header.
const ENTRY_OVERHEAD_BYTES: usize = 200;

/// The most entries per request to the ledger. The reader limits the bytes.
const FETCH_ENTRIES_MAX: u64 = 4_096;

/// The most reads from the ledger in memory: so many followers can lag far behind without evicting each other's
/// entries.
const SEGMENTS_MAX: usize = 4;

#[cfg(test)]
mod tests;
