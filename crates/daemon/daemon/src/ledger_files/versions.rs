//! The sealed files in a backup. A file is stored whole, under its name on the node, or in parts:
//!
//! ```text
//! history_<number>.sealed                            whole
//! history_<number>.sealed.<tag>-<size>.<place>.part  16 MiB of a file with that size; the tag is a digest of its last bytes
//! generations.txt                                    on each line, the versions of one backup: the names without place and `.part`
//! ```
//! A bucket gets large files in parts, because an object must fit into memory. Parts also let a backup keep two *versions* of one file, for
//! a node may use a number again. A version is complete once all its parts exist.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use synod_crypto::sha256;
use synod_host::SealedKind;
use synod_types::Untrusted;
use synod_types::boundary::SealedFiles;

use super::folder::{Folder, Listing};
use super::pending::PendingDeletion;

/// One content of a sealed file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    /// The file's kind.
    pub kind: SealedKind,
    /// The file's number.
    pub number: u64,
    /// Its size in bytes.
    pub size: u64,
    /// `None` if it is stored whole.
    tag: Option<u64>,
}

impl Version {
    /// A file that is stored under its own name.
    pub const fn whole(kind: SealedKind, number: u64, size: u64) -> Self {
        Self { kind, number, size, tag: None }
    }

    /// The same file in parts, if its content ends with these bytes: see [`end_of`].
    #[must_use]
    pub fn in_parts(self, end: &[u8]) -> Self {
        let digest = sha256(&[end]).0;
        let tag = u64::from_be_bytes(*digest.first_chunk().expect("a digest has 32 bytes"));
        Self { tag: Some(tag), ..self }
    }

    /// The version to which the stored file with this `name` and `size` belongs, even if other parts are missing.
    pub fn of_file(name: &str, size: u64) -> Option<Self> {
        let Some(part) = name.strip_suffix(PART) else {
            return kind_and_number(name).map(|(kind, number)| Self::whole(kind, number, size));
        };
        let (version, _place) = part.rsplit_once('.')?;
        let (whole, content) = version.rsplit_once('.')?;
        let (tag, size) = content.split_once('-')?;
        let (kind, number) = kind_and_number(whole)?;
        Some(Self { kind, number, size: size.parse().ok()?, tag: Some(u64::from_str_radix(tag, 16).ok()?) })
    }

    /// The complete versions of a `kind` in a `listing`, by their numbers.
    pub fn complete(listing: &Listing, kind: SealedKind) -> BTreeMap<u64, Vec<Self>> {
        let named = listing.iter().filter_map(|(name, size)| Self::of_file(name, *size));
        let mut complete = BTreeMap::<_, Vec<_>>::new();
        for version in named.filter(|version| version.kind == kind).collect::<BTreeSet<_>>() {
            if version.files().all(|(name, range)| listing.get(&name) == Some(&(range.end - range.start))) {
                complete.entry(version.number).or_default().push(version);
            }
        }
        complete
    }

    /// Whether it is stored under the file's own name.
    pub const fn is_whole(&self) -> bool {
        self.tag.is_none()
    }

    /// Its name in [`Generations`].
    pub fn name(&self) -> String {
        let whole = self.kind.file_name(self.number);
        match self.tag {
            Some(tag) => format!("{whole}.{tag:016x}-{}", self.size),
            None => whole,
        }
    }

    /// The file's own name, which begins the [name](Self::name) of each of its versions.
    pub fn file_name_in(name: &str) -> &str {
        name.split_inclusive(".sealed").next().unwrap_or(name)
    }

    /// The stored files, each with the range of the content that it has.
    pub fn files(&self) -> impl Iterator<Item = (String, Range<u64>)> {
        let count = if self.is_whole() { 1 } else { self.size.div_ceil(PART_BYTES) };
        (0..count).map(|place| self.file(place))
    }

    fn file(&self, place: u64) -> (String, Range<u64>) {
        if self.is_whole() {
            return (self.name(), 0..self.size);
        }
        let start = place * PART_BYTES;
        (format!("{}.{place:06}{PART}", self.name()), start..self.size.min(start.saturating_add(PART_BYTES)))
    }

    /// Reads a `range` of the content.
    ///
    /// # Errors
    /// If the content is shorter, or unreadable.
    pub fn read(&self, folder: &Folder, range: Range<u64>) -> io::Result<Bytes> {
        if range.end > self.size {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let mut pieces = Vec::new();
        for place in range.start / PART_BYTES..range.end.div_ceil(PART_BYTES) {
            let (name, stored) = self.file(place);
            let start = range.start.max(place * PART_BYTES);
            let end = range.end.min((place + 1).saturating_mul(PART_BYTES));
            pieces.push(folder.read(&name, start - stored.start..end - stored.start)?);
        }
        Ok(if pieces.len() == 1 { pieces.remove(0) } else { pieces.concat().into() })
    }
}

/// The last bytes of a file with this `size`. They tell files of one name apart, because each ends with a MAC under a key of its own.
pub const fn end_of(size: u64) -> Range<u64> {
    size.saturating_sub(32)..size
}

/// Whether this is the name of a part.
pub(super) fn is_part(name: &str) -> bool {
    Version::of_file(name, 0).is_some_and(|version| !version.is_whole())
}

fn kind_and_number(name: &str) -> Option<(SealedKind, u64)> {
    let mut kinds = SealedKind::ALL.into_iter().chain([SealedKind::Payloads, SealedKind::Outline]);
    kinds.find_map(|kind| Some((kind, kind.number_in(name)?)))
}

/// The [names](Version::name) of the versions that the last two backups with a new snapshot have stored.
#[derive(Debug, Default)]
pub struct Generations {
    /// Those of the last one.
    pub last: BTreeSet<String>,
    /// Those of the one before. They are a reserve: the newest snapshots may not be confirmed yet, or their node may have lost a file.
    pub previous: BTreeSet<String>,
}

impl Generations {
    /// The name of their file.
    pub const FILE: &str = "generations.txt";

    /// Reads the file, or the marker of a [pending deletion](PendingDeletion) in its place. Without one, both generations are empty.
    ///
    /// # Errors
    /// If it is unreadable.
    pub fn read(folder: &Folder, listing: &Listing) -> io::Result<Self> {
        let name = PendingDeletion::find(listing).map_or(Self::FILE.into(), PendingDeletion::marker);
        let bytes = folder.read_listed(listing, &name)?.unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let mut lines = text.lines().map(|line| line.split_whitespace().map(str::to_owned).collect());
        Ok(Self { last: lines.next().unwrap_or_default(), previous: lines.next().unwrap_or_default() })
    }

    /// The content of the file.
    pub fn to_text(&self) -> String {
        let line = |names: &BTreeSet<String>| Vec::from_iter(names.iter().cloned()).join(" ") + "\n";
        line(&self.last) + &line(&self.previous)
    }
}

/// The files of a `kind` in a backup. Of several versions, each file has that of the latest generation.
pub(super) fn files(folder: &Folder, listing: &Listing, kind: SealedKind) -> io::Result<Arc<dyn SealedFiles>> {
    let mut complete = Version::complete(listing, kind);
    if kind == SealedKind::Outline
        && let Some(pending) = PendingDeletion::find(listing)
    {
        complete.remove(&pending.end.0);
    }
    let has_choice = complete.values().any(|versions| versions.len() > 1);
    let generations = if has_choice { Generations::read(folder, listing)? } else { Generations::default() };
    let rank = |version: &Version| {
        let name = version.name();
        (generations.last.contains(&name), generations.previous.contains(&name), version.is_whole())
    };
    let chosen = complete.into_values().filter_map(|versions| versions.into_iter().max_by_key(rank));
    let versions = chosen.map(|version| (version.number, version)).collect();
    Ok(Arc::new(ChosenVersions { folder: folder.clone(), versions }))
}

/// One version of each file. They can only be read.
#[derive(Debug)]
struct ChosenVersions {
    folder: Folder,
    versions: BTreeMap<u64, Version>,
}

impl ChosenVersions {
    fn version(&self, number: u64) -> io::Result<&Version> {
        self.versions.get(&number).ok_or(ErrorKind::NotFound.into())
    }
}

impl SealedFiles for ChosenVersions {
    fn list(&self) -> io::Result<Untrusted<Vec<u64>>> {
        Ok(Untrusted::new(self.versions.keys().copied().collect()))
    }

    fn read(&self, number: u64, offset: u64, size: usize) -> io::Result<Untrusted<Bytes>> {
        let end = offset.checked_add(size as u64).ok_or(ErrorKind::UnexpectedEof)?;
        let version = self.version(number)?;
        let bytes = version.read(&self.folder, offset..end)?;
        // A recovered node would discard a payload with wrong bytes, and may have no peer that holds it.
        let needs_second_read = version.kind == SealedKind::Payloads && self.folder.bucket().is_some();
        if needs_second_read && version.read(&self.folder, offset..end)? != bytes {
            return Err(io::Error::other(format!(
                "the bucket has returned two different contents for {}",
                version.name()
            )));
        }
        Ok(Untrusted::new(bytes))
    }

    fn size(&self, number: u64) -> io::Result<Untrusted<u64>> {
        Ok(Untrusted::new(self.version(number)?.size))
    }

    fn append(&self, _: u64, _: &[u8]) -> io::Result<()> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn complete(&self, _: u64) -> io::Result<()> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn remove(&self, _: u64) {}

    fn discard(&self, _: u64) {}
}

/// The size of each part but the last. It belongs to the format of a backup. One request carries that much, to a bucket or a VM.
pub const PART_BYTES: u64 = 16 << 20;

const PART: &str = ".part";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_is_complete_with_all_its_parts() {
        let version = Version::whole(SealedKind::History, 7, 2 * PART_BYTES + 5).in_parts(b"end");
        let mut listing: Listing = version.files().map(|(name, range)| (name, range.end - range.start)).collect();
        let last = "history_00000000000000000007.sealed.361e48d0308f20e3-33554437.000002.part";
        assert_eq!(listing.last_key_value(), Some((&last.to_owned(), &5)));
        assert_eq!(Version::complete(&listing, SealedKind::History)[&7], [version]);
        listing.insert(last.into(), 4);
        assert!(Version::complete(&listing, SealedKind::History).is_empty());
    }

    #[test]
    fn a_false_size_in_a_name_costs_nothing() {
        let name = format!("history_00000000000000000007.sealed.0000000000000000-{}.000000.part", u64::MAX);
        assert!(Version::complete(&[(name, PART_BYTES)].into(), SealedKind::History).is_empty());
    }
}
