//! `debug_trace*`, and raw blocks.

use alloy_consensus::{Block, TxEnvelope};
use alloy_primitives::{Address, B256, Bytes, U256, keccak256};
use serde_json::{Value, json};
use synod_worker::Method;

use crate::common::Network;
use crate::common::token::{self, transfer};
use crate::common::wallet::Wallet;

const LIMIT: i64 = -32005;

/// Sends transactions in one block, and returns their hashes.
fn block(network: &mut Network, transactions: &[String]) -> Vec<Value> {
    let request = |raw| json!({"id": 1, "method": "eth_sendRawTransaction", "params": [raw]});
    let answers = network.post(&transactions.iter().map(request).collect::<Value>().to_string());
    answers.as_array().unwrap().iter().map(|answer| answer["result"].clone()).collect()
}

/// Traces a call of `code`.
fn trace_code(network: &mut Network, code: &str, mut options: Value) -> Value {
    let to = Address::repeat_byte(0xcc);
    options["stateOverrides"] = json!({to.to_string(): {"code": code}});
    network.rpc("debug_traceCall", json!([{"to": to}, "latest", options]))
}

#[test]
fn a_transaction_is_traced_in_the_state_before_it() {
    let (alice, bob) = (Wallet::new(1), Wallet::new(2));
    let mut network = token::network(&[Wallet::new(1)]);
    let token = token::deploy(&mut network, &alice);
    let pay_back = |nonce| bob.send(nonce, token, 0, transfer(alice.address, 5));
    let hashes = block(&mut network, &[pay_back(0), alice.send(1, token, 0, transfer(bob.address, 7)), pay_back(1)]);
    block(&mut network, &[alice.send(2, token, 0, transfer(bob.address, 100))]);

    let options = json!({"tracer": "callTracer", "tracerConfig": {"withLog": true}});
    let traces = network.result("debug_traceBlockByNumber", json!(["0x2", options]));
    for (place, hash) in hashes.iter().enumerate() {
        let (trace, receipt) = (&traces[place]["result"], network.result("eth_getTransactionReceipt", json!([hash])));
        assert_eq!(&network.result("debug_traceTransaction", json!([hash, options])), trace);
        assert_eq!((&traces[place]["txHash"], &trace["gasUsed"]), (hash, &receipt["gasUsed"]));
        assert_eq!((trace["error"].is_string(), &trace["logs"][0]["data"]), (place == 0, &receipt["logs"][0]["data"]));
    }
    let options = json!({"tracer": "prestateTracer", "tracerConfig": {"diffMode": true}});
    let diff = network.result("debug_traceTransaction", json!([hashes[2], options]));
    for (side, balance) in [("pre", 7), ("post", 2)] {
        let slots = diff[side][format!("{token:#x}")]["storage"].as_object().unwrap();
        assert!(slots.values().any(|word| *word == json!(B256::with_last_byte(balance))), "{side}: {slots:?}");
    }
}

#[test]
fn a_trace_repeats_the_randomness_and_the_parent_hash() {
    let (alice, mut network) = (Wallet::new(1), token::network(&[]));
    // Logs PREVRANDAO, and what the history contract has for the parent.
    let code = "0x445f52600143036020526020808080730000F90827F1C53a10cb7A02335B1753200029355afa5060405fa0";
    let create = |nonce| alice.send(nonce, alloy_primitives::TxKind::Create, 0, code.parse::<Bytes>().unwrap());
    for hash in block(&mut network, &[create(0), create(1)]) {
        let logged = network.result("eth_getTransactionReceipt", json!([hash]))["logs"][0]["data"].take();
        let options = json!({"tracer": "callTracer", "tracerConfig": {"withLog": true}});
        assert!(logged.is_string());
        assert_eq!(network.result("debug_traceTransaction", json!([hash, options]))["logs"][0]["data"], logged);
    }
}

#[test]
fn large_traces_are_refused() {
    let mut network = token::network(&[]);
    let endless = "0x5b5f56";
    let cases = [
        (endless, json!({})),
        // A megabyte of memory in each step.
        ("0x5f62100000525b600656", json!({"enableMemory": true})),
        // Each SLOAD shows all earlier slots.
        ("0x5b5a54505f56", json!({"disableStack": true})),
        // Calls without code, each with a megabyte of input.
        ("0x5b5f5f621000005f60ff5afa505f56", json!({"tracer": "callTracer"})),
    ];
    for (code, options) in cases {
        assert_eq!(trace_code(&mut network, code, options)["error"]["code"], LIMIT, "{code}");
    }
    let limited = trace_code(&mut network, endless, json!({"limit": 5}));
    assert_eq!(limited["result"]["structLogs"].as_array().unwrap().len(), 5);
    let long = json!({"tracer": "noopTracer", "tracerConfig": vec![0; 1_000]});
    assert_eq!(trace_code(&mut network, "0x00", long)["error"]["code"], -32602);
    for tracer in ["muxTracer", "{result: function() {}}"] {
        assert_eq!(trace_code(&mut network, endless, json!({"tracer": tracer}))["error"]["code"], -32602);
    }
}

/// Threads of nodes have the same stack as those of tests.
#[test]
fn the_deepest_calls_are_traced() {
    let mut network = Network::empty();
    network.ok(Method::Put, "main", br#"{"chain_id": 1, "fork": "homestead"}"#);
    let to = Address::repeat_byte(0xcc);
    // Calls itself with nearly all gas. Before EIP-150, that reaches the limit of 1,024.
    let options =
        json!({"tracer": "callTracer", "stateOverrides": {to.to_string(): {"code": "0x6000808080803060645a03f1"}}});
    let request = json!({"id": 1, "method": "debug_traceCall", "params": [{"to": to}, "latest", options]});
    let answer = network.request(Method::Post, "main", request.to_string().as_bytes()).body;
    assert_eq!(String::from_utf8_lossy(&answer).matches("\"calls\"").count(), 1_025);
}

#[test]
fn raw_blocks_and_receipts_match_their_header() {
    let (alice, mut network) = (Wallet::new(1), token::network(&[Wallet::new(1)]));
    let token = token::deploy(&mut network, &alice);
    let hashes = block(&mut network, &[1, 2].map(|nonce| alice.send(nonce, token, 0, transfer(token, 1))));
    let shown = network.result("eth_getBlockByNumber", json!(["latest"]));
    let mut raw = |method, id: &Value| network.result(method, json!([id]));
    let bytes = |value: Value| serde_json::from_value::<Bytes>(value).unwrap();

    let encoded = bytes(raw("debug_getRawBlock", &shown["hash"]));
    let block: Block<TxEnvelope> = alloy_rlp::decode_exact(&encoded).unwrap();
    assert_eq!(
        (json!(U256::from(encoded.len())), json!(block.header.hash_slow())),
        (shown["size"].clone(), shown["hash"].clone())
    );
    assert_eq!(
        alloy_consensus::proofs::calculate_transaction_root(&block.body.transactions),
        block.header.transactions_root
    );
    assert_eq!(keccak256(bytes(raw("debug_getRawHeader", &shown["number"]))), block.header.hash_slow());
    assert_eq!(json!(keccak256(bytes(raw("eth_getRawTransactionByHash", &hashes[1])))), hashes[1]);
    let receipts: Vec<Bytes> = serde_json::from_value(raw("debug_getRawReceipts", &shown["number"])).unwrap();
    assert_eq!(alloy_consensus::proofs::ordered_trie_root_encoded(&receipts), block.header.receipts_root);
}
