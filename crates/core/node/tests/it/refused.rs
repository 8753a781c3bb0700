//! Refusals of governance requests and of expired writes, by a leader that may be deposed or that cannot seal transactions.

use std::collections::BTreeSet;
use std::time::Duration;

use synod_governance::{Action, AddNode};
use synod_node::{ClientRequest, Event, REQUEST_TIMEOUT, Refusal, Role};
use synod_types::{Expiry, NodeId};

use crate::harness::{Cluster, put};
use crate::membership::{new_node, others, removal, run_until_removed, run_until_voter};
use crate::organisation::{Organisation, body, founder_of, network, propose};

/// A partitioned cluster with a deposed leader that does not yet know its successor.
fn with_a_deposed_leader() -> (Cluster, NodeId, NodeId) {
    // The time of the partition determines which side notices it first.
    for offset in 0..50 {
        let mut cluster = Cluster::new(3);
        let leader = cluster.run_until_leader();
        cluster.run_for(Duration::from_millis(1_000 + 20 * offset));
        let rest = others(&cluster, &[leader]);
        let view = cluster.status(leader).view;
        cluster.partition(&[leader], &rest);
        let next = cluster.run_until_one_leads(&rest, view);
        if cluster.status(leader).role == Role::Leader {
            return (cluster, leader, next);
        }
    }
    panic!("a deposed leader always notices first");
}

#[test]
fn deposed_leaders_send_no_outdated_refusals() {
    for with_writes in [false, true] {
        let (mut cluster, deposed, next) = with_a_deposed_leader();
        let founder = founder_of(&cluster);
        let line = Organisation::new("Shipping Line", 7);
        let id = network(&cluster, next);
        let add = |name: &str, line: &Organisation| vec![Action::AddParticipant(line.add(name))];
        cluster.govern(next, founder.id(), 1, founder.propose(id, 1, add("Shipping Line", &line))).unwrap();
        let ballot = founder.accept_last(&cluster, next);
        cluster.govern(next, founder.id(), 2, ballot).unwrap();
        cluster
            .govern(
                next,
                founder.id(),
                3,
                founder.propose(id, 2, add("Other Line", &Organisation::new("Other Line", 8))),
            )
            .unwrap();
        let ballot = founder.accept_last(&cluster, next);
        assert_eq!(cluster.status(deposed).role, Role::Leader, "it has heard of nothing");
        if with_writes {
            // Requests that it orders now never commit.
            cluster.submit(deposed, 999, 9, put(1, "nowhere"));
        }
        // Its tables lack the second proposal and the participant.
        cluster.submit_governance(deposed, 1_000, 4, ballot);
        let Action::AddNode(node) = new_node(&mut cluster, 4) else { panic!("it adds a node") };
        let own = AddNode { owner: line.id(), ..node };
        cluster.submit_governance_by(line.id(), deposed, 1_001, line.propose(id, 3, vec![Action::AddNode(own)]));
        cluster.run_until(|cluster| (cluster.status(deposed).role != Role::Leader).then_some(()));
        assert!(!cluster.is_answered(1_000) && !cluster.is_answered(1_001));
        cluster.reconnect();
        let (ballot, proposal) = (cluster.answer(1_000), cluster.answer(1_001));
        assert_eq!(body(&ballot), (200, r#"{"proposal":2,"status":"Accepted"}"#.into()));
        assert_eq!(body(&proposal), (200, r#"{"proposal":3,"status":"Open"}"#.into()));
    }
}

#[test]
fn a_deposed_leader_calls_no_current_write_expired() {
    let (mut cluster, deposed, next) = with_a_deposed_leader();
    let latest = cluster.write(next, 1, put(1, "first")).unwrap().txid.seqno;
    assert_eq!(cluster.status(deposed).role, Role::Leader, "it has heard of nothing");
    let expiry = Some(Expiry::of_new_request(latest));
    let write = ClientRequest { expiry, ..cluster.write_of(1_000, put(1, "second")) };
    cluster.event(deposed, Event::Requests(vec![write]));
    cluster.run_until(|cluster| (cluster.status(deposed).role != Role::Leader).then_some(()));
    cluster.reconnect();
    assert!(cluster.answer(1_000).is_ok());
}

#[test]
fn isolated_leaders_send_no_refusals() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let founder = founder_of(&cluster);
    cluster.run_idle();
    let rest = others(&cluster, &[leader]);
    cluster.partition(&[leader], &rest);
    rest.iter().for_each(|node| cluster.stop(*node));
    let asked_at = cluster.now();
    let answer = cluster.govern(leader, founder.id(), 1, bytes::Bytes::from_static(b"\xff"));
    assert_eq!(answer, Err(Refusal::NoLeader));
    assert!(cluster.now().since(asked_at) >= REQUEST_TIMEOUT);
}

/// A removed node participates until its replacement is reachable. Until then no transaction is sealed.
#[test]
fn retried_node_changes_are_answered_before_reconfiguration() {
    // The length of the partition determines which node leads afterwards.
    let removed_node_led: BTreeSet<_> =
        (0..8).map(|step| retry_a_node_change(Duration::from_millis(3_000 + 150 * step))).collect();
    assert_eq!(removed_node_led, [false, true].into());
}

/// Returns whether the removed node led after the partition.
fn retry_a_node_change(partition: Duration) -> bool {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let [other, dead] = others(&cluster, &[leader])[..] else { panic!("three nodes") };
    let add = new_node(&mut cluster, 4);
    propose(&mut cluster, leader, 50, vec![removal(leader), add]);
    let founder = founder_of(&cluster);
    let ballot = founder.accept_last(&cluster, leader);
    cluster.stop(dead);
    let entries = cluster.entries(other);
    cluster.submit_governance(leader, 1_000, 51, ballot.clone());
    cluster.run_until_filed(other, entries);
    cluster.partition(&[leader], &[other]);
    cluster.run_for(partition);
    cluster.reconnect();
    // The request went to the next leader, which answers it from the ledger.
    let answer = cluster.answer(1_000);
    assert!(body(&answer).1.contains("Accepted"), "{answer:?}");
    let before = cluster.now();
    // A removed node cannot forward requests.
    let removed_node_leads = cluster.status(leader).role == Role::Leader;
    for node in removed_node_leads.then_some(leader).into_iter().chain([other]) {
        assert_eq!(cluster.govern(node, founder.id(), 51, ballot.clone()), answer, "node {node}");
    }
    assert!(cluster.now().since(before) < Duration::from_secs(1), "at once");
    assert_eq!(cluster.announced_peers[&other], [1, 2, 3, 4].map(NodeId).into(), "all have a part until it comes");
    cluster.start(NodeId(4));
    run_until_voter(&mut cluster, NodeId(4));
    run_until_removed(&mut cluster, leader);
    removed_node_leads
}
