//! Reads records back.

use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use synod_types::boundary::{LedgerRange, LogRecord};
use synod_types::chunk::Scan;
use synod_types::{LogIndex, Seqno, Untrusted};

use super::chunk_file::{ChunkFile, Place};
use super::error::LedgerError;
use super::open::chunk_paths;
use super::slots::Slots;
use super::{CHUNK_BYTES_MAX, Ledger, Storage, gap};
use crate::bucket::Archive;
use crate::kept_outline::KeptOutline;

impl Ledger {
    /// Reads the records in `range`, including all records written before. Stops early if the next file is archived or has
    /// no index in memory.
    ///
    /// # Errors
    /// If the record does not exist or cannot be read.
    pub fn read(&self, range: LedgerRange) -> Result<Vec<LogRecord>, LedgerError> {
        assert!(self.buffer.is_empty(), "groups are flushed before reads");
        match range {
            LedgerRange::Indexes { from, to, bytes_max } => self.read_indexes(from, to, bytes_max),
            LedgerRange::Covering(seqno) => self.read_covering(seqno).map(|record| vec![record]),
        }
    }

    /// Reads the records that are on disk at the time of each call, also while the ledger grows.
    pub fn reader(&self) -> RecordReader {
        let local = match &self.storage {
            Storage::Directory { .. } => RecordReader::Directory(self.directory.clone()),
            Storage::Device(device) => RecordReader::Device(device.slots()),
        };
        local.with_archive(Arc::clone(&self.archive))
    }

    /// All records, oldest first. One file at a time is in memory.
    pub fn records(&self) -> Records {
        let gap_end = self.gap.as_ref().map(gap::Gap::end);
        Records {
            files: self.files.iter().cloned().collect(),
            archive: Some(Arc::clone(&self.archive)),
            from: LogIndex(0),
            gap_end,
            current: None,
            buffer: Bytes::new(),
        }
    }

    fn read_indexes(&self, from: LogIndex, to: LogIndex, bytes_max: usize) -> Result<Vec<LogRecord>, LedgerError> {
        let to = if self.gap.is_some() && from < gap::START { from } else { to };
        let mut read = Reading { to, left: bytes_max, records: Vec::new() };
        let first = self.files.partition_point(|file| file.next_index <= from);
        for file in &self.files[first..] {
            let start = file.first_index.max(from);
            // The next read begins there, on another thread.
            let is_slow = start > from && (!file.is_indexed() || file.is_archived());
            let is_after_hole = read.records.last().is_some_and(|last| last.index.next() != start);
            if is_slow || is_after_hole || start > to || start >= file.next_index || !read.add(file, start)? {
                break;
            }
        }
        if read.records.first().is_some_and(|record| record.index == from) {
            Ok(read.records)
        } else {
            Err(LedgerError::NoSuchRecord(from))
        }
    }

    fn read_covering(&self, seqno: Seqno) -> Result<LogRecord, LedgerError> {
        self.file_covering(seqno).ok_or(LedgerError::NoSuchTransaction(seqno))?.covering(seqno)
    }

    fn file_covering(&self, seqno: Seqno) -> Option<&Arc<ChunkFile>> {
        self.files.iter().rfind(|file| file.known_first_seqno().is_some_and(|first| first <= seqno))
    }

    /// The read, if it begins in a file whose index is not in memory.
    pub fn unindexed(&self, range: LedgerRange) -> Option<UnindexedRead> {
        let file = match range {
            LedgerRange::Indexes { from, .. } => {
                self.files.get(self.files.partition_point(|file| file.next_index <= from))
            }
            LedgerRange::Covering(seqno) => self.file_covering(seqno),
        };
        file.filter(|file| !file.is_indexed()).map(|file| UnindexedRead { file: Arc::clone(file), range })
    }

    /// The read, if its records are in an archive or may be there.
    pub fn in_archive(&self, range: LedgerRange) -> Option<ArchiveRead> {
        let in_bucket = match range {
            LedgerRange::Indexes { from, .. } => self.archive.file_with(from),
            LedgerRange::Covering(seqno) => self.archive.file_covering(seqno),
        };
        if let Some(file) = in_bucket {
            let files = vec![Arc::new(ChunkFile::in_bucket(&self.archive, file))];
            return Some(ArchiveRead { files, range, upto: self.archive.last_seqno() });
        }
        // A node never archives the first file.
        let count = 1 + self.files.get(1..)?.partition_point(|file| file.is_archived());
        let next = self.files.get(count).filter(|_| count > 1)?;
        let first_seqno = next.known_first_seqno()?;
        let is_in_archive = match range {
            LedgerRange::Indexes { from, .. } => self.files[0].next_index <= from && from < next.first_index,
            LedgerRange::Covering(seqno) => seqno < first_seqno,
        };
        let upto = Seqno(first_seqno.0.saturating_sub(1));
        is_in_archive.then(|| ArchiveRead { files: self.files[..count].to_vec(), range, upto })
    }
}

/// A read that must first load an index. Without a stored one, it scans the whole file, which takes tens of milliseconds.
#[derive(Debug)]
pub struct UnindexedRead {
    file: Arc<ChunkFile>,
    range: LedgerRange,
}

impl UnindexedRead {
    /// Reads the records of the range that are in this file.
    ///
    /// # Errors
    /// If the file is unreadable or damaged.
    pub fn read(&self) -> Result<Vec<LogRecord>, LedgerError> {
        read_file(&self.file, self.range)
    }
}

fn read_file(file: &ChunkFile, range: LedgerRange) -> Result<Vec<LogRecord>, LedgerError> {
    match range {
        LedgerRange::Indexes { from, to, bytes_max } => {
            let mut read = Reading { to, left: bytes_max, records: Vec::new() };
            read.add(file, from)?;
            Ok(read.records)
        }
        LedgerRange::Covering(seqno) => file.covering(seqno).map(|record| vec![record]),
    }
}

/// A read of records in an archive, which may be slow or offline.
#[derive(Debug)]
pub struct ArchiveRead {
    /// The file in the bucket. For an archive directory, the first file of the ledger and all archived ones.
    files: Vec<Arc<ChunkFile>>,
    range: LedgerRange,
    /// The last archived transaction.
    pub upto: Seqno,
}

impl ArchiveRead {
    /// Reads the records. Of several files, returns only those of the first.
    ///
    /// # Errors
    /// If the archive cannot be read, or a file in it is damaged.
    pub fn read(&self) -> Result<Vec<LogRecord>, LedgerError> {
        match self.range {
            _ if self.files.len() == 1 => read_file(&self.files[0], self.range),
            LedgerRange::Indexes { from, .. } => {
                read_file(&self.files[self.files.partition_point(|file| file.next_index <= from)], self.range)
            }
            LedgerRange::Covering(seqno) => {
                // The first file is always there.
                if let Ok(record) = self.files[0].covering(seqno) {
                    return Ok(vec![record]);
                }
                let (mut first, mut after) = (1, self.files.len());
                while after - first > 1 {
                    let middle = first.midpoint(after);
                    if self.files[middle].first_seqno()? <= seqno {
                        first = middle;
                    } else {
                        after = middle;
                    }
                }
                read_file(&self.files[first], self.range)
            }
        }
    }
}

/// Records up to a size.
struct Reading {
    to: LogIndex,
    /// The remaining bytes. One record always fits.
    left: usize,
    records: Vec<LogRecord>,
}

impl Reading {
    /// Adds records of a file, from `from` on. Returns whether more fit.
    fn add(&mut self, file: &ChunkFile, from: LogIndex) -> Result<bool, LedgerError> {
        for record in file.records_from(from)? {
            let record = record?;
            let size = record.payload.len();
            if record.index > self.to || (size > self.left && !self.records.is_empty()) {
                return Ok(false);
            }
            self.left = self.left.saturating_sub(size);
            self.records.push(record);
        }
        Ok(true)
    }
}

/// Reads a ledger that may grow meanwhile.
#[derive(Clone, Debug)]
pub enum RecordReader {
    /// The ledger's directory.
    Directory(PathBuf),
    /// The slots of a device.
    Device(Arc<Slots>),
    /// Those that fill a gap.
    OlderSlots(Arc<Slots>),
    /// The objects that fill a gap.
    OlderObjects(Arc<Archive>),
    /// The local files, and those in a bucket.
    Archived(Box<Self>, Arc<Archive>),
}

impl RecordReader {
    /// Also reads the files that the node has moved to its `archive`.
    #[must_use]
    pub fn with_archive(self, archive: Arc<Archive>) -> Self {
        Self::Archived(Box::new(self), archive)
    }

    pub(super) const fn archive(&self) -> Option<&Arc<Archive>> {
        if let Self::Archived(_, archive) = self { Some(archive) } else { None }
    }

    /// The first record after the deleted part; `None` if nothing is deleted.
    pub fn deleted_end(&self) -> Option<LogIndex> {
        self.archive()?.kept_outline.end()
    }

    /// The first record of each file that is not deleted, in order.
    ///
    /// # Errors
    /// If the directory is unreadable.
    pub fn file_starts(&self) -> Result<Vec<LogIndex>, LedgerError> {
        // The local files come first, because the archiver may move one meanwhile.
        let mut starts: BTreeSet<_> = self.files()?.into_iter().map(|(first_index, ..)| first_index).collect();
        starts
            .extend(self.archive().into_iter().flat_map(|archive| archive.ledger_files()).map(|file| file.first_index));
        Ok(starts.into_iter().collect())
    }

    /// The first record, the place and the [size](ChunkFile::size) of each local file, in order.
    pub(crate) fn files(&self) -> Result<Vec<(LogIndex, Place, u64)>, LedgerError> {
        let in_slot = |(first_index, place)| (first_index, place, CHUNK_BYTES_MAX as u64);
        Ok(match self {
            Self::Directory(directory) => chunk_paths(directory)?
                .into_iter()
                .map(|(first_index, path)| (first_index, Place::file(path), 0))
                .collect(),
            Self::Device(slots) => slots.chunks().map(in_slot).collect(),
            Self::OlderSlots(slots) => slots.older_chunks().into_iter().map(in_slot).collect(),
            Self::OlderObjects(_) => Vec::new(),
            Self::Archived(local, archive) => {
                let mut files = local.files()?;
                files.retain(|(first_index, ..)| !archive.kept_outline.covers(*first_index));
                files
            }
        })
    }

    /// The records from `index` on. An incomplete write ends them.
    ///
    /// # Errors
    /// If the directory is unreadable, or the records are deleted or before the end of a [gap](super::gap).
    pub fn starting_at(&self, index: LogIndex) -> Result<Records, LedgerError> {
        check_kept(self.archive(), index)?;
        match self.marked_gap_end() {
            Some(end) if (gap::START..end).contains(&index) => Err(LedgerError::OlderRecordsMissing { end }),
            _ => self.stored_from(index),
        }
    }

    /// The end of the gap, if there is one. This reads no record.
    pub(super) fn gap_end(&self) -> Result<Option<LogIndex>, LedgerError> {
        let has_gap = match self {
            Self::Directory(directory) => gap::has_gap(directory),
            Self::Device(slots) => slots.has_gap(),
            Self::OlderSlots(_) | Self::OlderObjects(_) => false,
            Self::Archived(local, _) => return local.gap_end(),
        };
        if !has_gap {
            return Ok(None);
        }
        // That of a new node has no mark, and follows its first file.
        Ok(self.marked_gap_end().or(self.files()?.get(1).map(|(first_index, ..)| *first_index)))
    }

    fn marked_gap_end(&self) -> Option<LogIndex> {
        match self {
            Self::Directory(directory) => gap::marked_end(directory),
            Self::Device(slots) => slots.marked_gap_end(),
            Self::OlderSlots(_) | Self::OlderObjects(_) => None,
            Self::Archived(local, _) => local.marked_gap_end(),
        }
    }

    /// Like [`Self::starting_at`], also before a gap.
    pub(super) fn stored_from(&self, index: LogIndex) -> Result<Records, LedgerError> {
        if let Self::OlderObjects(archive) = self {
            let files =
                std::iter::successors(archive.gap_file_with(index), |file| archive.gap_file_with(file.next_index));
            let files = files.map(|file| Arc::new(ChunkFile::in_bucket(archive, file))).collect();
            return Ok(Records {
                files,
                archive: None,
                from: index,
                gap_end: None,
                current: None,
                buffer: Bytes::new(),
            });
        }
        let files = self.files()?;
        let next_indexes = files.iter().skip(1).map(|(first_index, ..)| *first_index).chain([LogIndex(u64::MAX)]);
        let next_indexes: Vec<_> = next_indexes.collect();
        let files = files.into_iter().zip(next_indexes).filter(|(_, next_index)| *next_index > index);
        let files = files.map(|((first_index, place, size), next_index)| {
            Arc::new(ChunkFile::later(place, size, first_index, next_index))
        });
        Ok(Records {
            files: files.collect(),
            archive: self.archive().cloned(),
            from: index,
            gap_end: self.marked_gap_end(),
            current: None,
            buffer: Bytes::new(),
        })
    }
}

/// Checks that the node with this `archive` has not deleted the record at `index`.
pub(super) fn check_kept(archive: Option<&Arc<Archive>>, index: LogIndex) -> Result<(), LedgerError> {
    match archive.map(|archive| &archive.kept_outline).filter(|kept| kept.covers(index)).and_then(KeptOutline::end) {
        Some(end) => Err(LedgerError::Deleted { end }),
        None => Ok(()),
    }
}

/// The iterator of `Ledger::records`.
#[derive(Debug)]
pub struct Records {
    /// The local files that remain.
    files: VecDeque<Arc<ChunkFile>>,
    archive: Option<Arc<Archive>>,
    from: LogIndex,
    /// Where a gap ends, if that is known before its files are read.
    gap_end: Option<LogIndex>,
    current: Option<(Arc<ChunkFile>, Scan)>,
    /// The content of the current file.
    buffer: Bytes,
}

impl Records {
    fn open_next(&mut self) -> Option<Result<(), LedgerError>> {
        let ended = self.current.take().map(|(file, scan)| (file, scan.next_index()));
        // Zeros from a bucket look like a torn tail.
        if let Some((file, next_index)) = &ended
            && file.place.in_bucket.is_some()
            && *next_index != file.next_index
        {
            file.report_if_in_bucket();
            return Some(self.fail(LedgerError::FileCutShort { path: file.place.path.clone(), offset: 0 }));
        }
        let next_index = ended.as_ref().map_or(self.from, |(_, next_index)| *next_index);
        if let Err(deleted) = check_kept(self.archive.as_ref(), next_index) {
            return Some(self.fail(deleted));
        }
        let file = self.take_from_bucket(next_index).or_else(|| self.files.pop_front())?;
        let is_gap_before = next_index == gap::START || self.gap_end == Some(file.first_index);
        if ended.is_some() && next_index < file.first_index && is_gap_before {
            return Some(self.fail(LedgerError::OlderRecordsMissing { end: file.first_index }));
        }
        let opened = self.open(Arc::clone(&file));
        // The archiver may have moved a local file meanwhile, and a device may have given its slot to another one.
        let moved = file.place.in_bucket.is_none().then(|| self.take_from_bucket(file.first_index)).flatten();
        Some(moved.map_or(opened, |moved| self.open(moved)).or_else(|error| self.fail(error)))
    }

    /// The file in the bucket that has the record at `index`. Drops the local files up to it.
    fn take_from_bucket(&mut self, index: LogIndex) -> Option<Arc<ChunkFile>> {
        let archive = self.archive.as_ref()?;
        let file = archive.file_with(index)?;
        while self.files.pop_front_if(|local| local.first_index <= file.first_index).is_some() {}
        Some(Arc::new(ChunkFile::in_bucket(archive, file)))
    }

    /// Ends the records with `error`.
    fn fail(&mut self, error: LedgerError) -> Result<(), LedgerError> {
        self.files.clear();
        self.archive = None;
        Err(error)
    }

    fn open(&mut self, file: Arc<ChunkFile>) -> Result<(), LedgerError> {
        self.current = None;
        // Unless the caller still has records in it. New memory takes longer than reading the file.
        let mut bytes = std::mem::take(&mut self.buffer).try_into_mut().unwrap_or_default();
        let size = file.size()?;
        bytes.resize(size as usize, 0);
        file.place.read_exact_at(&mut bytes, 0)?;
        // Followers and clients soon ask for the newest records.
        if self.files.len() >= 2 {
            file.place.leave_cache(size);
        }
        self.buffer = bytes.freeze();
        let scan = Scan::new(self.buffer.clone()).map_err(|damage| file.damaged(damage))?;
        self.current = Some((file, scan));
        Ok(())
    }
}

impl Iterator for Records {
    type Item = Result<Untrusted<LogRecord>, LedgerError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some((file, scan)) = &mut self.current
                && let Some(placed) = scan.next()
            {
                if placed.as_ref().is_ok_and(|placed| placed.record.index < self.from) {
                    continue;
                }
                // The first file may not be cut yet.
                if let Ok(placed) = &placed
                    && let Err(deleted) = check_kept(self.archive.as_ref(), placed.record.index)
                {
                    self.current = None;
                    return self.fail(deleted).err().map(Err);
                }
                let damaged = |damage| file.damaged(damage);
                return Some(placed.map(|placed| Untrusted::new(placed.record)).map_err(damaged));
            }
            if let Err(error) = self.open_next()? {
                return Some(Err(error));
            }
        }
    }
}
