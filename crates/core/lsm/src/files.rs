//! The files at one time, and lookups in them.

use std::sync::Arc;

use synod_kv::{DiskMaps, HistoryError, Key, MapName, ReadBudget, Runs, Value, entry_key};
use synod_types::Seqno;

use crate::file::{Pages, SortedFile};
use crate::manifest::Manifest;

/// The entries of append-only maps on disk. A part of the state after a block, so it never changes.
#[derive(Clone)]
pub struct SortedFiles {
    pub(crate) pages: Arc<Pages>,
    pub(crate) listed: Manifest,
}

impl SortedFiles {
    /// Whether a page of these or earlier files was missing, damaged or unreadable, since the store was opened.
    pub fn is_damaged(&self) -> bool {
        self.pages.is_damaged()
    }

    /// The files that may have the first entry with at least the key `from`. Of equal keys, that in a later file counts.
    fn candidates(&self, from: &[u8]) -> impl DoubleEndedIterator<Item = &Arc<SortedFile>> + use<'_> {
        let Manifest { segments, own, merging, .. } = &self.listed;
        segments.with(from).into_iter().chain(own).chain(merging)
    }

    /// The first entry from `from` to `to`. With `since`, as in [`DiskMaps::first_since`].
    fn search(
        &self,
        map: &MapName,
        (from, to): (&[u8], &[u8]),
        since: Option<Seqno>,
        budget: &ReadBudget,
    ) -> Result<Option<(Key, Value)>, HistoryError> {
        let (from, mut to) = (entry_key(map.as_str(), from), entry_key(map.as_str(), to));
        let mut first = None;
        let is_recent = |file: &&Arc<SortedFile>| since.is_none_or(|since| file.span.upto >= since);
        for file in self.candidates(&from).filter(is_recent) {
            if let Some((page, place)) = file.first(&self.pages, (&from, &to), budget)?
                && page.key(place) <= to
            {
                to = page.key(place);
                first = Some(Value::new(page.value(place)));
                // A later file has greater keys, except that one may be older than the segment.
                if since.is_some() && self.listed.segments.with(&from).is_none_or(|segment| !Arc::ptr_eq(segment, file))
                {
                    break;
                }
            }
        }
        Ok(first.map(|value| (Key::new(&to[map.as_str().len() + 1..]), value)))
    }
}

impl DiskMaps for SortedFiles {
    fn upto(&self) -> Seqno {
        self.listed.upto()
    }

    fn get(&self, map: &MapName, key: &[u8], budget: &ReadBudget) -> Result<Option<Value>, HistoryError> {
        let key = entry_key(map.as_str(), key);
        for file in self.candidates(&key).rev() {
            if let Some((page, place)) = file.first(&self.pages, (&key, &key), budget)?
                && page.is_key(place, &key)
            {
                return Ok(Some(Value::new(page.value(place))));
            }
        }
        Ok(None)
    }

    fn first(
        &self,
        map: &MapName,
        from: &[u8],
        to: &[u8],
        budget: &ReadBudget,
    ) -> Result<Option<(Key, Value)>, HistoryError> {
        self.search(map, (from, to), None, budget)
    }

    fn first_since(
        &self,
        map: &MapName,
        keys: (&[u8], &[u8]),
        since: Seqno,
        budget: &ReadBudget,
    ) -> Result<Option<(Key, Value)>, HistoryError> {
        self.search(map, keys, Some(since), budget)
    }

    fn runs(&self) -> Option<Runs> {
        self.listed.runs
    }

    fn files(&self) -> Vec<u64> {
        self.listed.all().filter_map(|file| file.number()).collect()
    }

    fn manifest(&self) -> Vec<u8> {
        self.listed.encode()
    }
}
