//! The errors of libraries that ledgers record, and that other nodes compare.
//!
//! If an update of a library fails one of these tests, keep the expected text: translate the new wording back, or stay on the old
//! version. Otherwise, a replay of an older ledger would accuse an honest leader.

use alloy_primitives::{Address, Bytes};
use serde_json::{Value, json};
use synod_kv::{MapName, WriteSet};
use synod_worker::{Apply, Method, Plan, Reply, Then, ToWorker, Worker};

use crate::common::paths::call_head;
use crate::common::wallet::{self, CHAIN_ID, Wallet};
use crate::common::{EVM, Network, token};

/// Invalid rules, each with its message under revision 3.
const RULES: &[(&str, &str)] = &[
    (r#"{"preset":1}"#, "invalid type: integer `1`, expected a string at line 1 column 11"),
    (r#"{"preset":1.5}"#, "invalid type: floating point `1.5`, expected a string at line 1 column 13"),
    (r#"{"preset":true}"#, "invalid type: boolean `true`, expected a string at line 1 column 14"),
    (r#"{"preset":[]}"#, "invalid type: sequence, expected a string at line 1 column 10"),
    (r#"{"preset":1e999}"#, "number out of range at line 1 column 15"),
    (r#"{"preset":"\ud800"}"#, "unexpected end of hex escape at line 1 column 18"),
    (r#"{"readers":null}"#, "invalid type: null, expected a sequence at line 1 column 15"),
    (r#"{"readers":{}}"#, "invalid type: map, expected a sequence at line 1 column 11"),
    (r#"{"readers":"a\n"}"#, r#"invalid type: string "a\n", expected a sequence at line 1 column 16"#),
    (r#"{"readers":[],"readers":[]}"#, "duplicate field `readers` at line 1 column 23"),
    (
        r#"{"events":{"E()":1}}"#,
        "expected a list, or `allow` with a list and `only` with lists by parameter at line 1 column 19",
    ),
];

fn network(revision: u8) -> Network {
    Network::new(
        &json!({"revision": revision, "instances": [{"name": "main", "chain_id": CHAIN_ID, "fork": "prague"}]}),
    )
}

/// The body of the reply to the last call, as a ledger would have it. With status 200, co-signers compare it.
fn recorded(network: &Network) -> &str {
    let Reply { status, body, .. } = &network.executed.as_ref().unwrap().outcomes[0].reply;
    assert_eq!(*status, 200);
    str::from_utf8(body).unwrap()
}

fn member(code: i64, message: &str) -> String {
    format!(r#""error":{{"code":{code},"message":{}}}"#, json!(message))
}

/// The error that the client gets.
fn set_rules(network: &mut Network, contract: Address, rules: &str) -> Value {
    let body = format!(r#"{{"jsonrpc":"2.0","id":1,"method":"access_setRules","params":["{contract}",{rules}]}}"#);
    network.post(&body)["error"].take()
}

#[test]
fn revision_3_keeps_the_texts_about_rules() {
    let mut network = network(3);
    let contract = token::deploy(&mut network, &Wallet::new(1));
    for (rules, message) in RULES {
        set_rules(&mut network, contract, rules);
        assert_eq!(recorded(&network), member(-32602, message));
    }
}

#[test]
fn revision_4_records_a_code_and_tells_the_client_why() {
    let mut network = network(4);
    let contract = token::deploy(&mut network, &Wallet::new(1));
    for (rules, message) in RULES {
        assert_eq!(set_rules(&mut network, contract, rules), json!({"code": -32602, "message": message}));
        assert_eq!(recorded(&network), "RulesInvalid");
    }
}

#[test]
fn only_revision_3_records_the_words_of_the_decoder() {
    let text = member(-32602, "transaction does not decode: input too short");
    for (revision, expected) in [(3, text.as_str()), (4, "TransactionMalformed")] {
        let mut network = network(revision);
        let mut call = call_head("main", 0);
        call.raw(Address::ZERO.as_slice());
        call.bytes(&[2, 0xc5]);
        network.execute(vec![call.finish().into()]);
        assert_eq!(recorded(&network), expected);
    }
}

#[test]
fn revision_4_records_a_code_for_a_failed_execution() {
    for revision in [3, 4] {
        let mut network = network(revision);
        let recipient = Address::repeat_byte(7);
        let mut damage = WriteSet::default();
        damage.put(&MapName::from_static("evm.main.accounts_"), recipient.as_slice(), [0xff]);
        network.worker.handle(ToWorker::Apply(Apply::one(network.worker.tip().next(), &damage)));
        network.worker.handle(ToWorker::Commit { upto: network.worker.tip() });

        let raw = Wallet::new(1).send(0, recipient, 0, Bytes::new());
        let (code, message) = network.error("eth_sendRawTransaction", json!([raw]));
        assert_eq!(code, -32603);
        if revision == 3 {
            assert_eq!(recorded(&network), member(code, &message));
            assert_eq!(message, "internal error: database error: a stored account does not decode");
        } else {
            assert_eq!(recorded(&network), "ExecutionFailed");
            assert_eq!(message, "internal error: try the transaction with eth_estimateGas to see the cause");
        }
    }
}

/// Only a later version of revm can refuse a transaction for a cause that has no message of ours.
#[test]
fn a_client_gets_a_message_for_an_unforeseen_refusal() {
    let network = network(4);
    let raw = Wallet::new(1).send(0, Address::ZERO, 0, Bytes::new());
    let request = json!({"jsonrpc": "2.0", "id": 1, "method": "eth_sendRawTransaction", "params": [raw]});
    let plan = network.plan(Method::Post, "main", request.to_string().as_bytes());
    let Plan::Execute { then: Then::Finish(token), .. } = plan else { panic!("the transaction is not executed") };
    let response = network.finish(&token, vec![Reply::text(200, "TransactionInvalid")]);
    let response: Value = serde_json::from_slice(&response.body).unwrap();
    let message = "invalid transaction; try it with eth_estimateGas to see the cause";
    assert_eq!(response["error"], json!({"code": -32003, "message": message}));
}

#[test]
fn an_empty_authorization_list_keeps_its_text() {
    for revision in [3, 4] {
        let mut network = network(revision);
        let raw = Wallet::new(1).signed(wallet::eip7702(0, Address::ZERO, Vec::new(), Bytes::new()));
        network.error("eth_sendRawTransaction", json!([raw]));
        assert_eq!(recorded(&network), member(-32003, "empty authorization list"));
    }
}

/// Up to protocol 6, nodes compare the reason against settings. The other adapters use the same parser.
#[test]
fn malformed_settings_keep_their_texts() {
    let rows = [
        ("{", "EOF while parsing an object at line 1 column 1"),
        ("{1}", "key must be a string at line 1 column 2"),
        ("?", "expected value at line 1 column 1"),
        (r#"{"a"#, "EOF while parsing a string at line 1 column 3"),
        (r#"{"\x"}"#, "invalid escape at line 1 column 4"),
        (r#"{"instances" []}"#, "expected `:` at line 1 column 14"),
        (r#"{"instances":["#, "EOF while parsing a list at line 1 column 14"),
        (r#"{"instances":[],}"#, "trailing comma at line 1 column 17"),
        (r#"{"instances":[] 1}"#, "expected `,` or `}` at line 1 column 17"),
        (r#"{"instances":[]}x"#, "trailing characters at line 1 column 17"),
        (r#"{"instances":[{}]}"#, "missing field `name` at line 1 column 16"),
        (r#"{"revision":256}"#, "invalid value: integer `256`, expected u8 at line 1 column 15"),
        (r#"{"policy":"x"}"#, "unknown variant `x`, expected `confidential` or `transparent` at line 1 column 13"),
    ];
    let reason =
        |settings: &str| Worker::genesis(&[synod_evm::kit()], &[(EVM, settings.as_bytes())]).unwrap_err().reason;
    assert_eq!(
        rows.map(|(settings, _)| (settings, reason(settings))),
        rows.map(|(settings, text)| (settings, text.to_owned()))
    );
}
