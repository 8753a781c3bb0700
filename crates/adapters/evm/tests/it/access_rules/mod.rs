//! Access rules beside contracts that check no caller themselves. An organisation and its account have the same number.

mod code_changes;
mod complete_answers;
mod constant_gas;
mod delegated_senders;
mod deployers;
mod estimates;
mod event_proofs;
mod events;
mod failures;
mod fixed_addresses;
mod frames;
mod hidden_balances;
mod holder_logs;
mod logins;
mod managers;
mod methods;
mod multicall;
mod named_readers;
mod new_contracts;
mod overrides;
mod record_dates;
mod refusals;
mod registry;
mod regulators;
mod settings;
mod several_logins;

use std::time::Duration;

use alloy_primitives::{Address, B256, Bytes, TxKind, U256, address, hex, keccak256};
use serde_json::{Value, json};

use crate::common::token::{self, input, word};
use crate::common::wallet::{Wallet, eip7702};
use crate::confidential::{ADMIN, Client, UNAUTHORIZED, World, address, org, org_word};

const HOLDER: u8 = 1;
const RIVAL: u8 = 2;
const READER: u8 = 3;
const AUDITOR: u8 = 6;

/// What the holder has in a [`World::desk`].
const POSITION: u64 = 77;

const REGISTRY: Address = address!("0x0000000000000000000000000000000000005052");
const MULTICALL3: Address = address!("0xcA11bde05977b3631167028862bE2a173976CA11");
const CREATE2_PROXY: Address = address!("0x4e59b44847b379578588920cA78FbF26c0B4956C");

/// Signatures of `Desk`, as rules name them.
const POSITION_OF: &str = "positionOf(address owner)";
const SET_POSITION: &str = "setPosition(address owner, uint256)";
const OFFER: &str = "offer(address, uint256, address)";
const FORWARD: &str = "forward(uint8, address target, bytes)";
const OFFERED: &str = "Offered(address indexed maker, uint256 price, address taker)";

/// How `Desk.forward` calls.
#[derive(Clone, Copy, Debug)]
enum Scheme {
    Call,
    Static,
    Delegate,
}

/// The settings of a confidential network of revision 4, with an auditor. `null` omits the setting `access`.
fn with_access(access: Value) -> Value {
    let mut settings = crate::confidential::settings("confidential");
    settings["revision"] = 4.into();
    settings["auditors"] = json!([actor(AUDITOR)]);
    if !access.is_null() {
        settings["instances"][0]["access"] = access;
    }
    settings
}

fn new_world() -> World {
    World::with(&with_access(json!({})))
}

/// Like [`new_world`], before members have voted for revision 4. [`World::vote`] raises the revision.
fn world_of_revision_3() -> World {
    let mut settings = with_access(json!({}));
    settings["revision"] = 3.into();
    World::with(&settings)
}

/// The ID of an organisation.
fn actor(number: u8) -> String {
    org(number).actor.id.to_hex()
}

fn auditor() -> Client {
    Client { path: "main/audit".into(), ..org(AUDITOR) }
}

/// Rules under which each owner reads its position, and the organisation `READER` uses everything.
fn owner_rules() -> Value {
    json!({"readers": [actor(READER)], "functions": {POSITION_OF: ["owner"]}})
}

fn compiled_desk(part: &str) -> Bytes {
    let compiled: Value = serde_json::from_str(include_str!("../contracts/Desk.json")).unwrap();
    compiled[part].as_str().unwrap().parse().unwrap()
}

/// The code that deploys a `Desk` whose constructor sets `rules`, unless they are empty.
fn desk_code(rules: &str) -> Bytes {
    [&compiled_desk("bytecode")[..], &arguments(&[], rules.as_bytes())].concat().into()
}

fn desk_code_hash() -> String {
    keccak256(compiled_desk("runtime")).to_string()
}

/// The ABI's encoding of some words, followed by one value of the type `bytes` or `string`.
fn arguments(head: &[U256], bytes: &[u8]) -> Vec<u8> {
    let words = [head, &[U256::from(32 * (head.len() + 1)), U256::from(bytes.len())]].concat();
    let mut encoded: Vec<u8> = words.iter().flat_map(U256::to_be_bytes::<32>).chain(bytes.iter().copied()).collect();
    encoded.resize(encoded.len().next_multiple_of(32), 0);
    encoded
}

fn input_with_bytes(signature: &str, head: &[U256], bytes: &[u8]) -> Bytes {
    [&input(signature, &[])[..], &arguments(head, bytes)].concat().into()
}

fn position_of(owner: Address) -> Bytes {
    input("positionOf(address)", &[word(owner)])
}

/// The input that asks for the position of the holder.
fn holders_position() -> Bytes {
    position_of(address(HOLDER))
}

fn set_position(owner: Address, position: u64) -> Bytes {
    input("setPosition(address,uint256)", &[word(owner), U256::from(position)])
}

fn offer(maker: Address, taker: Address) -> Bytes {
    input("offer(address,uint256,address)", &[word(maker), U256::from(5), word(taker)])
}

fn forward(scheme: Scheme, target: Address, inner: &[u8]) -> Bytes {
    input_with_bytes("forward(uint8,address,bytes)", &[U256::from(scheme as u8), word(target)], inner)
}

fn attempt(target: Address, inner: &[u8]) -> Bytes {
    input_with_bytes("attempt(address,bytes)", &[word(target)], inner)
}

fn create(code: &[u8]) -> Bytes {
    input_with_bytes("create(bytes)", &[], code)
}

fn set_rules(target: Address, rules: &Value) -> Bytes {
    input_with_bytes("setRules(address,string)", &[word(target)], rules.to_string().as_bytes())
}

fn set_reader(reader: U256, until: u64) -> Bytes {
    input("setReader(bytes32,uint64)", &[reader, U256::from(until)])
}

#[track_caller]
fn assert_contains(text: &str, words: &str) {
    assert!(text.contains(words), "{words:?} is not in {text:?}");
}

impl World {
    /// Deploys a `Desk` without rules, which `ADMIN` manages. The holder has a position there.
    fn desk(&mut self) -> Address {
        let desk = self.deploy(desk_code(""));
        self.transact(ADMIN, desk, set_position(address(HOLDER), POSITION));
        desk
    }

    fn protected_desk(&mut self, rules: &Value) -> Address {
        let desk = self.desk();
        self.protect(desk, rules);
        desk
    }

    /// Deploys a `Desk` through the public factory, so that it manages itself.
    fn wallet(&mut self) -> Address {
        let salt = B256::from(U256::from(self.nonces[&ADMIN]));
        let code = desk_code("");
        self.transact(ADMIN, CREATE2_PROXY, [&salt[..], &code].concat().into());
        CREATE2_PROXY.create2_from_code(salt, code)
    }

    /// Deploys a proxy (ERC-1167).
    fn proxy_of(&mut self, implementation: Address) -> Address {
        self.install(&format!("363d3d373d3d3d363d73{implementation:x}5af43d82803e903d91602b57fd5bf3"))
    }

    /// Lets `account` run the code of `delegate` (EIP-7702).
    fn delegate(&mut self, account: u8, delegate: Address) {
        let nonce = self.nonces.entry(account).or_default();
        let wallet = Wallet::new(account);
        let transaction = eip7702(*nonce, address(ADMIN), vec![wallet.authorize(delegate, *nonce + 1)], Bytes::new());
        *nonce += 2;
        self.block(vec![(account, wallet.signed(transaction))]);
    }

    #[track_caller]
    fn protect(&mut self, contract: Address, rules: &Value) {
        assert_eq!(self.result(&org(ADMIN), "access_setRules", json!([contract, rules])), true);
    }

    /// What `access_getRules` tells a rival.
    fn rules(&mut self, contract: Address) -> Value {
        self.result(&org(RIVAL), "access_getRules", json!([contract]))
    }

    fn vote(&mut self, access: Value) {
        self.network.configure(&with_access(access)).unwrap();
    }

    fn wait(&mut self, seconds: u64) {
        self.network.time = self.network.time.after(Duration::from_secs(seconds));
    }

    fn now(&self) -> u64 {
        self.network.time.seconds()
    }

    /// Sends a transaction, and returns whether it has succeeded.
    fn succeeds(&mut self, number: u8, to: impl Into<TxKind>, input: Bytes) -> bool {
        let hash = self.send(number, to, input);
        self.receipt(&org(number), hash)["status"] == "0x1"
    }

    /// Sends a transaction that must succeed.
    #[track_caller]
    fn transact(&mut self, number: u8, to: impl Into<TxKind>, input: Bytes) -> B256 {
        let hash = self.send(number, to, input);
        assert_eq!(self.receipt(&org(number), hash)["status"], "0x1");
        hash
    }

    /// The message of a request that must fail.
    #[track_caller]
    fn error(&mut self, client: &Client, method: &str, params: Value) -> String {
        let answer = self.rpc(client, method, params);
        answer["error"]["message"].as_str().unwrap_or_else(|| panic!("{method}: {answer}")).to_owned()
    }

    /// The last word that a call returns on the state after `block`, or the message of its error.
    fn call_at(&mut self, client: &Client, to: Address, input: Bytes, block: &Value) -> Result<u64, String> {
        let mut answer = self.rpc(client, "eth_call", json!([{"to": to, "data": input}, block]));
        if let Some(message) = answer["error"]["message"].as_str() {
            return Err(message.to_owned());
        }
        let output: Bytes = serde_json::from_value(answer["result"].take()).unwrap();
        Ok(output.last_chunk().map_or(0, |last| U256::from_be_bytes::<32>(*last).to()))
    }

    fn call(&mut self, client: &Client, to: Address, input: Bytes) -> Result<u64, String> {
        self.call_at(client, to, input, &json!("latest"))
    }

    /// Whether the access rules admit a call. It must not fail for another reason.
    #[track_caller]
    fn is_admitted(&mut self, client: &Client, to: Address, input: Bytes) -> bool {
        let result = self.call(client, to, input);
        if let Err(message) = &result {
            assert_contains(message, "access rules: ");
        }
        result.is_ok()
    }

    /// The auditor's trace of all calls of a transaction.
    #[track_caller]
    fn trace(&mut self, hash: B256) -> Value {
        self.result(&auditor(), "debug_traceTransaction", json!([hash, {"tracer": "callTracer"}]))
    }
}
