//! Disks that hang, and disks that are merely slow.

use synod_sim::scenario::{calm, calm_with_rules};
use synod_sim::swarm::{Decision, RuleSet};
use synod_sim::world::World;
use synod_types::{NodeId, View};

use super::{ONE, OTHER};

const SECOND: u64 = 1_000_000;

const MODES: [(u64, RuleSet); 2] = [(3, RuleSet::Default), (4, RuleSet::Cosigned)];

fn view(world: &World, node: NodeId) -> View {
    world.status(node).expect("the node runs").view
}

/// Writes at `node` several times a second, for `seconds`. Returns the longest wait for an answer, in microseconds.
fn keep_writing(world: &mut World, node: NodeId, seconds: u64) -> u64 {
    let until = world.now().plus(seconds * SECOND);
    let mut longest = 0;
    while world.now() < until {
        let asked_at = world.now();
        let request = world.ask_at(ONE, node);
        world.await_answer(request);
        longest = longest.max(world.now().since(asked_at));
        world.run_for(SECOND / 4);
    }
    longest
}

#[test]
fn a_write_at_a_leader_with_a_hung_disk_runs_once() {
    for (nodes, rules) in MODES {
        let mut world = calm_with_rules(nodes, rules);
        let leader = world.await_leader();
        world.stall_disk(leader);
        let request = world.ask_at(ONE, leader);
        world.run_for(6 * SECOND);
        let successor = world.leader().expect("a node leads");
        assert_ne!(successor, leader);
        assert_eq!((world.answer(request), world.probes().refused), (None, 1), "its client was sent on");
        world.ask_again_at(ONE, request, successor);
        assert_eq!(world.await_answer(request).txid.view.0 + 1, view(&world, successor).0, "the first attempt counts");
        world.end_well();
    }
}

#[test]
fn each_leader_with_a_hung_disk_hands_over_however_often() {
    let mut world = calm(3);
    for _ in 0..8 {
        let leader = world.await_leader();
        world.stall_disk(leader);
        let follower = world.others(leader)[0];
        assert!(keep_writing(&mut world, follower, 1) < 4 * SECOND);
        world.resume_disk(leader);
        world.run_for(SECOND);
    }
    world.end_well();
}

#[test]
fn the_successor_is_no_voter_with_a_hung_disk() {
    for place in 0..4 {
        let mut world = calm(5);
        let leader = world.await_leader();
        let followers = world.others(leader);
        let before = view(&world, leader);
        world.stall_disk(leader);
        world.stall_disk(followers[place]);
        let healthy = followers[(place + 1) % 4];
        assert!(keep_writing(&mut world, healthy, 1) < 3 * SECOND + SECOND / 2);
        assert_eq!(view(&world, healthy).0, before.0 + 1);
        world.end_well();
    }
}

#[test]
fn a_followers_hung_disk_changes_no_leader() {
    for (nodes, rules) in [MODES[0], MODES[1], (7, RuleSet::Default)] {
        let mut world = calm_with_rules(nodes, rules);
        let leader = world.await_leader();
        let followers = world.others(leader);
        keep_writing(&mut world, leader, 1);
        let before = view(&world, leader);
        world.stall_disk(followers[0]);
        world.ask_at(OTHER, followers[0]);
        assert!(keep_writing(&mut world, followers[1], 40) < SECOND / 10, "{nodes} nodes");
        assert_eq!(view(&world, leader), before, "{nodes} nodes");
        world.end_well();
    }
}

#[test]
fn a_cosigner_with_a_hung_disk_delays_no_turn() {
    let mut world = calm_with_rules(4, RuleSet::Cosigned);
    world.await_leader();
    world.decide(Decision::ShortenTurns);
    world.await_decisions();
    let leader = world.await_leader();
    let stalled = world.others(leader)[0];
    world.stall_disk(stalled);
    keep_writing(&mut world, leader, 5);
    let before = view(&world, leader);
    let longest = keep_writing(&mut world, leader, 40);
    assert!(longest < SECOND / 2, "{longest} us");
    assert!(view(&world, leader).0 > before.0 + 8, "each voter has had two turns");
    world.end_well();
}

#[test]
fn disks_that_are_all_slow_cause_no_election() {
    let mut world = calm(3);
    let leader = world.await_leader();
    let before = view(&world, leader);
    for (node, sync) in
        [(leader, 7 * SECOND), (world.others(leader)[0], 4 * SECOND), (world.others(leader)[1], 5 * SECOND)]
    {
        world.slow_syncs(node, sync);
    }
    // The leader compares the disks by its last entry, so it needs a pause in which a quorum stores that.
    for pause in [SECOND; 60].into_iter().chain([20 * SECOND; 4]) {
        world.ask_at(ONE, leader);
        world.run_for(pause);
    }
    assert_eq!((world.leader(), view(&world, leader)), (Some(leader), before));
    assert!(world.probes().answered > 0);
    world.end_well();
}

#[test]
fn a_sole_node_keeps_leading_and_answers_later() {
    let mut world = calm(1);
    let leader = world.await_leader();
    let before = view(&world, leader);
    world.stall_disk(leader);
    world.ask_at(ONE, leader);
    world.run_for(60 * SECOND);
    assert!(world.status(leader).is_some_and(|status| status.disk_stalled));
    let request = world.ask_at(OTHER, leader);
    world.run_for(SECOND);
    world.resume_disk(leader);
    world.await_answer(request);
    assert_eq!((world.leader(), view(&world, leader)), (Some(leader), before));
    world.end_well();
}

#[test]
fn the_network_returns_after_all_disks_have_hung() {
    for (nodes, rules) in MODES {
        let mut world = calm_with_rules(nodes, rules);
        let leader = world.await_leader();
        world.nodes().to_vec().into_iter().for_each(|node| world.stall_disk(node));
        world.ask_at(ONE, leader);
        world.run_for(90 * SECOND);
        world.end_well();
    }
}

#[test]
fn a_pause_of_the_process_is_no_stall() {
    let mut world = calm(1);
    let leader = world.await_leader();
    world.slow_syncs(leader, SECOND / 2);
    world.ask_at(ONE, leader);
    world.run_for(SECOND / 10);
    world.pause(leader, 20 * SECOND);
    let has_stalled = |world: &World| world.status(leader).is_some_and(|status| status.disk_stalled);
    assert_eq!(world.run_while_not(25 * SECOND, has_stalled), Ok(false));
    world.end_well();
}
