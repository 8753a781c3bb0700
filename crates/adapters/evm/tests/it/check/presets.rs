//! The presets pass the check on the published contracts, and what they accept stays narrow.

use super::*;
use crate::non_interference::market::{Library, Market, Preset};
use crate::non_interference::safe::{Operation, SafeFactory};

/// The prefixes of the tokens' names. The first is that of OpenZeppelin 5.
const LIBRARIES: [&str; 4] = ["", "OpenZeppelin4", "Solady", "Solmate"];

/// Checks a preset on each library's token: when it is empty, and when the ID 1 has an owner.
fn check_libraries(token: &str, preset: &str, accepted: Option<(&str, &str)>) {
    let mut chain = new_chain();
    for library in LIBRARIES {
        let rules = json!({"preset": preset, "readers": [ISSUER.id()]});
        let contract = protected(&mut chain, &format!("{library}{token}"), &[], &rules);
        let report = check(&mut chain, contract);
        assert!(report.findings.is_empty(), "{library}{token}: {:#?}", report.findings);
        if let Some((subject, reason)) = accepted {
            // Solmate's transfer does not even show whether a token exists.
            if (library, token) != ("Solmate", "Deed") {
                report.assert_accepts(subject, reason);
            }
            mint(&mut chain, contract, PARTNER, 1);
            check(&mut chain, contract).assert_finds(&[]);
        }
    }
}

#[test]
fn erc20_passes_on_each_library() {
    check_libraries("Share", "erc20", Some(("nonces", "permits")));
}

#[test]
fn erc721_passes_on_each_library() {
    check_libraries("Deed", "erc721", Some(("transferFrom", "whether a token exists")));
}

#[test]
fn erc1155_passes_on_each_library() {
    check_libraries("Fund", "erc1155", None);
}

/// The preset of revision 3 opens these functions on every library.
#[test]
fn accepting_existence_hides_no_leak_of_the_owner() {
    let mut chain = Chain::with(&settings(3, &json!({})));
    for (name, function) in [("OpenZeppelin4Deed", "approve"), ("SoladyDeed", "transferFrom")] {
        let deed = chain.deploy(ISSUER, name, &[]);
        chain.result(ISSUER, "access_setRules", &json!([deed, {"preset": "erc721"}]));
        assert_says(check(&mut chain, deed).about(function), "message", "what ownerOf(uint256) returns");
    }
}

#[test]
fn a_safe_passes() {
    let mut chain = new_chain();
    let safe = SafeFactory::deploy(&mut chain, ISSUER).create(&mut chain, ISSUER);
    let registry = "0x0000000000000000000000000000000000005052".parse().unwrap();
    let rules = json!({"preset": "safe", "readers": [ISSUER.id()]}).to_string();
    let set_rules = Message::new(registry, "setRules(address,string)", &arguments![safe.address, rules.as_str()]);
    chain.send(ISSUER, safe.execute(Operation::Call, set_rules));
    let report = check(&mut chain, safe.address);
    report.assert_finds(&[]);
    report.assert_accepts("isOwner", "owners");
}

/// An EntryPoint has no manager, so members give it a reader.
#[test]
fn each_entry_point_passes() {
    let entry_point = ISSUER.address().create(0);
    let decided = json!({"rules": {"preset": "entry_point", "readers": [ISSUER.id()]}});
    for name in ["EntryPoint6", "EntryPoint7", "EntryPoint8"] {
        let mut chain = Chain::with(&settings(4, &json!({"contracts": {entry_point.to_string(): decided}})));
        assert_eq!(chain.deploy(ISSUER, name, &[]), entry_point);
        let report = check(&mut chain, entry_point);
        report.assert_finds(&[]);
        report.assert_accepts("balanceOf", "deposits");
    }
}

/// A billion gas stands for about a second, so this bounds the time far below ten seconds.
#[test]
fn erc3643_passes_within_the_gas_of_one_batch() {
    let mut chain = new_chain();
    let market = Market::deploy(&mut chain, Preset::Erc3643, Library::OpenZeppelin5);
    let report = check(&mut chain, market.asset);
    report.assert_finds(&[]);
    report.assert_accepts("transfer", "frozen");
    report.assert_accepts("transfer", "eligible");
    println!("{} requests, {} calls, {} gas", report.responses.len(), report.total("calls"), report.total("gas"));
    assert!(report.total("gas") < 300_000_000, "{} gas", report.total("gas"));

    // T-REX checks the balance before the allowance.
    let functions = json!({"transferFrom(address, address, uint256)": ["everyone"]});
    let opened = json!({"rules": {"preset": "erc3643", "functions": functions}});
    check_as(&mut chain, ISSUER, market.asset, opened).assert_finds(&["leak transferFrom"]);
}
