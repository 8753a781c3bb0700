use synod_host::remove_payload;

use super::*;
use crate::command::backup::contents::{Fingerprint, Payload, StoredContents};
use crate::command::backup::network::Verdict;

fn stored(copy: &Path) -> Vec<String> {
    content(&copy.join("payloads")).into_values().map(|bytes| String::from_utf8(bytes).unwrap()).collect()
}

#[test]
fn a_deleted_payload_leaves_and_a_lost_one_stays() {
    let copy = tempfile::tempdir().unwrap();
    let node = ledger("111");
    for id in 1..=3 {
        put_payload(node.path(), id, &id.to_string());
    }
    run(copy.path(), node.path()).unwrap();
    remove_payload(node.path(), 1).unwrap();
    fs::remove_file(node.path().join("payloads/2.sealed")).unwrap();
    for _ in 0..3 {
        run(copy.path(), node.path()).unwrap();
        assert_eq!(stored(copy.path()), ["2", "3"]);
    }

    // The node has fetched the lost one again, and holds the pruned one again.
    put_payload(node.path(), 1, "1");
    put_payload(node.path(), 2, "2");
    for _ in 0..2 {
        run(copy.path(), node.path()).unwrap();
        assert_eq!(stored(copy.path()), ["1", "2", "3"]);
    }
}

/// Copies the payloads of `node`, which holds the payload 1 and gives this `verdict` on it. Returns the entry in the list.
fn update_with(copy: &Path, node: &Path, verdict: Option<Verdict>) -> Option<Payload> {
    let folder = Folder::directory(copy);
    let source = Source::open(&BackupArgs::default(), node, &folder).unwrap();
    let target = Target::lock(&folder).unwrap();
    let mut contents = match Contents::read(&folder, &target.listing()).unwrap() {
        StoredContents::Intact(contents) => contents,
        _ => Contents::default(),
    };
    let expected =
        Expected { held: Some([1].into()), verdicts: verdict.map(|verdict| (1, verdict)).into_iter().collect() };
    super::super::payloads::update(&source, &target, &mut contents, &expected, Seqno(3)).unwrap();
    contents.write(&target).unwrap();
    contents.payloads.get(&1).copied()
}

#[test]
fn only_an_authenticated_file_replaces_a_damaged_one() {
    let copy = tempfile::tempdir().unwrap();
    let node = ledger("111");
    assert_eq!(update_with(copy.path(), node.path(), None), Some(Payload::Wanted));
    let intact = Payload::Checked(Fingerprint::of(b"right"));
    for (on_node, verdict, entry, in_copy) in [
        ("wrong", None, Payload::Copied(Fingerprint::of(b"wrong")), "wrong"),
        ("right", Some(Verdict::Intact), intact, "right"),
        ("wrong again", None, intact, "right"),
    ] {
        put_payload(node.path(), 1, on_node);
        assert_eq!(update_with(copy.path(), node.path(), verdict), Some(entry));
        assert_eq!(stored(copy.path()), [in_copy]);
    }
}

#[test]
fn a_deleted_payload_leaves_although_the_node_never_had_it() {
    let copy = tempfile::tempdir().unwrap();
    let replaced_node = ledger("111");
    put_payload(replaced_node.path(), 1, "content");
    update_with(copy.path(), replaced_node.path(), Some(Verdict::Intact));
    assert_eq!(update_with(copy.path(), ledger("111").path(), Some(Verdict::Deleted)), None);
    assert_eq!(stored(copy.path()), [""; 0]);
}

#[test]
fn a_missing_or_empty_folder_removes_no_payload() {
    let copy = tempfile::tempdir().unwrap();
    let node = ledger("111");
    put_payload(node.path(), 1, "kept");
    run(copy.path(), node.path()).unwrap();
    fs::remove_dir_all(node.path().join("payloads")).unwrap();
    for _ in 0..3 {
        run(copy.path(), node.path()).unwrap();
        fs::create_dir_all(node.path().join("payloads")).unwrap();
    }
    assert_eq!(stored(copy.path()), ["kept"]);
}

#[test]
fn an_unreadable_record_keeps_no_payload_out() {
    let copy = tempfile::tempdir().unwrap();
    let node = ledger("111");
    put_payload(node.path(), 1, "kept");
    run(copy.path(), node.path()).unwrap();
    fs::remove_file(node.path().join("payloads/1.sealed")).unwrap();
    fs::create_dir(node.path().join("deleted-payloads.txt")).unwrap();
    put_payload(node.path(), 2, "new");
    assert!(run(copy.path(), node.path()).unwrap_err().contains("deleted-payloads.txt"));
    assert_eq!(stored(copy.path()), ["kept", "new"]);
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
fn a_copy_of_only_the_ledger_removes_no_payload() {
    let copy = tempfile::tempdir().unwrap();
    let node = ledger("111");
    put_payload(node.path(), 1, "kept");
    run(copy.path(), node.path()).unwrap();
    remove_payload(node.path(), 1).unwrap();
    let args = BackupArgs { ledger_only: true, ..BackupArgs::default() };
    back_up_once(&args, node.path(), &Folder::directory(copy.path())).unwrap();
    assert_eq!(stored(copy.path()), ["kept"]);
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
