//! Live instances that continue an import, whose actor may lie.

use alloy_primitives::{Address, B256, U256};
use alloy_trie::TrieAccount;
use alloy_trie::root::state_root_unhashed;
use serde_json::{Value, json};
use synod_worker::Method;

use crate::common::Network;
use crate::common::wallet::{CHAIN_ID, Wallet};

/// Imports two blocks whose headers give 9 wei to wallet 1. Returns the hash of the second one.
fn import(network: &mut Network, balance: u64, parent: impl Fn(Value) -> Value) -> Value {
    let owner = Wallet::new(1).address;
    let create = json!({"chain_id": CHAIN_ID, "fork": "paris", "alloc": {owner.to_string(): {"balance": balance}}});
    network.ok(Method::Put, "main", create.to_string().as_bytes());
    let root = state_root_unhashed([(owner, TrieAccount { balance: U256::from(9), ..TrieAccount::default() })]);
    let mut hash = Value::Null;
    for number in 0..2 {
        let header = json!({
            "number": number, "timestamp": number, "gasLimit": 1, "miner": Address::ZERO, "stateRoot": root, "parentHash": parent(hash),
        });
        network.ok(Method::Post, "main/blocks", header.to_string().as_bytes());
        hash = network.ok(Method::Post, "main/blocks/close", b"")["hash"].take();
    }
    network.ok(Method::Post, "main/complete", b"");
    hash
}

fn settings(head: &Value) -> Value {
    json!({"instances": [{"name": "main", "chain_id": CHAIN_ID, "continues": head}]})
}

#[test]
fn the_next_block_follows_the_imported_ones() {
    let mut network = Network::empty();
    let head = import(&mut network, 9, |parent| parent);
    assert!(network.configure(&settings(&json!(B256::ZERO))).unwrap_err().contains("the import ends with block"));
    network.configure(&settings(&head)).unwrap();
    network.result("eth_sendRawTransaction", json!([Wallet::new(1).send(0, Address::repeat_byte(0xbb), 4, [])]));
    assert_eq!(network.result("eth_getBlockByNumber", json!(["0x2"]))["parentHash"], head);
    let balances = ["0x1", "0x2"].map(|block| network.result("eth_getBalance", json!([Wallet::new(1).address, block])));
    assert_eq!(balances, ["0x9", "0x5"]);
    assert_eq!(network.refused(Method::Post, "main/complete", b"").0, 403);
}

#[test]
fn another_state_or_history_is_refused() {
    let rows = [(1_000, true, "first state does not have the root"), (9, false, "block 1 does not follow block 0")];
    for (balance, is_linked, reason) in rows {
        let mut network = Network::empty();
        let head = import(&mut network, balance, |parent| if is_linked { parent } else { Value::Null });
        assert!(network.configure(&settings(&head)).unwrap_err().contains(reason));
    }
}
