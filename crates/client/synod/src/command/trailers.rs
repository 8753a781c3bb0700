//! Compares the snapshots and the history in a copy with their [trailers](synod_types::trailer). That needs no keys.

use std::io;
use std::ops::Range;

use bytes::Bytes;
use synod_daemon::ledger_files::versions::{PART_BYTES, end_of};
use synod_types::boundary::SealedFiles;
use synod_types::trailer::TrailerCheck;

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
