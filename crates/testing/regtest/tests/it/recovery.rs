//! After a recovery from a backup, nothing is paid twice.

use serde_json::json;
use synod_regtest::{World, council_sweeps, recipient};

use crate::debts::address;
use crate::{DEPOSIT_FEE, debt_ids, has_alert, withdrawal_statuses, world};

/// The backup has withdrawals to recipients 1 and 2, of which only the first is in flight. The lost nodes pay both, move to
/// another key, and pay a withdrawal to recipient 3. Account 2 deposits during the outage.
fn recovered() -> World {
    let mut world = world();
    let address = world.address(2);
    for number in [1, 2] {
        world.withdraw(1, recipient(number), 1_000_000, 1_000);
        world.run();
    }
    let backup = (world.state.clone(), world.scanned.clone(), world.balances.clone());
    world.set_voters([1, 2, 3, 5]);
    world.mine(13);
    world.withdraw(1, recipient(3), 2_000_000, 1_000);
    world.mine(7);
    (world.state, world.scanned, world.balances) = backup;
    world.signers.clear();
    world.chain.pay(&[(address, 7_000_000)]);
    world.set_voters(11..=14);
    // At this rate, the tokens of the second withdrawal would come back.
    world.fee_rate = Some(50);
    world.mine(6);
    world.fee_rate = None;
    fund_new_vault(&mut world);
    world
}

fn fund_new_vault(world: &mut World) {
    let vault = world.vault_script();
    let outpoint = world.chain.pay(&[(vault, 60_000_000)]);
    world.configure(&json!({"new_vault": outpoint.to_string()})).unwrap();
    world.mine(6);
}

fn let_the_council_act(world: &mut World) {
    let first = world.status().keys.remove(0).descriptor;
    for sweep in council_sweeps(&world.chain, &first, 9, &recipient(9)) {
        world.chain.add(sweep);
    }
    world.mine(13);
}

#[test]
fn forgotten_payments_end_their_withdrawals() {
    let mut world = recovered();
    assert_eq!(withdrawal_statuses(&mut world), ["paid"; 2]);
    assert!(has_alert(&mut world, "must wait until the council"));
    let_the_council_act(&mut world);
    assert!(!has_alert(&mut world, "Nothing moves"));
    assert_eq!([1, 2, 3].map(|number| world.chain.paid_to(&recipient(number)).len()), [1; 3]);
    assert_eq!(world.balances[&1], 48_000_000 - DEPOSIT_FEE);
    let debts = world.debts();
    assert_eq!(Vec::from_iter(debts.iter().map(|debt| debt.amount)), [7_000_000, 2_000_000 - 2 * 142]);
}

#[test]
fn a_repetition_of_a_forgotten_withdrawal_waits_for_members() {
    let mut world = recovered();
    let_the_council_act(&mut world);
    world.withdraw(1, recipient(3), 2_000_000, 1_000);
    world.withdraw(1, recipient(3), 3_000_000, 1_000);
    world.mine(7);
    assert_eq!(withdrawal_statuses(&mut world)[2..], ["held", "paid"]);
    assert_eq!(debt_ids(&mut world)[1..], ["withdrawal:2"]);
    world.settle(json!({"debt": "withdrawal:2", "amount": 2_000_000, "remedy": "close"}));
    world.mine(7);
    assert_eq!((world.chain.paid_to(&recipient(3)).len(), world.status().unpaid), (2, 0));
}

#[test]
fn another_amount_to_an_unexplained_recipient_waits_too() {
    let mut world = recovered();
    world.withdraw(1, recipient(3), 2_000_001, 1_000);
    let_the_council_act(&mut world);
    assert_eq!(debt_ids(&mut world)[1..], ["withdrawal:2", "payment:0"]);
    world.settle(json!({"debt": "withdrawal:2", "amount": 2_000_001, "remedy": "pay", "to": address(3)}));
    world.mine(7);
    assert_eq!(world.chain.paid_to(&recipient(3)).len(), 2);
}

#[test]
fn closing_a_payment_does_not_repeat_the_order_behind_it() {
    let mut world = recovered();
    world.settle(json!({"debt": "reserve", "amount": 2_000_000, "remedy": "pay", "to": address(3)}));
    world.settle(json!({"debt": "payment:0", "amount": 2_000_000 - 2 * 142, "remedy": "close"}));
    let_the_council_act(&mut world);
    assert_eq!(debt_ids(&mut world)[1..], ["payout:0"]);
    assert_eq!(world.chain.paid_to(&recipient(3)).len(), 1);
}

#[test]
fn a_backup_from_before_a_new_vault_finds_its_payments() {
    let mut world = recovered();
    world.withdraw(1, recipient(4), 1_000_000, 1_000);
    let backup = (world.state.clone(), world.scanned.clone());
    let_the_council_act(&mut world);
    (world.state, world.scanned) = backup;
    world.signers.clear();
    world.set_voters(21..=24);
    world.mine(1);
    assert_eq!(withdrawal_statuses(&mut world), ["paid", "paid", "held"]);
}

#[test]
fn a_second_recovery_from_one_backup_pays_nothing_again() {
    let mut world = world();
    world.configure(&json!({"paused": true})).unwrap();
    world.withdraw(1, recipient(1), 1_000_000, 1_000);
    world.run();
    let backup = (world.state.clone(), world.scanned.clone(), world.balances.clone());
    for voters in [11..=14, 21..=24] {
        (world.state, world.scanned, world.balances) = backup.clone();
        world.signers.clear();
        world.set_voters(voters);
        let_the_council_act(&mut world);
        world.settle(json!({"debt": "withdrawal:0", "amount": 1_000_000, "remedy": "pay", "to": address(1)}));
        world.configure(&json!({"paused": false})).unwrap();
        fund_new_vault(&mut world);
        world.withdraw(1, recipient(2), 2_000_000, 1_000);
        world.mine(20);
        assert_eq!([1, 2].map(|number| world.chain.paid_to(&recipient(number)).len()), [1; 2]);
    }
    // Members may have decided on this before the network has found the other vault.
    world.settle(json!({"debt": "withdrawal:0", "amount": 1_000_000, "remedy": "pay", "to": address(1)}));
    assert_eq!(debt_ids(&mut world), ["withdrawal:0", "withdrawal:1", "payment:0"]);
    for debt in world.debts() {
        world.settle(json!({"debt": debt.id, "amount": debt.amount, "remedy": "close"}));
    }
    world.withdraw(1, recipient(3), 1_000_000, 1_000);
    world.mine(7);
    assert_eq!(withdrawal_statuses(&mut world), ["settled", "settled", "paid"]);
}
