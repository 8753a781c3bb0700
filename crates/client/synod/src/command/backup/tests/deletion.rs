mod node;

use bytes::Bytes;
use synod_daemon::ledger_files::{PendingDeletion, shared_snapshots};
use synod_host::{SealedKind, parts_of};
use synod_ledger::Verifier;
use synod_types::Epoch;

use self::node::{Ledger, sealed_text};
use super::*;
use crate::cli::{LedgerArgs, LedgerCommand};
use crate::command::backup::memory_bucket::{Fault, MemoryBucket};
use crate::command::deleted;
use crate::command::ledger::{walk, walk_with};
use crate::command::outline::Outline;

/// The bounds of the files of a node at an earlier backup, and now.
const CASES: [(&[u64], &[u64]); 7] = [
    // The copy has a file that begins with the first kept record.
    (&[1, 6, 12, 18], &[12, 18, 26]),
    // One of its files must be split: a later one, the first one, or the last one.
    (&[1, 5, 9, 15, 19], &[12, 26]),
    (&[1, 17], &[10, 20, 26]),
    (&[1, 8, 14], &[12, 26]),
    // It ends before the first kept record.
    (&[1, 5, 10], &[12, 18, 26]),
    // It has followed an earlier deletion.
    (&[12, 20, 28], &[24, 30, 36]),
    (&[10, 16, 23], &[24, 36]),
];

fn open(folder: &Folder) -> LedgerStore {
    let store = match folder.bucket() {
        Some(_) => LedgerStore::in_bucket(folder.clone()),
        None => LedgerStore::open(folder.place()),
    };
    store.unwrap()
}

fn verified(folder: &Folder) -> synod_ledger::Report {
    let mut verifier = Verifier::new();
    walk_with(&mut verifier, &open(folder), |_| Ok(())).unwrap().unwrap();
    verifier.finish().unwrap()
}

/// Checks that the copy verifies, and has all its blocks or a snapshot with its history.
fn assert_can_recover(folder: &Folder) {
    let store = open(folder);
    let last = verified(folder).last_index;
    store.outline().unwrap();
    let Some(end) = store.deleted_end().unwrap() else { return };
    let history = store.sealed(SealedKind::History).unwrap();
    let history = parts_of(&*history, 1).unwrap().next().unwrap().unwrap().bytes;
    let snapshots = shared_snapshots(store.sealed(SealedKind::Snapshot).unwrap()).unwrap();
    let is_usable =
        |index: &LogIndex| (end..=last).contains(index) && history == with_trailer(sealed_text(index.0).as_bytes());
    assert!(snapshots.iter().any(is_usable), "{snapshots:?} with {history:?}");
}

/// The planted data that any file of the copy has: application blocks before `end`, or the sealed files of the `earlier` node.
fn old_data_in(folder: &Folder, ledger: &Ledger, earlier: &[u64], end: u64) -> Vec<String> {
    let mut planted: Vec<Bytes> = (4..end).step_by(2).map(|index| ledger.record(index).payload.clone()).collect();
    planted.push(sealed_text(earlier[earlier.len() - 1] - 3).into());
    let listing = folder.list().unwrap();
    let has_old_data = |name: &&String| {
        let bytes = folder.read(name, 0..listing[*name]).unwrap();
        planted.iter().any(|old| bytes.windows(old.len()).any(|window| window == old))
    };
    listing.keys().filter(has_old_data).cloned().collect()
}

fn assert_has_followed(folder: &Folder, ledger: &Ledger, (earlier, now): (&[u64], &[u64])) {
    assert_can_recover(folder);
    let report = verified(folder);
    assert_eq!(report.deleted_before, Some(ledger.record(now[0]).first_seqno));
    assert_eq!(report.last_index.next().0, now[now.len() - 1]);
    assert_eq!(old_data_in(folder, ledger, earlier, now[0]), [""; 0], "{earlier:?} to {now:?}");
    let listing = folder.list().unwrap();
    assert_eq!(PendingDeletion::find(&listing), None);
    assert_eq!(listing.keys().filter(|name| name.starts_with("outline_")).count(), 1);
    if folder.bucket().is_none() {
        // A recovery opens the copy as a node does.
        synod_host::begin_ledger(folder.place(), ledger.network, ledger.record(1)).unwrap();
        assert!(!synod_host::has_gap(folder.place()));
    }
}

fn in_both_places(test: impl Fn(&Folder)) {
    test(&Folder::directory(tempfile::tempdir().unwrap().path()));
    test(&MemoryBucket::create().1);
}

fn run_ledger_only(folder: &Folder, node: &TempDir) -> Result<Report, Failure> {
    back_up_once(&BackupArgs { ledger_only: true, ..BackupArgs::default() }, node.path(), folder)
}

fn refusal(result: Result<Report, Failure>) -> String {
    result.err().expect("the backup is refused").message()
}

#[test]
fn a_new_copy_ignores_what_the_node_has_not_erased_yet() {
    let ledger = Ledger::new();
    let node = ledger.node(&[12, 18, 26]);
    ledger.write_file(&node, 1..7);
    ledger.write_file(&node, 7..12);
    assert_can_recover(&Folder::directory(node.path()));
    in_both_places(|folder| {
        assert!(run_into(folder, node.path()).unwrap().has_all_parts());
        assert_has_followed(folder, &ledger, (&[3], &[12, 18, 26]));
    });
}

#[test]
fn a_copy_follows_no_deletion_with_a_damaged_file() {
    let ledger = Ledger::new();
    let (earlier, now) = CASES[0];
    let damages: [fn(&mut Vec<u8>); 4] = [
        |file| file[..8].fill(0),
        |file| {
            let before_trailer = file.len() - 14;
            file[before_trailer] ^= 1;
        },
        |file| file.truncate(file.len() - 1),
        |file| *file.last_chunk_mut().unwrap() = [0; 8],
    ];
    for name in [SealedKind::Snapshot.file_name(23), SealedKind::History.file_name(1)] {
        for damage in damages {
            in_both_places(|folder| {
                run_into(folder, ledger.node(earlier).path()).unwrap();
                let node = ledger.node(now);
                let mut content = fs::read(node.path().join(&name)).unwrap();
                damage(&mut content);
                fs::write(node.path().join(&name), content).unwrap();
                let on_node = faults_in(&Folder::directory(node.path()));
                assert_eq!(on_node.damaged, [name.clone()].into());
                assert_eq!(on_node.lacks_snapshot, !name.starts_with("history"));

                let report = run_into(folder, node.path()).unwrap();
                assert!(report.deleted.is_postponed && !report.has_all_parts(), "{name}");
                assert_eq!(open(folder).deleted_end().unwrap(), None);
                assert_eq!(faults_in(folder), FileFaults::default());

                assert!(run_into(folder, ledger.node(now).path()).unwrap().has_all_parts());
                assert_has_followed(folder, &ledger, (earlier, now));
            });
        }
    }
}

#[test]
fn a_truncated_snapshot_keeps_no_other_one_out_of_a_copy() {
    let node = Ledger::new().node(&[1, 6, 12, 18]);
    let path = |index| node.path().join(SealedKind::Snapshot.file_name(index));
    let intact = fs::read(path(15)).unwrap();
    fs::write(path(16), &intact[..intact.len() - 1]).unwrap();
    in_both_places(|folder| {
        assert!(!run_into(folder, node.path()).unwrap().has_all_parts());
        assert_eq!(shared_snapshots(open(folder).sealed(SealedKind::Snapshot).unwrap()).unwrap(), [LogIndex(15)]);
    });
}

#[test]
fn a_confirmed_snapshot_without_its_header_is_not_overlooked() {
    let ledger = Ledger::new();
    let (earlier, now) = CASES[0];
    in_both_places(|folder| {
        run_into(folder, ledger.node(earlier).path()).unwrap();
        let node = ledger.node(now);
        fs::write(node.path().join(SealedKind::Snapshot.file_name(20)), [0; 100]).unwrap();
        let report = run_into(folder, node.path()).unwrap();
        assert!(report.deleted.is_postponed && !report.has_all_parts());
    });
}

#[test]
fn a_copy_replaces_its_own_damaged_files_before_a_deletion() {
    let ledger = Ledger::new();
    for ((earlier, now), snapshot) in [(CASES[0], 23), (CASES[5], 33)] {
        in_both_places(|folder| {
            run_into(folder, ledger.node(earlier).path()).unwrap();
            let node = ledger.node(now);
            let without_period = BackupArgs::default();
            assert!(back_up_once(&without_period, node.path(), folder).unwrap().deleted.is_postponed);
            let name = SealedKind::Snapshot.file_name(snapshot);
            let mut content = fs::read(node.path().join(&name)).unwrap();
            content[40] ^= 1;
            Target::lock(folder).unwrap().write(&name, content.into()).unwrap();
            assert_eq!(faults_in(folder).damaged, [name].into());

            assert!(run_into(folder, node.path()).unwrap().has_all_parts());
            assert_has_followed(folder, &ledger, (earlier, now));
            assert_eq!(faults_in(folder), FileFaults::default());
        });
    }
}

#[test]
fn a_copy_follows_the_deletion_of_its_node() {
    let ledger = Ledger::new();
    for (earlier, now) in CASES {
        in_both_places(|folder| {
            run_into(folder, ledger.node(earlier).path()).unwrap();
            Target::lock(folder).unwrap().write("replaced_9_0", ledger.record(8).payload.clone()).unwrap();
            assert!(old_data_in(folder, &ledger, earlier, now[0]).len() > 3);

            let node = ledger.node(now);
            let report = run_into(folder, node.path()).unwrap();
            assert!(report.has_all_parts() && !report.deleted.is_postponed);
            assert_eq!(report.deleted.before, Some(ledger.record(now[0]).first_seqno));
            assert_has_followed(folder, &ledger, (earlier, now));

            assert_eq!(run_into(folder, node.path()).unwrap().deleted.files_removed, 0);
            let later = [now, &[41]].concat();
            run_into(folder, ledger.node(&later).path()).unwrap();
            assert_has_followed(folder, &ledger, (earlier, &later));
        });
    }
}

/// The fault begins at each request of the backup, and lasts. A directory with the same files stands for a crash there.
#[test]
fn a_crash_at_any_step_leaves_a_copy_that_can_recover() {
    let ledger = Ledger::new();
    for (earlier, now) in CASES {
        let node = ledger.node(now);
        let (bucket, folder) = MemoryBucket::create();
        run_into(&folder, ledger.node(earlier).path()).unwrap();
        let before = bucket.state().objects.clone();
        let mut seen = Vec::new();
        for fault in [Fault::Down, Fault::StoresWrongBytesBeforeKill] {
            for first in 0.. {
                bucket.state().objects = before.clone();
                bucket.state().requests = 0;
                bucket.state().fault = Some((fault, first..usize::MAX));
                let _may_fail = run_into(&folder, node.path());
                bucket.state().fault = None;
                if bucket.state().requests <= first {
                    break;
                }
                let mut objects = bucket.state().objects.clone();
                objects.retain(|name, _| !name.starts_with("leases/"));
                // Most requests only read.
                if seen.contains(&objects) {
                    continue;
                }
                let mut places = vec![folder.clone()];
                let directory = tempfile::tempdir().unwrap();
                if fault == Fault::Down && !objects.keys().any(|name| name.ends_with(".writing")) {
                    objects.iter().for_each(|(name, bytes)| fs::write(directory.path().join(name), bytes).unwrap());
                    places.push(Folder::directory(directory.path()));
                }
                for place in places {
                    eprintln!("{earlier:?} to {now:?} in {}: {fault:?} from {first}", place.place().display());
                    assert_can_recover(&place);
                    assert!(run_into(&place, node.path()).unwrap().has_all_parts());
                    assert_has_followed(&place, &ledger, (earlier, now));
                }
                seen.push(objects);
            }
        }
        assert!(seen.len() > 20);
    }
}

#[test]
fn a_further_deletion_replaces_one_that_is_pending() {
    let ledger = Ledger::new();
    in_both_places(|folder| {
        run_into(folder, ledger.node(&[1, 10]).path()).unwrap();
        let node = ledger.node(&[12, 18, 26]);
        fs::remove_file(node.path().join(SealedKind::Snapshot.file_name(23))).unwrap();
        assert!(refusal(run_into(folder, node.path())).contains("without a confirmed snapshot"));
        assert_eq!(verified(folder).last_index, LogIndex(9));

        run_into(folder, ledger.node(&[24, 36]).path()).unwrap();
        assert_has_followed(folder, &ledger, (&[1, 10], &[24, 36]));
    });
}

#[test]
fn without_a_snapshot_a_whole_copy_keeps_its_old_records() {
    let ledger = Ledger::new();
    in_both_places(|folder| {
        run_ledger_only(folder, &ledger.node(&[1, 6, 18])).unwrap();
        let node = ledger.node(&[12, 18, 26]);
        assert!(run_ledger_only(folder, &node).unwrap().deleted.is_postponed);
        fs::remove_file(node.path().join(SealedKind::Snapshot.file_name(23))).unwrap();
        let report = run_into(folder, node.path()).unwrap();
        assert!(report.deleted.is_postponed && !report.has_all_parts());
        assert!(refusal(run_ledger_only(folder, &ledger.node(&[28, 36]))).contains("could no longer recover"));

        let report = verified(folder);
        assert_eq!((report.deleted_before, report.last_index), (None, LogIndex(25)));
    });
}

#[test]
fn a_copy_keeps_its_old_records_while_the_node_lacks_history() {
    let ledger = Ledger::new();
    let (earlier, now) = CASES[0];
    in_both_places(|folder| {
        run_into(folder, ledger.node(earlier).path()).unwrap();
        let node = ledger.node(now);
        let mark =
            node.path().join(SealedKind::Signatures.file_name(synod_daemon::ledger_files::Mark::HistoryMissing as u64));
        fs::write(&mark, "").unwrap();
        let report = run_into(folder, node.path()).unwrap();
        assert!(report.deleted.is_postponed && !report.has_all_parts());
        assert_eq!(verified(folder).deleted_before, None);
        fs::remove_file(mark).unwrap();
        assert!(run_into(folder, node.path()).unwrap().has_all_parts());
        assert_has_followed(folder, &ledger, (earlier, now));
    });
}

#[test]
fn a_copy_that_cannot_recover_follows_without_a_snapshot() {
    let ledger = Ledger::new();
    in_both_places(|folder| {
        for bounds in [[12, 18, 26], [24, 30, 36]] {
            assert!(!run_ledger_only(folder, &ledger.node(&bounds)).unwrap().deleted.is_postponed);
            assert_eq!(verified(folder).deleted_before, Some(ledger.record(bounds[0]).first_seqno));
            assert_eq!(old_data_in(folder, &ledger, &bounds, bounds[0]), [""; 0]);
        }
    });
}

#[test]
fn a_deletion_that_the_ledger_does_not_allow_is_refused() {
    let ledger = Ledger::new();
    for (now, omitted, cause) in [
        (&[14, 26], None, "no later block allows"),
        (&[12, 21], None, "no later block allows"),
        (&[12, 26], Some(7), "is missing or was replaced"),
    ] {
        let node = ledger.node(now);
        ledger.write_outline(&node, now[0], omitted);
        assert!(walk(node.path(), |_| Ok(())).unwrap_err().message().contains(cause));
        for earlier in [[1, 6, 18], [1, 6, 10]] {
            in_both_places(|folder| {
                run_into(folder, ledger.node(&earlier).path()).unwrap();
                let refused = refusal(run_into(folder, node.path()));
                assert!(refused.contains(cause), "{refused}");
                assert_eq!(verified(folder).deleted_before, None);
            });
        }
    }
}

#[test]
fn a_copy_of_another_history_is_not_replaced() {
    let [own, other] = Ledger::forked_at(5);
    for (node, cause) in
        [(other.node(&[12, 26]), "another history"), (Ledger::new().node(&[12, 26]), "another network")]
    {
        let copy = tempfile::tempdir().unwrap();
        let folder = Folder::directory(copy.path());
        run_into(&folder, own.node(&[1, 11]).path()).unwrap();
        let before = content(copy.path());
        assert!(refusal(run_into(&folder, node.path())).contains(cause));
        assert!(content(copy.path()) == before);
    }
}

#[test]
fn a_foreign_ledger_under_the_own_networks_header_erases_nothing() {
    let own = Ledger::new();
    let mut foreign = Ledger::new();
    foreign.network = own.network;
    let copy = tempfile::tempdir().unwrap();
    let folder = Folder::directory(copy.path());
    run_into(&folder, own.node(&[1, 5]).path()).unwrap();
    let before = content(copy.path());
    assert!(refusal(run_into(&folder, foreign.node(&[12, 26]).path())).contains("another network"));
    assert!(content(copy.path()) == before);
}

#[test]
fn a_copy_keeps_its_records_until_the_operators_period_has_ended() {
    let ledger = Ledger::new();
    let thousand_years = std::time::Duration::from_hours(1_000 * 366 * 24);
    for retention in [None, Some(thousand_years)] {
        let args = BackupArgs { retention, ..BackupArgs::default() };
        in_both_places(|folder| {
            run_into(folder, ledger.node(&[1, 6, 12, 18]).path()).unwrap();
            let report = back_up_once(&args, ledger.node(&[12, 18, 26]).path(), folder).unwrap();
            assert!(report.has_all_parts() && report.deleted.is_postponed);
            assert_eq!(verified(folder).deleted_before, None);
        });
        in_both_places(|folder| {
            run_into(folder, ledger.node(&[1, 5, 10]).path()).unwrap();
            assert!(refusal(back_up_once(&args, ledger.node(&[12, 26]).path(), folder)).contains("needs to continue"));
            assert_eq!(verified(folder).last_index, LogIndex(9));
        });
    }
}

#[test]
fn an_uncommitted_end_of_the_copy_does_not_block_it() {
    let [own, other] = Ledger::forked_at(12);
    in_both_places(|folder| {
        run_into(folder, own.node(&[1, 6, 13]).path()).unwrap();
        run_into(folder, other.node(&[12, 26]).path()).unwrap();
        assert_has_followed(folder, &other, (&[1, 6, 13], &[12, 26]));
    });
}

#[test]
fn earlier_verifications_continue_after_a_deletion() {
    let ledger = Ledger::new();
    let node = ledger.node(&[12, 18, 26, 30]);
    let first_kept = Some(ledger.record(12).first_seqno);
    let whole = Outline::verify(ledger.node(&[1, 30]).path(), None).unwrap();
    // The verified part ends within the deleted one, at its end, or after it.
    for earlier in [&[1, 6, 11][..], &[1, 12, 18], &[1, 18, 26]] {
        let notes = tempfile::tempdir().unwrap();
        let checkpoint = notes.path().join("checkpoint");
        let verify = |node: &TempDir| {
            let args = LedgerArgs {
                dir: node.path().into(),
                verified: Some(notes.path().join("verified")),
                ..LedgerArgs::default()
            };
            let _status = crate::command::ledger::ledger(&LedgerCommand::Verify(args), &[], true)?;
            Outline::verify(node.path(), Some(&checkpoint))
        };
        verify(&ledger.node(earlier)).unwrap();
        assert!(checkpoint.exists());
        assert!(verify(&Ledger::new().node(&[12, 18, 26, 30])).is_err());
        for _ in 0..2 {
            let outline = verify(&node).unwrap();
            assert_eq!((outline.report.deleted_before, outline.report.root), (first_kept, whole.report.root));
            assert!(outline.blocks().eq(whole.blocks()));
        }
    }
}

#[test]
fn an_auditor_reads_what_remains_of_an_epoch() {
    let node = Ledger::new().node(&[12, 18, 26]);
    let outline = Outline::verify(node.path(), None).unwrap();
    assert_eq!(outline.deleted_epochs(), (vec![], Some(Epoch(1))));
    let mut indexes = Vec::new();
    let note = |block: &SealedBlock| {
        indexes.push(block.header.index.0);
        Ok(())
    };
    outline.read_epochs(node.path(), Epoch(1)..=Epoch(1), note).unwrap();
    assert!(indexes.into_iter().eq((1..12).step_by(2).chain(12..26)));

    let refused = deleted::refuse(node.path(), "a replay needs all blocks").unwrap_err().message();
    assert!(refused.contains("before entry 12 were deleted"), "{refused}");
}
