//! Errors of the ledger files.

use std::io;
use std::path::{Path, PathBuf};

use synod_types::chunk::Damage;
use synod_types::{Digest, LogIndex, Seqno};

/// Why the ledger files are not usable, or an operation on them failed.
#[derive(Debug, thiserror::Error)]
pub enum LedgerError {
    /// An operation of the file system failed.
    #[error("cannot {doing} {path}")]
    Io {
        /// The operation.
        doing: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// An archived file is needed, and the archive cannot be read.
    #[error("{path} is in an archive that cannot be read")]
    ArchiveOffline {
        /// The link to the file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The network has replaced records that were committed so long ago that the node has archived them.
    #[error(
        "the network has another history from record {from} on, which this node has archived already; replace the node"
    )]
    ArchiveReplaced {
        /// The first replaced record.
        from: LogIndex,
    },
    /// The operation needs all files of a ledger in one place.
    #[error("{path} has old files in a bucket; synod backup makes a complete copy of the running node")]
    PartlyInBucket {
        /// The directory or device.
        path: PathBuf,
    },
    /// A sync failed. It is unknown what reached the disk, and a second sync may succeed without writing anything.
    #[error("cannot sync {path}")]
    SyncFailed {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// Another process uses the directory.
    #[error("{path} is in use by another process")]
    DirectoryInUse {
        /// The directory.
        path: PathBuf,
    },
    /// A file is damaged, or not a chunk file.
    #[error("{path} is {damage}")]
    FileDamaged {
        /// The file.
        path: PathBuf,
        /// Position and kind of the damage.
        damage: Damage,
    },
    /// A part of a file has fewer records than when it was indexed.
    #[error("{path} lacks records after byte {offset}")]
    RecordsUnreadable {
        /// The file.
        path: PathBuf,
        /// The offset of the part.
        offset: usize,
    },
    /// A file is truncated although a later one exists, which no crash explains.
    #[error("{path} ends early at byte {offset}, but a later file exists")]
    FileCutShort {
        /// The file.
        path: PathBuf,
        /// The end of its last complete record.
        offset: usize,
    },
    /// A ledger was to be copied here, but there is one.
    #[error("{path} already contains a ledger")]
    NotEmpty {
        /// The directory or device.
        path: PathBuf,
    },
    /// The vote record exceeds its space on a device.
    #[error("{path} has no room for a vote record of {size} bytes")]
    VoteTooLarge {
        /// The device.
        path: PathBuf,
        /// The size of the record.
        size: usize,
    },
    /// A device has fewer records than were synced to it.
    #[error("{path} has records up to byte {end}, but had more: up to byte {expected}")]
    RecordsMissing {
        /// The device.
        path: PathBuf,
        /// The end of the last record.
        end: u64,
        /// The end of the last record that was synced.
        expected: u64,
    },
    /// A file does not start with the record that its name or position requires.
    #[error("{path} starts with record {found} instead of {expected}")]
    FileOutOfOrder {
        /// The file.
        path: PathBuf,
        /// The expected index.
        expected: LogIndex,
        /// The index found.
        found: LogIndex,
    },
    /// A file belongs to another network.
    #[error("{path} belongs to network {found}, this node to {expected}")]
    NetworkDiffers {
        /// The file.
        path: PathBuf,
        /// The network of `node.toml`.
        expected: Digest,
        /// The network of the file.
        found: Digest,
    },
    /// The enclave appended a record that does not continue the ledger.
    #[error("record {found} does not continue the ledger: the next index is {expected:?}")]
    RecordOutOfOrder {
        /// The expected index.
        expected: Option<LogIndex>,
        /// The index of the record.
        found: LogIndex,
    },
    /// The node has joined from a snapshot, and has not fetched all earlier records yet.
    #[error("the node has not fetched the records before {end} yet")]
    OlderRecordsMissing {
        /// The first record after the gap.
        end: LogIndex,
    },
    /// The record has outlived the retention period.
    #[error("the records before {end} were deleted after their retention period")]
    Deleted {
        /// The first record that the node keeps after the genesis block.
        end: LogIndex,
    },
    /// The records for a repair are not the lost ones, or the intact ones have moved within the file.
    #[error("the records do not fit the damaged part of {path} at byte {offset}")]
    RepairDoesNotFit {
        /// The file.
        path: PathBuf,
        /// The beginning of the damaged part.
        offset: u64,
    },
    /// The ledger was truncated, or its gap was closed, while another thread checked or repaired a file.
    #[error("the files of the ledger have changed meanwhile")]
    FilesChanged,
    /// The record does not exist.
    #[error("the ledger has no record {0}")]
    NoSuchRecord(LogIndex),
    /// No block contains this transaction.
    #[error("no block in the ledger contains transaction {0}")]
    NoSuchTransaction(Seqno),
}

impl LedgerError {
    /// The file whose damage may have caused the error.
    pub fn path(&self) -> Option<&Path> {
        match self {
            Self::Io { doing: "read", path, .. }
            | Self::FileDamaged { path, .. }
            | Self::RecordsUnreadable { path, .. }
            | Self::FileCutShort { path, .. } => Some(path),
            _ => None,
        }
    }
}

/// Adds the operation and the path to an I/O error.
pub(crate) fn doing(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> LedgerError {
    move |source| LedgerError::Io { doing, path: path.into(), source }
}
