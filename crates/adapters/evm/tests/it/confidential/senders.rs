//! The sender of calls without a proven account.

use super::*;
use crate::common::deed::{self, PRICE, RATE};
use crate::common::token::word;

const MULTICALL3: Address = alloy_primitives::address!("0xcA11bde05977b3631167028862bE2a173976CA11");

const RETURNS_CALLER: &str = "335f5260205ff3";
const RETURNS_ORIGIN: &str = "325f5260205ff3";

/// The organisation that has no login and no rights.
const RIVAL: u8 = 2;

fn call(to: Address, signature: &str, arguments: &[U256]) -> Value {
    json!({"to": to, "data": input(signature, arguments)})
}

/// A call through Multicall3 of a function without arguments. The last word of the output is the function's result.
fn through_multicall(to: Address, signature: &str) -> Value {
    let selector = B256::right_padding_from(&keccak256(signature)[..4]);
    let mut arguments = [0x20_u64, 1, 0x20].map(U256::from).to_vec();
    arguments.extend([word(to), U256::from(0x40), U256::from(4), U256::from_be_bytes(selector.0)]);
    call(MULTICALL3, "aggregate((address,bytes)[])", &arguments)
}

/// The last word of an output, unless that is shorter.
fn last_word(output: &Value) -> Option<U256> {
    let bytes = hex::decode(output.as_str().unwrap()).unwrap();
    bytes.last_chunk::<32>().map(|last| U256::from_be_bytes(*last))
}

fn as_address(output: &Value) -> Address {
    Address::from_word(output.as_str().unwrap().parse().unwrap())
}

impl World {
    /// The results of these calls in one simulated block.
    fn simulate(&mut self, client: &Client, calls: &[Value], validation: bool) -> Vec<Value> {
        let request = json!({"blockStateCalls": [{"calls": calls}], "validation": validation});
        let blocks = self.result(client, "eth_simulateV1", json!([request]));
        blocks[0]["calls"].as_array().unwrap().clone()
    }

    /// What a contract sees as the sender of the client's calls without `from`.
    fn default_sender(&mut self, client: &Client) -> Address {
        let mirror = self.install(RETURNS_CALLER);
        as_address(&self.result(client, "eth_call", json!([{"to": mirror}])))
    }
}

/// Asserts that the rival's first call to a new `Deed` fails, and that the last does not return `secret`. A transparent network
/// keeps the zero address as the sender, and so shows that these calls would reach the secret.
#[track_caller]
fn assert_secret_is_kept(secret: u64, calls_to: impl Fn(Address) -> Vec<Value>) {
    for (policy, is_reached) in [("transparent", true), ("confidential", false)] {
        let mut world = World::with(&settings(policy));
        let without_from = calls_to(world.deploy(deed::creation_code()));
        let mut from_zero = without_from.clone();
        for object in &mut from_zero {
            object["from"] = json!(Address::ZERO);
        }
        for calls in [without_from, from_zero] {
            for validation in [false, true] {
                let results = world.simulate(&org(RIVAL), &calls, validation);
                let output = last_word(&results.last().unwrap()["returnData"]);
                assert_eq!(results[0]["status"] == "0x1", is_reached, "{policy}: {results:?}");
                assert_eq!(output == Some(U256::from(secret)), is_reached, "{policy}: {results:?}");
            }
        }
    }
}

#[test]
fn a_simulation_cannot_accept_an_unset_ownership() {
    assert_secret_is_kept(PRICE, |deed| {
        vec![
            call(deed, "acceptOwnership()", &[]),
            call(deed, "proposeOwner(address)", &[word(MULTICALL3)]),
            through_multicall(deed, "acceptOwnership()"),
            through_multicall(deed, "price()"),
        ]
    });
}

#[test]
fn a_simulation_cannot_skip_an_approval() {
    assert_secret_is_kept(RATE, |deed| {
        vec![call(deed, "give(address)", &[word(MULTICALL3)]), through_multicall(deed, "rate()")]
    });
}

#[test]
fn estimates_lack_the_rights_of_the_zero_address() {
    let mut world = World::new();
    let accept = call(world.deploy(deed::creation_code()), "acceptOwnership()", &[]);
    for method in ["eth_call", "eth_estimateGas", "eth_fillTransaction"] {
        let answer = world.rpc(&org(RIVAL), method, json!([accept]));
        assert_eq!(answer["error"]["message"], "execution reverted", "{method}: {answer}");
    }
}

#[test]
fn all_methods_use_the_same_nonzero_sender() {
    let mut world = World::new();
    let rival = org(RIVAL);
    let sender = world.default_sender(&rival);
    let documented = synod_crypto::sha256(&[b"synod evm anonymous sender", &rival.actor.id.0]);
    assert_eq!(sender, Address::from_slice(&documented.0[12..]));
    for code in [RETURNS_CALLER, RETURNS_ORIGIN] {
        let mirror = world.install(code);
        for object in [json!({"to": mirror}), json!({"to": mirror, "from": Address::ZERO})] {
            let called = world.result(&rival, "eth_call", json!([object]));
            let traced = world.result(&rival, "debug_traceCall", json!([object, "latest", {"tracer": "callTracer"}]));
            let simulated = world.simulate(&rival, &[object], false);
            let seen = [&called, &traced["output"], &simulated[0]["returnData"]].map(as_address);
            assert_eq!(seen, [sender; 3], "{code}");
            assert_eq!(traced["from"], json!(sender));
        }
    }
}

#[test]
fn the_sender_of_one_organisation_serves_no_other() {
    let mut world = World::new();
    let sender = world.default_sender(&org(1));
    world.send(ADMIN, world.notes, allow(U256::ZERO, word(sender), true));
    world.send(ADMIN, world.notes, note(1, B256::ZERO));
    let mut read = call(world.notes, "read(uint256)", &[U256::ZERO]);
    assert_eq!(world.result(&org(1), "eth_call", json!([read])), json!(text(B256::ZERO, 0)));
    assert_eq!(world.rpc(&org(RIVAL), "eth_call", json!([read]))["error"]["message"], "execution reverted: no reader");

    read["from"] = json!(sender);
    world.assert_unauthorized(&org(RIVAL), "eth_call", json!([read]), "is not proven");
    let simulation = json!([{"blockStateCalls": [{"calls": [read]}]}]);
    world.assert_unauthorized(&org(RIVAL), "eth_simulateV1", simulation, "is not proven");
}

#[test]
fn the_right_to_read_events_opens_no_view() {
    let mut world = World::new();
    let reader = Address::from_word(org(RIVAL).actor.id.0.into());
    world.send(ADMIN, world.notes, allow(U256::ZERO, word(reader), true));
    world.send(ADMIN, world.notes, note(1, B256::ZERO));
    assert_eq!(world.count_logs(&org(RIVAL), world.notes), 1);
    let read = call(world.notes, "read(uint256)", &[U256::ZERO]);
    assert_eq!(world.rpc(&org(RIVAL), "eth_call", json!([read]))["error"]["message"], "execution reverted: no reader");
}

#[test]
fn an_unproven_from_fails_only_if_a_contract_reads_it() {
    let mut world = World::new();
    let mirror = world.install(RETURNS_CALLER);
    // Each returns the output of the mirror. With STATICCALL that is its own address, and with DELEGATECALL its caller.
    let [calling, delegating] =
        ["fa", "f4"].map(|opcode| world.install(&format!("60205f5f5f73{mirror:x}5a{opcode}60205ff3")));
    let unproven = |to: Address| json!([{"from": address(1), "to": to}]);
    assert_eq!(as_address(&world.result(&org(RIVAL), "eth_call", unproven(calling))), calling);
    world.assert_unauthorized(&org(RIVAL), "eth_call", unproven(delegating), "is not proven");
}

#[test]
fn an_unproven_from_runs_from_the_default_sender() {
    let mut world = World::new();
    let sender = world.default_sender(&org(RIVAL));
    let params = json!([{"from": address(1), "data": "0x00"}, "latest", {"tracer": "callTracer"}]);
    let traced = world.result(&org(RIVAL), "debug_traceCall", params);
    assert_ne!(traced["from"], json!(Address::ZERO));
    assert_eq!(traced["from"], json!(sender));
    assert_eq!(traced["to"], json!(sender.create(0)));
}

#[test]
fn the_sender_starts_without_nonce_and_ether() {
    let mut world = World::new();
    let sender = world.default_sender(&org(RIVAL));
    let payment = world.sign(1, sender, 5, Bytes::new());
    world.block(vec![(1, payment)]);
    let spend = json!([{"to": address(3), "value": "0x1"}]);
    let answer = world.rpc(&org(RIVAL), "eth_call", spend).to_string();
    assert!(answer.contains("insufficient funds"), "{answer}");

    // The code of each new contract is its own address.
    let creations = [0_u64, 1].map(|nonce| json!({"data": "0x305f5260205ff3", "nonce": format!("{nonce:#x}")}));
    let results = world.simulate(&org(RIVAL), &creations, true);
    let created = [&results[0]["returnData"], &results[1]["returnData"]].map(as_address);
    assert_eq!(created, [sender.create(0), sender.create(1)]);
}

#[test]
fn readers_that_see_everything_keep_the_zero_address() {
    assert_eq!(World::with(&settings("transparent")).default_sender(&org(RIVAL)), Address::ZERO);

    let auditor = Client { path: "main/audit".into(), ..org(5) };
    let mut audited = settings("confidential");
    audited["auditors"] = json!([auditor.actor.id.to_hex()]);
    assert_eq!(World::with(&audited).default_sender(&auditor), Address::ZERO);
}

#[test]
fn a_login_replaces_the_default_sender() {
    let mut world = World::new();
    let client = world.log_in(1, 1);
    assert_eq!(world.default_sender(&client), address(1));
}
