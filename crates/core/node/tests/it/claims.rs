//! A new node has only the genesis block, and a peer claims that it was removed or rolled back.

use std::time::Duration;

use synod_consensus::Promise;
use synod_governance::protocol::PROTOCOL_7;
use synod_governance::{Action, SetCosigning};
use synod_node::{PeerMessage, Role, StopReason};
use synod_types::{Encode, LogIndex, NodeId, View};

use crate::harness::Cluster;
use crate::membership::{check, decided, new_node, others, removal, run_until_voter};
use crate::unlisted_peers::remembered_with;

const NEW: NodeId = NodeId(5);

/// Longer than a node holds a claim.
const LONG: Duration = Duration::from_secs(15);

/// Four founders without co-signatures. They may switch them on, and then admit [`NEW`], which does not run yet.
fn with_admission(is_switched: bool) -> (Cluster, NodeId) {
    let mut cluster = Cluster::with_constitution(4, |constitution| constitution.protocol = Some(PROTOCOL_7));
    let leader = cluster.run_until_leader();
    cluster.run_idle();
    if is_switched {
        decided(&mut cluster, leader, 0, vec![Action::SetCosigning(SetCosigning { value: Some(true) })]);
        cluster.run_idle();
    }
    let (adding, leader) = (new_node(&mut cluster, NEW.0), cluster.run_until_leader());
    decided(&mut cluster, leader, 1, vec![adding]);
    cluster.run_idle();
    (cluster, leader)
}

fn founders() -> Vec<NodeId> {
    (1..=4).map(NodeId).collect()
}

fn claims() -> [Vec<u8>; 2] {
    [remembered_with(Promise::seen_in(View(1_000)), LogIndex(0), &[]), PeerMessage::Removed.to_bytes()]
}

#[test]
fn a_liar_cannot_stop_a_new_node_after_a_switch_to_cosignatures() {
    for claim in claims() {
        let (mut cluster, leader) = with_admission(true);
        let liar = others(&cluster, &[leader, NEW])[0];
        cluster.partition(&[NEW], &founders());
        cluster.start(NEW);
        cluster.deliver_message(NEW, liar, claim.clone());
        cluster.run_for(Duration::from_secs(5));

        // Without the ledger, only the answers of its peers can tell the node that they may lie.
        cluster.hides_consensus_from = Some(NEW);
        cluster.reconnect();
        for _ in 0..2 {
            cluster.run_for(LONG);
            assert_eq!((cluster.stop_reason(NEW), cluster.entries(NEW)), (None, 1));
            assert_eq!(cluster.status(NEW).role, Role::Joining);
            cluster.deliver_message(NEW, liar, claim.clone());
        }

        cluster.hides_consensus_from = None;
        run_until_voter(&mut cluster, NEW);
        check(&mut cluster, &[1, 2, 3, 4, 5], 1);
    }
}

/// The other peers confirm the disk, and would be a quorum.
#[test]
fn without_cosignatures_one_witness_keeps_a_new_node_out_and_then_stops_it() {
    let (mut cluster, leader) = with_admission(false);
    let [rolled_back, _] = claims();
    cluster.partition(&[NEW], &founders());
    cluster.start(NEW);
    cluster.deliver_message(NEW, leader, rolled_back);
    cluster.reconnect();
    cluster.run_for(Duration::from_secs(5));
    assert_eq!(cluster.status(NEW).role, Role::Resuming);
    cluster.run_until_down(NEW);
    let reason = cluster.stop_reason(NEW);
    assert!(matches!(reason, Some(StopReason::VoteRolledBack { witness, .. }) if witness == leader), "{reason:?}");
}

/// The node has started on the answers of the other peers. It has no ledger yet, because it has heard of no leader.
#[test]
fn a_new_node_takes_no_entries_after_the_claim_of_a_late_witness() {
    let (mut cluster, leader) = with_admission(false);
    let [rolled_back, _] = claims();
    let witness = others(&cluster, &[leader, NEW])[0];
    cluster.partition(&[NEW], &[witness]);
    cluster.hides_consensus_from = Some(NEW);
    cluster.start(NEW);
    cluster.run_for(Duration::from_secs(2));
    assert_eq!((cluster.status(NEW).role, cluster.entries(NEW)), (Role::Joining, 1));

    cluster.deliver_message(NEW, witness, rolled_back);
    cluster.hides_consensus_from = None;
    cluster.reconnect();
    cluster.run_until_down(NEW);
    assert_eq!(cluster.entries(NEW), 1);
    assert!(matches!(cluster.stop_reason(NEW), Some(StopReason::VoteRolledBack { .. })));
}

/// The answer of a peer that lags puts the first claim in doubt, but not the later ones.
#[test]
fn a_new_node_asks_again_for_each_claim_of_its_removal() {
    let (mut cluster, leader) = with_admission(true);
    let lagging = others(&cluster, &[leader, NEW])[0];
    cluster.partition(&[NEW], &founders());
    cluster.start(NEW);
    cluster.deliver_message(NEW, leader, PeerMessage::Removed.to_bytes());
    cluster.deliver_message(NEW, lagging, PeerMessage::Cosigned.to_bytes());
    cluster.run_for(LONG);
    assert_eq!(cluster.status(NEW).role, Role::Resuming);

    cluster.deliver_message(NEW, leader, PeerMessage::Removed.to_bytes());
    cluster.run_for(LONG);
    assert_eq!(cluster.status(NEW).role, Role::Removed);
}

#[test]
fn a_wiped_node_stops_if_all_peers_remember_it() {
    for is_switched in [false, true] {
        let (mut cluster, _) = with_admission(is_switched);
        let wiped = cluster.image(NEW);
        cluster.start(NEW);
        run_until_voter(&mut cluster, NEW);
        cluster.run_for(Duration::from_secs(2));

        cluster.start_from(NEW, wiped).unwrap();
        cluster.run_until_down(NEW);
        let reason = cluster.stop_reason(NEW);
        assert!(matches!(reason, Some(StopReason::VoteRolledBack { node: NEW, .. })), "{reason:?}");
    }
}

#[test]
fn a_node_that_was_removed_before_its_first_start_learns_of_it() {
    for is_switched in [false, true] {
        let (mut cluster, leader) = with_admission(is_switched);
        decided(&mut cluster, leader, 2, vec![removal(NEW)]);
        cluster.run_idle();
        cluster.start(NEW);
        cluster.run_for(LONG);
        assert_eq!(cluster.status(NEW).role, Role::Removed);
    }
}
