//! Leaders that cannot read the records that a follower needs.

use synod_sim::scenario::calm;
use synod_sim::world::World;
use synod_types::{NodeId, TxId, View};

use super::ONE;

const ALWAYS: u32 = 1_000_000;

#[test]
fn a_leader_with_unreadable_records_hands_over() {
    let Lagging { mut world, leader, healthy, away, .. } = lagging();
    let lacked = world.committed().len() as u64;
    world.fail_reads(leader, ALWAYS);
    world.start(away);
    world.run_to("it has caught up", |world| world.synced(away).0 >= lacked);
    assert_eq!(world.leader(), Some(healthy));
    world.end_well();
}

#[test]
fn hand_overs_end_if_no_voter_can_read_the_records() {
    let Lagging { mut world, leader, healthy, away, .. } = lagging();
    let before = view(&world, leader);
    world.fail_reads(leader, ALWAYS);
    world.fail_reads(healthy, ALWAYS);
    world.start(away);
    world.run_for(30_000_000);
    assert_eq!(view(&world, leader).0, before.0 + 2, "there and back");
    let request = world.ask_at(ONE, leader);
    world.await_answer(request);
    world.end_well();
}

#[test]
fn failed_reads_for_clients_cause_no_hand_over() {
    let Lagging { mut world, leader, written, .. } = lagging();
    let before = view(&world, leader);
    world.fail_reads(leader, ALWAYS);
    for _ in 0..20 {
        world.receipt_at(leader, written);
        world.run_for(250_000);
    }
    assert_eq!(view(&world, leader), before);
    world.end_well();
}

/// Three nodes, of which one is down and has missed entries that are no longer in memory.
struct Lagging {
    world: World,
    leader: NodeId,
    healthy: NodeId,
    away: NodeId,
    written: TxId,
}

fn lagging() -> Lagging {
    let mut world = calm(3);
    let leader = world.await_leader();
    let away = world.others(leader)[0];
    let healthy = world.others(leader)[1];
    world.crash_for(away, 60_000_000);
    let mut written = TxId::default();
    for _ in 0..5 {
        let request = world.ask_at(ONE, leader);
        written = world.await_answer(request).txid;
    }
    Lagging { world, leader, healthy, away, written }
}

fn view(world: &World, node: NodeId) -> View {
    world.status(node).expect("the node runs").view
}
