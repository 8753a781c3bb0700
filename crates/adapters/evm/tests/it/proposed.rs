//! Proposed settings mean what geth would read, and decided ones keep their meaning.

use alloy_primitives::U256;
use serde_json::{Value, json};
use synod_evm::normalize_settings;
use synod_worker::Method;

use crate::common::Network;

const HOLDER: &str = "0x00000000000000000000000000000000000000aa";

/// Settings with one instance for each name and `alloc`, as text.
fn settings(allocs: &[(&str, &str)]) -> String {
    let instance = |(id, (name, alloc)): (usize, &(&str, &str))| {
        format!(r#"{{"name": "{name}", "chain_id": {}, "alloc": {alloc}}}"#, id + 1)
    };
    let instances: Vec<_> = allocs.iter().enumerate().map(instance).collect();
    format!(r#"{{"policy": "transparent", "instances": [{}]}}"#, instances.join(", "))
}

fn holder(account: &str) -> String {
    format!(r#"{{"{HOLDER}": {account}}}"#)
}

fn normalized(in_force: &str, proposed: &str) -> String {
    String::from_utf8(normalize_settings(in_force.as_bytes(), proposed.as_bytes()).unwrap().settings).unwrap()
}

fn propose(network: &Network, settings: &str) -> Result<(), String> {
    network.worker.reader().try_settings("evm", settings.as_bytes()).map_err(|refused| refused.reason)
}

fn number(network: &mut Network, instance: &str, method: &str, params: Value) -> String {
    let body = json!({"id": 1, "method": method, "params": params}).to_string();
    let answer = network.ok(Method::Post, instance, body.as_bytes());
    answer["result"].as_str().unwrap().parse::<U256>().unwrap().to_string()
}

fn slot(network: &mut Network, instance: &str, slot: &str) -> String {
    number(network, instance, "eth_getStorageAt", json!([HOLDER, slot, "latest"]))
}

#[test]
fn normalized_allocations_have_the_values_of_geth() {
    let (words, large) = (holder(r#"{"storage": {"10": "0100"}}"#), holder(r#"{"Balance": 70000000000000000000001}"#));
    let written = settings(&[("words", &words), ("empty", "{}"), ("large", &large)]);
    let submitted = normalized("", &written);
    assert_eq!(propose(&Network::empty(), &submitted), Ok(()));
    let mut network = Network::from_text(submitted.as_bytes());
    assert_eq!(slot(&mut network, "words", "0x10"), "256");
    assert_eq!(number(&mut network, "large", "eth_getBalance", json!([HOLDER])), "70000000000000000000001");
    assert_eq!(normalized(&submitted, &written), submitted, "the author can use the same file again");
}

#[test]
fn other_text_is_submitted_as_it_is() {
    let plain = holder(r#"{"balance": "100", "comment": "treasury", "storage": {"0x01": "0x0100"}}"#);
    for text in [settings(&[("main", &plain)]), "not JSON".to_owned()] {
        let normalized = normalize_settings(b"", text.as_bytes()).unwrap();
        assert_eq!((normalized.settings, normalized.warnings.len()), (text.into_bytes(), 0));
    }
}

#[test]
fn decided_allocations_keep_their_meaning() {
    let alloc = holder(r#"{"balence": "1", "storage": {"0x1": "7", "0x01": "0100"}}"#);
    let in_force = settings(&[("main", &alloc)]);
    let mut network = Network::from_text(in_force.as_bytes());
    assert_eq!(slot(&mut network, "main", "0x1"), "100");
    let later = settings(&[("main", &alloc), ("second", "{}")]);
    assert_eq!(normalized(&in_force, &later), later);
    assert_eq!(propose(&network, &later), Ok(()));
}

#[test]
fn nodes_propose_no_doubtful_settings() {
    let (network, id, key) = (Network::empty(), "ab".repeat(32), format!("{}=", "A".repeat(43)));
    let with_alloc = |alloc: &str| settings(&[("main", alloc)]);
    let rows = [
        (with_alloc(&holder(r#"{"storage": {"0x1": "0100"}}"#)), "differently from geth"),
        (with_alloc(&holder(r#"{"Balance": "1"}"#)), "differently from geth"),
        (with_alloc(&holder(r#"{"balence": "1"}"#)), "unknown field `balence`"),
        (with_alloc(&holder(r#"{"storage": {"0x1": "0x1", "0x01": "0x2"}}"#)), "0x01 is listed twice"),
        (with_alloc(&format!(r#"{{"{HOLDER}": {{}}, "{}": {{}}}}"#, HOLDER.replace('a', "A"))), "AA is listed twice"),
        (format!(r#"{{"instances": [], "auditors": ["{id}", "{}"]}}"#, id.to_uppercase()), "AB is listed twice"),
        (format!(r#"{{"instances": [], "parties": {{"{key}": "{id}", "{key}": "{id}"}}}}"#), "= is listed twice"),
        ("[[]]".to_owned(), "expected an object"),
    ];
    for (settings, reason) in rows {
        let refused = propose(&network, &settings).unwrap_err();
        assert!(refused.contains(reason), "{settings}: {refused}");
        // Ledgers may contain them.
        Network::from_text(settings.as_bytes());
    }
}

#[test]
fn a_wrong_checksum_gets_a_warning() {
    let right = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266";
    let rows = [(right.to_owned(), 0), (right.to_lowercase(), 0), (right.replace("2266", "2267"), 1)];
    for (address, expected) in rows {
        let text = settings(&[("main", &format!(r#"{{"{address}": {{}}}}"#))]);
        assert_eq!(normalize_settings(b"", text.as_bytes()).unwrap().warnings.len(), expected, "{address}");
    }
}

#[test]
fn imports_read_accounts_as_geth_does() {
    let mut network = Network::empty();
    let alloc = holder(r#"{"storage": {"10": "0100"}}"#);
    network.ok(Method::Put, "past", format!(r#"{{"chain_id": 5, "fork": "london", "alloc": {alloc}}}"#).as_bytes());
    let twice = holder(r#"{"storage": {"0x1": "0x1", "01": "0x2"}}"#);
    assert!(network.refused(Method::Post, "past/alloc", twice.as_bytes()).2.contains("01 is listed twice"));
    let header = json!({"number": 1, "timestamp": 1, "gasLimit": 1, "miner": HOLDER}).to_string();
    network.ok(Method::Post, "past/blocks", header.as_bytes());
    network.ok(Method::Post, "past/blocks/close", b"");
    assert_eq!(slot(&mut network, "past", "0x10"), "256");
}

#[test]
fn gas_is_capped_from_the_second_protocol_on_unless_the_author_decides() {
    let with_defaults = |text: &str, protocol| {
        let mut normalized = synod_evm::normalize_settings(b"", text.as_bytes()).unwrap();
        normalized.add_defaults(protocol);
        String::from_utf8(normalized.settings).unwrap()
    };
    let (silent, capped) = ("{\"instances\": []\n}\n", "{\"instances\": [], \"cap_gas\": true\n}\n");
    assert_eq!([with_defaults(silent, 1), with_defaults(silent, 2)], [silent, capped]);
    for text in [capped, r#"{"cap_gas": false, "instances": []}"#, "{}", "[", ""] {
        assert_eq!(with_defaults(text, 2), text);
    }
    let adapter = (synod_evm::kit().adapter)();
    assert_eq!([silent, capped].map(|text| adapter.protocol_needed(text.as_bytes())), [1, 2]);
}

#[test]
fn new_settings_get_the_latest_revision_of_their_protocol() {
    let revision = |text: &str, protocol| {
        let mut normalized = normalize_settings(b"", text.as_bytes()).unwrap();
        normalized.add_defaults(protocol);
        let text = String::from_utf8(normalized.settings).unwrap();
        assert!(text.matches("revision").count() <= 1, "{text}");
        serde_json::from_str::<Value>(&text).unwrap()["revision"].as_u64()
    };
    let defaults = [4, 5, 6, 7, 8].map(|protocol| revision(r#"{"instances": []}"#, protocol));
    assert_eq!(defaults, [None, Some(2), Some(3), Some(4), Some(5)]);
    assert_eq!(revision(r#"{"instances": [], "revision": 2}"#, 6), Some(2));
}

#[test]
fn each_revision_needs_its_protocol() {
    let adapter = (synod_evm::kit().adapter)();
    for (members, needed) in [
        (r#""revision": null"#, 5),
        (r#""revision": 1"#, 5),
        (r#""revision": 2, "cap_gas": true"#, 5),
        (r#""revision": 3"#, 6),
        (r#""revision": 4"#, 7),
        (r#""revision": 5"#, 8),
        (r#""cap_gas": true, "revision":3"#, 6),
        (r#""revisio\u006e": 3"#, 6),
    ] {
        let settings = format!(r#"{{"instances": [], {members}}}"#);
        assert_eq!(adapter.protocol_needed(settings.as_bytes()), needed, "{settings}");
    }
}

#[test]
fn a_nonce_that_besu_reads_differently_gets_a_warning() {
    for (nonce, count) in [(r#""10""#, 1), (r#""9""#, 0), (r#""0x10""#, 0), ("10", 0)] {
        let alloc = format!(r#"{{"0x{:040}": {{"nonce": {nonce}}}}}"#, 1);
        let text = format!(r#"{{"instances": [{{"name": "main", "chain_id": 7, "alloc": {alloc}}}]}}"#);
        let warnings = synod_evm::normalize_settings(b"", text.as_bytes()).unwrap().warnings;
        assert_eq!(warnings.iter().filter(|warning| warning.contains("Besu")).count(), count, "{nonce}");
    }
}
