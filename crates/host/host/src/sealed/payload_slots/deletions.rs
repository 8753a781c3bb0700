//! The record of the payloads that a node has deleted on purpose, on a device.
//!
//! A backup has no keys, so only this record lets it tell a deletion from a loss. The first deletion takes a slot for it, whose part is
//! a ring of entries:
//!
//! ```text
//! 0  4 MiB  for each deletion: its number u64, which counts from 1, and the ID u64 of the payload; or zeros
//! ```
//! Integers are little-endian. The part has the kind of payloads and the number 1, so older releases leave it alone. Its size is the
//! version of this layout, or 0 until the ring is empty. A device writes a sector as a whole, so a crash cannot tear an entry.

use std::collections::BTreeSet;
use std::io;

use crate::ledger::slots::{Content, Part, Slots};
use crate::sealed::Kind;

/// Appends to the record. A device has at most one writer.
#[derive(Debug)]
pub(super) struct Writer {
    slot: usize,
    /// The number of the last deletion.
    last: u64,
}

impl Writer {
    /// Finds the end of the record, or creates an empty one.
    pub fn open(slots: &Slots) -> io::Result<Self> {
        if let Some(slot) = find(slots, VERSION) {
            let last = entries(slots, slot)?.last().map_or(0, |entry| entry.number);
            return Ok(Self { slot, last });
        }
        let slot = match find(slots, 0) {
            Some(unformatted) => unformatted,
            None => slots.take_for_part(part(0))?,
        };
        slots.write_part(slot, 0, &vec![0; RING_SIZE])?;
        slots.sync()?;
        slots.replace(slot, Content::Part(part(VERSION)))?;
        Ok(Self { slot, last: 0 })
    }

    /// Adds a payload, and syncs it.
    pub fn record(&mut self, slots: &Slots, id: u64) -> io::Result<()> {
        let number = self.last.wrapping_add(1);
        let entry = [number, id].map(u64::to_le_bytes);
        slots.write_part(self.slot, (place_of(number) * ENTRY_SIZE) as u64, entry.as_flattened())?;
        self.last = number;
        slots.sync()
    }
}

/// The recorded payloads. The node may be running.
pub fn read(slots: &Slots) -> io::Result<BTreeSet<u64>> {
    let Some(slot) = find(slots, VERSION) else { return Ok(BTreeSet::new()) };
    Ok(entries(slots, slot)?.into_iter().map(|entry| entry.id).collect())
}

struct Entry {
    number: u64,
    id: u64,
}

/// The entries, oldest first. One whose number does not fit its place is damaged, and is left out.
fn entries(slots: &Slots, slot: usize) -> io::Result<Vec<Entry>> {
    let mut ring = vec![0; RING_SIZE];
    slots.read_part(slot, 0, &mut ring)?;
    let mut entries = Vec::new();
    for (place, entry) in ring.as_chunks::<8>().0.as_chunks::<2>().0.iter().enumerate() {
        let [number, id] = entry.map(u64::from_le_bytes);
        if number != 0 && place_of(number) == place {
            entries.push(Entry { number, id });
        }
    }
    entries.sort_unstable_by_key(|entry| entry.number);
    Ok(entries)
}

const fn place_of(number: u64) -> usize {
    (number % ENTRIES_MAX as u64) as usize
}

fn find(slots: &Slots, version: u64) -> Option<usize> {
    slots.contents().into_iter().position(|content| content == Content::Part(part(version)))
}

const fn part(version: u64) -> Part {
    Part { kind: Kind::Payloads, number: 1, part: 0, size: version }
}

/// How many deletions the record covers. That is far more than usual between two backups, and fits into one response.
const ENTRIES_MAX: usize = 1 << 18;

const ENTRY_SIZE: usize = 16;
const RING_SIZE: usize = ENTRIES_MAX * ENTRY_SIZE;
const VERSION: u64 = 1;

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;
    use crate::ledger::slots::start;
    use crate::sync::Fsync;

    #[test]
    fn the_newest_deletion_replaces_the_oldest() {
        let disk = tempfile::NamedTempFile::new().unwrap();
        disk.as_file().set_len(start(1)).unwrap();
        let open = || {
            let file = File::options().read(true).write(true).open(disk.path()).unwrap();
            Slots::read(disk.path().into(), file, Fsync::Never).unwrap()
        };
        let slots = open();
        assert!(read(&slots).unwrap().is_empty());
        let mut writer = Writer::open(&slots).unwrap();
        writer.record(&slots, 10).unwrap();
        writer.record(&slots, 20).unwrap();
        writer.last = ENTRIES_MAX as u64 - 1;
        writer.record(&slots, 30).unwrap();

        let restarted = open();
        Writer::open(&restarted).unwrap().record(&restarted, 40).unwrap();
        assert_eq!(read(&restarted).unwrap(), [20, 30, 40].into());
    }
}
