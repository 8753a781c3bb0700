//! Calls from private contracts to public ones.

use super::*;
use crate::common::{deed, token};

const GROUP: To = To::Parties(Vec::new());

fn network(policy: &str, revision: u8) -> Network {
    let mut settings = settings(policy);
    settings["revision"] = revision.into();
    Network::new(&settings)
}

/// The code that deploys `runtime`.
fn deploying(runtime: &str) -> Bytes {
    format!("60{:02x}8060095f395ff3{runtime}", runtime.len() / 2).parse().unwrap()
}

/// Passes its input on to `target` with the instruction `call`. Returns its first word, whether it has succeeded, and the size of
/// the target.
fn relay(target: Address, call: &str) -> Bytes {
    let value = if call == CALL { "5f" } else { "" };
    deploying(&format!("365f5f3760205f365f{value}73{target:x}5a{call}60205273{target:x}3b60405260605ff3"))
}

const CALL: &str = "f1";
const DELEGATECALL: &str = "f4";
const STATICCALL: &str = "fa";

const RETURNS_CALLER: &str = "335f5260205ff3";
const RETURNS_ORIGIN: &str = "325f5260205ff3";

fn words(numbers: [u64; 3]) -> Value {
    json!(Bytes::from(numbers.map(word).concat()))
}

impl Network {
    /// Sends a public transaction of the account 9. Returns the address that it would create.
    fn send_public(&mut self, nonce: u64, kind: impl Into<TxKind>, input: Bytes) -> Address {
        self.result("eth_sendRawTransaction", json!([Wallet::new(9).send(nonce, kind, 0, input)]));
        account(9).create(nonce)
    }

    /// What a new private contract returns for `input`, to a transaction and to a call.
    fn ask_privately(&mut self, code: Bytes, input: Bytes) -> Value {
        let deployed = self.send_private(1, &GROUP, TxKind::Create, code);
        let to: Address = serde_json::from_value(deployed["contractAddress"].clone()).unwrap();
        let called = self.result("priv_call", json!([deployed["privacyGroupId"], {"to": to, "data": input}]));
        assert_eq!(self.send_private(1, &GROUP, to.into(), input)["output"], called);
        called
    }
}

#[test]
fn private_contracts_read_public_ones_and_change_nothing() {
    for policy in ["transparent", "confidential"] {
        let mut network = network(policy, 2);
        let cell = network.send_public(0, TxKind::Create, CELL.parse().unwrap());
        network.send_public(1, cell, word(5));
        for call in [STATICCALL, CALL] {
            assert_eq!(network.ask_privately(relay(cell, call), Bytes::new()), words([5, 1, 45]));
            assert_eq!(network.ask_privately(relay(cell, call), word(6)), words([6, 0, 45]));
            assert_eq!(network.ask_privately(relay(cell, call), [1].into()), words([0, 0, 45]));
        }
        assert_eq!(network.ask_privately(relay(cell, DELEGATECALL), Bytes::new()), words([0, 0, 45]));
        assert_eq!(network.result("eth_call", json!([{"to": cell}])), json!(word(5)));
    }
}

#[test]
fn members_decide_when_this_begins() {
    let mut network = network("transparent", 1);
    let cell = network.send_public(0, TxKind::Create, CELL.parse().unwrap());
    assert_eq!(network.ask_privately(relay(cell, CALL), Bytes::new()), words([0, 1, 0]));
}

#[test]
fn a_private_contract_poses_as_no_public_one() {
    let mut network = network("confidential", 2);
    let returns_seven = deploying("60075f5260205ff3");
    network.result("eth_sendRawTransaction", json!([Wallet::new(1).send(0, TxKind::Create, 0, returns_seven)]));
    let (id, twin) = network.deploy_cell(1, &GROUP);
    assert_eq!((twin, network.read_cell(1, &id, twin)), (account(1).create(0), word(0)));

    let asks_twin = network.send_public(0, TxKind::Create, relay(twin, STATICCALL));
    assert_eq!(network.read_cell(1, &id, asks_twin)[..32], word(7)[..]);
}

#[test]
fn reads_call_as_a_reader_without_a_login() {
    for policy in ["transparent", "confidential"] {
        for code in [RETURNS_CALLER, RETURNS_ORIGIN] {
            let mut network = network(policy, 2);
            let mirror = network.send_public(0, TxKind::Create, deploying(code));
            let deployed = network.send_private(1, &GROUP, TxKind::Create, relay(mirror, CALL));
            let outside = network.result("eth_call", json!([{"to": mirror}]));
            assert_eq!(outside == json!(word(0)), policy == "transparent");

            // A group accepts any `from`, so that must not reach the public contract.
            let call = json!({"from": account(9), "to": deployed["contractAddress"]});
            let inside = network.result("priv_call", json!([deployed["privacyGroupId"], call]));
            let expected = format!("{}{:064x}{:064x}", outside.as_str().unwrap(), 1, 7);
            assert_eq!(inside, expected, "{policy}");
        }
    }
}

#[test]
fn a_read_cannot_skip_an_approval() {
    for (policy, is_reached) in [("transparent", true), ("confidential", false)] {
        let mut network = network(policy, 2);
        let contract = network.send_public(0, TxKind::Create, deed::creation_code());
        // Asks its caller for the rate, and reverts with it. So the whole call changes nothing.
        let selector = hex::encode(token::input("rate()", &[]));
        let code = deploying(&format!("63{selector}5f5260205f6004601c335afa60205ffd"));
        let recipient = network.send_public(1, TxKind::Create, code);

        let call = json!({"to": contract, "data": token::input("giveAndNotify(address)", &[token::word(recipient)])});
        let group = network.create_group(1, &[1]);
        let error = network.rpc("priv_call", json!([group, call]))["error"].take();
        assert_eq!(error["message"], "execution reverted", "{policy}: {error}");
        assert_eq!(error["data"] == json!(word(deed::RATE)), is_reached, "{policy}: {error}");
    }
}

/// Validators and audits execute the stored transactions of this revision again.
#[test]
fn transactions_of_revision_2_call_from_the_zero_address() {
    for policy in ["transparent", "confidential"] {
        let mut network = network(policy, 2);
        let mirror = network.send_public(0, TxKind::Create, deploying(RETURNS_CALLER));
        let deployed = network.send_private(1, &GROUP, TxKind::Create, relay(mirror, CALL));
        let to: Address = serde_json::from_value(deployed["contractAddress"].clone()).unwrap();
        assert_eq!(network.send_private(1, &GROUP, to.into(), Bytes::new())["output"], words([0, 1, 7]), "{policy}");
    }
}

#[test]
fn a_group_reads_no_old_state_of_a_confidential_instance() {
    for policy in ["transparent", "confidential"] {
        let mut network = network(policy, 2);
        let cell = network.send_public(0, TxKind::Create, CELL.parse().unwrap());
        network.send_public(1, cell, word(5));
        network.send_public(2, cell, word(6));
        let params = json!([network.create_group(1, &[1]), {"to": cell}, "0x2"]);
        assert_eq!(network.result("priv_call", params.clone()), json!(word(5)));
        network.time = network.time.after(std::time::Duration::from_secs(60));
        assert_eq!(
            network.rpc("priv_call", params).to_string().contains("only in a recent state"),
            policy == "confidential"
        );
    }
}

#[test]
fn a_long_input_buys_no_gas() {
    let mut network = network("transparent", 2);
    let returns_gas = network.send_public(0, TxKind::Create, deploying("5a5f5260205ff3"));
    let id = network.create_group(1, &[1]);
    let mut ask = |gas: u16| {
        // Calls with 1,000 zero bytes and this gas, and returns the first word and the success.
        let code = format!("0x60205f6103e85f73{returns_gas:x}61{gas:04x}fa60205260405ff3");
        let output: Bytes = serde_json::from_value(network.result("priv_call", json!([id, {"data": code}]))).unwrap();
        (U256::from_be_slice(&output[..32]).to::<u64>(), output[63])
    };
    assert_eq!(ask(44_999), (0, 0));
    assert!(matches!(ask(60_000), (1..=15_000, 1)));
}
