//! Epochs begin, and every listed node follows with the new keys.

use std::time::Duration;

use synod_crypto::SessionKeys;
use synod_governance::entries::Epochs;
use synod_governance::{Action, BeginEpoch, SetEpochs};
use synod_ledger::{BlockKind, EpochPublic, SealedBlock};
use synod_node::{Query, QueryAnswer, Refusal};
use synod_types::{ActorId, Decode, Digest, Encode, Epoch, NodeId, Time};

use crate::harness::{Cluster, put};
use crate::membership::{decided, new_node, others, removal, run_until_removed, run_until_voter};
use crate::organisation::{founder_of, propose};

/// The epochs in a node's log, from the second on: the time of the first block, and the check value of the keys.
fn begun(cluster: &Cluster, node: NodeId) -> Vec<(Time, Digest)> {
    let blocks = cluster.log(node).iter().filter_map(|record| SealedBlock::from_bytes(&record.payload).ok());
    let starts = blocks.filter(|block| block.header.kind == BlockKind::EpochStart);
    starts.map(|block| (block.header.time, EpochPublic::from_bytes(&block.public).unwrap().check)).collect()
}

fn epochs(cluster: &Cluster, node: NodeId) -> Vec<Digest> {
    begun(cluster, node).into_iter().map(|(_, check)| check).collect()
}

/// Lets epochs last a second, or as long as usual.
fn shorten_epochs(cluster: &mut Cluster, leader: NodeId, number: u8, is_short: bool) {
    let value = is_short.then(|| Epochs { length_seconds: 1, ..Epochs::default() });
    decided(cluster, leader, number, vec![Action::SetEpochs(SetEpochs { value })]);
}

fn begin_epoch(cluster: &mut Cluster, leader: NodeId, number: u8) {
    decided(cluster, leader, number, vec![Action::BeginEpoch(BeginEpoch {})]);
}

#[test]
fn the_ledger_stays_readable_across_epochs_and_restarts() {
    let mut cluster = Cluster::new(3);
    let mut written = Vec::new();
    for number in 0..3 {
        let leader = cluster.run_until_leader();
        written.push(cluster.write(leader, number, put(u64::from(number), "kept")).unwrap());
        begin_epoch(&mut cluster, leader, number);
        cluster.run_idle();
        assert_eq!(epochs(&cluster, leader).len(), usize::from(number) + 1);
        cluster.restart_all();
    }
    let leader = cluster.run_until_leader();
    for (number, before) in (0..).zip(&written) {
        assert_eq!(&cluster.write(leader, number, put(u64::from(number), "kept")).unwrap(), before, "it is known");
        for node in cluster.nodes() {
            let found = cluster.query(node, Query::Receipt(before.txid, ActorId::default()));
            let Ok(QueryAnswer::Receipt(receipt, _)) = found else { panic!("{found:?}") };
            cluster.verify_receipt(&receipt, before.txid);
        }
    }
    let keys = cluster.ledger_keys(leader).session;
    assert_eq!(keys[1..].iter().map(SessionKeys::check_value).collect::<Vec<_>>(), epochs(&cluster, leader));
    assert_eq!(keys.iter().map(|keys| keys.epoch).collect::<Vec<_>>(), [1, 2, 3, 4].map(Epoch));
}

#[test]
fn session_keys_are_replaced_when_they_are_old() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    shorten_epochs(&mut cluster, leader, 0, true);
    for number in 0..4 {
        // An epoch without transactions does not end by its age.
        cluster.write(leader, number, put(1, "something")).unwrap();
        let count = usize::from(number) + 1;
        cluster.run_until(|cluster| (epochs(cluster, leader).len() == count).then_some(()));
    }
    shorten_epochs(&mut cluster, leader, 1, false);
    cluster.run_idle();
    let found = begun(&cluster, leader);
    assert!(cluster.nodes().all(|node| begun(&cluster, node) == found));
    assert!(found.windows(2).all(|two| two[1].0.since(two[0].0) >= Duration::from_secs(1)), "{found:?}");
}

/// The leader fails while the others ask it for the keys of an epoch.
#[test]
fn successors_replace_uncommitted_epochs() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let (rest, view) = (others(&cluster, &[leader]), cluster.status(leader).view);
    propose(&mut cluster, leader, 50, vec![Action::BeginEpoch(BeginEpoch {})]);
    let ballot = founder_of(&cluster).accept_last(&cluster, leader);
    cluster.submit_governance(leader, 1_000, 51, ballot);
    let lost = cluster.run_until(|cluster| epochs(cluster, leader).pop());
    cluster.stop(leader);
    let next = cluster.run_until_one_leads(&rest, view);
    let found = cluster.run_until(|cluster| epochs(cluster, next).pop());
    assert_ne!(found, lost);

    cluster.start(leader);
    cluster.write(next, 1, put(1, "after")).unwrap();
    cluster.run_idle();
    for node in cluster.nodes() {
        assert_eq!(epochs(&cluster, node), [found], "node {node}");
        assert_eq!(cluster.read(node, 1), Some("after".into()));
    }
}

#[test]
fn removed_nodes_get_no_later_session_keys() {
    let mut cluster = Cluster::new(4);
    let leader = cluster.run_until_leader();
    let [gone, stays, ..] = others(&cluster, &[leader])[..] else { panic!("four nodes") };
    decided(&mut cluster, leader, 0, vec![removal(gone)]);
    run_until_removed(&mut cluster, gone);
    cluster.write(leader, 1, put(1, "after the removal")).unwrap();
    cluster.run_idle();
    let [check] = epochs(&cluster, leader)[..] else { panic!("one epoch begins") };
    assert_eq!(epochs(&cluster, gone), []);

    // Both ask again. The format is that of `PeerMessage::RequestKeys`.
    let request = [&[7][..], &check.to_bytes()].concat();
    for (node, is_listed) in [(gone, false), (stays, true)] {
        cluster.keys_sent_to.clear();
        cluster.deliver_message(leader, node, request.clone());
        cluster.run_idle();
        assert_eq!(cluster.keys_sent_to.contains(&node), is_listed, "node {node}");
    }
}

/// It asks for the keys of each epoch.
#[test]
fn new_nodes_read_all_earlier_epochs() {
    let mut cluster = Cluster::new(1);
    let leader = cluster.run_until_leader();
    for number in 0..3 {
        cluster.write(leader, number, put(u64::from(number), "before")).unwrap();
        begin_epoch(&mut cluster, leader, number);
    }
    let add = new_node(&mut cluster, 2);
    cluster.start(NodeId(2));
    decided(&mut cluster, leader, 3, vec![add]);
    run_until_voter(&mut cluster, NodeId(2));
    cluster.run_idle();
    assert_eq!(cluster.read(NodeId(2), 0), Some("before".into()));
    assert_eq!(epochs(&cluster, NodeId(2)), epochs(&cluster, leader));
    assert_eq!(epochs(&cluster, leader).len(), 4);
}

/// A leader, and a follower that has missed twelve epochs and has just stored the beginning of the third.
fn catching_up() -> (Cluster, NodeId, NodeId) {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let lagging = others(&cluster, &[leader])[0];
    cluster.run_idle();
    cluster.partition(&[lagging], &others(&cluster, &[lagging]));
    for number in 0..12 {
        begin_epoch(&mut cluster, leader, number);
    }
    cluster.run_idle();
    cluster.reconnect();
    cluster.run_until(|cluster| (epochs(cluster, lagging).len() == 3).then_some(()));
    (cluster, leader, lagging)
}

/// Each epoch would otherwise take a heartbeat, after which the leader sends the later blocks again.
#[test]
fn a_lagging_node_passes_many_epochs_with_one_append() {
    let (mut cluster, leader, lagging) = catching_up();
    cluster.run_for(Duration::from_millis(50));
    assert_eq!(epochs(&cluster, lagging), epochs(&cluster, leader));
}

#[test]
fn a_lagging_node_waits_a_second_for_keys_before_it_asks_for_the_blocks_again() {
    let (mut cluster, leader, lagging) = catching_up();
    // This loses the request for the next keys.
    cluster.partition(&[lagging], &[leader]);
    cluster.heal();
    cluster.run_for(Duration::from_millis(900));
    assert_eq!(epochs(&cluster, lagging).len(), 3);
    cluster.run_for(Duration::from_secs(1));
    assert_eq!(epochs(&cluster, lagging), epochs(&cluster, leader));
}

/// Two of five nodes may be missing, each of another organisation. Without a third, the network waits, and continues by itself.
#[test]
fn epochs_need_a_majority() {
    let mut cluster = Cluster::new(5);
    let leader = cluster.run_until_leader();
    let rest = others(&cluster, &[leader]);
    let first = cluster.write(leader, 1, put(1, "in the first epoch")).unwrap().txid;
    cluster.partition(&[leader, rest[0], rest[1]], &rest[2..]);
    begin_epoch(&mut cluster, leader, 0);
    let answer = cluster.write(leader, 2, put(2, "in the second")).unwrap();
    assert_eq!(epochs(&cluster, leader).len(), 1);
    let receipt = cluster.query(leader, Query::Receipt(first, ActorId::default()));
    assert!(matches!(receipt, Ok(QueryAnswer::Receipt(..))), "earlier epochs stay readable: {receipt:?}");

    propose(&mut cluster, leader, 60, vec![Action::BeginEpoch(BeginEpoch {})]);
    let founder = founder_of(&cluster);
    let ballot = founder.accept_last(&cluster, leader);
    cluster.partition(&[leader], &rest[..2]);
    let refused = cluster.govern(leader, founder.id(), 61, ballot.clone()).unwrap_err();
    assert_eq!(refused, Refusal::NoLeader);
    cluster.reconnect();
    cluster.run_idle();
    let leader = cluster.run_until_leader();
    cluster.govern(leader, founder.id(), 61, ballot).unwrap();
    cluster.run_idle();
    assert_eq!(epochs(&cluster, leader).len(), 2);
    assert_eq!(cluster.write(leader, 2, put(2, "in the second")).unwrap(), answer);
}
