//! What the Ethereum adapter reads from translated records.

use alloy_primitives::{Address, hex, keccak256};
use serde_json::json;
use synod_kv::{MapName, WriteSet};
use synod_types::AdapterId;

use crate::Migrated;
use crate::format1::{
    EMITTER, SENDER, TRANSACTION, Writer, block, closing, decided, in_force, instance, transaction, writes,
};

const EVM: AdapterId = AdapterId(1);

fn merged<const N: usize>(parts: [WriteSet; N]) -> WriteSet {
    let mut all = WriteSet::default();
    parts.into_iter().for_each(|part| all.merge(part));
    all
}

/// Checks block 1 of `instance`, which has [`TRANSACTION`].
fn check_history(new: &Migrated, instance: &str, succeeded: bool) {
    let (hash, block_hash) = (keccak256(TRANSACTION).to_string(), block(1, 1).0.to_string());
    let block = new.rpc(instance, "eth_getBlockByHash", json!([block_hash, false]));
    assert_eq!((&block["number"], &block["transactions"]), (&json!("0x1"), &json!([hash])));
    assert_eq!(new.rpc(instance, "eth_getTransactionByHash", json!([hash]))["blockHash"], block_hash);
    let receipt = new.rpc(instance, "eth_getTransactionReceipt", json!([hash]));
    assert_eq!(receipt["status"], if succeeded { "0x1" } else { "0x0" });
    assert_eq!(receipt["gasUsed"], "0x5208");
    let filter = json!([{"fromBlock": "0x1", "address": Address::from(EMITTER).to_string()}]);
    let logs = new.rpc(instance, "eth_getLogs", filter);
    let data: Vec<_> = logs.as_array().unwrap().iter().map(|log| log["data"].as_str().unwrap()).collect();
    assert_eq!(data, if succeeded { vec!["0x6869"] } else { Vec::new() });
    assert_eq!(receipt["logs"].as_array().unwrap().len(), data.len());
}

#[test]
fn history_keeps_its_hashes_and_its_earlier_states() {
    let new = Migrated::of(Writer::sample().save().path()).unwrap();
    check_history(&new, "main", true);
    let balance = |at: &str| new.rpc("main", "eth_getBalance", json!([Address::from(SENDER).to_string(), at]));
    assert_eq!([balance("0x0"), balance("0x1"), balance("latest")], ["0x9", "0x7", "0x7"]);
}

#[test]
fn a_later_instance_keeps_its_failed_transaction() {
    let settings = r#"{"instances":[{"name":"main","chain_id":1},{"name":"side","chain_id":2,"fork":"cancun"}]}"#;
    let mut old = Writer::sample();
    old.govern(&decided(1, "evm", settings));
    let created = writes(&[("evm.instances", b"side", &instance(&[0]))]);
    old.execute(AdapterId::SETTINGS, &[merged([created, closing("side", 0, 0), in_force("evm", settings)])]);
    // The last transaction of a ledger's block closes the blocks of all instances.
    let last = writes(&[("evm.main.accounts", &SENDER, &[1, 1, 10, 6])]);
    old.execute(EVM, &[transaction("side", false), merged([last, closing("side", 1, 1)])]);
    let new = Migrated::of(old.save().path()).unwrap();
    check_history(&new, "side", false);
    check_history(&new, "main", true);
    new.check_warnings(&[]);

    let settings = &new.successor.genesis.constitution.adapters[1].settings[..];
    let instances =
        json!([{"name": "main", "chain_id": 1, "fork": "prague"}, {"name": "side", "chain_id": 2, "fork": "cancun"}]);
    let expected = json!({"instances": instances, "import": true});
    assert_eq!(serde_json::from_slice::<serde_json::Value>(settings).unwrap(), expected);
    let changed = json!({"instances": instances, "import": false}).to_string();
    assert_eq!(new.worker.reader().try_settings("evm", changed.as_bytes()), Ok(()));
}

#[test]
fn an_imported_chain_stays_readable() {
    let mut old = Writer::new(false);
    let historic = instance(&[&[1u8][..], &[5; 32], &[0]].concat());
    let create = writes(&[
        ("evm.instances", b"past", &historic),
        ("evm.past.ancestors", &0u64.to_be_bytes(), &[3; 32]),
        ("evm.past.accounts", &SENDER, &[1, 1, 9, 9]),
    ]);
    let open = |number| writes(&[("evm.past.meta", b"open", &block(number, 0).1)]);
    let mut close = closing("past", 1, 1);
    close.remove(&MapName::from_static("evm.past.meta"), b"open");
    for step in [create, open(1), transaction("past", true), close] {
        old.execute(EVM, &[step]);
    }
    old.execute(EVM, &[merged([open(2), writes(&[("evm.past.accounts", &SENDER, &[1, 1, 10, 1])])])]);
    let new = Migrated::of(old.save().path()).unwrap();
    check_history(&new, "past", true);
    let balance = new.rpc("past", "eth_getBalance", json!([Address::from(SENDER).to_string(), "0x1"]));
    assert_eq!(balance, "0x7", "without the open block");
}

#[test]
fn only_the_last_256_blocks_are_ancestors() {
    let mut old = Writer::new(false);
    old.execute(EVM, &(1..=300).map(|number| closing("main", number, 0)).collect::<Vec<_>>());
    let new = Migrated::of(old.save().path()).unwrap();
    assert_eq!(new.worker.reader().latest().state.len(&MapName::from_static("evm.main.ancestors_")), 256);
    // Creation code that returns a zero byte and BLOCKHASH(299).
    let call = json!([{"data": "0x61012b4060015260215ff3", "gas": "0x100000"}, "latest"]);
    assert_eq!(new.rpc("main", "eth_call", call), format!("0x00{}", hex::encode(block(299, 0).0)));
}
