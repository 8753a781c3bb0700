//! The price of co-signatures, in virtual time.

use synod_sim::scenario::calm_with_rules;
use synod_sim::swarm::RuleSet;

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
