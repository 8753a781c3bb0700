//! Quorums that are no majorities.

use synod_types::{ConfigurationChange, ConfigurationStep, NodeId, QuorumRule};

use super::{Network, config};
use crate::Role;
use crate::{Consensus, Status};

fn size(commit_size: usize) -> QuorumRule {
    QuorumRule { commit_size: Some(commit_size), divisions: Vec::new() }
}

fn set(network: &mut Network, rules: &[QuorumRule]) {
    network.nodes.iter_mut().for_each(|node| node.set_quorum_rules(rules.to_vec()));
}

/// Whether a new block commits while the disks of these nodes are blocked.
fn commits_without(network: &mut Network, leader: NodeId, stuck: &[NodeId]) -> bool {
    network.stuck = stuck.to_vec();
    let block = network.propose(leader, b"block");
    network.run();
    let is_committed = network.node(leader).committed() == block.index;
    network.stuck.clear();
    stuck.iter().for_each(|node| network.sync(*node));
    network.run();
    assert_eq!(network.node(leader).committed(), block.index);
    is_committed
}

#[test]
fn two_of_five_commit_unless_a_change_is_pending() {
    let (mut network, leader, others) = Network::elected(5);
    set(&mut network, &[size(2)]);
    assert!(!commits_without(&mut network, leader, &others[1..]), "the first block may follow a promotion");
    assert!(commits_without(&mut network, leader, &others[1..]));
    assert!(!commits_without(&mut network, leader, &others));
    set(&mut network, &[size(2), QuorumRule::default()]);
    assert!(!commits_without(&mut network, leader, &others[1..]));
    assert!(commits_without(&mut network, leader, &others[2..]));
}

#[test]
fn three_of_five_elect_no_leader_if_two_commit() {
    let (mut network, leader, others) = Network::elected(5);
    set(&mut network, &[size(2)]);
    network.cut = vec![leader, others[0]];
    let view = network.node(leader).view();
    network.pass(10_000);
    assert!(network.nodes.iter().all(|node| node.role() != Role::Leader && node.view() == view));
    network.cut = vec![leader];
    assert_ne!(network.elect(), leader);
}

#[test]
fn a_majority_in_one_group_commits_nothing() {
    let (mut network, leader, others) = Network::elected(5);
    let groups = others.iter().zip([0, 0, 1, 1]).map(|(node, group)| (*node, group)).chain([(leader, 0)]);
    set(&mut network, &[QuorumRule { commit_size: None, divisions: vec![groups.collect()] }]);
    assert!(!commits_without(&mut network, leader, &others[2..]));
    assert!(commits_without(&mut network, leader, &[others[0], others[2]]));
    assert!(!commits_without(&mut network, leader, &others[..3]));
}

/// The new voter could get a longer log than the others, and then neither lead nor vote for them.
#[test]
fn no_block_follows_a_pending_promotion_under_groups() {
    let new = NodeId(4);
    let mut network = Network::with((1..=4).map(|id| config(id, 3)));
    network.cut = vec![new];
    let leader = network.elect();
    network.cut.clear();
    set(&mut network, &[QuorumRule { commit_size: None, divisions: vec![(1..=4).map(NodeId).zip(0..).collect()] }]);
    promote(&mut network, leader, new);
}

fn promote(network: &mut Network, leader: NodeId, new: NodeId) {
    commits_without(network, leader, &[]);
    for (step, waits) in [(ConfigurationStep::AddLearner, false), (ConfigurationStep::Promote, true)] {
        network.node(leader).change_configuration(ConfigurationChange { step, node: new }).unwrap();
        assert_eq!(network.node(leader).awaits_promotion(), waits);
        network.pass(500);
    }
    assert!(!network.node(leader).awaits_promotion());
}

/// The leader and the new voter alone would not overlap with four of the five earlier voters.
#[test]
fn a_majority_commits_the_first_block_after_a_promotion() {
    let new = NodeId(6);
    let mut network = Network::with((1..=6).map(|id| config(id, 5)));
    network.cut = vec![new];
    let leader = network.elect();
    network.cut.clear();
    set(&mut network, &[size(2)]);
    let old: Vec<_> = (1..=5).map(NodeId).filter(|node| *node != leader).collect();
    promote(&mut network, leader, new);
    assert!(!commits_without(&mut network, leader, &old));
    assert!(commits_without(&mut network, leader, &old));
}
