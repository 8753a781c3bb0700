//! Caps, the pause, and what stops the vault.

use serde_json::json;
use synod_regtest::{World, recipient};

use crate::{DEPOSIT_FEE, deposit_statuses, has_alert, withdrawal_statuses, world};

#[test]
fn caps_make_deposits_and_withdrawals_wait() {
    let mut world = world();
    world.configure(&json!({"withdrawals_per_day": 3_000_000, "vault_max": 130_000_000})).unwrap();
    [2_000_000, 2_000_000, 10_000, 3_000_001]
        .into_iter()
        .for_each(|amount| world.withdraw(1, recipient(1), amount, 1_000));
    [(2, 60_000_000), (3, 90_000_000), (4, 1_000_000)].into_iter().for_each(|(account, value)| {
        world.deposit(account, value);
        world.mine(1);
    });
    world.mine(20);
    assert_eq!(withdrawal_statuses(&mut world), ["paid", "waiting", "waiting", "returned"]);
    assert_eq!(deposit_statuses(&mut world), ["minted", "waiting", "waiting", "minted"]);
    world.wait(25 * 3_600);
    world.mine(8);
    assert_eq!(withdrawal_statuses(&mut world), ["paid", "paid", "paid", "returned"]);
    assert_eq!(deposit_statuses(&mut world), ["minted", "minted", "waiting", "minted"]);
}

#[test]
fn a_pause_stops_mints_but_not_the_rotation() {
    let mut world = world();
    world.deposit(2, 200_000);
    world.mine(3);
    world.configure(&json!({"paused": true})).unwrap();
    world.deposit(3, 200_000);
    world.mine(8);
    assert_eq!(deposit_statuses(&mut world), ["minted", "minting", "waiting"]);
    let before = world.status().vault.unwrap().outpoint;
    world.wait(24 * 3_600);
    world.mine(7);
    assert!(world.status().vault.unwrap().outpoint != before && world.balances.len() == 1);
    world.configure(&json!({"paused": false})).unwrap();
    world.mine(7);
    assert_eq!(world.balances.len(), 3);
}

#[test]
fn deposits_wait_for_a_reserve() {
    let mut world = world();
    world.configure(&json!({"fee_rate_max": 2_000, "deposit_min": 400_000})).unwrap();
    world.deposit(2, 500_000);
    world.mine(8);
    assert!(has_alert(&mut world, "reserve is below") && !world.balances.contains_key(&2));
    let vault = world.vault_script();
    world.chain.pay(&[(vault, 1_000_000)]);
    world.mine(15);
    assert_eq!((world.balances[&2], world.status().alerts.len()), (500_000 - DEPOSIT_FEE, 0));
}

#[test]
fn a_deep_reorganisation_halts_until_the_vault_is_final_again() {
    let mut world = world();
    world.chain.undo(6);
    (0..7).for_each(|_| world.chain.mine(0, |_, _| false));
    world.withdraw(1, recipient(1), 1_000_000, 1_000);
    world.mine(5);
    assert!(has_alert(&mut world, "reorganisation") && world.status().transaction.is_none());
    assert_eq!(world.request(synod_regtest::ACTOR, "reserves", Some(b"")), Err("VaultHalted".into()));
    world.mine(7);
    assert_eq!(withdrawal_statuses(&mut world), ["paid"]);
}

#[test]
fn a_ledger_that_has_forgotten_a_payment_halts_until_members_name_a_vault() {
    let mut world = world();
    let older = (world.state.clone(), world.scanned.clone());
    world.withdraw(1, recipient(1), 1_000_000, 1_000);
    world.mine(7);
    (world.state, world.scanned) = older;
    world.withdraw(1, recipient(2), 1_000_000, 1_000);
    world.mine(7);
    assert!(has_alert(&mut world, "unknown transaction") && world.chain.paid_to(&recipient(2)).is_empty());
    let vault = world.vault_script();
    let first = world.status().keys.remove(0).descriptor;
    world.chain.add(synod_regtest::council_sweeps(&world.chain, &first, 1, &recipient(9)).remove(0));
    let [small, large] = [40_000_000, 60_000_000].map(|value| world.chain.pay(&[(vault.clone(), value)]));
    for (named, is_halted) in [(small, true), (large, false)] {
        world.configure(&json!({"new_vault": named.to_string()})).unwrap();
        world.mine(13);
        assert_eq!(has_alert(&mut world, "Nothing moves"), is_halted);
    }
    assert_eq!(withdrawal_statuses(&mut world), ["paid"]);
}

#[test]
fn a_deposit_that_the_council_has_taken_mints_nothing() {
    let mut world = world();
    let deposit = world.deposit(2, 200_000);
    world.withdraw(1, recipient(1), 1_000_000, 10_000);
    world.mined_from = 3;
    world.mine(2);
    world.chain.spend(deposit, &[(recipient(9), 100_000)]);
    world.mine(25);
    assert_eq!(
        (deposit_statuses(&mut world).pop().unwrap(), withdrawal_statuses(&mut world)),
        ("taken".into(), vec!["paid".into()])
    );
}

#[test]
fn a_token_cannot_withdraw_more_than_was_minted() {
    let mut world = World::funded(1, 4);
    world.balances.insert(1, 500_000);
    world.withdraw(1, recipient(1), 500_000, 1_000);
    world.mine(7);
    assert_eq!(
        (withdrawal_statuses(&mut world), world.status().vault.unwrap().value),
        (vec!["unbacked".into()], 1_000_000)
    );
}

#[test]
fn deposits_that_must_wait_hide_no_others() {
    let mut world = World::unconfigured(1);
    world.configure(&json!({"deposits_per_day": 1_000_000})).unwrap();
    world.set_voters(1..=4);
    world.run();
    let (large, vault) = (world.address(2), world.vault_script());
    world.chain.pay(&vec![(large, 1_000_001); 300]);
    world.mine(1);
    world.chain.pay(&[(vault, 1_000_000)]);
    world.deposit(3, 200_000);
    world.mine(13);
    assert_eq!(
        (world.balances[&3], deposit_statuses(&mut world).remove(0)),
        (200_000 - DEPOSIT_FEE, "too_large".into())
    );
    world.wait(48 * 3_600);
    assert!(has_alert(&mut world, "A deposit has waited"));
    world.mine(1);
    world.configure(&json!({"deposits_per_day": 100_000_000})).unwrap();
    world.mine(13);
    assert!(world.balances.contains_key(&2), "a higher cap counts at once");
}

#[test]
fn a_payment_to_the_reserve_rescues_a_slow_rotation() {
    let mut world = world();
    world.configure(&json!({"fee_rate_max": 10_000, "deposit_min": 2_000_000})).unwrap();
    (world.fee_rate, world.mined_from) = (Some(9_500), 9_500);
    let before = world.status().vault.unwrap().outpoint;
    world.wait(24 * 3_600);
    world.mine(10);
    assert!(world.status().transaction.is_some_and(|it| it.confirmations == 0 && it.fee_rate < 9_500));
    let vault = world.vault_script();
    world.chain.pay(&[(vault, 5_000_000)]);
    world.mine(12);
    assert_ne!(world.status().vault.unwrap().outpoint, before);
}

#[test]
fn a_key_without_its_holders_gets_no_addresses() {
    let mut world = world();
    world.set_voters([7]);
    let body = json!({"account": format!("0x{}", "02".repeat(20))}).to_string();
    assert_eq!(world.request(synod_regtest::ACTOR, "addresses", Some(body.as_bytes())), Err("KeyNotReady".into()));
    assert!(has_alert(&mut world, "only the council can move"));
}
