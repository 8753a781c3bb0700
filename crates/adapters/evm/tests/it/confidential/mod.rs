//! The confidential policy: several organisations, and a contract with rules.

mod calls;
mod feed;
mod headers;
mod logins;
mod policy;
mod properties;
mod retention;
mod rules;
mod senders;
mod traces;

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256, Bytes, TxKind, U256, eip191_hash_message, hex, keccak256};
use serde_json::{Value, json};
use synod_evm::LOGIN_STATEMENT;
use synod_types::ActorId;
use synod_worker::{ActorFacts, ActorKind, Call, Method, Plan, Reply, ToWorker};

use crate::common::token::input;
use crate::common::wallet::{CHAIN_ID, Wallet};
use crate::common::{EVM, Network};

/// The organisation and the account that deploy contracts and change their rules.
pub const ADMIN: u8 = 9;

pub const UNAUTHORIZED: i64 = -32001;

/// A network with the contract `Notes`. Organisations and accounts have numbers.
pub struct World {
    pub network: Network,
    pub notes: Address,
    pub nonces: BTreeMap<u8, u64>,
}

/// An organisation, and the path with its credential.
#[derive(Clone)]
pub struct Client {
    pub actor: ActorFacts,
    pub path: String,
}

pub fn org(number: u8) -> Client {
    Client { actor: ActorFacts { id: ActorId([number; 32]), kind: ActorKind::Participant }, path: "main".into() }
}

/// An organisation as a reader in `Notes`.
pub fn org_word(number: u8) -> U256 {
    U256::from_be_bytes([number; 32])
}

pub fn address(account: u8) -> Address {
    Wallet::new(account).address
}

pub fn settings(policy: &str) -> Value {
    let funded = |account| (address(account).to_string(), json!({"balance": "0xffffffffffff"}));
    let alloc: serde_json::Map<_, _> = (1..=3).map(funded).collect();
    json!({"policy": policy, "instances": [{"name": "main", "chain_id": CHAIN_ID, "alloc": alloc}]})
}

pub fn note(subjects: u8, secret: B256) -> Bytes {
    input("note(uint256,bytes32)", &[U256::from(subjects), secret.into()])
}

pub fn allow(subject: U256, reader: U256, is_allowed: bool) -> Bytes {
    input("allow(uint256,uint256,bool)", &[subject, reader, U256::from(is_allowed)])
}

/// The text of the note about `subject`.
pub fn text(secret: B256, subject: u8) -> B256 {
    keccak256([secret.0, B256::with_last_byte(subject).0].concat())
}

impl Client {
    /// The same organisation with its logins, and then those of `other`.
    pub fn and(&self, other: &Self) -> Self {
        Self { path: format!("{}{}", self.path, other.path.rsplit('/').next().unwrap()), actor: self.actor }
    }
}

impl World {
    pub fn new() -> Self {
        Self::with(&settings("confidential"))
    }

    pub fn with(settings: &Value) -> Self {
        let mut world = Self { network: Network::new(settings), notes: Address::ZERO, nonces: BTreeMap::new() };
        let compiled: Value = serde_json::from_str(include_str!("../contracts/Notes.json")).unwrap();
        world.notes = world.deploy(compiled["bytecode"].as_str().unwrap().parse().unwrap());
        world
    }

    pub fn deploy(&mut self, code: Bytes) -> Address {
        let hash = self.send(ADMIN, TxKind::Create, code);
        serde_json::from_value(self.receipt(&org(ADMIN), hash)["contractAddress"].take()).unwrap()
    }

    /// Deploys this runtime code.
    pub fn install(&mut self, code: &str) -> Address {
        self.deploy(format!("60{:02x}8060095f395ff3{code}", code.len() / 2).parse().unwrap())
    }

    /// Deploys a proxy of `Notes` (ERC-1167).
    pub fn proxy(&mut self) -> Address {
        self.install(&format!("363d3d373d3d3d363d73{:x}5af43d82803e903d91602b57fd5bf3", self.notes))
    }

    pub fn sign(&mut self, account: u8, to: impl Into<TxKind>, value: u64, input: Bytes) -> String {
        let nonce = self.nonces.entry(account).or_default();
        *nonce += 1;
        Wallet::new(account).send(*nonce - 1, to, value, input)
    }

    /// Sends a transaction of the account `number` through the organisation `number`.
    pub fn send(&mut self, number: u8, to: impl Into<TxKind>, input: Bytes) -> B256 {
        let raw = self.sign(number, to, 0, input);
        self.block(vec![(number, raw)])[0]
    }

    /// Commits transactions of these organisations as one block, and returns their hashes.
    pub fn block(&mut self, transactions: Vec<(u8, String)>) -> Vec<B256> {
        let call = |(submitter, raw)| {
            let body = json!({"id": 1, "method": "eth_sendRawTransaction", "params": [raw]}).to_string();
            let Plan::Execute { mut calls, .. } = self.network.plan(Method::Post, "main", body.as_bytes()) else {
                panic!("the transaction is malformed")
            };
            Call { adapter: EVM, actor: org(submitter).actor, input: calls.remove(0) }
        };
        let calls = transactions.into_iter().map(call).collect();
        let replies = self.network.execute_calls(calls);
        self.network.worker.handle(ToWorker::Commit { upto: self.network.worker.tip() });
        replies.iter().map(|reply| B256::from_slice(&reply.body)).collect()
    }

    pub fn post(&mut self, client: &Client, body: &Value) -> Reply {
        self.network.actor = client.actor;
        self.network.request(Method::Post, &client.path, body.to_string().as_bytes())
    }

    pub fn rpc(&mut self, client: &Client, method: &str, params: Value) -> Value {
        serde_json::from_slice(&self.post(client, &json!({"id": 1, "method": method, "params": params})).body).unwrap()
    }

    #[track_caller]
    pub fn result(&mut self, client: &Client, method: &str, params: Value) -> Value {
        let mut answer = self.rpc(client, method, params);
        assert!(answer.get("result").is_some(), "{method}: {answer}");
        answer["result"].take()
    }

    #[track_caller]
    pub fn assert_unauthorized(&mut self, client: &Client, method: &str, params: Value, words: &str) {
        let answer = self.rpc(client, method, params);
        assert_eq!(answer["error"]["code"], UNAUTHORIZED, "{answer}");
        assert!(answer["error"]["message"].as_str().unwrap().contains(words), "{words:?} in {answer}");
    }

    pub fn receipt(&mut self, client: &Client, hash: B256) -> Value {
        self.result(client, "eth_getTransactionReceipt", json!([hash]))
    }

    /// Whether the client gets the transaction itself. The reader of a log gets only a blank one, whose sender is the zero address.
    pub fn sees_transaction(&mut self, client: &Client, hash: B256) -> bool {
        let transaction = self.result(client, "eth_getTransactionByHash", json!([hash]));
        !transaction.is_null() && transaction["from"] != json!(Address::ZERO)
    }

    pub fn count_logs(&mut self, client: &Client, contract: Address) -> usize {
        self.result(client, "eth_getLogs", json!([{"address": contract, "fromBlock": "0x0"}])).as_array().unwrap().len()
    }

    /// A message that is valid in the first hour of the network.
    pub fn message(&mut self, number: u8, account: u8) -> String {
        let nonce = self.result(&org(number), "synod_nonce", json!([]));
        format!(
            "dapp.example wants you to sign in with your Ethereum account:\n{}\n\n{LOGIN_STATEMENT}\n\n\
             URI: https://dapp.example\nVersion: 1\nChain ID: {CHAIN_ID}\nNonce: {}\n\
             Issued At: 2023-11-14T22:13:20.000Z\nExpiration Time: 2023-11-14T23:13:20Z",
            address(account),
            nonce.as_str().unwrap(),
        )
    }

    pub fn log_in(&mut self, number: u8, account: u8) -> Client {
        let params = signed(account, &self.message(number, account));
        let token = self.result(&org(number), "synod_login", params);
        Client { path: format!("main/t/{}", token.as_str().unwrap()), ..org(number) }
    }
}

/// The parameters of `synod_login`.
pub fn signed(account: u8, message: &str) -> Value {
    json!([message, hex::encode_prefixed(Wallet::new(account).sign(eip191_hash_message(message)).as_bytes())])
}
