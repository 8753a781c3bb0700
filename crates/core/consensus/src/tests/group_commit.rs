//! Which messages wait for which disk.

use super::*;
use crate::{Consensus, Status};

fn sends(effects: &[Effect]) -> Vec<(NodeId, Bytes)> {
    let send = |effect: &Effect| match effect {
        Effect::Send { to, bytes } => Some((*to, bytes.clone())),
        _ => None,
    };
    effects.iter().filter_map(send).collect()
}

fn number(effects: &[Effect]) -> Option<u64> {
    effects.iter().find_map(|effect| if let Effect::Append(append) = effect { Some(append.number) } else { None })
}

fn deliver(network: &mut Network, from: NodeId, to: NodeId, bytes: &Bytes) -> Vec<Effect> {
    let node = network.node(to);
    let admitted = node.admit(from, Untrusted::new(bytes.clone())).unwrap();
    node.step(admitted).unwrap();
    effects(node)
}

#[test]
fn leaders_replicate_before_their_own_sync() {
    let (mut network, leader, others) = Network::elected(3);
    let record = network.propose(leader, b"block");
    let at_once = effects(network.node(leader));
    let own = number(&at_once).expect("the leader appends");
    let sent = sends(&at_once);
    assert_eq!(sent.len(), 2, "to both followers, before any sync");
    assert_eq!(sent[0].1.as_ptr(), sent[1].1.as_ptr(), "one encoding, shared");

    for (to, bytes) in sent {
        let theirs = deliver(&mut network, leader, to, &bytes);
        assert_eq!(sends(&theirs), [], "no acknowledgement before the follower's sync");
        network.node(to).persisted(number(&theirs).unwrap());
        for (_, ack) in sends(&effects(network.node(to))) {
            let told = deliver(&mut network, to, leader, &ack);
            assert!(!told.iter().any(|effect| matches!(effect, Effect::Committed { .. })), "{told:?}");
        }
    }
    network.node(leader).persisted(own);
    let told = effects(network.node(leader));
    assert!(told.contains(&Effect::Committed { records: vec![record] }), "{told:?}");
    assert_eq!(others.len(), 2);
}

#[test]
fn followers_acknowledge_several_appends_per_sync() {
    let (mut network, leader, others) = Network::elected(3);
    let mut numbers = vec![];
    for payload in [b"one", b"two"] {
        network.propose(leader, payload);
        let sent = sends(&effects(network.node(leader)));
        let (to, bytes) = sent.iter().find(|(to, _)| *to == others[0]).unwrap();
        numbers.push(number(&deliver(&mut network, leader, *to, bytes)).unwrap());
    }
    assert!(numbers[0] < numbers[1]);
    let follower = network.node(others[0]);
    follower.persisted(u64::MAX);
    assert_eq!(effects(follower), [], "no append has this number");
    follower.persisted(numbers[1]);
    assert_eq!(sends(&effects(follower)).len(), 1, "the last says all");
    follower.persisted(numbers[0]);
    assert_eq!(effects(follower), [], "it was covered by the other");
}

#[test]
fn commit_announcements_are_answered_only_when_repeated() {
    let (mut network, leader, others) = Network::elected(3);
    let follower = others[0];
    network.propose(leader, b"block");
    let at_once = effects(network.node(leader));
    network.node(leader).persisted(number(&at_once).unwrap());
    let (_, block) = sends(&at_once).into_iter().find(|(to, _)| *to == follower).unwrap();
    let theirs = deliver(&mut network, leader, follower, &block);
    network.node(follower).persisted(number(&theirs).unwrap());
    let acks = sends(&effects(network.node(follower)));
    let told = deliver(&mut network, follower, leader, &acks[0].1);
    let (_, announcement) =
        sends(&told).into_iter().find(|(to, _)| *to == follower).expect("no other write is pending");

    let committed = deliver(&mut network, leader, follower, &announcement);
    assert!(committed.iter().any(|effect| matches!(effect, Effect::Committed { .. })), "{committed:?}");
    assert_eq!(sends(&committed), []);
    let again = deliver(&mut network, leader, follower, &announcement);
    assert_eq!(sends(&again).len(), 1, "the acknowledgement may have been lost");
}

#[test]
fn slow_disks_delay_acknowledgements_but_not_heartbeats() {
    let (mut network, leader, others) = Network::elected(3);
    network.stuck = others.clone();
    let record = network.propose(leader, b"block");
    network.pass(3_000);
    assert_eq!(network.node(leader).role(), Role::Leader, "both followers are heard from");
    assert_ne!(network.last_committed(leader), &record);
    network.sync(others[0]);
    network.run();
    assert_eq!(network.last_committed(leader), &record);
    assert_ne!(network.last_committed(others[1]), &record, "committed, and not on this disk yet");
    network.sync(others[1]);
    network.run();
    assert_eq!(network.last_committed(others[1]), &record);
}

#[test]
fn votes_are_sent_after_their_sync() {
    let (mut network, leader, others) = Network::elected(3);
    network.stuck = others.clone();
    network.cut = vec![leader];
    let view = network.node(leader).view();
    network.pass(5_000);
    assert!(others.iter().all(|node| network.nodes[node.0 as usize - 1].role() != Role::Leader));
    network.stuck.clear();
    others.iter().for_each(|node| network.sync(*node));
    let next = network.elect();
    assert!(network.node(next).view() > view);
}

/// Only one voter's disk is stuck, so the other one does ask for its vote.
#[test]
fn an_unsynced_vote_elects_no_leader() {
    for place in 0..2 {
        let (mut network, leader, others) = Network::elected(3);
        network.stuck = vec![others[place]];
        network.cut = vec![leader];
        network.pass(5_000);
        assert!(others.iter().all(|node| network.node(*node).role() != Role::Leader));
    }
}

#[test]
fn blocks_of_deposed_leaders_may_commit_later() {
    // Only one follower has the block, and only it can win the election. The block commits with its old view.
    let (mut network, leader, others) = Network::elected(3);
    network.cut = vec![others[1]];
    network.stuck = vec![leader];
    let kept = network.propose(leader, b"kept");
    network.run();
    assert_ne!(network.last_committed(leader), &kept, "it waits for the own sync");
    network.cut = vec![leader];
    network.stuck.clear();
    let next = network.elect();
    assert_eq!(next, others[0], "the one with the longer log");
    network.cut.clear();
    network.pass(1_000);
    assert!(network.committed.iter().all(|committed| committed.contains(&kept)));
    assert!(network.node(next).view() > kept.view);
    assert!(!network.told.iter().any(|(_, effect)| matches!(effect, Effect::Truncated { .. })));
}

#[test]
fn truncations_name_the_first_replaced_entry() {
    let (mut network, leader, _) = Network::elected(3);
    let shared = network.propose(leader, b"shared");
    network.run();
    network.cut = vec![leader];
    let lost = [network.propose(leader, b"lost"), network.propose(leader, b"lost too")];
    network.run();
    assert_eq!(network.logs[leader.0 as usize - 1].last(), Some(&lost[1]));
    let next = network.elect();
    let taken = network.propose(next, b"taken");
    network.run();
    network.told.clear();
    network.cut.clear();
    network.pass(1_000);
    let told: Vec<_> = network.told.iter().filter(|(node, _)| *node == leader).map(|(_, effect)| effect).collect();
    let follows = Effect::RoleChanged { role: Role::Follower, view: taken.view, leader: Some(next) };
    assert!(told.contains(&&follows), "{told:?}");
    let truncations: Vec<_> = told.iter().filter(|effect| matches!(effect, Effect::Truncated { .. })).collect();
    assert_eq!(truncations, [&&Effect::Truncated { from: lost[0].index }]);
    assert_eq!(lost[0].index, shared.index.next());
    assert_eq!(network.logs[0], network.logs[1]);
    assert_eq!(network.last_committed(leader), &taken);
}

#[test]
fn a_delayed_announcement_is_sent_only_if_no_block_carries_the_commit() {
    let (mut network, leader, others) = Network::elected(3);
    network.node(leader).set_announcement_delay(std::time::Duration::from_millis(1));
    let commit = |network: &mut Network| {
        let block = network.propose(leader, b"block");
        network.run();
        assert_eq!(network.node(leader).committed(), block.index);
        block.index
    };
    let first = commit(&mut network);
    assert!(network.node(others[0]).committed() < first);
    let second = commit(&mut network);
    assert_eq!(network.node(others[0]).committed(), first);
    network.pass(1);
    assert_eq!(network.node(others[0]).committed(), second);
}

#[test]
fn the_last_commit_is_announced_without_a_new_block() {
    let (mut network, leader, others) = Network::elected(3);
    // The messages of the first and the second of two blocks in flight.
    let mut sent = vec![];
    for payload in [b"one", b"two"] {
        network.propose(leader, payload);
        let at_once = effects(network.node(leader));
        network.node(leader).persisted(number(&at_once).unwrap());
        sent.extend(sends(&at_once));
    }
    let mut sent_for_commit = vec![];
    for (to, bytes) in sent.iter().filter(|(to, _)| *to == others[0]) {
        let theirs = deliver(&mut network, leader, *to, bytes);
        network.node(*to).persisted(number(&theirs).unwrap());
        for (_, ack) in sends(&effects(network.node(*to))) {
            sent_for_commit.push(sends(&deliver(&mut network, *to, leader, &ack)).len());
        }
    }
    assert_eq!(sent_for_commit, [0, 2]);
    assert_eq!(network.node(leader).committed(), network.node(leader).last().0);
}
