//! The files with the content of payloads. All calls block.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use synod_payloads::{Record, Refusal};
use synod_types::boundary::SealedFiles;

/// One file for each payload, with its ID as the number.
pub struct Store {
    files: Arc<dyn SealedFiles>,
    /// Whether the last write has failed. Clients cause writes, and must not fill the log.
    is_failing: AtomicBool,
}

impl Store {
    pub const fn new(files: Arc<dyn SealedFiles>) -> Self {
        Self { files, is_failing: AtomicBool::new(false) }
    }

    /// The IDs of the files.
    pub fn list(&self) -> io::Result<BTreeSet<u64>> {
        self.files.list()?.check(|ids| Ok(ids.into_iter().collect()))
    }

    /// The content, if this node has it. Removes a damaged file, so that it counts as missing.
    pub fn read(&self, id: u64, record: &Record) -> Option<Bytes> {
        let content = match self.files.read(id, 0, record.sealed_size()) {
            Ok(sealed) => sealed.check(|sealed| record.open(&sealed).ok_or(())).ok(),
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => None,
            // It may be the only copy, and readable later.
            Err(_) => return None,
        };
        if content.is_none() {
            self.files.discard(id);
        }
        content.map(Bytes::from)
    }

    /// Checks the content, and syncs it to disk.
    pub fn write(&self, id: u64, record: &Record, content: &[u8]) -> Result<(), Refusal> {
        let sealed = record.seal(content).ok_or(Refusal::ContentDiffers)?;
        if self.read(id, record).is_some() {
            return Ok(());
        }
        let written = self.files.append(id, &sealed).and_then(|()| self.files.complete(id));
        let was_failing = self.is_failing.swap(written.is_err(), Ordering::Relaxed);
        written.map_err(|error| {
            self.files.remove(id);
            if !was_failing {
                tracing::warn!(%error, hint = "check the disk of the ledger", "cannot store a payload");
            }
            Refusal::ContentNotStored
        })
    }

    pub fn remove(&self, id: u64) {
        self.files.remove(id);
    }
}
