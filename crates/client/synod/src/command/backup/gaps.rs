//! Restores files that a copy has lost before its end, such as to a retention job or an interrupted transfer.

use std::ops::Range;
use std::path::{Path, PathBuf};

use synod_daemon::ledger_files::files;
use synod_types::LogIndex;
use synod_types::chunk::FileHeader;

use super::copy::{Chunk, Copy};
use super::{Interrupted, NEW_DIRECTORY, describe, first_index, read, refusal};
use crate::failure::Failure;

/// Copies the records that are missing between the files in `dir`. The `node` must have the copy's history.
pub(super) fn fill(copy: &mut Copy, dir: &Path, node: &Path) -> Result<(), Interrupted> {
    let (own, source) = (files(dir)?, files(node)?);
    let begin = |(path, _): &(PathBuf, u64)| first_index(path).unwrap_or_default();
    restore(copy, &source, LogIndex(1)..own.first().map_or(LogIndex(1), begin))?;
    for pair in own.windows(2) {
        let ((path, size), next) = (&pair[0], begin(&pair[1]));
        // Most files are as the node has them, and need not be read.
        let place = source.binary_search_by_key(&begin(&pair[0]), begin);
        if place.is_ok_and(|place| source[place].1 == *size && source.get(place + 1).map(begin) == Some(next)) {
            continue;
        }
        let chunk = Chunk::read(path).map_err(|why| Failure::new(describe(path, &why), NEW_DIRECTORY))?;
        if chunk.next_index() < next {
            // Without its incomplete last record, if it has one.
            if !chunk.records.is_empty() {
                copy.restore(&chunk).map_err(refusal)?;
            }
            restore(copy, &source, chunk.next_index()..next)?;
        }
    }
    Ok(())
}

fn restore(copy: &mut Copy, source: &[(PathBuf, u64)], mut gap: Range<LogIndex>) -> Result<(), Interrupted> {
    while !gap.is_empty() {
        let file = source.iter().rfind(|(path, _)| first_index(path) <= Some(gap.start));
        let found = file.map(|(path, _)| read(path)).transpose()?.filter(|chunk| chunk.next_index() > gap.start);
        let Some(Chunk { header, mut records }) = found else {
            let what = format!("the copy and the node's ledger both lack record {}", gap.start);
            return Err(Failure::new(what, "back up a node with a complete ledger").into());
        };
        records.retain(|record| gap.contains(&record.index));
        let chunk = Chunk { header: FileHeader { first_index: gap.start, ..header }, records };
        copy.restore(&chunk).map_err(refusal)?;
        gap.start = chunk.next_index();
    }
    Ok(())
}
