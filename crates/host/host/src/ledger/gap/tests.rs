use std::ops::Range;

use bytes::Bytes;
use synod_types::View;
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::chunk::file_name;
use tempfile::TempDir;

use super::*;

/// Every tenth record is a governance block.
fn record(index: u64) -> LogRecord {
    let payload = vec![if index.is_multiple_of(10) { 3 } else { 2 }; 100].into();
    LogRecord {
        index: LogIndex(index),
        view: View(1),
        kind: EntryKind::Block,
        first_seqno: Seqno(index),
        count: 1,
        payload,
    }
}

fn append(indexes: Range<u64>) -> Append {
    Append { records: indexes.map(record).collect(), ..Append::default() }
}

fn open(directory: &TempDir) -> Ledger {
    let mut ledger = Ledger::open(directory.path(), Digest::default(), Fsync::Never).unwrap();
    ledger.set_chunk_bytes_max(1_000);
    ledger
}

/// A ledger with the genesis block and the records from 40 to 59, whose sender is not checked yet.
fn copied(directory: &TempDir) -> Ledger {
    let mut ledger = open(directory);
    ledger.begin(&record(1)).unwrap();
    ledger.write_copy(&append(40..60)).unwrap();
    ledger
}

fn joined(directory: &TempDir) -> Ledger {
    let mut ledger = copied(directory);
    ledger.write_copy(&Append { vote: Some(Bytes::from_static(b"vote")), ..Append::default() }).unwrap();
    ledger
}

fn writer(ledger: &Ledger) -> GapWriter {
    let mut writer = ledger.gap().unwrap().writer(Some(0)).unwrap();
    writer.older().set_chunk_bytes_max(1_000);
    writer
}

fn indexes(reader: &RecordReader, from: u64) -> Result<Vec<u64>, LedgerError> {
    reader.starting_at(LogIndex(from))?.map(|record| Ok(record?.danger_unchecked("a test").index.0)).collect()
}

fn range(from: u64) -> LedgerRange {
    LedgerRange::Indexes { from: LogIndex(from), to: LogIndex(99), bytes_max: usize::MAX }
}

#[test]
fn no_read_crosses_the_gap() {
    let directory = TempDir::new().unwrap();
    drop(joined(&directory));
    let ledger = open(&directory);
    assert_eq!(ledger.gap().unwrap().end(), LogIndex(40));
    assert_eq!(ledger.read(range(1)).unwrap(), [record(1)]);
    for (index, upto) in [(1, None), (2, Some(Seqno(39))), (39, Some(Seqno(39))), (40, None)] {
        assert_eq!((ledger.in_gap(range(index)), ledger.in_gap(LedgerRange::Covering(Seqno(index)))), (upto, upto));
    }
    for from in [1, 2, 39] {
        assert!(matches!(indexes(&ledger.reader(), from), Err(LedgerError::OlderRecordsMissing { .. })));
    }
    assert_eq!(indexes(&ledger.reader(), 40).unwrap(), Vec::from_iter(40..60));
}

#[test]
fn the_gap_closes_while_the_ledger_grows() {
    let directory = TempDir::new().unwrap();
    let mut ledger = joined(&directory);
    writer(&ledger).write(&append(1..20)).unwrap();
    assert!(matches!(writer(&ledger).finish(), Err(LedgerError::RecordOutOfOrder { .. })));
    let mut continued = writer(&ledger);
    assert_eq!(indexes(&continued.reader(), 1).unwrap(), Vec::from_iter(1..20));
    continued.write(&append(20..40)).unwrap();
    ledger.write(&[append(60..70)]).unwrap();
    continued.finish().unwrap();
    ledger.close_gap().unwrap();
    assert!(ledger.gap().is_none() && !has_gap(directory.path()));
    assert!((1..70).all(|seqno| ledger.read(LedgerRange::Covering(Seqno(seqno))).unwrap() == [record(seqno)]));
    drop(ledger);
    assert_eq!(indexes(&open(&directory).reader(), 1).unwrap(), Vec::from_iter(1..70));
}

#[test]
fn a_start_completes_an_interrupted_move() {
    for moved in 0..=7 {
        let directory = TempDir::new().unwrap();
        writer(&joined(&directory)).write(&append(1..40)).unwrap();
        rename(directory.path(), OLDER, COMPLETE, Fsync::Never).unwrap();
        for (first, path) in chunk_paths(&directory.path().join(COMPLETE)).unwrap().into_iter().rev().take(moved) {
            fs::rename(path, directory.path().join(file_name(first))).unwrap();
        }
        let ledger = open(&directory);
        assert!(ledger.gap().is_none() && !has_gap(directory.path()));
        assert_eq!(indexes(&ledger.reader(), 1).unwrap(), Vec::from_iter(1..60));
    }
}

#[test]
fn an_unchecked_copy_leaves_nothing() {
    let crashed = TempDir::new().unwrap();
    drop(copied(&crashed));
    let ledger = open(&crashed);
    assert_eq!((ledger.next_index(), ledger.vote().unwrap(), has_gap(crashed.path())), (Some(START), None, false));

    let discarded = TempDir::new().unwrap();
    let mut ledger = copied(&discarded);
    ledger.discard_unchecked_copy().unwrap();
    assert!(ledger.gap().is_none() && !has_gap(discarded.path()));
    ledger.write_copy(&append(2..9)).unwrap();
    assert_eq!(indexes(&ledger.reader(), 1).unwrap(), Vec::from_iter(1..9));
}

#[test]
fn an_unchecked_copy_of_an_earlier_release_leaves_nothing() {
    let directory = TempDir::new().unwrap();
    drop(joined(&directory));
    rename(directory.path(), OLDER, UNCHECKED, Fsync::Never).unwrap();
    assert!(open(&directory).may_copy().unwrap() && !has_gap(directory.path()));
}

#[test]
fn older_records_leave_the_reserve_free_and_damaged_ones_are_dropped() {
    let directory = TempDir::new().unwrap();
    let ledger = joined(&directory);
    writer(&ledger).write(&append(1..30)).unwrap();
    let on_full_disk = || ledger.gap().unwrap().writer(Some(u64::MAX)).unwrap();
    assert!(on_full_disk().write(&append(30..31)).is_err());
    assert!(on_full_disk().write(&Append { truncate_from: Some(LogIndex(5)), ..append(5..6) }).is_err());
    assert_eq!(writer(&ledger).older().next_index(), Some(LogIndex(5)), "a false branch gives its space back");
    fs::write(directory.path().join(OLDER).join(file_name(LogIndex(1))), [7; 500]).unwrap();
    assert_eq!(writer(&ledger).older().next_index(), None);
}

#[test]
fn unreadable_older_records_stay_until_they_are_given_up() {
    let directory = TempDir::new().unwrap();
    let ledger = joined(&directory);
    let gap = ledger.gap().unwrap();
    writer(&ledger).write(&append(1..30)).unwrap();
    let file = directory.path().join(OLDER).join(file_name(LogIndex(1)));
    let content = fs::read(&file).unwrap();
    let make_unreadable = || {
        fs::remove_file(&file).unwrap();
        fs::create_dir(&file).unwrap();
        assert!(matches!(gap.writer(Some(0)), Err(LedgerError::Io { .. })));
    };

    make_unreadable();
    fs::remove_dir(&file).unwrap();
    fs::write(&file, content).unwrap();
    assert_eq!(writer(&ledger).older().next_index(), Some(LogIndex(30)));

    make_unreadable();
    gap.discard_unreadable().unwrap();
    assert_eq!(writer(&ledger).older().next_index(), None);
}

#[test]
fn an_outline_is_the_same_with_and_without_stored_indexes() {
    let directory = TempDir::new().unwrap();
    let mut ledger = open(&directory);
    ledger.write(&[append(1..70)]).unwrap();
    let starts: Vec<_> = chunk_paths(directory.path()).unwrap().into_iter().map(|(first, _)| first.0).collect();
    let outline = |before| {
        let parts = ledger.reader().outline(LogIndex(before), 0).unwrap().unwrap();
        parts.flat_map(Result::unwrap).map(|record| record.danger_unchecked("a test").index.0).collect::<Vec<_>>()
    };
    for _ in 0..2 {
        assert_eq!(outline(starts[3]), [10, starts[3]]);
        assert_eq!(outline(starts[10] + 1), [10, 20, 30, 40, 50, 60, starts[10]]);
        for (_, path) in chunk_paths(directory.path()).unwrap() {
            let _ = fs::remove_file(path.with_extension(index_file::EXTENSION));
        }
    }
    assert!(ledger.reader().outline(LogIndex(69), 1 << 20).unwrap().is_none());
    assert!(ledger.reader().outline(LogIndex(3), 0).unwrap().is_none());
}

#[test]
fn an_operator_can_close_the_gap_with_the_files_of_another_node() {
    let (whole, directory) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    open(&whole).write(&[append(1..40)]).unwrap();
    drop(joined(&directory));
    for (first, path) in chunk_paths(whole.path()).unwrap() {
        fs::copy(path, directory.path().join(file_name(first))).unwrap();
    }
    assert!(open(&directory).gap().is_none() && !has_gap(directory.path()));
}

impl GapWriter {
    fn older(&mut self) -> &mut Ledger {
        let Older::Directory(older) = &mut self.older else { unreachable!("these tests use directories") };
        older
    }
}
