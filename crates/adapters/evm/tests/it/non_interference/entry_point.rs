//! ERC-4337's EntryPoint makes calls for anybody, so it has a preset from the start. Smart accounts keep working.

use alloy_primitives::{Address, B256, Bytes, U256, address, eip191_hash_message, keccak256};
use serde_json::{Value, json};

use super::abi::{Argument, Message, arguments, artifact, encode};
use super::chain::{Chain, Party};
use super::defaults::at_fixed_address;
use super::market::{BUYER, ISSUER, RIVAL};
use super::twins::call_object;
use crate::common::wallet::{CHAIN_ID, Wallet};

pub const CREATE2_PROXY: Address = address!("0x4e59b44847b379578588920cA78FbF26c0B4956C");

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
        Self::with_balance(chain, BALANCE)
    }

    fn with_balance(chain: &mut Chain, balance: u64) -> Self {
        let entry_point = chain.deploy(RIVAL, "EntryPoint7", &[]);
        let factory = chain.deploy(ISSUER, "SimpleAccountFactory7", &arguments![entry_point]);
        let creation = Message::new(factory, "createAccount(address,uint256)", &arguments![BUYER.address(), 0]);
        let account = Address::from_word(word_of(chain, &creation));
        chain.send(BUYER, creation);
        let token = chain.deploy(ISSUER, "Share", &[]);
        chain.protect(ISSUER, token, &json!({"preset": "erc20", "readers": [ISSUER.id()]}));
        chain.send(ISSUER, Message::new(token, "mint(address,uint256)", &arguments![account, balance]));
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
        self.bundle_with(chain, signer, (nonce, Bytes::new()), message, paymaster)
    }

    /// Like [`Self::bundle`], with the init code that creates the account.
    fn bundle_with(
        &self,
        chain: &mut Chain,
        signer: Party,
        (nonce, init_code): (u64, Bytes),
        message: Message,
        paymaster: Bytes,
    ) -> Message {
        let operation = |signature: Bytes| {
            let input = message.input.clone();
            let fields = arguments![
                self.account,
                nonce,
                init_code.clone(),
                input,
                gas_limits(),
                0,
                0,
                paymaster.clone(),
                signature
            ];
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

/// From revision 5 on, no organisation manages any smart account.
fn chain_of_revision_4(access: &Value) -> Chain {
    let instance = json!({"name": "main", "chain_id": CHAIN_ID, "access": access});
    Chain::with(&json!({"policy": "confidential", "revision": 4, "instances": [instance]}))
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
        let paymaster = chain.deploy_public(ISSUER, "TokenPaymaster", &[]);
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
            // `eth_call` would run a preview without hidden data.
            chain.rpc(RIVAL, "eth_estimateGas", &json!([call])).to_string().contains("access rules: ")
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

/// A bundler's preview of a payment: an override gives the EntryPoint the code of `EntryPointSimulations`, with a price of one wei and no signature.
#[test]
fn a_bundler_estimates_and_learns_nothing() {
    let answers = [0, BALANCE].map(|balance| {
        let mut chain = Chain::new();
        let customer = Customer::with_balance(&mut chain, balance);
        let limits = B256::from((U256::from(5_000_000) << 128) | U256::from(5_000_000));
        let fees = B256::from((U256::ONE << 128) | U256::ONE);
        let fields = arguments![customer.account, 0, "", customer.payment(30).input, limits, 0, fees, "", ""];
        let signature = format!("simulateHandleOp({OPERATION},address,bytes)");
        let simulations = chain.deploy(RIVAL, "EntryPointSimulations7", &[]);
        let code = chain.result(RIVAL, "eth_getCode", &json!([simulations, "latest"]));
        let preview = Message::new(
            customer.entry_point,
            &signature,
            &arguments![Argument::Tuple(fields.into()), Address::ZERO, ""],
        );
        let overrides = json!({customer.entry_point.to_string(): {"code": code}});
        chain.result(RIVAL, "eth_call", &json!([call_object(Address::ZERO, &preview), "latest", overrides]))
    });
    assert_eq!(answers[0], answers[1]);
    let result: Bytes = serde_json::from_value(answers[0].clone()).unwrap();
    let word = |index: usize| U256::from_be_slice(&result[32 * index..][..32]).to::<u64>();
    // After its offset, the result has the gas of the validation, and the price of the whole operation.
    assert!(word(1) > 500_000 && word(2) > 2_500_000, "{result}");
}

/// An operation that asks for a preview must not make the node skip the signatures of its bundle.
#[test]
fn the_simulation_of_a_bundle_is_never_a_preview() {
    let mut chain = Chain::new();
    let customer = Customer::new(&mut chain);
    let preview =
        Message::new(customer.entry_point, "delegateAndRevert(address,bytes)", &arguments![Address::ZERO, ""]);
    let execute =
        Message::new(customer.account, "execute(address,uint256,bytes)", &arguments![preview.to, 0, preview.input]);
    let bundle = customer.bundle(&mut chain, BUYER, 0, execute, Bytes::new());
    // The stand-in would need more gas than the operation has.
    chain.result(RIVAL, "eth_call", &json!([call_object(Address::ZERO, &bundle)]));

    let forged = customer.bundle(&mut chain, RIVAL, 0, customer.payment(1), Bytes::new());
    let overrides = json!({RIVAL.address().to_string(): {"balance": "0x1"}});
    let answer = chain.rpc(RIVAL, "eth_call", &json!([call_object(Address::ZERO, &forged), "latest", overrides]));
    assert_eq!(answer["error"]["code"], -32_001, "{answer}");
}

/// A rival's token could make such a call while a bank's factory asks it for its name.
#[test]
fn an_earlier_bundle_takes_no_contract_from_its_manager() {
    let mut chain = chain_of_revision_4(&json!({}));
    let entry_point = chain.deploy(RIVAL, "EntryPoint7", &[]);
    let factory = chain.deploy(ISSUER, "SimpleAccountFactory7", &arguments![entry_point]);
    let prober = chain.deploy(ISSUER, "Prober", &[]);
    let no_operations = arguments![Argument::Array(Vec::new()), RIVAL.address()];
    let bundle = Message::new(entry_point, &format!("handleOps({OPERATION}[],address)"), &no_operations);
    let creation = Message::new(factory, "createAccount(address,uint256)", &arguments![ISSUER.address(), 0]);
    let account = Address::from_word(word_of(&mut chain, &creation));
    let both = arguments![bundle.to, bundle.input, creation.to, creation.input];
    chain.send(ISSUER, Message::new(prober, "probeAfter(address,bytes,address,bytes)", &both));
    assert_eq!(chain.result(RIVAL, "access_getRules", &json!([account]))["manager"], ISSUER.id());
}

/// Version 0.6 has its own preview, and each version keeps its deposits where the stand-in pays.
#[test]
fn the_stand_in_fits_each_version() {
    let mut chain = Chain::new();
    let account = chain.deploy(ISSUER, "Prober", &[]);
    let slot = keccak256(encode(&arguments![account, 0])).to_string();
    let entry_points = ["EntryPoint6", "EntryPoint7", "EntryPoint8"].map(|name| chain.deploy(ISSUER, name, &[]));
    for entry_point in entry_points {
        let deposit =
            call_object(Address::ZERO, &Message::new(entry_point, "balanceOf(address)", &arguments![account]));
        let overrides = json!({entry_point.to_string(): {"stateDiff": {&slot: B256::with_last_byte(9)}}});
        assert_eq!(
            chain.result(RIVAL, "eth_call", &json!([deposit, "latest", overrides])),
            json!(B256::with_last_byte(9))
        );
    }
    let fields = arguments![account, 0, "", "call", 5_000_000, 5_000_000, 0, 1, 1, "", ""];
    let signature = "simulateHandleOp((address,uint256,bytes,bytes,uint256,uint256,uint256,uint256,uint256,bytes,bytes),address,bytes)";
    let preview =
        Message::new(entry_points[0], signature, &arguments![Argument::Tuple(fields.into()), Address::ZERO, ""]);
    let answer = chain.rpc(RIVAL, "eth_call", &json!([call_object(Address::ZERO, &preview)]));
    let success = &keccak256("ExecutionResult(uint256,uint256,uint48,uint48,bool,bytes)").to_string()[..10];
    assert!(answer["error"]["data"].as_str().unwrap().starts_with(success), "{answer}");
}

#[test]
fn a_bundler_does_not_manage_the_wallets_from_its_factory() {
    let mut chain = chain_of_revision_4(&json!({"start_closed": true}));
    let entry_point = chain.deploy(RIVAL, "EntryPoint7", &[]);
    let factory = chain.deploy(RIVAL, "SimpleAccountFactory7", &arguments![entry_point]);
    chain.protect(
        RIVAL,
        factory,
        &json!({"readers": [RIVAL.id()], "functions": {"createAccount(address, uint256)": ["everyone"]}}),
    );
    let creation = Message::new(factory, "createAccount(address,uint256)", &arguments![BUYER.address(), 0]);
    let account = Address::from_word(word_of(&mut chain, &creation));
    let customer = Customer { entry_point, account, token: Address::ZERO };
    let nothing = Message { to: account, input: Bytes::new() };
    let init_code = Bytes::from([&factory[..], &creation.input].concat());
    for (nonce, init_code) in [(0, init_code), (1, Bytes::new())] {
        let bundle = customer.bundle_with(&mut chain, BUYER, (nonce, init_code), nothing.clone(), Bytes::new());
        chain.send(RIVAL, bundle);
    }
    assert_eq!(chain.result(RIVAL, "access_getRules", &json!([account]))["manager"], account.to_string());
}

/// The bank has not opened its factory. Or the factory has a fixed address, and no organisation could open it.
#[test]
fn an_account_that_is_funded_in_advance_can_pay() {
    for (has_fixed_factory, is_bank_first) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut chain = Chain::new();
        let entry_point = chain.deploy(RIVAL, "EntryPoint7", &[]);
        let factory = if has_fixed_factory {
            let (deployment, factory) = at_fixed_address("SimpleAccountFactory7", &arguments![entry_point]);
            chain.send(ISSUER, deployment);
            factory
        } else {
            chain.deploy(ISSUER, "SimpleAccountFactory7", &arguments![entry_point])
        };
        let owner_and_salt = arguments![BUYER.address(), 0];
        let lookup =
            call_object(BUYER.address(), &Message::new(factory, "getAddress(address,uint256)", &owner_and_salt));
        let account =
            Address::from_word(serde_json::from_value(chain.result(BUYER, "eth_call", &json!([lookup]))).unwrap());
        let token = chain.deploy(ISSUER, "Share", &[]);
        chain.protect(ISSUER, token, &json!({"preset": "erc20", "readers": [ISSUER.id()]}));
        chain.send(ISSUER, Message::new(token, "mint(address,uint256)", &arguments![account, BALANCE]));

        let creation = Message::new(factory, "createAccount(address,uint256)", &owner_and_salt);
        let mut init_code = Bytes::from([&factory[..], &creation.input].concat());
        if is_bank_first {
            chain.send(ISSUER, creation);
            init_code = Bytes::new();
        }
        let customer = Customer { entry_point, account, token };
        let first = customer.bundle_with(&mut chain, BUYER, (0, init_code), customer.payment(30), Bytes::new());
        chain.send(RIVAL, first);
        customer.pay(&mut chain, 1, 2);
        let balance = Message::new(token, "balanceOf(address)", &arguments![account]);
        assert_eq!(word_of(&mut chain, &balance), B256::from(U256::from(BALANCE - 32)));
        assert_eq!(chain.result(RIVAL, "access_getRules", &json!([account]))["manager"], account.to_string());
    }
}

/// The owner of a smart account may be a passkey, so the only address that its constructor names may be a guardian.
#[test]
fn naming_the_sender_gives_no_power_over_smart_accounts() {
    let mut chain = Chain::new();
    let factory = chain.deploy(ISSUER, "SimpleAccountFactory7", &arguments![CREATE2_PROXY]);
    let implementation = factory.create(1);
    // The guardian is also the wallet's vendor, and so manages the beacon.
    let beacon = chain.deploy(RIVAL, "PlainBeacon", &arguments![implementation]);
    for (proxy, target) in [("AdminProxy", implementation), ("PlainBeaconProxy", beacon)] {
        let code = [&artifact(proxy).bytecode[..], &encode(&arguments![target, RIVAL.address()])].concat();
        chain.send(RIVAL, Message { to: CREATE2_PROXY, input: [&B256::ZERO[..], &code].concat().into() });
        let wallet = CREATE2_PROXY.create2_from_code(B256::ZERO, code);
        assert_ne!(chain.result(RIVAL, "eth_getCode", &json!([wallet, "latest"])), "0x", "{proxy}");
        assert_eq!(chain.result(RIVAL, "access_getRules", &json!([wallet]))["manager"], wallet.to_string(), "{proxy}");
    }
}
