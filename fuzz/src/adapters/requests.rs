//! Valid requests of clients to each adapter.

use alloy_primitives::{Address as Account, hex};
use bytes::Bytes;
use prost::Message as _;
use secp256k1::{Message, Secp256k1, SecretKey};
use serde_json::{Value, json};
use synod_crypto::{sha256, sha512};
use synod_sawtooth::query::{Blocks, Query as _, ValueAt};
use synod_sawtooth::{
    Address, Batch, BatchHeader, Change, Execution, Id, Read, Receipt, Transaction, TransactionHeader,
};
use synod_types::{Digest, Encode, Time};
use synod_worker::{Call, Method, Plan, Request};

use super::{ACTOR, holder, id, kits};
use crate::common::token;
use crate::common::wallet::Wallet;

pub(super) const FAMILY: &str = "counter";
pub(super) const NOTARY: &str = "O=Notary, L=London, C=GB";
pub(super) const GROUP: &str = "group";

pub struct HttpRequest {
    pub adapter: &'static str,
    method: Method,
    /// The path below the adapter, with its query.
    target: String,
    pub body: Vec<u8>,
}

impl HttpRequest {
    fn new(adapter: &'static str, method: Method, target: impl Into<String>, body: impl Into<Vec<u8>>) -> Self {
        Self { adapter, method, target: target.into(), body: body.into() }
    }

    pub fn plan(&self, now: Time) -> Plan {
        let (path, query) = self.target.split_once('?').unwrap_or((&self.target, ""));
        let request = Request { method: self.method, path, query, body: &self.body, now };
        kits()[usize::from(id(self.adapter).0)].frontend.plan(&ACTOR, &request)
    }

    /// The calls of a write.
    pub fn calls(&self, now: Time) -> Vec<Call> {
        let Plan::Execute { calls, .. } = self.plan(now) else { panic!("{} refuses {}", self.adapter, self.target) };
        calls.into_iter().map(|input| Call { adapter: id(self.adapter), actor: ACTOR, input }).collect()
    }
}

/// Writes that succeed after those with all lower numbers.
pub fn writes(number: u8) -> Vec<HttpRequest> {
    let payload = json!({"digest": Digest([number; 32]).to_hex(), "size": 100, "holders": [holder().to_hex()]});
    let account = json!({"account": format!("{:#x}", Account::repeat_byte(0xa0 + number))});
    vec![
        HttpRequest::new("log", Method::Put, number.to_string(), "public"),
        HttpRequest::new("log", Method::Put, "groups/friends", holder().to_hex()),
        HttpRequest::new("log", Method::Put, format!("private/{number}?readers=group:friends"), "private"),
        HttpRequest::new("payloads", Method::Post, "", payload.to_string()),
        HttpRequest::new("bitcoin", Method::Post, "addresses", account.to_string()),
        HttpRequest::new("sawtooth", Method::Post, Execution::PATH, execution(number).to_bytes()),
        HttpRequest::new("corda", Method::Post, "uniqueness-checker", corda_envelope(&uniqueness_check(number))),
    ]
}

/// Reads of what the first writes have left.
pub fn reads() -> Vec<HttpRequest> {
    let get = |adapter, target: &str| HttpRequest::new(adapter, Method::Get, target, "");
    let decision = json!({"notary": NOTARY, "group": GROUP, "transaction": "SHA-256:00"});
    let mut reads = vec![
        get("log", "0"),
        get("log", "private/0"),
        get("payloads", ""),
        HttpRequest::new(
            "sawtooth",
            Method::Post,
            ValueAt::PATH,
            ValueAt { address: ADDRESS, block: Some(1) }.to_bytes(),
        ),
        HttpRequest::new("sawtooth", Method::Post, Blocks::PATH, Blocks { first: 0, last: 9, limit: 9 }.to_bytes()),
        HttpRequest::new("corda", Method::Post, "decision", decision.to_string()),
    ];
    reads.extend(
        ["status", "deposits", "withdrawals", "debts", "settlements", "watched"].map(|path| get("bitcoin", path)),
    );
    reads.extend(ethereum_reads());
    reads
}

fn ethereum_reads() -> [HttpRequest; 7] {
    let issuer = Wallet::new(1).address;
    let token = issuer.create(0);
    let balance = json!({"to": token, "data": token::input("balanceOf(address)", &[token::word(issuer)])});
    let rpc = |method: &str, params: Value| {
        let body = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        HttpRequest::new("evm", Method::Post, "main", body.to_string())
    };
    [
        rpc("eth_getBlockByNumber", json!(["0x1", true])),
        rpc("eth_getBlockReceipts", json!(["0x1"])),
        rpc("eth_getLogs", json!([{"fromBlock": "0x0", "address": token}])),
        rpc("eth_getBalance", json!([issuer, "0x1"])),
        rpc("eth_call", json!([balance, "latest"])),
        rpc("eth_feeHistory", json!(["0x4", "latest", []])),
        rpc("access_getRules", json!([token])),
    ]
}

const ADDRESS: Address = Address([1; 35]);

/// A signed batch of Sawtooth, whose only transaction counts up to `number`.
fn execution(number: u8) -> Execution {
    let curve = Secp256k1::signing_only();
    let key = SecretKey::from_byte_array([7; 32]).expect("it is a key");
    let public_key = key.public_key(&curve).to_string();
    let sign =
        |header: &[u8]| Id(curve.sign_ecdsa(Message::from_digest(sha256(&[header]).0), &key).serialize_compact());
    let value = Bytes::from(vec![number]);
    let header = TransactionHeader {
        batcher_public_key: public_key.clone(),
        family_name: FAMILY.into(),
        outputs: vec![hex::encode(ADDRESS.0)],
        payload_sha512: hex::encode(sha512(&value)),
        signer_public_key: public_key.clone(),
        ..TransactionHeader::default()
    };
    let header = header.encode_to_vec();
    let transaction = Transaction { id: sign(&header), header: header.into(), payload: value.clone() };
    let header = BatchHeader { signer_public_key: public_key, transaction_ids: vec![transaction.id.to_string()] };
    let header = header.encode_to_vec();
    Execution {
        batch: Batch { id: sign(&header), header: header.into(), transactions: vec![transaction] },
        reads: vec![Read { address: ADDRESS, digest: number.checked_sub(1).map(|before| sha256(&[&[before]])) }],
        receipts: vec![Receipt {
            changes: vec![Change { address: ADDRESS, value: Some(value) }],
            ..Receipt::default()
        }],
    }
}

/// Corda's `UniquenessCheckRequestAvro` for a transaction that spends the only output of the one before.
pub fn uniqueness_check(number: u8) -> Vec<u8> {
    const YEAR_2200_MS: u64 = 7_258_118_400_000;
    let transaction = |number: u8| format!("SHA-256:{number:02X}");
    let end_of_array = avro_long(0);
    let input = |before| [avro_long(1), avro_bytes(transaction(before) + ":0")].concat();
    let inputs = number.checked_sub(1).map(input).unwrap_or_default();
    let flow = [NOTARY, GROUP, "request", "flow"].map(avro_bytes).concat();
    let states = [avro_bytes(transaction(number)), avro_bytes(NOTARY), inputs, end_of_array.repeat(2), avro_long(1)];
    let no_lower_bound = avro_long(0);
    let write = avro_long(0);
    [flow, end_of_array, states.concat(), no_lower_bound, avro_long(YEAR_2200_MS), write].concat()
}

/// The envelope of a uniqueness check, with the fingerprint of its schema in Corda 5.2.
pub fn corda_envelope(request: &[u8]) -> Vec<u8> {
    let fingerprint = hex!("6ee34fa9f74c29313cd07a3bc2349b5f3e7b6c0f69fd160c9243b11b9fe32cd1");
    let no_compression = avro_long(0);
    [&b"corda\x01\0\0"[..], &fingerprint, &no_compression, &avro_bytes(request)].concat()
}

fn avro_long(number: u64) -> Vec<u8> {
    let mut encoded = Vec::new();
    prost::encoding::encode_varint(2 * number, &mut encoded);
    encoded
}

fn avro_bytes(value: impl AsRef<[u8]>) -> Vec<u8> {
    [&avro_long(value.as_ref().len() as u64), value.as_ref()].concat()
}
