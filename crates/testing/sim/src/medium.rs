//! A disk with the operating system's write cache.
//!
//! A process sees everything that was written. After a power loss, synced data remains. Of the rest, a random prefix of
//! the appended bytes may remain, perhaps followed by zeros; a file that was created, truncated or renamed may be in
//! its old or its new state. A process crash loses nothing: the cached data is still written, and the next process sees
//! it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use synod_types::LogIndex;

use crate::prng::Prng;

/// The files and the vote of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Image {
    /// Chunk files, by the index of their first record. Images share the files that have not changed.
    pub files: BTreeMap<LogIndex, Arc<Vec<u8>>>,
    /// The vote record.
    pub vote: Option<Bytes>,
}

/// A disk and its write cache.
#[derive(Debug, Default)]
pub struct Medium {
    /// The content of the disk, except for an unsynced change.
    image: Image,
    /// The unsynced end of the last file.
    appended: Vec<u8>,
    /// The state before an unsynced change. A power loss may restore it.
    before: Option<(Image, Vec<u8>)>,
}

impl Medium {
    /// The vote record, as processes see it.
    pub const fn vote(&self) -> Option<&Bytes> {
        self.image.vote.as_ref()
    }

    /// The files as processes see them, in order.
    pub fn files(&self) -> impl Iterator<Item = (LogIndex, Bytes)> {
        let last = self.last_file();
        self.image.files.iter().map(move |(first, bytes)| {
            let appended = if Some(*first) == last { &self.appended[..] } else { &[] };
            (*first, Bytes::from([&bytes[..], appended].concat()))
        })
    }

    /// The last file.
    pub fn last_file(&self) -> Option<LogIndex> {
        self.image.files.last_key_value().map(|(first, _)| *first)
    }

    /// The size of the last file, as processes see it.
    pub fn last_file_size(&self) -> usize {
        self.synced_size() + self.appended.len()
    }

    /// The synced size of the last file.
    pub fn synced_size(&self) -> usize {
        self.image.files.last_key_value().map_or(0, |(_, file)| file.len())
    }

    /// The unsynced end of the last file, to append to.
    pub const fn end(&mut self) -> &mut Vec<u8> {
        &mut self.appended
    }

    /// The number of unsynced bytes.
    pub const fn unsynced(&self) -> usize {
        self.appended.len()
    }

    /// The state that survives any crash.
    pub fn image(&self) -> Image {
        self.image.clone()
    }

    /// Whether the files differ from an image of them.
    pub fn differs_from(&self, image: &Image) -> bool {
        self.image.files != image.files
    }

    /// Syncs everything.
    pub fn sync(&mut self) {
        self.before = None;
        if let Some(mut file) = self.image.files.last_entry() {
            Arc::make_mut(file.get_mut()).append(&mut self.appended);
        }
    }

    /// Creates a file. [`Medium::sync`] makes it durable.
    pub fn begin(&mut self, first: LogIndex, header: &[u8]) {
        self.sync();
        self.before = Some((self.image.clone(), Vec::new()));
        self.image.files.insert(first, Arc::new(header.to_vec()));
    }

    /// Truncates a file and removes all later ones. [`Medium::sync`] makes it durable.
    pub fn cut(&mut self, file: LogIndex, offset: usize) {
        let before = (self.image.clone(), self.appended.clone());
        self.sync();
        self.image.files.retain(|first, _| *first <= file);
        Arc::make_mut(self.image.files.get_mut(&file).expect("records lie in files")).truncate(offset);
        self.before = Some(before);
    }

    /// Removes the last file. It becomes durable together with the truncation before it.
    pub fn drop_last_file(&mut self) {
        self.image.files.pop_last();
    }

    /// Replaces the vote. [`Medium::sync`] makes it durable. The last file must not have unsynced data.
    pub fn replace_vote(&mut self, vote: Bytes) {
        self.before = Some((self.image.clone(), self.appended.clone()));
        self.image.vote = Some(vote);
    }

    /// Restores an image.
    pub fn put_back(&mut self, image: Image) {
        *self = Self { image, ..Self::default() };
    }

    /// Simulates a power loss.
    pub fn lose_power(&mut self, prng: &mut Prng) {
        if let Some((image, appended)) = self.before.take()
            && prng.chance(500_000)
        {
            (self.image, self.appended) = (image, appended);
        }
        let kept = match prng.below(4) {
            0 => 0,
            1 => self.appended.len(),
            _ => prng.index(self.appended.len() + 1),
        };
        self.lose_power_keeping(kept, prng);
    }

    /// Simulates a power loss that keeps the last change and the first `kept` appended bytes.
    ///
    /// # Panics
    /// If fewer bytes were appended.
    pub fn lose_power_keeping(&mut self, kept: usize, prng: &mut Prng) {
        let appended = std::mem::take(&mut self.appended);
        self.before = None;
        let zeros = if prng.chance(250_000) { prng.index(appended.len() - kept + 1) } else { 0 };
        // A single zero instead of the last byte would look like a changed byte, which counts as damage. It can only
        // happen if the last byte begins a sector.
        let zeros = if kept + zeros == appended.len() && zeros == 1 { 0 } else { zeros };
        if let Some(mut file) = self.image.files.last_entry() {
            Arc::make_mut(file.get_mut()).extend_from_slice(&appended[..kept]);
            Arc::make_mut(file.get_mut()).extend(std::iter::repeat_n(0, zeros));
        }
    }

    /// Simulates a process crash in the middle of a write.
    pub fn lose_process(&mut self, prng: &mut Prng) {
        self.appended.truncate(prng.index(self.appended.len() + 1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: LogIndex = LogIndex(1);

    /// A file with a synced and an unsynced part.
    fn medium(synced: &[u8], appended: &[u8]) -> Medium {
        let mut medium = Medium::default();
        medium.begin(FIRST, synced);
        medium.sync();
        medium.end().extend_from_slice(appended);
        medium
    }

    fn seen(medium: &Medium) -> Bytes {
        medium.files().next().unwrap().1
    }

    #[test]
    fn crashes_keep_a_prefix_and_power_loss_keeps_less() {
        let prng = &mut Prng::new(1, "medium");
        let (mut whole, mut shorter) = (0, 0);
        for _ in 0..100 {
            let mut medium = medium(b"old", b"new");
            medium.lose_process(prng);
            let left = seen(&medium);
            assert!(left.starts_with(b"old") && b"oldnew".starts_with(&left));
            medium.lose_power(prng);
            whole += u32::from(seen(&medium) == left);
            shorter += u32::from(seen(&medium).len() < left.len());
        }
        assert!(whole > 0 && shorter > 0);
    }

    #[test]
    fn synced_data_survives_everything() {
        let prng = &mut Prng::new(2, "medium");
        for _ in 0..20 {
            let mut medium = medium(b"old", b"new");
            medium.sync();
            medium.lose_power(prng);
            assert_eq!(seen(&medium), &b"oldnew"[..]);
        }
    }

    #[test]
    fn power_loss_can_restore_truncated_entries_until_synced() {
        let prng = &mut Prng::new(3, "medium");
        let mut outcomes = std::collections::BTreeSet::new();
        for settles in [false, true] {
            for _ in 0..50 {
                let mut medium = medium(b"0123", b"");
                medium.replace_vote(Bytes::from_static(b"one"));
                medium.sync();
                medium.cut(FIRST, 2);
                if settles {
                    medium.sync();
                }
                medium.lose_power(prng);
                outcomes.insert((settles, seen(&medium)));
                assert_eq!(medium.vote(), Some(&Bytes::from_static(b"one")));
            }
        }
        let expected = [(false, &b"01"[..]), (false, b"0123"), (true, b"01")];
        assert_eq!(outcomes.into_iter().collect::<Vec<_>>(), expected.map(|(s, bytes)| (s, Bytes::from_static(bytes))));
    }
}
