//! Elections, leadership transfers and idle networks.

use super::*;
use crate::{Consensus, Status};
use crate::{ProposeError, TransferError};

#[test]
fn after_a_leaders_death_writes_go_on_within_two_seconds() {
    // A hundred seeds. The leader crashes at another point between two heartbeats in each.
    let mut gaps = vec![];
    for seed in 0..100 {
        let configs = (1..=3).map(|id| Config { seed: seed * 3 + id, ..config(id, 3) });
        let mut network = Network::with(configs);
        let leader = network.elect();
        network.pass(seed * 7 % 200);
        network.cut = vec![leader];
        let killed = network.now;
        let next = network.elect();
        let record = network.propose(next, b"goes on");
        network.run();
        assert_eq!(network.last_committed(next), &record);
        gaps.push(network.now.since(killed).as_millis());
    }
    gaps.sort_unstable();
    // Nearly all elections need one round: the age of a heartbeat plus the shorter of two timeouts.
    assert!(gaps[0] >= 400 && gaps[94] <= 1_000 && gaps[99] <= 1_500, "{gaps:?}");
}

#[test]
fn an_idle_network_wakes_for_heartbeats_only() {
    let (mut network, leader, others) = Network::elected(3);
    network.pass(1_000);
    let start = network.now;
    let mut wakes = 0;
    while network.now.since(start).as_secs() < 10 {
        let due = network.node(leader).poll_timeout().unwrap();
        for other in &others {
            assert!(network.node(*other).poll_timeout().unwrap() > due, "followers sleep through heartbeats");
        }
        network.tick();
        wakes += 1;
    }
    // Fifty heartbeats and seventeen quorum checks, most of them at the same time.
    assert!((50..=68).contains(&wakes), "{wakes}");
    assert_eq!(network.node(leader).role(), Role::Leader);
}

#[test]
fn leaders_without_a_majority_step_down() {
    let (mut network, leader, others) = Network::elected(3);
    network.cut = others;
    network.pass(1_300);
    assert_eq!(network.node(leader).role(), Role::Follower);
    assert_eq!(network.node(leader).leader(), None);
}

#[test]
fn returning_nodes_do_not_depose_the_leader() {
    let (mut network, leader, others) = Network::elected(3);
    let view = network.node(leader).view();
    network.cut = vec![others[0]];
    network.pass(10_000);
    network.cut.clear();
    network.pass(3_000);
    for node in &network.nodes {
        assert_eq!((node.leader(), node.view()), (Some(leader), view));
    }
}

#[test]
fn leadership_transfers_reject_proposals_until_done() {
    let (mut network, leader, others) = Network::elected(3);
    network.propose(leader, b"block");
    network.run();
    let start = network.now;
    network.node(leader).transfer_leadership(others[1]).unwrap();
    assert_eq!(network.node(leader).next_block(), Err(ProposeError::TransferPending { to: others[1] }));
    assert_eq!(network.node(leader).transferring_to(), Some(others[1]));
    network.run();
    assert_eq!(network.node(others[1]).role(), Role::Leader);
    assert_eq!(network.node(leader).role(), Role::Follower);
    assert_eq!(network.now, start, "no timeout was needed");
}

#[test]
fn failed_transfers_end_after_the_minimum_election_timeout() {
    let (mut network, leader, others) = Network::elected(3);
    network.cut = vec![others[0]];
    network.node(leader).transfer_leadership(others[0]).unwrap();
    network.pass(500);
    assert!(network.node(leader).next_block().is_err());
    network.pass(200);
    assert!(network.node(leader).next_block().is_ok());
}

#[test]
fn only_leaders_transfer_leadership_and_only_to_voters() {
    let (mut network, leader, others) = Network::elected(3);
    let refused = |network: &mut Network, node, to| network.node(node).transfer_leadership(to).unwrap_err();
    assert_eq!(refused(&mut network, others[0], others[1]), TransferError::NotLeader);
    assert_eq!(refused(&mut network, leader, leader), TransferError::NotAPeer { to: leader });
    assert_eq!(refused(&mut network, leader, NodeId(9)), TransferError::NotAPeer { to: NodeId(9) });
}

#[test]
fn election_timeouts_derive_from_the_seed() {
    let timeouts = |seed| -> Vec<Time> {
        (1..=3).map(|id| fresh(&Config { seed, ..config(id, 3) }).poll_timeout().unwrap()).collect()
    };
    assert_eq!(timeouts(1), timeouts(1));
    assert_ne!(timeouts(1), timeouts(2));
    let mut distinct = timeouts(1);
    distinct.dedup();
    assert_eq!(distinct.len(), 3);
    assert!(timeouts(1).iter().all(|time| (600_000..1_000_000).contains(&time.0)));

    // A candidate without success draws a new timeout for each role.
    let mut node = fresh(&config(1, 3));
    let mut waits = vec![];
    let mut now = Time(0);
    for _ in 0..2 {
        let next = node.poll_timeout().unwrap();
        waits.push(next.since(now));
        now = next;
        node.handle_timeout(now);
    }
    assert_ne!(waits[0], waits[1]);
}

#[test]
fn role_changes_are_reported_once_after_the_first_entry() {
    let config = config(1, 1);
    let mut node = fresh(&config);
    node.handle_timeout(node.poll_timeout().unwrap());
    let told = effects(&mut node);
    let [Effect::Append(append), Effect::RoleChanged { role: Role::Leader, view: View(2), leader: Some(NodeId(1)) }] =
        &told[..]
    else {
        panic!("{told:?}")
    };
    assert_eq!(append.vote, Some(crate::Vote { view: View(2), voted_for: Some(NodeId(1)) }));
    assert_eq!((append.records.len(), append.records[0].kind), (1, EntryKind::Engine));
    node.persisted(append.number);
    assert_eq!(effects(&mut node), [Effect::Committed { records: append.records.clone() }]);
}

#[test]
fn times_and_voters_that_contradict_each_other_are_refused() {
    use crate::ConfigError::*;
    use std::time::Duration;
    let ms = Duration::from_millis;
    let base = config(1, 3);
    let cases = [
        (Config { voters: vec![], ..base.clone() }, VotersNotDistinct { voters: 0 }),
        (Config { voters: vec![NodeId(1), NodeId(1)], ..base.clone() }, VotersNotDistinct { voters: 2 }),
        (Config { voters: (1..=65).map(NodeId).collect(), ..base.clone() }, VotersNotDistinct { voters: 65 }),
        (Config { voters: vec![NodeId(0), NodeId(1)], ..base.clone() }, NodeZero),
        (Config { id: NodeId(0), ..base.clone() }, NodeZero),
        (Config { tick: ms(0), ..base.clone() }, TimesOutOfOrder),
        (Config { tick: ms(300), ..base.clone() }, TimesOutOfOrder),
        (Config { heartbeat: ms(600), ..base.clone() }, TimesOutOfOrder),
        (Config { election_timeout: (ms(500), ms(500)), ..base.clone() }, TimesOutOfOrder),
        (Config { election_timeout: (ms(500), Duration::MAX), ..base.clone() }, TimesOutOfOrder),
    ];
    for (config, expected) in cases {
        assert_eq!(config.ticks().map(|_| ()), Err(expected), "{config:?}");
    }
    assert!(base.ticks().is_ok());
}
