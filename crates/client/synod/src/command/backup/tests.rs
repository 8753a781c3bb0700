mod buckets;
mod check;
mod deletion;
mod payloads;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::sync::LazyLock;

use synod_daemon::ledger_files::{ChunkFile, LedgerStore, files, first_record};
use synod_ledger::SealedBlock;
use synod_types::boundary::LogRecord;
use synod_types::chunk::{FileHeader, append_record, file_name};
use synod_types::{Decode, Digest, Encode, LogIndex, Seqno, View};
use tempfile::TempDir;

use super::copy::Chunk;
use super::*;
use crate::sandbox::made_for_test;

static GENESIS: LazyLock<LogRecord> =
    LazyLock::new(|| first_record(&made_for_test(1).path().join("node-1/ledger")).unwrap());

/// A ledger with one transaction for each digit, which is its view. `|` begins a file. Each block declares all but the two
/// before it committed.
fn ledger_of(network: u8, views: &str) -> TempDir {
    let (dir, mut index) = (tempfile::tempdir().unwrap(), 1);
    for file in views.split('|') {
        let header = FileHeader { network: Digest([network; 32]), first_index: LogIndex(index) };
        let mut bytes = header.to_bytes().to_vec();
        for view in file.bytes().map(|digit| View((digit - b'0').into())) {
            let mut block = SealedBlock::from_bytes(&GENESIS.payload).unwrap();
            block.header.committed = Seqno(index.saturating_sub(3));
            let (first_seqno, payload) = (Seqno(index), block.to_bytes().into());
            append_record(
                &LogRecord { index: LogIndex(index), view, first_seqno, payload, ..GENESIS.clone() },
                &mut bytes,
            );
            index += 1;
        }
        fs::write(dir.path().join(file_name(header.first_index)), bytes).unwrap();
    }
    dir
}

fn ledger(views: &str) -> TempDir {
    ledger_of(1, views)
}

/// The views of a ledger, which must have no gap.
fn views(dir: &Path) -> String {
    views_in(&files(dir).unwrap())
}

fn views_in(files: &[ChunkFile]) -> String {
    let records: Vec<_> = files.iter().flat_map(|file| Chunk::read(file).unwrap().records).collect();
    assert!(records.iter().map(|record| record.index.0).eq(1..=records.len() as u64));
    records.iter().map(|record| record.view.to_string()).collect()
}

fn content(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.map(|path| (path.clone(), fs::read(path).unwrap_or_default())).collect()
}

fn run(copy: &Path, node: &Path) -> Result<(), String> {
    let args = BackupArgs { dir: copy.into(), node: Some(node.into()), ..BackupArgs::default() };
    let report = back_up_once(&args, node, &Folder::directory(copy)).map_err(|failure| failure.to_string())?;
    // No network runs that could confirm the copy.
    report.shortfalls.faults.first().map_or(Ok(()), |fault| Err(fault.to_string()))
}

/// Backs the ledger in `node` up.
fn run_into(folder: &Folder, node: &Path) -> Result<Report, Failure> {
    let retention = Some(std::time::Duration::from_secs(1));
    back_up_once(&BackupArgs { retention, ..BackupArgs::default() }, node, folder)
}

/// What a full check finds in `folder`.
fn faults_in(folder: &Folder) -> FileFaults {
    let store = match folder.bucket() {
        Some(_) => LedgerStore::in_bucket(folder.clone()),
        None => LedgerStore::open(folder.place()),
    };
    let store = store.unwrap();
    let last_file = Chunk::read(store.chunks().unwrap().last().unwrap()).unwrap();
    FileFaults::find(&store, copy::last_transaction(&last_file).unwrap(), Extent::All).unwrap()
}

fn put_payload(ledger: &Path, id: u64, content: &str) {
    fs::create_dir_all(ledger.join("payloads")).unwrap();
    fs::write(ledger.join(format!("payloads/{id}.sealed")), content).unwrap();
}

#[test]
fn a_newer_source_extends_the_copy() {
    for (old, new) in [
        ("111", "111"),
        ("111", "11111|12"),
        ("111|", "111|22"),
        ("111111|1", "11|1111111|2|"),
        ("11|11|111", "111111111"),
        ("11111|1|1", "111112"),
        ("11111|1|1", "111|1|2222|2"),
    ] {
        let (copy, node) = (ledger(old), ledger(new));
        run(copy.path(), node.path()).unwrap();
        assert_eq!(views(copy.path()), new.replace('|', ""), "{old} to {new}");
    }
}

#[test]
fn a_last_block_with_other_signatures_is_replaced_once_the_source_continues() {
    let copy = ledger("11111");
    let path = copy.path().join(file_name(LogIndex(1)));
    let mut chunk = Chunk::parse(fs::read(&path).unwrap().into()).unwrap();
    let mut payload = chunk.records[4].payload.to_vec();
    *payload.last_mut().unwrap() ^= 1;
    chunk.records[4].payload = payload.into();
    let mut bytes = chunk.header.to_bytes().to_vec();
    chunk.records.iter().for_each(|record| append_record(record, &mut bytes));
    fs::write(&path, bytes).unwrap();

    assert!(run(copy.path(), ledger("11111").path()).unwrap_err().contains("not newer"));
    let node = ledger("111111");
    run(copy.path(), node.path()).unwrap();
    assert_eq!(fs::read(path).unwrap(), fs::read(node.path().join(file_name(LogIndex(1)))).unwrap());
}

#[test]
fn lost_files_are_copied_again() {
    for new in ["11|111|11|11111|1", "1111|111111111"] {
        for (lost, kept_bytes) in [(1, None), (3, None), (6, None), (3, Some(100))] {
            let (copy, node) = (ledger("11|111|11|11111"), ledger(new));
            let path = copy.path().join(file_name(LogIndex(lost)));
            match kept_bytes {
                Some(length) => File::options().write(true).open(path).unwrap().set_len(length).unwrap(),
                None => fs::remove_file(path).unwrap(),
            }
            run(copy.path(), node.path()).unwrap();
            assert_eq!(views(copy.path()), new.replace('|', ""), "without {lost}, from {new}");
        }
    }
}

#[test]
fn other_sources_change_nothing() {
    for (old, network, new, cause) in [
        ("11111|11", 1, "11", "newer than the node"),
        ("11111|11", 1, "11111|1", "lacks its last 1 record(s), up to transaction 1.7"),
        ("11111|11", 2, "11111|1111", "another network"),
        ("11111|11", 2, "1", "another network"),
        ("11111|11", 1, "111222222", "committed record 4 differs"),
        ("1111|1111|11", 1, "1222|2222|222", "another history"),
        ("11111|33", 1, "11111|222", "not newer"),
    ] {
        let (copy, node) = (ledger(old), ledger_of(network, new));
        let before = content(copy.path());
        let refused = run(copy.path(), node.path()).unwrap_err();
        assert!(refused.contains(cause), "{old} to {new}: {refused}");
        assert!(content(copy.path()) == before, "{old} to {new}");
    }
}

#[test]
fn a_damaged_source_leaves_the_copy() {
    let (copy, node) = (ledger("1111"), ledger("111111"));
    let path = node.path().join(file_name(LogIndex(1)));
    let mut bytes = fs::read(&path).unwrap();
    bytes[200] ^= 1;
    fs::write(path, bytes).unwrap();
    assert!(run(copy.path(), node.path()).unwrap_err().contains("damaged"));
    assert_eq!(views(copy.path()), "1111");
}

#[test]
fn a_fresh_volume_takes_the_first_copy() {
    let (copy, node) = (tempfile::tempdir().unwrap(), ledger("111|12"));
    fs::create_dir(copy.path().join("lost+found")).unwrap();
    fs::write(copy.path().join(".backup.draft"), "of an interrupted backup").unwrap();
    run(copy.path(), node.path()).unwrap();
    assert_eq!(views(copy.path()), "11112");
}

#[test]
fn a_node_that_has_run_is_never_the_target() {
    let net = made_for_test(2);
    run(&net.path().join("node-2/ledger"), &net.path().join("node-1")).unwrap();
    fs::write(net.path().join("node-2/ledger/vote"), "").unwrap();
    for target in ["node-2", "node-2/ledger"] {
        let refused = run(&net.path().join(target), &net.path().join("node-1")).unwrap_err();
        assert!(refused.contains("the directory of a node"), "{refused}");
    }
    let copy = net.path().join("copy");
    let _other_backup = Target::lock(&Folder::directory(&copy)).unwrap();
    assert!(run(&copy, &net.path().join("node-1")).unwrap_err().contains("another backup"));
}

#[test]
fn a_backup_follows_a_moved_ledger_and_refuses_the_old_one() {
    let (net, moved, copy) = (made_for_test(1), ledger("111|12"), tempfile::tempdir().unwrap());
    let node = NodeDir::new(net.path().join("node-1"));
    let config = synod_host::NodeConfig { directory: moved.path().into(), ..node.config().unwrap() };
    node.write_config(&config).unwrap();
    let refused = run(copy.path(), &node.join("ledger")).unwrap_err();
    assert!(refused.contains("an earlier ledger"), "{refused}");
    assert!(content(copy.path()).is_empty());
    run(copy.path(), &node).unwrap();
    assert_eq!(views(copy.path()), "11112");
    assert!(run(moved.path(), &node).unwrap_err().contains("its ledger"));
}

#[test]
fn only_a_complete_backup_is_recorded() {
    let net = made_for_test(1);
    let copy = tempfile::tempdir().unwrap();
    let folder = Folder::directory(copy.path());
    for ledger_only in [true, false] {
        let args = BackupArgs { ledger_only, ..BackupArgs::default() };
        let report = back_up_once(&args, &net.path().join("node-1"), &folder).unwrap();
        assert!(!report.is_complete());
        let failure = report.conclude(true).unwrap_err();
        assert_eq!(failure.report_without_keys(&[]), std::process::ExitCode::from(crate::failure::NOT_CONFIRMED));
    }
    assert_eq!(first_record(copy.path()).unwrap().index, LogIndex(1));
    assert!(!copy.path().join(LastComplete::FILE).exists());
}

#[test]
fn only_a_log_of_the_same_or_a_later_view_reaches_a_commit() {
    for (last, expected) in [("3.10", true), ("3.11", true), ("4.11", true), ("3.9", false), ("2.12", false)] {
        assert_eq!(reaches(last.parse().unwrap(), "3.10".parse().unwrap()), expected, "{last}");
    }
}

/// A sealed file with this `content`.
pub(super) fn with_trailer(content: &[u8]) -> Vec<u8> {
    let mut checksum = synod_types::trailer::Checksum::default();
    checksum.update(content);
    [content, &checksum.trailer()].concat()
}
