//! Reads the sealed files in a copy of a ledger, or beside a running node.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use synod_types::Untrusted;
use synod_types::boundary::SealedFiles;

use super::Kind;
use super::directory::SealedDirectory;
use super::payload_slots::{self, PayloadSlots};
use super::payloads::{self, PayloadDirectory};
use crate::ledger::RecordReader;
use crate::sync::Fsync;

impl Kind {
    /// The path of the file with this `number`, relative to the ledger's directory.
    pub fn file_name(self, number: u64) -> String {
        match self {
            Self::Payloads => format!("{}/{}", payloads::FOLDER, payloads::file_name(number)),
            _ => self.path(Path::new(""), number).display().to_string(),
        }
    }

    /// The inverse of [`Self::file_name`]; `None` for any other name.
    pub fn number_in(self, name: &str) -> Option<u64> {
        let number = match self {
            Self::Payloads => payloads::id_in(name.strip_prefix(payloads::FOLDER)?.strip_prefix('/')?)?,
            _ => self.number(Path::new(name))?,
        };
        (self.file_name(number) == name).then_some(number)
    }
}

/// A part of a file on its way to another machine.
pub struct FilePart {
    /// Its position in the file.
    pub offset: u64,
    /// The size of the whole file.
    pub file_size: u64,
    /// Its content.
    pub bytes: Bytes,
}

/// Reads the file with this `number`, in parts of a few MiB.
///
/// # Errors
/// If there is no such file.
pub fn parts_of(files: &dyn SealedFiles, number: u64) -> io::Result<impl Iterator<Item = io::Result<FilePart>>> {
    let file_size = files.size(number)?.danger_unchecked(ONLY_COPIED);
    Ok((0..file_size).step_by(PART_BYTES).map(move |offset| {
        let size = (file_size - offset).min(PART_BYTES as u64) as usize;
        Ok(FilePart { offset, file_size, bytes: files.read(number, offset, size)?.danger_unchecked(ONLY_COPIED) })
    }))
}

/// The size of a [`FilePart`]. Each needs a connection of its own.
const PART_BYTES: usize = 16 << 20;

const ONLY_COPIED: &str = "the file is only copied; an enclave authenticates it before any use";

/// The files of a `kind` in a copy of a ledger, or beside a running node. They can only be read.
pub fn files_in(directory: &Path, kind: Kind) -> Arc<dyn SealedFiles> {
    Arc::new(ReadOnly { directory: directory.into(), kind })
}

impl RecordReader {
    /// The payloads beside these records, only to read them. The node may be running. On a device, the list is that of this moment.
    /// `None` for the records that fill a gap.
    pub fn payloads(&self) -> Option<Arc<dyn SealedFiles>> {
        match self {
            Self::Directory(directory) => Some(files_in(directory, Kind::Payloads)),
            Self::Device(slots) => Some(Arc::new(PayloadSlots::open(Arc::clone(slots), None))),
            Self::Archived(local, _) => local.payloads(),
            _ => None,
        }
    }

    /// The payloads that the node has recently deleted on purpose. It records each before it removes the file.
    ///
    /// # Errors
    /// If the record is unreadable.
    pub fn deleted_payloads(&self) -> io::Result<BTreeSet<u64>> {
        match self {
            Self::Directory(directory) => payloads::deletions::read(directory),
            Self::Device(slots) => payload_slots::deletions::read(slots),
            Self::Archived(local, _) => local.deleted_payloads(),
            _ => Ok(BTreeSet::new()),
        }
    }
}

/// It keeps no file open, because a check reads a little of each.
#[derive(Debug)]
struct ReadOnly {
    directory: PathBuf,
    kind: Kind,
}

impl ReadOnly {
    fn open(&self) -> Box<dyn SealedFiles> {
        match self.kind {
            Kind::Payloads => Box::new(PayloadDirectory::unopened(&self.directory, Fsync::Never, None)),
            kind => Box::new(SealedDirectory::new(&self.directory, kind, Fsync::Never, None)),
        }
    }
}

impl SealedFiles for ReadOnly {
    fn list(&self) -> io::Result<Untrusted<Vec<u64>>> {
        self.open().list()
    }

    fn read(&self, number: u64, offset: u64, size: usize) -> io::Result<Untrusted<Bytes>> {
        self.open().read(number, offset, size)
    }

    fn size(&self, number: u64) -> io::Result<Untrusted<u64>> {
        self.open().size(number)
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

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_reader_removes_no_damaged_file() {
        let copy = tempfile::tempdir().unwrap();
        fs::create_dir(copy.path().join(payloads::FOLDER)).unwrap();
        for kind in [Kind::History, Kind::Payloads] {
            let path = copy.path().join(kind.file_name(1));
            fs::write(&path, "damaged").unwrap();
            let files = files_in(copy.path(), kind);
            files.discard(1);
            assert_eq!(files.size(1).unwrap().danger_unchecked(ONLY_COPIED), 7);
        }
    }

    #[test]
    fn each_number_has_one_name() {
        for kind in [Kind::Snapshot, Kind::Payloads] {
            assert_eq!(kind.number_in(&kind.file_name(17)), Some(17));
            assert_eq!(kind.number_in(&format!("other/{}", kind.file_name(17))), None);
        }
        assert_eq!(Kind::Payloads.number_in("payloads/017.sealed"), None);
    }
}
