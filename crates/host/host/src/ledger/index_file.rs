//! The index of a full chunk file, on disk. Without it, the first read of an old file must scan all of the file.
//!
//! ```text
//! ledger_<first index>.index   one record as in a chunk file, for its checksums
//! payload                      format u8, the chunk file's next index u64 and size u64, count u32, entries
//! entry                        index u64, first seqno u64, offset u64, whether the record is in the outline u8
//! ```
//! An index is only a cache, and is never synced. If it is missing, damaged or outdated, the next read scans the chunk file and
//! writes it again. It stays in the ledger's directory when its chunk file moves to an archive directory, and follows it to a bucket. A device has it in a
//! [slot for indexes](super::index_slots).

use std::fs;
use std::path::PathBuf;

use bytes::Bytes;
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::chunk::{FILE_HEADER_SIZE, RECORD_OVERHEAD, append_record, read_record};
use synod_types::{Decoder, Encode, Encoder, LogIndex, Seqno, View, encode_fields};

use super::chunk_file::ChunkFile;
use super::{CHUNK_BYTES_MAX, LedgerError};

/// The offset of one record.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    pub index: LogIndex,
    pub first_seqno: Seqno,
    pub offset: u64,
    /// See [`super::outline`].
    pub is_in_outline: bool,
}

encode_fields! { Entry { index, first_seqno, offset, is_in_outline } }

/// The stored index of `file`, which has `size` bytes; `None` unless it is complete and was written for this file.
///
/// # Errors
/// If the file is in a bucket that does not respond. To scan the whole file there would fail too.
pub fn read(file: &ChunkFile, size: u64) -> Result<Option<Vec<Entry>>, LedgerError> {
    let bytes = match (&file.place.in_bucket, &file.place.indexes) {
        (Some(in_bucket), _) => {
            let offline = |source| LedgerError::ArchiveOffline { path: path(file), source };
            in_bucket.archive.read_index(file.first_index).map_err(offline)?
        }
        (None, Some(slots)) => slots.read(file.place.start).map(Bytes::from),
        (None, None) => fs::read(path(file)).ok().map(Bytes::from),
    };
    let Some(bytes) = bytes else { return Ok(None) };
    let entries = decode(file, size, &bytes);
    if entries.is_none() {
        file.report_if_in_bucket();
    }
    Ok(entries)
}

fn decode(file: &ChunkFile, size: u64, bytes: &Bytes) -> Option<Vec<Entry>> {
    let record = read_record(bytes).ok()?;
    let mut input = Decoder::new(record.payload.strip_prefix(&begin(file, size).finish()[..])?);
    let entries: Vec<Entry> = input.list(ENTRIES_MAX).ok()?;
    let (first, last) = (entries.first()?, entries.last()?);
    let fits = (first.index, first.offset) == (file.first_index, FILE_HEADER_SIZE as u64) && last.offset < size;
    (fits && entries.is_sorted_by_key(|entry| entry.offset)).then_some(entries)
}

/// Stores the index of `file`, which has `size` bytes. A failure only slows a later read.
pub fn write(file: &ChunkFile, size: u64, entries: &[Entry]) {
    let bytes = encode(file, size, entries);
    let _ = match &file.place.indexes {
        _ if file.place.in_bucket.is_some() => Ok(()),
        Some(slots) => slots.write(file.place.start, &bytes),
        None => fs::write(path(file), bytes),
    };
}

/// The stored form of that index.
pub fn encode(file: &ChunkFile, size: u64, entries: &[Entry]) -> Vec<u8> {
    let mut payload = begin(file, size);
    payload.list(entries);
    let (index, payload) = (file.first_index, payload.finish().into());
    let record = LogRecord { index, view: View(0), kind: EntryKind::Block, first_seqno: Seqno(0), count: 0, payload };
    let mut bytes = Vec::new();
    append_record(&record, &mut bytes);
    bytes
}

/// Removes the index of a file that is about to be truncated or removed.
pub fn remove(file: &ChunkFile) {
    // Usually there is no index, because truncations affect the last file.
    let _ = match &file.place.indexes {
        Some(slots) => slots.write(file.place.start, &[]),
        None => fs::remove_file(path(file)),
    };
}

/// The part of the payload before the entries.
fn begin(file: &ChunkFile, size: u64) -> Encoder {
    let mut out = Encoder::default();
    FORMAT.encode(&mut out);
    file.next_index.encode(&mut out);
    // A device does not store where a chunk file ends.
    (if file.place.is_slot() { 0 } else { size }).encode(&mut out);
    out
}

fn path(file: &ChunkFile) -> PathBuf {
    file.place.path.with_extension(EXTENSION)
}

pub const EXTENSION: &str = "index";

/// The version of the payload.
const FORMAT: u8 = 2;

/// The most entries of an index: one for each record of a full chunk file.
const ENTRIES_MAX: usize = CHUNK_BYTES_MAX / RECORD_OVERHEAD;

#[cfg(test)]
mod tests {
    use synod_types::Digest;
    use synod_types::boundary::{Append, LedgerRange};
    use synod_types::chunk::file_name;

    use super::*;
    use crate::ledger::Ledger;
    use crate::ledger::chunk_file::ENTRY_BYTES;
    use crate::sync::Fsync;

    /// Three of these fill a file. Each is a region of its own.
    fn record(index: u64, size: usize) -> LogRecord {
        let (first_seqno, payload) = (Seqno(index), vec![index as u8; ENTRY_BYTES as usize + size].into());
        LogRecord { index: LogIndex(index), view: View(1), kind: EntryKind::Block, first_seqno, count: 1, payload }
    }

    struct World {
        ledger: Ledger,
        /// The first file, and its index.
        chunk: PathBuf,
        index: PathBuf,
        _directory: tempfile::TempDir,
    }

    impl World {
        fn new() -> Self {
            let directory = tempfile::tempdir().unwrap();
            let mut ledger = Ledger::open(directory.path(), Digest::default(), Fsync::Never).unwrap();
            ledger.set_chunk_bytes_max(4 * ENTRY_BYTES as usize);
            let records = (1..=7).map(|index| record(index, 0)).collect();
            ledger.write(&[Append { records, ..Append::default() }]).unwrap();
            let chunk = directory.path().join(file_name(LogIndex(1)));
            Self { ledger, index: chunk.with_extension("index"), chunk, _directory: directory }
        }

        /// Reads a record without any index in memory.
        fn read(&mut self, seqno: u64) -> Result<LogRecord, LedgerError> {
            self.ledger.limit_indexes(0);
            self.ledger.read(LedgerRange::Covering(Seqno(seqno))).map(|mut records| records.remove(0))
        }
    }

    /// A scan would find the damage in the last record.
    #[test]
    fn a_read_of_an_old_file_scans_only_its_region() {
        let mut world = World::new();
        let mut bytes = fs::read(&world.chunk).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(&world.chunk, bytes).unwrap();
        assert_eq!(world.read(2).unwrap(), record(2, 0));
        assert!(matches!(world.read(3), Err(LedgerError::FileDamaged { .. })));
        fs::remove_file(&world.index).unwrap();
        assert!(matches!(world.read(2), Err(LedgerError::FileDamaged { .. })));
    }

    #[test]
    fn a_region_that_ends_in_zeros_is_not_skipped() {
        let mut world = World::new();
        let mut bytes = fs::read(&world.chunk).unwrap();
        let end = FILE_HEADER_SIZE + 2 * (bytes.len() - FILE_HEADER_SIZE) / 3;
        bytes[end - 100..end].fill(0);
        fs::write(&world.chunk, bytes).unwrap();
        assert!(matches!(world.read(2), Err(LedgerError::RecordsUnreadable { .. })));
        let all = LedgerRange::Indexes { from: LogIndex(1), to: LogIndex(3), bytes_max: usize::MAX };
        assert!(matches!(world.ledger.read(all), Err(LedgerError::RecordsUnreadable { .. })));
    }

    #[test]
    fn unusable_indexes_are_written_again() {
        let mut world = World::new();
        let whole = fs::read(&world.index).unwrap();
        let of_other_file = fs::read(world.index.with_file_name(file_name(LogIndex(4))).with_extension("index"));
        let truncated = (0..whole.len()).map(|size| whole[..size].to_vec());
        let flipped = (0..whole.len()).map(|at| [&whole[..at], &[whole[at] ^ 1], &whole[at + 1..]].concat());
        for unusable in truncated.chain(flipped).chain([of_other_file.unwrap()]) {
            fs::write(&world.index, unusable).unwrap();
            assert_eq!(world.read(2).unwrap(), record(2, 0));
            assert_eq!(fs::read(&world.index).unwrap(), whole);
        }
    }

    #[test]
    fn an_index_from_before_a_truncation_is_not_used() {
        let mut world = World::new();
        let outdated = fs::read(&world.index).unwrap();
        let records = (2..=5).map(|index| record(index, 10)).collect();
        world.ledger.write(&[Append { truncate_from: Some(LogIndex(2)), records, ..Append::default() }]).unwrap();
        // A power loss may bring it back.
        fs::write(&world.index, outdated).unwrap();
        assert_eq!(world.read(3).unwrap(), record(3, 10));
    }
}
