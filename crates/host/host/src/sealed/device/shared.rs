//! Slots that small files share: files with history, and the pages of an archive's catalog. The part in such a slot has this layout:
//!
//! ```text
//! 0        128 KiB   for each block below: the entry of the file that begins there, or zeros
//! 128 KiB  32 MiB    blocks of 8 KiB
//! entry = the kind of the file u8, its number u64, its size u64, CRC-32C of these u32; then zeros, up to 32 bytes
//! ```
//! Integers are little-endian. The part's size is the version of this layout, or 0 until the table is written.
//!
//! A file's content is synced before its entry is written, and the removal of an entry is synced before another file gets its blocks. A
//! device writes a sector as a whole, so a crash leaves each file complete or absent.
//!
//! Earlier releases would take a shared slot for a free one. So a device gets one only [once it has a catalog](Slots::may_share), and
//! those releases cannot open it anyway.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use synod_types::{Decode, Decoder, Encode, Encoder, encode_fields};

use crate::ledger::slots::{Content, PART_BYTES_MAX, Part, SYNC_BYTES, Slots};
use crate::sealed::Kind;

/// The table of each shared slot of a device.
pub type Tables = BTreeMap<usize, Table>;

/// The files in one slot, by their first blocks.
#[derive(Debug, Default)]
pub struct Table(BTreeMap<usize, Entry>);

/// A file in a shared slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SmallFile {
    /// The kind of the file.
    pub kind: Kind,
    /// The number of the file.
    pub number: u64,
    /// Its size in bytes.
    pub size: u64,
}

encode_fields! { SmallFile { kind, number, size } }

/// The place of a file in a shared slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    slot: usize,
    first_block: usize,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    file: SmallFile,
    /// Whether the table on the disk has it. A file that is not listed keeps its blocks until the next start.
    is_listed: bool,
}

impl Slots {
    /// Reads the tables of all shared slots. Writes nothing.
    pub(crate) fn read_shared(&self) -> io::Result<()> {
        let mut tables = self.shared.lock();
        let mut bytes = vec![0; TABLE_BYTES];
        for (slot, content) in self.contents().into_iter().enumerate() {
            if content == Content::Part(header(VERSION)) {
                self.read_part(slot, 0, &mut bytes)?;
                tables.insert(slot, Table::decode(&bytes));
            }
        }
        Ok(())
    }

    /// The files of this `kind` in shared slots.
    pub fn shared_files(&self, kind: Kind) -> Vec<(SmallFile, Extent)> {
        let mut files = Vec::new();
        for (&slot, table) in self.shared.lock().iter() {
            for (&first_block, entry) in &table.0 {
                if entry.is_listed && entry.file.kind == kind {
                    files.push((entry.file, Extent { slot, first_block }));
                }
            }
        }
        files
    }

    /// Stores a whole file. It is on disk when this returns.
    pub fn write_shared(&self, kind: Kind, number: u64, content: &[u8]) -> io::Result<Extent> {
        assert!(self.may_share(kind), "earlier releases must be able to open a device without a catalog");
        assert!((1..=SMALL_FILE_BYTES_MAX).contains(&(content.len() as u64)), "the caller has checked the size");
        let file = SmallFile { kind, number, size: content.len() as u64 };
        let mut tables = self.shared.lock();
        let free = tables.iter().find_map(|(&slot, table)| Some(Extent { slot, first_block: table.find_free(file)? }));
        let extent = match free {
            Some(extent) => extent,
            None => Extent { slot: self.add_shared_slot()?, first_block: 0 },
        };
        let table = tables.entry(extent.slot).or_default();
        // Bit by bit, so that the ledger's next sync does not wait for the whole file.
        for (offset, piece) in (extent.offset()..).step_by(SYNC_BYTES).zip(content.chunks(SYNC_BYTES)) {
            self.write_part(extent.slot, offset, piece)?;
            self.sync()?;
        }
        table.0.insert(extent.first_block, Entry { file, is_listed: true });
        if let Err(error) = self.write_table(extent.slot, table) {
            // The entry may have reached the disk, so no other file may get its blocks.
            table.0.insert(extent.first_block, Entry { file, is_listed: false });
            return Err(error);
        }
        Ok(extent)
    }

    /// Reads from the file at `extent`. The caller checks that the file has these bytes.
    pub fn read_extent(&self, extent: Extent, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        self.read_part(extent.slot, extent.offset() + offset, bytes)
    }

    /// Hides a file from the next start. It stays readable until then.
    pub fn unlist_shared(&self, extent: Extent) -> io::Result<()> {
        let mut tables = self.shared.lock();
        let table = tables.get_mut(&extent.slot).expect("a slot stays shared while it has a file");
        table.0.get_mut(&extent.first_block).expect("an extent is not used after its removal").is_listed = false;
        self.write_table(extent.slot, table)
    }

    /// Removes a file, and frees its slot if that has no other one.
    pub fn remove_shared(&self, extent: Extent) -> io::Result<()> {
        self.unlist_shared(extent)?;
        if let Some(table) = self.shared.lock().get_mut(&extent.slot) {
            table.0.remove(&extent.first_block);
        }
        self.free_empty_shared_slots()
    }

    /// Frees the shared slots without files, including those whose table a crash has left unwritten.
    pub fn free_empty_shared_slots(&self) -> io::Result<()> {
        let mut tables = self.shared.lock();
        for (slot, content) in self.contents().into_iter().enumerate() {
            let is_empty = tables.get(&slot).is_some_and(|table| table.0.is_empty());
            if is_empty || content == Content::Part(header(0)) {
                self.replace(slot, Content::Remains)?;
                tables.remove(&slot);
                self.sync()?;
            }
        }
        Ok(())
    }

    /// Fills all bytes of the shared slots that belong to no file with zeros. They may have the content of removed files.
    pub fn clear_unused_blocks(&self) -> io::Result<()> {
        let mut buffer = vec![0; SYNC_BYTES];
        let slots: Vec<usize> = self.shared.lock().keys().copied().collect();
        for slot in slots {
            // Each slot in turn, so that other files need not wait for all.
            let tables = self.shared.lock();
            for unused in tables.get(&slot).map(Table::unused_ranges).unwrap_or_default() {
                for offset in unused.clone().step_by(SYNC_BYTES) {
                    let piece = &mut buffer[..SYNC_BYTES.min(unused.end - offset)];
                    self.read_part(slot, offset as u64, piece)?;
                    // Bit by bit, and only where needed, so that the ledger's next sync does not wait.
                    if piece.iter().any(|byte| *byte != 0) {
                        piece.fill(0);
                        self.write_part(slot, offset as u64, piece)?;
                        self.sync()?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Gives a free slot an empty table. The caller holds the lock of the tables, and syncs the header with the first file.
    fn add_shared_slot(&self) -> io::Result<usize> {
        let slot = self.take_for_part(header(0))?;
        self.write_table(slot, &Table::default())?;
        self.replace(slot, Content::Part(header(VERSION)))?;
        Ok(slot)
    }

    /// Writes all entries, and so also erases those that [`Table::decode`] has skipped.
    fn write_table(&self, slot: usize, table: &Table) -> io::Result<()> {
        self.write_part(slot, 0, &table.encode())?;
        self.sync()
    }
}

impl Table {
    /// Skips damaged entries. Their files are then missing, as if the header of their own slot were damaged.
    fn decode(bytes: &[u8]) -> Self {
        let mut table = Self::default();
        let mut free_from = 0;
        for (block, entry) in bytes.as_chunks::<ENTRY_BYTES>().0.iter().enumerate() {
            // An unused entry has the kind 0, which does not decode.
            let Ok(file) = SmallFile::decode(&mut Decoder::new(entry)) else { continue };
            let is_intact = file.entry() == *entry && (1..=SMALL_FILE_BYTES_MAX).contains(&file.size);
            if is_intact && block >= free_from && block + file.block_count() <= BLOCK_COUNT {
                table.0.insert(block, Entry { file, is_listed: true });
                free_from = block + file.block_count();
            }
        }
        table
    }

    fn encode(&self) -> Vec<u8> {
        let mut entries = vec![[0; ENTRY_BYTES]; BLOCK_COUNT];
        for (&block, entry) in &self.0 {
            if entry.is_listed {
                entries[block] = entry.file.entry();
            }
        }
        entries.into_flattened()
    }

    /// The positions in the part that follow the table, and belong to no file.
    fn unused_ranges(&self) -> Vec<Range<usize>> {
        let mut ranges = Vec::new();
        let mut unused_from = TABLE_BYTES;
        for (&block, entry) in &self.0 {
            let start = TABLE_BYTES + block * BLOCK_BYTES;
            ranges.push(unused_from..start);
            unused_from = start + entry.file.size as usize;
        }
        ranges.push(unused_from..TABLE_BYTES + BLOCK_COUNT * BLOCK_BYTES);
        ranges
    }

    /// The first block from which enough are free for `file`.
    fn find_free(&self, file: SmallFile) -> Option<usize> {
        let mut free_from = 0;
        for (&block, entry) in &self.0 {
            if block - free_from >= file.block_count() {
                return Some(free_from);
            }
            free_from = block + entry.file.block_count();
        }
        (BLOCK_COUNT - free_from >= file.block_count()).then_some(free_from)
    }
}

impl SmallFile {
    const fn block_count(self) -> usize {
        (self.size as usize).div_ceil(BLOCK_BYTES)
    }

    fn entry(self) -> [u8; ENTRY_BYTES] {
        let mut out = Encoder::default();
        self.encode(&mut out);
        let mut fields = out.finish();
        fields.extend(crc32c::crc32c(&fields).to_le_bytes());
        let mut entry = [0; ENTRY_BYTES];
        entry[..fields.len()].copy_from_slice(&fields);
        entry
    }
}

impl Extent {
    /// The position of the file in the part.
    const fn offset(self) -> u64 {
        (TABLE_BYTES + self.first_block * BLOCK_BYTES) as u64
    }
}

const fn header(version: u64) -> Part {
    Part { kind: Kind::Shared, number: 0, part: 0, size: version }
}

/// The largest file in a shared slot, in bytes. It stays in memory until it is complete. Three such files fill a slot.
pub const SMALL_FILE_BYTES_MAX: u64 = 10 << 20;

const VERSION: u64 = 1;
const BLOCK_BYTES: usize = 8 << 10;
const BLOCK_COUNT: usize = 4_096;

/// It divides the size of a sector, so that no entry lies in two sectors.
const ENTRY_BYTES: usize = 32;
const TABLE_BYTES: usize = BLOCK_COUNT * ENTRY_BYTES;

const _: () = assert!((TABLE_BYTES + BLOCK_COUNT * BLOCK_BYTES) as u64 <= PART_BYTES_MAX);

#[cfg(test)]
mod tests {
    use super::*;

    fn file(number: u64, block_count: usize) -> SmallFile {
        SmallFile { kind: Kind::History, number, size: (block_count * BLOCK_BYTES) as u64 }
    }

    fn table(files: &[(usize, SmallFile)]) -> Table {
        Table(files.iter().map(|&(block, file)| (block, Entry { file, is_listed: true })).collect())
    }

    fn numbers(table: &Table) -> Vec<u64> {
        table.0.values().map(|entry| entry.file.number).collect()
    }

    #[test]
    fn the_entry_of_a_file_is_unchanged() {
        let fields = b"\x02\x03\0\0\0\0\0\0\0\0\x20\0\0\0\0\0\0";
        let expected = [&fields[..], &crc32c::crc32c(fields).to_le_bytes(), &[0; 11]].concat();
        assert_eq!(file(3, 1).entry()[..], expected);
    }

    #[test]
    fn impossible_and_damaged_entries_are_skipped() {
        let overlapping = (1, file(2, 1));
        let too_large = (10, file(4, 1_281));
        let beyond_the_end = (BLOCK_COUNT - 1, file(6, 2));
        let files = [(0, file(1, 2)), overlapping, (2, file(3, 1)), too_large, (2_000, file(5, 1)), beyond_the_end];
        let mut bytes = table(&files).encode();
        assert_eq!(numbers(&Table::decode(&bytes)), [1, 3, 5]);
        bytes[2 * ENTRY_BYTES + 1] ^= 4;
        assert_eq!(numbers(&Table::decode(&bytes)), [1, 5]);
    }

    #[test]
    fn a_file_takes_the_first_blocks_that_suffice() {
        let table = table(&[(1, file(1, 2)), (6, file(2, BLOCK_COUNT - 10))]);
        for (block_count, expected) in [(1, Some(0)), (3, Some(3)), (4, Some(BLOCK_COUNT - 4)), (5, None)] {
            assert_eq!(table.find_free(file(9, block_count)), expected, "{block_count} blocks");
        }
    }
}
