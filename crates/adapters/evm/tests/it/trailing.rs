//! Empty blocks after the last transaction, which confirm it.

use alloy_primitives::{Address, Bytes};
use serde_json::{Value, json};
use synod_worker::Due;

use crate::common::wallet::{CHAIN_ID, Wallet};
use crate::common::{EVM, Network};

fn network(more: &Value) -> Network {
    let mut instance = json!({"name": "main", "chain_id": CHAIN_ID});
    instance.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    Network::new(&json!({ "instances": [instance] }))
}

/// What the leader finds due.
fn due(network: &Network) -> Vec<Due> {
    let due = network.worker.reader().due(network.time);
    due.into_iter().map(|(adapter, due)| (adapter == EVM).then_some(due).unwrap()).collect()
}

/// Orders the due calls `rounds` times; returns the latest block's number.
fn wait(network: &mut Network, rounds: usize) -> u64 {
    for _ in 0..rounds {
        let calls: Vec<_> = due(network).into_iter().map(|due| due.call).collect();
        if !calls.is_empty() {
            network.execute(calls);
        }
    }
    let head = network.result("eth_blockNumber", json!([]));
    u64::from_str_radix(&head.as_str().unwrap()[2..], 16).unwrap()
}

fn send(network: &mut Network, nonce: u64) {
    let raw = Wallet::new(1).send(nonce, Address::ZERO, 0, Bytes::new());
    network.result("eth_sendRawTransaction", json!([raw]));
}

#[test]
fn a_few_empty_blocks_follow_the_last_transaction() {
    let mut network = network(&json!({}));
    assert_eq!(wait(&mut network, 3), 0, "a new instance rests");
    send(&mut network, 0);
    assert_eq!(wait(&mut network, 4), 5, "Hardhat Ignition waits for five confirmations");
    assert_eq!(wait(&mut network, 20), 9);
    assert_eq!(due(&network), [], "it rests");
    send(&mut network, 1);
    assert_eq!(wait(&mut network, 20), 18);

    let blocks: Vec<_> =
        (0..=18u64).map(|n| network.result("eth_getBlockByNumber", json!([format!("{n:#x}"), false]))).collect();
    for pair in blocks.windows(2) {
        assert_eq!(pair[1]["parentHash"], pair[0]["hash"]);
        assert!(pair[1]["timestamp"].as_str() >= pair[0]["timestamp"].as_str(), "{pair:?}");
    }
    assert_eq!(blocks.iter().filter(|block| block["transactions"] != json!([])).count(), 2);
}

#[test]
fn confirmation_blocks_have_state_and_nonces() {
    let mut network = network(&json!({}));
    let address = Wallet::new(1).address;
    send(&mut network, 0);
    wait(&mut network, 2);
    send(&mut network, 1);
    send(&mut network, 2);
    assert_eq!(wait(&mut network, 3), 8);
    let ask = |network: &mut Network, method: &str, number: u64| {
        network.rpc(method, json!([address, format!("{number:#x}")]))["result"].clone()
    };
    let nonces: Vec<_> = (0..=8).map(|number| ask(&mut network, "eth_getTransactionCount", number)).collect();
    assert_eq!(nonces, ["0x0", "0x1", "0x1", "0x1", "0x2", "0x3", "0x3", "0x3", "0x3"]);
}

#[test]
fn members_set_how_many_follow() {
    let mut network = network(&json!({"empty_blocks": 2}));
    send(&mut network, 0);
    assert_eq!(wait(&mut network, 9), 3);
    let settings = |count: u64| json!({"instances": [{"name": "main", "chain_id": CHAIN_ID, "empty_blocks": count}]});
    assert_eq!(network.configure(&settings(0)), Ok(()));
    send(&mut network, 1);
    assert_eq!(wait(&mut network, 9), 4);
    assert_eq!(network.configure(&settings(65)), Err("instance main: empty_blocks is at most 64".into()));
}

#[test]
fn a_block_is_closed_once() {
    let mut network = network(&json!({}));
    send(&mut network, 0);
    let call = due(&network).remove(0).call;
    // The leader asks again before the first call is committed.
    network.execute(vec![call.clone(), call.clone()]);
    assert_eq!(network.executed.as_ref().unwrap().count(), 1);
    let raw = Wallet::new(1).send(1, Address::ZERO, 0, Bytes::new());
    let body = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransaction", "params": [raw]}).to_string();
    let synod_worker::Plan::Execute { mut calls, .. } =
        network.plan(synod_worker::Method::Post, "main", body.as_bytes())
    else {
        panic!("a transaction is executed")
    };
    calls.push(call);
    network.execute(calls);
    assert_eq!(network.executed.as_ref().unwrap().count(), 1, "the transaction's own block is enough");
}

#[test]
fn empty_blocks_come_though_their_payer_is_at_its_quota() {
    let mut network = network(&json!({}));
    send(&mut network, 0);
    network.state_quota = 0;
    assert_eq!(wait(&mut network, 3), 4);
}

/// Nodes that check the block skip the refused transaction, and must get the same result.
#[test]
fn a_transaction_above_the_quota_does_not_replace_an_empty_block() {
    let mut network = network(&json!({}));
    send(&mut network, 0);
    network.state_quota = 0;
    let raw = Wallet::new(2).send(0, Address::ZERO, 0, Bytes::new());
    let body = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransaction", "params": [raw]}).to_string();
    let synod_worker::Plan::Execute { mut calls, .. } =
        network.plan(synod_worker::Method::Post, "main", body.as_bytes())
    else {
        panic!("a transaction is executed")
    };
    calls.push(due(&network).remove(0).call);
    let replies = network.execute(calls);
    assert_eq!([replies[0].writes, replies[1].writes], [false, true]);
}

#[test]
fn empty_blocks_take_little_state() {
    let mut network = network(&json!({}));
    send(&mut network, 0);
    let used = |network: &Network| {
        let state = &network.worker.reader().latest().state;
        synod_worker::state_used_by(state, &network.actor.id)
    };
    let before = used(&network);
    let due = due(&network).remove(0);
    assert_eq!(due.actor, network.actor.id);
    network.execute(vec![due.call]);
    // Contracts can read the hashes of the last blocks.
    assert!(used(&network) < before + 500);
}
