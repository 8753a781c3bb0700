//! Decides which files the host may move to its archive.
//!
//! An archive may be offline, and no commit may wait for it. So two kinds of files stay on the node's disk: those of the open segment, which
//! the next merges read, and those with entries that calls of adapters read.

use std::ops::RangeInclusive;

use synod_kv::map_name;

use crate::file::{KeyRange, SEGMENT_LEVEL};

/// Whether calls may read the entries of a map with keys in a range.
pub(crate) type HistoryReaders = Box<dyn Fn(&str, RangeInclusive<&[u8]>) -> bool + Send>;

/// Whether the host may archive a file of this `level`, with keys within these `ranges`.
pub(crate) fn is_archivable<'r>(
    are_read: &HistoryReaders,
    level: u8,
    ranges: impl IntoIterator<Item = &'r KeyRange>,
) -> bool {
    let is_read = |KeyRange { first, last }: &KeyRange| {
        let map = map_name(last);
        let [first, last] = [first, last].map(|key| key.get(map.len() + 1..).unwrap_or_default());
        are_read(&String::from_utf8_lossy(map), first..=last)
    };
    level >= SEGMENT_LEVEL && !ranges.into_iter().any(is_read)
}
