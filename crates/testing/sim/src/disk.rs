//! A node's disk and the host's disk thread, modelled in the detail that matters for crashes.
//!
//! The thread works in the same steps as the real one: it replaces the vote, truncates records, begins files, writes
//! records, and syncs them together. A crash may come before any step. [`crate::medium`] decides what it leaves.
//! Opening the disk syncs everything that is read, as the real host must do, because the node relies on it.
//!
//! The files contain the real bytes of [`synod_types::chunk`], and the real scan reads them.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use synod_node::Event;
use synod_types::boundary::{Append, EntryKind, LedgerRange, LogRecord, Ticket};
use synod_types::chunk::{Damage, FileHeader, RECORD_OVERHEAD, Scan, Tail, append_record, file_name};
use synod_types::{Digest, LogIndex, Seqno, Untrusted, View};

mod reads;

use crate::history::Files;
use crate::medium::{Image, Medium};
use crate::prng::Prng;
use crate::sabotage::Sabotage;
use crate::swarm::DiskFaults;

/// A disk and its thread.
#[derive(Debug)]
pub struct Disk {
    network: Digest,
    /// Its faults.
    pub faults: DiskFaults,
    prng: Prng,
    medium: Medium,
    /// The synced records, from index 1 on.
    durable: Vec<Filed>,
    /// The records written since the last sync.
    written: Vec<Filed>,
    /// The records that were synced before a rollback.
    lost: Vec<Filed>,
    /// The entry and the parts of the last snapshots, newest first.
    snapshots: VecDeque<(LogIndex, Vec<Bytes>)>,
    /// The older entries of the state.
    pub history: Arc<Files>,
    /// Breaks the contract of the disk or its thread.
    pub sabotage: Option<Sabotage>,
    jobs: VecDeque<Job>,
    steps: VecDeque<Step>,
    has_just_cut: bool,
}

/// The number of snapshots that a disk keeps.
pub const SNAPSHOTS_KEPT: usize = 2;

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The process crashes; the machine keeps running.
    Process,
    /// The process crashes in the middle of a write.
    ProcessMidWrite,
    /// The machine loses power.
    Power,
    /// The machine loses power, and this many unsynced bytes are kept.
    PowerKeeping(usize),
}

/// A disk that hangs.
#[derive(Debug, Default)]
pub struct Stall {
    /// The incarnation of the process whose disk thread is stuck in a step.
    pub stuck: Option<u64>,
}

/// A job for the disk thread.
#[derive(Debug)]
pub enum Job {
    /// Write records and the vote.
    Append(Append),
    /// Read records.
    Read(Ticket, LedgerRange),
}

#[derive(Clone, Debug)]
struct Filed {
    record: LogRecord,
    file: LogIndex,
    offset: usize,
}

#[derive(Debug)]
enum Step {
    Vote(Bytes),
    Truncate(LogIndex),
    Begin(LogIndex),
    /// Sync the directory or the truncated file.
    Settle,
    Write(LogRecord),
    Sync,
    Tell(Ticket),
    Read(Ticket, LedgerRange),
}

impl Disk {
    /// A disk with only the genesis block.
    pub fn new(network: Digest, genesis: &LogRecord, faults: DiskFaults, prng: Prng) -> Self {
        let mut disk = Self {
            network,
            faults,
            prng,
            medium: Medium::default(),
            durable: Vec::new(),
            written: Vec::new(),
            lost: Vec::new(),
            snapshots: VecDeque::new(),
            history: Arc::default(),
            sabotage: None,
            jobs: VecDeque::new(),
            steps: VecDeque::new(),
            has_just_cut: false,
        };
        disk.begin(genesis.index);
        disk.write(genesis.clone());
        disk.sync();
        disk
    }

    /// Queues a job. Returns true if the thread was idle: then schedule its next step.
    pub fn submit(&mut self, job: Job) -> bool {
        let was_idle = self.jobs.is_empty() && self.steps.is_empty();
        self.jobs.push_back(job);
        was_idle
    }

    /// How long the next step takes; `None` if there is none.
    pub fn next_step_takes(&mut self) -> Option<u64> {
        if self.steps.is_empty() {
            self.form_group();
        }
        let faults = self.faults;
        Some(match self.steps.front()? {
            Step::Tell(_) => 0,
            Step::Vote(_) | Step::Truncate(_) | Step::Begin(_) | Step::Write(_) => faults.write.draw(&mut self.prng),
            Step::Read(..) => 4 * faults.write.draw(&mut self.prng),
            Step::Settle | Step::Sync if self.prng.chance(faults.slow_ppm) => faults.slow.draw(&mut self.prng),
            Step::Settle | Step::Sync => faults.sync.draw(&mut self.prng),
        })
    }

    /// Groups all queued appends up to the next read, to share one sync.
    fn form_group(&mut self) {
        let mut group = Vec::new();
        while let Some(Job::Append(append)) = self.jobs.pop_front_if(|job| matches!(job, Job::Append(_))) {
            group.push(append);
        }
        let Some(last) = group.last().map(|append| append.ticket) else {
            if let Some(Job::Read(ticket, range)) = self.jobs.pop_front() {
                self.steps.push_back(Step::Read(ticket, range));
            }
            return;
        };
        let vote = group.iter().rev().find_map(|append| append.vote.clone()).map(Step::Vote);
        let (late, vote) = match self.sabotage {
            Some(Sabotage::WritesVotesLate) => (vote, None),
            Some(Sabotage::ForgetsVotes) => (None, None),
            _ => (None, vote),
        };
        self.steps.extend(vote);
        let writes = group.iter().any(|append| !append.records.is_empty());
        for append in group {
            self.steps.extend(append.truncate_from.map(Step::Truncate));
            self.steps.extend(append.records.into_iter().map(Step::Write));
        }
        let early = self.sabotage == Some(Sabotage::ConfirmsBeforeSync);
        self.steps.extend(early.then_some(Step::Tell(last)));
        self.steps.extend(writes.then_some(Step::Sync));
        self.steps.extend((!early).then_some(Step::Tell(last)));
        self.steps.extend(late);
    }

    /// Whether the node crashes before the next step.
    pub fn draws_crash(&mut self) -> bool {
        // Truncations are rare, and a crash right after one is the most interesting.
        let weight = if self.has_just_cut { 100 } else { 1 };
        self.prng.chance(self.faults.crash_ppm * weight)
    }

    /// Whether the next step is a read.
    pub fn is_reading(&self) -> bool {
        matches!(self.steps.front(), Some(Step::Read(..)))
    }

    /// The name of the next step.
    pub fn next_step_name(&self) -> &'static str {
        match self.steps.front() {
            Some(Step::Vote(_)) => "disk replaces the vote",
            Some(Step::Truncate(_)) => "disk cuts records off",
            Some(Step::Begin(_)) => "disk begins a file",
            Some(Step::Settle) => "disk syncs that",
            Some(Step::Write(_)) => "disk writes",
            Some(Step::Sync) => "disk syncs",
            Some(Step::Tell(_)) => "disk tells",
            Some(Step::Read(..)) => "disk reads",
            None => "disk rests",
        }
    }

    /// Performs the next step. Returns the event for the node, if there is one.
    pub fn step(&mut self) -> Option<Event> {
        let settles_cut = self.has_just_cut && matches!(self.steps.front(), Some(Step::Settle));
        self.has_just_cut = settles_cut || matches!(self.steps.front(), Some(Step::Truncate(_)));
        match self.steps.pop_front()? {
            Step::Vote(vote) => {
                self.medium.replace_vote(vote);
                self.steps.push_front(Step::Settle);
            }
            Step::Truncate(from) => {
                self.truncate(from);
                self.steps.push_front(Step::Settle);
            }
            Step::Begin(first) => {
                self.begin(first);
                self.steps.push_front(Step::Settle);
            }
            Step::Settle | Step::Sync => self.sync(),
            Step::Write(record) if self.is_full() => {
                self.steps.push_front(Step::Write(record.clone()));
                self.steps.push_front(Step::Begin(record.index));
            }
            Step::Write(record) => self.write(record),
            Step::Tell(ticket) => return Some(Event::Persisted(ticket)),
            Step::Read(ticket, range) => {
                let records = self.read(range).map(|records| records.into_iter().map(Untrusted::new).collect());
                return Some(Event::LedgerRead { ticket, records });
            }
        }
        None
    }

    fn is_full(&self) -> bool {
        self.medium.last_file().is_none() || self.medium.last_file_size() >= self.faults.chunk_bytes_max
    }

    fn begin(&mut self, first_index: LogIndex) {
        self.sync();
        let header = FileHeader { network: self.network, first_index };
        self.medium.begin(first_index, &header.to_bytes());
    }

    fn write(&mut self, record: LogRecord) {
        assert_eq!(record.index, self.end().next(), "records are filed in order");
        let file = self.medium.last_file().expect("a file was begun");
        let filed = Filed { file, offset: self.medium.last_file_size(), record };
        append_record(&filed.record, self.medium.end());
        self.written.push(filed);
    }

    fn sync(&mut self) {
        self.medium.sync();
        self.durable.append(&mut self.written);
    }

    fn truncate(&mut self, from: LogIndex) {
        self.durable.append(&mut self.written);
        let keep = usize::try_from(from.0 - 1).expect("logs of the simulation are short");
        let Some(first_cut) = self.durable.get(keep).cloned() else { return self.medium.sync() };
        self.durable.truncate(keep);
        self.medium.cut(first_cut.file, first_cut.offset);
        // Removes a file without records too, unless it is the first.
        if self.durable.last().is_some_and(|last| last.file != first_cut.file) {
            self.medium.drop_last_file();
        }
    }

    /// Whether the last step truncated records.
    pub const fn has_just_cut(&self) -> bool {
        self.has_just_cut
    }

    /// The number of unsynced bytes.
    pub const fn unsynced(&self) -> usize {
        self.medium.unsynced()
    }

    /// Ends the process and drops all queued jobs.
    ///
    /// # Panics
    /// If more bytes are to be kept than were written.
    pub fn end_with(&mut self, ending: Ending) {
        self.jobs.clear();
        self.steps.clear();
        self.has_just_cut = false;
        self.written.clear();
        match ending {
            Ending::Process => {}
            Ending::ProcessMidWrite => self.medium.lose_process(&mut self.prng),
            Ending::Power => self.medium.lose_power(&mut self.prng),
            Ending::PowerKeeping(kept) => self.medium.lose_power_keeping(kept, &mut self.prng),
        }
        if matches!(ending, Ending::Power | Ending::PowerKeeping(_)) {
            self.history.lose_power(&mut self.prng);
        }
    }

    /// Opens the disk like a starting host: truncates an incomplete write at the end and syncs the rest, because the
    /// node will rely on it. Returns whether there was an incomplete write.
    ///
    /// # Errors
    /// If the files are damaged anywhere else.
    pub fn open(&mut self) -> Result<bool, Damage> {
        let mut found = Vec::new();
        let mut torn = None;
        for (first, bytes) in self.medium.files() {
            let mut scan = Scan::new(bytes)?;
            for placed in &mut scan {
                let placed = placed?;
                found.push(Filed { record: placed.record, file: first, offset: placed.offset });
            }
            if let Tail::Torn { offset } = scan.tail() {
                torn = Some((first, offset));
            }
        }
        if let Some((file, offset)) = torn {
            assert_eq!(self.medium.last_file(), Some(file), "only the last is torn");
            self.medium.cut(file, offset);
        }
        let kept = found.len() >= self.durable.len()
            && self.durable.iter().zip(&found).all(|(before, now)| before.record == now.record);
        assert!(kept, "a crash leaves all that was synced");
        if self.sabotage == Some(Sabotage::SkipsSyncAtStart) {
            self.written = found.split_off(self.count_synced(&found));
            self.durable = found;
        } else {
            self.medium.sync();
            self.durable = found;
        }
        Ok(torn.is_some())
    }

    /// How many of these records are synced.
    fn count_synced(&self, found: &[Filed]) -> usize {
        let end = |filed: &Filed| filed.offset + RECORD_OVERHEAD + filed.record.payload.len();
        let (last, synced) = (self.medium.last_file(), self.medium.synced_size());
        found.partition_point(|filed| Some(filed.file) != last || end(filed) <= synced)
    }

    /// A copy of everything that would survive a crash now.
    pub fn image(&self) -> Image {
        self.medium.image()
    }

    /// Whether records were synced since `image` was taken.
    pub fn went_on_since(&self, image: &Image) -> bool {
        self.medium.differs_from(image)
    }

    /// Rolls the disk back to an earlier image. The node must be off.
    pub fn put_back(&mut self, image: Image) {
        assert!(self.jobs.is_empty() && self.steps.is_empty(), "disks are exchanged while the node is down");
        self.medium.put_back(image);
        self.lost = std::mem::take(&mut self.durable);
        // They are newer, and would reveal the rollback at the start.
        self.snapshots.clear();
        self.written.clear();
    }

    /// Adds an engine entry to the log, like a malicious host. The node must be off.
    pub fn forge_engine_entry(&mut self, view: View) {
        self.open().expect("a crash leaves a readable disk");
        let last = self.durable.last().expect("a disk holds the genesis block").record.clone();
        self.write(LogRecord {
            index: last.index.next(),
            view,
            kind: EntryKind::Engine,
            first_seqno: Seqno(last.first_seqno.0 + u64::from(last.count)),
            count: 0,
            payload: Bytes::new(),
        });
        self.sync();
    }

    /// Ends all faults of the disk.
    pub fn heal(&mut self) {
        self.faults = DiskFaults { chunk_bytes_max: self.faults.chunk_bytes_max, ..DiskFaults::none() };
    }

    /// Stores a complete snapshot, and removes old ones.
    pub fn store_snapshot(&mut self, index: LogIndex, parts: Vec<Bytes>) {
        self.snapshots.push_front((index, parts));
        self.snapshots.truncate(SNAPSHOTS_KEPT);
    }

    /// Keeps only the snapshots of these entries.
    pub fn retain_snapshots(&mut self, is_kept: impl Fn(LogIndex) -> bool) {
        self.snapshots.retain(|(index, _)| is_kept(*index));
    }

    /// Removes the snapshots of the entry `from` and of later ones.
    pub fn remove_snapshots(&mut self, from: LogIndex) {
        self.snapshots.retain(|(index, _)| *index < from);
    }

    /// Removes the newest snapshot, if there is one.
    pub fn remove_newest_snapshot(&mut self) {
        self.snapshots.pop_front();
    }

    /// The snapshot after this entry, if the disk still has it.
    pub fn snapshot(&self, index: LogIndex) -> Option<&[Bytes]> {
        self.snapshots.iter().find(|(after, _)| *after == index).map(|(_, parts)| &parts[..])
    }

    /// The snapshots, newest first.
    pub fn snapshots(&self) -> impl Iterator<Item = &[Bytes]> {
        self.snapshots.iter().map(|(_, parts)| &parts[..])
    }

    /// The vote record.
    pub fn vote(&self) -> Option<Bytes> {
        self.medium.vote().cloned()
    }

    /// The records that a starting process reads.
    pub fn readable(&self) -> impl Iterator<Item = &LogRecord> {
        self.durable.iter().chain(&self.written).map(|filed| &filed.record)
    }

    /// The records that survive a power loss.
    pub fn durable(&self) -> impl Iterator<Item = &LogRecord> {
        self.durable.iter().map(|filed| &filed.record)
    }

    /// The synced record at `index`.
    pub fn durable_at(&self, index: LogIndex) -> Option<&LogRecord> {
        let place = usize::try_from(index.0.checked_sub(1)?).ok()?;
        self.durable.get(place).map(|filed| &filed.record)
    }

    /// Whether the entry at `index` of `view` is synced, or was before a rollback.
    pub fn has_held(&self, index: LogIndex, view: View) -> bool {
        [&self.durable, &self.lost].into_iter().any(|records| {
            let place = usize::try_from(index.0.saturating_sub(1)).unwrap_or(usize::MAX);
            records.get(place).is_some_and(|filed| filed.record.view == view)
        })
    }

    /// The files with their names, in order.
    pub fn files(&self) -> impl Iterator<Item = (String, Bytes)> {
        self.medium.files().map(|(first, bytes)| (file_name(first), bytes))
    }

    fn end(&self) -> LogIndex {
        LogIndex((self.durable.len() + self.written.len()) as u64)
    }
}
