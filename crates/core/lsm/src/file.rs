//! A sorted file: an immutable B+ tree.
//!
//! ```text
//! file = page*, each sealed with the key of the file; the nonce is its place in the file
//! ```
//! Leaves contain entries. The other pages contain, for each page below, its first key and its [`Pointer`].

use std::io;
use std::sync::Arc;

use rand_chacha::rand_core::Rng;
use synod_crypto::SealingKey;
use synod_kv::{HistoryError, ReadBudget, Table, TableBuilder, map_name};
use synod_types::boundary::SealedFiles;
use synod_types::{Decode, DecodeError, Decoder, Encode, Encoder, Seqno, encode_fields};
use zeroize::Zeroizing;

use crate::files::Pages;

/// Where a page is in its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pointer {
    /// The place of the page in its file, in bytes.
    pub offset: u64,
    /// The size of the sealed page in bytes.
    pub size: u32,
}

encode_fields! { Pointer as "pointer to a page" { offset, size } }

/// The first and the last key of a map in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
struct KeyRange {
    first: Vec<u8>,
    last: Vec<u8>,
}

impl Encode for KeyRange {
    fn encode(&self, out: &mut Encoder) {
        out.bytes(&self.first);
        out.bytes(&self.last);
    }
}

impl Decode for KeyRange {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        Ok(Self { first: input.bytes(usize::MAX)?.to_vec(), last: input.bytes(usize::MAX)?.to_vec() })
    }
}

/// A complete file.
pub struct SortedFile {
    /// The number in its name.
    pub number: u64,
    /// How often its entries were merged.
    pub level: u8,
    /// The last transaction whose entries are included.
    pub upto: Seqno,
    /// `None` if there are no entries.
    root: Option<Pointer>,
    /// The number of pages above each leaf.
    height: u8,
    /// The first and the last key of each map. So lookups do not open files with other blocks.
    ranges: Vec<KeyRange>,
    secret: Zeroizing<[u8; 32]>,
    key: SealingKey,
}

impl SortedFile {
    /// The page and the place in it of the first entry with at least the key `from`. Its key may exceed `to`, so callers compare it.
    ///
    /// `to` must belong to the same map. If this map's keys in the file all precede `from` or all follow `to`, the result is `None`,
    /// and no page is read.
    pub fn first(
        &self,
        pages: &Pages,
        (from, to): (&[u8], &[u8]),
        budget: &ReadBudget,
    ) -> Result<Option<(Arc<Table>, usize)>, HistoryError> {
        let next = self.ranges.partition_point(|range| *range.last < *from);
        match (self.root, self.ranges.get(next)) {
            (Some(root), Some(range)) if *range.first <= *to => {
                self.first_below(pages, (root, self.height), from, budget)
            }
            _ => Ok(None),
        }
    }

    /// Searches the pages below a page with this height.
    fn first_below(
        &self,
        pages: &Pages,
        (pointer, height): (Pointer, u8),
        key: &[u8],
        budget: &ReadBudget,
    ) -> Result<Option<(Arc<Table>, usize)>, HistoryError> {
        let page = pages.page(self, pointer, budget)?;
        let place = page.find(key);
        if height == 0 {
            return Ok((place < page.count()).then_some((page, place)));
        }
        // The entry is in the last page that begins before the key, or it is the first one of the next page.
        for place in place.saturating_sub(1)..page.count() {
            let found = self.first_below(pages, (pointer_at(&page, place), height - 1), key, budget)?;
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// Opens a page.
    pub fn open(&self, pointer: Pointer, sealed: &[u8]) -> Option<Table> {
        self.key.open(pointer.offset, 0, &[], sealed).ok().map(Table::new)
    }

    /// All leaves, ascending.
    pub fn leaves<'f>(&'f self, pages: &'f Pages) -> Leaves<'f> {
        Leaves { file: self, pages, next: self.root.map(|root| (root, self.height)).into_iter().collect() }
    }

    /// All entries, ascending.
    pub fn entries<'f>(&'f self, pages: &'f Pages) -> impl Iterator<Item = Result<(Vec<u8>, Vec<u8>), HistoryError>> {
        self.leaves(pages).flat_map(|leaf| {
            (0..leaf.as_ref().map_or(1, Table::count)).map(move |place| {
                leaf.as_ref().map(|leaf| (leaf.key(place), leaf.value(place).to_vec())).map_err(|error| *error)
            })
        })
    }
}

fn pointer_at(page: &Table, place: usize) -> Pointer {
    Pointer::from_bytes(page.value(place)).expect("pages above leaves contain pointers")
}

/// For the manifest: it contains the key.
impl Encode for SortedFile {
    fn encode(&self, out: &mut Encoder) {
        self.number.encode(out);
        self.level.encode(out);
        self.upto.encode(out);
        self.root.encode(out);
        self.height.encode(out);
        out.list(&self.ranges);
        out.raw(&*self.secret);
    }
}

impl Decode for SortedFile {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let number = u64::decode(input.reading("file in a manifest"))?;
        let (level, upto) = (u8::decode(input)?, Seqno::decode(input)?);
        let (root, height) = (Option::decode(input)?, u8::decode(input)?);
        let ranges = input.list(usize::MAX)?;
        let secret = Zeroizing::new(input.array()?);
        Ok(Self { number, level, upto, root, height, ranges, key: SealingKey::history(&secret), secret })
    }
}

/// The leaves of a file, in order. Ends after an error.
pub struct Leaves<'f> {
    file: &'f SortedFile,
    pages: &'f Pages,
    /// The pages that remain to be read, with their heights. The next one is last.
    next: Vec<(Pointer, u8)>,
}

impl Iterator for Leaves<'_> {
    type Item = Result<Table, HistoryError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let (pointer, height) = self.next.pop()?;
            match self.pages.read(self.file, pointer) {
                Ok(page) if height > 0 => {
                    self.next.extend((0..page.count()).rev().map(|place| (pointer_at(&page, place), height - 1)));
                }
                leaf => return Some(leaf.inspect_err(|_| self.next.clear())),
            }
        }
    }
}

/// Writes a file.
pub struct Writer {
    files: Arc<dyn SealedFiles>,
    number: u64,
    secret: Zeroizing<[u8; 32]>,
    key: SealingKey,
    offset: u64,
    /// Sealed pages that were not written yet.
    sealed: Vec<u8>,
    /// The unfinished page of each height.
    pages: Vec<TableBuilder>,
    ranges: Vec<KeyRange>,
    /// Otherwise, the file is removed in the end.
    is_complete: bool,
}

/// The size at which a page is written. Larger pages take longer to read, and smaller ones make the tree higher.
pub const PAGE_BYTES: usize = 16 << 10;

/// How much is written at once: enough for fast writes, and so little that the ledger's next sync does not wait long.
const WRITE_BYTES: usize = 1 << 20;

impl Writer {
    /// Begins the file with this number, and draws its key from `rng`.
    pub fn begin(files: Arc<dyn SealedFiles>, number: u64, rng: &mut impl Rng) -> Self {
        let mut secret = Zeroizing::new([0; 32]);
        rng.fill_bytes(&mut *secret);
        let key = SealingKey::history(&secret);
        let (sealed, pages) = (Vec::new(), vec![TableBuilder::default()]);
        let ranges = Vec::new();
        Self { files, number, secret, key, offset: 0, sealed, pages, ranges, is_complete: false }
    }

    /// The key of the last entry.
    pub fn last_key(&self) -> Option<&[u8]> {
        self.ranges.last().map(|range| &range.last[..])
    }

    /// The number of maps so far.
    pub const fn maps(&self) -> usize {
        self.ranges.len()
    }

    /// Adds an entry. Keys must be ascending. Returns whether it has written to disk.
    pub fn add(&mut self, key: &[u8], value: &[u8]) -> io::Result<bool> {
        self.extend_ranges(key);
        self.pages[0].add(key, value);
        self.end_full_pages(0)
    }

    /// Adds a leaf of a copy, with at least one entry. Such a file gets no single entries. Keys must be ascending.
    pub fn add_leaf(&mut self, leaf: &Table) -> io::Result<()> {
        let (first, last) = (leaf.key(0), leaf.key(leaf.count() - 1));
        self.extend_ranges(&first);
        if map_name(&first) != map_name(&last) {
            (1..leaf.count()).for_each(|place| self.extend_ranges(&leaf.key(place)));
        }
        self.extend_ranges(&last);
        self.seal(0, &first, leaf.as_bytes());
        self.end_full_pages(1).map(drop)
    }

    fn extend_ranges(&mut self, key: &[u8]) {
        match self.ranges.last_mut() {
            Some(range) if map_name(&range.last) == map_name(key) => {
                range.last.clear();
                range.last.extend_from_slice(key);
            }
            _ => self.ranges.push(KeyRange { first: key.to_vec(), last: key.to_vec() }),
        }
    }

    /// Ends the full pages from this height upwards. Returns whether it has written to disk.
    fn end_full_pages(&mut self, mut height: usize) -> io::Result<bool> {
        while self.pages[height].size() >= PAGE_BYTES {
            self.end_page(height);
            height += 1;
        }
        let writes = self.sealed.len() >= WRITE_BYTES;
        if writes {
            self.write()?;
        }
        Ok(writes)
    }

    fn end_page(&mut self, height: usize) -> Pointer {
        let (first, page) = self.pages[height].finish();
        self.seal(height, &first, &page)
    }

    /// Seals a page with this height and this first key, and adds a pointer to the page above.
    fn seal(&mut self, height: usize, first: &[u8], page: &[u8]) -> Pointer {
        let start = self.sealed.len();
        self.sealed.extend_from_slice(page);
        self.key.seal_from(self.offset, 0, &[], &mut self.sealed, start);
        let size = u32::try_from(self.sealed.len() - start).expect("a page is little larger than the largest value");
        let pointer = Pointer { offset: self.offset, size };
        self.offset += u64::from(size);
        if self.pages.len() == height + 1 {
            self.pages.push(TableBuilder::default());
        }
        self.pages[height + 1].add(first, &pointer.to_bytes());
        pointer
    }

    fn write(&mut self) -> io::Result<()> {
        self.files.append(self.number, &self.sealed)?;
        self.sealed.clear();
        Ok(())
    }

    /// Ends the file, which is then on disk.
    pub fn finish(mut self, level: u8, upto: Seqno) -> io::Result<SortedFile> {
        let mut root = None;
        let mut height = 0;
        while root.is_none() && height < self.pages.len() {
            // Tables above contain pointers if this is not the only page with this height.
            let is_only = self.pages[height + 1..].iter().all(TableBuilder::is_empty);
            if !self.pages[height].is_empty() {
                root = Some(self.end_page(height)).filter(|_| is_only);
            }
            height += 1;
        }
        self.write()?;
        self.files.complete(self.number)?;
        let height = u8::try_from(height - 1).expect("256 levels of pages exceed any disk");
        self.is_complete = true;
        let (number, ranges, secret) =
            (self.number, std::mem::take(&mut self.ranges), std::mem::take(&mut self.secret));
        Ok(SortedFile { number, level, upto, root, height, ranges, key: SealingKey::history(&secret), secret })
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if !self.is_complete {
            self.files.remove(self.number);
        }
    }
}
