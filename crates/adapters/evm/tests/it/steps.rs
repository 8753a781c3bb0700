//! Imports in steps, and blocks of proof of authority.

use alloy_consensus::TxLegacy;
use alloy_primitives::{Address, B256, Bytes, TxKind};
use serde_json::{Value, json};
use synod_worker::Method;

use crate::common::Network;
use crate::common::wallet::{CHAIN_ID, Wallet, legacy};

const GAS_LIMIT: u64 = 0x1f_ffff_ffff_ffff;
const BENEFICIARY: Address = Address::repeat_byte(0xbe);

fn network(revision: u8) -> Network {
    let mut network = Network::new(&json!({"instances": [], "import": true, "revision": revision}));
    network.ok(Method::Put, "main", json!({"chain_id": CHAIN_ID, "fork": "berlin"}).to_string().as_bytes());
    network
}

/// A request with one part of the block `number`.
fn part(number: u64, first: usize, transactions: &[String], hash: Option<B256>) -> Vec<u8> {
    let header = json!({"number": number, "timestamp": number, "gasLimit": GAS_LIMIT, "miner": Address::ZERO});
    let authority = json!({"beneficiary": BENEFICIARY, "reward": 3, "codeSizeMax": 30_000});
    let part =
        json!({"header": header, "authority": authority, "first": first, "transactions": transactions, "hash": hash});
    json!([part]).to_string().into_bytes()
}

fn creation(nonce: u64, code: &str) -> String {
    let tx = legacy(nonce, TxKind::Create, 0, code.parse::<Bytes>().unwrap());
    Wallet::new(1).signed(TxLegacy { gas_limit: GAS_LIMIT / 4, ..tx })
}

impl Network {
    fn import_part(&mut self, number: u64, first: usize, transactions: &[String]) {
        let body = part(number, first, transactions, None);
        assert!((0..3).any(|_| self.ok(Method::Post, "main/steps", &body)["done"] == true));
    }

    fn close_imported(&mut self) -> Value {
        self.ok(Method::Post, "main/blocks/close", b"")
    }
}

#[test]
fn members_decide_when_steps_begin() {
    let mut network = network(1);
    for (path, body) in [("main/steps", part(0, 0, &[], None)), ("main/root", Vec::new())] {
        assert_eq!(network.refused(Method::Post, path, &body).1, "RevisionTooOld");
    }
    assert!(network.configure(&json!({"instances": [], "revision": 6})).unwrap_err().contains("from 1 to 5"));
    let adapter = (synod_evm::kit().adapter)();
    assert_eq!(adapter.protocol_needed(br#"{"instances": [], "revision": 2}"#), 5);
}

#[test]
fn a_step_is_taken_once_and_in_its_place() {
    let mut network = network(2);
    let transactions = [creation(0, "00"), creation(1, "00")];
    assert_eq!(network.refused(Method::Post, "main/steps", &part(1, 0, &[], None)).1, "StepTooEarly");
    network.import_part(0, 0, &[]);
    network.close_imported();
    network.import_part(1, 0, &[]);
    assert_eq!(network.refused(Method::Post, "main/steps", &part(1, 1, &transactions[1..], None)).1, "StepTooEarly");
    network.import_part(1, 0, &transactions[..1]);
    let (_, code, message) = network.refused(Method::Post, "main/steps", &part(1, 0, &transactions, Some(B256::ZERO)));
    assert_eq!((code.as_str(), message.starts_with("block 1: ")), ("BlockDiffers", true));
    assert_eq!(network.close_imported()["transactions"], "0x2");
    network.import_part(1, 0, &transactions);
    assert_eq!(network.result("eth_getBalance", json!([BENEFICIARY, "latest"])), "0x3");
}

#[test]
fn free_gas_and_large_contracts_have_their_old_results() {
    let mut network = network(2);
    network.import_part(0, 0, &[]);
    network.close_imported();
    // An invalid instruction, contracts of 30,000 and 30,001 bytes, and one whose code is COINBASE.
    let codes = ["fe", "6175306000f3", "6175316000f3", "416000526014600cf3"];
    network.import_part(1, 0, &(0..).zip(codes).map(|(nonce, code)| creation(nonce, code)).collect::<Vec<_>>());
    network.close_imported();
    let receipts = network.result("eth_getBlockReceipts", json!(["0x1"]));
    assert_eq!([0, 1, 2, 3].map(|index| receipts[index]["status"].clone()), ["0x0", "0x1", "0x0", "0x1"]);
    assert_eq!(receipts[0]["gasUsed"], format!("{:#x}", GAS_LIMIT / 4));
    assert_eq!(network.result("eth_getCode", json!([receipts[3]["contractAddress"], "latest"])), json!(BENEFICIARY));
    let traces = network.result("debug_traceBlockByNumber", json!(["0x1", {"tracer": "callTracer"}]));
    assert_eq!(traces[3]["result"]["output"], json!(BENEFICIARY));
}

#[test]
fn a_root_counts_only_for_the_state_that_was_hashed() {
    let mut network = network(2);
    let alloc = |balance: u64| json!({BENEFICIARY.to_string(): {"balance": balance}}).to_string().into_bytes();
    network.ok(Method::Post, "main/alloc", &alloc(1));
    assert_eq!(network.ok(Method::Post, "main/root", b"")["root"], Value::Null);
    for (path, body) in [("main/alloc", alloc(2)), ("main/steps", part(0, 0, &[], None)), ("main/complete", Vec::new())]
    {
        assert_eq!(network.refused(Method::Post, path, &body).1, "RootUnfinished");
    }
    let root = (0..9).map(|_| network.ok(Method::Post, "main/root", b"")["root"].take()).find(Value::is_string);
    network.ok(Method::Post, "main/alloc", &alloc(2));
    let header =
        json!({"number": 0, "timestamp": 0, "gasLimit": 1, "miner": Address::ZERO, "stateRoot": root.unwrap()});
    network.ok(Method::Post, "main/blocks", header.to_string().as_bytes());
    assert_eq!(network.ok(Method::Get, "main", b"")["flaw"], "its first state does not have the root in its block");
}

#[test]
fn gas_beyond_the_cap_is_paid_for() {
    let (mut network, sender) = (network(2), Wallet::new(1));
    network.ok(
        Method::Post,
        "main/alloc",
        json!({sender.address.to_string(): {"balance": 1_000_000_000}}).to_string().as_bytes(),
    );
    network.import_part(0, 0, &[]);
    network.close_imported();
    let invalid = TxLegacy { gas_limit: 300_000_000, gas_price: 2, ..legacy(0, TxKind::Create, 0, [0xfe].into()) };
    network.import_part(1, 0, &[sender.signed(invalid)]);
    network.close_imported();
    let balances =
        [sender.address, BENEFICIARY].map(|account| network.result("eth_getBalance", json!([account, "latest"])));
    assert_eq!(balances, [400_000_000, 600_000_003].map(|wei: u64| json!(format!("{wei:#x}"))));
}
