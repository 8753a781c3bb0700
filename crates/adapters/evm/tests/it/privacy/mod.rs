//! Privacy groups. Organisation, party key and account of a party have the same number.

mod access_rules;
mod groups;
mod properties;
mod public;
mod quorum;
mod retention;
mod transactions;

use alloy_primitives::{Address, Bytes, TxKind, U256, hex, keccak256};
use alloy_rlp::Encodable;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use synod_types::ActorId;

use crate::common::Network;
use crate::common::wallet::{CHAIN_ID, GAS, Wallet};

const PRIVACY: i64 = -50100;

const NO_SUCH_GROUP: &str = "the privacy group does not exist, or this party is not a member";

/// Deploys a contract that stores and logs its input, and returns the previous word. Without input, it changes nothing. With one
/// byte, it reverts with a zero word.
const CELL: &str = concat!(
    "602d80600b6000396000f3",
    "36600114602757",                 // with one byte, jump to the revert
    "600054600052",                   // load the previous word
    "3615602157",                     // without input, jump to the return
    "6000358060005560205260206020a0", // store and log
    "5b60206000f3",                   // return
    "5b60206040fd",                   // revert
);

/// How a transaction names its group.
#[derive(Clone, Debug)]
enum To {
    Parties(Vec<u8>),
    Group(Value),
}

/// The fields of a private transaction.
#[derive(Clone)]
struct Private {
    from: u8,
    to: To,
    nonce: u64,
    kind: TxKind,
    input: Bytes,
    gas: u64,
    value: u64,
    chain_id: u64,
    restriction: &'static str,
}

fn key(party: u8) -> String {
    BASE64_STANDARD.encode([party; 32])
}

fn keys(parties: &[u8]) -> Vec<String> {
    parties.iter().copied().map(key).collect()
}

fn account(party: u8) -> Address {
    Wallet::new(party).address
}

fn word(number: u64) -> Bytes {
    U256::from(number).to_be_bytes::<32>().into()
}

fn settings(policy: &str) -> Value {
    let parties: serde_json::Map<_, _> =
        (1..=4).map(|party| (key(party), ActorId([party; 32]).to_hex().into())).collect();
    json!({"policy": policy, "parties": parties, "instances": [{"name": "main", "chain_id": CHAIN_ID}]})
}

impl Private {
    fn new(from: u8, to: &To, nonce: u64, kind: TxKind, input: Bytes) -> Self {
        Self {
            from,
            to: to.clone(),
            nonce,
            kind,
            input,
            gas: GAS,
            value: 0,
            chain_id: CHAIN_ID,
            restriction: "restricted",
        }
    }

    fn encode(&self, (v, r, s): (u64, U256, U256)) -> Vec<u8> {
        let to: Box<dyn Encodable> = match &self.to {
            To::Parties(parties) => Box::new(parties.iter().map(|party| [*party; 32]).collect::<Vec<_>>()),
            To::Group(id) => Box::new(Bytes::from(BASE64_STANDARD.decode(id.as_str().unwrap()).unwrap())),
        };
        let Self { nonce, gas, kind, value, input, restriction, .. } = self;
        let fields: [&dyn Encodable; 12] =
            [nonce, &0u8, gas, kind, value, input, &v, &r, &s, &[self.from; 32], &*to, restriction];
        let mut out = Vec::new();
        alloy_rlp::encode_list::<_, dyn Encodable>(&fields, &mut out);
        out
    }

    /// As web3js-quorum sends it: without `0x`.
    fn signed(&self) -> String {
        let signature = Wallet::new(self.from).sign(keccak256(self.encode((self.chain_id, U256::ZERO, U256::ZERO))));
        hex::encode(self.encode((self.chain_id * 2 + 35 + u64::from(signature.v()), signature.r(), signature.s())))
    }
}

impl Network {
    fn of_parties() -> Self {
        Self::new(&settings("transparent"))
    }

    fn as_party(&mut self, party: u8) -> &mut Self {
        self.actor.id = ActorId([party; 32]);
        self
    }

    fn create_group(&mut self, creator: u8, members: &[u8]) -> Value {
        self.as_party(creator).result("priv_createPrivacyGroup", json!([{"addresses": keys(members)}]))
    }

    /// Sends a transaction with the next nonce, and returns its private receipt.
    fn send_private(&mut self, from: u8, to: &To, kind: TxKind, input: Bytes) -> Value {
        let nonce = match to {
            To::Parties(others) => self
                .as_party(from)
                .result("priv_getEeaTransactionCount", json!([account(from), key(from), keys(others)])),
            To::Group(id) => self.as_party(from).result("priv_getTransactionCount", json!([account(from), id])),
        };
        let nonce = serde_json::from_value::<U256>(nonce).unwrap().to();
        let marker =
            self.result("eea_sendRawTransaction", json!([Private::new(from, to, nonce, kind, input).signed()]));
        self.result("priv_getTransactionReceipt", json!([marker]))
    }

    /// Deploys [`CELL`]. Returns the ID of the group, and the address.
    fn deploy_cell(&mut self, from: u8, to: &To) -> (Value, Address) {
        let mut receipt = self.send_private(from, to, TxKind::Create, CELL.parse().unwrap());
        (receipt["privacyGroupId"].take(), serde_json::from_value(receipt["contractAddress"].take()).unwrap())
    }

    fn read_cell(&mut self, party: u8, group: &Value, cell: Address) -> Bytes {
        serde_json::from_value(self.as_party(party).result("priv_call", json!([group, {"to": cell}, "latest"])))
            .unwrap()
    }
}
