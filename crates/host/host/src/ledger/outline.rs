//! The outline of a ledger: all blocks but those of applications. They change the signers and the governance tables, so a new node verifies
//! them before it starts.

use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{LogIndex, Untrusted};

use super::chunk_file::{ChunkFile, Place};
use super::gap::{START, has_gap};
use super::open::chunk_paths;
use super::{LedgerError, RecordReader};

/// The outline of one file.
pub type OutlinePart = Result<Vec<Untrusted<LogRecord>>, LedgerError>;

impl RecordReader {
    /// The outline between the genesis block and the committed record `before`. `None` if the files up to there have at most `bytes_min` bytes,
    /// if they have a gap, and on a raw device, which has no indexes to find the blocks with.
    ///
    /// # Errors
    /// If the directory or an archive is unreadable.
    pub fn outline(
        &self,
        before: LogIndex,
        bytes_min: u64,
    ) -> Result<Option<impl Iterator<Item = OutlinePart> + use<>>, LedgerError> {
        let Self::Directory(directory) = self else { return Ok(None) };
        if has_gap(directory) {
            return Ok(None);
        }
        let mut paths = chunk_paths(directory)?;
        paths.retain(|(first_index, _)| *first_index <= before);
        let next_indexes: Vec<_> = paths.iter().skip(1).map(|(first_index, _)| *first_index).chain([before]).collect();
        let file = |((first_index, path), next_index)| ChunkFile::later(Place::file(path), 0, first_index, next_index);
        let mut files: Vec<_> = paths.into_iter().zip(next_indexes).map(file).collect();
        let size = files.iter().map(ChunkFile::size).sum::<Result<u64, _>>()?;
        let Some(last) = files.pop().filter(|_| size > bytes_min) else { return Ok(None) };
        let reader = self.clone();
        // That file may still grow, so it has no stored index.
        let rest = std::iter::once_with(move || {
            let records = reader.starting_at(last.first_index)?;
            let records = records.map(|record| Ok(record?.danger_unchecked("the host reads its own file")));
            let records = records.take(before.0.saturating_sub(last.first_index.0) as usize);
            records.filter(|record| record.as_ref().map_or(true, is_in_outline)).collect()
        });
        let parts = files.into_iter().map(|file| file.outline()).chain(rest);
        Ok(Some(parts.map(|part| Ok(part?.into_iter().map(Untrusted::new).collect()))))
    }
}

/// Whether the record belongs to the outline.
pub(super) fn is_in_outline(record: &LogRecord) -> bool {
    record.kind == EntryKind::Block && record.index >= START && record.payload.get(KIND_AT) != Some(&APPLICATION)
}

/// A block begins with its format, the network's ID and its kind.
const KIND_AT: usize = 2 + 32;

/// The kind of an application block.
const APPLICATION: u8 = 2;
