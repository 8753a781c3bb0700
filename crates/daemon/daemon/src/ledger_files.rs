//! Reads the files of a ledger, beside a node that may be running.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use synod_crypto::VerifyingKey;
use synod_enclave::StoredLedger;
use synod_ledger::{GovernancePublic, SealedBlock};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::chunk::{Scan, file_name, parse_file_name};
use synod_types::limits::BLOCK_BYTES_MAX;
use synod_types::{Decode, LogIndex, NodeId};

use crate::failure::{Failure, Hint, cannot_read};
use crate::node_dir::LEDGER;

/// The ledger directory of the node in `dir`, or `dir` itself.
pub fn ledger_dir(dir: &Path) -> PathBuf {
    let inner = dir.join(LEDGER);
    if inner.is_dir() { inner } else { dir.to_path_buf() }
}

/// The chunk files of `dir`, or of the ledger in it, in order, with their sizes.
///
/// # Errors
/// If there are none, some are not fetched yet, or the directory is unreadable.
pub fn files(dir: &Path) -> Result<Vec<(PathBuf, u64)>, Failure> {
    let hint = "use a node's directory or its ledger directory";
    let dir = ledger_dir(dir);
    if synod_host::has_gap(&dir) {
        return Err(Failure::new(
            format!("{} lacks older records, which its node fetches after it has joined", dir.display()),
            "let the node run until synod node status no longer reports missing records, or use the ledger of another node",
        ));
    }
    let entries = fs::read_dir(&dir).map_err(cannot_read(&dir, hint))?;
    let mut files = Vec::new();
    for entry in entries {
        let entry = entry.hint(hint)?;
        if parse_file_name(&entry.file_name().to_string_lossy()).is_some() {
            // Archived files are links, and may be missing.
            let size = fs::metadata(entry.path()).map_or(0, |metadata| metadata.len());
            files.push((entry.path(), size));
        }
    }
    if files.is_empty() {
        return Err(Failure::new(format!("there is no ledger file in {}", dir.display()), hint));
    }
    // Names contain the first index with leading zeros, so they sort correctly.
    files.sort();
    Ok(files)
}

/// Reads the first record of the ledger in the directory `ledger`. The node may be running.
///
/// # Errors
/// If there is no record.
pub fn first_record(ledger: &Path) -> Result<LogRecord, Failure> {
    let path = ledger.join(file_name(LogIndex(1)));
    let hint = "use a node's directory whose ledger contains the genesis block";
    let mut bytes = Vec::new();
    let file = File::open(&path).map_err(cannot_read(&path, hint))?;
    file.take(FIRST_RECORD_BYTES_MAX).read_to_end(&mut bytes).map_err(cannot_read(&path, hint))?;
    let mut scan = Scan::new(Bytes::from(bytes)).hint(hint)?;
    let first = scan.next().ok_or_else(|| Failure::new(format!("{} contains no record", path.display()), hint))?;
    Ok(first.hint(hint)?.record)
}

/// The records of a ledger. The node may be running: an incomplete write ends them.
///
/// # Errors
/// If the directory is unreadable.
pub fn records(ledger: &Path) -> Result<impl Iterator<Item = io::Result<LogRecord>>, Failure> {
    Ok(records_in(files(ledger)?))
}

/// A ledger for a [`synod_enclave::LockedNode`]. The node may be running.
///
/// # Errors
/// If the directory is unreadable.
pub(crate) fn stored(ledger: &Path) -> Result<StoredLedger, Failure> {
    let files = files(ledger)?;
    Ok(StoredLedger::of(move || records_in(files.clone())))
}

fn records_in(files: Vec<(PathBuf, u64)>) -> impl Iterator<Item = io::Result<LogRecord>> {
    let read = |(path, _): (PathBuf, u64)| {
        let scan = fs::read(&path).and_then(|bytes| Scan::new(Bytes::from(bytes)).map_err(io::Error::other));
        let (scan, refused) = match scan {
            Ok(scan) => (Some(scan), None),
            Err(error) => (None, Some(Err(naming_file(&path, &error)))),
        };
        scan.into_iter().flatten().map_while(|placed| Some(Ok(placed.ok()?.record))).chain(refused)
    };
    files.into_iter().flat_map(read)
}

/// The error with the name of the ledger's file, and its place in the archive if it is there.
fn naming_file(path: &Path, error: &io::Error) -> io::Error {
    let archived = fs::read_link(path).map(|target| format!(", which was archived as {}", target.display()));
    io::Error::new(error.kind(), format!("cannot read {}{}: {error}", path.display(), archived.unwrap_or_default()))
}

/// The node list of a ledger. `first` is that of its genesis block. The node may be running.
///
/// # Errors
/// If the ledger is unreadable.
pub fn node_keys(
    ledger: &Path,
    first: BTreeMap<NodeId, VerifyingKey>,
) -> Result<BTreeMap<NodeId, VerifyingKey>, Failure> {
    let (mut nodes, hint) = (first, "use the directory of an up-to-date node whose ledger and archive are readable");
    for record in records(ledger)? {
        let record = record.hint(hint)?;
        if record.kind != EntryKind::Block {
            continue;
        }
        let block = SealedBlock::from_bytes(&record.payload).hint(hint)?;
        if block.header.kind.is_governance() {
            nodes = GovernancePublic::from_bytes(&block.public).hint(hint)?.nodes.unwrap_or(nodes);
        }
    }
    Ok(nodes)
}

/// The maximum read from a ledger's first file: its first record is a block of at most the largest size, with its
/// frame.
const FIRST_RECORD_BYTES_MAX: u64 = BLOCK_BYTES_MAX as u64 + (1 << 20);
