use std::path::PathBuf;

use synod_types::boundary::{Append, LedgerRange};
use synod_types::chunk::{RECORD_OVERHEAD, file_name};
use synod_types::{Seqno, View};

use super::*;
use crate::sealed::Kind;

const PAYLOAD_BYTES: usize = 20;
const RECORD_BYTES: usize = RECORD_OVERHEAD + PAYLOAD_BYTES;

/// The file in the middle.
const SECOND: LogIndex = LogIndex(4);

fn record(index: u64) -> LogRecord {
    LogRecord {
        index: LogIndex(index),
        view: View(1),
        kind: EntryKind::Block,
        first_seqno: Seqno(index),
        count: 1,
        payload: vec![index as u8; PAYLOAD_BYTES].into(),
    }
}

fn lost_records(part: &DamagedPart) -> Vec<LogRecord> {
    (part.lost.start.0..part.lost.end.0).map(record).collect()
}

/// A ledger of three files with three records each.
struct World {
    ledger: Ledger,
    files: LedgerFiles,
    directory: tempfile::TempDir,
}

impl World {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut ledger = Ledger::open(directory.path(), Digest::default(), Fsync::Never).unwrap();
        ledger.set_chunk_bytes_max(FILE_HEADER_SIZE + 3 * RECORD_BYTES);
        ledger.write(&[Append { records: (1..=9).map(record).collect(), ..Append::default() }]).unwrap();
        let snapshots = ledger.sealed_files(Kind::Snapshot, None).unwrap();
        let files = ledger.share_files(snapshots);
        Self { ledger, files, directory }
    }

    fn path(&self, file: LogIndex) -> PathBuf {
        self.directory.path().join(file_name(file))
    }

    fn flip(&self, file: LogIndex, at: usize) {
        let mut bytes = fs::read(self.path(file)).unwrap();
        bytes[at] ^= 1;
        fs::write(self.path(file), bytes).unwrap();
    }
}

/// Repairs one damaged part, after which the file must be intact.
fn repair(files: &LedgerFiles, file: LogIndex) {
    let part = files.inspect(file).unwrap().expect("the damage is found");
    files.repair(&part, &lost_records(&part)).unwrap();
    assert!(files.inspect(file).unwrap().is_none());
}

#[test]
fn each_flipped_bit_is_found_and_repaired() {
    let world = World::new();
    let whole = fs::read(world.path(SECOND)).unwrap();
    assert!(world.files.inspect(SECOND).unwrap().is_none());
    for at in 0..whole.len() {
        world.flip(SECOND, at);
        repair(&world.files, SECOND);
        assert_eq!(fs::read(world.path(SECOND)).unwrap(), whole, "byte {at}");
    }
}

#[test]
fn the_blocks_around_the_damage_may_be_in_other_files() {
    for (damaged, block_before, anchor) in [(4_usize, 3, 5), (5, 4, 6), (6, 5, 7)] {
        let world = World::new();
        world.flip(SECOND, FILE_HEADER_SIZE + (damaged - 4) * RECORD_BYTES);
        let part = world.files.inspect(SECOND).unwrap().unwrap();
        assert_eq!(part.lost, LogIndex(damaged as u64)..LogIndex(anchor));
        assert_eq!(part.block_before, LogIndex(block_before));
        assert_eq!(part.anchor, Some(record(anchor)));
    }
}

/// An interrupted repair of a file that was cut short leaves such a file too.
#[test]
fn shortened_and_vanished_files_are_restored() {
    let world = World::new();
    let whole = fs::read(world.path(SECOND)).unwrap();
    for size in 0..whole.len() {
        fs::write(world.path(SECOND), &whole[..size]).unwrap();
        repair(&world.files, SECOND);
        assert_eq!(fs::read(world.path(SECOND)).unwrap(), whole, "{size} bytes");
    }
    fs::remove_file(world.path(SECOND)).unwrap();
    repair(&world.files, SECOND);
    assert_eq!(fs::read(world.path(SECOND)).unwrap(), whole);
}

#[test]
fn a_failed_read_makes_its_file_a_suspect() {
    let world = World::new();
    let range = LedgerRange::Covering(Seqno(5));
    world.ledger.read(range).unwrap();
    assert_eq!(world.files.take_suspects(), []);
    world.flip(SECOND, FILE_HEADER_SIZE + RECORD_BYTES);
    assert!(world.ledger.read(range).is_err());
    assert_eq!(world.files.take_suspects(), [SECOND]);
    repair(&world.files, SECOND);
    assert_eq!(world.ledger.read(range).unwrap(), [record(5)]);
    assert_eq!(world.files.take_suspects(), []);
}

#[test]
fn records_that_do_not_fit_change_nothing() {
    let world = World::new();
    world.flip(SECOND, FILE_HEADER_SIZE + RECORD_BYTES);
    let damaged = fs::read(world.path(SECOND)).unwrap();
    let part = world.files.inspect(SECOND).unwrap().unwrap();
    let longer = LogRecord { payload: vec![5; PAYLOAD_BYTES + 1].into(), ..record(5) };
    for records in [vec![], vec![record(4)], vec![record(5), record(6)], vec![longer]] {
        assert!(matches!(world.files.repair(&part, &records), Err(LedgerError::RepairDoesNotFit { .. })));
    }
    assert_eq!(fs::read(world.path(SECOND)).unwrap(), damaged);
}

#[test]
fn the_last_record_has_an_anchor_only_after_an_append() {
    let mut world = World::new();
    world.flip(LogIndex(7), FILE_HEADER_SIZE + 2 * RECORD_BYTES);
    assert_eq!(world.files.inspect(LogIndex(7)).unwrap().unwrap().anchor, None);
    world.ledger.write(&[Append { records: vec![record(10)], ..Append::default() }]).unwrap();
    world.ledger.publish_files();
    repair(&world.files, LogIndex(7));
}

#[test]
fn a_truncation_voids_a_repair() {
    let mut world = World::new();
    world.flip(SECOND, FILE_HEADER_SIZE + 2 * RECORD_BYTES);
    let part = world.files.inspect(SECOND).unwrap().unwrap();
    world.ledger.write(&[Append { truncate_from: Some(LogIndex(5)), ..Append::default() }]).unwrap();
    assert!(matches!(world.files.inspect(SECOND), Err(LedgerError::FilesChanged)));
    world.ledger.publish_files();
    assert!(matches!(world.files.repair(&part, &lost_records(&part)), Err(LedgerError::FilesChanged)));
    assert!(world.files.inspect(SECOND).unwrap().is_none());
}

#[test]
fn a_ledger_that_cannot_be_opened_is_repaired() {
    let world = World::new();
    world.flip(LogIndex(7), FILE_HEADER_SIZE);
    let World { ledger, files, directory } = world;
    drop(ledger);
    let open = || Ledger::open(directory.path(), Digest::default(), Fsync::Never);
    let error = open().unwrap_err();
    let files =
        LedgerFiles::of_directory(directory.path(), Digest::default(), Fsync::Never, files.snapshots, None).unwrap();
    assert_eq!(files.at_path(error.path().unwrap()), [LogIndex(7)]);
    repair(&files, LogIndex(7));
    drop(files);
    assert_eq!(open().unwrap().next_index(), Some(LogIndex(10)));
}

#[test]
fn the_scan_passes_all_local_files_in_a_circle() {
    let world = World::new();
    let mut position = usize::MAX - 2;
    let mut visit = |()| {
        let (file, next) = world.files.local_file(position).unwrap();
        position = next;
        file.0
    };
    assert_eq!([(); 4].map(&mut visit), [4, 7, 1, 4]);

    let archive = tempfile::tempdir().unwrap();
    for file in [LogIndex(1), SECOND] {
        let archived = archive.path().join(file_name(file));
        fs::rename(world.path(file), &archived).unwrap();
        std::os::unix::fs::symlink(archived, world.path(file)).unwrap();
    }
    assert_eq!([(); 2].map(&mut visit), [7, 7]);
}
