//! `access_checkRules` against published contracts, and against those of `tests/tools/securities/Mistakes.sol`.

mod callers;
mod leaks;
mod limits;
mod mistakes;
mod preparation;
mod presets;
mod rights;

use alloy_primitives::Address;
use serde_json::{Value, json};

use crate::common::wallet::CHAIN_ID;
use crate::non_interference::abi::{Argument, Message, arguments};
use crate::non_interference::chain::{Chain, Party};
use crate::non_interference::market::{ISSUER, PARTNER, RIVAL};

const METHOD: &str = "access_checkRules";

/// The responses of one check, joined.
#[derive(Debug, Default)]
struct Report {
    findings: Vec<Value>,
    accepted: Vec<Value>,
    responses: Vec<Value>,
}

fn settings(revision: u8, access: &Value) -> Value {
    let instance = json!({"name": "main", "chain_id": CHAIN_ID, "access": access});
    json!({"policy": "confidential", "revision": revision, "instances": [instance]})
}

fn new_chain() -> Chain {
    Chain::with(&settings(4, &json!({})))
}

/// Deploys and protects a contract as the issuer.
#[track_caller]
fn protected(chain: &mut Chain, name: &str, arguments: &[Argument], rules: &Value) -> Address {
    let contract = chain.deploy(ISSUER, name, arguments);
    chain.protect(ISSUER, contract, rules);
    contract
}

/// The preset `erc20`, with further functions that everyone may call.
fn erc20_with_open(signatures: &[&str]) -> Value {
    let functions: serde_json::Map<_, _> =
        signatures.iter().map(|name| ((*name).into(), json!(["everyone"]))).collect();
    json!({"preset": "erc20", "readers": [ISSUER.id()], "functions": functions})
}

fn mint(chain: &mut Chain, token: Address, holder: Party, amount: u64) {
    chain.send(ISSUER, Message::new(token, "mint(address,uint256)", &arguments![holder.address(), amount]));
}

#[track_caller]
fn check(chain: &mut Chain, contract: Address) -> Report {
    check_as(chain, ISSUER, contract, json!({}))
}

#[track_caller]
fn check_as(chain: &mut Chain, party: Party, contract: Address, mut request: Value) -> Report {
    let mut report = Report::default();
    loop {
        let response = chain.result(party, METHOD, &json!([contract, request]));
        report.findings.extend_from_slice(response["findings"].as_array().unwrap());
        report.accepted.extend_from_slice(response["accepted"].as_array().unwrap());
        request["step"] = response["next"].clone();
        report.responses.push(response);
        if request["step"].is_null() {
            return report;
        }
    }
}

impl Report {
    /// The findings, each as its kind and the name of its subject.
    fn summary(&self) -> Vec<String> {
        let mut lines: Vec<_> =
            self.findings.iter().map(|finding| format!("{} {}", text(finding, "kind"), name(finding))).collect();
        lines.sort();
        lines.dedup();
        lines
    }

    #[track_caller]
    fn assert_finds(&self, expected: &[&str]) {
        assert_eq!(self.summary(), expected, "{:#?}", self.findings);
    }

    /// The first finding about the function or the event `subject`.
    #[track_caller]
    fn about(&self, subject: &str) -> &Value {
        self.findings
            .iter()
            .find(|finding| name(finding) == subject)
            .unwrap_or_else(|| panic!("no {subject} in {self:#?}"))
    }

    #[track_caller]
    fn assert_accepts(&self, subject: &str, reason: &str) {
        let is_accepted = |finding: &Value| name(finding) == subject && text(finding, "reason").contains(reason);
        assert!(
            self.accepted.iter().any(is_accepted),
            "{subject} is not accepted with {reason:?}: {:#?}",
            self.accepted
        );
    }

    fn total(&self, field: &str) -> u64 {
        self.responses.iter().map(|response| response[field].as_u64().unwrap()).sum()
    }
}

fn text<'f>(finding: &'f Value, field: &str) -> &'f str {
    finding[field].as_str().unwrap()
}

fn name(finding: &Value) -> &str {
    text(finding, "subject").split('(').next().unwrap()
}

#[track_caller]
fn assert_says(finding: &Value, field: &str, words: &str) {
    assert!(text(finding, field).contains(words), "{words:?} is not in the {field} of {finding:#}");
}
