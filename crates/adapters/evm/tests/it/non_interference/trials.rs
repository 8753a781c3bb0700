//! `access_prepareRules` opens the functions of a preset that are safe in the token at hand. The other tests show that it opens no more.

use alloy_primitives::Address;
use serde_json::json;

use super::abi::Message;
use super::chain::{Chain, Party};
use super::market::{ISSUER, Library, RIVAL};

/// The names of the transfers and approvals that the prepared `preset` keeps from rivals, and the node's warnings.
fn prepare(chain: &mut Chain, party: Party, token: Address, preset: &str) -> (Vec<String>, String) {
    let prepared = chain.prepare_rules(party, token, &json!({"preset": preset, "readers": [ISSUER.id()]}));
    let functions = prepared["rules"]["functions"].as_object().unwrap();
    let closed = functions.iter().filter(|(_, callers)| **callers == json!([]) || **callers == json!(["from"]));
    let names = closed.map(|(signature, _)| signature.split('(').next().unwrap().to_owned());
    (names.collect(), prepared["warnings"].to_string())
}

#[test]
fn each_library_gets_what_is_safe_in_it() {
    let transfers = vec!["safeTransferFrom", "safeTransferFrom", "transferFrom"];
    for (library, closed_in_deed) in [
        (Library::OpenZeppelin5, Vec::new()),
        (Library::OpenZeppelin4, vec!["approve"]),
        (Library::Solady, transfers.clone()),
        (Library::Solmate, transfers),
    ] {
        let mut chain = Chain::new();
        let expected = [("erc20", Vec::new()), ("erc721", closed_in_deed), ("erc1155", Vec::new())];
        for (name, (preset, expected)) in library.tokens().into_iter().zip(expected) {
            let token = chain.deploy(ISSUER, name, &[]);
            // The second trial runs although the token already has rules.
            for _ in 0..2 {
                let (closed, warnings) = prepare(&mut chain, ISSUER, token, preset);
                assert_eq!(closed, expected, "{name}");
                assert_eq!(warnings.contains("through its errors"), !expected.is_empty(), "{name}: {warnings}");
                chain.protect(ISSUER, token, &json!({}));
            }
        }
    }
}

#[test]
fn a_token_that_checks_the_balance_first_stays_closed() {
    let mut chain = Chain::new();
    let token = chain.deploy(ISSUER, "WETH9", &[]);
    assert_eq!(prepare(&mut chain, ISSUER, token, "erc20").0, ["transferFrom"]);
}

#[test]
fn a_pause_does_not_pass_for_safety() {
    let mut chain = Chain::new();
    for name in ["PausedShare", "QuietShare"] {
        let token = chain.deploy(ISSUER, name, &[]);
        assert_eq!(prepare(&mut chain, ISSUER, token, "erc20").0, ["transferFrom"], "{name}");
        chain.send(ISSUER, Message::new(token, "unpause()", &[]));
        assert_eq!(prepare(&mut chain, ISSUER, token, "erc20").0, [""; 0], "{name}");
    }
}

#[test]
fn refusals_by_the_present_rules_do_not_pass_for_safety() {
    let mut chain = Chain::new();
    let token = chain.deploy(ISSUER, "WETH9", &[]);
    chain.protect(ISSUER, token, &json!({"preset": "erc20"}));
    assert_eq!(prepare(&mut chain, RIVAL, token, "erc20").0, ["transferFrom"]);
}
