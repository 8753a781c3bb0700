//! The methods of the chain, under a clock that stands still. End-to-end tests check access rules and logins with real contracts.

use alloy_primitives::{Address, hex, keccak256};
use secp256k1::SecretKey;
use serde_json::{Value, json};
use synod_types::ActorId;
use synod_worker::{ActorFacts, ActorKind};

use super::{Chain, Client, Options};
use crate::endpoint::{Endpoint, Organisation};
use crate::ledger::at_second;
use crate::rpc::{Answer, INVALID_PARAMS, LIMIT, METHOD_UNKNOWN, REVERTED, SERVER, from_quantity};

const START: u64 = 1_800_000_000;
const CONTRACT: Address = Address::repeat_byte(0xc0);
const OUTSIDER: Address = Address::repeat_byte(0x11);

/// Returns `block.number` and `block.timestamp`.
const CLOCK_CODE: &str = "0x435f524260205260405ff3";
/// Stores its caller in slot 0, and emits a log.
const RECORDER_CODE: &str = "0x335f555f5fa0";
/// Returns slot 0.
const GETTER_CODE: &str = "0x5f545f5260205ff3";
/// Passes its input to `console.log`, and reverts with one byte if it has got ether.
const LOGGER_CODE: &str = "0x365f5f375f5f365f6a636f6e736f6c652e6c6f675afa34601b57005b60015ffd";

struct Test {
    chain: Chain,
    client: Client,
}

impl Test {
    fn new() -> Self {
        let actor = ActorFacts { id: ActorId([1; 32]), kind: ActorKind::Participant };
        let organisations = vec![Organisation { name: "own".into(), actor }];
        let client = Client { endpoint: Endpoint::of("/", None, &organisations).unwrap(), is_hardhat: false };
        let keys = vec![SecretKey::from_byte_array([7; 32]).unwrap()];
        Self { chain: Chain::new(Options { chain_id: 1337, keys, organisations }, at_second(START)).unwrap(), client }
    }

    fn with_code(code: &str) -> Self {
        let mut test = Self::new();
        test.ok("hardhat_setCode", json!([CONTRACT, code]));
        test
    }

    fn ask(&mut self, method: &str, params: Value) -> Answer {
        self.chain.answer(at_second(START), &self.client, method, params.as_array().unwrap())
    }

    #[track_caller]
    fn ok(&mut self, method: &str, params: Value) -> Value {
        self.ask(method, params).unwrap()
    }

    fn send(&mut self) -> Value {
        self.ok("eth_sendTransaction", json!([{"to": CONTRACT}]))
    }

    /// The words that the contract returns in `block`.
    fn call(&mut self, block: &str) -> Vec<u64> {
        let output = hex::decode(self.ok("eth_call", json!([{"to": CONTRACT}, block])).as_str().unwrap()).unwrap();
        output.chunks(32).map(|word| u64::from_be_bytes(word[24..].try_into().unwrap())).collect()
    }
}

#[test]
fn calls_see_the_block_that_they_name() {
    let mut test = Test::with_code(CLOCK_CODE);
    assert_eq!(test.call("latest"), [0, START]);
    test.ok("evm_increaseTime", json!([100]));
    assert_eq!(test.call("latest"), [0, START]);
    assert_eq!(test.call("pending"), [1, START + 100]);
    test.ok("hardhat_mine", json!(["0x3", "0xa"]));
    assert_eq!(test.call("latest"), [3, START + 120]);
    assert_eq!(test.call("0x3"), [3, START + 120]);
    assert_eq!(test.call("0x2"), [2, START + 110]);
    assert_eq!(test.ok("eth_blockNumber", json!([])), "0x3");
}

#[test]
fn a_revert_restores_state_and_time_once() {
    let mut test = Test::with_code(CLOCK_CODE);
    let first = test.ok("evm_snapshot", json!([]));
    test.ok("evm_mine", json!([START + 500]));
    let second = test.ok("evm_snapshot", json!([]));
    let hash = test.send();
    assert_eq!(test.call("latest"), [2, START + 501]);
    assert_eq!(test.ok("evm_revert", json!([first])), true);
    assert_eq!(test.call("latest"), [0, START]);
    assert_eq!(test.ok("eth_getTransactionReceipt", json!([hash])), Value::Null);
    assert_eq!([test.ok("evm_revert", json!([first])), test.ok("evm_revert", json!([second]))], [false, false]);
    assert_eq!(test.send(), hash);
    assert_eq!(test.call("latest"), [1, START + 1]);
}

#[test]
fn a_reset_begins_another_instance() {
    let mut test = Test::with_code(CLOCK_CODE);
    test.send();
    let before = test.ok("hardhat_metadata", json!([]));
    test.ok("anvil_reset", json!([{"forking": {}}]));
    let after = test.ok("hardhat_metadata", json!([]));
    assert_ne!(before["instanceId"], after["instanceId"]);
    assert_eq!(after["latestBlockHash"], test.ok("eth_getBlockByNumber", json!(["0x0", false]))["hash"]);
    assert_eq!(test.ok("eth_getCode", json!([CONTRACT, "latest"])), "0x");
}

#[test]
fn edits_change_one_field_and_add_no_block() {
    let mut test = Test::with_code(GETTER_CODE);
    assert_eq!(test.call("latest"), [0]);
    test.ok("anvil_setStorageAt", json!([CONTRACT, "0x0", format!("0x{:064x}", 9)]));
    assert_eq!(test.call("latest"), [9]);
    test.ok("anvil_setBalance", json!([OUTSIDER, "0x64"]));
    test.ok("anvil_setNonce", json!([OUTSIDER, 5]));
    assert_eq!(test.ok("eth_getBalance", json!([OUTSIDER, "latest"])), "0x64");
    assert_eq!(test.ok("eth_getTransactionCount", json!([OUTSIDER, "pending"])), "0x5");
    assert_eq!(test.ok("eth_blockNumber", json!([])), "0x0");
}

#[test]
fn impersonated_accounts_and_contracts_send() {
    let mut test = Test::with_code(RECORDER_CODE);
    let mut hashes = Vec::new();
    for sender in [OUTSIDER, CONTRACT] {
        let transaction = json!([{"from": sender, "to": CONTRACT}]);
        assert_eq!(test.ask("eth_sendTransaction", transaction.clone()).unwrap_err().code, SERVER);
        test.ok("hardhat_impersonateAccount", json!([sender]));
        let hash = test.ok("eth_sendTransaction", transaction);
        let receipt = test.ok("eth_getTransactionReceipt", json!([hash]));
        assert_eq!([&receipt["status"], &receipt["from"]], ["0x1", &format!("{sender:#x}")]);
        assert!(test.ask("personal_sign", json!(["0x00", sender])).is_err());
        hashes.push(hash);
    }
    assert_ne!(hashes[0], hashes[1]);
}

#[test]
fn without_automine_transactions_share_a_block() {
    let mut test = Test::with_code(RECORDER_CODE);
    test.ok("evm_setAutomine", json!([false]));
    let hashes = [test.send(), test.send(), test.send()];
    let waiting = test.ok("eth_getTransactionByHash", json!([hashes[1]]));
    assert_eq!([&waiting["nonce"], &waiting["blockNumber"]], [&json!("0x1"), &Value::Null]);
    assert_eq!(test.ok("eth_getTransactionReceipt", json!([hashes[1]])), Value::Null);
    assert_eq!(test.ok("eth_getBlockByNumber", json!(["pending", false]))["transactions"], json!(hashes));
    assert!(test.ask("eth_sendTransaction", json!([{"to": CONTRACT, "nonce": "0x0"}])).is_err());
    assert_eq!(test.ok("hardhat_dropTransaction", json!([hashes[2]])), true);
    test.ok("evm_mine", json!([]));
    let block = test.ok("eth_getBlockByNumber", json!(["latest", false]));
    assert_eq!([&block["number"], &block["transactions"]], [&json!("0x1"), &json!(hashes[..2])]);
}

#[test]
fn each_run_that_matters_logs_once() {
    let mut test = Test::with_code(LOGGER_CODE);
    let from = test.ok("eth_accounts", json!([]))[0].take();
    let data = format!("0x{}{:064x}", hex::encode(&keccak256("log(uint256)")[..4]), 42);
    for (method, value, lines) in [
        ("eth_call", "0x0", 1),
        ("eth_estimateGas", "0x0", 0),
        ("eth_estimateGas", "0x1", 1),
        ("eth_sendTransaction", "0x0", 1),
        ("eth_sendTransaction", "0x1", 1),
    ] {
        let _ = test.ask(method, json!([{"from": from, "to": CONTRACT, "data": data, "value": value}]));
        assert_eq!(test.chain.take_console(), vec!["42"; lines], "{method} with {value}");
    }
}

#[test]
fn a_request_logs_a_limited_amount() {
    // Passes 64 KiB to `console.log`, a hundred times.
    let mut test = Test::with_code("0x60645b5f5f620100005f6a636f6e736f6c652e6c6f675afa50600190038060025700");
    for method in ["eth_call", "eth_sendTransaction"] {
        test.ok(method, json!([{"to": CONTRACT, "gas": "0x100000"}]));
        let lines = test.chain.take_console();
        assert_eq!(lines.len(), 63 + 1, "{method}");
        assert!(lines[63].ends_with("is dropped"), "{method}");
    }
}

#[test]
fn a_failed_transaction_is_an_error_with_data_for_hardhat() {
    let mut test = Test::with_code(LOGGER_CODE);
    let failing = json!([{"to": CONTRACT, "value": "0x1", "data": "0x2a"}]);
    assert_eq!(test.ask("eth_sendTransaction", failing.clone()).unwrap_err().code, REVERTED);
    test.client.is_hardhat = true;
    let error = test.ask("eth_sendTransaction", failing).unwrap_err();
    assert_eq!((error.code, error.data), (REVERTED, Some("0x2a".into())));
    assert_eq!(test.ok("eth_blockNumber", json!([])), "0x2");
}

#[test]
fn filters_follow_a_revert() {
    let mut test = Test::with_code(RECORDER_CODE);
    let filters = [test.ok("eth_newFilter", json!([{"address": CONTRACT}])), test.ok("eth_newBlockFilter", json!([]))];
    let counts = |test: &mut Test| {
        filters.clone().map(|id| test.ok("eth_getFilterChanges", json!([id])).as_array().unwrap().len())
    };
    let snapshot = test.ok("evm_snapshot", json!([]));
    test.send();
    test.ok("evm_mine", json!([]));
    assert_eq!([counts(&mut test), counts(&mut test)], [[1, 2], [0, 0]]);
    test.ok("evm_revert", json!([snapshot]));
    test.send();
    assert_eq!(counts(&mut test), [1, 1]);
    assert_eq!(test.ok("eth_uninstallFilter", json!([filters[0]])), true);
    assert!(test.ask("eth_getFilterChanges", json!([filters[0]])).is_err());
}

#[test]
fn a_poll_passes_over_blocks_without_logs() {
    let mut test = Test::with_code(RECORDER_CODE);
    let filter = test.ok("eth_newFilter", json!([{"address": CONTRACT}]));
    test.ok("hardhat_mine", json!([10_000]));
    let hash = test.send();
    assert_eq!(test.ok("eth_getFilterChanges", json!([filter]))[0]["transactionHash"], hash);
}

#[test]
fn polls_divide_more_logs_than_one_query_returns() {
    // Emits a thousand logs.
    let mut test = Test::with_code("0x6103e85b5f5fa0600190038060035700");
    let filter = test.ok("eth_newFilter", json!([{"address": CONTRACT}]));
    for _ in 0..11 {
        test.ok("eth_sendTransaction", json!([{"to": CONTRACT, "gas": "0x100000"}]));
    }
    let counts = [(); 3].map(|()| test.ok("eth_getFilterChanges", json!([filter])).as_array().unwrap().len());
    assert_eq!(counts, [5_000, 6_000, 0]);
}

#[test]
fn invalid_requests_change_nothing() {
    let mut test = Test::new();
    let typed = json!({"types": {}, "primaryType": "Missing", "domain": {}, "message": {}});
    for (method, params, code) in [
        ("anvil_setCoinbase", json!([OUTSIDER]), METHOD_UNKNOWN),
        ("hardhat_reset", json!([{"forking": {"jsonRpcUrl": "elsewhere"}}]), INVALID_PARAMS),
        ("hardhat_setNextBlockBaseFeePerGas", json!(["0x1"]), INVALID_PARAMS),
        ("hardhat_setCode", json!([CONTRACT, "0xef01"]), INVALID_PARAMS),
        ("hardhat_setBalance", json!([OUTSIDER]), INVALID_PARAMS),
        ("hardhat_mine", json!([u64::MAX]), LIMIT),
        ("hardhat_mine", json!([3, u64::MAX]), INVALID_PARAMS),
        ("evm_mine", json!([START - 1]), INVALID_PARAMS),
        ("evm_increaseTime", json!([-1]), INVALID_PARAMS),
        ("eth_call", json!([]), INVALID_PARAMS),
        ("eth_call", json!([7, 7]), INVALID_PARAMS),
        ("eth_newFilter", json!([7]), INVALID_PARAMS),
        ("eth_sendRawTransaction", json!([]), INVALID_PARAMS),
        ("eth_signTypedData_v4", json!([OUTSIDER, typed]), INVALID_PARAMS),
        ("access_setManager", json!([CONTRACT, "ab".repeat(32)]), INVALID_PARAMS),
    ] {
        assert_eq!(test.ask(method, params).unwrap_err().code, code, "{method}");
    }
    assert_eq!(from_quantity(&test.ok("eth_blockNumber", json!([]))), Some(0));
}
