//! `eth_simulateV1`, `eth_createAccessList` and `eth_getProof`.

use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use alloy_trie::proof::verify_proof;
use alloy_trie::root::{state_root_unhashed, storage_root_unhashed};
use alloy_trie::{Nibbles, TrieAccount};
use serde_json::{Value, json};
use synod_worker::Method;

use crate::common::Network;
use crate::common::token::{self, transfer};
use crate::common::wallet::Wallet;

#[test]
fn simulated_blocks_build_on_each_other_and_change_nothing() {
    let (alice, bob, mut network) = (Wallet::new(1), Wallet::new(2).address, token::network(&[Wallet::new(1)]));
    let token = token::deploy(&mut network, &alice);
    let pay = |from, to, value| json!({"from": from, "to": token, "input": transfer(to, value)});
    let blocks = json!([
        {"calls": [pay(alice.address, bob, 9), {"from": alice.address, "to": bob, "value": "0x3"}]},
        {"blockOverrides": {"number": "0x4"}, "calls": [pay(bob, token, 9), pay(bob, token, 1)]},
    ]);
    network.time.0 += 3_600_000_000;
    let blocks = network
        .result("eth_simulateV1", json!([{"blockStateCalls": blocks, "traceTransfers": true, "validation": true}]));

    assert_eq!(blocks[0]["timestamp"], json!(U256::from(network.time.seconds())), "the latest block is an hour old");
    assert_eq!((&blocks[1]["calls"], &blocks[2]["parentHash"]), (&json!([]), &blocks[1]["hash"]));
    let ether = &blocks[0]["calls"][1]["logs"][0];
    assert_eq!((&ether["address"], &ether["logIndex"]), (&json!(Address::repeat_byte(0xee)), &json!("0x1")));
    assert_eq!((&blocks[2]["calls"][0]["status"], &blocks[2]["calls"][1]["error"]["code"]), (&json!("0x1"), &json!(3)));
    assert_eq!(token::balance(&mut network, token, bob), 0);
}

#[test]
fn missing_fields_of_a_transaction_are_filled() {
    let (alice, mut network) = (Wallet::new(1), token::network(&[Wallet::new(1)]));
    let token = token::deploy(&mut network, &alice);
    let call = json!({"from": alice.address, "to": token, "input": transfer(token, 1), "maxPriorityFeePerGas": "0x7"});
    let (gas, filled) =
        (network.result("eth_estimateGas", json!([call])), network.result("eth_fillTransaction", json!([call])));
    let fields = |filled: &Value| ["nonce", "gas", "maxFeePerGas", "chainId"].map(|name| filled["tx"][name].clone());
    assert_eq!(fields(&filled), [json!("0x1"), gas, json!("0x7"), json!("0x539")]);
    assert_eq!(filled["tx"]["hash"], json!(keccak256(serde_json::from_value::<Bytes>(filled["raw"].clone()).unwrap())));
    let given = json!({"from": alice.address, "to": token, "nonce": "0x9", "gas": "0x5", "gasPrice": "0x1"});
    let given = network.result("eth_fillTransaction", json!([given]));
    assert_eq!(fields(&given), [json!("0x9"), json!("0x5"), Value::Null, json!("0x539")]);
    let reverts = json!({"to": token, "input": transfer(token, 1)});
    let (too_much, loses_list) = (json!({"gas": "0xffffffff"}), json!({"gasPrice": "0x1", "accessList": []}));
    let codes = [reverts, too_much, loses_list].map(|call| network.error("eth_fillTransaction", json!([call])).0);
    assert_eq!(codes, [3, -32000, -32602]);
}

#[test]
fn the_pending_block_is_the_next_one_without_a_hash() {
    let mut network = token::network(&[]);
    let [latest, pending] = ["latest", "pending"].map(|tag| network.result("eth_getBlockByNumber", json!([tag, true])));
    assert_eq!((&pending["hash"], &pending["parentHash"]), (&Value::Null, &latest["hash"]));
    assert_eq!((&pending["number"], &pending["transactions"]), (&json!("0x1"), &json!([])));
    for root in ["transactionsRoot", "receiptsRoot", "withdrawalsRoot", "sha3Uncles"] {
        assert_eq!(pending[root], latest[root], "{root}: both blocks are empty");
    }
}

#[test]
fn system_contracts_use_the_gas_of_the_batch() {
    let mut network = token::network(&[]);
    let endless = json!({alloy_eips::eip4788::BEACON_ROOTS_ADDRESS.to_string(): {"code": "0x5b5f56"}});
    let blocks = json!([{"stateOverrides": endless}, {"blockOverrides": {"number": "0x100"}}]);
    assert_eq!(network.error("eth_simulateV1", json!([{"blockStateCalls": blocks}])).0, -32005);
    let many = |count| Value::from(vec![json!({}); count]);
    for blocks in [json!([{"blockOverrides": {"number": U256::MAX}}]), many(300), json!([{"calls": many(6_000)}])] {
        assert_eq!(network.error("eth_simulateV1", json!([{"blockStateCalls": blocks}])).0, -38026);
    }
}

#[test]
fn an_access_list_names_the_slots_of_a_transfer() {
    let (alice, mut network) = (Wallet::new(1), token::network(&[Wallet::new(1)]));
    let token = token::deploy(&mut network, &alice);
    let call = |value| json!([{"from": alice.address, "to": token, "input": transfer(token, value)}]);
    let created = network.result("eth_createAccessList", call(1));
    assert_eq!(created["accessList"][0]["address"], json!(token));
    assert_eq!((created["accessList"][0]["storageKeys"].as_array().unwrap().len(), created.get("error")), (2, None));
    assert_eq!(network.result("eth_createAccessList", call(u64::MAX))["error"], "execution reverted");
}

#[test]
fn proofs_of_an_old_state_verify() {
    let (owner, miner, mut network) = (Address::repeat_byte(1), Address::repeat_byte(2), Network::empty());
    let slots: Vec<_> = (1..40u8).map(|slot| (B256::with_last_byte(slot), U256::from(slot))).collect();
    let storage: Value = slots.iter().map(|(slot, word)| (slot.to_string(), json!(word))).collect();
    let create =
        json!({"chain_id": 5, "fork": "london", "alloc": {owner.to_string(): {"nonce": 1, "storage": storage}}});
    network.ok(Method::Put, "main", create.to_string().as_bytes());
    let account = TrieAccount { nonce: 1, storage_root: storage_root_unhashed(slots), ..TrieAccount::default() };
    let reward = TrieAccount { balance: U256::from(2 * 10u64.pow(18)), ..TrieAccount::default() };
    let root = state_root_unhashed([(owner, account), (miner, reward)]);
    // The second block changes the state, and claims the same root.
    for (number, miner) in [(1, miner), (2, Address::repeat_byte(3))] {
        let header = json!({"number": number, "timestamp": number, "gasLimit": 1, "miner": miner, "stateRoot": root});
        network.ok(Method::Post, "main/blocks", header.to_string().as_bytes());
        network.ok(Method::Post, "main/blocks/close", b"");
    }
    let verify = |root, key: &[u8], value: Option<Vec<u8>>, proof: &Value| {
        let proof: Vec<Bytes> = serde_json::from_value(proof.clone()).unwrap();
        verify_proof(root, Nibbles::unpack(keccak256(key)), value, &proof).unwrap();
    };
    let proof = network.result("eth_getProof", json!([owner, ["0x7", "0x77"], "0x1"]));
    verify(root, &owner[..], Some(alloy_rlp::encode(account)), &proof["accountProof"]);
    verify(account.storage_root, &B256::with_last_byte(7)[..], Some(vec![7]), &proof["storageProof"][0]["proof"]);
    verify(account.storage_root, &B256::with_last_byte(0x77)[..], None, &proof["storageProof"][1]["proof"]);
    assert!(network.error("eth_getProof", json!([owner, [], "0x2"])).1.contains("does not match"));
    assert!(token::network(&[]).error("eth_getProof", json!([owner, []])).1.contains("no state trie"));
}
