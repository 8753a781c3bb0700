//! Files on a device, in parts.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;

use bytes::Bytes;
use synod_types::Untrusted;
use synod_types::boundary::SealedFiles;

use super::{Kind, Reports};
use crate::disk_space::has_room;
use crate::ledger::slots::{Content, PART_BYTES_MAX, Part, Slots};
use crate::lock::Lock;

/// The files of one kind on a device.
#[derive(Debug)]
pub struct SealedSlots {
    slots: Arc<Slots>,
    kind: Kind,
    /// The reserve of disk space, in MiB, which the files leave free.
    reserve_mib: Option<u64>,
    files: Lock<BTreeMap<u64, SealedFile>>,
    reports: Reports,
}

#[derive(Clone, Debug)]
struct SealedFile {
    /// The slot of each part.
    slots: Vec<usize>,
    size: u64,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Incomplete,
    Complete,
    /// Removed at the next start.
    Discarded,
}

impl SealedSlots {
    /// The files in these slots. Removes incomplete ones that a crash left.
    pub fn open(slots: Arc<Slots>, kind: Kind, reserve_mib: Option<u64>) -> io::Result<Self> {
        let mut found = BTreeMap::<u64, Vec<(Part, usize)>>::new();
        for (slot, content) in slots.contents().into_iter().enumerate() {
            if let Content::Part(part) = content
                && part.kind == kind
            {
                found.entry(part.number).or_default().push((part, slot));
            }
        }
        let mut files = BTreeMap::new();
        for (number, mut parts) in found {
            parts.sort_unstable_by_key(|(part, _)| part.part);
            let size = parts[0].0.size;
            let is_complete = size > 0
                && parts.len() as u64 == size.div_ceil(PART_BYTES_MAX)
                && parts.iter().zip(0..).all(|((part, _), expected)| part.part == expected);
            let file_slots: Vec<_> = parts.into_iter().map(|(_, slot)| slot).collect();
            if is_complete {
                files.insert(number, SealedFile { slots: file_slots, size, state: State::Complete });
            } else {
                // Otherwise, their headers could seem to belong to a later file with the same number.
                file_slots.into_iter().try_for_each(|slot| slots.replace(slot, Content::Remains))?;
            }
        }
        slots.sync()?;
        Ok(Self { slots, kind, reserve_mib, files: Lock::new(files), reports: Reports::new(kind) })
    }

    fn read_part(&self, number: u64, mut offset: u64, size: usize) -> io::Result<Untrusted<Bytes>> {
        let file = self.files.lock().get(&number).cloned().ok_or(ErrorKind::NotFound)?;
        if offset.checked_add(size as u64).is_none_or(|end| end > file.size) {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let mut bytes = vec![0; size];
        let mut left = &mut bytes[..];
        while !left.is_empty() {
            let (part, at) = ((offset / PART_BYTES_MAX) as usize, offset % PART_BYTES_MAX);
            let (now, later) = left.split_at_mut(left.len().min((PART_BYTES_MAX - at) as usize));
            self.slots.read_part(file.slots[part], at, now)?;
            offset += now.len() as u64;
            left = later;
        }
        Ok(Untrusted::new(bytes.into()))
    }

    const fn part(&self, number: u64, part: u32, size: u64) -> Part {
        Part { kind: self.kind, number, part, size }
    }
}

impl SealedFiles for SealedSlots {
    fn list(&self) -> io::Result<Untrusted<Vec<u64>>> {
        let files = self.files.lock();
        let complete = files.iter().filter(|(_, file)| file.state == State::Complete);
        Ok(Untrusted::new(complete.map(|(number, _)| *number).collect()))
    }

    fn append(&self, number: u64, mut bytes: &[u8]) -> io::Result<()> {
        if !has_room(self.slots.space(), self.reserve_mib) {
            return Err(ErrorKind::StorageFull.into());
        }
        while !bytes.is_empty() {
            let (slot, offset) = {
                let mut files = self.files.lock();
                let incomplete = || SealedFile { slots: Vec::new(), size: 0, state: State::Incomplete };
                let file = files.entry(number).or_insert_with(incomplete);
                let part = (file.size / PART_BYTES_MAX) as usize;
                if part == file.slots.len() {
                    file.slots.push(self.slots.take_for_part(self.part(number, part as u32, 0))?);
                }
                (file.slots[part], file.size % PART_BYTES_MAX)
            };
            let (now, later) = bytes.split_at(bytes.len().min((PART_BYTES_MAX - offset) as usize));
            self.slots.write_part(slot, offset, now)?;
            if let Some(file) = self.files.lock().get_mut(&number) {
                file.size += now.len() as u64;
            }
            bytes = later;
        }
        // Bit by bit, so that the ledger's next sync does not wait for the whole file.
        self.slots.sync()
    }

    fn complete(&self, number: u64) -> io::Result<()> {
        // Reads do not wait for the sync.
        let SealedFile { slots, size, .. } = self.files.lock().get(&number).cloned().ok_or(ErrorKind::NotFound)?;
        self.slots.replace(slots[0], Content::Part(self.part(number, 0, size)))?;
        self.slots.sync()?;
        if let Some(file) = self.files.lock().get_mut(&number) {
            file.state = State::Complete;
        }
        Ok(())
    }

    fn read(&self, number: u64, offset: u64, size: usize) -> io::Result<Untrusted<Bytes>> {
        self.read_part(number, offset, size).inspect_err(|error| self.reports.report(number, error))
    }

    fn size(&self, number: u64) -> io::Result<Untrusted<u64>> {
        let size = self.files.lock().get(&number).filter(|file| file.state == State::Complete).map(|file| file.size);
        Ok(Untrusted::new(size.ok_or(ErrorKind::NotFound)?))
    }

    fn remove(&self, number: u64) {
        let Some(file) = self.files.lock().remove(&number) else { return };
        for slot in file.slots {
            if let Err(error) = self.slots.replace(slot, Content::Remains) {
                tracing::warn!(slot, %error, "cannot remove a part of a file");
            }
        }
    }

    fn discard(&self, number: u64) {
        if let Some(file) = self.files.lock().get_mut(&number).filter(|file| file.state != State::Discarded) {
            self.reports.report(number, &ErrorKind::InvalidData.into());
            file.state = State::Discarded;
            // An incomplete file is removed at the next start.
            if let Err(error) = self.slots.replace(file.slots[0], Content::Part(self.part(number, 0, 0))) {
                tracing::warn!(number, %error, "cannot remove the file");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::path::Path;

    use synod_types::{Digest, LogIndex};

    use super::*;
    use crate::ledger::device::Device;
    use crate::sync::Fsync;

    const SLOT_BYTES: u64 = 33 << 20;

    fn disk(folder: &Path, slots: u64) -> std::path::PathBuf {
        let path = folder.join("disk");
        let file = File::options().write(true).create(true).truncate(false).open(&path).unwrap();
        file.set_len((3 << 20) + slots * SLOT_BYTES).unwrap();
        path
    }

    fn open(path: &Path) -> (Device, SealedSlots) {
        let device = Device::open(path, Digest([7; 32]), Fsync::Never, crate::ledger::device::Access::Write).unwrap();
        let files = SealedSlots::open(device.slots(), Kind::History, Some(0)).unwrap();
        (device, files)
    }

    fn numbers(files: &SealedSlots) -> Vec<u64> {
        files.list().unwrap().check(Ok::<_, io::Error>).unwrap()
    }

    fn read(files: &SealedSlots, number: u64, offset: u64, size: usize) -> io::Result<Bytes> {
        files.read(number, offset, size).and_then(|bytes| bytes.check(Ok))
    }

    #[test]
    fn files_fill_several_slots() {
        let folder = tempfile::tempdir().unwrap();
        let path = disk(folder.path(), 6);
        let (device, files) = open(&path);
        let bytes: Vec<u8> = (0..20_u32 << 20).flat_map(|at| ((at >> 8) as u16).to_le_bytes()).collect();
        for part in bytes.chunks(7 << 20) {
            files.append(3, part).unwrap();
        }
        files.append(9, b"incomplete").unwrap();
        files.complete(3).unwrap();
        files.append(4, b"other").unwrap();
        files.complete(4).unwrap();
        drop((device, files));
        let (device, files) = open(&path);
        assert_eq!(numbers(&files), [3, 4]);
        let border = PART_BYTES_MAX as usize;
        assert!(read(&files, 3, 0, bytes.len()).unwrap() == bytes);
        assert!(read(&files, 3, border as u64 - 3, 6).unwrap() == bytes[border - 3..][..6]);
        assert!(read(&files, 3, 1, bytes.len()).is_err() && read(&files, 3, u64::MAX, 1).is_err());
        assert_eq!(read(&files, 4, 2, 3).unwrap(), "her");
        assert_eq!(device.slots().space().free, 3 * SLOT_BYTES, "the incomplete file is gone");
        let snapshots = SealedSlots::open(device.slots(), Kind::Snapshot, Some(0)).unwrap();
        assert_eq!(numbers(&snapshots), []);
    }

    #[test]
    fn a_number_may_be_used_again() {
        let folder = tempfile::tempdir().unwrap();
        let path = disk(folder.path(), 4);
        for content in ["first", "second"] {
            let (_device, files) = open(&path);
            files.remove(3);
            files.append(3, content.as_bytes()).unwrap();
            files.complete(3).unwrap();
            assert_eq!(read(&files, 3, 0, content.len()).unwrap(), content);
        }
        let (_device, files) = open(&path);
        files.discard(3);
        assert!(numbers(&files).is_empty() && read(&files, 3, 0, 6).unwrap() == "second");
        drop((_device, files));
        assert_eq!(numbers(&open(&path).1), []);
    }

    #[test]
    fn ledger_and_files_share_the_device() {
        let folder = tempfile::tempdir().unwrap();
        let path = disk(folder.path(), 4);
        let (device, files) = open(&path);
        files.append(1, b"first").unwrap();
        files.complete(1).unwrap();
        // More space is added, and the ledger continues after the file.
        drop((device, files));
        disk(folder.path(), 6);
        let (device, files) = open(&path);
        let begin = |index| device.begin(LogIndex(index)).map(|(place, _)| (place.start - (3 << 20)) / SLOT_BYTES);
        assert_eq!([begin(1), begin(2), begin(3), begin(4)].map(Result::unwrap), [0, 1, 2, 4]);
        files.append(2, b"second").unwrap();
        files.remove(1);
        assert!(begin(5).is_err(), "the free slot is before the last record");
        assert_eq!(device.slots().space().free, 0);
        files.remove(2);
        assert_eq!(begin(5).unwrap(), 5);
        let header = |place: u64| {
            let mut bytes = [0; 8];
            device.slots().read_part(place as usize, 0, &mut bytes).unwrap();
            bytes
        };
        assert_eq!(header(5), [0; 8], "the remains of the file are cleared");
    }
}
