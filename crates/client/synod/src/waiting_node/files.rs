//! Copies snapshots and history from and to a node in its virtual machine.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use hyper::{Method, StatusCode};
use serde::Deserialize;
use synod_daemon::ledger_files::shared_snapshots;
use synod_daemon::setup::{BODY_BYTES_MAX, FilesPath};
use synod_host::{FilePart, SealedKind, SnapshotSource, Transfer, parts_of};
use synod_types::Untrusted;
use synod_types::boundary::SealedFiles;

use super::WaitingNode;
use crate::failure::{Failure, unreadable};
use crate::output;
use crate::runtime::wait_for;

impl WaitingNode {
    /// The node's files of each kind. Each list is that of its first use. Read them outside of a runtime.
    pub fn sealed_files(self: &Arc<Self>) -> BTreeMap<SealedKind, Arc<dyn SealedFiles>> {
        let files = |kind| Arc::new(RemoteFiles { node: Arc::clone(self), kind, sizes: OnceLock::new() }) as _;
        SealedKind::ALL.into_iter().map(|kind| (kind, files(kind))).collect()
    }

    /// Sends the snapshots and the history of the ledger's `copy`, if it has a snapshot that a recovery can use. Call it outside of a runtime.
    ///
    /// # Errors
    /// If a file is unreadable, the connection fails, or the node refuses.
    pub fn send_snapshots(&self, copy: &Path) -> Result<(), Failure> {
        let source = SnapshotSource::Directory(copy, Transfer::Copy);
        if shared_snapshots(source).map_err(unreadable(copy))?.is_empty() {
            return Ok(());
        }
        let (spinner, mut sent) = (output::spinner("sending the snapshots and the history"), 0);
        for kind in SealedKind::ALL {
            let files = source.files(kind);
            for number in files.list().map_err(unreadable(copy))?.danger_unchecked("the node authenticates each file") {
                for part in parts_of(&*files, number).map_err(unreadable(copy))? {
                    let FilePart { offset, file_size, bytes } = part.map_err(unreadable(copy))?;
                    sent += bytes.len();
                    let path = FilesPath { kind, part: Some([number, offset, file_size]) };
                    if self.send_if_known(Method::POST, path, bytes)?.is_none() {
                        return Ok(());
                    }
                    spinner.set_message(format!("sent {} MiB of snapshots and history", sent >> 20));
                }
            }
        }
        Ok(())
    }

    /// `None` if the node has no such file, or is of release 0.2.0, which lacks these paths.
    fn send_if_known(&self, method: Method, path: FilesPath, body: Bytes) -> Result<Option<Bytes>, Failure> {
        let response = wait_for(self.send(method, &path.to_string(), body))?;
        (response.status != StatusCode::NOT_FOUND).then(|| response.into_body()).transpose()
    }
}

/// The files of one kind. They can only be read.
struct RemoteFiles {
    node: Arc<WaitingNode>,
    kind: SealedKind,
    sizes: OnceLock<BTreeMap<u64, u64>>,
}

impl RemoteFiles {
    fn get(&self, part: Option<[u64; 3]>) -> io::Result<Option<Bytes>> {
        let response = self.node.send_if_known(Method::GET, FilesPath { kind: self.kind, part }, Bytes::new());
        response.map_err(|failure| io::Error::other(failure.message()))
    }

    fn sizes(&self) -> io::Result<&BTreeMap<u64, u64>> {
        #[derive(Default, Deserialize)]
        struct List {
            sizes: BTreeMap<u64, u64>,
        }
        if let Some(sizes) = self.sizes.get() {
            return Ok(sizes);
        }
        let list = self.get(None)?.map(|list| serde_json::from_slice(&list)).transpose().map_err(io::Error::other)?;
        let List { sizes } = list.unwrap_or_default();
        Ok(self.sizes.get_or_init(|| sizes))
    }
}

impl std::fmt::Debug for RemoteFiles {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("RemoteFiles").field("kind", &self.kind).finish_non_exhaustive()
    }
}

impl SealedFiles for RemoteFiles {
    fn list(&self) -> io::Result<Untrusted<Vec<u64>>> {
        Ok(Untrusted::new(self.sizes()?.keys().copied().collect()))
    }

    fn size(&self, number: u64) -> io::Result<Untrusted<u64>> {
        Ok(Untrusted::new(*self.sizes()?.get(&number).ok_or(ErrorKind::NotFound)?))
    }

    fn read(&self, number: u64, offset: u64, size: usize) -> io::Result<Untrusted<Bytes>> {
        // The size may come from a damaged file.
        let rest = self.sizes()?.get(&number).ok_or(ErrorKind::NotFound)?.saturating_sub(offset);
        if size as u64 > rest || size > BODY_BYTES_MAX {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        match self.get(Some([number, offset, size as u64]))? {
            Some(bytes) if bytes.len() == size => Ok(Untrusted::new(bytes)),
            Some(_) => Err(ErrorKind::UnexpectedEof.into()),
            None => Err(ErrorKind::NotFound.into()),
        }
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
