//! The history as one ascending sequence of entries. Unlike its files, that sequence is the same on all nodes.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use synod_kv::{HistoryError, Merged};
use synod_types::Seqno;
use synod_types::boundary::SealedFiles;
use synod_types::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};

use crate::file::{Pages, Span};
use crate::manifest::Manifest;
use crate::store::OWN_LEVEL_MAX;
use crate::writer::{Locations, Writer};

type Source<'s> = Box<dyn Iterator<Item = Result<(Vec<u8>, Vec<u8>), HistoryError>> + 's>;

/// Passes each key and its newest value to `visit`: those in the files of `manifest`, and the `recent` ones.
///
/// # Errors
/// If a file is not readable, or `visit` fails.
pub fn read_sequence(
    files: Arc<dyn SealedFiles>,
    manifest: &[u8],
    recent: BTreeMap<Vec<u8>, Vec<u8>>,
    mut visit: impl FnMut(&[u8], &[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let pages = Pages::new(files);
    let listed = Manifest::decode(manifest).map_err(io::Error::other)?;
    if listed.runs.is_some() {
        return Err(io::Error::other("the history is being converted to segments"));
    }
    let mut sources: Vec<Source<'_>> = Vec::new();
    for file in &listed.own {
        sources.push(Box::new(file.entries(&pages, &[])));
    }
    sources.push(Box::new(recent.into_iter().map(Ok)));
    for entry in Merged::new(sources) {
        let (key, value) = entry.map_err(io::Error::other)?;
        visit(&key, &value)?;
    }
    Ok(())
}

/// Writes the sequence of another node to one file. If it does not finish, the file is removed.
pub struct SequenceWriter {
    files: Arc<dyn SealedFiles>,
    locations: Locations,
    /// `None` before the first entry.
    writer: Option<Writer>,
}

impl SequenceWriter {
    /// Begins on a node without other files. `seed` must be random.
    pub fn begin(files: Arc<dyn SealedFiles>, seed: [u8; 32]) -> Self {
        Self { files, locations: Locations::new(1, seed), writer: None }
    }

    /// Adds the next entry.
    ///
    /// # Errors
    /// If no history has it at this place, or the host cannot write.
    pub fn add(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        // The key begins with the name of its map.
        if key.len() > 2 * KEY_BYTES_MAX || value.len() > VALUE_BYTES_MAX {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "an entry is too large"));
        }
        let writer =
            self.writer.get_or_insert_with(|| Writer::without_digests(Arc::clone(&self.files), self.locations.next()));
        if writer.last_key().is_some_and(|last| key <= last) {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the entries are not in order"));
        }
        if writer.maps() > SEQUENCE_MAPS_MAX {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "there are too many maps"));
        }
        writer.add(key, value).map(drop)
    }

    /// Ends the history after the transaction `upto`, and returns the manifest for [`Store::open`](crate::Store::open).
    ///
    /// # Errors
    /// If the host cannot write.
    pub fn finish(self, upto: Seqno) -> io::Result<Vec<u8>> {
        let mut files = Vec::new();
        if let Some(writer) = self.writer {
            // It may have any size, so it is never merged.
            files.push(Arc::new(writer.finish(Span { level: OWN_LEVEL_MAX, upto, last_run: 0 })?));
        }
        Ok(Manifest { own: files, ..Manifest::default() }.encode())
    }
}

/// The most append-only maps in a certified snapshot. Two keys of each stay in memory: at most 256 MiB.
const SEQUENCE_MAPS_MAX: usize = 1 << 16;
