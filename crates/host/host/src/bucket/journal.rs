//! An append-only sequence of bytes in files that are written only once. So it works in a directory and on a device alike.
//!
//! ```text
//! page = "SYNODCAT", format u8, first u64, bytes, CRC-32C of all before it u32
//! ```
//! A page replaces all pages from the number `first` up to its own. An append writes the last page again with the new bytes, and joins it to
//! the page before from time to time. So the pages are few and large, although an append writes little.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::sync::Arc;

use bytes::Bytes;
use synod_types::boundary::SealedFiles;

use crate::objects::Objects;

/// The bytes so far.
#[derive(Debug)]
pub struct Journal {
    files: Arc<dyn SealedFiles>,
    /// Oldest first.
    pages: Vec<Page>,
    /// Pages that a later one has replaced, and that a crash has left.
    replaced: Vec<u64>,
}

#[derive(Clone, Copy, Debug)]
struct Page {
    number: u64,
    first: u64,
    /// The position of its bytes in the journal.
    start: u64,
    size: usize,
}

impl Journal {
    /// Reads and checks all pages. `visit` gets the bytes of each, with their position. No append is split between two pages.
    ///
    /// # Errors
    /// Of the kind `InvalidData` if a page is damaged or missing.
    pub fn open(files: Arc<dyn SealedFiles>, mut visit: impl FnMut(u64, Bytes) -> io::Result<()>) -> io::Result<Self> {
        let mut unused = BTreeSet::from_iter(files.list()?.danger_unchecked(OWN_FILE));
        let mut chain = Vec::new();
        let mut number = unused.last().copied().unwrap_or(0);
        while number > 0 {
            if !unused.remove(&number) {
                return Err(damaged(number, "missing"));
            }
            let header = files.read(number, 0, HEADER_SIZE).map_err(|error| unreadable(number, error))?;
            let first = first_in(&header.danger_unchecked(OWN_FILE), number)?;
            chain.push((number, first));
            number = first - 1;
        }
        let mut journal = Self { files, pages: Vec::new(), replaced: unused.into_iter().collect() };
        for (number, first) in chain.into_iter().rev() {
            let content = content_of(&journal.file(number)?, number)?;
            let page = Page { number, first, start: journal.size(), size: content.len() };
            visit(page.start, content)?;
            journal.pages.push(page);
        }
        Ok(journal)
    }

    fn size(&self) -> u64 {
        self.pages.last().map_or(0, |last| last.start + last.size as u64)
    }

    /// The numbers of the pages, ascending.
    pub fn numbers(&self) -> Vec<u64> {
        self.pages.iter().map(|page| page.number).collect()
    }

    /// The whole file of a page.
    pub fn file(&self, number: u64) -> io::Result<Bytes> {
        let size = self.files.size(number)?.danger_unchecked(OWN_FILE);
        if size > PAGE_BYTES_MAX {
            return Err(damaged(number, "too large"));
        }
        let file = self.files.read(number, 0, size as usize).map_err(|error| unreadable(number, error))?;
        let file = file.danger_unchecked(OWN_FILE);
        content_of(&file, number).map(|_| file)
    }

    /// Adds `bytes`, and returns their position. They are on disk when this returns.
    pub fn append(&mut self, bytes: &[u8]) -> io::Result<u64> {
        let position = self.size();
        let mut kept_count = self.pages.len();
        let mut size = bytes.len();
        while let Some(last) = self.pages[..kept_count].last()
            && (last.size < TAIL_BYTES || (size >= TAIL_BYTES && last.size < FULL_BYTES))
        {
            size += last.size;
            kept_count -= 1;
        }
        let joined = self.pages[kept_count..].to_vec();
        let number = self.pages.last().map_or(1, |last| last.number + 1);
        let (first, start) = joined.first().map_or((number, position), |oldest| (oldest.first, oldest.start));
        let mut file = [MAGIC, &[FORMAT], &first.to_le_bytes()].concat();
        for page in &joined {
            file.extend_from_slice(&content_of(&self.file(page.number)?, page.number)?);
        }
        file.extend_from_slice(bytes);
        file.extend(crc32c::crc32c(&file).to_le_bytes());
        write(&*self.files, number, &file)?;

        self.pages.truncate(kept_count);
        self.pages.push(Page { number, first, start, size });
        let replaced = self.replaced.drain(..).chain(joined.iter().map(|page| page.number));
        replaced.for_each(|number| self.files.remove(number));
        Ok(position)
    }

    /// The bytes of an earlier append.
    pub fn read(&self, position: u64, size: usize) -> io::Result<Bytes> {
        let page = self.pages[self.pages.partition_point(|page| page.start <= position) - 1];
        let offset = HEADER_SIZE as u64 + position - page.start;
        Ok(self.files.read(page.number, offset, size)?.danger_unchecked(OWN_FILE))
    }
}

/// Writes the pages that the bucket has to `files`, and removes the later ones. Those describe only files that are still local.
pub fn restore(files: &dyn SealedFiles, objects: &dyn Objects) -> io::Result<()> {
    let copied = copied_pages(objects)?;
    let mut number = *copied.last().ok_or_else(|| io::Error::other("the bucket has no copy of the catalog"))?;
    // A damaged last page, so that the next start begins again after a crash. It is removed last.
    let highest = files.list()?.danger_unchecked(OWN_FILE).into_iter().fold(number, u64::max);
    // A failed attempt has left one, and each takes a whole slot on a device.
    if highest == number || files.size(highest)?.danger_unchecked(OWN_FILE) >= HEADER_SIZE as u64 {
        let after = highest.checked_add(1).ok_or_else(|| io::Error::other("the catalog has an invalid page"))?;
        write(files, after, b"restoring")?;
    }
    let mut restored = BTreeSet::new();
    while number > 0 {
        let file = objects.get(&page_name(number), 0..PAGE_BYTES_MAX)?;
        content_of(&file, number)?;
        files.remove(number);
        write(files, number, &file)?;
        restored.insert(number);
        number = first_in(&file, number)? - 1;
    }
    let all = BTreeSet::from_iter(files.list()?.danger_unchecked(OWN_FILE));
    all.difference(&restored).for_each(|number| files.remove(*number));
    Ok(())
}

/// The numbers of the pages in the bucket.
pub fn copied_pages(objects: &dyn Objects) -> io::Result<BTreeSet<u64>> {
    let number = |(name, _): (String, u64)| name.strip_prefix(FOLDER)?.strip_prefix('/')?.parse().ok();
    Ok(objects.list(FOLDER)?.into_iter().filter_map(number).collect())
}

/// The name of the copy of a page.
pub fn page_name(number: u64) -> String {
    format!("{FOLDER}/{number:020}")
}

fn write(files: &dyn SealedFiles, number: u64, file: &[u8]) -> io::Result<()> {
    files.append(number, file).and_then(|()| files.complete(number)).inspect_err(|_| files.remove(number))
}

/// The first page that the page `number` replaces, from the beginning of its file.
fn first_in(file: &[u8], number: u64) -> io::Result<u64> {
    let Some([format, rest @ ..]) = file.strip_prefix(MAGIC) else { return Err(damaged(number, "damaged")) };
    if *format != FORMAT {
        return Err(damaged(number, "damaged, or from a later release"));
    }
    let first = rest.first_chunk().map(|first| u64::from_le_bytes(*first));
    first.filter(|first| (1..=number).contains(first)).ok_or_else(|| damaged(number, "damaged"))
}

fn content_of(file: &Bytes, number: u64) -> io::Result<Bytes> {
    match file.split_last_chunk() {
        Some((covered, sum)) if covered.len() >= HEADER_SIZE && crc32c::crc32c(covered).to_le_bytes() == *sum => {
            Ok(file.slice(HEADER_SIZE..covered.len()))
        }
        _ => Err(damaged(number, "damaged")),
    }
}

fn unreadable(number: u64, error: io::Error) -> io::Error {
    if error.kind() == ErrorKind::UnexpectedEof { damaged(number, "cut short") } else { error }
}

fn damaged(number: u64, how: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("page {number} of the archive's catalog is {how}"))
}

const MAGIC: &[u8] = b"SYNODCAT";
const FORMAT: u8 = 1;
const HEADER_SIZE: usize = MAGIC.len() + 1 + size_of::<u64>();
const FOLDER: &str = "catalog";
const OWN_FILE: &str = "the host reads its own file, which has a checksum";

/// Each append writes the last page again until it has this size.
const TAIL_BYTES: usize = 256 << 10;

/// A page of this size is never written again. It nearly fills a slot of a device.
const FULL_BYTES: usize = 24 << 20;

/// No page is larger: it has less than [`FULL_BYTES`] before its last append, which has at most the outline of a whole file.
const PAGE_BYTES_MAX: u64 = 128 << 20;

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::sealed::Kind;
    use crate::sealed::directory::SealedDirectory;
    use crate::sync::Fsync;

    fn open(directory: &std::path::Path) -> io::Result<(Journal, Vec<u8>)> {
        let mut all = Vec::new();
        let files = Arc::new(SealedDirectory::new(directory, Kind::Catalog, Fsync::Never, Some(0)));
        let journal = Journal::open(files, |position, bytes| {
            assert_eq!(position, all.len() as u64);
            all.extend(bytes);
            Ok(())
        })?;
        Ok((journal, all))
    }

    #[test]
    fn many_appends_make_few_pages() {
        let directory = tempfile::tempdir().unwrap();
        let (mut journal, mut expected) = open(directory.path()).unwrap();
        let mut positions = Vec::new();
        for round in 0..=200 {
            positions.push(journal.append(&[round; 150_000]).unwrap());
            expected.extend([round; 150_000]);
            assert!(fs::read_dir(directory.path()).unwrap().count() <= 3);
        }
        let (reopened, all) = open(directory.path()).unwrap();
        assert!(all == expected && reopened.numbers().len() == 3);
        for (round, position) in (0..=200).zip(positions) {
            assert_eq!(reopened.read(position + 149_999, 1).unwrap()[..], [round]);
        }
    }

    #[test]
    fn a_replaced_page_that_a_crash_has_left_is_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let (mut journal, _) = open(directory.path()).unwrap();
        journal.append(b"one").unwrap();
        let first = journal.file(1).unwrap();
        journal.append(b"two").unwrap();
        write(&*journal.files, 1, &first).unwrap();
        let (mut journal, all) = open(directory.path()).unwrap();
        assert_eq!(all, b"onetwo");
        journal.append(b"three").unwrap();
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }

    #[test]
    fn each_damaged_byte_is_noticed() {
        let directory = tempfile::tempdir().unwrap();
        open(directory.path()).unwrap().0.append(b"entry").unwrap();
        let path = fs::read_dir(directory.path()).unwrap().next().unwrap().unwrap().path();
        let whole = fs::read(&path).unwrap();
        assert_eq!(&whole[..22], b"SYNODCAT\x01\x01\0\0\0\0\0\0\0entry");
        let truncated = (0..whole.len()).map(|size| whole[..size].to_vec());
        let flipped = (0..whole.len()).map(|at| [&whole[..at], &[whole[at] ^ 1], &whole[at + 1..]].concat());
        for damaged in truncated.chain(flipped) {
            fs::write(&path, damaged).unwrap();
            assert_eq!(open(directory.path()).unwrap_err().kind(), ErrorKind::InvalidData);
        }
    }
}
