//! Finds the closed segment with a key.

use std::sync::Arc;

use crate::file::{KeyRange, SortedFile};

/// Closed segments. No two have keys in the same range, and no older file has one of their keys.
#[derive(Default)]
pub struct Segments {
    /// Ascending by last run, and then by key.
    files: Vec<Arc<SortedFile>>,
    /// The place of a file and of one of its ranges, ascending by key.
    by_key: Vec<(usize, usize)>,
}

impl Segments {
    pub fn new(mut files: Vec<Arc<SortedFile>>) -> Self {
        files.sort_by_key(|file| file.span.last_run);
        let ranges =
            |(place, file): (usize, &Arc<SortedFile>)| (0..file.tree.ranges.len()).map(move |range| (place, range));
        let mut by_key: Vec<_> = files.iter().enumerate().flat_map(ranges).collect();
        by_key.sort_by_key(|(place, range)| &files[*place].tree.ranges[*range].last);
        Self { files, by_key }
    }

    pub fn files(&self) -> &[Arc<SortedFile>] {
        &self.files
    }

    fn range(&self, (place, range): (usize, usize)) -> &KeyRange {
        &self.files[place].tree.ranges[range]
    }

    /// The segment with the first entry that has at least the key `from`.
    pub fn with(&self, from: &[u8]) -> Option<&Arc<SortedFile>> {
        let next = self.by_key.partition_point(|range| *self.range(*range).last < *from);
        self.by_key.get(next).map(|(place, _)| &self.files[*place])
    }
}
