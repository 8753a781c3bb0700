use super::*;

fn stored(copy: &Path) -> Vec<String> {
    content(&copy.join("payloads")).into_values().map(|bytes| String::from_utf8(bytes).unwrap()).collect()
}

#[test]
fn a_payload_leaves_with_the_second_backup_that_misses_it() {
    let copy = tempfile::tempdir().unwrap();
    let node = ledger("111");
    let rows: [(&[u64], &[&str]); 5] = [
        (&[1, 2, 3], &["1", "2", "3"]),
        (&[3], &["1", "2", "3"]),
        // The node has fetched one again.
        (&[2, 3], &["2", "3"]),
        (&[], &["2", "3"]),
        (&[], &[]),
    ];
    for (held, expected) in rows {
        let _ = fs::remove_dir_all(node.path().join("payloads"));
        fs::create_dir(node.path().join("payloads")).unwrap();
        held.iter().for_each(|id| put_payload(node.path(), *id, &id.to_string()));
        run(copy.path(), node.path()).unwrap();
        assert_eq!(stored(copy.path()), expected, "{held:?}");
    }
}

#[test]
fn a_node_without_its_folder_removes_no_payload() {
    let copy = tempfile::tempdir().unwrap();
    let node = ledger("111");
    put_payload(node.path(), 1, "kept");
    run(copy.path(), node.path()).unwrap();
    fs::remove_dir_all(node.path().join("payloads")).unwrap();
    for _ in 0..3 {
        assert!(run(copy.path(), node.path()).unwrap_err().contains("no folder `payloads`"));
    }
    assert_eq!(stored(copy.path()), ["kept"]);
}

#[test]
fn only_a_whole_payload_replaces_a_truncated_one() {
    let copy = tempfile::tempdir().unwrap();
    let node = ledger("111");
    for (held, expected) in [("who", "who"), ("whole", "whole"), ("wh", "whole"), ("", "whole"), ("wrong", "whole")] {
        put_payload(node.path(), 1, held);
        run(copy.path(), node.path()).unwrap();
        assert_eq!(stored(copy.path()), [expected]);
    }
}

#[test]
fn a_copy_of_only_the_ledger_gets_no_payloads() {
    let copy = tempfile::tempdir().unwrap();
    let node = ledger("111");
    put_payload(node.path(), 1, "private");
    let args = BackupArgs { ledger_only: true, ..BackupArgs::default() };
    back_up_once(&args, node.path(), &Folder::directory(copy.path())).unwrap();
    assert_eq!(Vec::from_iter(content(copy.path()).into_keys()), [copy.path().join(file_name(LogIndex(1)))]);
}

#[test]
fn neither_a_retry_nor_a_copy_of_the_ledger_removes_a_payload() {
    let hourly = BackupArgs { every: Some(std::time::Duration::from_secs(3_600)), ..BackupArgs::default() };
    for args in [hourly, BackupArgs { ledger_only: true, ..BackupArgs::default() }] {
        let copy = tempfile::tempdir().unwrap();
        let node = ledger("111");
        put_payload(node.path(), 1, "kept");
        run(copy.path(), node.path()).unwrap();
        fs::remove_file(node.path().join("payloads/1.sealed")).unwrap();
        for _ in 0..3 {
            back_up_once(&args, node.path(), &Folder::directory(copy.path())).unwrap();
        }
        assert_eq!(stored(copy.path()), ["kept"]);
    }
}

#[test]
fn a_payload_waits_for_its_record() {
    let copy = tempfile::tempdir().unwrap();
    let node = ledger("111");
    for (id, content) in [(1_000, "early"), (1_800_000_000_000_000, "timed")] {
        put_payload(node.path(), id, content);
    }
    run(copy.path(), node.path()).unwrap();
    assert_eq!(stored(copy.path()), ["timed"]);
}

#[test]
fn an_unreadable_payload_keeps_no_other_out() {
    let copy = tempfile::tempdir().unwrap();
    let node = ledger("111");
    put_payload(node.path(), 2, "later");
    // Even root cannot read a directory as a file.
    fs::create_dir_all(node.path().join("payloads/1.sealed/content")).unwrap();
    assert!(run(copy.path(), node.path()).unwrap_err().contains("cannot copy the payloads"));
    assert_eq!(stored(copy.path()), ["later"]);
}
