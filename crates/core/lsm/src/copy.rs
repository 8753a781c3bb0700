//! Copies the entries of one node to another. Each node has its own files and keys.

use std::io;
use std::sync::Arc;

use synod_kv::{DiskMaps, HistoryError, Merged};
use synod_types::Seqno;
use synod_types::boundary::SealedFiles;
use zeroize::Zeroizing;

use crate::SortedFiles;
use crate::file::Writer;
use crate::files::Pages;

/// How the copy continues on the other node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CopyEnd {
    /// The last transaction whose entries are included.
    pub upto: Seqno,
    /// How often most entries were merged.
    pub level: u8,
}

impl SortedFiles {
    /// All entries, ascending. The files stay on disk until the iterator is dropped.
    pub fn entries(&self) -> impl Iterator<Item = Result<(Vec<u8>, Vec<u8>), HistoryError>> + use<> {
        Merged::new(self.files.iter().map(|file| file.entries(&self.pages)))
    }

    /// What [`FilesCopy::finish`] needs after these entries.
    pub fn copy_end(&self) -> CopyEnd {
        CopyEnd { upto: self.upto(), level: self.files.first().map_or(0, |file| file.level) }
    }
}

/// Writes the entries of another node to a new file.
pub struct FilesCopy {
    files: Arc<dyn SealedFiles>,
    writer: Writer,
    last: Vec<u8>,
}

impl FilesCopy {
    /// Begins a copy on a node without other files. `secret` must be random.
    pub fn begin(files: Arc<dyn SealedFiles>, secret: Zeroizing<[u8; 32]>) -> Self {
        Self { writer: Writer::begin(Arc::clone(&files), FIRST, secret), files, last: Vec::new() }
    }

    /// Adds an entry.
    ///
    /// # Errors
    /// If the key does not follow the previous one, or the host cannot write.
    pub fn add(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        if *key <= *self.last {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the entries are not in order"));
        }
        self.last.clear();
        self.last.extend_from_slice(key);
        self.writer.add(key, value).map(drop)
    }

    /// Ends the copy, and returns the [manifest](DiskMaps::manifest) for [`Store::open`](crate::Store::open).
    ///
    /// # Errors
    /// If the host cannot write.
    pub fn finish(self, CopyEnd { upto, level }: CopyEnd) -> io::Result<Vec<u8>> {
        let file = Arc::new(self.writer.finish(level, upto)?);
        Ok(SortedFiles { pages: Arc::new(Pages::new(self.files)), files: vec![file] }.manifest())
    }
}

/// The number of the first file of a node.
const FIRST: u64 = 1;
