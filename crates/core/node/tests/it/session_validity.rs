//! The leader checks whether a session's authentication is still valid when it orders a request.

use std::time::Duration;

use synod_governance::Action;
use synod_node::{Refusal, SessionValidity};
use synod_types::{NodeId, Seqno, Time};

use crate::harness::{Cluster, put};
use crate::organisation::{Organisation, decide, founder_of, propose};

fn three() -> (Cluster, NodeId, NodeId) {
    let mut cluster = Cluster::new(3);
    let leader = cluster.run_until_leader();
    let follower = cluster.nodes().find(|node| *node != leader).unwrap();
    // As in sessions that were authenticated with the genesis tables.
    cluster.validity.seqno = Seqno(1);
    (cluster, leader, follower)
}

fn add(name: &str, seed: u8) -> Vec<Action> {
    vec![Action::AddParticipant(Organisation::new(name, seed).add(name))]
}

#[test]
fn writes_need_authentication_newer_than_the_last_actor_change() {
    let (mut cluster, leader, follower) = three();
    cluster.write(leader, 1, put(7, "by genesis")).unwrap();
    cluster.write(follower, 2, put(7, "by genesis")).unwrap();
    let decided = decide(&mut cluster, leader, (3, 4), add("Shipping Line", 7)).unwrap();
    for (node, id) in [(leader, 5), (follower, 6)] {
        assert_eq!(cluster.write(node, id, put(7, "by genesis still")), Err(Refusal::Reauthenticate), "{node}");
    }
    assert_eq!(cluster.status(leader).last, decided.txid, "nothing was done");
    cluster.validity.seqno = decided.txid.seqno;
    for (node, id) in [(leader, 5), (follower, 6)] {
        cluster.write(node, id, put(7, "looked at again")).unwrap();
    }
    // Proposals do not affect the authentication of sessions.
    propose(&mut cluster, leader, 7, add("Harbour", 8));
    cluster.write(follower, 8, put(7, "as good")).unwrap();
}

#[test]
fn writes_are_rejected_after_certificate_expiry() {
    let (mut cluster, leader, follower) = three();
    cluster.validity.valid_until = cluster.now().after(Duration::from_secs(1));
    cluster.write(follower, 1, put(7, "in time")).unwrap();
    cluster.run_for(Duration::from_secs(2));
    for (node, id) in [(leader, 2), (follower, 3)] {
        assert_eq!(cluster.write(node, id, put(7, "too late")), Err(Refusal::Reauthenticate), "{node}");
    }
}

#[test]
fn refusals_wait_for_the_commit_they_depend_on() {
    let (mut cluster, leader, follower) = three();
    let founder = founder_of(&cluster);
    propose(&mut cluster, leader, 1, add("Shipping Line", 7));
    let (ballot, filed) = (founder.accept_last(&cluster, leader), cluster.entries(leader));
    let others: Vec<_> = cluster.nodes().filter(|node| *node != leader).collect();
    cluster.partition(&[leader], &others);
    cluster.submit_governance(leader, 100, 2, ballot);
    cluster.run_until_filed(leader, filed);
    cluster.submit(leader, 101, 3, put(7, "meanwhile"));
    cluster.run_for(Duration::from_millis(50));
    assert!(!cluster.is_answered(101));
    cluster.heal();
    let decided = cluster.answer(100).unwrap();
    assert_eq!(cluster.answer(101), Err(Refusal::Reauthenticate));
    cluster.run_idle();
    cluster.validity = SessionValidity { seqno: decided.txid.seqno, valid_until: Time(u64::MAX) };
    cluster.write(follower, 3, put(7, "meanwhile")).unwrap();
}
