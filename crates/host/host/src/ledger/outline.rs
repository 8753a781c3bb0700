//! The outline of a ledger: all blocks but those of applications and certificates. They change the signers and the governance tables, so a
//! node verifies them before it starts from a snapshot that it has not written.

use std::collections::BTreeMap;

use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{LogIndex, Untrusted};

use super::chunk_file::{ChunkFile, Place};
use super::gap::START;
use super::read::check_kept;
use super::{LedgerError, RecordReader, doing};
use crate::bucket::chunk_name;

/// The outline of one file.
pub type OutlinePart = Result<Vec<Untrusted<LogRecord>>, LedgerError>;

/// Where a file is, with its [size](ChunkFile::size).
enum Source {
    Local(Place, u64),
    Bucket(u64),
}

impl Source {
    fn size(&self) -> Result<u64, LedgerError> {
        match self {
            Self::Local(place, size) => ChunkFile::later(place.clone(), *size, LogIndex(0), LogIndex(0)).size(),
            Self::Bucket(size) => Ok(*size),
        }
    }
}

impl RecordReader {
    /// The outline after the genesis block, followed by the block with which the file of the committed record `needed` begins. So the new node's
    /// files get the same names and content as these.
    ///
    /// `None` if the files before have at most `bytes_min` bytes, and nothing is deleted.
    ///
    /// # Errors
    /// If the directory or an archive directory is unreadable, a gap comes before `needed`, or that record is deleted.
    pub fn outline(
        &self,
        needed: LogIndex,
        bytes_min: u64,
    ) -> Result<Option<impl Iterator<Item = OutlinePart> + use<>>, LedgerError> {
        if let Some(end) = self.gap_end()?.filter(|end| *end <= needed) {
            return Err(LedgerError::OlderRecordsMissing { end });
        }
        check_kept(self.archive(), needed)?;
        let deleted_end = self.deleted_end();
        // The local files come first, because the archiver may move one meanwhile.
        let local =
            self.files()?.into_iter().map(|(first_index, place, size)| (first_index, Source::Local(place, size)));
        let mut sources: BTreeMap<LogIndex, Source> = local.collect();
        let archive = self.archive().cloned();
        let archived = archive.iter().flat_map(|archive| archive.ledger_files());
        sources.extend(archived.map(|file| (file.first_index, Source::Bucket(file.size))));
        sources.retain(|first_index, _| (deleted_end.unwrap_or_default()..=needed).contains(first_index));
        let last = loop {
            let Some((first_index, _)) = sources.pop_last().filter(|(first_index, _)| *first_index > START) else {
                return Ok(None);
            };
            let first = self.stored_from(first_index)?.next().ok_or(LedgerError::NoSuchRecord(first_index))??;
            let first = first.danger_unchecked("the host reads its own file");
            if first.kind == EntryKind::Block {
                break first;
            }
        };
        if deleted_end.is_none() && sources.values().map(Source::size).sum::<Result<u64, _>>()? <= bytes_min {
            return Ok(None);
        }
        let kept = self.kept_outline(deleted_end)?;
        let next_indexes: Vec<_> = sources.keys().skip(1).copied().chain([last.index]).collect();
        let parts = sources.into_iter().zip(next_indexes).map(move |((first_index, source), next_index)| {
            let archived = archive.as_ref().and_then(|archive| Some((archive, archive.file_with(first_index)?)));
            match (archived, source) {
                (Some((archive, file)), _) => archive
                    .outline_of(&file)
                    .map_err(doing("read the catalog's entry for", chunk_name(first_index).as_ref())),
                (None, Source::Local(place, size)) => ChunkFile::later(place, size, first_index, next_index).outline(),
                (None, Source::Bucket(_)) => Err(LedgerError::FilesChanged),
            }
        });
        let parts = kept.map(Ok).into_iter().chain(parts).chain([Ok(vec![last])]);
        Ok(Some(parts.map(|part| Ok(part?.into_iter().map(Untrusted::new).collect()))))
    }

    /// The outline of the deleted part, if that still ends where the caller has `expected`.
    fn kept_outline(&self, expected: Option<LogIndex>) -> Result<Option<Vec<LogRecord>>, LedgerError> {
        let Some(archive) = self.archive() else { return Ok(None) };
        let kept = archive.kept_outline.read().map_err(doing("read", "the outline of the deleted records".as_ref()))?;
        let (blocks, end) = kept.unzip();
        if end == expected { Ok(blocks) } else { Err(LedgerError::FilesChanged) }
    }

    /// Stores the index of each full file that has none yet. An outline then needs no scan.
    ///
    /// # Errors
    /// If such a file is damaged or unreadable.
    pub fn store_indexes(&self) -> Result<(), LedgerError> {
        // After a deletion, the next file does not continue the first one.
        let skipped = usize::from(self.deleted_end().is_some());
        self.files()?.windows(2).skip(skipped).try_for_each(|pair| {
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
