//! Networks with co-signatures: the price in virtual time, and the replacement of their nodes.

use synod_governance::{Action, RemoveNode};
use synod_node::Role;
use synod_sim::consortium::RESERVE;
use synod_sim::scenario::calm_with_rules;
use synod_sim::swarm::{Decision, RuleSet};
use synod_sim::{Swarm, World};
use synod_types::NodeId;

use super::ONE;

const ROUND_TRIP_MS: u64 = 100;

/// The round trips of a write at the leader, and of one at a follower.
fn round_trips(rules: RuleSet) -> [u64; 2] {
    let mut world = calm_with_rules(4, rules);
    for node in world.nodes().to_vec() {
        world.others(node).into_iter().for_each(|other| world.set_round_trip(node, other, ROUND_TRIP_MS));
    }
    let leader = world.await_leader();
    let trips = [leader, world.others(leader)[0]].map(|node| {
        world.run_for(2_000_000);
        let (began, request) = (world.now(), world.ask_at(ONE, node));
        world.await_answer(request);
        (world.now().since(began) / 1_000 + ROUND_TRIP_MS / 4) / ROUND_TRIP_MS
    });
    world.end_well();
    trips
}

#[test]
fn a_certificate_takes_one_more_round_trip() {
    assert_eq!([RuleSet::Default, RuleSet::Signed].map(round_trips), [[1, 2], [2, 3]]);
}

#[test]
fn new_nodes_join_after_the_founding_nodes_are_gone() {
    let swarm = Swarm { rules: RuleSet::Cosigned, new_nodes: RESERVE, ..Swarm::calm(4) };
    let mut world = World::new(4, swarm, false);
    world.await_leader();
    for founder in (1..=4).map(NodeId) {
        let successor = NodeId(founder.0 + 4);
        world.decide(Decision::AddNode);
        world.run_to("the successor is listed", |world| world.listed().contains(&successor));
        world.start(successor);
        world.run_to("the successor votes", |world| {
            world.status(successor).is_some_and(|status| matches!(status.role, Role::Follower | Role::Leader))
        });
        world.decide_on(Action::RemoveNode(RemoveNode { node: founder }));
        world.await_decisions();
        world.kill(founder);
    }
    assert_eq!(world.listed(), [5, 6, 7, 8].map(NodeId));
    world.end_well();
}
