//! Fees rise as far as the cap, and no further.

use bitcoin::Transaction;
use bitcoin::consensus::encode::deserialize_hex;
use serde_json::json;
use synod_regtest::{World, recipient};

use crate::{has_alert, withdrawal_statuses, world};

fn signed(world: &mut World) -> Transaction {
    deserialize_hex(&world.status().transaction.unwrap().signed.unwrap()).unwrap()
}

fn with_reserve(reserve: u64) -> World {
    let mut world = world();
    let spare = world.status().vault.unwrap().reserve - reserve;
    world.configure(&json!({"fee_rate_max": 2})).unwrap();
    world.settle(json!({"debt": "reserve", "amount": spare, "remedy": "credit", "to": crate::account(2)}));
    world.configure(&json!({"fee_rate_max": 200})).unwrap();
    world
}

/// Signs a batch of withdrawals at `rate`, whose owners accept no more.
fn with_batch(mut world: World, rate: u64) -> World {
    world.configure(&json!({"fee_rate_min": rate})).unwrap();
    (0..100).for_each(|number| world.withdraw(1, recipient(number), 100_000, 142 * rate));
    world.run();
    world
}

#[test]
fn an_evicted_batch_does_not_freeze_a_small_reserve() {
    for rate in [20, 60] {
        let mut world = with_batch(with_reserve(160_000), rate);
        world.mined_from = 200;
        world.withdraw(1, recipient(200), 10_000_000, 1_000_000);
        world.mine(36);
        assert_eq!(withdrawal_statuses(&mut world).pop().unwrap(), "paid", "from {rate} sat/vB");
        assert_eq!(world.status().unpaid, 0);
    }
}

#[test]
fn each_raise_outbids_a_batch_that_stays_in_mempools() {
    let mut world = with_batch(world(), 10);
    world.mined_from = u64::MAX;
    let mut last = signed(&mut world);
    for _ in 0..12 {
        world.mine(3);
        let next = signed(&mut world);
        assert!(next == last || world.chain.fee(&next) >= world.chain.fee(&last) + next.vsize() as u64);
        last = next;
    }
    assert_eq!(world.chain.fee_rate(&last), 200);
    assert!(has_alert(&mut world, "offers 200 sat/vB"));
}

#[test]
fn a_pause_cancels_a_batch_within_the_cap() {
    let mut world = with_batch(world(), 20);
    world.configure(&json!({"paused": true, "fee_rate_max": 50})).unwrap();
    world.run();
    let cancellation = signed(&mut world);
    assert!(cancellation.output.len() == 1 && world.chain.fee_rate(&cancellation) <= 50);
}

#[test]
fn a_much_higher_estimate_replaces_at_once() {
    let mut world = world();
    world.withdraw(1, recipient(1), 1_000_000, 50_000);
    world.run();
    (world.fee_rate, world.mined_from) = (Some(300), 300);
    world.mine(1);
    assert_eq!(world.status().transaction.unwrap().fee_rate, 200);
    assert!(has_alert(&mut world, "exceeds fee_rate_max"));
}

#[test]
fn a_key_whose_holder_is_down_delays_only_its_own_deposit() {
    let mut world = world();
    let oldest = world.address(2);
    world.set_voters([1, 2, 3, 5]);
    world.mine(7);
    let older = world.address(3);
    world.configure(&json!({"key_epoch": 1})).unwrap();
    world.mine(7);
    world.signers.retain(|node, _| ![3, 4].contains(node));
    world.chain.pay(&[(oldest, 200_000), (older, 200_000)]);
    world.mine(2);
    world.wait(35);
    world.run();
    world.mine(6);
    assert_eq!(Vec::from_iter(world.balances.into_keys()), [1, 3]);
}

#[test]
fn a_top_up_lets_a_late_replacement_outbid_the_batch() {
    let mut world = with_batch(with_reserve(40_000), 20);
    world.mined_from = 1_000;
    let mut highest_fee = 0;
    for _ in 0..10 {
        world.mine(3);
        let version = signed(&mut world);
        highest_fee = highest_fee.max(world.chain.fee(&version));
    }
    let vault = world.vault_script();
    world.chain.pay(&[(vault, 1_000_000)]);
    world.mine(3);
    let last = signed(&mut world);
    assert!(world.chain.fee(&last) > highest_fee && world.chain.fee_rate(&last) == 200);
}
