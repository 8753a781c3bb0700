//! Each reader's header agrees with the transactions, receipts and logs that it gets.

use alloy_consensus::proofs::{calculate_receipt_root, calculate_transaction_root};
use alloy_consensus::{ReceiptEnvelope, TxEnvelope};
use alloy_primitives::{Log, logs_bloom};

use super::*;

/// Checks the latest block as a client would. Returns the numbers of its transactions and logs.
fn check(world: &mut World, client: &Client) -> (usize, usize) {
    let block = world.result(client, "eth_getBlockByNumber", json!(["latest", true]));
    let receipts = world.result(client, "eth_getBlockReceipts", json!(["latest"]));
    let logs = world.result(client, "eth_getLogs", json!([{"blockHash": block["hash"]}]));
    let transactions: Vec<TxEnvelope> = serde_json::from_value(block["transactions"].clone()).unwrap();
    let receipts: Vec<ReceiptEnvelope> = serde_json::from_value(receipts).unwrap();
    let logs: Vec<Log> = serde_json::from_value(logs).unwrap();
    let expected = [
        ("transactionsRoot", json!(calculate_transaction_root(&transactions))),
        ("receiptsRoot", json!(calculate_receipt_root(&receipts))),
        ("logsBloom", json!(logs_bloom(&logs))),
        ("hash", json!(stored_hash(world, client))),
    ];
    let with_hashes = world.result(client, "eth_getBlockByHash", json!([block["hash"], false]));
    let header = world.result(client, "eth_getHeaderByNumber", json!(["latest"]));
    for (field, value) in &expected {
        assert_eq!([&block[field], &with_hashes[field], &header[field]], [value; 3], "{field}");
    }
    (transactions.len(), logs.len())
}

fn stored_hash(world: &mut World, client: &Client) -> B256 {
    let raw = world.result(client, "debug_getRawHeader", json!(["latest"]));
    keccak256(serde_json::from_value::<Bytes>(raw).unwrap())
}

#[test]
fn roots_and_bloom_cover_what_the_reader_sees() {
    let mut with_auditor = settings("confidential");
    with_auditor["auditors"] = json!([org(6).actor.id.to_hex()]);
    let mut world = World::with(&with_auditor);
    // Organisation 3 reads the logs about subject 0, so it gets a blank transaction. Organisation 4 reads the transactions of account 1.
    world.send(ADMIN, world.notes, allow(U256::ZERO, org_word(3), true));
    world.send(ADMIN, world.notes, allow(address(1).into_word().into(), org_word(4), true));
    let mut sign = |number: u8, subjects: u8| (number, world.sign(number, world.notes, 0, note(subjects, B256::ZERO)));
    let transactions = vec![sign(1, 0b011), sign(2, 0b100)];
    world.block(transactions);

    let auditor = Client { path: "main/audit".into(), ..org(6) };
    let seen = [org(1), org(2), org(3), org(4), org(5), auditor].map(|client| check(&mut world, &client));
    assert_eq!(seen, [(1, 2), (1, 1), (1, 1), (1, 0), (0, 0), (2, 3)]);

    world.network.configure(&settings("transparent")).unwrap();
    assert_eq!(check(&mut world, &org(5)), (2, 3));
}

#[test]
fn a_public_block_keeps_its_header_under_the_confidential_policy() {
    let mut world = World::with(&settings("transparent"));
    world.send(1, world.notes, note(1, B256::ZERO));
    world.network.configure(&settings("confidential")).unwrap();
    assert_eq!(check(&mut world, &org(2)), (1, 1));
}
