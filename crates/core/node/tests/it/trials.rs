//! A liar tries to keep a new node from the log. No certificate leads across a recovery, so that node cannot verify the true election.

use std::time::Duration;

use synod_agreement::{Message, Progress};
use synod_governance::protocol::{PROTOCOL_5, PROTOCOL_6};
use synod_ledger::Round;
use synod_node::Role;
use synod_types::boundary::{EntryKind, VOTE_IN_PLACE};
use synod_types::{Encode, Encoder, LogIndex, NodeId, View};

use crate::cosigning::{founded_under, recover};
use crate::harness::Cluster;
use crate::membership::{check, decided, new_node, run_until_voter};
use crate::unlisted_peers::{append, candidacy, heartbeat};

/// The genesis block lists it, so the new node takes it for a voter.
const FOUNDER: NodeId = NodeId(1);
const LEADER: NodeId = NodeId(5);
const NEW: NodeId = NodeId(6);
const LIAR: NodeId = NodeId(99);

/// The first byte of a message of the agreement.
const AGREEMENT: u8 = 29;

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(200);

/// A recovered network whose new node runs, but has no entry yet. Also returns a view far beyond the leader's.
fn joining(mut cluster: Cluster) -> (Cluster, View) {
    recover(&mut cluster, FOUNDER, LEADER);
    let adding = new_node(&mut cluster, NEW.0);
    decided(&mut cluster, LEADER, 1, vec![adding]);
    cluster.hides_consensus_from = Some(NEW);
    cluster.start(NEW);
    cluster.run_for(Duration::from_secs(3));
    cluster.hides_consensus_from = None;
    let later = View(cluster.status(LEADER).view.0 + 1_000);
    (cluster, later)
}

/// Repeats the `lies` until the new node has entries. It must then become a voter, and pass the check of its disk after a restart.
fn joins_despite(cluster: &mut Cluster, lies: &[(NodeId, Vec<u8>)]) {
    let mut rounds = 0;
    while cluster.entries(NEW) < cluster.entries(LEADER) {
        lies.iter().for_each(|(from, lie)| cluster.deliver_message(NEW, *from, lie.clone()));
        cluster.run_for(HEARTBEAT_INTERVAL);
        rounds += 1;
        assert!(rounds < 1_000, "the new node gets no entry");
    }
    assert!(rounds > 10, "the lies have had no effect");
    run_until_voter(cluster, NEW);
    cluster.restart(NEW);
    check(cluster, &[LEADER.0, NEW.0], 2);
}

/// Repeats the heartbeat of `claimant` until the new node has returned to its `view`.
fn claim_until_tried(cluster: &mut Cluster, claimant: NodeId, view: View) {
    for _ in 0..1_000 {
        cluster.deliver_message(NEW, claimant, heartbeat(view, 0));
        cluster.run_for(HEARTBEAT_INTERVAL);
        if cluster.status(NEW).view == view {
            return;
        }
    }
    panic!("no trial begins");
}

#[test]
fn one_message_of_a_later_view_does_not_keep_a_new_node_from_joining() {
    for lie in [|view| heartbeat(view, 0), |view| candidacy(view, (0, View(0)))] {
        let (mut cluster, later) = joining(founded_under(PROTOCOL_6));
        cluster.deliver_message(NEW, LIAR, lie(later));
        cluster.run_for(HEARTBEAT_INTERVAL);
        assert_eq!(cluster.status(NEW).view, later);
        joins_despite(&mut cluster, &[]);
    }
}

#[test]
fn a_new_node_joins_while_a_liar_claims_to_lead() {
    let (mut cluster, later) = joining(founded_under(PROTOCOL_6));
    joins_despite(&mut cluster, &[(LIAR, heartbeat(later, 0))]);

    // It claims an early view, a later one and an impossible one, and poses as several peers.
    let (mut cluster, later) = joining(founded_under(PROTOCOL_6));
    let lies = |peer| [View(1), later, View(u64::MAX)].map(|view| (NodeId(peer), heartbeat(view, 0)));
    joins_despite(&mut cluster, &Vec::from_iter((97..=99).flat_map(lies)));
}

#[test]
fn a_new_node_joins_although_it_takes_a_liar_for_the_leader_of_the_true_view() {
    let (mut cluster, _) = joining(founded_under(PROTOCOL_6));
    let view = cluster.status(LEADER).view;
    joins_despite(&mut cluster, &[(FOUNDER, heartbeat(view, 0))]);
}

#[test]
fn a_new_node_joins_while_a_founder_claims_to_lead_an_early_view() {
    let (mut cluster, _) = joining(founded_under(PROTOCOL_6));
    joins_despite(&mut cluster, &[(FOUNDER, heartbeat(View(2), 0))]);
}

#[test]
fn the_true_leader_replaces_the_entry_of_a_founder() {
    let (mut cluster, _) = joining(founded_under(PROTOCOL_6));
    let view = cluster.status(LEADER).view;
    let mut entry = Encoder::default();
    entry.count(1);
    (EntryKind::Engine as u8).encode(&mut entry);
    view.encode(&mut entry);
    cluster.deliver_message(NEW, FOUNDER, append(view, (1, View(1)), 1, &entry.finish()));
    cluster.run_for(HEARTBEAT_INTERVAL);
    assert_eq!(cluster.disk_end(NEW), (2, view));
    joins_despite(&mut cluster, &[]);
}

#[test]
fn a_new_node_joins_while_a_liar_repeats_an_election_from_before_the_recovery() {
    let mut cluster = founded_under(PROTOCOL_6);
    cluster.run_until_leader();
    let election = cluster.last_election.clone().unwrap();
    let (mut cluster, _) = joining(cluster);
    joins_despite(&mut cluster, &[(LIAR, election.to_vec())]);
}

#[test]
fn a_new_node_joins_after_a_restart_during_a_trial() {
    let (mut cluster, later) = joining(founded_under(PROTOCOL_6));
    cluster.hides_consensus_from = Some(NEW);
    cluster.deliver_message(NEW, LIAR, heartbeat(later, 0));
    let view = cluster.status(LEADER).view;
    claim_until_tried(&mut cluster, LEADER, view);

    cluster.restart(NEW);
    cluster.run_until(|cluster| (cluster.status(NEW).role != Role::Resuming).then_some(()));
    assert!(cluster.status(NEW).view > later, "the disk keeps the promises of the abandoned views");
    cluster.hides_consensus_from = None;
    run_until_voter(&mut cluster, NEW);
    check(&mut cluster, &[LEADER.0, NEW.0], 2);
}

#[test]
fn a_trial_writes_no_format_that_members_have_not_chosen() {
    let (mut cluster, later) = joining(founded_under(PROTOCOL_5));
    let round = Round { view: later, base: LogIndex(1) };
    let turns = Message::Progress(Progress { round, takes_turns: true, has_leader: false, timeout: None });
    cluster.hides_consensus_from = Some(NEW);
    cluster.deliver_message(NEW, LIAR, [&[AGREEMENT][..], &turns.to_bytes()].concat());
    cluster.deliver_message(NEW, LIAR, heartbeat(later, 0));
    cluster.run_until(|cluster| (cluster.status(NEW).view == later).then_some(()));
    claim_until_tried(&mut cluster, FOUNDER, View(2));
    // Only a vote record with the agreement's part is written in place.
    let is_in_place = |cluster: &Cluster| cluster.image(NEW).vote.unwrap().ends_with(VOTE_IN_PLACE);
    assert!(!is_in_place(&cluster));

    cluster.hides_consensus_from = None;
    run_until_voter(&mut cluster, NEW);
    cluster.restart(NEW);
    check(&mut cluster, &[LEADER.0, NEW.0], 2);
    assert!(!is_in_place(&cluster));
}
