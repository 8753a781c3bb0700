//! Reads records back.

use std::collections::VecDeque;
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
        match &self.storage {
            Storage::Directory { .. } => RecordReader::Directory(self.directory.clone()),
            Storage::Device(device) => RecordReader::Device(device.slots()),
        }
    }

    /// All records, oldest first. One file at a time is in memory.
    pub fn records(&self) -> Records {
        let gap_end = self.gap.as_ref().map(gap::Gap::end);
        Records {
            files: self.files.iter().cloned().collect(),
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
            if is_slow || start > to || start >= file.next_index || !read.add(file, start)? {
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
    /// The first file of the ledger, and all archived ones.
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
}

impl RecordReader {
    /// The first record, the place and the [size](ChunkFile::size) of each file, in order.
    pub(super) fn files(&self) -> Result<Vec<(LogIndex, Place, u64)>, LedgerError> {
        let in_slot = |(first_index, place)| (first_index, place, CHUNK_BYTES_MAX as u64);
        Ok(match self {
            Self::Directory(directory) => chunk_paths(directory)?
                .into_iter()
                .map(|(first_index, path)| (first_index, Place::file(path), 0))
                .collect(),
            Self::Device(slots) => slots.chunks().map(in_slot).collect(),
            Self::OlderSlots(slots) => slots.older_chunks().into_iter().map(in_slot).collect(),
        })
    }

    /// The records from `index` on. An incomplete write ends them.
    ///
    /// # Errors
    /// If the directory is unreadable, or the records are before the end of a [gap](super::gap).
    pub fn starting_at(&self, index: LogIndex) -> Result<Records, LedgerError> {
        match self.marked_gap_end() {
            Some(end) if (gap::START..end).contains(&index) => Err(LedgerError::OlderRecordsMissing { end }),
            _ => self.stored_from(index),
        }
    }

    fn marked_gap_end(&self) -> Option<LogIndex> {
        match self {
            Self::Directory(directory) => gap::marked_end(directory),
            Self::Device(slots) => slots.marked_gap_end(),
            Self::OlderSlots(_) => None,
        }
    }

    /// Like [`Self::starting_at`], also before a gap.
    pub(super) fn stored_from(&self, index: LogIndex) -> Result<Records, LedgerError> {
        let files = self.files()?;
        let next_indexes = files.iter().skip(1).map(|(first_index, ..)| *first_index).chain([LogIndex(u64::MAX)]);
        let next_indexes: Vec<_> = next_indexes.collect();
        let files = files.into_iter().zip(next_indexes).filter(|(_, next_index)| *next_index > index);
        let files = files.map(|((first_index, place, size), next_index)| {
            Arc::new(ChunkFile::later(place, size, first_index, next_index))
        });
        Ok(Records {
            files: files.collect(),
            from: index,
            gap_end: self.marked_gap_end(),
            current: None,
            buffer: Bytes::new(),
        })
    }
}

/// The iterator of `Ledger::records`.
#[derive(Debug)]
pub struct Records {
    files: VecDeque<Arc<ChunkFile>>,
    from: LogIndex,
    /// Where a gap ends, if that is known before its files are read.
    gap_end: Option<LogIndex>,
    current: Option<(PathBuf, Scan)>,
    /// The content of the current file.
    buffer: Bytes,
}

impl Records {
    fn open_next(&mut self) -> Option<Result<(), LedgerError>> {
        let file = self.files.pop_front()?;
        let is_gap_after =
            |next: LogIndex| next < file.first_index && (next == gap::START || self.gap_end == Some(file.first_index));
        if self.current.take().is_some_and(|(_, scan)| is_gap_after(scan.next_index())) {
            self.files.clear();
            return Some(Err(LedgerError::OlderRecordsMissing { end: file.first_index }));
        }
        // Unless the caller still has records in it. New memory takes longer than reading the file.
        let mut bytes = std::mem::take(&mut self.buffer).try_into_mut().unwrap_or_default();
        let scan = file.size().and_then(|size| {
            bytes.resize(size as usize, 0);
            file.place.read_exact_at(&mut bytes, 0)?;
            // Followers and clients soon ask for the newest records.
            if self.files.len() >= 2 {
                file.place.leave_cache(size);
            }
            self.buffer = bytes.freeze();
            Scan::new(self.buffer.clone()).map_err(|damage| file.damaged(damage))
        });
        Some(scan.map(|scan| self.current = Some((file.place.path.clone(), scan))))
    }
}

impl Iterator for Records {
    type Item = Result<Untrusted<LogRecord>, LedgerError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some((path, scan)) = &mut self.current
                && let Some(placed) = scan.next()
            {
                if placed.as_ref().is_ok_and(|placed| placed.record.index < self.from) {
                    continue;
                }
                let damaged = |damage| LedgerError::FileDamaged { path: path.clone(), damage };
                return Some(placed.map(|placed| Untrusted::new(placed.record)).map_err(damaged));
            }
            if let Err(error) = self.open_next()? {
                return Some(Err(error));
            }
        }
    }
}
