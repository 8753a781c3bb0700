//! A [gap](super::gap) of a node with a bucket. The older records may be many times as large as its disk, so they go straight to the bucket.
//!
//! The local file before the gap keeps its first record, and the fetched files begin with the next one. Each is collected in memory. The
//! catalog shows them to no other reader until the enclave has verified all records.

use std::fs::{self, OpenOptions};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use synod_types::boundary::{Append, LogRecord};
use synod_types::chunk::{FILE_HEADER_SIZE, FileHeader, RECORD_OVERHEAD, Scan, append_record};
use synod_types::{Digest, LogIndex};

use super::chunk_file::{ChunkFile, Place};
use super::{CHUNK_BYTES_MAX, Ledger, LedgerError, RecordReader, Storage, device, doing, index_file};
use crate::bucket::{Archive, ClosedFile, chunk_name};
use crate::sync;

/// Collects the records of a gap.
#[derive(Debug)]
pub struct OlderObjects {
    archive: Arc<Archive>,
    network: Digest,
    /// The records to fetch.
    missing: Range<LogIndex>,
    next_index: LogIndex,
    /// The records of the next file.
    pending: Vec<LogRecord>,
    pending_bytes: usize,
    pub(super) file_bytes_max: usize,
}

impl OlderObjects {
    /// Continues after the files that have arrived before.
    pub fn open(archive: Arc<Archive>, network: Digest, missing: Range<LogIndex>) -> Result<Self, LedgerError> {
        archive.claim().map_err(offline(missing.start))?;
        let next_index = archive.last_gap_file().map_or(missing.start, |last| last.next_index);
        Ok(Self {
            archive,
            network,
            missing,
            next_index,
            pending: Vec::new(),
            pending_bytes: 0,
            file_bytes_max: CHUNK_BYTES_MAX,
        })
    }

    /// Reads the files that are in the bucket.
    pub fn reader(&self) -> RecordReader {
        RecordReader::OlderObjects(Arc::clone(&self.archive))
    }

    pub fn write(&mut self, append: &Append) -> Result<(), LedgerError> {
        if let Some(from) =
            append.truncate_from.map(|from| from.max(self.missing.start)).filter(|from| *from < self.next_index)
        {
            self.truncate(from)?;
        }
        let first_missing = self.missing.start;
        for record in append.records.iter().filter(|record| record.index >= first_missing) {
            if record.index != self.next_index || record.index >= self.missing.end {
                return Err(LedgerError::RecordOutOfOrder { expected: Some(self.next_index), found: record.index });
            }
            if FILE_HEADER_SIZE + self.pending_bytes + size(record) > self.file_bytes_max {
                self.store_pending()?;
            }
            self.pending_bytes += size(record);
            self.pending.push(record.clone());
            self.next_index = record.index.next();
        }
        Ok(())
    }

    /// Makes the files a part of the ledger.
    pub fn finish(mut self) -> Result<(), LedgerError> {
        if self.next_index != self.missing.end {
            return Err(LedgerError::RecordOutOfOrder { expected: Some(self.next_index), found: self.missing.end });
        }
        self.store_pending()?;
        self.archive.close_gap().map_err(offline(self.missing.start))
    }

    fn truncate(&mut self, from: LogIndex) -> Result<(), LedgerError> {
        if let Some(file) = self.archive.gap_file_with(from) {
            let records = self.reader().stored_from(file.first_index)?.take((from.0 - file.first_index.0) as usize);
            let records = records.map(|record| Ok(record?.danger_unchecked("the enclave has verified it before")));
            self.pending = records.collect::<Result<_, LedgerError>>()?;
            self.archive.truncate_gap(file.first_index).map_err(offline(file.first_index))?;
        }
        self.pending.retain(|record| record.index < from);
        self.pending_bytes = self.pending.iter().map(size).sum();
        self.next_index = from;
        Ok(())
    }

    fn store_pending(&mut self) -> Result<(), LedgerError> {
        let Some(first_index) = self.pending.first().map(|first| first.index) else { return Ok(()) };
        let mut bytes = FileHeader { network: self.network, first_index }.to_bytes().to_vec();
        self.pending.drain(..).for_each(|record| append_record(&record, &mut bytes));
        self.pending_bytes = 0;
        let file = ClosedFile::new(Path::new(&chunk_name(first_index)), first_index, bytes.into())?;
        self.archive.add_gap_file(file).map_err(offline(first_index))
    }
}

impl Ledger {
    /// Cuts the file that begins at `start` down to its first record, because the bucket has the others now. They may differ.
    pub(super) fn cut_before_gap(&mut self, start: LogIndex) -> Result<(), LedgerError> {
        let position = self.files.partition_point(|file| file.first_index < start);
        let old = Arc::clone(&self.files[position]);
        let Place { path, .. } = &old.place;
        let bytes = match &self.storage {
            Storage::Directory { .. } => fs::read(path).map_err(doing("read", path))?.into(),
            Storage::Device(_) => device::read_used(&old.place)?,
        };
        let first = Scan::new(bytes.clone()).map_err(|damage| old.damaged(damage))?.next();
        let first = first.ok_or(LedgerError::NoSuchRecord(start))?.map_err(|damage| old.damaged(damage))?;
        let mut file = ChunkFile::new(old.place.clone(), start);
        file.push(&first.record);

        index_file::remove(&old);
        match &self.storage {
            Storage::Directory { .. } => {
                let opened = OpenOptions::new().write(true).open(path).map_err(doing("open", path))?;
                opened.set_len(file.size).map_err(doing("truncate", path))?;
                sync::file(&opened, path, self.fsync)?;
            }
            Storage::Device(device) => {
                let cleared = device.slots().clear(old.place.start + file.size, bytes.len() as u64 - file.size);
                cleared.map_err(doing("write", path))?;
                device.sync()?;
            }
        }
        self.files[position] = file.into();
        Ok(())
    }
}

fn offline(first_index: LogIndex) -> impl FnOnce(std::io::Error) -> LedgerError {
    move |source| LedgerError::Io { doing: "archive", path: chunk_name(first_index).into(), source }
}

fn size(record: &LogRecord) -> usize {
    RECORD_OVERHEAD + record.payload.len()
}
