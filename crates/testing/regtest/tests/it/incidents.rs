//! What has gone wrong in other systems of this kind.

use bitcoin::ScriptBuf;
use serde_json::json;
use synod_bitcoin::{Proof, Signer};
use synod_regtest::{ACTOR, World, recipient};
use synod_types::Encode;

use crate::{DEPOSIT_FEE, deposit_statuses, has_alert, withdrawal_statuses, world};

/// Liquid, 2020: a late renewal opened funds to the emergency keys.
#[test]
fn an_idle_vault_moves_daily_or_raises_an_alert() {
    let mut world = world();
    let first = world.status().vault.unwrap();
    world.mine(144 - 6);
    assert!(world.status().transaction.is_none());
    world.mine(7);
    let second = world.status().vault.unwrap();
    assert_eq!((first.value - second.value, second.address), (2 * 111, first.address));
    world.signers.retain(|node, _| *node <= 2);
    world.wait(46 * 3_600);
    assert!(!has_alert(&mut world, "has not moved"));
    world.mine(12);
    assert!(
        has_alert(&mut world, "has not moved for 48 hours") && world.status().transaction.unwrap().signed.is_none()
    );
}

/// ckBTC, 2025: a tiny estimate stalled withdrawals, and their replacement failed.
#[test]
fn a_slow_transaction_is_replaced_until_it_is_mined() {
    let mut world = world();
    (world.fee_rate, world.mined_from) = (Some(0), 20);
    world.withdraw(1, recipient(1), 1_000_000, 10_000);
    world.withdraw(1, recipient(2), 1_000_000, 1_000);
    world.mine(1);
    assert_eq!(world.status().transaction.unwrap().fee_rate, 2, "the floor");
    let reserve = world.status().vault.unwrap().reserve;
    world.mine(30);
    assert_eq!(world.chain.paid_to(&recipient(1)), [1_000_000 - 27 * 142]);
    assert_eq!(world.chain.paid_to(&recipient(2)), [1_000_000 - 7 * 142], "an owner pays no more than it has accepted");
    assert!(world.status().vault.unwrap().reserve >= reserve, "nor does the reserve pay for it");
}

/// ckBTC: a batch exceeded the standard size.
#[test]
fn a_backlog_goes_out_in_standard_transactions() {
    let mut world = world();
    let addresses: Vec<_> = (2..62).map(|account| (world.address(account), 100_000)).collect();
    world.chain.pay(&addresses);
    world.mine(1);
    let long = |number: u8| ScriptBuf::from([&[0, 32][..], &[number; 32]].concat());
    (0..120).for_each(|number| world.withdraw(1, long(number), 10_000, 1_000));
    world.mine(1);
    let signed = world.status().transaction.unwrap().signed.unwrap();
    let first: bitcoin::Transaction = bitcoin::consensus::encode::deserialize_hex(&signed).unwrap();
    assert_eq!((first.input.len(), first.output.len()), (51, 101));
    world.mine(12);
    assert_eq!((world.balances.len(), world.status().unpaid), (61, 0));
}

/// ckBTC: burnt tokens may return only once a conflicting spend is final.
#[test]
fn a_cancelled_payment_counts_if_it_is_mined_anyway() {
    for is_mined in [true, false] {
        let mut world = world();
        world.withdraw(1, recipient(1), 1_000_000, 1_000);
        world.run();
        world.configure(&json!({"paused": true})).unwrap();
        world.run();
        world.chain.mine(0, |version, _| (version.output.len() == 2) == is_mined);
        world.mine(5);
        assert_eq!(withdrawal_statuses(&mut world), [if is_mined { "paid" } else { "waiting" }]);
        world.configure(&json!({"paused": false})).unwrap();
        world.mine(7);
        assert_eq!((world.chain.paid_to(&recipient(1)).len(), world.status().unpaid), (1, 0));
    }
}

/// ckBTC, 2026: a deposit was minted twice.
#[test]
fn old_proofs_change_nothing() {
    let mut world = world();
    world.mine(150);
    let before = world.state.digest();
    for block in world.chain.blocks.clone() {
        for proof in Proof::all_of(&block, &Vec::from_iter(0..block.txdata.len())) {
            world.request(ACTOR, "proofs", Some(&proof.to_bytes())).unwrap();
        }
    }
    world.run();
    assert_eq!(world.state.digest(), before);
}

/// tBTC, 2023: an outsider's payments stopped all redemptions.
#[test]
fn unexpected_payments_delay_nothing() {
    let mut world = world();
    let (vault, address) = (world.vault_script(), world.address(1));
    world.chain.pay(&[(vault.clone(), 330), (address, 330), (vault, 200_000), (recipient(9), 5_000)]);
    world.withdraw(1, recipient(1), 1_000_000, 1_000);
    world.mine(7);
    assert_eq!(withdrawal_statuses(&mut world), ["paid"]);
    assert_eq!(
        (world.status().supply, deposit_statuses(&mut world)),
        (49_000_000 - DEPOSIT_FEE, vec!["minted".into(), "too_small".into()])
    );
}

/// tBTC, 2020: one kind of address broke redemption.
#[test]
fn five_kinds_of_output_are_paid_and_others_returned() {
    let mut world = world();
    let script = |head: &[u8], size, tail: &[u8]| ScriptBuf::from([head, &vec![7; size], tail].concat());
    let standard = [
        script(&[0x76, 0xa9, 20], 20, &[0x88, 0xac]),
        script(&[0xa9, 20], 20, &[0x87]),
        script(&[0, 20], 20, &[]),
        script(&[0, 32], 32, &[]),
        script(&[0x51, 32], 32, &[]),
    ];
    let others = [script(&[0x6a, 4], 4, &[]), script(&[0x52, 32], 32, &[]), ScriptBuf::new()];
    standard.iter().chain(&others).for_each(|script| world.withdraw(1, script.clone(), 10_000, 1_000));
    world.mine(7);
    assert_eq!(withdrawal_statuses(&mut world), [&["paid"; 5][..], &["returned"; 3]].concat());
    assert_eq!(world.balances[&1], 50_000_000 - DEPOSIT_FEE - 50_000);
}

/// tBTC: a deposit was stuck for months, and burnt tokens had no status.
#[test]
fn each_stage_has_a_status_and_needs_no_second_step() {
    let mut world = world();
    world.deposit(2, 200_000);
    let mut stages = Vec::new();
    for _ in 0..8 {
        world.mine(1);
        stages.extend(deposit_statuses(&mut world).pop());
    }
    stages.dedup();
    assert_eq!(stages, ["confirming", "sweeping", "minted"]);
    [(10_000, 1_000), (10_000, 283), (800, 1_000)]
        .into_iter()
        .for_each(|(amount, fee)| world.withdraw(1, recipient(1), amount, fee));
    world.run();
    assert_eq!(withdrawal_statuses(&mut world), ["paying", "returned", "returned"]);
}

/// sBTC: funds went to a key that its holders had not verified.
#[test]
fn a_new_key_gets_funds_only_after_all_its_holders_have_signed() {
    let mut world = world();
    world.set_voters([1, 2, 3, 5]);
    world.advance();
    (0..3).for_each(|_| assert!(world.sign()));
    world.signers.remove(&5);
    world.mine(2);
    let status = world.status();
    assert_eq!((status.keys.len(), status.key_awaits), (1, Some(vec!["05".repeat(32)])));
    assert!(status.transaction.is_none() && has_alert(&mut world, "generation of a key"));
    world.signers.insert(5, Signer::new(World::key(5)));
    world.mine(7);
    let status = world.status();
    assert_eq!(status.vault.unwrap().address, status.keys[1].vault_address);
}

/// sBTC: a withdrawal was paid twice after a change of signers.
#[test]
fn versions_for_two_keys_exclude_each_other() {
    let mut world = world();
    world.mined_from = 3;
    world.withdraw(1, recipient(1), 1_000_000, 1_000);
    world.run();
    world.set_voters([1, 2, 3, 5]);
    world.mine(3);
    world.chain.mine(0, |_, rate| rate == 2);
    world.mined_from = 0;
    world.mine(12);
    let status = world.status();
    assert_eq!(world.chain.paid_to(&recipient(1)), [1_000_000 - 2 * 142]);
    assert_eq!(status.vault.unwrap().address, status.keys[1].vault_address);
}

/// RenVM, 2022: one owner had all the servers. Nodes name one voter for each organisation, and `judge` rehearses the recovery.
#[test]
fn fewer_than_four_organisations_get_no_key() {
    let mut world = World::unconfigured(1);
    world.configure(&json!({})).unwrap();
    world.set_voters(1..=3);
    world.run();
    assert!(world.status().keys.is_empty() && has_alert(&mut world, "at least 4 organisations"));
}
