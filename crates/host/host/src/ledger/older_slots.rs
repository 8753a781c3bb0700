//! A [gap](super::gap) on a device.
//!
//! The older files begin with the same record as the file before the gap, and hide that file once they are complete. Each is collected
//! in memory, and written to a slot as a whole. The last one is written only once the enclave has verified all records. So the gap of a
//! new node is closed exactly if the files reach its end. That of any other node is closed once its mark is removed.

use std::io::ErrorKind;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use synod_types::boundary::{Append, LogRecord};
use synod_types::chunk::{FILE_HEADER_SIZE, FileHeader, RECORD_OVERHEAD, Scan, append_record};
use synod_types::{Digest, LogIndex};

use super::chunk_file::{ChunkFile, Place};
use super::device::read_used;
use super::gap::START;
use super::slots::Slots;
use super::{CHUNK_BYTES_MAX, LedgerError, RecordReader, doing};
use crate::bucket::Archive;
use crate::disk_space::has_room;

/// Collects the records of a gap.
#[derive(Debug)]
pub struct OlderSlots {
    slots: Arc<Slots>,
    path: PathBuf,
    network: Digest,
    end: LogIndex,
    reserve_mib: Option<u64>,
    next_index: LogIndex,
    /// The records of the next file.
    pending: Vec<LogRecord>,
    pending_bytes: usize,
}

impl OlderSlots {
    /// Continues after the files of the `gap` that have arrived before. Removes a damaged one and all later ones, but fails for an
    /// unreadable one.
    pub fn open(
        slots: Arc<Slots>,
        network: Digest,
        gap: Range<LogIndex>,
        reserve_mib: Option<u64>,
    ) -> Result<Self, LedgerError> {
        let path = slots.place(0).path;
        let Range { start: mut next_index, end } = gap;
        let mut files = slots.older_chunks().into_iter().peekable();
        while let Some((first_index, place)) = files.peek()
            && *first_index == next_index
            && let Some(last) = records_in(place)?.pop()
        {
            next_index = last.index.next();
            files.next();
        }
        if files.peek().is_some() {
            tracing::warn!(from = %next_index, "discarding older records that are damaged, or follow a missing file");
        }
        // Other nodes have these records.
        for (_, place) in files {
            slots.remove_older(&place).map_err(doing("write to", &path))?;
        }
        Ok(Self { slots, path, network, end, reserve_mib, next_index, pending: Vec::new(), pending_bytes: 0 })
    }

    /// Reads the files that are on disk.
    pub fn reader(&self) -> RecordReader {
        RecordReader::OlderSlots(Arc::clone(&self.slots))
    }

    pub fn write(&mut self, append: &Append) -> Result<(), LedgerError> {
        if let Some(from) = append.truncate_from.filter(|from| *from < self.next_index) {
            self.truncate(from)?;
        }
        for record in &append.records {
            if record.index != self.next_index || record.index >= self.end {
                return Err(LedgerError::RecordOutOfOrder { expected: Some(self.next_index), found: record.index });
            }
            if FILE_HEADER_SIZE + self.pending_bytes + size(record) > CHUNK_BYTES_MAX {
                self.store_pending()?;
            }
            self.pending_bytes += size(record);
            self.pending.push(record.clone());
            self.next_index = record.index.next();
        }
        Ok(())
    }

    /// Closes the gap, and returns its files.
    pub fn finish(mut self) -> Result<Vec<Arc<ChunkFile>>, LedgerError> {
        if self.next_index != self.end {
            return Err(LedgerError::RecordOutOfOrder { expected: Some(self.next_index), found: self.end });
        }
        self.store_pending()?;
        let mut files = Vec::new();
        let mut next_index = self.end;
        for (first_index, place) in self.slots.older_chunks().into_iter().rev() {
            files.push(Arc::new(ChunkFile::unread(place, CHUNK_BYTES_MAX as u64, next_index)?.0));
            next_index = first_index;
        }
        files.reverse();
        let closed = self.slots.free_file_before_gap().and_then(|()| self.slots.unmark_gap());
        closed.map_err(doing("write to", &self.path))?;
        self.slots.close_gap();
        Ok(files)
    }

    fn truncate(&mut self, from: LogIndex) -> Result<(), LedgerError> {
        let mut files = self.slots.older_chunks();
        while self.pending.first().is_none_or(|first| first.index > from)
            && let Some((_, place)) = files.pop()
        {
            self.pending = records_in(&place)?;
            self.slots.remove_older(&place).map_err(doing("write to", &self.path))?;
        }
        self.pending.retain(|record| record.index < from);
        self.pending_bytes = self.pending.iter().map(size).sum();
        self.next_index = self.pending.last().map_or(from, |last| last.index.next());
        Ok(())
    }

    fn store_pending(&mut self) -> Result<(), LedgerError> {
        let Some(first_index) = self.pending.first().map(|first| first.index) else { return Ok(()) };
        if !has_room(self.slots.space(), self.reserve_mib) {
            return Err(doing("write to", &self.path)(ErrorKind::StorageFull.into()));
        }
        let mut file = Vec::with_capacity(CHUNK_BYTES_MAX);
        file.extend(FileHeader { network: self.network, first_index }.to_bytes());
        let records = std::mem::take(&mut self.pending);
        records.iter().for_each(|record| append_record(record, &mut file));
        self.pending_bytes = 0;
        let place = self.slots.write_older(first_index, file).map_err(doing("write to", &self.path))?;
        let mut stored = ChunkFile::new(place, first_index);
        records.iter().for_each(|record| stored.push(record));
        stored.store_index();
        Ok(())
    }
}

/// The end of the gap on a device that has just been opened. Tells the `slots` which of their older files are complete. Writes nothing.
pub(super) fn find_gap(slots: &Slots, archive: &Archive) -> Option<LogIndex> {
    // So far, the slots hide all older files.
    let written: Vec<_> = slots.chunks().map(|(first_index, _)| first_index).collect();
    let marked = written.windows(2).find(|pair| Some(pair[1]) == slots.marked_gap_end());
    let of_new_node = || find_gap_of_new_node(slots).filter(|_| archive.may_lack(START));
    let gap = marked.map(|pair| pair[0]..pair[1]).or_else(of_new_node);
    match &gap {
        Some(gap) => slots.open_gap(gap.start),
        None => slots.close_gap(),
    }
    gap.map(|gap| gap.end)
}

fn find_gap_of_new_node(slots: &Slots) -> Option<Range<LogIndex>> {
    let (end, _) = slots.chunks().find(|(first_index, _)| *first_index > LogIndex(1))?;
    // An unreadable file must not stop a start, because other nodes have its records.
    let next_index = |place: &Place| records_in(place).ok()?.last().map(|last| last.index.next());
    let mut older = slots.older_chunks();
    older.retain(|(first_index, _)| *first_index < end);
    if let Some(((LogIndex(1), _), (_, last))) = older.first().zip(older.last())
        && next_index(last) == Some(end)
    {
        return None;
    }
    let (_, first) = slots.chunks().next()?;
    (end > START && next_index(&first) == Some(START)).then_some(LogIndex(1)..end)
}

/// The records of a file; none if it is damaged.
pub(super) fn records_in(place: &Place) -> Result<Vec<LogRecord>, LedgerError> {
    let Ok(scan) = Scan::new(read_used(place)?) else { return Ok(Vec::new()) };
    Ok(scan.map(|placed| placed.map(|placed| placed.record)).collect::<Result<_, _>>().unwrap_or_default())
}

fn size(record: &LogRecord) -> usize {
    RECORD_OVERHEAD + record.payload.len()
}
