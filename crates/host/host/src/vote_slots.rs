//! Two slots for the vote record, which are overwritten in turn. A new record then needs one write and one sync.
//!
//! ```text
//! area   = slot, slot       of equal size, in whole pages of 4 KiB
//! slot   = sector ...       the record begins in the first one
//! sector = "SYNODVT1", number of the write u64, size of the record u32, 488 B of the record, CRC u32
//! ```
//! Integers are little-endian. The CRC-32C covers the size of the area and the offset of the sector as u64, and then the sector.
//! So it also detects a truncated file and a misplaced sector.
//!
//! # Torn or damaged?
//! After a *torn* write, the record in the other slot counts, because the node has not acted on the new one. After *damage* to a
//! complete write, that older record must not count: the node would forget a lock, and could sign two histories.
//!
//! One checksum for the whole record cannot tell these cases apart, so each sector has its own. A disk writes 512 bytes as a
//! whole or not at all. A crash therefore leaves intact sectors of different writes, and any wrong checksum means damage. If a
//! disk does tear a sector, the node refuses to start, which is safe.
//!
//! A disk that loses a synced write has been rolled back. No checksum detects that: see "Rollbacks" in the threat model.

use bytes::Bytes;

/// Where the next record goes. The caller does the I/O, and syncs each write before it asks for the next.
#[derive(Debug)]
pub struct VoteSlots {
    slot_size: usize,
    /// The slot with the latest complete record, 0 or 1.
    current: usize,
    /// The highest number in any sector. A torn write counts too, or its sectors could seem to complete a later one.
    last_write: u64,
}

/// Why an area has no trustworthy record.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SlotDamage {
    #[error("{size} bytes are not two whole slots")]
    SizeWrong { size: usize },
    #[error("the sector at byte {offset} has a wrong checksum or an unknown format")]
    SectorInvalid { offset: usize },
    #[error("neither slot has a complete record")]
    BothIncomplete,
}

struct Sector<'a> {
    write: u64,
    record_size: usize,
    part: &'a [u8],
}

impl VoteSlots {
    /// The size of the smallest slot for a record of `record_size` bytes.
    pub fn slot_size_for(record_size: usize) -> usize {
        (sector_count(record_size) * SECTOR_SIZE).next_multiple_of(PAGE_SIZE)
    }

    /// A new area with `record` in both slots, and its bytes; `None` if the record does not fit.
    pub fn format(slot_size: usize, record: &[u8]) -> Option<(Self, Vec<u8>)> {
        assert!(slot_size.is_multiple_of(PAGE_SIZE), "a write to one slot must touch no page of the other");
        if Self::slot_size_for(record.len()) > slot_size {
            return None;
        }
        let mut slots = Self { slot_size, current: 1, last_write: 0 };
        let mut area = slots.encode_next(record, slot_size);
        area.extend(slots.encode_next(record, slot_size));
        Some((slots, area))
    }

    /// Finds the latest complete record in an area.
    ///
    /// # Errors
    /// If the area is in a state that no crash explains.
    pub fn read(area: &[u8]) -> Result<(Self, Bytes), SlotDamage> {
        if area.is_empty() || !area.len().is_multiple_of(2 * PAGE_SIZE) {
            return Err(SlotDamage::SizeWrong { size: area.len() });
        }
        let sector_at = |offset| Sector::read(area, offset).ok_or(SlotDamage::SectorInvalid { offset });
        let sectors = (0..area.len()).step_by(SECTOR_SIZE).map(sector_at).collect::<Result<Vec<_>, _>>()?;
        let last_write = sectors.iter().map(|sector| sector.write).max().expect("the area is not empty");

        let slots = sectors.chunks(sectors.len() / 2).enumerate();
        let complete = slots.filter(|(_, slot)| is_complete(slot));
        let (current, slot) = complete.max_by_key(|(_, slot)| slot[0].write).ok_or(SlotDamage::BothIncomplete)?;
        let record = slot.iter().flat_map(|sector| sector.part).copied().take(slot[0].record_size).collect();
        Ok((Self { slot_size: area.len() / 2, current, last_write }, record))
    }

    /// The offset in the area and the bytes of the write that stores `record`; `None` if the record does not fit.
    pub fn replace(&mut self, record: &[u8]) -> Option<(u64, Vec<u8>)> {
        let size = Self::slot_size_for(record.len());
        if size > self.slot_size {
            return None;
        }
        let bytes = self.encode_next(record, size);
        Some(((self.current * self.slot_size) as u64, bytes))
    }

    /// Moves on to the other slot, and returns its first `size` bytes.
    fn encode_next(&mut self, record: &[u8], size: usize) -> Vec<u8> {
        self.current = 1 - self.current;
        self.last_write += 1;
        let record_size = u32::try_from(record.len()).expect("a vote record has a few MiB at most");
        let mut parts = record.chunks(PART_SIZE);
        let mut bytes = Vec::with_capacity(size);
        for start in (0..size).step_by(SECTOR_SIZE) {
            bytes.extend(MAGIC);
            bytes.extend(self.last_write.to_le_bytes());
            bytes.extend(record_size.to_le_bytes());
            bytes.extend(parts.next().unwrap_or_default());
            bytes.resize(start + HEADER_SIZE + PART_SIZE, 0);
            bytes.extend(checksum(2 * self.slot_size, self.current * self.slot_size + start, &bytes[start..]));
        }
        bytes
    }
}

impl<'a> Sector<'a> {
    fn read(area: &'a [u8], offset: usize) -> Option<Self> {
        let (content, stored_checksum) = area[offset..][..SECTOR_SIZE].split_last_chunk()?;
        if checksum(area.len(), offset, content) != *stored_checksum {
            return None;
        }
        let (write, rest) = content.strip_prefix(MAGIC)?.split_first_chunk()?;
        let (record_size, part) = rest.split_first_chunk()?;
        let write = u64::from_le_bytes(*write);
        // No node writes so often, and later numbers must not overflow.
        if write > u64::MAX / 2 {
            return None;
        }
        Some(Self { write, record_size: u32::from_le_bytes(*record_size) as usize, part })
    }
}

/// Whether all sectors of the record that begins the slot are from the same write.
fn is_complete(slot: &[Sector<'_>]) -> bool {
    let first = &slot[0];
    let sectors = slot.get(..sector_count(first.record_size));
    sectors.is_some_and(|sectors| sectors.iter().all(|sector| sector.write == first.write))
}

fn sector_count(record_size: usize) -> usize {
    record_size.div_ceil(PART_SIZE).max(1)
}

fn checksum(area_size: usize, offset: usize, content: &[u8]) -> [u8; CHECKSUM_SIZE] {
    let position = [area_size, offset].map(|number| (number as u64).to_le_bytes());
    crc32c::crc32c_append(crc32c::crc32c(position.as_flattened()), content).to_le_bytes()
}

/// Begins each sector. The last character is the version of the format.
const MAGIC: &[u8; 8] = b"SYNODVT1";

/// The smallest unit that any disk writes.
const SECTOR_SIZE: usize = 512;
/// The unit of the page cache. The kernel would have to read a page before it writes a part of it.
const PAGE_SIZE: usize = 4 << 10;
const HEADER_SIZE: usize = MAGIC.len() + size_of::<u64>() + size_of::<u32>();
const CHECKSUM_SIZE: usize = size_of::<u32>();
const PART_SIZE: usize = SECTOR_SIZE - HEADER_SIZE - CHECKSUM_SIZE;

#[cfg(test)]
mod tests {
    use super::*;

    /// Restarts, and replaces the record. Bit `n` of `written` says whether sector `n` reaches the disk.
    fn after_crash(area: &[u8], record: &[u8], written: u8) -> Vec<u8> {
        let (mut slots, _) = VoteSlots::read(area).unwrap();
        let (offset, bytes) = slots.replace(record).unwrap();
        let mut area = area.to_vec();
        let sectors = area[offset as usize..].chunks_mut(SECTOR_SIZE).zip(bytes.chunks(SECTOR_SIZE));
        for (number, (old, new)) in sectors.enumerate() {
            if written & (1 << number) != 0 {
                old.copy_from_slice(new);
            }
        }
        area
    }

    fn record_of(area: &[u8]) -> Bytes {
        VoteSlots::read(area).unwrap().1
    }

    #[test]
    fn crashes_in_a_row_leave_the_last_complete_record() {
        // Each size is a number of sectors. Each crash leaves any subset of the first three.
        fn explore(area: &[u8], expected: &[u8], sizes: &[usize]) {
            assert_eq!(record_of(area), expected);
            let Some((size, later_sizes)) = sizes.split_first() else { return };
            let record = vec![sizes.len() as u8; size * PART_SIZE];
            for written in 0..8_u8 {
                let expected = if written.trailing_ones() as usize >= *size { &record } else { expected };
                explore(&after_crash(area, &record, written), expected, later_sizes);
            }
        }
        let (_, area) = VoteSlots::format(PAGE_SIZE, b"first").unwrap();
        for sizes in [[3, 3, 3], [1, 2, 3], [3, 1, 2]] {
            explore(&area, b"first", &sizes);
        }
    }

    #[test]
    fn damage_never_restores_the_older_record() {
        let (_, area) = VoteSlots::format(PAGE_SIZE, b"older").unwrap();
        let area = after_crash(&area, &[7; 1_000], u8::MAX);
        let check = |at: usize, bytes: &[u8]| {
            let mut damaged = area.clone();
            damaged[at..][..bytes.len()].copy_from_slice(bytes);
            let offset = at - at % SECTOR_SIZE;
            assert_eq!(VoteSlots::read(&damaged).unwrap_err(), SlotDamage::SectorInvalid { offset });
        };
        for (at, byte) in area.iter().enumerate() {
            check(at, &[byte ^ 1]);
        }
        check(0, &[0; PAGE_SIZE]);
        check(0, &area[PAGE_SIZE..]);
    }

    #[test]
    fn a_truncated_area_is_refused() {
        let (_, area) = VoteSlots::format(2 * PAGE_SIZE, b"vote").unwrap();
        assert!((0..area.len()).all(|end| VoteSlots::read(&area[..end]).is_err()));
    }

    #[test]
    fn a_record_may_fill_its_slot() {
        let (mut slots, area) = VoteSlots::format(PAGE_SIZE, b"").unwrap();
        assert_eq!(record_of(&area), "");
        let too_large = vec![7; 8 * PART_SIZE + 1];
        assert_eq!(record_of(&after_crash(&area, &too_large[1..], u8::MAX)), too_large[1..]);
        assert!(slots.replace(&too_large).is_none());
        assert!(VoteSlots::format(PAGE_SIZE, &too_large).is_none());
    }

    #[test]
    fn the_format_of_vote_slots_is_unchanged() {
        let (_, area) = VoteSlots::format(PAGE_SIZE, b"vote").unwrap();
        let expected =
            [&b"SYNODVT1\x02\0\0\0\0\0\0\0\x04\0\0\0vote"[..], &[0; 484], &[0x96, 0x50, 0x13, 0xb3]].concat();
        assert_eq!(area.len(), 8_192);
        assert_eq!(area[4_096..][..512], expected);
    }
}
