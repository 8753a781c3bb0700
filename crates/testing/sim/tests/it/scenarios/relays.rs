//! Broadcast trees and proxies. The simulator's blocks contain each message twice.

use synod_sim::World;
use synod_sim::scenario::{calm, calm_with_new_nodes, calm_with_rules, wide};
use synod_sim::swarm::{Decision, RuleSet};
use synod_types::NodeId;

use super::ONE;

const SECOND: u64 = 1_000_000;

/// A network whose leader has built its tree.
fn settled(mut world: World) -> (World, NodeId) {
    let leader = world.await_leader();
    world.run_for(SECOND);
    (world, leader)
}

fn sent_by_each(world: &World) -> Vec<u64> {
    let sent = |from| world.others(from).into_iter().map(|to| world.sent_bytes(from, to)).sum();
    world.nodes().iter().copied().map(sent).collect()
}

/// The microseconds until all running nodes have committed a write.
fn spread(world: &mut World, ask: impl FnOnce(&mut World) -> usize) -> u64 {
    let (began, request) = (world.now(), ask(world));
    let txid = world.await_answer(request).txid;
    let has_it = |world: &World, node| world.status(node).unwrap().committed >= txid;
    world.run_to("all have the write", |world| world.running().into_iter().all(|node| has_it(world, node)));
    world.now().since(began)
}

/// How many copies of a large block each node sends.
fn copies(world: &mut World, leader: NodeId) -> Vec<(NodeId, u64)> {
    let before = sent_by_each(world);
    spread(world, |world| world.ask_huge_at(ONE, leader, 2));
    let size = world.committed().last().unwrap().payload.len() as u64;
    let sent = sent_by_each(world).into_iter().zip(before).map(|(after, before)| (after - before) / size);
    world.nodes().iter().copied().zip(sent).collect()
}

fn a_relay(world: &mut World, leader: NodeId) -> NodeId {
    let before: Vec<_> = world.others(leader).into_iter().map(|node| (node, world.sent_bytes(leader, node))).collect();
    copies(world, leader);
    before.into_iter().max_by_key(|(node, sent)| world.sent_bytes(leader, *node) - sent).unwrap().0
}

#[test]
fn none_of_fifty_nodes_sends_more_than_four_copies_and_a_killed_relay_costs_less_than_a_second() {
    let (mut world, leader) = settled(wide(50, 80, 100));
    let sent = copies(&mut world, leader);
    assert!(sent.contains(&(leader, 4)) && sent.iter().all(|(_, copies)| *copies <= 4), "{sent:?}");
    assert_eq!(sent.iter().map(|(_, copies)| copies).sum::<u64>(), 49);

    let (relay, view) = (a_relay(&mut world, leader), world.status(leader).unwrap().view);
    let took = spread(&mut world, |world| {
        let request = world.ask_at(ONE, leader);
        world.run_for(20_000);
        world.kill(relay);
        request
    });
    assert!(took < SECOND, "{took}");
    world.run_for(SECOND - took);
    let sent = copies(&mut world, leader);
    assert!(sent.contains(&(leader, 4)), "{sent:?}");
    assert_eq!(world.status(leader).unwrap().view, view);
}

#[test]
fn a_silent_relay_is_replaced_within_a_second() {
    let (mut world, leader) = settled(calm(12));
    let relay = a_relay(&mut world, leader);
    world.isolate(relay);
    let (began, request) = (world.now(), world.ask_at(ONE, leader));
    let txid = world.await_answer(request).txid;
    assert!(world.now().since(began) < SECOND / 10, "the others are a quorum");
    world.run_for(SECOND - world.now().since(began));
    assert!(world.others(relay).into_iter().all(|node| world.status(node).unwrap().committed >= txid));
    world.rejoin(relay);
    world.end_well();
}

#[test]
fn nodes_that_reach_only_the_leader_get_their_blocks_from_it() {
    let (mut world, leader) = settled(calm(12));
    let (followers, view) = (world.others(leader), world.status(leader).unwrap().view);
    for (place, node) in followers.iter().enumerate() {
        world.set_partition(&[*node], &followers[..place], true);
    }
    let took = spread(&mut world, |world| world.ask_at(ONE, leader));
    assert!(took < 2 * SECOND, "{took}");
    assert_eq!(world.status(leader).unwrap().view, view);
}

#[test]
fn a_node_without_a_channel_to_the_leader_is_served_through_another() {
    for nodes in [3, 12] {
        let (mut world, leader) = settled(calm_with_new_nodes(nodes));
        let (view, others) = (world.status(leader).unwrap().view, world.others(leader));
        let (far, proxy) = (others[0], others[nodes as usize - 2]);
        let mut severed = Vec::new();
        for node in world.others(far).into_iter().filter(|node| *node != proxy) {
            severed.extend(world.sever(far, node));
        }
        world.run_for(6 * SECOND);
        assert!(spread(&mut world, |world| world.ask_at(ONE, far)) < SECOND / 10);
        let confirmed = world.probes().read_indexes;
        world.read_index_at(far);
        world.run_to("the read is confirmed", |world| world.probes().read_indexes > confirmed);

        // A new node begins an epoch, whose keys the far one needs.
        world.decide(Decision::AddNode);
        world.start_new_nodes();
        world.await_decisions();
        let request = world.ask_at(ONE, far);
        let txid = world.await_answer(request).txid;
        world.run_to("it has the write", |world| world.status(far).unwrap().committed >= txid);
        assert_eq!(world.status(far).unwrap().view, view);
        world.unblock(&severed);
        world.end_well();
    }
}

#[test]
fn a_followers_statements_do_not_grow_with_the_network() {
    let sent_to_followers = |nodes| {
        let (mut world, leader) = settled(calm(nodes));
        world.run_for(2 * SECOND);
        let leaf = copies(&mut world, leader).into_iter().find(|(_, copies)| *copies == 0).unwrap().0;
        let sent = |world: &World| {
            world.others(leader).iter().filter(|to| **to != leaf).map(|to| world.sent_bytes(leaf, *to)).sum::<u64>()
        };
        let before = sent(&world);
        for _ in 0..20 {
            world.ask_at(ONE, leader);
            world.run_for(SECOND / 20);
        }
        sent(&world) - before
    };
    let (few, many) = (sent_to_followers(5), sent_to_followers(25));
    assert!(many < few * 3 / 2, "{few} bytes, then {many}");
}

#[test]
fn a_relay_that_passes_nothing_on_does_not_stop_certificates() {
    let (mut world, leader) = settled(calm_with_rules(13, RuleSet::Cosigned));
    let sent = copies(&mut world, leader);
    let (relay, _) = sent.into_iter().find(|(node, copies)| *node != leader && *copies > 0).expect("a relay");
    let mut followers = world.others(leader);
    followers.retain(|node| *node != relay);
    world.set_partition(&[relay], &followers, true);
    let request = world.ask_at(ONE, leader);
    let txid = world.await_answer(request).txid;
    world.run_for(2 * SECOND);
    assert!(followers.iter().all(|node| world.status(*node).unwrap().committed >= txid));
    assert_eq!(world.leader(), Some(leader));
}
