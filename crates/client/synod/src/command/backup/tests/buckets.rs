use std::ops::Range;

use synod_host::Objects;

use super::*;
use crate::command::backup::memory_bucket::{Fault, MemoryBucket};

fn views_of(folder: &Folder) -> String {
    views_in(&LedgerStore::in_bucket(folder.clone()).unwrap().chunks().unwrap())
}

/// The objects without those that differ between two equal backups.
fn lasting_objects(bucket: &MemoryBucket) -> BTreeMap<String, bytes::Bytes> {
    let mut objects = bucket.state().objects.clone();
    objects.retain(|name, _| !name.starts_with("leases/") && !name.ends_with(".outline"));
    // After an interruption, a second file has the replaced records that were left.
    objects.retain(|name, _| !name.starts_with("replaced_"));
    objects
}

/// Each fault begins at each request of a backup in which a new leader has replaced records. It ends at once, or lasts.
#[test]
fn no_fault_at_any_step_loses_a_record() {
    let (earlier, node) = (ledger("11111|1|1"), ledger("1111|22|2|22"));
    for (ledger, id) in [(&earlier, 1), (&node, 1), (&node, 2)] {
        put_payload(ledger.path(), id, "the content of a payload");
    }
    let second_backup = |fault: Option<(Fault, Range<usize>)>| {
        let (bucket, folder) = MemoryBucket::create();
        run_into(&folder, earlier.path()).unwrap();
        bucket.state().requests = 0;
        bucket.state().fault = fault;
        let is_complete = run_into(&folder, node.path()).is_ok_and(|report| report.has_all_parts());
        bucket.state().fault = None;
        (bucket, folder, is_complete)
    };
    let (healthy, ..) = second_backup(None);
    let expected = lasting_objects(&healthy);
    let requests = healthy.state().requests;

    let lasting = [Fault::Down, Fault::LostResponse, Fault::Full, Fault::WrongBytes, Fault::ShortBytes];
    for first in 0..requests {
        let brief = lasting.into_iter().chain([Fault::StoresWrongBytes]).map(|fault| (fault, first..first + 1));
        for fault in brief.chain(lasting.map(|fault| (fault, first..usize::MAX))) {
            let (bucket, folder, is_complete) = second_backup(Some(fault.clone()));
            assert!(!is_complete || lasting_objects(&bucket) == expected, "{fault:?}");
            let now = views_of(&folder);
            assert!(
                now.starts_with("1111") && ("1111111".starts_with(&now) || "111122222".starts_with(&now)),
                "{fault:?}: {now}"
            );
            let has_replaced = bucket.names().iter().any(|name| name.starts_with("replaced_5_"));
            assert!(now == "1111111" || has_replaced, "{fault:?}");

            assert!(run_into(&folder, node.path()).unwrap().has_all_parts(), "{fault:?}");
            assert!(lasting_objects(&bucket) == expected, "{fault:?}");
        }
    }
}

/// The fault begins at each request of a backup that replaces one file and adds another, and at each request of the next backup.
#[test]
fn wrong_bytes_never_replace_the_only_good_file() {
    let earlier = ledger("11|111");
    let node = ledger("11|11111|11");
    put_payload(node.path(), 2, "the content of a payload");
    let (bucket, folder) = MemoryBucket::create();
    // Returns whether the backup has met the fault.
    let run_with = |fault: Fault, first: usize| {
        bucket.state().requests = 0;
        bucket.state().fault = Some((fault, first..usize::MAX));
        let _may_fail = run_into(&folder, node.path());
        bucket.state().fault = None;
        assert!(views_of(&folder).starts_with("11111"), "{fault:?} from {first}");
        bucket.state().requests > first
    };
    run_into(&folder, earlier.path()).unwrap();
    let before = bucket.state().objects.clone();
    run_into(&folder, node.path()).unwrap();
    let expected = lasting_objects(&bucket);

    for fault in [Fault::StoresWrongBytes, Fault::StoresWrongBytesBeforeKill] {
        for first in 0.. {
            bucket.state().objects = before.clone();
            if !run_with(fault, first) {
                break;
            }
            let interrupted = bucket.state().objects.clone();
            for second in 0.. {
                bucket.state().objects = interrupted.clone();
                let has_met_fault = run_with(fault, second);
                run_into(&folder, node.path()).unwrap();
                assert!(lasting_objects(&bucket) == expected, "{fault:?} from {first} and {second}");
                if !has_met_fault {
                    break;
                }
            }
        }
    }
}

#[test]
fn a_later_backup_writes_only_what_is_new() {
    let (bucket, folder) = MemoryBucket::create();
    for node in ["11|111|11", "11|111|111"].map(ledger) {
        put_payload(node.path(), 1, "content");
        bucket.state().written.clear();
        run_into(&folder, node.path()).unwrap();
    }
    let mut written = bucket.state().written.clone();
    written.retain(|name| !name.starts_with("leases/") && !name.ends_with(".outline"));
    let last = file_name(LogIndex(6));
    assert_eq!(written, [format!("{last}.spare"), format!("{last}.writing"), last, "contents.txt".into()]);
    assert_eq!(bucket.names().iter().filter(|name| name.ends_with(".outline")).count(), 3);
}

#[test]
fn an_uploaded_directory_is_continued() {
    let (copy, (bucket, folder)) = (tempfile::tempdir().unwrap(), MemoryBucket::create());
    run(copy.path(), ledger("11|111").path()).unwrap();
    for (path, bytes) in content(copy.path()) {
        bucket.put(path.file_name().unwrap().to_str().unwrap(), bytes.into()).unwrap();
    }
    assert!(run_into(&folder, ledger_of(2, "11|1111").path()).is_err());
    run_into(&folder, ledger("11|1111|2").path()).unwrap();
    assert_eq!(views_of(&folder), "1111112");
}

#[test]
fn a_prefix_that_is_in_use_is_not_changed() {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    for (object, cause) in
        [(format!("leases/{now}_other_7"), "another backup"), ("owner".into(), "the archive of a node")]
    {
        let (bucket, folder) = MemoryBucket::create();
        bucket.put(&object, "content".into()).unwrap();
        let refused = run_into(&folder, ledger("111").path()).err().unwrap().message();
        assert!(refused.contains(cause), "{refused}");
        assert_eq!(bucket.names(), [object]);
    }
}
