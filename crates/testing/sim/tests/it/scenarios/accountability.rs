//! Nodes that lie, validators, and leases.

use synod_node::{Lie, Role};
use synod_sim::World;
use synod_sim::scenario::calm_with_rules;
use synod_sim::swarm::RuleSet;
use synod_types::NodeId;

use super::{ONE, OTHER};

const SECOND: u64 = 1_000_000;

/// The validator of five nodes.
const VALIDATOR: NodeId = NodeId(5);

fn write(world: &mut World, node: NodeId) {
    let request = world.ask_at(ONE, node);
    world.await_answer(request);
}

fn is_suspended(world: &World, node: NodeId) -> bool {
    world.tables().node(node).unwrap().unwrap().is_suspended()
}

#[test]
fn a_validator_counts_in_no_quorum_and_never_leads() {
    let mut world = calm_with_rules(4, RuleSet::Validated);
    let (leader, validator) = (world.await_leader(), NodeId(4));
    write(&mut world, validator);
    assert_eq!(world.status(validator).unwrap().role, Role::Validator);
    assert!(world.probes().reexecuted > 0);

    let followers: Vec<_> = world.others(leader).into_iter().filter(|node| *node != validator).collect();
    followers.iter().for_each(|node| world.kill(*node));
    let request = world.ask_at(OTHER, leader);
    world.run_for(5 * SECOND);
    assert!(world.answer(request).is_none() && world.leader().is_none());
}

#[test]
fn a_late_validator_delays_no_commit_and_still_convicts() {
    let mut world = calm_with_rules(5, RuleSet::Validated);
    world.await_leader();
    world.isolate(VALIDATOR);
    let liar = world.lie(Lie::ForgeWriteSet);
    (0..20).for_each(|_| write(&mut world, liar));
    world.run_for(5 * SECOND);
    assert_eq!(world.probes().lies_proven, 0);

    world.rejoin(VALIDATOR);
    world.run_to("the liar is ejected", |world| !world.listed().contains(&liar));
    world.end_well();
}

#[test]
fn three_voters_drop_neither_of_two_histories() {
    let mut world = calm_with_rules(3, RuleSet::Default);
    world.await_leader();
    let liar = world.lie(Lie::Equivocate);
    write(&mut world, liar);
    world.run_for(10 * SECOND);
    assert_eq!((world.probes().lies_proven, world.probes().branches_dropped, world.probes().truncations), (1, 0, 0));

    let requests: Vec<_> = world.others(liar).into_iter().map(|node| world.ask_at(OTHER, node)).collect();
    world.run_for(10 * SECOND);
    assert!(requests.into_iter().all(|request| world.answer(request).is_none()));
}

#[test]
fn nodes_renew_their_leases_one_at_a_time() {
    let mut world = calm_with_rules(3, RuleSet::Leased);
    world.await_leader();
    for _ in 0..1_800 {
        world.run_for(SECOND / 10);
        assert!(world.running().len() >= 2);
    }
    // Each after 45 seconds.
    assert!((9..=12).contains(&world.probes().lease_restarts), "{:?}", world.probes());
    assert!(world.listed().into_iter().all(|node| !is_suspended(&world, node)));
    world.end_well();
}

#[test]
fn a_suspended_node_gets_nothing_and_a_quorum_remains() {
    let mut world = calm_with_rules(3, RuleSet::Leased);
    let leader = world.await_leader();
    let [first, second] = world.others(leader)[..] else { unreachable!("there are three") };
    world.run_for(SECOND);
    let epoch = world.status(leader).unwrap().epoch;
    world.isolate(first);
    world.run_for(75 * SECOND);
    assert!(is_suspended(&world, first));

    world.rejoin(first);
    let leader = world.await_listed_leader();
    write(&mut world, leader);
    world.run_for(5 * SECOND);
    assert!(world.status(leader).unwrap().epoch > epoch);
    assert!(world.status(first).is_none_or(|status| status.epoch == epoch));

    world.kill(second);
    world.run_for(120 * SECOND);
    world.start(second);
    world.run_for(30 * SECOND);
    assert_eq!(world.listed().into_iter().filter(|node| is_suspended(&world, *node)).count(), 1);
    let leader = world.await_listed_leader();
    write(&mut world, leader);
}

#[test]
fn a_network_that_was_down_renews_as_it_starts() {
    let mut world = calm_with_rules(3, RuleSet::Leased);
    world.await_leader();
    world.run_for(SECOND);
    world.crash_all_for(600 * SECOND);
    world.run_for(610 * SECOND);
    for node in world.listed() {
        let entry = world.tables().node(node).unwrap().unwrap();
        assert!(world.tables().lease(node, &entry).unwrap().is_some_and(|lease| lease.launch.is_some()), "node {node}");
    }
    assert_eq!(world.probes().lease_restarts, 0);
    world.end_well();
}

#[test]
fn a_validator_that_lags_behind_renews_its_lease() {
    let (mut world, validator) = (calm_with_rules(4, RuleSet::Leased), NodeId(4));
    world.await_leader();
    world.run_for(SECOND);
    let last = world.status(validator).unwrap().committed;
    world.slow_syncs(validator, 3_600 * SECOND);
    world.run_for(40 * SECOND);
    let leader = world.await_listed_leader();
    write(&mut world, leader);
    assert_eq!(world.status(validator).unwrap().committed, last);

    world.run_to("the validator restarts", |world| world.status(validator).is_none());
    world.slow_syncs(validator, 1_000);
    world.run_for(30 * SECOND);
    assert!(!is_suspended(&world, validator));
}

/// A network whose next transaction can use a speculation, and its leader.
fn ready_to_speculate() -> (World, NodeId) {
    let mut world = calm_with_rules(5, RuleSet::Validated);
    let leader = world.await_leader();
    // The validator's join is the second transaction, and the simulated adapter refuses the speculation of every third.
    write(&mut world, leader);
    (world, leader)
}

#[test]
fn a_wrong_speculation_convicts_the_follower_and_not_the_leader() {
    let (mut world, leader) = ready_to_speculate();
    let liar = world.lie(Lie::ForgeSpeculation);
    write(&mut world, liar);
    assert_eq!(world.probes().speculations_used, 1);
    world.run_to("the follower is ejected", |world| !world.listed().contains(&liar));
    assert_eq!((world.leader(), world.listed().len()), (Some(leader), 4));
    world.end_well();
}

#[test]
fn a_leader_cannot_blame_its_forgery_on_a_speculation() {
    let (mut world, _) = ready_to_speculate();
    let leader = world.lie(Lie::ForgeWriteSet);
    let follower = world.others(leader)[0];
    write(&mut world, follower);
    assert_eq!(world.probes().speculations_used, 1);
    world.run_to("the leader is ejected", |world| !world.listed().contains(&leader));
    world.end_well();
}

#[test]
fn half_of_the_voters_can_prevent_every_commit() {
    for (nodes, rules) in [(4, RuleSet::Default), (5, RuleSet::Validated)] {
        let mut world = calm_with_rules(nodes, rules);
        let leader = world.await_leader();
        world.others(leader)[..2].iter().for_each(|voter| world.isolate(*voter));
        let request = world.ask_at(ONE, leader);
        world.run_for(30_000_000);
        assert_eq!(world.answer(request), None);
    }
}
