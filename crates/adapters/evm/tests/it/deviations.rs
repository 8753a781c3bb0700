//! Imported blocks with the rules that Besu or GoQuorum adds.

use alloy_consensus::TxLegacy;
use alloy_eips::eip2935::HISTORY_STORAGE_ADDRESS;
use alloy_primitives::{Address, B256, Bytes, TxKind};
use serde_json::{Value, json};
use synod_worker::Method;

use crate::common::Network;
use crate::common::wallet::{CHAIN_ID, Wallet, legacy};

const BENEFICIARY: Address = Address::repeat_byte(0xbe);
/// An account that has a slot, but no balance, nonce or code.
const ONLY_STORAGE: Address = Address::repeat_byte(0x57);
const REQUEST_CONTRACTS: [Address; 2] = [Address::repeat_byte(0xc1), Address::repeat_byte(0xc2)];
const COUNTERS: [Address; 3] = [HISTORY_STORAGE_ADDRESS, REQUEST_CONTRACTS[0], REQUEST_CONTRACTS[1]];

/// A network with block 0 of a chain under Osaka, whose system contracts count their calls.
fn network(revision: u8) -> Network {
    let mut network = Network::new(&json!({"instances": [], "import": true, "revision": revision}));
    let mut alloc = json!({Wallet::new(1).address.to_string(): {"balance": 1_000_000_000}});
    for counter in COUNTERS {
        alloc[counter.to_string()] = json!({"code": "0x5f546001015f55"});
    }
    alloc[ONLY_STORAGE.to_string()] = json!({"storage": {"0x0": "0x1"}});
    let create = json!({"chain_id": CHAIN_ID, "fork": "osaka", "alloc": alloc});
    network.ok(Method::Put, "main", create.to_string().as_bytes());
    import(&mut network, &block(0, &json!({}), &[]));
    network
}

fn block(number: u64, deviations: &Value, transactions: &[String]) -> Vec<u8> {
    let header = json!({"number": number, "timestamp": number, "gasLimit": 1_000_000_000, "miner": Address::ZERO});
    let authority = json!({"beneficiary": BENEFICIARY, "reward": 0, "codeSizeMax": 30_000, "deviations": deviations});
    json!([{"header": header, "authority": authority, "transactions": transactions}]).to_string().into_bytes()
}

fn import(network: &mut Network, block: &[u8]) {
    assert_eq!(network.ok(Method::Post, "main/steps", block)["done"], true);
    network.ok(Method::Post, "main/blocks/close", b"");
}

fn creation(code: &str, gas_limit: u64) -> String {
    let tx = legacy(0, TxKind::Create, 0, code.parse::<Bytes>().unwrap());
    Wallet::new(1).signed(TxLegacy { gas_limit, gas_price: 1, ..tx })
}

/// Imports block 1 with this transaction, and returns its receipt.
fn receipt(network: &mut Network, deviations: &Value, transaction: String) -> Value {
    import(network, &block(1, deviations, &[transaction]));
    network.result("eth_getBlockReceipts", json!(["0x1"]))[0].take()
}

#[test]
fn need_revision_3() {
    let block = block(1, &json!({"hasFreeBlobs": true}), &[]);
    assert_eq!(network(2).refused(Method::Post, "main/steps", &block).1, "RevisionTooOld");
}

#[test]
fn system_calls_need_the_contracts_for_requests() {
    for (deviations, calls) in [(json!({}), 0), (json!({"requestContracts": REQUEST_CONTRACTS}), 1)] {
        let mut network = network(3);
        import(&mut network, &block(1, &deviations, &[]));
        for counter in COUNTERS {
            let count = network.result("eth_getStorageAt", json!([counter, "0x0", "latest"]));
            assert_eq!(count, json!(B256::with_last_byte(calls)), "{counter}");
        }
    }
}

#[test]
fn a_chain_can_raise_the_gas_cap_of_osaka() {
    let plain = block(1, &json!({}), &[creation("00", 30_000_000)]);
    assert_eq!(network(3).refused(Method::Post, "main/steps", &plain).1, "TransactionRefused");
    for (cap, gas) in [(50_000_000, 30_000_000), (u64::MAX, 700_000_000)] {
        assert_eq!(receipt(&mut network(3), &json!({"transactionGasMax": cap}), creation("00", gas))["status"], "0x1");
    }
}

#[test]
fn contracts_see_the_coinbase_but_it_gets_no_fees() {
    let mut network = network(3);
    let proposer = Address::repeat_byte(0xcb);
    // The code of the new contract is COINBASE.
    let receipt = receipt(&mut network, &json!({"coinbase": proposer}), creation("415f526014600cf3", 100_000));
    assert_eq!(network.result("eth_getCode", json!([receipt["contractAddress"], "latest"])), json!(proposer));
    assert_eq!(network.result("eth_getBalance", json!([BENEFICIARY, "latest"])), receipt["gasUsed"]);
    assert_eq!(network.result("eth_getBalance", json!([proposer, "latest"])), "0x0");
}

#[test]
fn an_empty_coinbase_leaves_no_slots_behind() {
    let mut network = network(3);
    let slot = json!([ONLY_STORAGE, "0x0", "latest"]);
    assert_eq!(network.result("eth_getStorageAt", slot.clone()), json!(B256::with_last_byte(1)));
    receipt(&mut network, &json!({"coinbase": ONLY_STORAGE}), creation("00", 100_000));
    assert_eq!(network.result("eth_getStorageAt", slot), json!(B256::ZERO));
}

#[test]
fn init_code_has_its_own_limit() {
    for (deviations, status) in [(json!({}), "0x1"), (json!({"initCodeSizeMax": 49_152}), "0x0")] {
        // This code calls CREATE with 49,153 bytes.
        assert_eq!(receipt(&mut network(3), &deviations, creation("61c0015f5ff0", 1_000_000))["status"], status);
    }
    let huge = block(1, &json!({"initCodeSizeMax": u32::MAX}), &[]);
    assert_eq!(network(3).refused(Method::Post, "main/steps", &huge).1, "BadRequest");
}

#[test]
fn blob_gas_can_be_free() {
    for (has_free_blobs, price) in [(false, "0x01"), (true, "0x00")] {
        let mut network = network(3);
        // The code of the new contract is BLOBBASEFEE.
        let receipt =
            receipt(&mut network, &json!({"hasFreeBlobs": has_free_blobs}), creation("4a5f5360015ff3", 100_000));
        assert_eq!(network.result("eth_getCode", json!([receipt["contractAddress"], "latest"])), price);
    }
}
