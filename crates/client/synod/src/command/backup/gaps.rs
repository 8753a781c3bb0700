//! Restores files that a copy has lost before its end, such as to a retention job or an interrupted transfer.

use std::ops::Range;

use synod_daemon::ledger_files::ChunkFile;
use synod_types::LogIndex;
use synod_types::chunk::FileHeader;

use super::copy::{Chunk, Copy};
use super::refusals::{Interrupted, read_source, refusal, unusable_copy};
use crate::failure::Failure;

/// Copies the records that are missing between the copy's files, unless one side has deleted them. The `source` must have the copy's
/// history. `visible` has the files that readers of the copy see.
pub(super) fn fill(copy: &mut Copy<'_>, visible: &[ChunkFile], source: &[ChunkFile]) -> Result<(), Interrupted> {
    let start = copy.start().max(ChunkFile::deleted_end(source).unwrap_or_default());
    if start > LogIndex(1) && visible.first().is_none_or(|first| first.first_index > LogIndex(1)) {
        restore(copy, source, LogIndex(1)..LogIndex(2))?;
    }
    let own = copy.files();
    restore(copy, source, start..own.first().map_or(start, |first| first.first_index))?;
    for [file, next_file] in own.array_windows() {
        let next = next_file.first_index;
        if next <= start {
            continue;
        }
        // Most files are as the node has them, and need not be read.
        let place = source.binary_search_by_key(&file.first_index, |source| source.first_index);
        let is_followed_alike = |place: usize| source.get(place + 1).is_some_and(|after| after.first_index == next);
        if place.is_ok_and(|place| source[place].size == file.size && is_followed_alike(place)) {
            continue;
        }
        let chunk = Chunk::read(file).map_err(|why| unusable_copy(&file.path, &why))?;
        if chunk.next_index() < next {
            // Without its incomplete last record, if it has one.
            if !chunk.records.is_empty() {
                copy.restore(&chunk).map_err(refusal)?;
            }
            restore(copy, source, chunk.next_index().max(start)..next)?;
        }
    }
    Ok(())
}

fn restore(copy: &mut Copy<'_>, source: &[ChunkFile], mut gap: Range<LogIndex>) -> Result<(), Interrupted> {
    while !gap.is_empty() {
        let file = source.iter().rfind(|file| file.first_index <= gap.start);
        let found = file.map(read_source).transpose()?.filter(|chunk| chunk.next_index() > gap.start);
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
