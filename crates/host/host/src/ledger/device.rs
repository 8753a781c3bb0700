//! A ledger on a raw device, for a virtual machine: its kernel must not mount a file system that the machine's operator
//! could have written. A plain file of the right size works too.
//!
//! ```text
//! 0        2 MiB    not used by the ledger: the settings of the node
//! 2 MiB    4 KiB    the mark of a quarantine, text that ends in zeros
//! + 4 KiB  8 KiB    two copies of the state, written in turn
//! + 12 KiB 1008 KiB two slots for the vote record: see [`vote_slots`](crate::vote_slots)
//! 3 MiB    ...      slots of 33 MiB: see [`slots`](super::slots)
//! ```
//! A new device is zero from 2 MiB on. The end of a chunk file is not stored. What follows it is zero, or an incomplete
//! write: a device writes the sectors of a group in any order. So the state says up to which position everything was
//! synced. Damage before it is an error, and damage behind it is a torn tail.
//!
//! Each copy of the state is a chunk file with one record, whose index is the number of the write. If one copy is
//! unreadable, the other counts. A new vote record goes to both copies, so this fallback never restores an older vote.
//!
//! A record that ends with [`VOTE_IN_PLACE`], or is too large for the state, goes to the vote slots instead. The state then has the
//! mark [`VOTE_IN_SLOTS`] in its place.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use synod_types::boundary::{EntryKind, LogRecord, VOTE_IN_PLACE};
use synod_types::chunk::{FILE_HEADER_SIZE, FileHeader, RECORD_OVERHEAD, Scan, append_record};
use synod_types::{Digest, LogIndex, Seqno, View};

use super::chunk_file::Place;
use super::error::{LedgerError, doing};
use super::slots::{Content, Slots, slot_at};
use super::{CHUNK_BYTES_MAX, Space};
use crate::sync::{self, Fsync};
use crate::vote_slots::VoteSlots;

/// An open device.
#[derive(Debug)]
pub struct Device {
    path: PathBuf,
    file: File,
    pub(super) network: Digest,
    slots: Arc<Slots>,
    fsync: Fsync,
    writes: u64,
    /// All records before this position are synced.
    synced: u64,
    /// Whether both copies of the state were damaged at the start. Any record may then have been synced.
    is_state_lost: bool,
    /// The vote record, or a mark.
    vote_in_state: Option<Bytes>,
    /// Present if the state has the mark [`VOTE_IN_SLOTS`], and the slots are intact.
    vote_in_slots: Option<(VoteSlots, Bytes)>,
}

/// Whether opening a device repairs what a crash has left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Read,
    Write,
}

impl Device {
    /// Opens and locks the device at `path`.
    ///
    /// # Errors
    /// If another process has locked it, or it cannot be read or written.
    pub fn open(path: &Path, network: Digest, fsync: Fsync, access: Access) -> Result<Self, LedgerError> {
        let open =
            || OpenOptions::new().read(true).write(access == Access::Write).open(path).map_err(doing("open", path));
        let file = open()?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(LedgerError::DirectoryInUse { path: path.into() }),
            Err(TryLockError::Error(error)) => return Err(doing("lock", path)(error)),
        }
        // Opened again, because the system reports a failed write only once for each open file. The ledger must learn of it even if another
        // thread syncs first.
        let slots = Slots::read(path.into(), open()?, fsync).map_err(doing("read", path))?;
        let slots = Arc::new(slots);
        let mut device = Self {
            path: path.into(),
            file,
            network,
            slots,
            fsync,
            writes: 0,
            synced: 0,
            is_state_lost: false,
            vote_in_state: None,
            vote_in_slots: None,
        };
        // What is read here may be only in the page cache, and the next write overwrites the older copy.
        device.sync()?;
        device.recover_state(access)?;
        device.read_vote_slots()?;
        if access == Access::Write {
            device.slots.take_for_indexes().map_err(doing("write", path))?;
        }
        Ok(device)
    }

    /// What else is on the device.
    pub fn slots(&self) -> Arc<Slots> {
        Arc::clone(&self.slots)
    }

    /// Begins a chunk file in the next free slot.
    pub fn begin(&self, first_index: LogIndex) -> Result<(Place, File), LedgerError> {
        let slot = self.slots.take_for_ledger(first_index).map_err(doing("append to", &self.path))?;
        self.slots.take_for_indexes().map_err(doing("write", &self.path))?;
        let place = self.slots.place(slot);
        let mut header = FileHeader { network: self.network, first_index }.to_bytes().to_vec();
        // A cloud's new disk may read as random bytes.
        header.resize(SECTOR_SIZE, 0);
        self.write(&header, place.start)?;
        // Before the records, so that a slot without a header has no records of an earlier attempt.
        self.sync()?;
        Ok((place, self.file.try_clone().map_err(doing("open", &self.path))?))
    }

    /// Whether the byte at `offset` of the chunk file counts as synced.
    pub fn is_synced(&self, place: &Place, offset: u64) -> bool {
        self.is_state_lost || self.slots.is_before(place.start + offset, self.synced)
    }

    /// The position up to which everything was synced.
    pub const fn synced(&self) -> u64 {
        self.synced
    }

    /// Notes that everything up to `offset` of the chunk file is synced. The next write of the state stores it.
    pub fn note_synced(&mut self, place: &Place, offset: u64) {
        self.synced = place.start + offset;
    }

    /// Fills a part of a chunk file with zeros: an earlier record must not seem to follow a new one.
    pub fn clear(&mut self, place: &Place, from: u64, to: u64) -> Result<(), LedgerError> {
        self.lower_synced(place.start + from)?;
        self.slots.clear(place.start + from, to - from).map_err(doing("write", &self.path))?;
        self.sync()
    }

    /// Removes the last chunk file. Then the ledger ends at this position.
    pub fn remove_last(&mut self, place: &Place, end: u64) -> Result<(), LedgerError> {
        self.lower_synced(end)?;
        self.slots.release_of_ledger(place.start).map_err(doing("write", &self.path))
    }

    /// Call it before an old file loses its slot. The state on disk lags behind, and must not point into a slot that another file takes.
    pub fn update_states(&mut self) -> Result<(), LedgerError> {
        self.write_both_states(self.vote_in_state.clone())
    }

    /// Frees the slot of a file that is in the bucket.
    pub fn remove_archived(&mut self, place: &Place) -> Result<(), LedgerError> {
        self.update_states()?;
        let free = || {
            self.slots.begin_reuse()?;
            self.slots.replace(slot_at(place.start), Content::Remains)?;
            self.slots.sync()
        };
        free().map_err(doing("write", &self.path))
    }

    /// Stores that nothing after `end` is synced, before records are removed from there.
    fn lower_synced(&mut self, end: u64) -> Result<(), LedgerError> {
        if self.slots.is_before(end, self.synced) {
            self.synced = end;
            self.write_both_states(self.vote_in_state.clone())?;
        }
        Ok(())
    }

    /// Syncs everything that was written.
    pub fn sync(&self) -> Result<(), LedgerError> {
        sync::data(&self.file, &self.path, self.fsync)
    }

    /// The vote record. If its slots are damaged, this is the mark [`VOTE_IN_SLOTS`], with which the enclave refuses to start.
    pub fn vote(&self) -> Option<Bytes> {
        match &self.vote_in_slots {
            Some((_, vote)) => Some(vote.clone()),
            None => self.vote_in_state.clone(),
        }
    }

    /// Replaces or removes the vote record. The change is on disk when this returns.
    pub fn replace_vote(&mut self, vote: Option<Bytes>) -> Result<(), LedgerError> {
        match vote {
            Some(vote) if vote.ends_with(VOTE_IN_PLACE) || vote.len() > STATE_VOTE_SIZE => self.write_vote_slots(vote),
            vote => {
                self.vote_in_slots = None;
                self.write_both_states(vote)
            }
        }
    }

    fn write_vote_slots(&mut self, vote: Bytes) -> Result<(), LedgerError> {
        let too_large = || LedgerError::VoteTooLarge { path: self.path.clone(), size: vote.len() };
        if let Some((slots, stored)) = &mut self.vote_in_slots {
            let (offset, bytes) = slots.replace(&vote).ok_or_else(too_large)?;
            *stored = vote;
            self.write(&bytes, VOTE_SLOTS + offset)?;
            return self.sync();
        }
        let (slots, area) = VoteSlots::format(VOTE_SLOT_SIZE, &vote).ok_or_else(too_large)?;
        self.vote_in_slots = Some((slots, vote));
        self.write(&area, VOTE_SLOTS)?;
        // Before the mark, so that a crash leaves the previous vote.
        self.sync()?;
        self.write_both_states(Some(Bytes::from_static(VOTE_IN_SLOTS)))
    }

    fn read_vote_slots(&mut self) -> Result<(), LedgerError> {
        if self.vote_in_state.as_deref() != Some(VOTE_IN_SLOTS) {
            return Ok(());
        }
        let mut area = vec![0; 2 * VOTE_SLOT_SIZE];
        self.file.read_exact_at(&mut area, VOTE_SLOTS).map_err(doing("read", &self.path))?;
        match VoteSlots::read(&area) {
            Ok(found) => self.vote_in_slots = Some(found),
            Err(damage) => tracing::warn!(reason = %damage, "the slots of the vote record are damaged"),
        }
        Ok(())
    }

    /// Each copy has its own sync, so that a crash tears at most one.
    fn write_both_states(&mut self, vote: Option<Bytes>) -> Result<(), LedgerError> {
        self.vote_in_state = vote;
        for _ in 0..2 {
            self.write_state()?;
            self.sync()?;
        }
        Ok(())
    }

    /// Writes the state over its older copy. The caller syncs the device before the next write of the state.
    pub fn write_state(&mut self) -> Result<(), LedgerError> {
        self.writes += 1;
        let mut payload = self.synced.to_le_bytes().to_vec();
        payload.extend(self.vote_in_state.iter().flatten());
        let record = LogRecord {
            index: LogIndex(self.writes),
            view: View(0),
            kind: EntryKind::Block,
            first_seqno: Seqno(0),
            // Tells a vote from none.
            count: u32::from(self.vote_in_state.is_some()),
            payload: payload.into(),
        };
        let mut copy = FileHeader { network: self.network, first_index: record.index }.to_bytes().to_vec();
        append_record(&record, &mut copy);
        assert!(copy.len() <= STATE_SIZE, "a larger vote goes to the vote slots");
        copy.resize(STATE_SIZE, 0);
        self.write(&copy, STATES + self.writes % 2 * STATE_SIZE as u64)
    }

    /// Reads the newer copy of the state. Repairs the older copy if a crash has left a different vote there.
    fn recover_state(&mut self, access: Access) -> Result<(), LedgerError> {
        let mut votes = Vec::new();
        let mut are_both_written = true;
        for copy in 0..2 {
            let mut bytes = vec![0; STATE_SIZE];
            let at = STATES + copy * STATE_SIZE as u64;
            self.file.read_exact_at(&mut bytes, at).map_err(doing("read", &self.path))?;
            are_both_written &= bytes != ZEROS;
            // A crash may leave one copy incomplete. Then the other one is complete.
            let Ok(mut scan) = Scan::new(bytes.into()) else { continue };
            let network = scan.header().map(|header| header.network);
            let Some(Ok(placed)) = scan.next() else { continue };
            if let Some(found) = network.filter(|network| *network != self.network) {
                return Err(LedgerError::NetworkDiffers { path: self.path.clone(), expected: self.network, found });
            }
            let LogRecord { index, count, payload, .. } = placed.record;
            let Some(synced) = payload.first_chunk() else { continue };
            // No node writes so often, and later numbers must not overflow.
            if index.0 > u64::MAX / 2 {
                continue;
            }
            let vote = (count > 0).then(|| payload.slice(8..));
            if index.0 > self.writes {
                self.writes = index.0;
                self.synced = u64::from_le_bytes(*synced);
                self.vote_in_state.clone_from(&vote);
            }
            votes.push(vote);
        }
        self.is_state_lost = are_both_written && votes.is_empty();
        if access == Access::Write && votes.iter().any(|vote| *vote != self.vote_in_state) {
            self.write_state()?;
            self.sync()?;
        }
        Ok(())
    }

    /// The space for the ledger, with what the operator has added to the device.
    pub fn space(&self) -> io::Result<Space> {
        self.slots.grow()?;
        Ok(self.slots.space())
    }

    fn write(&self, bytes: &[u8], at: u64) -> Result<(), LedgerError> {
        self.file.write_all_at(bytes, at).map_err(doing("write", &self.path))
    }
}

/// Whether `path` is a device or a file, and not a directory.
pub fn is_device(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|metadata| !metadata.is_dir())
}

/// Reads a slot up to its last part that is not zero.
pub fn read_used(place: &Place) -> Result<Bytes, LedgerError> {
    let (mut used, mut part, mut zeros) = (Vec::new(), vec![0; PART_SIZE], 0);
    for at in (0..CHUNK_BYTES_MAX).step_by(PART_SIZE) {
        place.read_exact_at(&mut part, at as u64)?;
        if part.chunks(SECTOR_SIZE).all(|sector| sector == ZEROS) {
            zeros += PART_SIZE;
        } else {
            used.resize(used.len() + zeros, 0);
            used.extend_from_slice(&part);
            zeros = 0;
        }
    }
    Ok(used.into())
}

/// Reads the mark of a quarantine; empty without one.
pub fn read_mark(path: &Path) -> io::Result<Vec<u8>> {
    let mut mark = vec![0; MARK_SIZE];
    File::open(path)?.read_exact_at(&mut mark, MARK)?;
    mark.truncate(mark.iter().position(|byte| *byte == 0).unwrap_or(MARK_SIZE));
    Ok(mark)
}

/// Writes the mark of a quarantine.
pub fn write_mark(path: &Path, text: &str) -> io::Result<()> {
    let file = OpenOptions::new().write(true).open(path)?;
    let mut mark = text.as_bytes().to_vec();
    mark.resize(MARK_SIZE, 0);
    file.write_all_at(&mark, MARK)?;
    file.sync_all()
}

/// The start of the ledger. The space before it is for the settings of the node.
pub const LEDGER_START: u64 = 2 << 20;

const MARK: u64 = LEDGER_START;
const MARK_SIZE: usize = SECTOR_SIZE;
const STATES: u64 = MARK + MARK_SIZE as u64;
const STATE_SIZE: usize = SECTOR_SIZE;
/// The room for the vote record in a copy of the state.
const STATE_VOTE_SIZE: usize = STATE_SIZE - FILE_HEADER_SIZE - RECORD_OVERHEAD - size_of::<u64>();
/// Every sealed record is longer, so earlier releases refuse this mark as an invalid vote record.
const VOTE_IN_SLOTS: &[u8] = b"vote in slots\n";
const VOTE_SLOTS: u64 = STATES + 2 * STATE_SIZE as u64;
/// A record grows by 20 bytes with each election that no committed block follows. A slot suffices for 24,000 such elections.
const VOTE_SLOT_SIZE: usize = 504 << 10;
pub const SLOTS: u64 = 3 << 20;
const _: () = assert!(VOTE_SLOTS + 2 * VOTE_SLOT_SIZE as u64 <= SLOTS);
/// Today's disks write a sector as a whole or not at all.
pub const SECTOR_SIZE: usize = 4 << 10;
pub const ZEROS: [u8; SECTOR_SIZE] = [0; SECTOR_SIZE];
/// Most of the last slot is zero, and takes no memory when it is read in parts.
const PART_SIZE: usize = 256 << 10;
const _: () = assert!(CHUNK_BYTES_MAX.is_multiple_of(PART_SIZE));
