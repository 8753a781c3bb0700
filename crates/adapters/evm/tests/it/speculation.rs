//! Which speculations a leader uses. `Network` checks in every test that they change no result.

use alloy_primitives::{Address, hex};
use bytes::Bytes;
use serde_json::json;
use synod_types::Time;
use synod_worker::{Call, Execute, Method, Plan};

use crate::common::wallet::{CHAIN_ID, Wallet};
use crate::common::{EVM, Network, completed_with};

/// Contracts that store a value in the slot of their input: one more than its word, then the results of instructions.
const COUNTER: Address = Address::repeat_byte(0xc0);
const TIME: Address = Address::repeat_byte(0xc1);
const NUMBER: Address = Address::repeat_byte(0xc2);
const RANDOM: Address = Address::repeat_byte(0xc3);
const PARENT: Address = Address::repeat_byte(0xc4);

fn network(policy: &str) -> Network {
    let stores = |value: &str| json!({"balance": "0", "code": format!("0x{value}5f35555f5fa0")});
    let codes = [(COUNTER, "5f3554600101"), (TIME, "42"), (NUMBER, "43"), (RANDOM, "44"), (PARENT, "600140")];
    let alloc: serde_json::Map<_, _> =
        codes.iter().map(|(at, value)| (hex::encode_prefixed(at), stores(value))).collect();
    Network::new(&json!({"policy": policy, "instances": [{"name": "main", "chain_id": CHAIN_ID, "alloc": alloc}]}))
}

/// The call of a transaction of this wallet, with this nonce, to a contract and one of its slots.
fn call(network: &Network, (wallet, nonce, to, slot): (u8, u64, Address, u8)) -> Bytes {
    let raw = Wallet::new(wallet).send(nonce, to, 0, vec![slot; 32]);
    let body = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransaction", "params": [raw]});
    let Plan::Execute { mut calls, .. } = network.plan(Method::Post, "main", body.to_string().as_bytes()) else {
        panic!()
    };
    calls.remove(0)
}

fn execute(network: &mut Network, transactions: &[(u8, u64, Address, u8)]) -> Vec<Bytes> {
    let calls: Vec<_> = transactions.iter().map(|transaction| call(network, *transaction)).collect();
    assert!(network.execute(calls.clone()).iter().all(|reply| reply.writes));
    calls
}

#[test]
fn calls_on_disjoint_state_are_completed_and_those_in_conflict_executed() {
    for policy in ["transparent", "confidential"] {
        let mut network = network(policy);
        execute(&mut network, &[(1, 0, COUNTER, 1), (2, 0, COUNTER, 2), (3, 0, COUNTER, 1), (4, 0, RANDOM, 1)]);
        assert_eq!(network.completed, [0, 1]);
        // A sender need not wait for its earlier transactions.
        execute(&mut network, &[(1, 1, COUNTER, 1), (1, 2, COUNTER, 2), (1, 3, COUNTER, 3)]);
        assert_eq!(network.completed, [0, 1, 2]);
    }
}

#[test]
fn a_gap_in_the_nonces_is_refused_as_without_speculation() {
    let mut network = network("transparent");
    let replies = network.execute(vec![call(&network, (1, 5, COUNTER, 1))]);
    assert!(!replies[0].writes && network.completed.is_empty());
}

#[test]
fn time_and_number_must_be_as_assumed_only_if_the_contract_has_seen_them() {
    let mut network = network("transparent");
    let (stale, time) = (network.worker.snapshot().state, network.time);
    execute(&mut network, &[(9, 0, COUNTER, 9)]);
    let (before, actor) = (network.worker.snapshot(), network.actor);
    let calls = execute(&mut network, &[(1, 0, COUNTER, 1), (2, 0, TIME, 1), (3, 0, NUMBER, 1), (4, 0, PARENT, 1)]);
    assert_eq!(network.completed, [0, 1, 2, 3]);

    let executed = network.executed.as_ref().unwrap();
    let block =
        Execute::one(executed.env, calls.into_iter().map(|input| Call { adapter: EVM, actor, input }).collect());
    assert_eq!(completed_with(before.clone(), (&stale, time), &block, executed), [0, 1]);
    assert_eq!(completed_with(before.clone(), (&before.state, Time(time.0 + 1_000_000)), &block, executed), [0, 2, 3]);
}

#[test]
fn new_settings_of_the_instance_are_a_conflict() {
    let settings = |gas_limit| json!({"instances": [{"name": "main", "chain_id": CHAIN_ID, "gas_limit": gas_limit}]});
    let mut network = Network::new(&settings(30_000_000));
    let stale = network.worker.snapshot().state;
    network.configure(&settings(29_000_000)).unwrap();
    let (before, actor) = (network.worker.snapshot(), network.actor);
    let input = execute(&mut network, &[(1, 0, COUNTER, 1)]).remove(0);
    let executed = network.executed.as_ref().unwrap();
    let block = Execute::one(executed.env, vec![Call { adapter: EVM, actor, input }]);
    assert_eq!(
        (completed_with(before, (&stale, network.time), &block, executed), network.completed.len()),
        (vec![], 1)
    );
}
