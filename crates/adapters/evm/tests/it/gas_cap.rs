//! Transactions that ask for more gas than one may use, up to the limit in headers.

use alloy_consensus::TxLegacy;
use alloy_primitives::{TxKind, U64};
use serde_json::{Value, json};

use crate::common::Network;
use crate::common::wallet::{CHAIN_ID, Wallet, legacy};

fn settings(cap_gas: bool, gas_limit: u64) -> Value {
    json!({"cap_gas": cap_gas, "instances": [{"name": "main", "chain_id": CHAIN_ID, "gas_limit": gas_limit}]})
}

fn header_limit(network: &mut Network) -> u64 {
    let block = network.result("eth_getBlockByNumber", json!(["latest"]));
    block["gasLimit"].as_str().unwrap().parse::<U64>().unwrap().to()
}

/// The parameters that send a creation with this code.
fn create(nonce: u64, gas_limit: u64, code: &str) -> Value {
    json!([Wallet::new(1).signed(TxLegacy { gas_limit, ..legacy(nonce, TxKind::Create, 0, code.parse().unwrap()) })])
}

#[test]
fn the_limit_of_a_header_is_accepted_while_gas_is_capped() {
    let mut network = Network::new(&settings(false, 100_000));
    let limit = header_limit(&mut network);
    let is_refused = |network: &mut Network, params: Value| {
        network.error("eth_sendRawTransaction", params).1.starts_with("exceeds block gas limit")
    };
    assert!(is_refused(&mut network, create(0, limit, "00")));

    network.configure(&settings(true, 100_000)).unwrap();
    let hash = network.result("eth_sendRawTransaction", create(0, limit, "00"));
    assert_eq!(network.result("eth_getTransactionReceipt", json!([hash]))["status"], "0x1");
    let gas = json!(U64::from(limit));
    assert_eq!(network.result("eth_getTransactionByHash", json!([hash]))["gas"], gas);
    assert_eq!(network.result("eth_fillTransaction", json!([{"gas": gas}]))["tx"]["gas"], gas);
    assert!(is_refused(&mut network, create(1, limit + 1, "00")));

    network.configure(&settings(false, 100_000)).unwrap();
    assert!(is_refused(&mut network, create(1, limit, "00")));
}

#[test]
fn an_endless_loop_and_its_trace_end_at_the_cap() {
    let mut network = Network::new(&settings(true, 100_000));
    let limit = header_limit(&mut network);
    // JUMPDEST, PUSH0, JUMP.
    let hash = network.result("eth_sendRawTransaction", create(0, limit, "5b5f56"));
    let receipt = network.result("eth_getTransactionReceipt", json!([hash]));
    assert_eq!((&receipt["status"], &receipt["gasUsed"]), (&json!("0x0"), &json!("0x186a0")));

    network.configure(&settings(true, 200_000)).unwrap();
    let trace = network.result("debug_traceTransaction", json!([hash, {"tracer": "callTracer"}]));
    assert_eq!(trace["gasUsed"], "0x186a0");
}
