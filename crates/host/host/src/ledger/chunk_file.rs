//! One chunk file and the sparse index of its records.

use std::fs::{self, File};
use std::num::NonZeroU64;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use synod_types::boundary::LogRecord;
use synod_types::chunk::{Damage, FILE_HEADER_SIZE, FileHeader, Placed, RECORD_OVERHEAD, START_SIZE, Scan, read_start};
use synod_types::{Digest, LogIndex, Seqno};

use super::archived::InBucket;
use super::error::{LedgerError, doing};
use super::index_file::{self, Entry};
use super::index_slots::IndexSlots;
use super::outline::is_in_outline;
use crate::page_cache;

/// The place of a chunk file: a file of its own, a slot of a device, or an object in a bucket.
#[derive(Clone, Debug)]
pub struct Place {
    /// The file or device.
    pub path: PathBuf,
    /// The position of the first byte in it.
    pub start: u64,
    /// Where a device stores the index; `None` for a file of its own.
    pub indexes: Option<Arc<IndexSlots>>,
    /// `None` unless the file is in a bucket. The path is then the name of its object.
    pub in_bucket: Option<Arc<InBucket>>,
}

impl Place {
    /// A file of its own.
    pub const fn file(path: PathBuf) -> Self {
        Self { path, start: 0, indexes: None, in_bucket: None }
    }

    /// Whether it is a slot of a device.
    pub const fn is_slot(&self) -> bool {
        self.start > 0
    }

    /// Whether the file is in an archive. Does not access the archive.
    pub fn is_archived(&self) -> bool {
        self.in_bucket.is_some() || fs::symlink_metadata(&self.path).is_ok_and(|metadata| metadata.is_symlink())
    }

    /// Fills `bytes` from `offset` on.
    pub fn read_exact_at(&self, bytes: &mut [u8], offset: u64) -> Result<(), LedgerError> {
        if let Some(in_bucket) = &self.in_bucket {
            let offline = |source| LedgerError::ArchiveOffline { path: self.path.clone(), source };
            return in_bucket.read_exact_at(bytes, offset).map_err(offline);
        }
        let file = File::open(&self.path).map_err(doing("open", &self.path))?;
        file.read_exact_at(bytes, self.start + offset).map_err(doing("read", &self.path))
    }

    /// Evicts the first `size` bytes from the [page cache](page_cache).
    pub fn leave_cache(&self, size: u64) {
        if self.in_bucket.is_none()
            && let Ok(file) = File::open(&self.path)
        {
            page_cache::evict(&file, self.start, NonZeroU64::new(size));
        }
    }
}

/// The complete records of a chunk file.
#[derive(Clone, Debug)]
pub struct ChunkFile {
    pub place: Place,
    pub first_index: LogIndex,
    pub next_index: LogIndex,
    /// The size of the header and all complete records, in bytes; 0 if it is that of the file.
    pub size: u64,
    /// The seqno of the first record. Empty if the file has no records, and for archived files until it is needed.
    first_seqno: OnceLock<Seqno>,
    /// Offsets of some records; always of the first one, and of those in the outline. Empty until the file is read.
    entries: OnceLock<Vec<Entry>>,
    /// Set when a read fails, so that the thread for [repairs](super::repair) checks the file.
    pub is_suspect: Arc<AtomicBool>,
}

impl ChunkFile {
    /// A file that contains only its header.
    pub fn new(place: Place, first_index: LogIndex) -> Self {
        let (size, entries) = (FILE_HEADER_SIZE as u64, OnceLock::from(Vec::new()));
        Self {
            place,
            first_index,
            next_index: first_index,
            size,
            first_seqno: OnceLock::new(),
            entries,
            is_suspect: Arc::default(),
        }
    }

    /// An old file, which is checked when it is first read. `next_index` is the first index of the next file. Zeros may follow the records
    /// in its `size` bytes.
    pub fn unread(place: Place, size: u64, next_index: LogIndex) -> Result<(Self, Digest), LedgerError> {
        let (header, first_seqno) = read_header(&place)?;
        let (first_index, first_seqno, entries) = (header.first_index, first_seqno.into(), OnceLock::new());
        Ok((
            Self { place, first_index, next_index, size, first_seqno, entries, is_suspect: Arc::default() },
            header.network,
        ))
    }

    /// A file that is not accessed before it is read. It may be in an archive, which may be offline. A `size` of 0 is that of the file.
    pub fn later(place: Place, size: u64, first_index: LogIndex, next_index: LogIndex) -> Self {
        Self {
            place,
            first_index,
            next_index,
            size,
            first_seqno: OnceLock::new(),
            entries: OnceLock::new(),
            is_suspect: Arc::default(),
        }
    }

    /// Whether the file is in an archive. Does not access the archive.
    pub fn is_archived(&self) -> bool {
        self.place.is_archived()
    }

    /// The seqno of the first record, if it is known.
    pub fn known_first_seqno(&self) -> Option<Seqno> {
        self.first_seqno.get().copied()
    }

    /// The seqno of the first record of an old file.
    pub fn first_seqno(&self) -> Result<Seqno, LedgerError> {
        match self.first_seqno.get() {
            Some(known) => Ok(*known),
            None => {
                let (_, first_seqno) = read_header(&self.place).inspect_err(|_| self.suspect())?;
                Ok(*self.first_seqno.get_or_init(|| first_seqno))
            }
        }
    }

    /// The size of the file, in bytes.
    pub fn size(&self) -> Result<u64, LedgerError> {
        if self.size > 0 {
            return Ok(self.size);
        }
        let archived = |source| LedgerError::ArchiveOffline { path: self.place.path.clone(), source };
        Ok(fs::metadata(&self.place.path).map_err(archived)?.len())
    }

    /// Whether the index is in memory.
    pub fn is_indexed(&self) -> bool {
        self.entries.get().is_some()
    }

    /// Loads the index, unless it is in memory.
    pub fn load_index(&self) -> Result<(), LedgerError> {
        self.entries().map(drop)
    }

    /// Stores the index of a file that is full.
    pub fn store_index(&self) {
        if let Some(entries) = self.entries.get() {
            index_file::write(self, self.size, entries);
        }
    }

    /// The index in its stored form.
    pub fn encoded_index(&self) -> Result<Vec<u8>, LedgerError> {
        Ok(index_file::encode(self, self.size, self.entries()?))
    }

    /// Frees the index of a file that no longer grows.
    pub fn drop_index(&mut self) {
        self.entries.take();
    }

    /// The index of the file. The first call for an old file reads it from disk.
    fn entries(&self) -> Result<&[Entry], LedgerError> {
        if let Some(entries) = self.entries.get() {
            return Ok(entries);
        }
        let size = self.size()?;
        let entries = match index_file::read(self, size)? {
            Some(entries) => entries,
            None => {
                let entries = self.build_index(size).inspect_err(|_| self.suspect())?;
                index_file::write(self, size, &entries);
                entries
            }
        };
        Ok(self.entries.get_or_init(|| entries))
    }

    /// Reads and checks all `size` bytes of the file, and returns its index.
    fn build_index(&self, size: u64) -> Result<Vec<Entry>, LedgerError> {
        let mut bytes = vec![0; size as usize];
        self.place.read_exact_at(&mut bytes, 0)?;
        self.place.leave_cache(size);
        let bytes = Bytes::from(bytes);
        let mut read = Self::new(self.place.clone(), self.first_index);
        for placed in Scan::new(bytes.clone()).map_err(|damage| self.damaged(damage))? {
            read.push(&placed.map_err(|damage| self.damaged(damage))?.record);
        }
        if read.next_index != self.next_index || bytes[read.size as usize..].iter().any(|byte| *byte != 0) {
            return Err(LedgerError::FileCutShort { path: self.place.path.clone(), offset: read.size as usize });
        }
        Ok(read.entries.into_inner().unwrap_or_default())
    }

    /// Adds `record` to the index.
    pub fn push(&mut self, record: &LogRecord) {
        let entries = self.entries.get_mut().expect("only the last file grows, and it was read");
        let is_in_outline = is_in_outline(record);
        // A block of the outline is a region of its own, so that reading the outline reads nothing else.
        let ends_region = |entry: &Entry| entry.is_in_outline || self.size - entry.offset >= ENTRY_BYTES;
        if is_in_outline || entries.last().is_none_or(ends_region) {
            entries.push(Entry {
                index: record.index,
                first_seqno: record.first_seqno,
                offset: self.size,
                is_in_outline,
            });
        }
        self.first_seqno.get_or_init(|| record.first_seqno);
        self.next_index = record.index.next();
        self.size += (RECORD_OVERHEAD + record.payload.len()) as u64;
    }

    /// Removes the record at `from` and all later ones from the index. `size` is the new size of the file.
    pub fn cut(&mut self, from: LogIndex, size: u64) {
        index_file::remove(self);
        if let Some(entries) = self.entries.get_mut() {
            entries.retain(|entry| entry.index < from);
        }
        if self.first_index >= from {
            self.first_seqno = OnceLock::new();
        }
        self.next_index = from;
        self.size = size;
    }

    /// The offset of the record at `index`.
    pub fn offset_of(&self, index: LogIndex) -> Result<u64, LedgerError> {
        let region = self.region_of_index(index)?;
        let start = self.entries()?[region].offset;
        let mut scan = self.scan(region)?;
        match scan.find_map(|placed| placed.map(|placed| (placed.record.index == index).then_some(placed)).transpose())
        {
            Some(Ok(placed)) => Ok(start + (placed.offset - FILE_HEADER_SIZE) as u64),
            Some(Err(damage)) => Err(self.damaged(damage)),
            None => Err(LedgerError::NoSuchRecord(index)),
        }
    }

    /// The records from `index` on.
    pub fn records_from(
        &self,
        index: LogIndex,
    ) -> Result<impl Iterator<Item = Result<LogRecord, LedgerError>>, LedgerError> {
        let region = self.region_of_index(index)?;
        let regions = (region..self.entries()?.len()).flat_map(|region| match self.records_of(region) {
            Ok(records) => records,
            Err(error) => vec![Err(error)],
        });
        Ok(regions.skip_while(move |record| record.as_ref().is_ok_and(|record| record.index < index)))
    }

    /// The record whose block contains `seqno`.
    pub fn covering(&self, seqno: Seqno) -> Result<LogRecord, LedgerError> {
        let missing = LedgerError::NoSuchTransaction(seqno);
        let regions = self.entries()?.partition_point(|entry| entry.first_seqno <= seqno);
        let Some(region) = regions.checked_sub(1) else { return Err(missing) };
        let holds =
            |record: &LogRecord| record.first_seqno <= seqno && seqno < record.first_seqno.plus(record.count.into());
        self.records_of(region)?.into_iter().find(|record| record.as_ref().map_or(true, holds)).unwrap_or(Err(missing))
    }

    /// The records in the [outline](super::outline).
    pub fn outline(&self) -> Result<Vec<LogRecord>, LedgerError> {
        let regions = self.entries()?.iter().enumerate().filter(|(_, entry)| entry.is_in_outline);
        let first = |(region, entry): (usize, &Entry)| {
            let placed = self.scan(region)?.next().ok_or(LedgerError::NoSuchRecord(entry.index))?;
            let record = placed.map_err(|damage| self.damaged(damage))?.record;
            // Otherwise, the record would keep its whole region in memory.
            Ok(LogRecord { payload: Bytes::copy_from_slice(&record.payload), ..record })
        };
        // The index of an earlier release also marks certificates.
        regions.map(first).filter(|record| record.as_ref().map_or(true, is_in_outline)).collect()
    }

    fn region_of_index(&self, index: LogIndex) -> Result<usize, LedgerError> {
        let after = self.entries()?.partition_point(|entry| entry.index <= index);
        after.checked_sub(1).filter(|_| index < self.next_index).ok_or(LedgerError::NoSuchRecord(index))
    }

    fn records_of(&self, region: usize) -> Result<Vec<Result<LogRecord, LedgerError>>, LedgerError> {
        let record =
            |placed: Result<Placed, _>| placed.map(|placed| placed.record).map_err(|damage| self.damaged(damage));
        let (entries, mut scan) = (self.entries()?, self.scan(region)?);
        let mut records: Vec<_> = scan.by_ref().map(record).collect();
        // Zeros at the end of the region look like a torn tail. The reader must not continue after a gap.
        if scan.next_index() != entries.get(region + 1).map_or(self.next_index, |next| next.index) {
            self.suspect();
            self.report_if_in_bucket();
            let offset = entries[region].offset as usize;
            records.push(Err(LedgerError::RecordsUnreadable { path: self.place.path.clone(), offset }));
        }
        Ok(records)
    }

    /// Scans one region of the file.
    fn scan(&self, region: usize) -> Result<Scan, LedgerError> {
        let entries = self.entries()?;
        let Entry { index, offset, .. } = entries[region];
        let end = entries.get(region + 1).map_or_else(|| self.size(), |next| Ok(next.offset))?;
        // The network was checked when the file was opened; a default value is sufficient here.
        let mut bytes = FileHeader { network: Digest::default(), first_index: index }.to_bytes().to_vec();
        bytes.resize(FILE_HEADER_SIZE + (end - offset) as usize, 0);
        self.place.read_exact_at(&mut bytes[FILE_HEADER_SIZE..], offset).inspect_err(|_| self.suspect())?;
        Scan::new(Bytes::from(bytes)).map_err(|damage| self.damaged(damage))
    }

    fn suspect(&self) {
        self.is_suspect.store(true, Ordering::Relaxed);
        // An earlier release may have rewritten the file, and no operator can remove an index from a device.
        if self.place.is_slot() {
            index_file::remove(self);
        }
    }

    /// The error for damage in this file.
    pub fn damaged(&self, damage: Damage) -> LedgerError {
        self.report_if_in_bucket();
        LedgerError::FileDamaged { path: self.place.path.clone(), damage }
    }

    /// Raises the archive's alert for a file whose bytes are wrong.
    pub fn report_if_in_bucket(&self) {
        if let Some(in_bucket) = &self.place.in_bucket {
            in_bucket.archive.report_damage(self.first_index);
        }
    }
}

fn read_header(place: &Place) -> Result<(FileHeader, Seqno), LedgerError> {
    let mut start = [0; START_SIZE];
    place.read_exact_at(&mut start, 0)?;
    read_start(&start).map_err(|damage| LedgerError::FileDamaged { path: place.path.clone(), damage })
}

/// One index entry per this many bytes of records: 32 bytes of memory for 64 KiB of file, and one small read to find
/// a record.
pub const ENTRY_BYTES: u64 = 64 << 10;
