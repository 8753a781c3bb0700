//! Private transactions, their markers and their receipts.

use alloy_consensus::TxEnvelope;
use synod_evm::{Origin, claims};
use synod_worker::{Method, Plan};

use super::*;

#[test]
fn members_read_the_state_the_receipt_and_the_transaction() {
    let (mut network, group) = (Network::of_parties(), To::Parties(vec![2]));
    let (id, cell) = network.deploy_cell(1, &group);
    let first = network.send_private(1, &group, cell.into(), word(7));
    let receipt = network.send_private(2, &To::Parties(vec![1]), cell.into(), word(8));
    assert_eq!((&receipt["output"], &receipt["logs"][0]["data"]), (&json!(word(7)), &json!(word(8))));
    assert_eq!((&receipt["privateFrom"], &receipt["privateFor"]), (&json!(key(2)), &json!(keys(&[1]))));

    let marker = json!([receipt["commitmentHash"]]);
    assert_eq!(network.as_party(1).result("priv_getTransactionReceipt", marker.clone()), receipt);
    let transaction = network.result("priv_getPrivateTransaction", marker);
    assert_eq!((&transaction["input"], &transaction["from"]), (&json!(word(8)), &json!(account(2))));
    assert_eq!(transaction["hash"], receipt["transactionHash"]);

    assert_eq!(network.read_cell(1, &id, cell), word(8));
    assert_eq!(network.result("priv_call", json!([id, {"to": cell}, first["blockNumber"]])), json!(word(7)));
    assert!(CELL.ends_with(&network.result("priv_getCode", json!([id, cell])).as_str().unwrap()[2..]));
    assert_eq!(network.result("priv_getLogs", json!([id, {}])), json!([first["logs"][0], receipt["logs"][0]]));
    assert_eq!(network.result("priv_getLogs", json!([id, {"blockHash": first["blockHash"]}])), first["logs"]);
    assert_eq!(network.result("priv_getLogs", json!([id, {"address": Address::ZERO}])), json!([]));
}

#[test]
fn groups_and_the_instance_share_no_state() {
    let mut network = Network::of_parties();
    let (id, cell) = network.deploy_cell(1, &To::Parties(vec![2]));
    let (_, twin) = network.deploy_cell(1, &To::Parties(vec![4]));
    network.send_private(1, &To::Parties(vec![4]), twin.into(), word(7));
    assert_eq!((twin, network.read_cell(1, &id, cell)), (cell, word(0)));
    assert_eq!(network.result("priv_getLogs", json!([id, {}])), json!([]));

    let elsewhere = network.send_private(1, &To::Parties(vec![3]), cell.into(), word(7));
    assert_eq!((&elsewhere["status"], &elsewhere["output"]), (&json!("0x1"), &json!("0x")));
    assert_eq!(network.result("eth_getCode", json!([cell])), "0x");
    assert_eq!(network.result("eth_getTransactionCount", json!([account(1)])), "0x0");
}

#[test]
fn a_failure_shows_only_in_the_private_receipt() {
    for policy in ["transparent", "confidential"] {
        let (mut network, group) = (Network::new(&settings(policy)), To::Parties(vec![2]));
        let (_, cell) = network.deploy_cell(1, &group);
        let receipt = network.send_private(1, &group, cell.into(), [1].into());
        assert_eq!((&receipt["status"], &receipt["revertReason"]), (&json!("0x0"), &json!(word(0))));

        let reply = network.executed.take().unwrap().outcomes.remove(0).reply;
        let hash = serde_json::from_value(receipt["transactionHash"].clone()).unwrap();
        assert_eq!((reply.claims, reply.is_private), (Some(claims("main", Origin::Live, hash, false)), true));

        let hash = json!([receipt["commitmentHash"]]);
        let public = network.as_party(3).result("eth_getTransactionReceipt", hash.clone());
        assert_eq!((&public["status"], &public["gasUsed"]), (&json!("0x1"), &json!("0x0")));
        assert_eq!(public["to"], network.result("priv_getPrivacyPrecompileAddress", json!([])));
        let marker: TxEnvelope = serde_json::from_value(network.result("eth_getTransactionByHash", hash)).unwrap();
        assert_eq!(json!(keccak256(alloy_rlp::encode(marker))), receipt["commitmentHash"]);
    }
}

#[test]
fn private_and_public_transactions_share_a_block() {
    let (mut network, group) = (Network::of_parties(), To::Parties(vec![2]));
    let (id, cell) = network.deploy_cell(1, &group);
    let private = |nonce| ("eea_sendRawTransaction", Private::new(1, &group, nonce, cell.into(), word(nonce)).signed());
    let public = |nonce| ("eth_sendRawTransaction", Wallet::new(1).send(nonce, Address::ZERO, 0, Bytes::new()));
    let request = |(method, raw)| json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": [raw]});
    let answers =
        network.post(&json!([private(9), public(0), private(1), private(2), public(1)].map(request)).to_string());
    assert!(answers[0]["error"]["message"].as_str().unwrap().starts_with("nonce too high"));

    let receipts = network.result("eth_getBlockReceipts", json!(["latest"]));
    let column = |rows: &Value, name| json!(rows.as_array().unwrap().iter().map(|row| &row[name]).collect::<Vec<_>>());
    assert_eq!(column(&receipts, "cumulativeGasUsed"), json!(["0x5208", "0x5208", "0x5208", "0xa410"]));
    let logs = network.result("priv_getLogs", json!([id, {}]));
    assert_eq!(column(&logs, "transactionHash"), json!([answers[2]["result"], answers[3]["result"]]));
    assert_ne!(logs[0]["logIndex"], logs[1]["logIndex"]);
}

#[test]
fn invalid_transactions_leave_no_marker() {
    let (mut network, group) = (Network::of_parties(), To::Parties(vec![2]));
    network.deploy_cell(1, &group);
    let hidden = To::Group(network.create_group(2, &[3]));
    let valid = || Private::new(1, &group, 1, Address::ZERO.into(), Bytes::new());
    let head = network.as_party(1).result("eth_blockNumber", json!([]));
    for (raw, reason) in [
        (Private { nonce: 0, ..valid() }.signed(), "nonce too low"),
        (Private { from: 2, ..valid() }.signed(), "privateFrom is not a party key of this organisation"),
        (Private { to: hidden, nonce: 0, ..valid() }.signed(), NO_SUCH_GROUP),
        (Private { to: To::Group(key(9).into()), nonce: 0, ..valid() }.signed(), NO_SUCH_GROUP),
        (Private { to: To::Parties(vec![9]), nonce: 0, ..valid() }.signed(), "is not the party key of any"),
        (Private { to: To::Parties(vec![2; 129]), ..valid() }.signed(), "privateFor is too long"),
        (Private { value: 1, ..valid() }.signed(), "cannot transfer ether"),
        (Private { chain_id: 1, ..valid() }.signed(), "invalid chain id"),
        (Private { restriction: "unrestricted", ..valid() }.signed(), "must be \"restricted\""),
        (hex::encode(valid().encode((27, U256::ONE, U256::ONE))), "EIP-155"),
        (hex::encode(valid().encode((2709, U256::ONE, U256::MAX))), "invalid sender"),
        (valid().signed() + "00", "more than twelve fields"),
        (Wallet::new(1).send(0, Address::ZERO, 0, Bytes::new()), "does not decode"),
    ] {
        let (_, message) = network.error("eea_sendRawTransaction", json!([raw]));
        assert!(message.contains(reason), "{message}");
    }
    network.error("eth_sendRawTransaction", json!([format!("0x{}", valid().signed())]));
    assert_eq!(network.result("eth_blockNumber", json!([])), head);
    network.result("eea_sendRawTransaction", json!([valid().signed()]));
}

#[test]
fn truncated_transactions_are_refused_before_ordering() {
    let network = Network::of_parties();
    let raw = Private::new(1, &To::Parties(vec![2]), 0, TxKind::Create, word(1)).signed();
    for end in (0..raw.len()).step_by(2) {
        let body = json!({"jsonrpc": "2.0", "id": 1, "method": "eea_sendRawTransaction", "params": [&raw[..end]]});
        assert!(matches!(network.plan(Method::Post, "main", body.to_string().as_bytes()), Plan::Read(_)), "{end}");
    }
}

#[test]
fn large_outputs_are_not_stored() {
    let (mut network, group) = (Network::of_parties(), To::Parties(vec![2]));
    // Reverts with 64 KiB and one byte.
    let receipt = network.send_private(1, &group, TxKind::Create, "620100016000fd".parse().unwrap());
    assert_eq!((&receipt["status"], &receipt["output"]), (&json!("0x0"), &Value::Null));
}

#[test]
fn a_private_transaction_may_ask_for_the_gas_of_a_header() {
    let mut capped = settings("confidential");
    capped["cap_gas"] = true.into();
    let mut network = Network::new(&capped);
    let deploy = Private::new(1, &To::Parties(vec![2]), 0, TxKind::Create, CELL.parse().unwrap());
    let raw = Private { gas: (1 << 53) - 1, ..deploy }.signed();
    let marker = network.as_party(1).result("eea_sendRawTransaction", json!([raw]));
    assert_eq!(network.result("priv_getTransactionReceipt", json!([marker]))["status"], "0x1");
}
