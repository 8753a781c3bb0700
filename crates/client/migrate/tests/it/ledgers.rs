//! Which ledger is migrated, and which are refused.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use synod_crypto::{Certificate, NodeKey, ServiceKey};
use synod_ledger::{BlockRefused, ServiceHistory};
use synod_migrate::{Flaw, MigrateError};
use synod_types::boundary::LogRecord;
use synod_types::chunk::file_name;
use synod_types::{AdapterId, LogIndex};

use crate::format1::{Writer, writes};
use crate::{Migrated, read};

fn file(network: &Path, slot: u64, first_index: u64) -> PathBuf {
    network.join(format!("node-{slot}/ledger")).join(file_name(LogIndex(first_index)))
}

fn change(file: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(file).unwrap();
    change(&mut bytes);
    fs::write(file, bytes).unwrap();
}

/// Makes these records the only ledger in `network`, and returns its flaw.
fn flaw(old: &Writer, network: &Path, records: &[LogRecord]) -> Flaw {
    for other in ["node-2", "node-3"].map(|node| network.join(node)).iter().filter(|dir| dir.exists()) {
        fs::remove_dir_all(other).unwrap();
    }
    old.save_node(network, 1, records);
    match read(network).err() {
        Some(MigrateError::Invalid { flaw, .. }) => flaw,
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_longest_ledger_counts() {
    let mut old = Writer::sample();
    old.messages(&[(9, "tail")]);
    let dir = old.save();
    old.save_node(dir.path(), 1, &old.records[..4]);
    let new = Migrated::of(dir.path()).unwrap();
    assert_eq!(new.message(9).as_deref(), Some("tail"));
    new.check_warnings(&[]);

    old.save_node(dir.path(), 2, &old.records[..8]);
    let new = Migrated::of(dir.path()).unwrap();
    assert_eq!(new.message(9).as_deref(), Some("tail"));
    new.check_warnings(&["only 1 of 3 nodes have transaction 3.6"]);
}

#[test]
fn a_later_view_replaces_an_uncommitted_tail() {
    let mut old = Writer::sample();
    let mut deposed = old.clone();
    deposed.messages(&[(8, "lost"), (9, "lost")]);
    old.elect();
    old.messages(&[(9, "kept")]);
    let dir = old.save();
    deposed.save_node(dir.path(), 1, &deposed.records);
    let new = Migrated::of(dir.path()).unwrap();
    assert_eq!((new.message(8), new.message(9)), (None, Some("kept".to_owned())));

    // This block calls the lost one committed.
    deposed.messages(&[(7, "fork")]);
    deposed.save_node(dir.path(), 1, &deposed.records);
    assert!(matches!(read(dir.path()), Err(MigrateError::Diverged { .. })));
}

#[test]
fn a_torn_write_ends_the_ledger() {
    let dir = Writer::sample().save();
    (1..=3).for_each(|slot| change(&file(dir.path(), slot, 7), |bytes| bytes.truncate(bytes.len() - 9)));
    assert_eq!(read(dir.path()).unwrap().last().to_string(), "2.4");
}

#[test]
fn damage_is_tolerated_only_on_a_minority() {
    let dir = Writer::sample().save();
    change(&file(dir.path(), 1, 4), |bytes| bytes[200] ^= 1);
    Migrated::of(dir.path()).unwrap().check_warnings(&["payload changed"]);
    change(&file(dir.path(), 3, 1), |bytes| bytes.truncate(500));
    let error = read(dir.path()).err().unwrap();
    assert!(matches!(&error, MigrateError::Invalid { file: named, .. } if *named == file(dir.path(), 1, 4)), "{error}");
}

#[test]
fn missing_nodes_are_reported() {
    let dir = Writer::sample().save();
    ["node-1", "node-3"].iter().for_each(|node| fs::remove_dir_all(dir.path().join(node)).unwrap());
    Migrated::of(dir.path()).unwrap().check_warnings(&["only 1 of 3 nodes have a ledger here"]);
    fs::remove_dir_all(dir.path().join("node-2")).unwrap();
    assert!(matches!(read(dir.path()), Err(MigrateError::NoLedger { .. })));
}

/// The records get new checksums, so only the chain and the signatures can show the change.
#[test]
fn changed_and_truncated_blocks_are_refused() {
    let old = Writer::sample();
    let dir = old.save();
    let payload = old.records[3].payload.to_vec();
    for place in (0..payload.len()).step_by(7) {
        let mut changed = payload.clone();
        changed[place] ^= 1;
        for forged in [changed, payload[..place].to_vec()] {
            let mut records = old.records[..4].to_vec();
            records[3].payload = forged.into();
            flaw(&old, dir.path(), &records);
        }
    }
}

#[test]
fn a_missing_file_is_refused() {
    let old = Writer::sample();
    let records = [&old.records[..3], &old.records[6..]].concat();
    assert!(matches!(flaw(&old, old.save().path(), &records), Flaw::Block(BlockRefused::IndexOutOfOrder { .. })));
}

#[test]
fn blocks_under_other_keys_are_refused() {
    let (mut by_node, mut by_service) = (Writer::sample(), Writer::sample());
    (by_node.leader, by_service.service) = (NodeKey::generate(), ServiceKey::generate());
    let [by_node, by_service] = [by_node, by_service].map(|mut old| {
        old.messages(&[(9, "forged")]);
        flaw(&old, old.save().path(), &old.records)
    });
    assert!(matches!(by_node, Flaw::Block(BlockRefused::NodeSignatureInvalid { .. })));
    assert!(matches!(by_service, Flaw::Block(BlockRefused::ServiceSignatureInvalid)));
}

#[test]
fn files_of_another_network_are_refused() {
    let (dir, other) = (Writer::sample().save(), Writer::sample().save());
    let replace = |name: &str| fs::copy(other.path().join(name), dir.path().join(name)).unwrap();
    replace("service.crt");
    assert!(matches!(read(dir.path()), Err(MigrateError::OtherService { .. })));
    for slot in 1..=3 {
        replace(&format!("node-{slot}/session.key"));
    }
    assert!(matches!(read(dir.path()), Err(MigrateError::Invalid { flaw: Flaw::NoKeys, .. })));
}

#[test]
fn a_running_network_is_refused() {
    let dir = Writer::sample().save();
    let lock = File::open(dir.path().join("lock")).unwrap();
    lock.try_lock().unwrap();
    assert!(matches!(read(dir.path()), Err(MigrateError::InUse { .. })));
}

#[test]
fn unknown_writes_are_not_dropped() {
    for map in ["auction.bids", "evm.main.unknown", "evm.other.code", "evm.main.blocks", "log.messages"] {
        let mut old = Writer::sample();
        old.execute(AdapterId(1), &[writes(&[(map, b"key", b"value")])]);
        let error = Migrated::of(old.save().path()).err().unwrap();
        assert!(matches!(&error, MigrateError::UnknownEntry { map: named } if named == map), "{error}");
    }
}

#[test]
fn replaced_keys_are_followed_and_listed_for_receipts() {
    let mut old = Writer::sample();
    for key in [8, 9] {
        old.replace_keys(NodeKey::generate());
        old.messages(&[(key, "under new keys")]);
    }
    let dir = old.save();
    let network = read(dir.path()).unwrap();
    let in_force = Certificate::from_pem(network.service()).unwrap().verifying_key().unwrap();
    assert_eq!(&in_force, old.service.verifying_key());
    let history = ServiceHistory::from_pem(network.service(), &in_force).unwrap().unwrap();
    let decided: Vec<_> = history.terms().filter_map(|(term, _)| term.after).map(|txid| txid.to_string()).collect();
    assert_eq!(decided, ["3.6", "3.8"]);
    assert_eq!(Migrated::of(dir.path()).unwrap().message(9).as_deref(), Some("under new keys"));
}
