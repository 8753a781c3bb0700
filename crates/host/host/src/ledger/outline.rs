//! The outline of a ledger: all blocks but those of applications and certificates. They change the signers and the governance tables, so a
//! node verifies them before it starts from a snapshot that it has not written.

use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{LogIndex, Untrusted};

use super::chunk_file::ChunkFile;
use super::gap::START;
use super::{LedgerError, RecordReader};

/// The outline of one file.
pub type OutlinePart = Result<Vec<Untrusted<LogRecord>>, LedgerError>;

impl RecordReader {
    /// The outline after the genesis block, followed by the block with which the file of the committed record `needed` begins. So the new node's
    /// files get the same names and content as these.
    ///
    /// `None` if the files before have at most `bytes_min` bytes.
    ///
    /// # Errors
    /// If the directory or an archive is unreadable.
    pub fn outline(
        &self,
        needed: LogIndex,
        bytes_min: u64,
    ) -> Result<Option<impl Iterator<Item = OutlinePart> + use<>>, LedgerError> {
        let mut places = self.files()?;
        places.retain(|(first_index, ..)| *first_index <= needed);
        let last = loop {
            let Some((first_index, ..)) = places.pop().filter(|(first_index, ..)| *first_index > START) else {
                return Ok(None);
            };
            let first = self.stored_from(first_index)?.next().ok_or(LedgerError::NoSuchRecord(first_index))??;
            let first = first.danger_unchecked("the host reads its own file");
            if first.kind == EntryKind::Block {
                break first;
            }
        };
        let next_indexes: Vec<_> =
            places.iter().skip(1).map(|(first_index, ..)| *first_index).chain([last.index]).collect();
        let file = |((first_index, place, size), next_index)| ChunkFile::later(place, size, first_index, next_index);
        let files: Vec<_> = places.into_iter().zip(next_indexes).map(file).collect();
        if files.iter().map(ChunkFile::size).sum::<Result<u64, _>>()? <= bytes_min {
            return Ok(None);
        }
        let parts = files.into_iter().map(|file| file.outline()).chain([Ok(vec![last])]);
        Ok(Some(parts.map(|part| Ok(part?.into_iter().map(Untrusted::new).collect()))))
    }

    /// Stores the index of each full file that has none yet. An outline then needs no scan.
    ///
    /// # Errors
    /// If such a file is damaged or unreadable.
    pub fn store_indexes(&self) -> Result<(), LedgerError> {
        self.files()?.windows(2).try_for_each(|pair| {
            let ((first_index, place, size), (next_index, ..)) = (&pair[0], &pair[1]);
            ChunkFile::later(place.clone(), *size, *first_index, *next_index).load_index()
        })
    }
}

/// Whether the record belongs to the outline.
pub(super) fn is_in_outline(record: &LogRecord) -> bool {
    let is_left_out = matches!(record.payload.get(KIND_AT), Some(&(APPLICATION | CERTIFICATE)));
    record.kind == EntryKind::Block && record.index >= START && !is_left_out
}

/// A block begins with its format, the network's ID and its kind.
const KIND_AT: usize = 2 + 32;

/// The kind of an application block.
const APPLICATION: u8 = 2;

/// The kind of a block with a certificate. A leader writes up to ten a second.
const CERTIFICATE: u8 = 6;
