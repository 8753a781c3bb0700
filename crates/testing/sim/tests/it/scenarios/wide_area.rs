//! Links with delay and little bandwidth. The simulator's blocks contain each message twice.

use synod_sim::World;
use synod_sim::scenario::wide;
use synod_sim::swarm::Decision;
use synod_types::{NodeId, View};

use super::ONE;

const SECOND: u64 = 1_000_000;

fn views(world: &World) -> Vec<View> {
    world.running().into_iter().map(|node| world.status(node).unwrap().view).collect()
}

/// The microseconds until a small write at `node` is answered.
fn small_write(world: &mut World, node: NodeId) -> u64 {
    let (began, request) = (world.now(), world.ask_at(ONE, node));
    world.await_answer(request);
    world.now().since(began)
}

/// One actor sends 2.5 MiB, which take over six seconds, and small writes beside them.
#[test]
fn large_writes_fill_the_link_and_let_small_ones_pass() {
    for is_forwarded in [false, true] {
        let mut world = wide(3, 80, 10);
        let leader = world.await_leader();
        let follower = world.others(leader)[0];
        let (before, began, sent) = (views(&world), world.now(), world.sent_bytes(leader, follower));
        let large: Vec<_> =
            (0..40).map(|_| world.ask_large_at(ONE, if is_forwarded { follower } else { leader })).collect();
        let mut waits = Vec::new();
        while large.iter().any(|request| world.answer(*request).is_none()) {
            assert!(waits.len() < 100, "the large writes are not answered");
            waits.push(small_write(&mut world, [leader, follower][waits.len() % 2]));
        }
        let bits = (world.sent_bytes(leader, follower) - sent) * 8;
        let percent = bits * 100 / (10 * world.now().since(began));
        assert!(percent >= 80 && waits.iter().all(|wait| *wait < 2 * SECOND), "{percent} %, {waits:?}");
        assert_eq!(views(&world), before);
        world.end_well();
    }
}

/// Each block takes several election timeouts. So does the request on its way to the leader.
#[test]
fn one_huge_write_causes_no_election_and_no_copies() {
    for (round_trip_ms, mbit) in [(80, 10), (300, 5)] {
        let mut world = wide(3, round_trip_ms, mbit);
        let leader = world.await_leader();
        world.run_for(SECOND);
        let (before, follower) = (views(&world), world.others(leader)[0]);
        let request = world.ask_huge_at(ONE, follower, 16);
        world.await_answer(request);
        world.run_for(3 * SECOND);
        let sent = [(follower, leader), (leader, follower)].map(|(from, to)| world.sent_bytes(from, to) >> 19);
        assert_eq!((views(&world), sent), (before, [2, 4]), "{round_trip_ms} ms, in halves of a MiB");
        world.end_well();
    }
}

#[test]
fn a_backlog_is_refused_without_an_election() {
    let mut world = wide(3, 300, 5);
    let leader = world.await_leader();
    let before = views(&world);
    let large: Vec<_> = (0..100).map(|_| world.ask_large_at(ONE, leader)).collect();
    world.run_for(12 * SECOND);
    let answered = large.iter().filter(|request| world.answer(**request).is_some()).count();
    assert!(answered >= 27, "the link carries 31 in ten seconds: {answered}");
    assert_eq!((world.probes().refused as usize, views(&world)), (100 - answered, before));
    assert!(small_write(&mut world, leader) < SECOND / 2);
}

#[test]
fn thirty_one_distant_nodes_commit_and_replace_their_leader() {
    let mut world = wide(31, 200, 100);
    let leader = world.await_leader();
    world.run_for(SECOND);
    // A quorum of 16 needs one relay.
    let hops = |world: &mut World, node| (small_write(world, node) + 50_000) / 100_000;
    let follower = world.others(leader)[0];
    assert_eq!([leader, follower].map(|node| hops(&mut world, node)), [3, 5]);
    world.kill(leader);
    let next = world.await_successor(leader);
    small_write(&mut world, next);
}

/// Two nodes are 2 ms apart, and three are 200 ms away.
#[test]
fn a_commit_quorum_of_two_takes_the_near_round_trip() {
    let mut world = wide(5, 200, 100);
    let leader = world.await_leader();
    let near = world.others(leader)[0];
    world.set_round_trip(leader, near, 2);
    assert!(small_write(&mut world, leader) >= 200_000);
    world.decide(Decision::SetQuorums { commit: Some(2), two_owners: false });
    world.await_decisions();
    world.run_for(SECOND);
    let request = world.ask_at(ONE, leader);
    let (began, txid) = (world.now(), world.await_answer(request).txid);
    assert!(world.now().since(began) < 20_000, "{}", world.now().since(began));

    // Only the near nodes have the write. The other three are a majority, but must not elect a leader without it.
    [leader, near].into_iter().for_each(|node| world.kill(node));
    world.run_for(10 * SECOND);
    assert_eq!(world.leader(), None);
    world.start(near);
    let next = world.await_successor(leader);
    world.run_to("the write is committed there", |world| world.status(next).unwrap().committed >= txid);
    world.end_well();
}
