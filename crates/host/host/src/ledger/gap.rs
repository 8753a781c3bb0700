//! The records that a node has skipped, because it has copied a snapshot: all before it, or those since the node was last running.
//!
//! ```text
//! ledger_<start>.chunk   the node's last file before the copy. That of a new node has only the genesis block
//! ledger_<end>.chunk     the first file that the snapshot needs, and later ones
//! gap                    `end` in decimal digits. A new node has no such mark, because its first file shows the gap
//! older.new/             empty. An earlier release has left an unchecked copy, so a start removes it
//! older/                 a ledger of its own, which grows from `start` up to `end`
//! older.done/            that ledger is complete, and its files are moving into the gap
//! ```
//! The directory has one of the last three names at a time. A raw device has [slots](super::older_slots) instead, and a node with a
//! bucket has [objects](super::older_objects).
//!
//! The fetched files replace the one at `start`, whose last records may never have been committed. Until then, the ledger serves only
//! the genesis block and the records from `end` on.
//!
//! If the network has [deleted](super::deleted) the first missing records, the node stores their outline instead. That deletes its own file at
//! `start` too, so the rest of the gap follows no file.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use synod_types::boundary::{Append, LedgerRange, LogRecord};
use synod_types::chunk::{Scan, Tail};
use synod_types::{Digest, LogIndex, Seqno};

use super::chunk_file::ChunkFile;
use super::older_objects::OlderObjects;
use super::older_slots::{OlderSlots, records_in};
use super::open::chunk_paths;
use super::slots::Slots;
use super::{Ledger, LedgerError, RecordReader, Storage, doing, file_system_space, index_file};
use crate::bucket::Archive;
use crate::disk_space::has_room;
use crate::sync::{self, Fsync};
use crate::vote;

/// The missing records of a ledger.
#[derive(Clone, Debug)]
pub struct Gap {
    directory: PathBuf,
    network: Digest,
    fsync: Fsync,
    start: LogIndex,
    end: LogIndex,
    /// `None` in a directory.
    slots: Option<Arc<Slots>>,
    archive: Arc<Archive>,
    /// The local files from `start` to `end`, once they are in place.
    files: Arc<OnceLock<Vec<Arc<ChunkFile>>>>,
}

/// Collects the records of a gap, beside the node's own writes.
#[derive(Debug)]
pub struct GapWriter {
    gap: Gap,
    older: Older,
    reserve_mib: Option<u64>,
}

#[derive(Debug)]
enum Older {
    Directory(Box<Ledger>),
    Device(OlderSlots),
    Bucket(OlderObjects),
}

impl Gap {
    /// The first record of the file before the gap, or the first one after the deleted part. It is a committed block.
    pub fn start(&self) -> LogIndex {
        self.archive.kept_outline.end().map_or(self.start, |end| end.max(self.start))
    }

    /// Whether the node has the record at the [start](Self::start). Otherwise, the gap follows the deleted part.
    pub fn follows_file(&self) -> bool {
        self.start() == self.start
    }

    /// The first record that the node lacks.
    pub fn first_missing(&self) -> LogIndex {
        if self.follows_file() { self.start.next() } else { self.start() }
    }

    /// The unverified outline of the deleted part, after the genesis block.
    ///
    /// # Errors
    /// If it is unreadable.
    pub fn kept_outline(&self) -> io::Result<Vec<LogRecord>> {
        Ok(self.archive.kept_outline.read()?.map(|(blocks, _)| blocks).unwrap_or_default())
    }

    /// Deletes all records before the block `end`, and keeps the `blocks` of their outline. No writer of this gap may exist.
    ///
    /// # Errors
    /// If the disk fails.
    ///
    /// # Panics
    /// Unless `end` is within the gap, or is its end.
    pub fn delete_before(&self, end: LogIndex, blocks: &[LogRecord]) -> Result<(), LedgerError> {
        assert!(self.first_missing() < end && end <= self.end, "the deleted part ends within the gap");
        // The first file will no longer show the gap of a new node.
        let is_marked = self.slots.as_ref().map_or_else(|| marked_end(&self.directory), |slots| slots.marked_gap_end());
        if is_marked != Some(self.end) {
            write_mark(&self.directory, self.slots.as_deref(), self.fsync, self.end)?;
        }
        self.archive.delete_before(end, blocks).map_err(doing("store the outline in", &self.directory))
    }

    /// The first record after the gap.
    pub const fn end(&self) -> LogIndex {
        self.end
    }

    /// Like [`Self::writer`], but the records go to the node's bucket if it has one. Those that have arrived on its disk are dropped.
    ///
    /// # Errors
    /// If the bucket is not usable, or the directory is not writable.
    pub fn writer_to_bucket(&self, reserve_mib: Option<u64>) -> Result<GapWriter, LedgerError> {
        if !self.archive.has_bucket() {
            return self.writer(reserve_mib);
        }
        match &self.slots {
            Some(slots) => slots.remove_all_older().map_err(doing("write to", &self.directory))?,
            // Its files have begun to move into the gap.
            None if self.directory.join(COMPLETE).is_dir() => return self.writer(reserve_mib),
            None => {
                for (_, path) in chunk_paths(&self.directory.join(OLDER))?.into_iter().rev() {
                    fs::remove_file(&path).map_err(doing("remove", &path))?;
                }
            }
        }
        self.writer_of_objects()
    }

    fn writer_of_objects(&self) -> Result<GapWriter, LedgerError> {
        let older = OlderObjects::open(Arc::clone(&self.archive), self.network, self.first_missing()..self.end)?;
        Ok(GapWriter { gap: self.clone(), older: Older::Bucket(older), reserve_mib: None })
    }

    /// Continues with the records that have arrived before. They leave twice `reserve_mib` free. Once a node has used a bucket, they go there.
    ///
    /// # Errors
    /// If the directory is not writable, or these records are unreadable. They stay, because the cause may pass.
    pub fn writer(&self, reserve_mib: Option<u64>) -> Result<GapWriter, LedgerError> {
        if self.archive.is_begun() {
            return self.writer_of_objects();
        }
        if let Some(slots) = &self.slots {
            let older = OlderSlots::open(Arc::clone(slots), self.network, self.start()..self.end, reserve_mib)?;
            return Ok(GapWriter { gap: self.clone(), older: Older::Device(older), reserve_mib });
        }
        let (path, complete) = (self.directory.join(OLDER), self.directory.join(COMPLETE));
        if complete.is_dir() {
            return Err(doing("continue with", &complete)(io::Error::other(
                "the next start of the node moves these files",
            )));
        }
        if path.is_dir() && chunk_paths(&path)?.first().is_some_and(|(first_index, _)| *first_index != self.start()) {
            // These records were deleted meanwhile.
            fs::remove_dir_all(&path).map_err(doing("remove", &path))?;
        }
        let open = || Ledger::open(&path, self.network, self.fsync);
        let older = open().or_else(|error| match error {
            LedgerError::DirectoryInUse { .. } | LedgerError::SyncFailed { .. } | LedgerError::Io { .. } => Err(error),
            // Other nodes have these records.
            _ => {
                tracing::warn!(%error, "discarding older records that are damaged");
                fs::remove_dir_all(&path).map_err(doing("remove", &path))?;
                open()
            }
        })?;
        Ok(GapWriter { gap: self.clone(), older: Older::Directory(Box::new(older)), reserve_mib })
    }

    /// Gives up the records that keep a [writer](Self::writer) from opening: on a device the unreadable files, and in a directory all.
    ///
    /// # Errors
    /// If the disk is not writable.
    pub fn discard_unreadable(&self) -> Result<(), LedgerError> {
        let Some(slots) = &self.slots else {
            let path = self.directory.join(OLDER);
            return if path.exists() { fs::remove_dir_all(&path).map_err(doing("remove", &path)) } else { Ok(()) };
        };
        for (_, place) in slots.older_chunks() {
            if records_in(&place).is_err() {
                slots.remove_older(&place).map_err(doing("write to", &self.directory))?;
            }
        }
        Ok(())
    }
}

impl GapWriter {
    /// Reads the records that have arrived before this writer.
    pub fn reader(&self) -> RecordReader {
        match &self.older {
            Older::Directory(older) => older.reader(),
            Older::Device(older) => older.reader(),
            Older::Bucket(older) => older.reader(),
        }
    }

    /// Whether the records are in a bucket, whose reads may fail for a while.
    pub const fn is_in_bucket(&self) -> bool {
        matches!(self.older, Older::Bucket(_))
    }

    /// Adds records. The first one of all is that at [`Gap::start`].
    ///
    /// # Errors
    /// If the disk fails or is almost full. This writer must not be used again.
    pub fn write(&mut self, append: &Append) -> Result<(), LedgerError> {
        let older = match &mut self.older {
            Older::Directory(older) => older,
            Older::Device(older) => return older.write(append),
            Older::Bucket(older) => return older.write(append),
        };
        // First, because the replaced records may have filled the disk.
        if append.truncate_from.zip(older.next_index()).is_some_and(|(from, next)| from < next) {
            older.write_behind(&Append { truncate_from: append.truncate_from, ..Append::default() })?;
        }
        check_room(&older.directory, self.reserve_mib)?;
        older.write_behind(append)?;
        older.limit_indexes(0);
        Ok(())
    }

    /// Closes the gap. A running node reads the records a moment later.
    ///
    /// # Errors
    /// If records are missing, or the disk fails.
    pub fn finish(self) -> Result<(), LedgerError> {
        let files = match self.older {
            Older::Directory(older) => Self::move_into_gap(&self.gap, *older)?,
            Older::Device(older) => older.finish()?,
            Older::Bucket(older) => return older.finish(),
        };
        // A second writer would have found no records to continue.
        let _ = self.gap.files.set(files);
        Ok(())
    }

    /// Limits the size of the files in a bucket.
    #[cfg(test)]
    pub const fn set_file_bytes_max(&mut self, bytes_max: usize) {
        if let Older::Bucket(older) = &mut self.older {
            older.file_bytes_max = bytes_max;
        }
    }

    fn move_into_gap(gap: &Gap, mut older: Ledger) -> Result<Vec<Arc<ChunkFile>>, LedgerError> {
        if older.next_index() != Some(gap.end) {
            return Err(LedgerError::RecordOutOfOrder { expected: older.next_index(), found: gap.end });
        }
        older.sync()?;
        older.files.last().into_iter().for_each(|last| last.store_index());
        let mut files = std::mem::take(&mut older.files);
        drop(older);
        rename(&gap.directory, OLDER, COMPLETE, gap.fsync)?;
        move_complete(&gap.directory, gap.fsync)?;
        for file in files.iter_mut().map(Arc::make_mut) {
            file.place.path = gap.directory.join(file.place.path.file_name().unwrap_or_default());
        }
        Ok(files)
    }
}

impl Ledger {
    /// The records that the ledger lacks.
    pub fn gap(&self) -> Option<&Gap> {
        self.gap.as_ref()
    }

    /// The slots of a device.
    pub(super) fn slots(&self) -> Option<Arc<Slots>> {
        match &self.storage {
            Storage::Directory { .. } => None,
            Storage::Device(device) => Some(device.slots()),
        }
    }

    /// Stores that a gap will end at `end`. The mark counts only once a file begins there.
    pub(super) fn mark_gap(&self, end: LogIndex) -> Result<(), LedgerError> {
        write_mark(&self.directory, self.slots().as_deref(), self.fsync, end)
    }

    /// Removes that mark, if there is one.
    pub(super) fn unmark_gap(&self) -> Result<(), LedgerError> {
        match self.slots() {
            Some(slots) => slots.unmark_gap().map_err(doing("write to", &self.directory)),
            None => remove_mark(&self.directory, self.fsync),
        }
    }

    /// Continues the ledger at `end`.
    pub(super) fn begin_gap(&mut self, end: LogIndex) -> Result<(), LedgerError> {
        if self.slots().is_none() {
            let older = self.directory.join(OLDER);
            fs::create_dir_all(&older).map_err(doing("make", &older))?;
        }
        self.begin_file(end)?;
        self.note_gap(end);
        Ok(())
    }

    /// Forgets the gap, once the records after it are removed, or the bucket has those in it.
    pub(super) fn abandon_gap(&mut self) -> Result<(), LedgerError> {
        let Some(gap) = self.gap.take() else { return Ok(()) };
        if let Some(slots) = gap.slots {
            slots.close_gap();
            return Ok(());
        }
        let older = self.directory.join(OLDER);
        fs::remove_dir_all(&older).map_err(doing("remove", &older))
    }

    /// The ledger must have its files up to `end`.
    pub(super) fn note_gap(&mut self, end: LogIndex) {
        let before = self.files.iter().rfind(|file| file.first_index < end);
        let start = before.expect("a gap follows a file").first_index;
        let slots = self.slots();
        slots.iter().for_each(|slots| slots.open_gap(start));
        let Self { directory, network, fsync, .. } = self;
        self.gap = Some(Gap {
            directory: directory.clone(),
            network: *network,
            fsync: *fsync,
            start,
            end,
            slots,
            archive: Arc::clone(&self.archive),
            files: Arc::default(),
        });
    }

    /// Adopts the files of the gap, if they are in place. First, it drops the files that were deleted.
    ///
    /// # Errors
    /// If they are in the bucket, and the file before the gap is not writable.
    pub fn close_gap(&mut self) -> Result<(), LedgerError> {
        // Before the deletion is looked up, because the fetched files may follow one.
        let fetched = self.gap.as_ref().and_then(|gap| gap.files.get()).cloned();
        let is_in_bucket = self.gap.as_ref().is_some_and(|gap| self.archive.file_with(gap.first_missing()).is_some());
        self.forget_deleted()?;
        let Some(gap) = &self.gap else { return Ok(()) };
        let start = gap.start();
        let follows_file = gap.follows_file();
        // Also if a crash has come after the catalog's entry.
        if is_in_bucket {
            self.withdraw_files();
            if follows_file {
                self.cut_before_gap(start)?;
            }
            self.unmark_gap()?;
            return self.abandon_gap();
        }
        if let Some(older) = fetched {
            self.withdraw_files();
            let replaced = self.files.partition_point(|file| file.first_index < start);
            self.files.splice(replaced..replaced + usize::from(follows_file), older);
            self.gap = None;
        }
        Ok(())
    }

    /// The last transaction in the gap, if the read begins before its end.
    pub fn in_gap(&self, range: LedgerRange) -> Option<Seqno> {
        let end = self.gap.as_ref()?.end;
        let after = self.files.get(self.files.partition_point(|file| file.first_index < end))?.first_seqno().ok()?;
        let is_in_gap = match range {
            LedgerRange::Indexes { from, .. } => (START..end).contains(&from),
            LedgerRange::Covering(seqno) => Seqno(1) < seqno && seqno < after,
        };
        is_in_gap.then(|| Seqno(after.0.saturating_sub(1)))
    }
}

/// Whether the node with this ledger has still to fetch older records, or to finish its copy.
pub fn has_gap(directory: &Path) -> bool {
    vote::marks_unchecked_copy(directory)
        || [UNCHECKED, OLDER, COMPLETE].iter().any(|name| directory.join(name).is_dir())
}

/// Completes or undoes what a crash has interrupted. Returns the end of the gap, if one remains.
pub(super) fn recover(directory: &Path, fsync: Fsync, archive: &Archive) -> Result<Option<LogIndex>, LedgerError> {
    if directory.join(COMPLETE).is_dir() {
        move_complete(directory, fsync)?;
    }
    let (unchecked, marked_end) = (directory.join(UNCHECKED), marked_end(directory));
    let mut paths = chunk_paths(directory)?;
    // The node has promised nothing about these files. They are removed unread, because a crash may have left any subset of them.
    if let Some(first) = first_unchecked(directory) {
        while let Some((_, path)) = paths.pop_if(|(first_index, _)| *first_index >= first) {
            let _ = fs::remove_file(path.with_extension(index_file::EXTENSION));
            fs::remove_file(&path).map_err(doing("remove", &path))?;
        }
    }
    if unchecked.is_dir() {
        vote::remove(directory)?;
        sync::directory(directory, fsync)?;
        fs::remove_dir(&unchecked).map_err(doing("remove", &unchecked))?;
        return sync::directory(directory, fsync).map(|()| None);
    }
    // The files decide, because an operator may have copied only these, or those of the gap.
    let older = directory.join(OLDER);
    if let Some(end) = marked_end.filter(|end| paths.iter().skip(1).any(|(first_index, _)| first_index == end)) {
        return fs::create_dir_all(&older).map_err(doing("make", &older)).map(|()| Some(end));
    }
    match paths[..] {
        [(LogIndex(1), ref first), (end, _), ..] if end > START && archive.may_lack(START) && has_one_record(first) => {
            fs::create_dir_all(&older).map_err(doing("make", &older)).map(|()| Some(end))
        }
        _ if older.is_dir() => fs::remove_dir_all(&older).map_err(doing("remove", &older)).map(|()| None),
        _ => Ok(None),
    }
}

/// The record from which on the files belong to an unchecked copy.
fn first_unchecked(directory: &Path) -> Option<LogIndex> {
    if directory.join(UNCHECKED).is_dir() {
        return Some(START);
    }
    let is_new_node = vote::from_before_copy(&vote::read(directory).ok()??)?.is_empty();
    if is_new_node { Some(START) } else { marked_end(directory) }
}

/// The end of the gap according to its mark.
pub(super) fn marked_end(directory: &Path) -> Option<LogIndex> {
    fs::read_to_string(directory.join(MARK)).ok()?.parse().ok().map(LogIndex)
}

fn write_mark(directory: &Path, slots: Option<&Slots>, fsync: Fsync, end: LogIndex) -> Result<(), LedgerError> {
    if let Some(slots) = slots {
        return slots.mark_gap(end).map_err(doing("write to", directory));
    }
    let path = directory.join(MARK);
    let mut file = File::create(&path).map_err(doing("create", &path))?;
    write!(file, "{}", end.0).map_err(doing("write", &path))?;
    sync::file(&file, &path, fsync)?;
    sync::directory(directory, fsync)
}

fn remove_mark(directory: &Path, fsync: Fsync) -> Result<(), LedgerError> {
    let path = directory.join(MARK);
    if !path.exists() {
        return Ok(());
    }
    // The mark must outlast the changes of the files that it explains.
    sync::directory(directory, fsync)?;
    fs::remove_file(&path).map_err(doing("remove", &path))?;
    sync::directory(directory, fsync)
}

fn check_room(directory: &Path, reserve_mib: Option<u64>) -> Result<(), LedgerError> {
    let space = file_system_space(directory).map_err(doing("measure", directory))?;
    if has_room(space, reserve_mib) {
        Ok(())
    } else {
        Err(doing("write to", directory)(io::ErrorKind::StorageFull.into()))
    }
}

fn has_one_record(path: &Path) -> bool {
    let Some(mut scan) = fs::read(path).ok().and_then(|bytes| Scan::new(bytes.into()).ok()) else { return false };
    matches!((scan.next(), scan.next()), (Some(Ok(_)), None)) && matches!(scan.tail(), Tail::Whole)
}

/// Moves the newest file first and the one that replaces a file last, so that a reader finds the one gap or none.
fn move_complete(directory: &Path, fsync: Fsync) -> Result<(), LedgerError> {
    let complete = directory.join(COMPLETE);
    for (_, path) in chunk_paths(&complete)?.into_iter().rev() {
        let target = directory.join(path.file_name().unwrap_or_default());
        // An index is only a cache.
        let _ = fs::rename(path.with_extension(index_file::EXTENSION), target.with_extension(index_file::EXTENSION));
        fs::rename(&path, &target).map_err(doing("move", &path))?;
    }
    sync::directory(directory, fsync)?;
    remove_mark(directory, fsync)?;
    fs::remove_dir_all(&complete).map_err(doing("remove", &complete))
}

fn rename(directory: &Path, from: &str, to: &str, fsync: Fsync) -> Result<(), LedgerError> {
    let from = directory.join(from);
    fs::rename(&from, directory.join(to)).map_err(doing("rename", &from))?;
    sync::directory(directory, fsync)
}

/// The first record that a ledger with a gap does not serve.
pub(super) const START: LogIndex = LogIndex(2);

const MARK: &str = "gap";
const UNCHECKED: &str = "older.new";
const OLDER: &str = "older";
const COMPLETE: &str = "older.done";

#[cfg(test)]
mod tests;
