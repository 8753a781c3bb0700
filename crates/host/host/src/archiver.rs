//! Moves files to the [bucket](crate::bucket) while the local ones exceed their budget. It has a thread of its own, for which no commit waits.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_types::LogIndex;
use synod_types::boundary::SealedFiles;

use crate::bucket::catalog::{Entry, StoredPart};
use crate::bucket::history::{History, PART_BYTES, TieredHistory, object_name, split_number};
use crate::bucket::link::put_checked;
use crate::bucket::{Archive, blocks, chunk_name};
use crate::ledger::LedgerFiles;
use crate::objects::Objects;
use crate::sealed::{Kind, oldest_snapshot};

/// Moves the files of one node.
#[derive(Debug)]
pub struct Archiver {
    archive: Arc<Archive>,
    ledger: LedgerFiles,
    history: TieredHistory,
    /// The bytes of ledger and history that may stay local.
    budget: u64,
    /// Whether a peer could replace a damaged file.
    has_peers: bool,
    checked_at: Option<Instant>,
    local_bytes: u64,
}

/// What operators learn about the archive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ArchiveStatus {
    /// Whether the last use of the bucket has failed.
    pub is_failing: bool,
    /// The failed uses since the node's start.
    pub failure_count: u64,
    /// The size of the ledger and the history in the bucket, in bytes.
    pub archived_bytes: u64,
    /// The same on the node's disk.
    pub local_bytes: u64,
    /// By how many bytes these exceed their budget.
    pub excess_bytes: u64,
}

/// The local files, and those that may move.
#[derive(Default)]
struct Survey {
    local_bytes: u64,
    /// By their first records, oldest first.
    ledger: Vec<LogIndex>,
    ledger_bytes: u64,
    /// By their local numbers, oldest first.
    history: Vec<u64>,
    history_bytes: u64,
}

impl Archiver {
    /// `local_history` are the files that [`Archive::history_with`] gets.
    pub(crate) fn new(
        archive: Arc<Archive>,
        ledger: LedgerFiles,
        local_history: Arc<dyn SealedFiles>,
        budget: u64,
        has_peers: bool,
    ) -> Self {
        let history = TieredHistory { archive: Arc::clone(&archive), local: local_history };
        Self { archive, ledger, history, budget, has_peers, checked_at: None, local_bytes: 0 }
    }

    /// Does the next piece of work, which is at most one upload of a file. Returns how long the caller should pause afterwards.
    pub fn step(&mut self) -> Duration {
        let failures_before = self.archive.link.failure_count();
        match self.try_step() {
            Ok(Step::Idle) => IDLE_PAUSE,
            Ok(step) => {
                self.archive.link.note_success(failures_before);
                if step == Step::Moved { Duration::ZERO } else { IDLE_PAUSE }
            }
            Err(error) => {
                self.archive.link.note_failure(&error);
                RETRY_PAUSE
            }
        }
    }

    /// The condition of the archive after the last step.
    pub fn status(&self) -> ArchiveStatus {
        ArchiveStatus {
            is_failing: self.archive.link.is_failing(),
            failure_count: self.archive.link.failure_count(),
            archived_bytes: self.archive.archived_bytes(),
            local_bytes: self.local_bytes,
            excess_bytes: self.local_bytes.saturating_sub(self.budget),
        }
    }

    fn try_step(&mut self) -> io::Result<Step> {
        self.ledger.prepare_slots()?;
        let survey = self.survey()?;
        self.local_bytes = survey.local_bytes;
        // The thread that fills the gap decides whether its files go to the bucket.
        if self.ledger.gap().is_some() && !self.archive.is_begun() {
            return Ok(Step::Idle);
        }
        // Early, because the files grow while one is uploaded.
        let is_over_budget = survey.local_bytes > self.budget - (self.budget / 2).min(HEADROOM_BYTES_MAX);
        self.history.set_short_of_space(is_over_budget);
        let has_work = is_over_budget && !(survey.ledger.is_empty() && survey.history.is_empty());
        let is_check_due = self.archive.link.is_failing()
            || self.history.next_suspect().is_some()
            || self.checked_at.is_none_or(|checked_at| checked_at.elapsed() >= CHECK_INTERVAL);
        if !has_work && !is_check_due && self.history.state().obsolete.is_empty() {
            return Ok(Step::Idle);
        }

        let objects = Arc::clone(self.archive.link.objects()?);
        self.archive.check_owner()?;
        self.checked_at = Some(Instant::now());
        // An earlier step may have ended after its upload.
        if self.complete_moves(&*objects)? {
            return Ok(Step::Moved);
        }
        match (survey.ledger.first(), survey.history.first()) {
            _ if !has_work => return self.check_suspects(&*objects).map(|()| Step::Checked),
            (Some(oldest), _) if survey.ledger_bytes >= survey.history_bytes => self.upload_ledger(*oldest)?,
            (_, Some(oldest)) => self.upload_history(&*objects, *oldest)?,
            (_, None) => unreachable!("the larger of the two kinds has a file"),
        }
        self.complete_moves(&*objects)?;
        self.check_suspects(&*objects).map(|()| Step::Moved)
    }

    fn survey(&self) -> io::Result<Survey> {
        let mut survey = Survey::default();
        // A start may need the records from the oldest snapshot on.
        let needed_from = oldest_snapshot(&*self.ledger.snapshots);
        let files = self.ledger.sizes().map_err(io::Error::other)?;
        for (first_index, next_index, size) in files {
            survey.local_bytes += size;
            let is_uploaded = self.archive.file_with(first_index).is_some();
            if self.ledger.may_archive(first_index) && next_index <= needed_from && !is_uploaded {
                survey.ledger.push(first_index);
                survey.ledger_bytes += size;
            }
        }
        let mut local = History::list_local(&*self.history.local)?.0;
        local.sort_unstable_by_key(|(number, _)| split_number(*number));
        survey.local_bytes += match self.ledger.slots() {
            Some(slots) => slots.bytes_of(&[Kind::History, Kind::Shared, Kind::Catalog, Kind::Indexes]),
            None => local.iter().map(|(_, size)| size).sum::<u64>() + self.history.state().open_bytes(),
        };
        let state = self.history.state();
        for (local_number, size) in local {
            let (number, part) = split_number(local_number);
            let is_known =
                part.is_none_or(|part| state.files.get(&number).is_some_and(|file| file.parts.contains_key(&part)));
            if state.archivable.contains(&number) && is_known {
                survey.history.push(local_number);
                survey.history_bytes += size;
            }
        }
        Ok(survey)
    }

    fn upload_ledger(&self, first_index: LogIndex) -> io::Result<()> {
        // If the file is damaged, the node repairs it first.
        let closed = self.ledger.read_closed(first_index).map_err(io::Error::other)?;
        self.archive.catalog.add(&Entry::LedgerFile(self.archive.upload(closed)?))?;
        tracing::info!(object = chunk_name(first_index), "archived a file of the ledger");
        Ok(())
    }

    /// Uploads a local part, or the next part of a whole file.
    fn upload_history(&self, objects: &dyn Objects, local_number: u64) -> io::Result<()> {
        let Some(upload) = self.history.next_upload(local_number)? else { return Ok(()) };
        let content = match self.history.local.read(local_number, upload.offset, upload.size as usize) {
            Ok(content) => content.danger_unchecked("it is only copied"),
            Err(_) if !self.history.is_current(&upload) => return Ok(()),
            Err(error) => {
                return Err(io::Error::other(format!("cannot read file {} with history: {error}", upload.number)));
            }
        };
        let stored = StoredPart { size: upload.size, is_last: upload.is_last, checksum: crc32c::crc32c(&content) };
        let name = object_name(upload.number, upload.part, stored.checksum);
        // Unless the catalog gets it.
        self.history.state().obsolete.insert(name.clone());
        put_checked(objects, &name, &blocks::encode(&name, &content))?;
        if self.history.record(&upload, stored)? {
            tracing::info!(object = name, "archived a part of a file with history");
        }
        Ok(())
    }

    /// Copies the catalog, and then removes what that copy makes unnecessary. Returns whether it has removed a local file.
    fn complete_moves(&self, objects: &dyn Objects) -> io::Result<bool> {
        // Before the copy, which must show these removals.
        let obsolete = self.history.obsolete_objects();
        self.archive.copy_catalog()?;
        let mut has_removed = self.history.remove_uploaded()?;
        for (first_index, ..) in self.ledger.sizes().map_err(io::Error::other)? {
            if self.archive.file_with(first_index).is_some() {
                self.ledger.release(first_index);
                has_removed = true;
            }
        }
        for name in obsolete.into_iter().take(DELETIONS_AT_ONCE_MAX) {
            objects.delete(&name).map_err(|error| io::Error::other(format!("cannot delete {name}: {error}")))?;
            self.history.state().obsolete.remove(&name);
        }
        Ok(has_removed)
    }

    /// Reads the parts again that have failed. The bucket has just returned its owner, so a part that fails again is damaged.
    fn check_suspects(&self, objects: &dyn Objects) -> io::Result<()> {
        if let Some((suspect, name, size)) = self.history.next_suspect() {
            let is_intact = match objects.get(&name, 0..blocks::object_size(PART_BYTES) + 1) {
                Ok(object) => blocks::decode(&name, 0, &object).is_some_and(|content| content.len() == size as usize),
                Err(error) if error.kind() == ErrorKind::NotFound => false,
                // This check is postponed, so that one object that cannot be read does not block those of all others.
                Err(error) => {
                    self.history.note_check(suspect, false, false);
                    return Err(error);
                }
            };
            // Without peers, a missing file would make the node apply its whole ledger at the next start.
            self.history.note_check(suspect, is_intact, self.has_peers);
        }
        match self.history.damaged_object() {
            None => Ok(()),
            Some(name) => {
                Err(io::Error::other(format!("{name} is damaged or missing; the node fetches its file from a peer")))
            }
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    /// The bucket was not used.
    Idle,
    Checked,
    /// More may be left to move.
    Moved,
}

/// The pause of the archiver while the local files are within their budget.
const IDLE_PAUSE: Duration = Duration::from_millis(500);

/// The pause of the archiver after a failure.
const RETRY_PAUSE: Duration = Duration::from_secs(3);

/// How often an idle archiver asks the bucket, so that operators learn of a failure before a client does.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// The archiver begins at half of the budget, but at most this many bytes below it: some seconds of the fastest ledger.
const HEADROOM_BYTES_MAX: u64 = 256 << 20;

/// The objects that the archiver deletes between two uploads. A merge makes thousands obsolete at once, and must not hold uploads up.
const DELETIONS_AT_ONCE_MAX: usize = 64;
