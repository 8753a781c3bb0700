//! Limits on the cost of requests: extreme values, and work without gas fees.

use crate::common::wallet::{self, CHAIN_ID, Wallet};
use crate::common::{Network, token};
use alloy_consensus::{TxEip7702, TxLegacy};
use alloy_eips::eip2718::Encodable2718;
use alloy_primitives::{Address, Bytes, TxKind, U256, hex};
use serde_json::{Value, json};
use synod_worker::Method::{Post, Put};
use synod_worker::Plan;

/// JUMPDEST, PUSH1 0, JUMP.
const LOOP: &str = "0x5b600056";

fn header(more: Value) -> String {
    let mut header = json!({
        "number": 1, "timestamp": 1, "gasLimit": 30_000_000, "miner": Address::ZERO, "baseFeePerGas": "0x1",
        "withdrawals": [], "blobGasUsed": 0, "excessBlobGas": 0,
    });
    header.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    header.to_string()
}

#[test]
fn errors_do_not_repeat_long_input() {
    let mut network = Network::new(&json!({"instances": [{"name": "main", "chain_id": CHAIN_ID}]}));
    let long = "x".repeat(100_000);
    for request in [
        json!({"id": 1, "method": long}),
        json!({"id": long, "method": "eth_unknown"}),
        json!({"id": 1, "method": "eth_getLogs", "params": [long]}),
    ] {
        let answer = network.post(&request.to_string());
        assert!(answer["error"].is_object() && answer.to_string().len() < 2_000, "{:.200}", answer.to_string());
    }
}

#[test]
fn headers_accept_maximal_blob_and_base_fees() {
    for field in ["excessBlobGas", "baseFeePerGas", "number", "timestamp", "blobGasUsed"] {
        let mut network = Network::empty();
        network.ok(Put, "past", json!({"chain_id": 5, "fork": "cancun"}).to_string().as_bytes());
        network.ok(Post, "past/blocks", header(json!({field: "0xffffffffffffffff"})).as_bytes());
        network.ok(Post, "past/blocks/close", b"");
        let fees = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_feeHistory", "params": ["0x4", "latest", []]});
        let history = network.ok(Post, "past", fees.to_string().as_bytes());
        assert_eq!(history["result"]["gasUsedRatio"], json!([0]), "{field}: {history}");
    }
}

/// The header tells tools of no more gas than its limit.
#[test]
fn transactions_do_not_depend_on_remaining_block_gas() {
    let main = json!({"name": "main", "chain_id": CHAIN_ID, "gas_limit": 100_000, "block_gas_limit": 100_000});
    let mut network = Network::new(&json!({"instances": [main]}));
    let send = |byte: u8| {
        let to = TxKind::Call(Address::repeat_byte(9));
        let raw = Wallet::new(byte).signed(TxLegacy { gas_limit: 100_000, ..wallet::legacy(0, to, 0, Bytes::new()) });
        json!({"jsonrpc": "2.0", "id": byte, "method": "eth_sendRawTransaction", "params": [raw]})
    };
    let answers = network.post(&json!((1..=6).map(send).collect::<Vec<_>>()).to_string());
    assert!(answers.as_array().unwrap().iter().all(|answer| answer["result"].is_string()), "{answers}");
    let block = network.result("eth_getBlockByNumber", json!(["latest", false]));
    assert_eq!(
        (&block["number"], &block["gasUsed"], &block["gasLimit"]),
        (&json!("0x1"), &json!("0x1ec30"), &json!("0x1ec30"))
    );
}

/// Each logs 60,000 times, which takes 25 million gas.
#[test]
fn a_blocks_logs_leave_room_for_those_of_others() {
    let mut network = token::network(&[]);
    let send = |byte: u8| {
        let logs = hex::decode("6200ea605b5f5fa0600190038060045700").unwrap();
        let tx = TxLegacy { gas_limit: 30_000_000, ..wallet::legacy(0, TxKind::Create, 0, logs.into()) };
        json!({"jsonrpc": "2.0", "id": byte, "method": "eth_sendRawTransaction", "params": [Wallet::new(byte).signed(tx)]})
    };
    let answers = network.post(&json!([send(1), send(2)]).to_string());
    assert!(answers.as_array().unwrap().iter().all(|answer| answer["result"].is_string()), "{answers}");
}

/// The budget of the state counts each load of a record.
#[test]
fn a_batch_at_its_limit_loads_no_further_receipts() {
    let mut network = token::network(&[]);
    let logs = hex::decode("6200ea605b5f5fa0600190038060045700").unwrap();
    let tx = TxLegacy { gas_limit: 30_000_000, ..wallet::legacy(0, TxKind::Create, 0, logs.into()) };
    network.result("eth_sendRawTransaction", json!([Wallet::new(1).signed(tx)]));
    let filter = json!({"fromBlock": "0x1", "toBlock": "0x1", "topics": [null]});
    let request = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_getLogs", "params": [filter]});
    let mut steps = |count| {
        let left = |network: &Network| network.worker.reader().latest().state.budget().left();
        let before = left(&network);
        let answers = network.post(&json!(vec![&request; count]).to_string());
        assert!(answers[count - 1]["error"]["message"].as_str().unwrap().contains("reads too much"), "{answers}");
        before - left(&network)
    };
    assert_eq!(steps(40), steps(80));
}

#[test]
fn a_request_spends_the_gas_of_two_large_transactions() {
    let mut network = token::network(&[]);
    let send = |byte: u8| {
        let looping = hex::decode(LOOP).unwrap();
        let tx = TxLegacy { gas_limit: 30_000_000, ..wallet::legacy(0, TxKind::Create, 0, looping.into()) };
        json!({"jsonrpc": "2.0", "id": byte, "method": "eth_sendRawTransaction", "params": [Wallet::new(byte).signed(tx)]})
    };
    let answers = network.post(&json!((1..=4).map(send).collect::<Vec<_>>()).to_string());
    let executed: Vec<_> = answers.as_array().unwrap().iter().map(|answer| answer["result"].is_string()).collect();
    assert_eq!(executed, [true, true, false, false], "{answers}");
    assert_eq!(answers[2]["error"]["message"], "the block has no room left, send it again");
}

#[test]
fn an_imported_transaction_has_bounded_gas_whatever_its_block_allows() {
    let mut network = Network::empty();
    let target = Address::repeat_byte(0x11);
    let create = json!({"chain_id": CHAIN_ID, "fork": "homestead", "alloc": {target.to_string(): {"code": LOOP}}});
    network.ok(Put, "past", create.to_string().as_bytes());
    let header = header(json!({"baseFeePerGas": 0, "gasLimit": "0xffffffffffffffff"}));
    network.ok(Post, "past/blocks", header.as_bytes());
    let looping = |gas_limit| {
        let tx = TxLegacy { gas_limit, ..wallet::legacy(0, TxKind::Call(target), 0, Bytes::new()) };
        crate::common::mainnet::rlp_list(&[Wallet::new(1).envelope(tx).encoded_2718()])
    };
    let too_much = [(1 << 62, "an imported transaction has at most 100000000"), (5_000_001, "exceeds block gas limit")];
    for (gas, expected) in too_much {
        let (_, _, message) = network.refused(Post, "past/transactions", &looping(gas));
        assert!(message.contains(expected), "{message}");
    }
    network.ok(Post, "past/transactions", &looping(5_000_000));
}

#[test]
fn unpaid_authorizations_are_not_recovered() {
    const COUNT: usize = 10_000;
    let alice = Wallet::new(1);
    let mut network = token::network(&[alice]);
    let authorization = alice.authorize(Address::ZERO, 0);
    let mut plan = |gas_limit| {
        let tx = wallet::eip7702(0, Address::ZERO, vec![authorization.clone(); COUNT], Bytes::new());
        let raw = alice.signed(TxEip7702 { gas_limit, ..tx });
        let body = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransaction", "params": [raw]});
        let plan = network.plan(Post, "main", body.to_string().as_bytes());
        let gas = match &plan {
            Plan::Execute { calls, .. } => Some(network.execute(calls.clone())[0].gas),
            _ => None,
        };
        (gas, String::from_utf8(network.carry_out(plan).body.to_vec()).unwrap())
    };
    // The front end sees that this gas does not pay for them; it cannot know what the instance allows.
    let (gas, answer) = plan(30_000_000);
    assert!(
        gas.is_none() && answer.contains("intrinsic gas too low: have 30000000, want at least 250000000"),
        "{answer}"
    );
    let (gas, answer) = plan(1 << 63);
    assert!(gas.unwrap() < COUNT as u64 * 2_000, "recovering one costs 40,000: {gas:?}");
    assert!(answer.contains("intrinsic gas too low"), "{answer}");
}

#[test]
fn each_call_reports_its_gas() {
    let (alice, bob) = (Wallet::new(1), Wallet::new(2));
    let mut network = token::network(&[alice]);
    let mut cost = |raw: String| {
        let body = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransaction", "params": [raw]});
        let Plan::Execute { calls, .. } = network.plan(Post, "main", body.to_string().as_bytes()) else {
            panic!("a signed transaction is executed")
        };
        network.execute(calls)[0].gas
    };
    let transfer = cost(alice.send(0, bob.address, 1, Bytes::new()));
    assert!((21_000..35_000).contains(&transfer), "{transfer}");
    let refused = cost(alice.send(7, bob.address, 1, Bytes::new()));
    assert!((1_000..21_000).contains(&refused), "{refused}");
    // Creation code that loops, fails and has used all its gas.
    let looping = cost(alice.send(1, TxKind::Create, 0, hex::decode(LOOP).unwrap()));
    assert!((wallet::GAS..wallet::GAS + 20_000).contains(&looping), "{looping}");
    // STATICCALL of the contract that recovers signatures, which takes longer than its 3,000 gas say.
    let recovering = cost(alice.send(2, TxKind::Create, 0, hex::decode("600060006080600060015afa00").unwrap()));
    assert!(recovering > 100_000, "{recovering}");
}

#[test]
fn precompile_gas_is_capped_at_a_mainnet_transaction() {
    // JUMPDEST, then SHA-256 of 32,000 bytes (12,060 gas) again and again; returns the gas left at the first failure.
    let code = "0x5b6020600061".to_owned() + "7d00" + "600060025afa600057" + "5a60005260206000f3";
    let contract = Address::repeat_byte(7);
    let mut network = token::network(&[]);
    let call = json!([{"to": contract, "gas": "0x1c9c380"}, "latest", {contract.to_string(): {"code": code}}]);
    let left: u64 = network.result("eth_call", call).as_str().unwrap().parse::<U256>().unwrap().to();
    assert!((100_000..13_000_000).contains(&left), "{left}");
}

#[test]
fn hashing_beyond_its_bound_is_out_of_gas() {
    let mut network = token::network(&[Wallet::new(1)]);
    // PUSH3 1000000, PUSH1 0, KECCAK256, POP: 30 million gas pay for 160 of these, and each takes 7,353 permutations.
    let mut ask = |method: &str, times: usize| {
        let answer = network.rpc(method, json!([{"data": format!("0x{}", "620f424060002050".repeat(times))}]));
        answer["error"]["message"].as_str().map(str::to_owned)
    };
    assert_eq!(ask("eth_estimateGas", 20), None);
    assert!(ask("eth_estimateGas", 21).unwrap().contains("gas required exceeds allowance"));
    assert_eq!(ask("eth_call", 101), None);
    assert!(ask("eth_call", 102).unwrap().contains("out of gas"));
}

#[test]
fn a_view_can_spend_its_gas_on_short_hashes() {
    let mut network = token::network(&[]);
    // Hashes two words 650,000 times, for 75 gas each.
    let call = json!({"data": "0x6209eb105b60405f2050600190038060045700"});
    assert_eq!(network.result("eth_call", json!([call])), "0x");
}
