//! The files with history, which the worker reaches only through the manager.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Condvar, PoisonError};

use bytes::Bytes;
use synod_transport::Lock;
use synod_types::boundary::SealedFiles;
use synod_types::{Untrusted, redacted_debug};

use crate::pipes::{Channel, FILE_CHANNELS, violation};
use crate::protocol::storage::{FileRequest, FileResponse};

/// Each operation takes an idle channel.
pub struct ManagerFiles {
    idle: Lock<Vec<Channel>>,
    returned: Condvar,
    archive: Lock<ArchiveReads>,
    archive_read_ended: Condvar,
}

/// The reads that may wait for a bucket. They leave channels to the others, on which commits depend.
#[derive(Default)]
struct ArchiveReads {
    /// The files that the host may have archived.
    files: BTreeSet<u64>,
    running: usize,
}

redacted_debug! { ManagerFiles {} }

impl ManagerFiles {
    pub fn new(channels: impl Into<Vec<Channel>>) -> Self {
        Self {
            idle: Lock::new(channels.into()),
            returned: Condvar::new(),
            archive: Lock::default(),
            archive_read_ended: Condvar::new(),
        }
    }

    /// Like [`Self::ask`], for a read of the file `number`.
    fn ask_to_read(&self, number: u64, request: &FileRequest) -> io::Result<FileResponse> {
        let archive = self.archive.lock();
        if !archive.files.contains(&number) {
            drop(archive);
            return self.ask(request);
        }
        let archive = self.archive_read_ended.wait_while(archive, |archive| archive.running == ARCHIVE_READS_MAX);
        archive.unwrap_or_else(PoisonError::into_inner).running += 1;
        let response = self.ask(request);
        self.archive.lock().running -= 1;
        self.archive_read_ended.notify_one();
        response
    }

    fn ask(&self, request: &FileRequest) -> io::Result<FileResponse> {
        let idle = self.returned.wait_while(self.idle.lock(), |idle| idle.is_empty());
        let mut channel = idle.unwrap_or_else(PoisonError::into_inner).pop().expect("waited for one");
        let response = channel.ask(request);
        self.idle.lock().push(channel);
        self.returned.notify_one();
        match response? {
            FileResponse::Failed(reason) => Err(io::Error::other(reason)),
            response => Ok(response),
        }
    }
}

impl SealedFiles for ManagerFiles {
    fn list(&self) -> io::Result<Untrusted<Vec<u64>>> {
        match self.ask(&FileRequest::List)? {
            FileResponse::Numbers(numbers) => Ok(Untrusted::new(numbers)),
            _ => Err(violation("the response is not a list")),
        }
    }

    fn append(&self, number: u64, bytes: &[u8]) -> io::Result<()> {
        self.ask(&FileRequest::Append { number, bytes: Bytes::copy_from_slice(bytes) }).map(drop)
    }

    fn complete(&self, number: u64) -> io::Result<()> {
        self.ask(&FileRequest::Complete(number)).map(drop)
    }

    fn read(&self, number: u64, offset: u64, size: usize) -> io::Result<Untrusted<Bytes>> {
        match self
            .ask_to_read(number, &FileRequest::Read { number, offset, size: size.try_into().map_err(violation)? })?
        {
            FileResponse::Bytes(bytes) => Ok(Untrusted::new(bytes)),
            _ => Err(violation("the response is not a page")),
        }
    }

    fn remove(&self, number: u64) {
        let _ = self.ask(&FileRequest::Remove(number));
    }

    fn discard(&self, number: u64) {
        let _ = self.ask(&FileRequest::Discard(number));
    }

    fn set_archivable(&self, number: u64, is_archivable: bool) {
        if is_archivable {
            self.archive.lock().files.insert(number);
        } else {
            self.archive.lock().files.remove(&number);
        }
        let _ = self.ask(&FileRequest::SetArchivable { number, is_archivable });
    }
}

/// The most reads of archivable files at once. One channel remains for the executor, and one for the thread that writes files.
const ARCHIVE_READS_MAX: usize = FILE_CHANNELS - 2;
