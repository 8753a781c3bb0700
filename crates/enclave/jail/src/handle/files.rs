//! Serves the worker's requests for the files with history. It can name no other files.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::{io, thread};

use synod_transport::Lock;
use synod_types::boundary::SealedFiles;
use synod_types::limits::VALUE_BYTES_MAX;

use super::process::Process;
use crate::pipes::{Channel, violation};
use crate::protocol::storage::{FileRequest, FileResponse};

/// The threads that serve one worker. Dropping this ends the worker, and leaves the files as a restart of the node would.
pub struct FileServer {
    process: Arc<Process>,
    threads: Vec<JoinHandle<io::Result<()>>>,
}

impl FileServer {
    pub fn start(
        process: &Arc<Process>,
        files: Arc<dyn SealedFiles>,
        channels: impl IntoIterator<Item = Channel>,
    ) -> io::Result<Self> {
        let files = Arc::new(CheckedFiles::new(files));
        let mut server = Self { process: Arc::clone(process), threads: Vec::new() };
        for channel in channels {
            let files = Arc::clone(&files);
            let process = Arc::clone(process);
            server
                .threads
                .push(thread::Builder::new().name("files".into()).spawn(move || process.guard(files.serve(channel)))?);
        }
        Ok(server)
    }
}

impl Drop for FileServer {
    fn drop(&mut self) {
        self.process.kill();
        // The next worker must not meet a write of this one.
        self.threads.drain(..).for_each(|thread| drop(thread.join()));
    }
}

/// Holds the worker to the contract of [`SealedFiles`], on which the host relies.
pub struct CheckedFiles {
    files: Arc<dyn SealedFiles>,
    /// Locked for the whole of each change.
    leftovers: Lock<Leftovers>,
}

/// The files that no list shows. The next worker may use their numbers again.
#[derive(Default)]
struct Leftovers {
    /// With their sizes.
    incomplete: BTreeMap<u64, usize>,
    discarded: BTreeSet<u64>,
}

impl CheckedFiles {
    pub fn new(files: Arc<dyn SealedFiles>) -> Self {
        Self { files, leftovers: Lock::default() }
    }

    fn serve(&self, mut worker: Channel) -> io::Result<()> {
        loop {
            let response = self.respond(worker.receive()?);
            worker.send(&response.unwrap_or_else(|error| FileResponse::Failed(error.to_string())))?;
        }
    }

    pub fn respond(&self, request: FileRequest) -> io::Result<FileResponse> {
        match request {
            FileRequest::List => return self.list().map(FileResponse::Numbers),
            FileRequest::Read { number, offset, size } => {
                if size as usize > PAGE_BYTES_MAX || i64::try_from(offset).is_err() {
                    return Err(violation("no page has this size and offset"));
                }
                let page = self.files.read(number, offset, size as usize)?;
                return Ok(FileResponse::Bytes(page.danger_unchecked("the worker authenticates each page")));
            }
            FileRequest::Append { number, bytes } => self.append(number, &bytes)?,
            FileRequest::Complete(number) => {
                let incomplete = &mut self.leftovers.lock().incomplete;
                incomplete.get(&number).filter(|size| **size > 0).ok_or_else(|| violation("the file was not begun"))?;
                self.files.complete(number)?;
                incomplete.remove(&number);
            }
            FileRequest::Remove(number) => {
                let mut leftovers = self.leftovers.lock();
                self.files.remove(number);
                leftovers.incomplete.remove(&number);
                leftovers.discarded.remove(&number);
            }
            FileRequest::Discard(number) => {
                let discarded = &mut self.leftovers.lock().discarded;
                if self.list()?.contains(&number) {
                    self.files.discard(number);
                    discarded.insert(number);
                }
            }
            FileRequest::SetArchivable { number, is_archivable } => {
                check_number(number)?;
                self.files.set_archivable(number, is_archivable);
            }
        }
        Ok(FileResponse::Done)
    }

    fn append(&self, number: u64, bytes: &[u8]) -> io::Result<()> {
        check_number(number)?;
        let Leftovers { incomplete, discarded } = &mut *self.leftovers.lock();
        if !incomplete.contains_key(&number)
            && (incomplete.len() == INCOMPLETE_FILES_MAX
                || discarded.contains(&number)
                || self.list()?.contains(&number))
        {
            return Err(violation("the file exists, or too many are incomplete"));
        }
        let size = incomplete.entry(number).or_default();
        self.files.append(number, bytes)?;
        *size += bytes.len();
        Ok(())
    }

    fn list(&self) -> io::Result<Vec<u64>> {
        Ok(self.files.list()?.danger_unchecked("the worker compares the numbers with its manifest"))
    }
}

/// The next worker must find a higher number.
fn check_number(number: u64) -> io::Result<()> {
    u32::try_from(number).map(drop).map_err(|_| violation("the number of the file is too high"))
}

impl Drop for CheckedFiles {
    fn drop(&mut self) {
        let leftovers = self.leftovers.lock();
        // A peer may have replaced a discarded file.
        let complete = if leftovers.discarded.is_empty() { Vec::new() } else { self.list().unwrap_or_default() };
        let discarded = leftovers.discarded.iter().filter(|number| !complete.contains(number));
        leftovers.incomplete.keys().chain(discarded).for_each(|number| self.files.remove(*number));
    }
}

/// The most that a worker reads from a file at once, in bytes: a page is little larger than the largest value.
const PAGE_BYTES_MAX: usize = 2 * VALUE_BYTES_MAX;

/// Files that a worker may write at once: more than one for each level of merges.
const INCOMPLETE_FILES_MAX: usize = 16;
