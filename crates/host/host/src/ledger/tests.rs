use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::Receiver;

use bytes::Bytes;
use synod_types::boundary::{Append, EntryKind, LedgerRange, LogRecord, Ticket, ToEnclave};
use synod_types::{Digest, LogIndex, Seqno, Untrusted, View};
use tempfile::TempDir;

use super::*;
use crate::disk::{self, Job};
use crate::disk_space::SpaceMonitor;
use crate::file_watch::FileWatch;
use crate::ledger_reads::LedgerReads;
use crate::network::Sink;

const NETWORK: Digest = Digest([7; 32]);

/// Record `index` of view `view`; every third one is the engine's own and holds no transaction.
fn record(index: u64, view: u64) -> LogRecord {
    let engine = index.is_multiple_of(3);
    LogRecord {
        index: LogIndex(index),
        view: View(view),
        kind: if engine { EntryKind::Engine } else { EntryKind::Block },
        first_seqno: Seqno(1 + 2 * (index - 1 - (index - 1) / 3)),
        count: if engine { 0 } else { 2 },
        payload: if engine { Bytes::new() } else { Bytes::from(vec![index as u8; 100 + index as usize]) },
    }
}

fn records(range: std::ops::RangeInclusive<u64>, view: u64) -> Append {
    Append { records: range.map(|index| record(index, view)).collect(), ..Append::default() }
}

struct World {
    directory: TempDir,
    ledger: Option<Ledger>,
}

impl World {
    /// A ledger whose files hold a few records each.
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut world = Self { directory, ledger: None };
        world.reopen().unwrap();
        world
    }

    fn reopen(&mut self) -> Result<(), LedgerError> {
        drop(self.ledger.take());
        let mut ledger = Ledger::open(self.directory.path(), NETWORK, Fsync::Always)?;
        ledger.chunk_bytes_max = 1_000;
        self.ledger = Some(ledger);
        Ok(())
    }

    fn ledger(&mut self) -> &mut Ledger {
        self.ledger.as_mut().unwrap()
    }

    fn write(&mut self, append: Append) {
        self.ledger().write(&[append]).unwrap();
    }

    /// Runs the disk thread to its end. `sink` does not get its measurements.
    fn run(&mut self, jobs: &Receiver<Job>, sink: &Sink) -> Result<(), LedgerError> {
        let monitor = SpaceMonitor::new(Some(0), Some(0), self.ledger().sealed_files(Kind::Snapshot, None).unwrap());
        let sink = Arc::clone(sink);
        let sink: Sink = Arc::new(move |message| match message {
            ToEnclave::FreeSpace(_) => {}
            message => sink(message),
        });
        disk::run(
            self.ledger.take().unwrap(),
            monitor,
            LedgerReads::start(&sink, FileWatch::default()).unwrap(),
            jobs,
            &sink,
            &FileWatch::default(),
        )
    }

    fn all(&mut self) -> Vec<LogRecord> {
        self.ledger().records().map(|record| open(record.unwrap())).collect()
    }

    fn files(&self) -> Vec<PathBuf> {
        let paths = fs::read_dir(self.directory.path()).unwrap().map(|entry| entry.unwrap().path());
        let mut paths: Vec<_> = paths.filter(|path| path.extension().is_some_and(|end| end == "chunk")).collect();
        paths.sort();
        paths
    }

    /// Changes the bytes of file `place`, then opens the directory again.
    fn change(&mut self, place: usize, change: impl FnOnce(&mut Vec<u8>)) -> Result<(), LedgerError> {
        drop(self.ledger.take());
        let path = &self.files()[place];
        let mut bytes = fs::read(path).unwrap();
        change(&mut bytes);
        fs::write(path, bytes).unwrap();
        self.reopen()
    }
}

fn open(record: Untrusted<LogRecord>) -> LogRecord {
    record.check(Ok::<_, ()>).unwrap()
}

fn indexes(from: u64, to: u64, bytes_max: usize) -> LedgerRange {
    LedgerRange::Indexes { from: LogIndex(from), to: LogIndex(to), bytes_max }
}

/// A node starts from its newest snapshot, and needs no files before it.
#[test]
fn files_before_the_newest_snapshot_are_checked_when_they_are_read() {
    let mut world = World::new();
    for index in 1..=40 {
        world.write(records(index..=index, 1));
    }
    fs::write(world.directory.path().join("snapshot_00000000000000000030.sealed"), b"").unwrap();
    world.reopen().unwrap();
    assert_eq!(world.all(), records(1..=40, 1).records);
    let mut read = world.ledger().read(indexes(1, 40, usize::MAX)).unwrap();
    assert_eq!(read.last().unwrap().index.next(), world.ledger().files[1].first_index, "a read scans one file at most");
    while read.len() < 40 {
        read.extend(world.ledger().read(indexes(read.len() as u64 + 1, 40, usize::MAX)).unwrap());
    }
    assert_eq!(read, records(1..=40, 1).records);
    for (from, to) in [(1, 40), (2, 2), (7, 23)] {
        assert_eq!(world.ledger().read(indexes(from, to, usize::MAX)).unwrap(), records(from..=to, 1).records);
    }
    assert_eq!(world.ledger().read(LedgerRange::Covering(Seqno(4))).unwrap(), [record(2, 1)]);
    world.write(records(41..=41, 1));
    let from_30: Vec<_> =
        world.ledger().reader().starting_at(LogIndex(30)).unwrap().map(|it| open(it.unwrap())).collect();
    assert_eq!(from_30, records(30..=41, 1).records);
    assert_eq!(world.all(), records(1..=41, 1).records);

    let flip = |bytes: &mut Vec<u8>| *bytes.last_mut().unwrap() ^= 1;
    world.change(0, flip).unwrap();
    assert!(matches!(world.ledger().read(indexes(1, 40, usize::MAX)), Err(LedgerError::FileDamaged { .. })));
    assert_eq!(world.ledger().read(indexes(20, 20, 0)).unwrap(), [record(20, 1)]);
    let last = world.files().len() - 1;
    assert!(matches!(world.change(last, flip), Err(LedgerError::FileDamaged { .. })));
}

#[test]
fn records_read_back_across_files_and_restarts() {
    let mut world = World::new();
    for index in 1..=40 {
        world.write(records(index..=index, 1));
    }
    assert!(world.files().len() > 3, "{:?}", world.files());
    for _ in 0..2 {
        assert_eq!(world.all(), records(1..=40, 1).records);
        for (from, to) in [(1, 40), (1, 1), (40, 40), (7, 23), (9, 10)] {
            let read = world.ledger().read(indexes(from, to, usize::MAX)).unwrap();
            assert_eq!(read, records(from..=to, 1).records, "{from}..={to}");
        }
        world.reopen().unwrap();
    }
}

#[test]
fn reads_return_at_least_one_record() {
    let mut world = World::new();
    world.write(records(1..=20, 1));
    let count = |world: &mut World, bytes_max| world.ledger().read(indexes(4, 20, bytes_max)).unwrap().len();
    assert_eq!(count(&mut world, 0), 1);
    assert_eq!(count(&mut world, 104 + 105), 3, "the engine's record between them takes nothing");
    assert!(matches!(world.ledger().read(indexes(21, 22, 1)), Err(LedgerError::NoSuchRecord(LogIndex(21)))));
}

#[test]
fn blocks_are_found_by_any_of_their_transactions() {
    let mut world = World::new();
    world.write(records(1..=40, 1));
    for record in records(1..=40, 1).records {
        for seqno in record.first_seqno.0..record.first_seqno.plus(record.count.into()).0 {
            let read = world.ledger().read(LedgerRange::Covering(Seqno(seqno))).unwrap();
            assert_eq!(read, std::slice::from_ref(&record), "{seqno}");
        }
    }
    for seqno in [0, 1_000] {
        let result = world.ledger().read(LedgerRange::Covering(Seqno(seqno)));
        assert!(matches!(result, Err(LedgerError::NoSuchTransaction(Seqno(found))) if found == seqno));
    }
}

#[test]
fn regions_of_a_large_file_are_read_alone() {
    let mut world = World::new();
    world.ledger().chunk_bytes_max = usize::MAX;
    let large = |index| LogRecord {
        payload: Bytes::from(vec![index as u8; 30_000]),
        kind: EntryKind::Block,
        ..record(index, 1)
    };
    let all: Vec<_> = (1..=30).map(large).collect();
    world.write(Append { records: all.clone(), ..Append::default() });
    for record in &all {
        let read = world.ledger().read(indexes(record.index.0, record.index.0, 1)).unwrap();
        assert_eq!(read, std::slice::from_ref(record));
    }
    assert_eq!(world.ledger().read(indexes(1, 30, usize::MAX)).unwrap(), all);
}

#[test]
fn truncation_removes_records_across_files() {
    for from in [2, 7, 8, 9, 19, 20] {
        let mut world = World::new();
        world.write(records(1..=20, 1));
        world.write(Append { truncate_from: Some(LogIndex(from)), ..records(from..=25, 2) });
        let mut expected = records(1..=from - 1, 1).records;
        expected.extend(records(from..=25, 2).records);
        assert_eq!(world.all(), expected, "from {from}");
        let read = world.ledger().read(indexes(1, 25, usize::MAX)).unwrap();
        assert_eq!(read, expected, "from {from}");
        world.reopen().unwrap();
        assert_eq!(world.all(), expected, "from {from}, opened again");
        assert_eq!(world.ledger().next_index(), Some(LogIndex(26)));
    }
}

#[test]
fn one_group_may_append_truncate_and_append_again() {
    let mut world = World::new();
    let last = Append { truncate_from: Some(LogIndex(4)), vote: Some(Bytes::from_static(b"new")), ..records(4..=6, 2) };
    let first = Append { vote: Some(Bytes::from_static(b"old")), ..records(1..=5, 1) };
    world.ledger().write(&[first, records(6..=9, 1), last]).unwrap();
    let expected = [records(1..=3, 1).records, records(4..=6, 2).records].concat();
    assert_eq!(world.all(), expected);
    assert_eq!(world.ledger().vote().unwrap().as_deref(), Some(&b"new"[..]));
}

#[test]
fn records_out_of_order_are_refused() {
    let mut world = World::new();
    world.write(records(1..=3, 1));
    for index in [1, 3, 5] {
        let result = world.ledger().write(&[records(index..=index, 1)]);
        assert!(matches!(result, Err(LedgerError::RecordOutOfOrder { .. })), "{index}");
    }
}

#[test]
fn only_the_torn_tail_is_truncated() {
    let mut world = World::new();
    world.write(records(1..=5, 1));
    assert_eq!(world.files().len(), 1);
    let whole = fs::read(&world.files()[0]).unwrap();
    let mut end = whole.len();
    while end > 0 {
        end -= 37.min(end);
        world.change(0, |bytes| *bytes = whole[..end].to_vec()).unwrap();
        let kept = world.all();
        assert_eq!(kept, records(1..=5, 1).records[..kept.len()], "cut at {end}");
        // New records continue after the truncation, and survive another start.
        let next = kept.len() as u64 + 1;
        world.write(records(next..=6, 2));
        world.reopen().unwrap();
        assert_eq!(world.all().len(), 6, "cut at {end}");
        for file in world.files() {
            fs::remove_file(file).unwrap();
        }
        fs::write(world.directory.path().join(synod_types::chunk::file_name(LogIndex(1))), &whole).unwrap();
    }
}

#[test]
fn damage_is_reported_and_nothing_is_truncated() {
    let mut world = World::new();
    world.write(records(1..=20, 1));
    let last = world.files().len() - 1;
    for place in [0, last] {
        let before = fs::metadata(&world.files()[place]).unwrap().len();
        let at = before as usize - 10;
        let error = world.change(place, |bytes| bytes[at] ^= 1).unwrap_err();
        let LedgerError::FileDamaged { path, damage } = &error else { panic!("{error}") };
        assert_eq!(path, &world.files()[place]);
        assert!((damage.offset..damage.offset + damage.size).contains(&at), "{error}");
        assert_eq!(fs::metadata(path).unwrap().len(), before);
        world.change(place, |bytes| bytes[at] ^= 1).unwrap();
    }
}

/// The repair from Troubleshooting in the manual.
#[test]
fn a_missing_last_byte_counts_as_damage() {
    let mut world = World::new();
    world.write(records(1..=5, 1));
    let error = world.change(0, |bytes| *bytes.last_mut().unwrap() = 0).unwrap_err();
    assert!(matches!(error, LedgerError::FileDamaged { .. }), "{error}");
    world.change(0, |bytes| bytes.truncate(bytes.len() - 1)).unwrap();
    assert_eq!(world.all(), records(1..=4, 1).records);
}

#[test]
fn only_the_last_file_may_have_a_torn_tail() {
    let mut world = World::new();
    world.write(records(1..=20, 1));
    let error = world.change(0, |bytes| bytes.truncate(bytes.len() - 1)).unwrap_err();
    assert!(matches!(error, LedgerError::FileCutShort { .. }), "{error}");
}

#[test]
fn missing_files_are_detected() {
    let mut world = World::new();
    world.write(records(1..=40, 1));
    fs::remove_file(&world.files()[1]).unwrap();
    assert!(matches!(world.reopen(), Err(LedgerError::FileOutOfOrder { .. })));
}

#[test]
fn files_of_another_network_are_refused() {
    let mut world = World::new();
    world.write(records(1..=2, 1));
    drop(world.ledger.take());
    let result = Ledger::open(world.directory.path(), Digest([8; 32]), Fsync::Always);
    assert!(matches!(result, Err(LedgerError::NetworkDiffers { .. })));
}

#[test]
fn directories_are_locked() {
    let mut world = World::new();
    let again = Ledger::open(world.directory.path(), NETWORK, Fsync::Always);
    assert!(matches!(again, Err(LedgerError::DirectoryInUse { .. })));
    world.reopen().unwrap();
}

#[test]
fn incomplete_new_files_are_removed() {
    let mut world = World::new();
    world.write(records(1..=2, 1));
    let left = world.directory.path().join("ledger_00000000000000000003.chunk.new");
    fs::write(&left, b"SYN").unwrap();
    world.reopen().unwrap();
    assert!(!left.exists());
    assert_eq!(world.all().len(), 2);
}

#[test]
fn one_group_is_one_ticket() {
    // Shown on the disk thread: three appends and a stop are queued before it starts.
    let mut world = World::new();
    let (jobs, receiver) = std::sync::mpsc::channel();
    for ticket in 1..=3 {
        let append = Append { ticket: Ticket(ticket), ..records(ticket..=ticket, 1) };
        jobs.send(Job::Append(append)).unwrap();
    }
    jobs.send(Job::Read(Ticket(9), indexes(3, 3, 1))).unwrap();
    jobs.send(Job::Stop).unwrap();
    let seen = std::sync::Arc::new(std::sync::Mutex::new(Vec::new()));
    let sink_seen = std::sync::Arc::clone(&seen);
    let sink: Sink = std::sync::Arc::new(move |message| sink_seen.lock().unwrap().push(message));
    world.run(&receiver, &sink).unwrap();
    let seen = seen.lock().unwrap();
    use synod_types::boundary::ToEnclave::{LedgerRead, Persisted};
    assert!(
        matches!(&seen[..], [Persisted { ticket: Ticket(3) }, LedgerRead { ticket: Ticket(9), records: Ok(read) }] if read.len() == 1),
        "{seen:?}"
    );
}

#[test]
fn files_without_an_index_are_read_on_another_thread() {
    let mut world = World::new();
    world.write(records(1..=40, 1));
    let (sender, results) = std::sync::mpsc::channel();
    let sink: Sink = Arc::new(move |message| sender.send((std::thread::current().id(), message)).unwrap());
    let mut reads = LedgerReads::start(&sink, FileWatch::default()).unwrap();
    let ledger = world.ledger();
    for range in [indexes(2, 40, usize::MAX), LedgerRange::Covering(record(2, 1).first_seqno)] {
        ledger.limit_indexes(1);
        for is_indexed in [false, true] {
            reads.begin(ledger, Ticket(1), range);
            let (thread, ToEnclave::LedgerRead { records, .. }) = results.recv().unwrap() else { panic!() };
            assert_eq!(records.unwrap().remove(0).check(Ok::<_, ()>), Ok(record(2, 1)));
            assert_eq!(thread == std::thread::current().id(), is_indexed);
        }
        assert_eq!(ledger.files.iter().filter(|file| file.is_indexed()).count(), 3, "the first and the last two");
    }
}

#[test]
fn a_file_without_an_index_grows_again_after_a_truncation() {
    for from in 2..=20 {
        let mut world = World::new();
        world.write(records(1..=30, 1));
        world.ledger().limit_indexes(0);
        world.ledger().chunk_bytes_max = 2_000;
        world.write(Append { truncate_from: Some(LogIndex(from)), ..records(from..=from, 2) });
        assert_eq!(world.all(), [records(1..=from - 1, 1).records, vec![record(from, 2)]].concat());
    }
}

#[test]
fn a_failed_write_is_never_reported_as_persisted() {
    let mut world = World::new();
    world.write(records(1..=1, 1));
    let (jobs, receiver) = std::sync::mpsc::channel();
    jobs.send(Job::Append(records(2..=2, 1))).unwrap();
    drop(jobs);
    // The file is replaced by a directory, so that it cannot be opened for appending.
    world.reopen().unwrap();
    let path = world.files()[0].clone();
    fs::remove_file(&path).unwrap();
    fs::create_dir(&path).unwrap();
    let sink: Sink = std::sync::Arc::new(|message| panic!("{message:?}"));
    assert!(matches!(world.run(&receiver, &sink), Err(LedgerError::Io { .. })));
}

#[test]
fn a_failed_sync_is_never_reported_as_persisted() {
    let mut world = World::new();
    world.write(records(1..=1, 1));
    let (jobs, receiver) = std::sync::mpsc::channel();
    jobs.send(Job::Append(records(2..=2, 1))).unwrap();
    drop(jobs);
    // /dev/null accepts every write, but cannot be synced.
    world.reopen().unwrap();
    let path = world.files()[0].clone();
    fs::remove_file(&path).unwrap();
    std::os::unix::fs::symlink("/dev/null", &path).unwrap();
    let sink: Sink = Arc::new(|message| panic!("{message:?}"));
    assert!(matches!(world.run(&receiver, &sink), Err(LedgerError::SyncFailed { .. })));
}

#[test]
fn opening_a_ledger_syncs_all_of_it() {
    // Each row leaves unsynced bytes, as a killed process does. Then the ledger is opened, and power is lost.
    type Leave = fn(&mut Ledger);
    let rows: [(&str, u64, Leave); 5] = [
        ("records at the end of the last file", 7, |ledger| {
            records(6..=7, 1).records.iter().for_each(|record| ledger.append(record).unwrap());
            ledger.flush().unwrap();
        }),
        ("files that are all new", 40, |ledger| {
            ledger.fsync = Fsync::Never;
            ledger.write(&[records(6..=40, 1)]).unwrap();
        }),
        ("files before a snapshot, which are not read", 40, |ledger| {
            ledger.fsync = Fsync::Never;
            ledger.write(&[records(6..=40, 1)]).unwrap();
            fs::write(ledger.directory.join("snapshot_00000000000000000030.sealed"), b"").unwrap();
        }),
        ("a vote", 5, |ledger| VoteWriter::default().replace(&ledger.directory, b"second", Fsync::Never).unwrap()),
        ("a cut", 3, |ledger| {
            ledger.fsync = Fsync::Never;
            ledger.truncate(LogIndex(4)).unwrap();
        }),
    ];
    for (name, last, leave) in rows {
        let mut world = World::new();
        world.write(Append { vote: Some(Bytes::from_static(b"first")), ..records(1..=5, 1) });
        leave(world.ledger());
        world.reopen().unwrap();
        let (found, vote) = (world.all(), world.ledger().vote().unwrap());
        assert_eq!(found.len() as u64, last, "{name}");
        drop(world.ledger.take());
        sync::safe::lose_power(world.directory.path());
        world.reopen().unwrap();
        assert_eq!((world.all(), world.ledger().vote().unwrap()), (found, vote), "{name}");
    }
}

#[test]
fn the_simulated_power_loss_drops_unsynced_data() {
    let mut world = World::new();
    world.write(records(1..=5, 1));
    records(6..=7, 1).records.iter().for_each(|record| world.ledger().append(record).unwrap());
    world.ledger().flush().unwrap();
    drop(world.ledger.take());
    sync::safe::lose_power(world.directory.path());
    world.reopen().unwrap();
    assert_eq!(world.all(), records(1..=5, 1).records);
}

#[test]
fn a_copy_syncs_its_records_before_the_next_vote() {
    let mut world = World::new();
    for append in [records(1..=20, 1), Append { vote: Some("all are committed".into()), ..Append::default() }] {
        world.ledger().write_behind(&append).unwrap();
    }
    sync::safe::lose_power(world.directory.path());
    world.reopen().unwrap();
    assert_eq!(world.ledger().vote().unwrap().unwrap(), "all are committed");
    assert_eq!(world.ledger().next_index(), Some(LogIndex(21)));
}
