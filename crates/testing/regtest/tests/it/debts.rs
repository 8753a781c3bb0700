//! Every satoshi has an owner and a way out.

use bitcoin::{Address, Network};
use serde_json::json;
use synod_regtest::{World, council_sweeps, recipient};
use synod_types::ActorId;

use crate::{DEPOSIT_FEE, account, debt_ids, deposit_statuses, has_alert, world};

pub fn address(number: u8) -> String {
    Address::from_script(&recipient(number), Network::Regtest).unwrap().to_string()
}

/// The token has refused `mint:1`, which is [`OWED`] to account 2.
fn with_refused_mint(mut world: World) -> World {
    world.token_refuses = true;
    world.deposit(2, OWED + DEPOSIT_FEE);
    world.mine(8);
    assert_eq!(deposit_statuses(&mut world).pop().unwrap(), "refused");
    world
}

const OWED: u64 = 5_000_000;

#[test]
fn a_refused_mint_is_repeated_until_it_succeeds_once() {
    let mut world = with_refused_mint(world());
    world.mine(20);
    assert!(has_alert(&mut world, "refused a mint"));
    assert_eq!(debt_ids(&mut world), ["mint:1"]);
    assert_eq!(world.request(ActorId([7; 32]), "debts", None).unwrap()[0]["account"], json!(null));
    world.token_refuses = false;
    world.mine(80);
    assert_eq!(world.balances[&2], OWED);
    assert_eq!(deposit_statuses(&mut world), ["minted"; 2]);
    assert!(world.status().alerts.is_empty());
}

#[test]
fn an_upgrade_finds_the_debts_of_the_first_revision() {
    let mut world = with_refused_mint(World::released(1, 4));
    world.deposit(3, 99_000);
    world.mine(6);
    let other_token = json!({"token": {"instance": "main", "address": account(0x11)}, "deposit_min": 50_000});
    assert!(world.configure(&other_token).is_err());
    world.is_released = false;
    world.set_voters(1..=4);
    world.run();
    assert_eq!(debt_ids(&mut world), ["mint:0", "deposit:3"]);
    world.configure(&other_token).unwrap();
    world.token_refuses = false;
    world.mine(7);
    assert_eq!(Vec::from_iter(world.balances), [(2, OWED), (3, 99_000 - DEPOSIT_FEE)]);
}

#[test]
fn members_credit_close_or_pay_a_refused_mint() {
    for (remedy, to, status, tokens, coins, to_reserve) in [
        ("credit", Some(account(3)), "credited", OWED, vec![], 0),
        ("close", None, "closed", 0, vec![], OWED),
        ("pay", Some(address(1)), "paid", 0, vec![OWED - 2 * 142], 0),
    ] {
        let mut world = with_refused_mint(world());
        let reserve = world.status().vault.unwrap().reserve;
        world.token_refuses = false;
        let order = json!({"debt": "mint:1", "amount": OWED, "remedy": remedy, "to": to});
        world.settle(order.clone());
        world.settle(order);
        world.mine(12);
        assert_eq!(Vec::from_iter(world.settlements().into_iter().map(|it| it.status)), ["refused", status]);
        assert_eq!(world.balances.range(2..).map(|(_, balance)| balance).sum::<u64>(), tokens);
        assert_eq!(world.chain.paid_to(&recipient(1)), coins);
        assert_eq!(world.status().vault.unwrap().reserve, reserve + to_reserve);
        assert_eq!(deposit_statuses(&mut world), ["minted", "settled"]);
    }
}

#[test]
fn a_settled_small_deposit_goes_to_the_reserve() {
    let mut world = world();
    let reserve = world.status().vault.unwrap().reserve;
    world.deposit(2, 90_000);
    world.mine(6);
    assert!(has_alert(&mut world, "below deposit_min"));
    world.settle(json!({"debt": "deposit:3", "amount": 90_000, "remedy": "credit"}));
    world.configure(&json!({"deposit_min": 50_000})).unwrap();
    world.mine(14);
    assert_eq!(world.balances[&2], 90_000);
    assert_eq!(world.status().vault.unwrap().reserve, reserve - DEPOSIT_FEE);
    assert!(world.status().alerts.is_empty());
}

#[test]
fn a_refunded_small_deposit_is_neither_swept_nor_credited() {
    let mut world = world();
    let deposit = world.deposit(2, 90_000);
    world.mine(6);
    world.chain.spend(deposit, &[(recipient(2), 89_000)]);
    world.mine(6);
    world.configure(&json!({"deposit_min": 50_000})).unwrap();
    world.mine(1);
    assert!(world.status().transaction.is_none() && !world.balances.contains_key(&2));
    world.settle(json!({"debt": "deposit:3", "amount": 90_000, "remedy": "close"}));
    assert!(world.status().alerts.is_empty());
}

#[test]
fn a_deposit_that_the_council_moves_to_the_vault_is_credited() {
    let mut world = world();
    let old = world.address(2);
    world.set_voters([1, 2, 5, 6]);
    world.mine(8);
    world.chain.pay(&[(old, 7_000_000)]);
    world.mine(6);
    assert!(world.status().transaction.is_none() && has_alert(&mut world, "cannot be swept"));
    let status = world.status();
    let vault = world.vault_script();
    let mut sweeps = council_sweeps(&world.chain, &status.keys[0].descriptor, 9, &vault);
    sweeps.retain(|sweep| sweep.output[0].value.to_sat() < 7_000_000);
    world.chain.add(sweeps.remove(0));
    world.mine(9);
    assert_eq!(world.balances[&2], 7_000_000 - DEPOSIT_FEE);
}

#[test]
fn the_reserve_keeps_its_minimum_and_wrong_orders_change_nothing() {
    let mut world = world();
    world.deposit(2, 90_000);
    world.mine(6);
    let spare = world.status().vault.unwrap().reserve - 155_730;
    let of_main = Address::from_script(&recipient(1), Network::Bitcoin).unwrap().to_string();
    for (debt, amount, remedy, to, words) in [
        ("reserve", spare + 1, "pay", Some(address(1)), "can spare only"),
        ("reserve", u64::MAX, "credit", Some(account(2)), "can spare only"),
        ("reserve", 9_000, "pay", Some(of_main), "of the vault's network"),
        ("reserve", 9_000, "credit", None, "needs an Ethereum account"),
        ("reserve", 9_000, "credit", Some("0x70997970C51812dc3A010C7d01b50e0d17dc79C9".into()), "valid checksum"),
        ("reserve", 600, "pay", Some(address(1)), "at least 830"),
        ("reserve", 600, "close", None, "needs the remedy"),
        ("deposit:3", 1, "credit", None, "that of the debt, 90000"),
        ("deposit:3", 90_000, "close", Some(address(1)), "no recipient"),
        ("deposit:1", 50_000_000, "close", None, "no open debt"),
        ("deposit:99", 1, "close", None, "no open debt"),
        ("mint:0", 50_000_000 - DEPOSIT_FEE, "credit", None, "no open debt"),
        ("payout:18446744073709551615", 1, "close", None, "no open debt"),
    ] {
        world.settle(json!({"debt": debt, "amount": amount, "remedy": remedy, "to": to}));
        let detail = world.settlements().remove(0).detail;
        assert!(detail.contains(words), "{debt}: {detail}");
    }
    world.settle(json!({"debt": "reserve", "amount": spare, "remedy": "pay", "to": address(1)}));
    world.mine(7);
    assert_eq!(world.chain.paid_to(&recipient(1)), [spare - 2 * 142]);
}

#[test]
fn a_withdrawal_in_flight_cannot_also_be_credited() {
    let mut world = world();
    world.withdraw(1, recipient(1), 1_000_000, 1_000);
    world.run();
    world.settle(json!({"debt": "withdrawal:0", "amount": 1_000_000, "remedy": "credit"}));
    world.mine(7);
    assert_eq!(world.settlements()[0].status, "refused");
    assert_eq!(world.balances[&1], 49_000_000 - DEPOSIT_FEE);
}
