//! Copies the files of one node to another, leaf by leaf. Each node has its own numbers and keys for them.
//!
//! ```text
//! part = 0, a leaf: bytes           the next one of this file
//!      | 1, level u8, upto u64      the end of a file
//! ```

use std::io;
use std::sync::Arc;

use synod_kv::{HistoryError, Table};
use synod_types::boundary::SealedFiles;
use synod_types::codec::DecodeReason;
use synod_types::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use synod_types::{Decode, DecodeError, Decoder, Encode, Encoder, Seqno};

use crate::SortedFiles;
use crate::file::{PAGE_BYTES, Span};
use crate::manifest::Manifest;
use crate::writer::{Locations, Writer};

/// A part of a copy.
pub enum CopyPart {
    /// The next entries of a file. There is at least one.
    Leaf(Table),
    /// The end of a file.
    FileEnd {
        /// How often its entries were merged.
        level: u8,
        /// The last transaction whose entries are included.
        upto: Seqno,
    },
}

impl Encode for CopyPart {
    fn encode(&self, out: &mut Encoder) {
        match self {
            Self::Leaf(leaf) => {
                0u8.encode(out);
                out.bytes(leaf.as_bytes());
            }
            Self::FileEnd { level, upto } => {
                1u8.encode(out);
                level.encode(out);
                upto.encode(out);
            }
        }
    }
}

impl Decode for CopyPart {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let part = match u8::decode(input.reading("history"))? {
            0 => Table::checked(input.bytes(LEAF_BYTES_MAX)?).map(Self::Leaf),
            1 => Some(Self::FileEnd { level: u8::decode(input)?, upto: Seqno::decode(input)? }),
            _ => None,
        };
        part.ok_or_else(|| input.error(DecodeReason::ValueNotAllowed))
    }
}

impl SortedFiles {
    /// The parts of all files, oldest first. Fails once the first run has begun.
    pub fn copy_parts(&self) -> impl Iterator<Item = Result<CopyPart, HistoryError>> {
        let refusal = self.listed.runs.map(|_| Err(HistoryError::Unreadable));
        refusal.into_iter().chain(self.listed.own.iter().flat_map(|file| {
            let end = CopyPart::FileEnd { level: file.span.level, upto: file.span.upto };
            file.leaves(&self.pages).map(|leaf| leaf.map(CopyPart::Leaf)).chain([Ok(end)])
        }))
    }
}

/// Writes the parts of another node to new files. If it does not finish, [`Store::open`](crate::Store::open) removes them.
pub struct FilesCopy {
    host: Arc<dyn SealedFiles>,
    locations: Locations,
    complete: Manifest,
    /// `None` between files.
    writer: Option<Writer>,
}

impl FilesCopy {
    /// Begins a copy on a node without other files. `seed` must be random.
    pub fn begin(files: Arc<dyn SealedFiles>, seed: [u8; 32]) -> Self {
        Self { host: files, locations: Locations::new(1, seed), complete: Manifest::default(), writer: None }
    }

    /// Adds the next part.
    ///
    /// # Errors
    /// If no [`Store`](crate::Store) has parts in this order, or the host cannot write.
    pub fn add(&mut self, part: CopyPart) -> io::Result<()> {
        let files = &mut self.complete.own;
        match part {
            CopyPart::Leaf(leaf) => {
                let begin = || Writer::without_digests(Arc::clone(&self.host), self.locations.next());
                let writer = self.writer.get_or_insert_with(begin);
                if writer.last_key().is_some_and(|last| *leaf.key(0) <= *last) {
                    return Err(invalid("the entries are not in order"));
                }
                writer.add_leaf(&leaf)
            }
            CopyPart::FileEnd { level, upto } => {
                let writer = self.writer.take().ok_or_else(|| invalid("a file is empty"))?;
                // Merges rely on this order.
                if files.last().is_some_and(|last| last.span.level < level || last.span.upto >= upto) {
                    return Err(invalid("the files are not in order"));
                }
                if files.len() == FILES_MAX {
                    return Err(invalid("there are too many files"));
                }
                files.push(Arc::new(writer.finish(Span { level, upto, last_run: 0 })?));
                Ok(())
            }
        }
    }

    /// Ends the copy, and returns the [manifest](synod_kv::DiskMaps::manifest) for [`Store::open`](crate::Store::open).
    ///
    /// # Errors
    /// If the last file has no end.
    pub fn finish(self) -> io::Result<Vec<u8>> {
        if self.writer.is_some() { Err(invalid("the last file has no end")) } else { Ok(self.complete.encode()) }
    }
}

fn invalid(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

/// The most files in a copy: those of the last level would have over 100 TB.
const FILES_MAX: usize = 4_096;

/// More than the largest leaf: entries of one byte, each with twelve for its sizes and offset, and then the largest entry.
const LEAF_BYTES_MAX: usize = 13 * PAGE_BYTES + 2 * KEY_BYTES_MAX + VALUE_BYTES_MAX;
