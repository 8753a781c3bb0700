//! Ledgers on a device. The disk of these tests is a sparse file.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use synod_types::boundary::{Append, EntryKind, LedgerRange, LogRecord, VOTE_IN_PLACE};
use synod_types::{Digest, LogIndex, Seqno, Untrusted, View};
use tempfile::TempDir;

use super::device::LEDGER_START;
use super::*;
use crate::sync::Fsync;
use crate::{HostError, copy_ledger, move_ledger, quarantine};

const NETWORK: Digest = Digest([7; 32]);
const SLOTS: u64 = 3 << 20;
/// The copies of the state, in the order in which a new device writes them.
const STATES: [u64; 2] = [LEDGER_START + 8_192, LEDGER_START + 4_096];
const VOTE_SLOTS: [u64; 2] = [LEDGER_START + (12 << 10), LEDGER_START + (516 << 10)];

struct Disk {
    folder: TempDir,
    path: PathBuf,
}

impl Disk {
    fn new(slots: u64) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("disk");
        File::create(&path).unwrap().set_len(SLOTS + slots * CHUNK_BYTES_MAX as u64).unwrap();
        Self { folder, path }
    }

    fn open(&self) -> Result<Ledger, LedgerError> {
        Ledger::open(&self.path, NETWORK, Fsync::Never)
    }

    fn vote(&self) -> Bytes {
        self.open().unwrap().vote().unwrap().unwrap()
    }

    fn write_vote(&self, vote: &[u8]) -> Result<(), LedgerError> {
        self.open()?.write(&[Append { vote: Some(Bytes::copy_from_slice(vote)), ..Append::default() }])
    }

    fn read_at(&self, at: u64, size: usize) -> Vec<u8> {
        let mut bytes = vec![0; size];
        File::open(&self.path).unwrap().read_exact_at(&mut bytes, at).unwrap();
        bytes
    }

    fn write_at(&self, at: u64, bytes: &[u8]) {
        OpenOptions::new().write(true).open(&self.path).unwrap().write_all_at(bytes, at).unwrap();
    }
}

fn record(index: u64, view: u64, size: usize) -> LogRecord {
    LogRecord {
        index: LogIndex(index),
        view: View(view),
        kind: EntryKind::Block,
        first_seqno: Seqno(index),
        count: 1,
        payload: Bytes::from(vec![index as u8; size]),
    }
}

fn append(range: std::ops::RangeInclusive<u64>, view: u64) -> Append {
    Append { records: range.map(|index| record(index, view, 10_000)).collect(), ..Append::default() }
}

fn all(ledger: &Ledger) -> Vec<(u64, u64)> {
    let open = |record: Untrusted<LogRecord>| record.check(Ok::<_, ()>).unwrap();
    let records = ledger.records().map(|record| open(record.unwrap()));
    records.map(|record| (record.index.0, record.view.0)).collect()
}

fn expected(range: std::ops::RangeInclusive<u64>, view: u64) -> Vec<(u64, u64)> {
    range.map(|index| (index, view)).collect()
}

/// The position after the last record.
fn end(ledger: &Ledger) -> u64 {
    ledger.files.last().map_or(SLOTS, |file| file.place.start + file.size)
}

#[test]
fn records_and_vote_survive_a_restart() {
    let disk = Disk::new(3);
    let mut ledger = disk.open().unwrap();
    assert_eq!((ledger.next_index(), ledger.vote().unwrap()), (None, None));
    for (index, vote) in [(1, "one"), (2, "two"), (3, "three")] {
        let vote = Some(Bytes::from_static(vote.as_bytes()));
        ledger.write(&[Append { vote, ..append(index..=index, 1) }]).unwrap();
    }
    assert!(matches!(disk.open(), Err(LedgerError::DirectoryInUse { .. })));
    drop(ledger);
    let ledger = disk.open().unwrap();
    assert_eq!(all(&ledger), expected(1..=3, 1));
    assert_eq!(ledger.vote().unwrap().as_deref(), Some(&b"three"[..]));
    drop(ledger);
    let other = Ledger::open(&disk.path, Digest([8; 32]), Fsync::Never);
    assert!(matches!(other, Err(LedgerError::NetworkDiffers { .. })));
}

#[test]
fn records_continue_in_the_next_slot_until_the_device_is_full() {
    let disk = Disk::new(2);
    let mut ledger = disk.open().unwrap();
    let large = |index| Append { records: vec![record(index, 1, BLOCK_BYTES_MAX)], ..Append::default() };
    ledger.write(&[large(1)]).unwrap();
    assert_eq!(ledger.space().unwrap(), Space { free: CHUNK_BYTES_MAX as u64, total: 2 * CHUNK_BYTES_MAX as u64 });
    ledger.write(&[large(2)]).unwrap();
    assert_eq!(ledger.space().unwrap().free, 0);
    let full = ledger.write(&[large(3)]).unwrap_err();
    let LedgerError::Io { source, .. } = full else { panic!("{full}") };
    assert_eq!(source.kind(), io::ErrorKind::StorageFull);
    drop(ledger);
    assert_eq!(all(&disk.open().unwrap()), expected(1..=2, 1));
}

/// A scan would find the damage. Each record is a region of its own, and three fill a file.
#[test]
fn the_outline_needs_only_the_indexes_and_its_own_records() {
    const SIZE: usize = 100_000;
    let disk = Disk::new(80);
    // All but the third are application blocks.
    let block = |index, view| {
        let kind = if index == 3 { 3 } else { 2 };
        LogRecord { payload: vec![kind; SIZE + view as usize].into(), ..record(index, view, 0) }
    };
    let write = |ledger: &mut Ledger, from: u64, view| {
        ledger.set_chunk_bytes_max(7 * SIZE / 2);
        let records = (from..=8).map(|index| block(index, view)).collect();
        ledger
            .write(&[Append { records, truncate_from: (from > 1).then_some(LogIndex(from)), ..Append::default() }])
            .unwrap();
    };
    let outline = |ledger: &Ledger| {
        let records = ledger.reader().outline(LogIndex(8), 0).unwrap().unwrap().flat_map(Result::unwrap);
        records.map(|record| record.check(Ok::<_, ()>).unwrap()).collect::<Vec<_>>()
    };
    write(&mut disk.open().unwrap(), 1, 1);
    // The records move, so the earlier indexes must not outlast this.
    write(&mut disk.open().unwrap(), 2, 2);

    let ledger = disk.open().unwrap();
    disk.write_at(SLOTS + CHUNK_BYTES_MAX as u64 + 2 * SIZE as u64, b"damage");
    assert_eq!(outline(&ledger), [block(3, 2), block(7, 2)]);
    assert_eq!(ledger.space().unwrap().free, 76 * CHUNK_BYTES_MAX as u64, "one slot has all indexes");
}

#[test]
fn records_before_a_snapshot_are_checked_when_they_are_read() {
    let disk = Disk::new(4);
    let mut ledger = disk.open().unwrap();
    ledger.chunk_bytes_max = 50_000;
    ledger.write(&[append(1..=10, 1)]).unwrap();
    let snapshots = ledger.sealed_files(Kind::Snapshot, Some(0)).unwrap();
    snapshots.append(8, b"state").unwrap();
    snapshots.complete(8).unwrap();
    drop((ledger, snapshots));
    let ledger = disk.open().unwrap();
    assert_eq!(all(&ledger), expected(1..=10, 1));
    let range = LedgerRange::Indexes { from: LogIndex(3), to: LogIndex(6), bytes_max: usize::MAX };
    let read: Vec<_> = ledger.read(range).unwrap().into_iter().map(|record| record.index.0).collect();
    assert_eq!(read, [3, 4, 5, 6]);
    assert_eq!(ledger.read(LedgerRange::Covering(Seqno(4))).unwrap()[0].index, LogIndex(4));
    drop(ledger);
    disk.write_at(SLOTS + 30_000, &[1; 4]);
    let ledger = disk.open().unwrap();
    assert!(matches!(ledger.read(range), Err(LedgerError::FileDamaged { .. })));
}

#[test]
fn truncated_records_never_return() {
    let disk = Disk::new(3);
    let mut ledger = disk.open().unwrap();
    ledger.chunk_bytes_max = 50_000;
    ledger.write(&[append(1..=8, 1)]).unwrap();
    assert_eq!(ledger.files.len(), 2);
    // Records of equal size: an old one would follow the new one without a gap.
    for from in [7, 3] {
        ledger.write(&[Append { truncate_from: Some(LogIndex(from)), ..append(from..=from, 2) }]).unwrap();
        drop(ledger);
        ledger = disk.open().unwrap();
        ledger.chunk_bytes_max = 50_000;
        assert_eq!(all(&ledger).last(), Some(&(from, 2)));
    }
    assert_eq!(all(&ledger), [(1, 1), (2, 1), (3, 2)]);
}

#[test]
fn an_incomplete_write_is_removed_and_damage_is_not() {
    let disk = Disk::new(2);
    let mut ledger = disk.open().unwrap();
    ledger.write(&[append(1..=3, 1)]).unwrap();
    // The state of this write stores that the first three records were synced.
    ledger.write(&[append(4..=4, 1)]).unwrap();
    let synced = end(&ledger);
    ledger.write(&[append(5..=6, 1)]).unwrap();
    drop(ledger);
    // The sectors of the last write arrived in another order: the end is there, the beginning is not.
    disk.write_at(synced + 100, &[0; 4_096]);
    let mut ledger = disk.open().unwrap();
    assert_eq!(all(&ledger), expected(1..=4, 1));
    ledger.write(&[append(5..=5, 2)]).unwrap();
    drop(ledger);
    let ledger = disk.open().unwrap();
    assert_eq!(all(&ledger).last(), Some(&(5, 2)), "the earlier record 6 does not follow");
    drop(ledger);
    disk.write_at(SLOTS + 100, &[1]);
    assert!(matches!(disk.open(), Err(LedgerError::FileDamaged { .. })));
}

#[test]
fn missing_records_are_detected() {
    let disk = Disk::new(2);
    let mut ledger = disk.open().unwrap();
    ledger.write(&[append(1..=3, 1)]).unwrap();
    let kept = end(&ledger);
    ledger.write(&[append(4..=4, 1)]).unwrap();
    ledger.write(&[append(5..=5, 1)]).unwrap();
    let size = end(&ledger) - kept;
    drop(ledger);
    disk.write_at(kept, &vec![0; size as usize]);
    assert!(matches!(disk.open(), Err(LedgerError::RecordsMissing { .. })));
    disk.write_at(SLOTS, &[0; 64]);
    assert!(matches!(disk.open(), Err(LedgerError::RecordsMissing { .. })));
}

fn lock(size: usize) -> Vec<u8> {
    [&vec![7; size][..], VOTE_IN_PLACE].concat()
}

/// A disk after a crash, on which only the first copy of the state has replaced the vote "one".
fn crashed_between_the_copies(vote: &[u8]) -> Disk {
    let disk = Disk::new(1);
    disk.write_vote(b"one").unwrap();
    let second_copy = disk.read_at(STATES[1], 4_096);
    disk.write_vote(vote).unwrap();
    disk.write_at(STATES[1], &second_copy);
    disk
}

#[test]
fn a_torn_copy_of_the_state_leaves_the_other() {
    for vote in [b"two".to_vec(), lock(300)] {
        let disk = crashed_between_the_copies(&vote);
        disk.write_at(STATES[0] + 70, &[0; 200]);
        assert_eq!(disk.vote(), "one");
    }
}

#[test]
fn a_damaged_copy_of_the_state_restores_no_older_vote() {
    for vote in [b"two".to_vec(), lock(300)] {
        for copy in STATES {
            let written = Disk::new(1);
            written.write_vote(b"one").unwrap();
            written.write_vote(&vote).unwrap();
            let restarted = crashed_between_the_copies(&vote);
            assert_eq!(restarted.vote(), vote);
            for disk in [written, restarted] {
                disk.write_at(copy + 70, &[0; 200]);
                assert_eq!(disk.vote(), vote);
            }
        }
    }
}

#[test]
fn a_damaged_vote_slot_leaves_the_records_but_no_valid_vote() {
    for slot in VOTE_SLOTS {
        let disk = Disk::new(1);
        disk.open().unwrap().write(&[append(1..=3, 1)]).unwrap();
        disk.write_vote(&lock(300)).unwrap();
        disk.write_vote(&lock(301)).unwrap();
        assert_eq!(disk.read_at(slot, 8), b"SYNODVT1");
        disk.write_at(slot + 100, &[0]);
        assert_eq!(disk.vote(), "vote in slots\n");
        assert_eq!(all(&disk.open().unwrap()), expected(1..=3, 1));
    }
}

#[test]
fn later_locks_write_only_the_older_slot() {
    let disk = Disk::new(1);
    let mut ledger = disk.open().unwrap();
    let mut write = |size| ledger.write(&[Append { vote: Some(lock(size).into()), ..Append::default() }]).unwrap();
    write(1_000);
    let states = STATES.map(|copy| disk.read_at(copy, 4_096));
    write(1_001);
    let old_sector = disk.read_at(VOTE_SLOTS[1] + 512, 512);
    write(1_002);
    drop(ledger);
    assert!(STATES.map(|copy| disk.read_at(copy, 4_096)) == states);
    assert_eq!(disk.vote(), lock(1_002));

    // A crash during the last write could have left this sector.
    disk.write_at(VOTE_SLOTS[1] + 512, &old_sector);
    assert_eq!(disk.vote(), lock(1_001));
}

#[test]
fn without_a_state_no_damaged_record_is_removed() {
    let disk = Disk::new(1);
    disk.open().unwrap().write(&[append(1..=3, 1)]).unwrap();
    disk.write_vote(b"vote").unwrap();
    for copy in STATES {
        disk.write_at(copy + 70, &[0; 200]);
    }
    assert_eq!(all(&disk.open().unwrap()), expected(1..=3, 1));
    disk.write_at(SLOTS + 15_000, &[0]);
    assert!(matches!(disk.open(), Err(LedgerError::FileDamaged { .. })));
}

#[test]
fn a_vote_may_outgrow_the_state() {
    let disk = Disk::new(1);
    for vote in [vec![1; 3_972], vec![2; 3_973], vec![3; 490_000], vec![4; 300], lock(5_000), lock(490_000), lock(300)]
    {
        disk.write_vote(&vote).unwrap();
        assert!(disk.vote() == vote, "{} bytes", vote.len());
    }
    assert!(matches!(disk.write_vote(&lock(500_000)), Err(LedgerError::VoteTooLarge { .. })));
    assert_eq!(disk.vote(), lock(300));
}

#[test]
fn any_device_gives_an_error_and_no_panic() {
    let disk = Disk::new(1);
    for seed in 0..40_u64 {
        let bytes: Vec<_> = (0..20_000_u64).map(|at| (at.wrapping_mul(seed * 2 + 1) >> 3) as u8).collect();
        disk.write_at(LEDGER_START, &bytes);
        disk.write_at(SLOTS, &bytes);
        if let Ok(ledger) = disk.open() {
            assert_eq!(all(&ledger), []);
        }
    }
}

#[test]
fn a_ledger_moves_to_a_device_and_back() {
    let disk = Disk::new(2);
    let (before, after) = (disk.folder.path().join("before"), disk.folder.path().join("after"));
    let mut ledger = Ledger::open(&before, NETWORK, Fsync::Never).unwrap();
    ledger.write(&[Append { vote: Some(Bytes::from_static(b"vote")), ..append(1..=9, 1) }]).unwrap();
    drop(ledger);
    let moved = disk.folder.path().join("moved");
    move_ledger(&before, (&disk.path, &moved), NETWORK).unwrap();
    assert!(!disk.path.exists(), "it is complete, so it has its final name");
    let Err(HostError::Quarantined { text, .. }) = quarantine::check(&before) else { panic!("not refused") };
    assert!(text.contains("the node continues with the ledger in"), "{text}");
    copy_ledger(&moved, &after, NETWORK).unwrap();
    let files = |path: &Path| fs::read(path.join(file_name(LogIndex(1)))).unwrap();
    assert!(files(&before) == files(&after));
    assert_eq!(fs::read(after.join("vote")).unwrap(), b"vote");
    let again = copy_ledger(&after, &moved, NETWORK);
    assert!(matches!(again, Err(HostError::Ledger(LedgerError::NotEmpty { .. }))));
}

#[test]
fn the_device_format_is_unchanged() {
    let disk = Disk::new(1);
    let mut ledger = disk.open().unwrap();
    ledger.write(&[append(1..=1, 1)]).unwrap();
    ledger.write(&[Append { vote: Some(Bytes::from_static(b"vote")), ..Append::default() }]).unwrap();
    drop(ledger);
    let read = |at, size| disk.read_at(at, size).iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    // The third write of the state: everything before 3 MiB + 64 + 10,052 was synced, and the vote.
    let state = read(LEDGER_START + 8_192, 64 + 48 + 12 + 4);
    let header = "53594e4f444c4f470100000000000000030000000000000007070707070707070707070707070707070707070707070707070707070707070000\
                  0000604e7f9e";
    let record = "53594e520c000000030000000000000000000000000000000000000000000000010000000000000031f45d7babbc2c81\
                  8427300000000000766f7465454e440a";
    assert_eq!(state, format!("{header}{record}"));
    assert!(read(SLOTS, 8) == "53594e4f444c4f47", "a chunk file begins at 3 MiB");
}

#[test]
fn a_quarantined_device_stays_closed() {
    let disk = Disk::new(1);
    quarantine::check(&disk.path).unwrap();
    quarantine::quarantine_if_final(&disk.path, &HostError::SlotRefused { reason: "node 2 saw more".into() });
    let Err(HostError::Quarantined { text, .. }) = quarantine::check(&disk.path) else { panic!("not refused") };
    assert!(text.contains("node 2 saw more"), "{text}");
}

#[test]
fn a_device_grows_while_it_is_open() {
    let disk = Disk::new(2);
    let mut ledger = disk.open().unwrap();
    ledger.set_chunk_bytes_max(25_000);
    ledger.sealed_files(Kind::History, Some(0)).unwrap().append(1, b"in the last slot").unwrap();
    ledger.write(&[append(1..=2, 1)]).unwrap();
    assert_eq!(ledger.space().unwrap().free, 0);
    // A new part of a cloud's disk may read as random bytes.
    disk.write_at(slots::start(2), &[0x5a; 100_000]);
    disk.write_at(slots::start(4) - 1, &[0]);
    assert_eq!(ledger.space().unwrap().free, 2 * CHUNK_BYTES_MAX as u64);
    ledger.set_chunk_bytes_max(1);
    ledger.write(&[Append { records: vec![record(3, 1, 10), record(4, 1, 10)], ..Append::default() }]).unwrap();
    assert!(ledger.reader().starting_at(LogIndex(1)).unwrap().all(|record| record.is_ok()));
    drop(ledger);
    assert_eq!(all(&disk.open().unwrap()), expected(1..=4, 1));
}

#[test]
fn a_gap_is_filled_across_restarts_and_closes_only_at_the_end() {
    let disk = Disk::new(7);
    // Two fill a file.
    let large = |from: u64, to: u64, view| Append {
        truncate_from: Some(LogIndex(from)),
        records: (from..=to).map(|index| record(index, view, 12 << 20)).collect(),
        ..Append::default()
    };
    let mut ledger = disk.open().unwrap();
    ledger.write(&[append(1..=1, 1)]).unwrap();
    ledger.write_copy(&append(9..=9, 1)).unwrap();
    drop(ledger);
    let mut ledger = disk.open().unwrap();
    assert!(ledger.gap().is_none() && ledger.may_copy().unwrap(), "an unchecked copy is discarded");
    ledger.write_copy(&Append { vote: Some("vote".into()), ..append(6..=7, 1) }).unwrap();
    let mut writer = ledger.gap().unwrap().writer(Some(0)).unwrap();
    writer.write(&append(1..=1, 1)).unwrap();
    writer.write(&large(2, 5, 9)).unwrap();
    drop((writer, ledger));

    let mut ledger = disk.open().unwrap();
    let read = |reader: RecordReader| {
        reader.starting_at(LogIndex(1)).unwrap().map(|record| record.map(drop)).collect::<Vec<_>>()
    };
    assert!(matches!(read(ledger.reader())[..], [Ok(()), Err(LedgerError::OlderRecordsMissing { end: LogIndex(6) })]));
    // Reads open the device by its name, and writes do not. Neither a failed read nor giving up may cost a readable file.
    let moved = disk.folder.path().join("moved");
    fs::rename(&disk.path, &moved).unwrap();
    assert!(matches!(ledger.gap().unwrap().writer(Some(0)), Err(LedgerError::Io { .. })));
    fs::rename(&moved, &disk.path).unwrap();
    ledger.gap().unwrap().discard_unreadable().unwrap();
    let mut writer = ledger.gap().unwrap().writer(Some(0)).unwrap();
    assert_eq!(read(writer.reader()).len(), 3);
    writer.write(&large(2, 5, 1)).unwrap();
    writer.finish().unwrap();
    ledger.close_gap().unwrap();
    ledger.set_chunk_bytes_max(25_000);
    ledger.write(&[append(8..=9, 1)]).unwrap();
    assert_eq!(all(&ledger), expected(1..=9, 1));
    assert_eq!(read(ledger.reader()).into_iter().flatten().count(), 9);
    drop(ledger);

    let ledger = disk.open().unwrap();
    assert!(ledger.gap().is_none());
    assert_eq!(all(&ledger), expected(1..=9, 1));
    let outline = ledger.reader().outline(LogIndex(9), 0).unwrap().unwrap();
    assert_eq!(
        outline.flat_map(Result::unwrap).count(),
        5,
        "the bytes of 2 make it an application's, and those of 6 a certificate"
    );
}

#[test]
fn payloads_share_slots_and_are_erased() {
    let disk = Disk::new(3);
    let ledger = disk.open().unwrap();
    let files = ledger.payloads(Some(0));
    let content = |id: u64| vec![id as u8; [0, 1, 4_096, 4_097, 20 << 20, 20 << 20, 5_000][id as usize]];
    let put = |id| files.append(id, &content(id)).and_then(|()| files.complete(id)).unwrap();
    (1..=4).for_each(put);
    files.remove(3);
    let sectors = slots::start(2) + (132 << 10);
    assert_eq!(disk.read_at(sectors + 8_192, 8_192), [0; 8_192]);
    put(6);
    assert_eq!(disk.read_at(sectors + 8_192, 1), [6], "it takes the free sectors");
    assert_eq!(disk.read_at(slots::start(2) + 4_096 + 32, 16), [6, 0, 0, 0, 0, 0, 0, 0, 0x88, 0x13, 0, 0, 0, 0, 0, 0]);
    put(5);
    assert_eq!(ledger.space().unwrap().free, 0, "the record of deletions has a slot too");
    files.append(7, b"incomplete").unwrap();
    // A damaged entry, with an impossible size.
    disk.write_at(slots::start(2) + 4_096 + 8_000 * 16, &[0xff; 16]);
    // A power cut during a write.
    disk.write_at(slots::start(2) + 4_096 + 8_001 * 16, &[8, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0x80]);
    disk.write_at(sectors + 8_001 * 4_096, b"half");

    let files = ledger.payloads(Some(0));
    assert_eq!(disk.read_at(sectors + 8_001 * 4_096, 4), [0; 4]);
    assert_eq!(files.list().unwrap().check(Ok::<_, ()>).unwrap(), [1, 2, 4, 5, 6]);
    for id in [1, 2, 4, 5, 6] {
        assert!(files.read(id, 0, content(id).len()).unwrap().check(Ok::<_, ()>).unwrap() == content(id));
        assert_eq!(files.read(id, 1, content(id).len()).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        files.remove(id);
    }
    assert_eq!(ledger.space().unwrap().free, 2 * CHUNK_BYTES_MAX as u64);
}

#[test]
fn a_copy_changes_no_device_and_takes_payloads_and_the_quarantine_along() {
    let disk = Disk::new(2);
    let mut ledger = disk.open().unwrap();
    ledger.write(&[append(1..=2, 1)]).unwrap();
    let files = ledger.payloads(Some(0));
    files.append(7, b"sealed").and_then(|()| files.complete(7)).unwrap();
    disk.write_at(end(&ledger), b"torn");
    drop(ledger);
    quarantine::quarantine(&disk.path, "a sync has failed").unwrap();
    let before = disk.read_at(0, 4 << 20);
    let copy = disk.folder.path().join("copy");
    copy_ledger(&disk.path, &copy, NETWORK).unwrap();
    assert!(disk.read_at(0, 4 << 20) == before);
    assert!(quarantine::check(&copy).is_err());

    let other = Disk::new(2);
    copy_ledger(&copy, &other.path, NETWORK).unwrap();
    let ledger = other.open().unwrap();
    assert_eq!(all(&ledger), expected(1..=2, 1));
    assert_eq!(ledger.payloads(None).read(7, 0, 6).unwrap().check(Ok::<_, ()>).unwrap(), "sealed");
    assert!(quarantine::quarantined_since(&other.path).unwrap().ends_with('Z'));
    quarantine::lift(&other.path).unwrap();
    quarantine::check(&other.path).unwrap();
}
