//! How nodes find and evaluate the rules of contracts.

use std::sync::Arc;

use synod_kv::ReadBudget;

use super::*;
use crate::common::token::{self, word};

fn set_fault(fault: u8) -> Bytes {
    input("setFault(uint8)", &[U256::from(fault)])
}

#[test]
fn failing_rules_deny() {
    let mut world = World::new();
    for contract in [world.notes, world.proxy()] {
        let hash = world.send(1, contract, note(1, B256::ZERO));
        for subject in [U256::ZERO, word(address(1))] {
            world.send(ADMIN, contract, allow(subject, org_word(2), true));
        }
        for fault in 0..=5 {
            world.send(ADMIN, contract, set_fault(fault));
            let seen = (world.count_logs(&org(2), contract) == 1, world.sees_transaction(&org(2), hash));
            assert_eq!(seen, (fault == 0, fault == 0), "fault {fault}");
            assert_eq!(world.count_logs(&org(1), contract), 1, "the submitter needs no rule");
        }
    }
}

#[test]
fn contracts_without_rules_have_public_events() {
    let mut world = World::new();
    let token = world.deploy(token::creation_code());
    let before = world.count_logs(&org(2), token);
    let hash = world.send(ADMIN, token, token::transfer(address(1), 5));
    assert_eq!(world.count_logs(&org(2), token), before + 1);
    assert!(!world.sees_transaction(&org(2), hash));

    // Each emits a log for an empty input. For any other, it stops, fails as old contracts do, or returns true.
    for fallback in ["00", "fe", "60015f5260205ff3"] {
        let contract = world.install(&format!("366008575f5fa0005b{fallback}"));
        let hash = world.send(1, contract, Bytes::new());
        assert_eq!(world.count_logs(&org(2), contract), 1, "{fallback}");
        assert!(!world.sees_transaction(&org(2), hash), "{fallback}");
    }
}

#[test]
fn erc165_declares_rules_too() {
    let mut world = World::new();
    let signatures = ["canReadEvent(address,bytes32,bytes32[],bytes32)", "canReadTx(address,bytes4,address,bytes32)"];
    let interface = hex::encode(&(keccak256(signatures[0]) ^ keccak256(signatures[1]))[..4]);
    // Emits a log, and returns whether its first argument is the interface.
    let contract = world.install(&format!("5f5fa060043560e01c63{interface}145f5260205ff3"));
    world.send(1, contract, Bytes::new());
    assert_eq!([1, 2].map(|reader| world.count_logs(&org(reader), contract)), [1, 0]);
}

#[test]
fn readers_without_a_login_are_not_address_zero() {
    let mut world = World::new();
    world.send(ADMIN, world.notes, allow(U256::ZERO, U256::ZERO, true));
    world.send(1, world.notes, note(1, B256::ZERO));
    assert_eq!(world.count_logs(&org(2), world.notes), 0);
}

#[test]
fn receipts_reveal_nothing_about_hidden_logs() {
    let receipt = |subjects| {
        let mut world = World::new();
        world.send(ADMIN, world.notes, allow(U256::from(2), org_word(2), true));
        let hash = world.send(1, world.notes, note(subjects, B256::ZERO));
        let receipt = world.receipt(&org(2), hash);
        assert_eq!(receipt["logs"], world.result(&org(2), "eth_getLogs", json!([{}])));
        assert_eq!((&receipt["logs"][0]["logIndex"], &receipt["from"]), (&json!("0x0"), &json!(Address::ZERO)));
        receipt.to_string().replace(&hash.to_string(), "")
    };
    assert_eq!(receipt(0b100), receipt(0b1111));
}

#[test]
fn expensive_rules_hide_only_their_submitter() {
    let mut world = World::new();
    let hostile = world.proxy();
    world.send(ADMIN, hostile, set_fault(5));
    world.send(ADMIN, world.notes, allow(word(address(1)), org_word(2), true));
    let mut transactions: Vec<_> = (0..500).map(|_| (3, world.sign(3, hostile, 0, note(0, B256::ZERO)))).collect();
    transactions.push((1, world.sign(1, world.notes, 0, note(1, B256::ZERO))));
    let hashes = world.block(transactions);
    assert_eq!(world.result(&org(2), "eth_getBlockByNumber", json!(["latest"]))["transactions"], json!([hashes[500]]));
}

/// A batch runs into its limit after the same number of lookups.
#[test]
fn limits_do_not_reveal_hidden_records() {
    let mut world = World::new();
    let hidden = world.send(1, world.notes, note(0b111, B256::ZERO));
    let answer = |method: &str, params: Value| {
        let body = json!(vec![json!({"id": 1, "method": method, "params": [params]}); 100]).to_string();
        let Plan::Read(query) = world.network.plan(Method::Post, "main", body.as_bytes()) else { panic!("no read") };
        let reader = world.network.worker.reader();
        let state = reader.latest().state.with_budget(Arc::new(ReadBudget::new(45_003)));
        let reply = reader.frontend(EVM).unwrap().read(&state, &org(2).actor, &query);
        assert!(String::from_utf8_lossy(&reply.body).contains("-32005"));
        reply
    };
    for method in ["eth_getTransactionByHash", "eth_getTransactionReceipt"] {
        assert_eq!(answer(method, json!(hidden)), answer(method, json!(B256::ZERO)), "{method}");
    }
    assert_eq!(
        answer("eth_getLogs", json!({"address": world.notes})),
        answer("eth_getLogs", json!({"address": address(7)}))
    );
}
