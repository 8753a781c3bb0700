//! Co-signers of protocol 6 lead in turn, and no single one can stop the others.

use std::time::Duration;

use synod_governance::protocol::LIFETIMES;
use synod_governance::{Action, Request, SetCosigning, Tables};
use synod_ledger::RootProof;
use synod_node::{Query, QueryAnswer, Role};
use synod_types::boundary::EntryKind;
use synod_types::{Decode, Encode, Encoder, NodeId, View};

use crate::cosigning::{founded, founded_under, raise_protocol};
use crate::harness::{Cluster, put};
use crate::membership::{check, decided, new_node, others, run_until_voter};
use crate::unlisted_peers::{append, heartbeat};

/// Waits for an idle leader, and returns it with the followers.
fn settled(cluster: &mut Cluster) -> (NodeId, Vec<NodeId>) {
    cluster.run_until_leader();
    cluster.run_idle();
    let leader = cluster.run_until_leader();
    (leader, others(cluster, &[leader]))
}

fn check_running(cluster: &mut Cluster, id: u8) {
    let running = Vec::from_iter(cluster.nodes().map(|node| node.0));
    check(cluster, &running, id);
}

/// `liar` appends engine entries with these views to the log of `node`.
fn append_views(cluster: &mut Cluster, node: NodeId, liar: NodeId, views: std::ops::Range<u64>) {
    let mut entries = Encoder::default();
    entries.count(views.clone().count());
    views.clone().for_each(|view| (EntryKind::Engine, View(view)).encode(&mut entries));
    cluster.deliver_message(node, liar, append(View(views.end), cluster.disk_end(node), 0, &entries.finish()));
}

fn leased(turn_seconds: u32) -> Cluster {
    Cluster::with_constitution(5, |constitution| {
        constitution.protocol = Some(LIFETIMES);
        constitution.cosigning = Some(true);
        constitution.turn_seconds = Some(turn_seconds);
        constitution.lease_seconds = Some(40);
    })
}

#[test]
fn each_voter_leads_for_five_minutes() {
    let mut cluster = founded_under(LIFETIMES);
    let (mut leader, _) = settled(&mut cluster);
    for _ in 0..4 {
        for _ in 0..6 {
            assert_eq!(cluster.status(leader).role, Role::Leader);
            cluster.run_for(Duration::from_secs(50));
        }
        leader = NodeId(leader.0 % 4 + 1);
    }
    check_running(&mut cluster, 1);
}

#[test]
fn no_peer_raises_a_view_or_leads_without_votes() {
    let mut cluster = founded_under(LIFETIMES);
    let (leader, followers) = settled(&mut cluster);
    let before = cluster.status(followers[0]);
    for (sender, ahead) in [(leader, 1 << 32), (followers[1], 1), (followers[1], 0)] {
        cluster.deliver_message(followers[0], sender, heartbeat(View(before.view.0 + ahead), 0));
        cluster.run_idle();
        assert_eq!(cluster.status(followers[0]), before);
    }
}

#[test]
fn a_voter_with_a_long_log_and_a_far_view_returns_under_protocol_6() {
    let mut cluster = founded();
    let (leader, followers) = settled(&mut cluster);
    let [victim, liar, _] = followers[..] else { panic!("four nodes") };
    let earlier = cluster.write(leader, 1, put(1, "under protocol 5")).unwrap().txid;
    cluster.run_idle();
    cluster.partition(&[victim], &others(&cluster, &[victim, liar]));
    cluster.silence(victim, liar);
    let entries = cluster.entries(victim);
    append_views(&mut cluster, victim, liar, 1 << 39..(1 << 39) + 1_000);
    cluster.run_idle();
    assert_eq!(cluster.entries(victim), entries + 1_000);
    raise_protocol(&mut cluster, leader);
    cluster.run_idle();

    cluster.stop(liar);
    cluster.reconnect();
    check_running(&mut cluster, 2);
    assert!(cluster.status(victim).view < View(100));
    cluster.restart(victim);
    check_running(&mut cluster, 3);

    for (txid, has_round) in [(earlier, false), (cluster.status(victim).committed, true)] {
        let Ok(QueryAnswer::Certificate(proof)) = cluster.query(victim, Query::Certificate(txid)) else {
            panic!("no certificate")
        };
        let RootProof { cosigners, certificate, .. } = RootProof::from_bytes(&proof).unwrap();
        assert!(cosigners.have_certified(&certificate));
        assert_eq!(certificate.round.is_some(), has_round);
    }
}

#[test]
fn a_voter_that_has_missed_a_switch_helps_to_elect() {
    let mut cluster = Cluster::with_constitution(4, |constitution| constitution.protocol = Some(LIFETIMES));
    for (number, value) in [(1, true), (2, false), (3, true)] {
        let (leader, followers) = settled(&mut cluster);
        cluster.stop(followers[0]);
        decided(&mut cluster, leader, number, vec![Action::SetCosigning(SetCosigning { value: Some(value) })]);
        let (leader, _) = settled(&mut cluster);
        cluster.stop(leader);
        cluster.start(followers[0]);
        check_running(&mut cluster, number);
        cluster.start(leader);
    }
}

#[test]
fn a_new_node_that_only_the_leader_sees_is_not_promoted() {
    let mut cluster = founded_under(LIFETIMES);
    let (leader, followers) = settled(&mut cluster);
    let added = NodeId(5);
    let adding = new_node(&mut cluster, added.0);
    decided(&mut cluster, leader, 1, vec![adding]);
    cluster.start(added);
    cluster.run_until(|cluster| (cluster.status(added).role != Role::Resuming).then_some(()));
    followers.iter().for_each(|follower| cluster.silence(added, *follower));
    cluster.run_for(Duration::from_secs(10));
    assert_eq!(cluster.status(added).role, Role::Joining);
    check(&mut cluster, &[1, 2, 3, 4], 1);
    cluster.reconnect();
    run_until_voter(&mut cluster, added);
}

#[test]
fn a_lease_ends_although_turns_are_shorter() {
    let mut cluster = leased(2);
    settled(&mut cluster);
    cluster.stop(NodeId(1));
    cluster.run_until(|cluster| {
        Tables::new(&cluster.tables(NodeId(5))).node(NodeId(1)).unwrap().unwrap().is_suspended().then_some(())
    });
}

#[test]
fn no_node_can_restart_several_voters_at_once() {
    let mut cluster = leased(300);
    let (leader, followers) = settled(&mut cluster);
    cluster.run_until_down(NodeId(1));
    cluster.run_for(Duration::from_secs(2));
    let actor = Tables::new(&cluster.tables(leader)).node(leader).unwrap().unwrap().owner;
    let second_challenge = || Request::AdvanceLease(NodeId(2)).to_bytes().into();

    let refused = cluster.govern(followers[3], actor, 1, second_challenge()).unwrap();
    assert!(refused.replies[0].status >= 400);
    assert_eq!(cluster.status(leader).role, Role::Leader);

    // The leader orders its own request, and loses its turn.
    let refused = cluster.govern(leader, actor, 2, second_challenge()).unwrap();
    assert!(refused.replies[0].status >= 400);
    assert_eq!(cluster.status(leader).role, Role::Follower);
    assert_eq!(cluster.nodes().count(), 4);
}
