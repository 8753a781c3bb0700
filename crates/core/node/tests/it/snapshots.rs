//! Nodes that start from a snapshot.

use std::error::Error;

use bytes::Bytes;
use synod_crypto::NodeKey;
use synod_governance::{Action, BeginEpoch, RotateServiceIdentity, SetProposalExpiry};
use synod_kv::Entry;
use synod_node::{CosignersUnreadable, MapsSink, SnapshotRefused, StartError};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{ActorId, Digest, NodeId, Seqno};

use crate::harness::snapshots::read;
use crate::harness::{Cluster, put};
use crate::organisation::decide;

/// A cluster whose nodes take a snapshot after each block.
fn cluster() -> (Cluster, NodeId) {
    let mut cluster = Cluster::new(3);
    cluster.snapshot_interval = Some(1);
    cluster.restart_all();
    let leader = cluster.run_until_leader();
    (cluster, leader)
}

#[test]
fn nodes_continue_from_snapshots() {
    let (mut cluster, leader) = cluster();
    let first = cluster.write(leader, 1, put(7, "before")).unwrap();
    decide(&mut cluster, leader, (2, 3), vec![Action::RotateServiceIdentity(RotateServiceIdentity {})]).unwrap();
    decide(&mut cluster, leader, (4, 5), vec![Action::SetProposalExpiry(SetProposalExpiry { seconds: Some(60) })])
        .unwrap();
    cluster.write(leader, 6, put(8, "after")).unwrap();
    cluster.run_idle();
    let before = cluster.nodes().map(|node| (cluster.tables(node).digest(), cluster.used(node))).collect::<Vec<_>>();
    let rotated = cluster.rotated.clone();

    cluster.restart_all();
    let leader = cluster.run_until_leader();
    cluster.run_idle();
    let after = cluster.nodes().map(|node| (cluster.tables(node).digest(), cluster.used(node))).collect::<Vec<_>>();
    assert_eq!(after, before);
    assert_eq!(cluster.rotated, rotated);
    for node in cluster.nodes().collect::<Vec<_>>() {
        assert_eq!((cluster.read(node, 7), cluster.read(node, 8)), (Some("before".into()), Some("after".into())));
        assert_eq!(cluster.governed[&node].len(), 1, "earlier decisions were not executed again");
    }
    assert_eq!(cluster.write(leader, 1, put(7, "before")), Ok(first), "retries get the first response");
    cluster.write(leader, 7, put(7, "later")).unwrap();
}

#[test]
fn a_node_with_another_state_reports_it() {
    let (mut cluster, leader) = cluster();
    let follower = cluster.nodes().find(|node| *node != leader);
    cluster.faulty = follower;
    for id in 1..6 {
        cluster.write(leader, id, put(7, "hello")).unwrap();
        cluster.run_idle();
    }
    assert_eq!(cluster.faulty, None);
}

#[test]
fn copies_need_a_confirmation_in_the_ledger() {
    let (mut cluster, leader) = cluster();
    cluster.write(leader, 1, put(7, "hello")).unwrap();
    cluster.run_idle();
    let other = cluster.nodes().find(|node| *node != leader).unwrap();
    let change = |part: &mut Vec<u8>, to: &[u8]| {
        if let Some(at) = part.windows(5).position(|found| found == b"hello") {
            part[at..at + 5].copy_from_slice(to);
        }
    };
    let copies = [&b"hello"[..], b"jello"].map(|to| cluster.copy_snapshot(leader, other, |part| change(part, to)));
    // The leader announces the digest with its next block, and the one after it shows that this is committed.
    for id in [2, 3] {
        cluster.write(leader, id, put(8, "later")).unwrap();
        cluster.run_idle();
    }
    cluster.stop(other);
    let [copy, forged] = copies;
    let log = cluster.log(other).to_vec();
    let older = log[..log.len() - 2].to_vec();
    let unconfirmed = |started| matches!(started, Err(StartError::CopyUnconfirmed { .. }));
    cluster.faulty = Some(other);
    assert!(unconfirmed(cluster.start_from_copy(other, forged, log.clone())));
    cluster.faulty = None;
    cluster.start_from_copy(other, copy.clone(), log).unwrap();
    cluster.write(leader, 4, put(8, "latest")).unwrap();
    cluster.run_until(|cluster| (cluster.read(other, 8)? == "latest").then_some(()));
    assert_eq!(cluster.read(other, 7), Some("hello".into()));
    cluster.stop(other);
    assert!(unconfirmed(cluster.start_from_copy(other, copy, older)), "this ledger has no digest yet");
}

/// A node restores a copy before the ledger confirms it, so the sender chooses what the tables contain.
#[test]
fn copies_with_an_invalid_voter_key_are_refused() {
    let (mut cluster, leader) = cluster();
    cluster.write(leader, 1, put(7, "hello")).unwrap();
    cluster.run_idle();
    let other = cluster.nodes().find(|node| *node != leader).unwrap();
    let honest = cluster.copy_snapshot(leader, other, |_| ());
    cluster.restore(other, &honest).unwrap();

    let key = NodeKey::from_seed(&[2; 32]).verifying_key().to_spki_der();
    let find = |bytes: &[u8], wanted: &[u8]| bytes.windows(wanted.len()).position(|found| found == wanted);
    let forged = cluster.copy_snapshot(leader, other, |part| {
        let Some(node_list) = find(part, b"gov.nodes") else { return };
        let offset = find(&part[node_list..], &key).expect("the harness gives node 2 this key");
        part[node_list + offset] ^= 1;
    });
    let refused = cluster.restore(other, &forged).unwrap_err();
    assert!(matches!(refused, SnapshotRefused::Voters(CosignersUnreadable::Key { node: NodeId(2) })), "{refused:?}");
}

#[test]
fn copies_whose_epochs_do_not_match_their_keys_are_refused() {
    let (mut cluster, leader) = cluster();
    decide(&mut cluster, leader, (1, 2), vec![Action::BeginEpoch(BeginEpoch {})]).unwrap();
    cluster.write(leader, 3, put(7, "hello")).unwrap();
    cluster.run_idle();
    let other = cluster.nodes().find(|node| *node != leader).unwrap();
    let honest = cluster.copy_snapshot(leader, other, |_| ());
    cluster.restore(other, &honest).unwrap();

    let checks = Vec::from_iter(cluster.ledger_keys(leader).session.iter().map(|keys| keys.check_value().0));
    let [first, second] = checks[..] else { panic!("two epochs") };
    // The second epoch claims the keys of the first.
    let forged = cluster.copy_snapshot(leader, other, |part| {
        if let Some(offset) = part.windows(second.len()).position(|found| found == second) {
            part[offset..][..first.len()].copy_from_slice(&first);
        }
    });
    let refused = cluster.restore(other, &forged).unwrap_err();
    assert!(matches!(refused, SnapshotRefused::Damaged { .. }), "{refused:?}");
}

/// The enclave removes a copy whose reading panics, and must keep the node's own snapshots.
#[test]
fn a_copy_is_reported_although_its_reading_fails() {
    struct Unusable;

    impl MapsSink for Unusable {
        fn insert(&mut self, _: Entry<'_>) {}

        fn finish(&mut self, _: Seqno, _: &[ActorId], _: &[u8]) -> Result<Digest, Box<dyn Error + Send + Sync>> {
            Err("the files are not usable".into())
        }
    }

    let (mut cluster, leader) = cluster();
    cluster.write(leader, 3, put(7, "hello")).unwrap();
    cluster.run_idle();
    let other = cluster.nodes().find(|node| *node != leader).unwrap();
    for (parts, is_copy) in [(cluster.snapshot(other), false), (cluster.copy_snapshot(leader, other, |_| ()), true)] {
        let mut is_reported = false;
        let restored = cluster.begin_start(other).restore_into(read(&parts), &mut Unusable, || is_reported = true);
        assert!(matches!(restored, Err(SnapshotRefused::History(_))), "{restored:?}");
        assert_eq!(is_reported, is_copy);
    }
}

#[test]
fn copies_without_a_table_that_the_replay_needs_are_refused() {
    let (mut cluster, leader) = cluster();
    cluster.write(leader, 1, put(7, "hello")).unwrap();
    cluster.run_idle();
    let other = cluster.nodes().find(|node| *node != leader).unwrap();
    for table in [&b"gov.adapters"[..], b"gov.network"] {
        // The last letter of its name changes.
        let forged = cluster.copy_snapshot(leader, other, |part| {
            if let Some(offset) = part.windows(table.len()).position(|found| found == table) {
                part[offset + table.len() - 1] += 1;
            }
        });
        let refused = cluster.restore(other, &forged).unwrap_err();
        assert!(matches!(refused, SnapshotRefused::Damaged { .. }), "{refused:?}");
    }
}

#[test]
fn damaged_snapshots_are_refused() {
    let (mut cluster, leader) = cluster();
    let answer = cluster.write(leader, 1, put(7, "hello")).unwrap();
    cluster.run_idle();
    let parts = cluster.snapshot(leader);
    assert_eq!(cluster.restore(leader, &parts).unwrap(), answer.txid);

    let refused = |parts: &[Bytes]| {
        let refused = cluster.restore(leader, parts).unwrap_err();
        assert!(
            matches!(
                refused,
                SnapshotRefused::Damaged { .. } | SnapshotRefused::OtherKey | SnapshotRefused::Malformed(_)
            ),
            "{refused}"
        );
    };
    for at in 0..parts.len() {
        for byte in [0, parts[at].len() / 2, parts[at].len() - 1] {
            let mut changed = parts[at].to_vec();
            changed[byte] ^= 1;
            refused(&[&parts[..at], &[changed.into()], &parts[at + 1..]].concat());
        }
        refused(&[&parts[..at], &parts[at + 1..]].concat());
        refused(&parts[..at]);
    }
    refused(&[&parts[..], &parts[parts.len() - 1..]].concat());
    let other = {
        cluster.write(leader, 2, put(7, "hello")).unwrap();
        cluster.run_idle();
        cluster.snapshot(leader)
    };
    let mixed = [&parts[..parts.len() - 1], &other[other.len() - 1..]].concat();
    assert!(matches!(cluster.restore(leader, &mixed), Err(SnapshotRefused::Damaged { .. })));
}

/// A host could otherwise name other nodes, which would then get shares of the network's keys.
#[test]
fn nodes_read_only_their_own_public_state() {
    let (mut cluster, leader) = cluster();
    cluster.write(leader, 1, put(7, "hello")).unwrap();
    cluster.run_idle();
    let header = &cluster.snapshot(leader)[0];
    let state = cluster.public_state(leader, leader, header).unwrap();
    assert_eq!(state.index.0 as usize, cluster.entries(leader));
    assert_eq!(state.signers.keys().nodes.len(), 3);
    let other = cluster.nodes().find(|node| *node != leader).unwrap();
    assert_eq!(cluster.public_state(leader, other, header), None, "another node has sealed it");
    for at in 0..header.len() {
        let mut changed = header.to_vec();
        changed[at] ^= 1;
        assert_eq!(cluster.public_state(leader, leader, &changed), None, "byte {at}");
    }
}

#[test]
fn logs_without_the_last_entry_of_the_snapshot_are_refused() {
    let (mut cluster, leader) = cluster();
    cluster.write(leader, 1, put(7, "hello")).unwrap();
    cluster.run_idle();
    cluster.stop(leader);
    let mut log = cluster.log(leader).to_vec();
    let last = log.pop().unwrap();
    // Another block, and an entry of the engine that follows a missing one.
    let other = LogRecord { payload: log.last().unwrap().payload.clone(), ..last.clone() };
    let next = LogRecord { index: last.index.next(), kind: EntryKind::Engine, count: 0, payload: Bytes::new(), ..last };
    cluster.set_log(leader, log.clone());
    assert!(matches!(cluster.try_start(leader), Err(StartError::LogRolledBack { .. })));
    cluster.set_log(leader, [&log[..], &[other]].concat());
    assert!(matches!(cluster.try_start(leader), Err(StartError::SnapshotDiffers { .. })));
    cluster.set_log(leader, [&log[..], &[next]].concat());
    assert!(cluster.try_start(leader).is_err());
}
