//! Decisions about nodes across crashes, truncations and rollbacks, and in quick succession.

use synod_node::{Role, StartError};
use synod_types::NodeId;
use synod_types::boundary::EntryKind;

use super::{check, decided, new_node, others, removal, run_until_removed, run_until_voter, voters};
use crate::harness::{Cluster, put};
use crate::organisation::{body, founder_of, propose};

/// The leader crashes when the decision is on one follower's disk, before any node knows that it is committed.
#[test]
fn decisions_survive_a_leader_crash_before_the_response() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let view = cluster.status(leader).view;
    let [follower, other] = others(&cluster, &[leader])[..] else { panic!("three nodes") };
    let add = new_node(&mut cluster, 4);
    cluster.start(NodeId(4));
    propose(&mut cluster, leader, 50, vec![removal(leader), add]);
    let founder = founder_of(&cluster);
    let ballot = founder.accept_last(&cluster, leader);
    cluster.partition(&[leader], &[other]);
    let entries = cluster.entries(follower);
    cluster.submit_governance(leader, 1_000, 51, ballot.clone());
    cluster.run_until_filed(follower, entries);
    cluster.stop(leader);
    let next = cluster.run_until_one_leads(&[follower, other], view);
    let answer = cluster.govern(next, founder.id(), 51, ballot.clone());
    assert_eq!(body(&answer), (200, r#"{"proposal":1,"status":"Accepted"}"#.into()));
    assert_eq!(cluster.govern(other, founder.id(), 51, ballot), answer);
    run_until_voter(&mut cluster, NodeId(4));
    let now = [follower.0, other.0, 4];
    assert_eq!(check(&mut cluster, &now, 1), voters(&now));
    let closed = cluster.governed[&next].iter().flat_map(|governed| &governed.events);
    let closed = closed.filter(|event| matches!(event, synod_governance::Event::Closed { .. })).count();
    assert_eq!(closed, 1);
    // The removed node reconnects and learns of its removal.
    cluster.reconnect();
    cluster.start(leader);
    run_until_removed(&mut cluster, leader);
}

#[test]
fn consecutive_decisions_are_followed_in_order() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let gone = others(&cluster, &[leader])[0];
    let founder = founder_of(&cluster);
    let adds = [4, 5].map(|slot| new_node(&mut cluster, slot));
    [4, 5].into_iter().for_each(|slot| cluster.start(NodeId(slot)));
    // The second decision reverts a change that consensus has just begun to follow.
    let [first, second] = adds;
    let mut ballots = Vec::new();
    for (id, actions) in [(50, vec![first]), (51, vec![removal(gone), second]), (52, vec![])] {
        let actions = if actions.is_empty() { vec![new_node(&mut cluster, 6)] } else { actions };
        propose(&mut cluster, leader, id, actions);
        ballots.push(founder.accept_last(&cluster, leader));
    }
    for (token, ballot) in (1_000..).zip(&ballots) {
        cluster.submit_governance(leader, token, (token - 900) as u8, ballot.clone());
    }
    for token in 1_000..1_003 {
        let answer = cluster.answer(token);
        assert!(body(&answer).1.contains("Accepted"), "{answer:?}");
    }
    cluster.start(NodeId(6));
    (4..=6).for_each(|slot| run_until_voter(&mut cluster, NodeId(slot)));
    run_until_removed(&mut cluster, gone);
    let now: Vec<_> = (1..=6).filter(|id| NodeId(*id) != gone).collect();
    assert_eq!(check(&mut cluster, &now, 1), voters(&now));

    let add = new_node(&mut cluster, 7);
    decided(&mut cluster, leader, 60, vec![add]);
    decided(&mut cluster, leader, 70, vec![removal(NodeId(7))]);
    assert_eq!(check(&mut cluster, &now, 2), voters(&now), "it was never there");
}

/// A disconnected leader seals the decision, and another leader never receives it.
#[test]
fn truncated_decisions_change_nothing() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let view = cluster.status(leader).view;
    let rest = others(&cluster, &[leader]);
    let add = new_node(&mut cluster, 4);
    cluster.start(NodeId(4));
    propose(&mut cluster, leader, 50, vec![removal(rest[0]), add]);
    let ballot = founder_of(&cluster).accept_last(&cluster, leader);
    cluster.partition(&[leader], &[rest[0], rest[1], NodeId(4)]);
    let entries = cluster.entries(leader);
    cluster.submit_governance(leader, 1_000, 51, ballot);
    cluster.run_until_filed(leader, entries);
    let next = cluster.run_until_one_leads(&rest, view);
    cluster.write(next, 1, put(1, "instead")).unwrap();
    cluster.restart(leader);
    cluster.reconnect();
    cluster.run_idle();
    assert_eq!(check(&mut cluster, &[1, 2, 3], 2), voters(&[1, 2, 3]));
    assert_eq!(cluster.status(NodeId(4)).role, Role::Joining);
    let founder = founder_of(&cluster);
    let answer = cluster.govern(next, founder.id(), 52, founder.accept_last(&cluster, next));
    assert!(body(&answer).1.contains("Accepted"));
    run_until_voter(&mut cluster, NodeId(4));
    let now = [leader.0, rest[1].0, 4];
    assert_eq!(check(&mut cluster, &now, 3), voters(&now));
}

/// The vote record covers the log up to the entry that it declares committed.
#[test]
fn logs_missing_a_committed_change_are_rolled_back() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let [gone, stays] = others(&cluster, &[leader])[..] else { panic!("three nodes") };
    decided(&mut cluster, leader, 0, vec![removal(gone)]);
    run_until_removed(&mut cluster, gone);
    cluster.run_idle();
    for node in [leader, stays] {
        let mut image = cluster.image(node);
        let last = image.log.iter().rposition(|record| record.kind == EntryKind::Configuration).unwrap();
        let last = image.log.split_off(last).remove(0);
        let started = cluster.start_from(node, image);
        assert!(matches!(started, Err(StartError::LogRolledBack { index, .. }) if index == last.index), "{started:?}");
    }
}
