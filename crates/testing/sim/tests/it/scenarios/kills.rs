//! How soon writes continue after processes are killed, if a supervisor starts them again.

use synod_sim::scenario::calm;

use super::{ONE, OTHER};

/// The pause of the sandbox's supervisor before a restart, in microseconds.
const RESTARTED_AFTER: u64 = 100_000;

/// The longest gap between the kill and the next acknowledged write, in microseconds: two election timeouts.
const GAP_MAX: u64 = 2_000_000;

#[test]
fn writes_continue_soon_after_the_leader_is_killed() {
    check(10, 0);
}

#[test]
fn writes_continue_soon_after_a_majority_is_killed() {
    check(2, 1);
}

#[test]
fn writes_continue_soon_after_all_nodes_are_killed() {
    check(2, 2);
}

/// In each round, kills the leader of three nodes together with `follower_count` followers.
fn check(rounds: usize, follower_count: usize) {
    let mut world = calm(3);
    for round in 1..=rounds {
        let leader = world.await_leader();
        let request = world.ask_at(ONE, leader);
        let view = world.await_answer(request).txid.view;

        let mut victims = world.others(leader);
        victims.truncate(follower_count);
        victims.push(leader);
        let killed_at = world.now();
        for victim in &victims {
            world.kill(*victim);
        }
        world.run_for(RESTARTED_AFTER);
        for victim in &victims {
            world.start(*victim);
        }

        let successor = world.await_listed_leader();
        let request = world.ask_at(OTHER, successor);
        assert!(world.await_answer(request).txid.view > view);
        let gap = world.now().since(killed_at);
        assert!(gap <= GAP_MAX, "round {round}: writes continued {gap} us after the kill");
    }
    world.end_well();
}
