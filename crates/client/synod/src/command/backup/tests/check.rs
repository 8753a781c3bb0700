use super::*;

/// A node with two files of the ledger, a payload and a file with history, and its backup.
fn node_and_copy() -> (TempDir, TempDir) {
    let node = ledger("111|111");
    put_payload(node.path(), 2, "the content");
    let copy = tempfile::tempdir().unwrap();
    run(copy.path(), node.path()).unwrap();
    let history = SealedKind::History.file_name(1);
    fs::write(copy.path().join(&history), with_trailer(b"old entries")).unwrap();
    fs::write(copy.path().join(Generations::FILE), history).unwrap();
    (node, copy)
}

fn sentences(copy: &TempDir) -> String {
    faults_in(&Folder::directory(copy.path())).describe(Path::new("copy")).join("; ")
}

#[test]
fn each_missing_or_damaged_file_is_named() {
    let damages: [fn(&mut Vec<u8>); 3] = [|file| file[3] ^= 1, |file| file.truncate(5), Vec::clear];
    assert_eq!(sentences(&node_and_copy().1), "");
    for name in [SealedKind::History.file_name(1), SealedKind::Payloads.file_name(2), Contents::FILE.into()] {
        let (_, copy) = node_and_copy();
        let path = copy.path().join(&name);
        let intact = fs::read(&path).unwrap();
        for damage in damages {
            let mut file = intact.clone();
            damage(&mut file);
            fs::write(&path, file).unwrap();
            assert_eq!(sentences(&copy), format!("copy has damage in {name}"));
        }
        if name != Contents::FILE {
            fs::remove_file(path).unwrap();
            assert_eq!(sentences(&copy), format!("copy lacks {name}"));
        }
    }
}

#[test]
fn a_copy_without_its_last_file_has_lost_its_end() {
    let (_, copy) = node_and_copy();
    fs::remove_file(copy.path().join(file_name(LogIndex(4)))).unwrap();
    assert_eq!(sentences(&copy), "copy has lost the end of its ledger, which reached transaction 1.6");
}

#[test]
fn a_later_backup_fails_until_a_damaged_file_is_removed() {
    let (node, copy) = node_and_copy();
    let path = copy.path().join(SealedKind::Payloads.file_name(2));
    fs::write(&path, "the c0ntent").unwrap();
    assert!(run(copy.path(), node.path()).unwrap_err().contains("damage in payloads/2.sealed"));
    fs::remove_file(&path).unwrap();
    run(copy.path(), node.path()).unwrap();
    assert_eq!(fs::read(path).unwrap(), b"the content");
}

#[test]
fn a_later_backup_replaces_a_damaged_payload_only_with_the_listed_file() {
    let (node, copy) = node_and_copy();
    let path = copy.path().join(SealedKind::Payloads.file_name(2));
    fs::write(&path, "the c0ntent").unwrap();
    put_payload(node.path(), 2, "the cont3nt");
    for _ in 0..2 {
        assert!(run(copy.path(), node.path()).unwrap_err().contains("damage in payloads/2.sealed"));
    }
    put_payload(node.path(), 2, "the content");
    run(copy.path(), node.path()).unwrap();
    assert_eq!(fs::read(path).unwrap(), b"the content");
}

#[test]
fn a_backup_without_a_list_passes_and_gets_one() {
    let (node, copy) = node_and_copy();
    fs::remove_file(copy.path().join(Contents::FILE)).unwrap();
    assert_eq!(sentences(&copy), "");
    run(copy.path(), node.path()).unwrap();
    fs::remove_dir_all(copy.path().join("payloads")).unwrap();
    assert_eq!(sentences(&copy), "copy lacks payloads/2.sealed");
}

#[test]
fn a_backup_finds_damage_in_any_older_file_of_the_ledger() {
    let node = ledger("11|11|11|11|11|11|11111");
    for first_index in [1, 3, 5, 7] {
        let copy = tempfile::tempdir().unwrap();
        run(copy.path(), node.path()).unwrap();
        let name = file_name(LogIndex(first_index));
        let mut bytes = fs::read(copy.path().join(&name)).unwrap();
        bytes[200] ^= 1;
        fs::write(copy.path().join(&name), bytes).unwrap();
        for _ in 0..2 {
            assert!(run(copy.path(), node.path()).unwrap_err().contains(&name));
        }
    }
}
