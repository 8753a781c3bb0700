//! The bucket to which a node moves old files, for a command that reads the node's directory. The node may move more files meanwhile.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use synod_host::{Archive, Objects, SealedKind, files_in};
use synod_types::Untrusted;
use synod_types::boundary::SealedFiles;

use crate::bucket;
use crate::failure::Failure;

/// The archive of one ledger. It is empty unless the node has ever had a bucket.
#[derive(Debug)]
pub struct NodeArchive {
    directory: PathBuf,
    bucket: Option<Arc<dyn Objects>>,
}

impl NodeArchive {
    /// For the ledger in `directory`. `bucket` has the archive's URL, and the node's directory with the credentials. No request is sent
    /// before an archived file is read.
    pub fn new(directory: &Path, bucket: Option<&(String, PathBuf)>) -> Result<Arc<Self>, Failure> {
        let bucket = bucket.map(|(url, node)| bucket::connect_node(url, node)).transpose()?;
        Ok(Arc::new(Self { directory: directory.into(), bucket: bucket.map(bucket::with_retries) }))
    }

    /// What the node has archived until now.
    pub fn open(&self) -> io::Result<Arc<Archive>> {
        Archive::of_directory(&self.directory, self.bucket.clone())
    }

    /// The node's files with history, each as a whole.
    pub fn history(self: &Arc<Self>) -> io::Result<Arc<dyn SealedFiles>> {
        Ok(Arc::new(MovingHistory { archive: Arc::clone(self), known: Mutex::new(self.current_history()?) }))
    }

    fn current_history(&self) -> io::Result<Arc<dyn SealedFiles>> {
        Ok(self.open()?.history_with(files_in(&self.directory, SealedKind::History)))
    }
}

/// History whose parts may move to the archive. It can only be read.
#[derive(Debug)]
struct MovingHistory {
    archive: Arc<NodeArchive>,
    /// The places of the parts when the catalog was last read.
    known: Mutex<Arc<dyn SealedFiles>>,
}

impl MovingHistory {
    /// Repeats `access` with the current catalog if a local file has vanished.
    fn follow<T>(&self, access: impl Fn(&dyn SealedFiles) -> io::Result<T>) -> io::Result<T> {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        match access(&**known) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                *known = self.archive.current_history()?;
                access(&**known)
            }
            result => result,
        }
    }
}

impl SealedFiles for MovingHistory {
    fn list(&self) -> io::Result<Untrusted<Vec<u64>>> {
        // A whole file may have moved since the catalog was read. The first list then lacks it, but the second one has it.
        let mut numbers = self.follow(|files| files.list())?.danger_unchecked(PASSED_ON);
        numbers.extend(self.archive.current_history()?.list()?.danger_unchecked(PASSED_ON));
        numbers.sort_unstable();
        numbers.dedup();
        Ok(Untrusted::new(numbers))
    }

    fn read(&self, number: u64, offset: u64, size: usize) -> io::Result<Untrusted<Bytes>> {
        self.follow(|files| files.read(number, offset, size))
    }

    fn size(&self, number: u64) -> io::Result<Untrusted<u64>> {
        self.follow(|files| files.size(number))
    }

    fn append(&self, _: u64, _: &[u8]) -> io::Result<()> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn complete(&self, _: u64) -> io::Result<()> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn remove(&self, _: u64) {}

    fn discard(&self, _: u64) {}
}

const PASSED_ON: &str = "the list is passed on as untrusted";
