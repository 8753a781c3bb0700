//! Deletions of old records, with and without a bucket, in a directory and on a device.

use std::ops::Range;

use super::*;
use crate::ledger::{Gap, LedgerFiles};

/// The outline of these `records`.
fn outline(records: Range<u64>) -> Vec<LogRecord> {
    records.filter(|index| index.is_multiple_of(7) && !index.is_multiple_of(11)).map(record).collect()
}

impl World {
    /// A node without a bucket.
    fn start_alone(&self) -> Node {
        let node = self.start();
        drop(node.ledger);
        let mut ledger = Ledger::open(&self.path, Digest::default(), Fsync::Never).unwrap();
        ledger.set_chunk_bytes_max(1_000);
        Node { snapshots: ledger.sealed_files(Kind::Snapshot, Some(0)).unwrap(), ledger, ..node }
    }

    /// The records of which a file, the device or the bucket has the payload.
    fn stored(&self, records: Range<u64>) -> Vec<u64> {
        let mut contents: Vec<Bytes> = self.bucket.objects.lock().values().cloned().collect();
        let mut paths = vec![self.path.clone()];
        while let Some(path) = paths.pop() {
            if path.is_dir() {
                paths.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
            } else if path == self.path {
                contents.extend((0..SLOT_COUNT).map(|slot| start_of_slot(&path, slot)));
            } else {
                contents.push(fs::read(path).unwrap().into());
            }
        }
        let is_stored = |index: &u64| {
            let payload = record(*index).payload;
            !payload.is_empty() && contents.iter().any(|bytes| bytes.windows(payload.len()).any(|part| part == payload))
        };
        records.filter(is_stored).collect()
    }

    /// Checks that `node` has exactly the records from `end` to `last`, and the outline before.
    fn check_kept(&self, node: &Node, end: u64, last: u64) {
        let indexes = |records: Vec<LogRecord>| Vec::from_iter(records.iter().map(|record| record.index.0));
        assert_eq!(self.stored(2..end), indexes(outline(2..end)));
        assert_eq!(node.records_from(end).unwrap(), Vec::from_iter((end..=last).map(record)));
        for from in [1, 2, end - 1] {
            assert!(matches!(node.records_from(from), Err(LedgerError::Deleted { .. })), "from {from}");
        }
        assert_eq!(node.outline(end), [indexes(outline(2..end)), vec![end]].concat());
        assert!(node.ledger.gap().is_none());
    }
}

/// As much of a slot as these tests write.
fn start_of_slot(device: &Path, slot: u64) -> Bytes {
    let mut bytes = vec![0; 16 << 10];
    let offset = SLOTS + slot * CHUNK_BYTES_MAX as u64;
    std::os::unix::fs::FileExt::read_exact_at(&File::open(device).unwrap(), &mut bytes, offset).unwrap();
    bytes.into()
}

impl Node {
    fn files(&mut self) -> LedgerFiles {
        self.ledger.share_files(Arc::clone(&self.snapshots))
    }

    /// The first record of the file with this number, from 0 on.
    fn file_start(&self, number: usize) -> u64 {
        self.ledger.reader().file_starts().unwrap()[number].0
    }

    /// Lets the disk thread work, and then erases the deleted records.
    fn erase(&mut self) {
        self.ledger.close_gap().unwrap();
        assert!(self.files().erase_deleted(None).unwrap());
    }

    /// Copies the records from 40 to 50 from a peer.
    fn copy_snapshot(&mut self) -> Gap {
        let vote = Some(Bytes::from_static(b"vote"));
        self.ledger
            .write_copy(&Append { records: (40..=50).map(record).collect(), vote, ..Append::default() })
            .unwrap();
        self.ledger.gap().unwrap().clone()
    }
}

fn append(records: Range<u64>) -> Append {
    Append { truncate_from: Some(LogIndex(records.start)), records: records.map(record).collect(), ..Append::default() }
}

#[test]
fn only_the_outline_remains_whatever_step_a_crash_follows() {
    for crash_after in 0..4 {
        on_each_storage(|world| {
            let mut node = world.start_alone();
            node.grow(40);
            let end = node.file_start(3);
            let files = node.files();
            files.delete_before(LogIndex(end), &outline(2..end)).unwrap();
            assert!(!files.erase_deleted(None).unwrap(), "the disk thread still has the files");
            assert!(matches!(node.records_from(1), Err(LedgerError::Deleted { .. })));
            if crash_after > 0 {
                node.ledger.close_gap().unwrap();
            }
            if crash_after > 1 {
                node.erase();
            }
            if crash_after < 3 {
                drop((node, files));
                node = world.start_alone();
            }
            node.erase();
            node.grow(52);
            world.check_kept(&node, end, 52);

            let end = node.file_start(3);
            node.files().delete_before(LogIndex(end), &outline(2..end)).unwrap();
            node.erase();
            drop(node);
            world.check_kept(&world.start_alone(), end, 52);
        });
    }
}

#[test]
fn the_bucket_loses_its_objects_once_it_responds() {
    on_each_storage(|world| {
        let mut node = world.start();
        node.grow(50);
        node.archive();
        let end = node.file_start(4);
        node.files().delete_before(LogIndex(end), &outline(2..end)).unwrap();
        node.ledger.close_gap().unwrap();
        world.bucket.set(Fault::Down);
        assert!(node.files().erase_deleted(None).is_err());
        world.bucket.set(Fault::None);
        drop(node);

        let mut node = world.start();
        node.erase();
        node.grow(70);
        assert!(!node.archive().is_failing);
        world.check_kept(&node, end, 70);
    });
}

#[test]
fn an_archive_directory_loses_its_files() {
    let world = World::in_directory();
    let mut node = world.start_alone();
    node.grow(40);
    let end = node.file_start(3);
    let folders = ["earlier", "current"].map(|name| world.path.with_file_name(name));
    for (number, folder) in folders.iter().enumerate() {
        let name = file_name(LogIndex(node.file_start(number + 1)));
        fs::create_dir(folder).unwrap();
        fs::rename(world.path.join(&name), folder.join(&name)).unwrap();
        std::os::unix::fs::symlink(folder.join(&name), world.path.join(&name)).unwrap();
    }
    node.files().delete_before(LogIndex(end), &outline(2..end)).unwrap();
    node.ledger.close_gap().unwrap();
    let unmounted = world.path.with_file_name("unmounted");
    fs::rename(&folders[0], &unmounted).unwrap();
    fs::create_dir(&folders[0]).unwrap();
    let error = node.files().erase_deleted(Some(&folders[1])).unwrap_err();
    assert!(error.to_string().contains("mount its volume"), "{error}");
    fs::rename(&unmounted, &folders[0]).unwrap();
    assert!(node.files().erase_deleted(Some(&folders[1])).unwrap());
    for folder in &folders {
        let names: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(names, ["deletions"]);
    }
    world.check_kept(&node, end, 40);
}

#[test]
fn an_archive_directory_loses_interrupted_copies_and_keeps_the_files_of_other_nodes() {
    let world = World::in_directory();
    let mut node = world.start_alone();
    node.grow(50);
    let end = node.file_start(4);
    let archive = world.path.with_file_name("archive");
    fs::create_dir(&archive).unwrap();
    let [unlinked, incomplete, foreign] = [1, 2, 3].map(|number| file_name(LogIndex(node.file_start(number))));
    fs::copy(world.path.join(&unlinked), archive.join(&unlinked)).unwrap();
    fs::write(archive.join(format!("{incomplete}.new")), "the start of a file").unwrap();
    fs::write(archive.join(&foreign), "a longer file").unwrap();
    node.files().delete_before(LogIndex(end), &outline(2..end)).unwrap();
    node.ledger.close_gap().unwrap();
    assert!(node.files().erase_deleted(Some(&archive)).unwrap());
    let names: Vec<_> = fs::read_dir(&archive).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(names, [foreign.as_str()]);
}

#[test]
fn a_deletion_leaves_a_hard_link_of_the_first_file_whole() {
    let world = World::in_directory();
    let mut node = world.start_alone();
    node.grow(20);
    let backup = world.path.with_file_name("backup");
    fs::hard_link(world.path.join(file_name(LogIndex(1))), &backup).unwrap();
    let before = fs::read(&backup).unwrap();
    let end = node.file_start(1);
    node.files().delete_before(LogIndex(end), &outline(2..end)).unwrap();
    node.erase();
    assert_eq!(fs::read(&backup).unwrap(), before);
    world.check_kept(&node, end, 20);
}

#[test]
fn a_gap_skips_the_deleted_records() {
    // Whether the node has a bucket, its own last record, and whether it restarts after each step.
    for (has_bucket, own_last, restarts) in [false, true]
        .into_iter()
        .flat_map(|bucket| [(bucket, 1, false), (bucket, 1, true), (bucket, 9, false), (bucket, 9, true)])
    {
        on_each_storage(|world| {
            let start = || if has_bucket { world.start() } else { world.start_alone() };
            let restart = |node: Node| {
                if !restarts {
                    return node;
                }
                drop(node);
                start()
            };
            let mut node = start();
            let vote = (own_last > 1).then(|| Bytes::from_static(b"earlier"));
            node.ledger.write(&[Append { vote, truncate_from: None, ..append(1..own_last + 1) }]).unwrap();
            let gap = node.copy_snapshot();
            gap.writer_to_bucket(Some(0)).unwrap().write(&append(gap.start().0..16)).unwrap();
            gap.delete_before(LogIndex(24), &outline(2..24)).unwrap();
            drop(gap);

            node = restart(node);
            let gap = node.ledger.gap().unwrap().clone();
            assert_eq!((gap.first_missing(), gap.follows_file()), (LogIndex(24), false));
            assert_eq!(gap.kept_outline().unwrap(), outline(2..24));
            assert!(matches!(node.records_from(24), Err(LedgerError::OlderRecordsMissing { .. })));
            let mut writer = gap.writer_to_bucket(Some(0)).unwrap();
            writer.write(&append(24..40)).unwrap();
            writer.finish().unwrap();
            drop(gap);

            node = restart(node);
            node.erase();
            world.check_kept(&node, 24, 50);
            drop(node);
            world.check_kept(&start(), 24, 50);
        });
    }
}

#[test]
fn a_gap_ends_if_all_its_records_are_deleted() {
    for restarts in [false, true] {
        on_each_storage(|world| {
            let mut node = world.start_alone();
            node.ledger.begin(&record(1)).unwrap();
            let gap = node.copy_snapshot();
            gap.writer(Some(0)).unwrap().write(&append(1..16)).unwrap();
            gap.delete_before(LogIndex(40), &outline(2..40)).unwrap();
            drop(gap);
            if restarts {
                drop(node);
                node = world.start_alone();
            }
            node.erase();
            world.check_kept(&node, 40, 50);
            drop(node);
            world.check_kept(&world.start_alone(), 40, 50);
        });
    }
}

#[test]
fn a_damaged_outline_is_noticed_and_does_not_stop_the_node() {
    let world = World::in_directory();
    let mut node = world.start_alone();
    node.grow(30);
    let end = node.file_start(2);
    node.files().delete_before(LogIndex(end), &outline(2..end)).unwrap();
    drop(node);
    let path = world.path.join(Kind::Outline.file_name(end));
    let whole = fs::read(&path).unwrap();
    assert!(whole.starts_with(b"SYNODOUT\x01"));
    for size in 0..whole.len() {
        fs::write(&path, &whole[..size]).unwrap();
        let node = world.start_alone();
        assert!(node.ledger.reader().outline(LogIndex(30), 0).is_err(), "cut at {size}");
        assert_eq!(node.records_from(end).unwrap().len() as u64, 31 - end);
    }
}

#[test]
fn a_peer_repairs_a_damaged_outline() {
    on_each_storage(|world| {
        let mut node = world.start_alone();
        node.grow(30);
        let end = node.file_start(3);
        node.files().delete_before(LogIndex(end), &outline(2..end)).unwrap();
        node.erase();
        let files = node.ledger.archive().kept_outline().files().unwrap();
        let size = files.size(end).unwrap().danger_unchecked("the test has written it");
        files.repair(end, &vec![0; size as usize]).unwrap();
        drop(files);
        assert!(node.files().check_outline().is_err());
        node.files().repair_outline(&outline(2..30)).unwrap();
        world.check_kept(&node, end, 30);
        drop(node);
        world.check_kept(&world.start_alone(), end, 30);
    });
}

#[test]
fn an_outline_without_the_kept_files_is_an_error() {
    let world = World::in_directory();
    let mut node = world.start_alone();
    node.grow(12);
    let end = node.file_start(1);
    node.files().delete_before(LogIndex(end), &outline(2..end)).unwrap();
    let kept = node.ledger.reader().file_starts().unwrap().into_iter().filter(|start| start.0 >= end);
    kept.for_each(|start| fs::remove_file(world.path.join(file_name(start))).unwrap());
    drop(node);
    let opened = Ledger::open(&world.path, Digest::default(), Fsync::Never);
    assert!(matches!(opened, Err(LedgerError::NoSuchRecord(_))), "{opened:?}");
}

impl Node {
    /// Deletes all but the last two files.
    fn delete_old_files(&mut self) -> u64 {
        let starts = self.ledger.reader().file_starts().unwrap();
        let end = starts[starts.len() - 2];
        self.files().delete_before(end, &outline(2..end.0)).unwrap();
        self.erase();
        end.0
    }
}

#[test]
fn a_device_without_a_bucket_reuses_the_slots_of_deleted_files() {
    let world = World::on_device();
    let mut node = world.start_alone();
    for last in (24..=6 * SLOT_COUNT * 2).step_by(24) {
        node.grow(last);
        let end = node.delete_old_files();
        drop(node);
        node = world.start_alone();
        assert_eq!(node.records_from(end).unwrap(), Vec::from_iter((end..=last).map(record)));
    }
}

#[test]
fn a_gap_is_filled_after_a_deletion() {
    // The second deletion comes while the gap is open.
    for (restarts, is_deleted_again) in [(false, false), (true, false), (false, true), (true, true)] {
        on_each_storage(|world| {
            let restart = |node: Node| {
                if !restarts {
                    return node;
                }
                drop(node);
                world.start_alone()
            };
            let mut node = world.start_alone();
            node.grow(26);
            node.ledger.write(&[Append { vote: Some(Bytes::from_static(b"earlier")), ..Append::default() }]).unwrap();
            let mut end = node.delete_old_files();
            node.copy_snapshot();
            node = restart(node);
            if is_deleted_again {
                end = 30;
                node.ledger.gap().unwrap().delete_before(LogIndex(end), &outline(2..end)).unwrap();
                node = restart(node);
            }
            let gap = node.ledger.gap().unwrap().clone();
            let mut writer = gap.writer(Some(0)).unwrap();
            writer.write(&append(gap.start().0..40)).unwrap();
            writer.finish().unwrap();
            drop(gap);

            node = restart(node);
            node.erase();
            node.grow(60);
            world.check_kept(&node, end, 60);
            drop(node);
            world.check_kept(&world.start_alone(), end, 60);
        });
    }
}

#[test]
fn a_ledger_with_a_deleted_part_moves_to_a_device_and_back() {
    let [first, device, last] = [World::in_directory(), World::on_device(), World::in_directory()];
    let mut node = first.start_alone();
    node.grow(30);
    let end = node.delete_old_files();
    drop(node);
    for (from, to) in [(&first, &device), (&device, &last)] {
        crate::copy_ledger(&from.path, &to.path, Digest::default()).unwrap();
        let node = to.start_alone();
        to.check_kept(&node, end, 30);
        assert_eq!(numbers(&*node.snapshots), [30]);
    }
}

#[test]
fn a_copy_that_overlaps_the_ledger_replaces_its_end() {
    on_each_storage(|world| {
        let mut node = world.start_alone();
        node.grow(12);
        let vote = |text| Some(Bytes::from_static(text));
        node.ledger.write(&[Append { vote: vote(b"earlier"), ..Append::default() }]).unwrap();
        node.ledger.write_copy(&Append { vote: vote(b"during"), ..append(11..20) }).unwrap();
        node.ledger.write_copy(&Append { vote: vote(b"after"), ..Append::default() }).unwrap();
        drop(node);
        let node = world.start_alone();
        assert_eq!(node.records_from(1).unwrap(), Vec::from_iter((1..20).map(record)));
        assert_eq!(node.ledger.vote().unwrap(), vote(b"after"));
    });
}
