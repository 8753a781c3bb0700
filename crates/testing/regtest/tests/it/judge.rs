//! A whole life of the vault, whose blocks Bitcoin Core's own validation judges.

use std::collections::BTreeMap;
use std::process::Command;

use bitcoin::consensus::encode::serialize_hex;
use bitcoin::secp256k1::Secp256k1;
use bitcoin::{Block, Transaction};
use miniscript::psbt::PsbtExt as _;
use synod_bitcoin::council::{NoPsbt, psbt};
use synod_bitcoin::descriptor::Outputs;
use synod_regtest::{World, council_key, recipient};

use crate::{withdrawal_statuses, world};

/// Whether each block has become the tip.
fn accepted(blocks: &[Block]) -> Vec<bool> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, blocks.iter().map(|block| serialize_hex(block) + "\n").collect::<String>()).unwrap();
    let python = synod_tools::python();
    let output = Command::new(python)
        .arg(python.ancestors().nth(3).unwrap().join("judge-blocks.py"))
        .arg(file.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let heights: Vec<u32> =
        [0].into_iter().chain(String::from_utf8(output.stdout).unwrap().lines().flat_map(str::parse)).collect();
    heights.windows(2).map(|pair| pair[1] > pair[0]).collect()
}

/// The council's transaction for all coins of the newest key, if `members` can complete it.
fn recover(world: &mut World, members: &[u8]) -> Option<Transaction> {
    let outputs = Outputs::parse(&world.status().keys.pop().unwrap().descriptor).unwrap();
    let scripts: Vec<_> = (0..10).map(|number| outputs.derive(number).unwrap().script).collect();
    let coins = world.chain.unspent().filter(|(_, coin)| scripts.contains(&coin.script_pubkey));
    let coins: BTreeMap<_, _> = coins.map(|(outpoint, coin)| (outpoint, coin.clone())).collect();
    assert!(matches!(psbt(&outputs, 1, &coins, recipient(9), 5), Err(NoPsbt::CoinUnknown(_))));
    let (mut psbt, curve) = (psbt(&outputs, 10, &coins, recipient(9), 5).unwrap(), Secp256k1::new());
    members.iter().for_each(|member| drop(psbt.sign(&council_key(*member), &curve).unwrap()));
    let fee = psbt.fee().unwrap().to_sat();
    let transaction = psbt.finalize(&curve).ok()?.extract_tx().unwrap();
    assert!((5..6).contains(&(fee / transaction.vsize() as u64)) && transaction.input.len() == 2);
    Some(transaction)
}

#[test]
fn core_accepts_the_holders_and_after_a_week_the_council() {
    let mut world = world();
    world.withdraw(1, recipient(1), 1_000_000, 1_000);
    world.mine(7);
    assert_eq!(withdrawal_statuses(&mut world), ["paid"]);
    let before = world.status().vault.unwrap().outpoint;
    world.wait(24 * 3_600);
    world.mine(7);
    assert_ne!(world.status().vault.unwrap().outpoint, before, "the vault has moved");

    // The second deposit is to the old key, so one transaction needs both.
    let old = world.address(2);
    world.set_voters([2, 3, 4, 5, 6]);
    world.mine(7);
    world.chain.pay(&[(old, 300_000)]);
    world.mine(8);
    let status = world.status();
    assert_eq!((status.vault.unwrap().address, world.balances.len()), (status.keys[1].vault_address.clone(), 2));

    world.signers.clear();
    world.deposit(3, 400_000);
    world.mine(1);
    assert!(recover(&mut world, &[2]).is_none(), "one member is too few");
    let council = recover(&mut world, &[1, 3]).unwrap();
    let (txid, began) = (world.chain.add(council), world.now.seconds() as u32);
    let mut refused = Vec::new();
    for hours in [1, 166, 169] {
        (0..11).for_each(|_| world.chain.mine(began + hours * 3_600, |_, _| false));
        world.chain.mine(0, |transaction, _| transaction.compute_txid() == txid);
        if hours < 168 {
            refused.push(world.chain.history.len() - 1);
            world.chain.undo(1);
        }
    }
    assert_eq!(world.chain.paid_to(&recipient(9)).len(), 1);

    // Core refuses blocks from the future, so the world's clock begins long ago.
    let expected: Vec<_> = (0..world.chain.history.len()).map(|place| !refused.contains(&place)).collect();
    assert_eq!(accepted(&world.chain.history), expected);
}
