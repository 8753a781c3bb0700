//! Flips bits on a node's disk, and expects the repairs that the section "Damaged files" of the manual promises.

use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use synod_explorer::Checked;

use super::machine::{Machine, await_true};
use super::processes::Processes;

/// A byte of a file with a wrong bit.
#[derive(Debug)]
pub struct Flip {
    file: PathBuf,
    offset: usize,
    original: u8,
}

impl Flip {
    pub fn await_repair(&self) -> Checked {
        let is_repaired = || fs::read(&self.file).is_ok_and(|bytes| bytes.get(self.offset) == Some(&self.original));
        await_true("a node repairs a damaged record", &format!("{self:?}"), is_repaired)
    }
}

impl Processes<'_> {
    /// Damages the newest snapshot and a payload. If the node has peers and deletes nothing, also damages an old record of the ledger.
    pub fn flip_bits(&self, machine: &Machine, payload: Option<u64>) {
        let snapshots = machine.files("ledger", "snapshot_", ".sealed");
        let has_deleted = !machine.files("ledger", "outline_", ".kept").is_empty();
        // After a deletion, only a peer can replace the last snapshot.
        let can_spare_snapshot = !has_deleted || snapshots.len() > 1 || self.consortium().nodes.len() > 1;
        let newest = snapshots.into_iter().max_by_key(|file| file.metadata().unwrap().modified().unwrap());
        let newest = newest.filter(|_| can_spare_snapshot);
        let payload = payload.map(|id| machine.folder.join(format!("node/ledger/payloads/{id}.sealed")));
        for file in newest.into_iter().chain(payload) {
            let size = file.metadata().unwrap().len();
            self.flip(file, 0..size as usize);
        }
        if self.consortium().nodes.len() > 1 && !has_deleted && !self.consortium().has_retention {
            // The records in the older half of the first file are committed, so every peer has them.
            let file = machine.files("ledger", "ledger_", ".chunk").into_iter().min().unwrap();
            let mut records = record_ranges(&fs::read(&file).unwrap());
            let record = records.swap_remove(self.below(records.len() / 2 + 1));
            *self.damaged_record.lock().unwrap() = Some(self.flip(file, record));
        }
    }

    fn flip(&self, file: PathBuf, offsets: Range<usize>) -> Flip {
        let offset = offsets.start + self.below(offsets.len());
        self.synod.note(&format!("flipping the lowest bit at offset {offset} of {}", file.display()));
        let original = fs::read(&file).unwrap()[offset];
        File::options().write(true).open(&file).unwrap().write_all_at(&[original ^ 1], offset as u64).unwrap();
        Flip { file, offset, original }
    }
}

fn record_ranges(chunk: &[u8]) -> Vec<Range<usize>> {
    let mut records = Vec::new();
    let mut start = FILE_HEADER_BYTES;
    while let Some(record) = chunk.get(start..).and_then(|rest| rest.strip_prefix(RECORD_MAGIC)) {
        let payload_bytes = u32::from_le_bytes(*record.first_chunk().unwrap());
        let end = start + RECORD_OVERHEAD_BYTES + payload_bytes as usize;
        records.push(start..end);
        start = end;
    }
    records
}

/// The layout of a chunk file: see `synod_types::chunk`.
const FILE_HEADER_BYTES: usize = 64;
const RECORD_OVERHEAD_BYTES: usize = 52;
const RECORD_MAGIC: &[u8] = b"SYNR";
