//! JSON-RPC reads: bodies and batches, blocks, logs, calls.

mod batches;
mod calls;
mod logs;

use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use serde_json::{Value, json};

use crate::common::token::{self, SUPPLY, input, transfer, word};
use crate::common::wallet::Wallet;

fn request(id: Value, method: &str, params: Value) -> Value {
    json!({"jsonrpc": "2.0", "id": id, "method": method, "params": params})
}

#[test]
fn all_methods_for_common_tools_exist() {
    let alice = Wallet::new(1);
    let mut network = token::network(&[alice]);
    let contract = token::deploy(&mut network, &alice);
    let block = network.result("eth_getBlockByNumber", json!(["latest", true]));
    let hash = block["transactions"][0]["hash"].clone();
    let call = json!({"to": null, "from": alice.address, "input": "0x", "data": "0x", "somethingNew": {}});
    let rows = [
        ("eth_chainId", json!([]), json!("0x539")),
        ("net_version", json!([]), json!("1337")),
        ("web3_clientVersion", json!([]), json!(concat!("synod/v", env!("CARGO_PKG_VERSION"), "/rust"))),
        ("web3_sha3", json!(["0x"]), json!(keccak256(""))),
        ("eth_blockNumber", json!([]), json!("0x1")),
        ("eth_getBlockByHash", json!([block["hash"], true]), block.clone()),
        ("eth_getTransactionCount", json!([alice.address]), json!("0x1")),
        ("eth_getBalance", json!([alice.address, "safe"]), json!("0xde0b6b3a7640000")),
        ("eth_getBalance", json!([Address::repeat_byte(0x77), "finalized"]), json!("0x0")),
        ("eth_getCode", json!([alice.address, "latest"]), json!("0x")),
        ("eth_call", json!([call, "pending"]), json!("0x")),
        ("eth_gasPrice", json!([]), json!("0x0")),
        ("eth_maxPriorityFeePerGas", json!([]), json!("0x0")),
        ("eth_getTransactionByHash", json!([B256::ZERO]), Value::Null),
        ("eth_getTransactionReceipt", json!([B256::ZERO]), Value::Null),
        ("eth_getBlockByHash", json!([B256::ZERO, false]), Value::Null),
        ("eth_getBlockByNumber", json!(["0x2", false]), Value::Null),
        ("eth_getBlockReceipts", json!(["0x2"]), Value::Null),
        ("eth_getBlockTransactionCountByNumber", json!(["0x1"]), json!("0x1")),
        ("eth_getBlockTransactionCountByHash", json!([block["hash"]]), json!("0x1")),
        ("eth_getUncleCountByBlockNumber", json!(["0x1"]), json!("0x0")),
        ("eth_accounts", json!([]), json!([])),
        ("eth_syncing", json!([]), json!(false)),
        ("net_listening", json!([]), json!(true)),
        ("eth_getStorageAt", json!([contract, "0x0", "latest"]), json!(B256::from(U256::from(SUPPLY)))),
        ("eth_getStorageAt", json!([contract, B256::with_last_byte(9)]), json!(B256::ZERO)),
    ];
    for (method, params, expected) in rows {
        assert_eq!(network.result(method, params.clone()), expected, "{method} {params}");
    }
    assert_eq!(network.result("eth_getTransactionByHash", json!([hash]))["blockHash"], block["hash"]);
    let runtime: Value = serde_json::from_str(include_str!("contracts/Token.json")).unwrap();
    assert_eq!(network.result("eth_getCode", json!([contract, "latest"])), runtime["runtime"]);
    let gas = network.result("eth_estimateGas", json!([call]));
    assert_eq!(gas, format!("{:#x}", 53_793), "53,000 and the margin of an estimate");
}

#[test]
fn blocks_have_all_fields_for_strict_clients() {
    let alice = Wallet::new(1);
    let mut network = token::network(&[]);
    for number in ["0x0", "0x1"] {
        let block = network.result("eth_getBlockByNumber", json!([number, false]));
        for (field, size) in [
            ("hash", 32),
            ("parentHash", 32),
            ("mixHash", 32),
            ("sha3Uncles", 32),
            ("transactionsRoot", 32),
            ("stateRoot", 32),
            ("receiptsRoot", 32),
            ("withdrawalsRoot", 32),
            ("parentBeaconBlockRoot", 32),
            ("requestsHash", 32),
            ("nonce", 8),
            ("miner", 20),
            ("logsBloom", 256),
            ("extraData", 0),
        ] {
            let text = block[field].as_str().unwrap_or_else(|| panic!("{field} is missing"));
            assert_eq!(text.len(), 2 + 2 * size, "{field}");
        }
        for field in ["size", "gasUsed", "timestamp", "difficulty"] {
            assert!(block[field].as_str().unwrap().starts_with("0x"), "{field}");
        }
        assert_eq!(block["number"], number);
        assert_eq!(
            (&block["baseFeePerGas"], &block["blobGasUsed"], &block["excessBlobGas"]),
            (&json!("0x0"), &json!("0x0"), &json!("0x0"))
        );
        assert_eq!((&block["uncles"], &block["withdrawals"]), (&json!([]), &json!([])));
        assert_eq!(block["gasLimit"], "0x1fffffffffffff");
        if number == "0x0" {
            token::deploy(&mut network, &alice);
        }
    }
    let block = network.result("eth_getBlockByNumber", json!(["latest", false]));
    assert_eq!(block["timestamp"], format!("{:#x}", network.time.seconds()));
    assert_eq!(block["transactions"].as_array().unwrap().len(), 1);
}

#[test]
fn all_fee_queries_return_zero() {
    let alice = Wallet::new(1);
    let mut network = token::network(&[]);
    for nonce in 0..3 {
        network.result("eth_sendRawTransaction", json!([alice.send(nonce, Address::ZERO, 0, Bytes::new())]));
    }
    let rows = [
        (json!(["0x2", "latest"]), 2, None),
        (json!([2, "latest", []]), 2, None),
        (json!(["0xa", "latest", [20]]), 4, Some(1)),
        (json!(["0x1", "0x1", [5, 50.5, 95]]), 1, Some(3)),
        (json!(["0x0", "latest"]), 0, None),
    ];
    for (params, count, rewards) in rows {
        let history = network.result("eth_feeHistory", params.clone());
        assert_eq!(history["baseFeePerGas"], json!(vec!["0x0"; count + 1]), "{params}");
        assert_eq!(history["gasUsedRatio"].as_array().unwrap().len(), count, "{params}");
        let reward = rewards.map(|width| json!(vec![vec!["0x0"; width]; count]));
        assert_eq!(history.get("reward"), reward.as_ref(), "{params}");
    }
    assert_eq!(network.result("eth_feeHistory", json!(["0xa", "latest", [20]]))["oldestBlock"], "0x0");
    assert_eq!(network.result("eth_feeHistory", json!(["0x1", "0x1"]))["oldestBlock"], "0x1");
    assert_eq!(network.error("eth_feeHistory", json!(["0x1", "0x9"])).0, -32000);
}

#[test]
fn the_state_after_each_block_can_be_read() {
    let (alice, bob) = (Wallet::new(1), Wallet::new(2));
    let mut network = token::network(&[alice]);
    let contract = token::deploy(&mut network, &alice);
    for nonce in 1..=5 {
        let raw = alice.send(nonce, contract, 0, transfer(bob.address, nonce));
        network.result("eth_sendRawTransaction", json!([raw]));
    }
    let balance = json!({"to": contract, "data": input("balanceOf(address)", &[word(bob.address)])});
    // Runtime code: NUMBER, PUSH1 1, SWAP1, SUB, BLOCKHASH, and returns it.
    let parent = json!({"to": bob.address, "data": "0x"});
    let code = json!({bob.address.to_string(): {"code": "0x4360019003405f5260205ff3"}});
    for block in 0..=6u64 {
        let at = format!("{block:#x}");
        let transferred = block.saturating_sub(1) * block / 2;
        let expected = if block == 0 { "0x".into() } else { format!("0x{transferred:064x}") };
        assert_eq!(network.result("eth_call", json!([balance, at])), expected, "block {block}");
        assert_eq!(network.result("eth_getTransactionCount", json!([alice.address, at])), format!("{block:#x}"));
        assert_eq!(network.result("eth_getCode", json!([contract, at])) == "0x", block == 0);
        if (1..6).contains(&block) {
            let header = network.result("eth_getBlockByNumber", json!([at, false]));
            assert_eq!(network.result("eth_call", json!([parent, at, code])), header["parentHash"]);
        }
    }
}
