//! A leader without a worker hands over. The simulation has the scenarios with unreadable records.

use std::time::Duration;

use synod_node::{Event, Role};

use crate::harness::{Cluster, put};

const LONG: Duration = Duration::from_secs(20);

#[test]
fn a_leader_with_a_stalled_worker_hands_over() {
    let mut cluster = Cluster::new(3);
    let stalled = cluster.run_until_leader();
    cluster.event(stalled, Event::WorkerStalled(true));
    cluster.run_for(LONG);
    let successor = cluster.run_until_leader();
    assert_ne!(successor, stalled);
    cluster.write(successor, 1, put(7, "served again")).unwrap();
}

#[test]
fn a_sole_voter_keeps_leading() {
    let mut cluster = Cluster::new(1);
    let leader = cluster.run_until_leader();
    let view = cluster.status(leader).view;
    cluster.event(leader, Event::WorkerStalled(true));
    cluster.run_for(LONG);
    assert_eq!(cluster.status(leader).role, Role::Leader);
    assert_eq!(cluster.status(leader).view, view);
}

#[test]
fn hand_overs_end_if_all_workers_have_stalled() {
    let mut cluster = Cluster::new(3);
    let first = cluster.run_until_leader();
    let before = cluster.status(first).view;
    for node in cluster.nodes() {
        cluster.event(node, Event::WorkerStalled(true));
    }
    cluster.run_for(LONG);
    let settled = cluster.status(first).view;
    assert_eq!(settled.0, before.0 + 6, "each voter has two turns");
    cluster.run_for(LONG);
    assert_eq!(cluster.status(first).view, settled);
}

/// A request that ends workers stalls each leader in turn, and each recovers when it no longer leads.
#[test]
fn a_fault_that_follows_the_leader_ends_hand_overs_too() {
    let mut cluster = Cluster::new(3);
    let first = cluster.run_until_leader();
    let before = cluster.status(first).view;
    for _ in 0..12 {
        let leader = cluster.run_until_leader();
        cluster.run_for(Duration::from_secs(2));
        cluster.event(leader, Event::WorkerStalled(true));
        cluster.run_idle();
        cluster.event(leader, Event::WorkerStalled(false));
    }
    assert_eq!(cluster.status(first).view.0, before.0 + 6);
}
