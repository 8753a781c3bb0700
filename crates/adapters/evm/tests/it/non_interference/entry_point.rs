//! ERC-4337's EntryPoint makes calls for anybody, so it has a preset from the start. Smart accounts keep working.

use alloy_primitives::{Address, B256, Bytes, U256, address, eip191_hash_message, keccak256};
use serde_json::{Value, json};

use super::abi::{Argument, Message, arguments, artifact, encode};
use super::chain::{Chain, Party};
use super::market::{BUYER, ISSUER, RIVAL};
use super::twins::call_object;
use crate::common::wallet::Wallet;

const CREATE2_PROXY: Address = address!("0x4e59b44847b379578588920cA78FbF26c0B4956C");

const OPERATION: &str = "(address,uint256,bytes,bytes,bytes32,uint256,bytes32,bytes,bytes)";

const BALANCE: u64 = 765_432;

/// A smart account of the buyer that holds a protected token.
struct Customer {
    entry_point: Address,
    account: Address,
    token: Address,
}

impl Customer {
    fn new(chain: &mut Chain) -> Self {
        let entry_point = chain.deploy(RIVAL, "EntryPoint7", &[]);
        let factory = chain.deploy(ISSUER, "SimpleAccountFactory7", &arguments![entry_point]);
        let creation = Message::new(factory, "createAccount(address,uint256)", &arguments![BUYER.address(), 0]);
        let account = Address::from_word(word_of(chain, &creation));
        chain.send(BUYER, creation);
        let token = chain.deploy(ISSUER, "Share", &[]);
        chain.protect(ISSUER, token, &json!({"preset": "erc20", "readers": [ISSUER.id()]}));
        chain.send(ISSUER, Message::new(token, "mint(address,uint256)", &arguments![account, BALANCE]));
        Self { entry_point, account, token }
    }

    /// The account's input for a payment to the issuer.
    fn payment(&self, amount: u64) -> Message {
        let transfer = Message::new(self.token, "transfer(address,uint256)", &arguments![ISSUER.address(), amount]);
        Message::new(self.account, "execute(address,uint256,bytes)", &arguments![self.token, 0, transfer.input])
    }

    /// Lets the rival bundle a payment that the buyer has signed, and returns the rival's receipt.
    fn pay(&self, chain: &mut Chain, nonce: u64, amount: u64) -> Value {
        let bundle = self.bundle(chain, BUYER, nonce, self.payment(amount), Bytes::new());
        chain.send(RIVAL, bundle)
    }

    /// The call of `handleOps` with one operation that `signer` has signed.
    fn bundle(&self, chain: &mut Chain, signer: Party, nonce: u64, message: Message, paymaster: Bytes) -> Message {
        let operation = |signature: Bytes| {
            let input = message.input.clone();
            let fields = arguments![self.account, nonce, "", input, gas_limits(), 0, 0, paymaster.clone(), signature];
            Argument::Tuple(fields.into())
        };
        let hashing =
            Message::new(self.entry_point, &format!("getUserOpHash({OPERATION})"), &[operation(Bytes::new())]);
        let signature = Wallet::new(signer.0).sign(eip191_hash_message(word_of(chain, &hashing)));
        let operations = Argument::Array(vec![operation(signature.as_bytes().into())]);
        Message::new(
            self.entry_point,
            &format!("handleOps({OPERATION}[],address)"),
            &[operations, RIVAL.address().into()],
        )
    }

    /// The answer to the rival's preview of a payment that is too large.
    fn preview(&self, chain: &mut Chain) -> Value {
        let prober = chain.deploy(RIVAL, "Prober", &[]);
        let probe =
            Message::new(prober, "probe(address,bytes)", &arguments![self.account, self.payment(u64::MAX).input]);
        let preview =
            Message::new(self.entry_point, "delegateAndRevert(address,bytes)", &arguments![prober, probe.input]);
        chain.rpc(RIVAL, "eth_call", &json!([call_object(Address::ZERO, &preview)]))
    }
}

/// Two ample limits in one word.
fn gas_limits() -> B256 {
    B256::from((U256::from(500_000) << 128) | U256::from(500_000))
}

fn word_of(chain: &mut Chain, message: &Message) -> B256 {
    serde_json::from_value(chain.result(ISSUER, "eth_call", &json!([call_object(Address::ZERO, message)]))).unwrap()
}

fn shows_balance(answer: &Value) -> bool {
    answer.to_string().contains(&format!("{BALANCE:064x}"))
}

#[test]
fn neither_a_preview_nor_a_failure_shows_a_balance() {
    for is_protected in [true, false] {
        let mut chain = Chain::with_access(&json!({"protect_entry_points": is_protected}));
        let customer = Customer::new(&mut chain);
        let receipt = customer.pay(&mut chain, 0, BALANCE + 1);
        let logs = chain.result(RIVAL, "eth_getLogs", &json!([{"fromBlock": "0x0"}]));
        let answers = [customer.preview(&mut chain), receipt, logs];
        assert_eq!(answers.each_ref().map(shows_balance), [!is_protected; 3], "{answers:?}");
    }
}

#[test]
fn operations_run_and_their_bundler_reads_the_outcome() {
    let mut chain = Chain::new();
    let customer = Customer::new(&mut chain);
    let receipt = customer.pay(&mut chain, 0, 32);
    let outcome = keccak256("UserOperationEvent(bytes32,address,address,uint256,bool,uint256,uint256)");
    assert!(receipt["logs"].as_array().unwrap().iter().any(|log| log["topics"][0] == json!(outcome)), "{receipt}");
    let balance = Message::new(customer.token, "balanceOf(address)", &arguments![customer.account]);
    assert_eq!(word_of(&mut chain, &balance), B256::from(U256::from(BALANCE - 32)));

    // The rival has deployed the EntryPoint, and must not make itself its reader.
    let takeover = chain.rpc(RIVAL, "access_setRules", &json!([customer.entry_point, {"readers": [RIVAL.id()]}]));
    assert!(takeover["error"]["message"].as_str().unwrap().contains("manager"), "{takeover}");
    let helper = chain.result(RIVAL, "access_getRules", &json!([customer.entry_point.create(1)]));
    assert!(helper["codeHash"].is_string() && helper["manager"] == "none", "{helper}");
}

#[test]
fn a_paymaster_charges_only_for_a_signed_operation() {
    for (is_protected, has_constant_gas) in [(true, true), (true, false), (false, true)] {
        let access = json!({"protect_entry_points": is_protected, "constant_gas": has_constant_gas});
        let mut chain = Chain::with_access(&access);
        let customer = Customer::new(&mut chain);
        let paymaster = chain.deploy(ISSUER, "TokenPaymaster", &[]);
        let approval = Message::new(customer.token, "approve(address,uint256)", &arguments![paymaster, u64::MAX]);
        let execute = "execute(address,uint256,bytes)";
        chain.send(BUYER, Message::new(customer.account, execute, &arguments![customer.token, 0, approval.input]));
        let charge = |fee: u64| [&paymaster[..], &gas_limits()[..], &encode(&arguments![customer.token, fee])].concat();

        let forged = customer.bundle(&mut chain, RIVAL, 0, customer.payment(0), charge(BALANCE + 1).into());
        let answer = chain.rpc(RIVAL, "eth_call", &json!([call_object(Address::ZERO, &forged)]));
        assert_eq!(shows_balance(&answer), !is_protected, "{answer}");

        let signed = customer.bundle(&mut chain, BUYER, 0, customer.payment(0), charge(5).into());
        chain.send(RIVAL, signed);
        let earned = Message::new(customer.token, "balanceOf(address)", &arguments![paymaster]);
        assert_eq!(word_of(&mut chain, &earned), B256::with_last_byte(5));
    }
}

#[test]
fn each_version_keeps_only_its_previews_closed() {
    let mut chain = Chain::new();
    for (name, previews) in [
        (
            "EntryPoint6",
            &["_validateSenderAndPaymaster", "innerHandleOp", "simulateHandleOp", "simulateValidation"][..],
        ),
        ("EntryPoint7", &["delegateAndRevert", "innerHandleOp"]),
        ("EntryPoint8", &["delegateAndRevert", "innerHandleOp"]),
    ] {
        let entry_point = chain.deploy(ISSUER, name, &[]);
        assert_eq!(chain.result(RIVAL, "access_getRules", &json!([entry_point]))["rules"]["preset"], "entry_point");
        let is_closed = |signature: &&String| {
            let call = call_object(Address::ZERO, &Message::new(entry_point, signature, &[]));
            chain.rpc(RIVAL, "eth_call", &json!([call])).to_string().contains("access rules: ")
        };
        let closed = artifact(name).functions.iter().filter(is_closed);
        let closed: Vec<_> = closed.map(|signature| signature.split('(').next().unwrap()).collect();
        assert_eq!(closed, previews, "{name}");
    }
}

/// Many accounts trust a fixed address, whether or not it has an EntryPoint yet.
#[test]
fn an_entry_point_is_protected_within_the_simulation_that_deploys_it() {
    let mut chain = Chain::new();
    let code = &artifact("EntryPoint8").bytecode;
    let deployment = Message { to: CREATE2_PROXY, input: [&B256::ZERO[..], code].concat().into() };
    let entry_point = CREATE2_PROXY.create2_from_code(B256::ZERO, code);
    let preview = Message::new(entry_point, "delegateAndRevert(address,bytes)", &arguments![Address::ZERO, ""]);
    let calls = [deployment, preview].map(|message| json!({"to": message.to, "data": message.input}));
    let blocks = chain.result(RIVAL, "eth_simulateV1", &json!([{"blockStateCalls": [{"calls": calls}]}]));
    assert!(blocks[0]["calls"][1]["error"]["message"].as_str().unwrap().contains("access rules: "), "{blocks}");
}
