//! Members rotate the service key while faults occur.

use synod_sim::World;
use synod_sim::scenario::calm_with_new_nodes;
use synod_sim::swarm::{Decision, Target};
use synod_types::TxId;

use super::ONE;

/// Writes at the current leader and returns the transaction.
fn write(world: &mut World) -> TxId {
    let leader = world.await_listed_leader();
    let request = world.ask_at(ONE, leader);
    world.await_answer(request).txid
}

/// Requests the receipts of these transactions from every listed node. The audit verifies each with the key of its
/// transaction.
fn check_receipts(world: &mut World, txids: &[TxId]) {
    // Long enough for followers to learn the commit index.
    world.run_for(1_000_000);
    let before = world.probes().receipts;
    let listed = world.listed();
    for (node, txid) in listed.iter().flat_map(|node| txids.iter().map(move |txid| (*node, *txid))) {
        world.receipt_at(node, txid);
    }
    world.run_for(1_000_000);
    assert_eq!(world.probes().receipts - before, (listed.len() * txids.len()) as u64);
}

#[test]
fn receipts_verify_across_rotations_and_restarts() {
    let mut world = calm_with_new_nodes(3);
    let mut txids = vec![write(&mut world)];
    for _ in 0..3 {
        world.decide(Decision::RotateService);
        world.await_decisions();
        txids.push(write(&mut world));
    }
    assert_eq!(world.final_probes().rotations, 3);
    check_receipts(&mut world, &txids);
    world.crash_all_for(10_000);
    txids.push(write(&mut world));
    check_receipts(&mut world, &txids);
    world.end_well();
}

#[test]
fn partitions_during_a_rotation_leave_one_service_key() {
    let mut world = calm_with_new_nodes(3);
    let mut txids = vec![write(&mut world)];
    for _ in 0..8 {
        let leader = world.await_leader();
        world.decide(Decision::RotateService);
        for _ in 0..6 {
            world.run_for(1_700);
            world.isolate(leader);
            world.run_for(900_000);
            world.rejoin(leader);
        }
        world.await_decisions();
        txids.push(write(&mut world));
    }
    assert_eq!(world.final_probes().rotations, 8);
    check_receipts(&mut world, &txids);
    world.end_well();
}

#[test]
fn nodes_added_with_a_rotation_know_every_service_key() {
    let mut world = calm_with_new_nodes(3);
    let mut txids = vec![write(&mut world)];
    for target in [Target::Leader, Target::Anyone] {
        world.decide(Decision::RotateServiceAndReplaceNode { target });
        world.run_for(1_000_000);
        world.start_new_nodes();
        world.await_decisions();
        txids.push(write(&mut world));
    }
    // A replacement that takes the last node from an organisation causes a further rotation.
    assert!((2..=4).contains(&world.final_probes().rotations));
    check_receipts(&mut world, &txids);
    world.end_well();
}
