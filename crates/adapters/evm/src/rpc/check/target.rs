//! The rules that a check examines.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use serde_json::value::RawValue;

use crate::access::managers::{COMPILATION_BYTE_GAS, COMPILATION_GAS};
use crate::access_rules::Rules;
use crate::access_rules::records::Options;
use crate::access_rules::signature::{Parameter, Signature};
use crate::access_rules::table::{Rule, Subject};
use crate::rpc::advice;
use crate::rpc::error::RpcError;
use crate::rpc::reader::Reader;

/// A contract with its rules: those in force, or proposed ones.
pub(super) struct Target {
    pub(super) address: Address,
    pub(super) is_proposed: bool,
    pub(super) has_constant_gas: bool,
    pub(super) preset: Option<String>,
    pub(super) functions: Vec<Function>,
    /// The signatures of the listed events.
    pub(super) events: BTreeMap<Subject, String>,
    pub(super) rules: BTreeMap<Subject, Rule>,
    /// The manager's reasons for accepting findings.
    reasons: BTreeMap<Subject, String>,
}

/// A function that the rules list.
pub(super) struct Function {
    pub(super) subject: Subject,
    pub(super) signature: String,
    pub(super) parameters: Vec<Parameter>,
    pub(super) rule: Rule,
}

impl Target {
    /// `None` if the contract has no rules, and none are `proposed`.
    pub(super) fn new(
        reader: &Reader<'_>,
        options: &Options,
        address: Address,
        proposed: Option<&RawValue>,
    ) -> Result<Option<Self>, RpcError> {
        let rules = match proposed {
            Some(json) => {
                let table = Rules::from_json_in(json.get(), options.revision)?.compile_in(options.revision)?;
                Some(serde_json::from_str(&table.document).expect("a table's document is that of its rules"))
            }
            None => advice::rules_of(reader, address)?,
        };
        let Some(mut rules) = rules else { return Ok(None) };
        // The rules contain the entries of their preset as it was in their revision.
        let preset = rules.preset.take();
        let table = rules.compile()?;
        reader.spend_gas(2 * (COMPILATION_GAS + COMPILATION_BYTE_GAS * table.document.len() as u64));

        let mut functions = Vec::new();
        let mut events = BTreeMap::new();
        for (signature, subject) in rules.own_subjects()? {
            if let Subject::Event(..) = subject {
                events.insert(subject, signature.to_owned());
                continue;
            }
            // Only `receive` is no signature.
            let parameters = Signature::parse(signature).map(|parsed| parsed.parameters).unwrap_or_default();
            let rule = table.rules[&subject].clone();
            functions.push(Function { subject, signature: signature.to_owned(), parameters, rule });
        }
        let reasons = rules.accepted_subjects()?.into_iter().map(|(subject, reason)| (subject, reason.to_owned()));
        let is_proposed = proposed.is_some();
        Ok(Some(Self {
            address,
            is_proposed,
            has_constant_gas: options.has_constant_gas,
            preset,
            functions,
            events,
            rules: table.rules,
            reasons: reasons.collect(),
        }))
    }

    /// The reason with which the rules accept the findings about `subject`.
    pub(super) fn reason(&self, subject: Subject) -> Option<&str> {
        self.reasons.get(&subject).map(String::as_str)
    }

    pub(super) fn is_open(&self, subject: Subject) -> bool {
        self.rules.get(&subject).is_some_and(|rule| rule.admits_everyone)
    }
}

impl Function {
    /// Whether any account may call it, at least by naming itself in an argument.
    pub(super) fn admits_rivals(&self) -> bool {
        self.rule.admits_everyone || !self.rule.parties.is_empty()
    }

    pub(super) fn name(&self) -> &str {
        self.signature.split('(').next().unwrap_or_default()
    }
}
