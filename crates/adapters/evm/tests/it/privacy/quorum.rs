//! Private contracts, with the methods of GoQuorum.

use alloy_consensus::{SignableTransaction as _, TxEnvelope, TxLegacy};
use alloy_eips::eip2718::Encodable2718 as _;

use synod_evm::Sender;

use super::*;
use crate::common::wallet::legacy;

const SEND: &str = "eth_sendRawPrivateTransaction";

/// The parameters as a gateway sends them.
pub fn params(from: u8, others: &[u8], nonce: u64, kind: TxKind, payload: &[u8]) -> Value {
    let payload_key = synod_evm::payload_key([nonce as u8; 32], &[from; 32], payload);
    let fields = TxLegacy { chain_id: None, ..legacy(nonce, kind, 0, payload_key.into()) };
    let signature = Wallet::new(from).sign(fields.signature_hash());
    let raw = TxEnvelope::from(TxLegacy { chain_id: Some(1), ..fields }.into_signed(signature)).encoded_2718();
    let options =
        json!({"privateFor": keys(others), "privateFrom": key(from), "payload": hex::encode_prefixed(payload)});
    json!([Bytes::from(raw), options])
}

impl Network {
    /// Sends a transaction with the next public nonce, and returns its receipt.
    pub(super) fn send_quorum(&mut self, from: u8, others: &[u8], kind: TxKind, payload: &[u8]) -> Value {
        let nonce = self.as_party(from).result("eth_getTransactionCount", json!([account(from)]));
        let nonce = serde_json::from_value::<U256>(nonce).unwrap().to();
        let hash = self.result(SEND, params(from, others, nonce, kind, payload));
        self.result("eth_getTransactionReceipt", json!([hash]))
    }

    fn deploy_private_cell(&mut self, from: u8, others: &[u8]) -> Address {
        let mut receipt = self.send_quorum(from, others, TxKind::Create, &hex::decode(CELL).unwrap());
        serde_json::from_value(receipt["contractAddress"].take()).unwrap()
    }
}

#[test]
fn parties_read_with_the_ordinary_methods() {
    for policy in ["transparent", "confidential"] {
        let mut network = Network::new(&settings(policy));
        let cell = network.deploy_private_cell(1, &[2]);
        let receipt = network.send_quorum(2, &[1], cell.into(), &word(8));
        assert_eq!((&receipt["status"], &receipt["logs"][0]["data"]), (&json!("0x1"), &json!(word(8))));
        let hash = json!([receipt["transactionHash"]]);
        for (method, params, for_party, for_other) in [
            ("eth_call", json!([{"to": cell}]), json!(word(8)), json!("0x")),
            ("eth_getStorageAt", json!([cell, "0x0"]), json!(word(8)), json!(word(0))),
            ("eth_getCode", json!([cell]), json!(format!("0x{}", &CELL[22..])), json!("0x")),
            ("eth_getLogs", json!([{"address": cell, "fromBlock": "0x0"}]), receipt["logs"].clone(), json!([])),
            (
                "eth_getContractPrivacyMetadata",
                json!([cell]),
                json!({"privacyFlag": 3, "mandatoryFor": keys(&[1, 2])}),
                json!(null),
            ),
            ("eth_getTransactionReceipt", hash.clone(), receipt.clone(), json!(null)),
            ("priv_getTransactionReceipt", hash.clone(), json!(null), json!(null)),
        ] {
            assert_eq!(network.as_party(1).result(method, params.clone()), for_party, "{method}");
            assert_eq!(network.as_party(3).result(method, params), for_other, "{method}");
        }
        let transaction = network.as_party(1).result("eth_getTransactionByHash", hash);
        assert_eq!((&transaction["input"], &transaction["from"]), (&json!(word(8)), &json!(account(2))));
        assert!(transaction["v"] == "0x25" || transaction["v"] == "0x26", "{transaction}");
    }
}

#[test]
fn the_feed_has_private_events_for_their_parties() {
    for (policy, revision) in [("transparent", 2), ("confidential", 2), ("confidential", 3)] {
        let mut settings = settings(policy);
        settings["revision"] = revision.into();
        let mut network = Network::new(&settings);
        let (contract, to) = (network.deploy_private_cell(1, &[2]), To::Parties(vec![1]));
        let (group, cell) = network.deploy_cell(3, &to);
        let of_quorum = network.send_quorum(2, &[1], contract.into(), &word(8))["logs"][0].take();
        let of_besu = network.send_private(3, &to, cell.into(), word(9))["logs"][0].take();
        let both = network.as_party(1).feed(&[], 1);
        assert_eq!([&both[0]["log"], &both[1]["log"], &both[1]["privacy_group"]], [&of_quorum, &of_besu, &group]);
        assert_eq!(network.feed(&[&format!("evm/main/{contract}")], 10), both[..1]);
        for (party, expected) in [(2, &both[..1]), (3, &both[1..]), (4, &[])] {
            assert_eq!(network.as_party(party).feed(&[], 10), expected);
        }
    }
}

#[test]
fn public_and_private_transactions_share_a_nonce() {
    let mut network = Network::of_parties();
    network.as_party(1).result("eth_sendRawTransaction", json!([Wallet::new(1).send(0, account(2), 0, [])]));
    assert_eq!(network.deploy_private_cell(1, &[2]), account(1).create(1));
    assert_eq!(network.deploy_private_cell(1, &[3]), account(1).create(2));
    assert_eq!(network.result("eth_getTransactionCount", json!([account(1)])), "0x3");
    for (nonce, why) in [(2, "nonce too low"), (4, "nonce too high")] {
        let (_, message) = network.error(SEND, params(1, &[2], nonce, TxKind::Create, &[]));
        assert!(message.starts_with(why), "{message}");
    }
    // Otherwise, transactions of Besu among the same parties could run twice.
    let count = network.result("priv_getEeaTransactionCount", json!([account(1), key(1), keys(&[2])]));
    assert_eq!(count, "0x0");
}

#[test]
fn contracts_of_contracts_are_private_too() {
    let mut network = Network::of_parties();
    // Copies `CELL` from its own end, and creates it.
    let factory = hex::decode(format!("603880600e60003960006000f000{CELL}")).unwrap();
    network.send_quorum(1, &[2], TxKind::Create, &factory);
    let cell = account(1).create(0).create(1);
    network.send_quorum(2, &[1], cell.into(), &word(5));
    assert_eq!(network.result("eth_call", json!([{"to": cell}])), json!(word(5)));
}

#[test]
fn invalid_transactions_are_refused() {
    let mut network = Network::of_parties();
    let cell = network.deploy_private_cell(1, &[2]);
    let call = |from, others: &[u8], to: Address| params(from, others, 0, to.into(), &word(1));
    let with = |name: &str, value: Value| {
        let mut params = call(2, &[1], cell);
        params[1][name] = value;
        params
    };
    let public = json!([Wallet::new(2).send(0, cell, 0, []), call(2, &[1], cell)[1]]);
    for (party, params, why) in [
        (2, call(2, &[], cell), "must name the same parties"),
        (2, call(2, &[1, 3], cell), "must name the same parties"),
        (2, call(2, &[1, 9], cell), "not the party key of any organisation"),
        (3, call(3, &[1, 2], cell), "not a private contract of this party"),
        (3, call(3, &[1, 2], Address::ZERO), "not a private contract of this party"),
        (3, call(2, &[1], cell), "privateFrom is not a party key of this organisation"),
        (2, with("payload", json!(word(2))), "signed for another payload"),
        (1, with("privateFrom", json!(key(1))), "signed for another payload"),
        (2, with("payload", json!(null)), "/storeraw"),
        (2, public, "37 or 38"),
    ] {
        let (_, message) = network.as_party(party).error(SEND, params);
        assert!(message.contains(why), "{why}: {message}");
    }
}

#[test]
fn filters_may_mix_private_and_public_contracts() {
    let mut network = Network::of_parties();
    let (first, second) = (network.deploy_private_cell(1, &[2]), network.deploy_private_cell(1, &[3]));
    let (wallet, public) = (Wallet::new(4), account(4).create(0));
    network.result("eth_sendRawTransaction", json!([wallet.send(0, TxKind::Create, 0, hex::decode(CELL).unwrap())]));
    for round in 0..2 {
        network.send_quorum(1, &[3], second.into(), &word(3 * round + 1));
        network.result("eth_sendRawTransaction", json!([wallet.send(round + 1, public, 0, word(3 * round + 2))]));
        network.send_quorum(1, &[2], first.into(), &word(3 * round + 3));
    }
    for (party, expected) in [(1, &[1, 2, 3, 4, 5, 6][..]), (2, &[2, 3, 5, 6]), (4, &[2, 5])] {
        let logs = network
            .as_party(party)
            .result("eth_getLogs", json!([{"address": [first, second, public], "fromBlock": "0x0"}]));
        let data: Vec<_> = logs.as_array().unwrap().iter().map(|log| log["data"].clone()).collect();
        assert_eq!(data, expected.iter().map(|number| json!(word(*number))).collect::<Vec<_>>());
    }
}

#[test]
fn gateways_recover_the_same_sender_as_nodes() {
    let besu = Private::new(2, &To::Parties(vec![1]), 0, TxKind::Create, Bytes::new()).signed();
    let public = json!([Wallet::new(2).send(0, account(1), 0, [])]);
    for (method, params, expected) in [
        (SEND, params(2, &[1], 0, TxKind::Create, &[]), Sender::Account(account(2))),
        ("eea_sendRawTransaction", json!([besu]), Sender::Account(account(2))),
        ("eth_sendRawTransaction", public.clone(), Sender::Account(account(2))),
        ("eth_sendRawTransactionSync", public.clone(), Sender::Account(account(2))),
        (SEND, public.clone(), Sender::Invalid),
        ("eth_call", public, Sender::NoTransaction),
    ] {
        assert_eq!(synod_evm::sender(method, Some(&params.to_string())), expected, "{method}");
    }
}

#[test]
fn overrides_do_not_reach_confidential_contracts() {
    let mut settings = settings("confidential");
    settings["revision"] = 2.into();
    let mut network = Network::new(&settings);
    let returns_time = "0x60078060095f395ff3425f5260205ff3".parse::<Bytes>().unwrap();
    network.result("eth_sendRawTransaction", json!([Wallet::new(9).send(0, TxKind::Create, 0, returns_time)]));
    let relay = format!("60228060095f395ff360205f5f5f73{:x}5afa60205ff30000", account(9).create(0));
    let relay = network.send_quorum(1, &[2], TxKind::Create, &hex::decode(relay).unwrap())["contractAddress"].take();
    assert_eq!(network.result("eth_call", json!([{"to": relay}])), json!(word(network.time.seconds())));
    let (_, message) = network.error("eth_call", json!([{"to": relay}, "latest", {}, {"time": "0xffffffff"}]));
    assert!(message.contains("without overrides"), "{message}");
}
