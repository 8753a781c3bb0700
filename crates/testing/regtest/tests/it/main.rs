//! The custody of bitcoin, without nodes.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod brakes;
mod debts;
mod fees;
mod incidents;
mod judge;
mod keys;
mod light_client;
mod recovery;
mod repairs;
mod requests;

use synod_regtest::{Counts, World, simulate};

/// A network in which account 1 has the tokens for a deposit of 0.5 BTC.
fn world() -> World {
    let mut world = World::funded(1, 4);
    world.deposit(1, 50_000_000);
    world.mine(8);
    assert_eq!(world.balances[&1], 50_000_000 - DEPOSIT_FEE);
    world
}

/// At the lowest rate.
const DEPOSIT_FEE: u64 = 2 * 169;

fn deposit_statuses(world: &mut World) -> Vec<String> {
    world.deposits().into_iter().rev().filter(|it| it.account.is_some()).map(|it| it.status).collect()
}

fn withdrawal_statuses(world: &mut World) -> Vec<String> {
    world.withdrawals().into_iter().rev().map(|it| it.status).collect()
}

fn debt_ids(world: &mut World) -> Vec<String> {
    world.debts().into_iter().map(|debt| debt.id).collect()
}

fn account(number: u8) -> String {
    format!("0x{}", format!("{number:02x}").repeat(20))
}

fn has_alert(world: &mut World, words: &str) -> bool {
    world.status().alerts.iter().any(|alert| alert.contains(words))
}

#[test]
fn twenty_seeds_keep_the_accounts() {
    let events: Counts = (0..20).flat_map(simulate).filter(|(_, count)| *count > 0).collect();
    for event in [
        "withdrawals paid",
        "deposits undone",
        "later versions",
        "lies of holders",
        "new keys",
        "repairs",
        "forks with signature shares",
    ] {
        assert!(events.contains_key(event), "{event}");
    }
}
