//! Compares the snapshots and the history in a copy with their [trailers](synod_types::trailer). That needs no keys.

use std::io::{self, ErrorKind};
use std::ops::Range;

use bytes::Bytes;
use synod_daemon::ledger_files::versions::{PART_BYTES, end_of};
use synod_daemon::ledger_files::{LedgerStore, shared_snapshots};
use synod_host::SealedKind;
use synod_types::boundary::SealedFiles;
use synod_types::trailer::TrailerCheck;

/// The names of the damaged files in `store`. It leaves out those in a node's bucket, whose objects have checksums of their own.
///
/// # Errors
/// If a file is unreadable.
pub fn damaged_files(store: &LedgerStore, has_deleted_part: bool) -> io::Result<Vec<String>> {
    let mut damaged = Vec::new();
    for kind in [SealedKind::Snapshot, SealedKind::History] {
        let files = store.sealed(kind)?;
        let numbers = files.list()?.danger_unchecked(ONLY_COMPARED);
        for number in numbers.into_iter().filter(|number| !files.is_archived(*number)) {
            match check_file(&*files, number) {
                // Only files from before protocol 7 have no trailer, and a deletion removes them.
                Ok(matches) if !matches.unwrap_or(!has_deleted_part) => damaged.push(kind.file_name(number)),
                Ok(_) => {}
                // A running node has removed it meanwhile.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
    }
    damaged.sort();
    Ok(damaged)
}

/// Whether `store` has a snapshot that a recovery could use, besides the `damaged` files.
///
/// # Errors
/// If a snapshot is unreadable.
pub fn has_intact_snapshot(store: &LedgerStore, damaged: &[String]) -> io::Result<bool> {
    let shared = shared_snapshots(store.sealed(SealedKind::Snapshot)?)?;
    Ok(shared.iter().any(|index| !damaged.contains(&SealedKind::Snapshot.file_name(index.0))))
}

/// Whether the file with this `number` matches its trailer; `None` if it has none.
pub(super) fn check_file(files: &dyn SealedFiles, number: u64) -> io::Result<Option<bool>> {
    let size = files.size(number)?.danger_unchecked(ONLY_COMPARED);
    check_content(size, |range| {
        let bytes = files.read(number, range.start, (range.end - range.start) as usize)?;
        Ok(bytes.danger_unchecked(ONLY_COMPARED))
    })
}

/// Like [`check_file`], for a file with this `size` whose ranges `read` returns.
pub(super) fn check_content(size: u64, read: impl Fn(Range<u64>) -> io::Result<Bytes>) -> io::Result<Option<bool>> {
    let Some(mut check) = TrailerCheck::begin(size, &read(end_of(size))?) else { return Ok(None) };
    for start in (0..size).step_by(PART_BYTES as usize) {
        if !check.add(&read(start..size.min(start + PART_BYTES))?) {
            return Ok(Some(false));
        }
    }
    Ok(Some(true))
}

const ONLY_COMPARED: &str = "a checksum only finds accidents; an enclave authenticates the file before any use";
