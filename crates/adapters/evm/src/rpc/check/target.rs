//! The rules that a check examines.

use std::collections::BTreeMap;

use alloy_primitives::Address;
use serde_json::value::RawValue;

use super::report::{Finding, Report, WHOLE_CONTRACT};
use crate::access::managers::{COMPILATION_BYTE_GAS, COMPILATION_GAS};
use crate::access_rules::records::Options;
use crate::access_rules::signature::{Parameter, Signature};
use crate::access_rules::table::{Principal, Rule, Subject, Table};
use crate::access_rules::{Created, Rules};
use crate::formats::abi;
use crate::rpc::advice::{self, ADMIN_FUNCTIONS};
use crate::rpc::error::RpcError;
use crate::rpc::reader::Reader;
use crate::rpc::upgrades::{Proxy, TRANSFER_OWNERSHIP};

/// A contract with its rules: those in force, or proposed ones.
pub(super) struct Target {
    pub(super) address: Address,
    pub(super) is_proposed: bool,
    /// Whether the rules are still those with which the contract has started closed.
    pub(super) is_as_deployed: bool,
    pub(super) has_constant_gas: bool,
    /// Whether the rules have entries for the contracts that this one creates.
    pub(super) has_entries_for_created: bool,
    proxy: Option<Proxy>,
    pub(super) preset: Option<String>,
    pub(super) functions: Vec<Function>,
    /// The functions that the rival tries: as any account, and then in the place of their listed callers.
    pub(super) played: Vec<Function>,
    /// The signatures of the listed events.
    pub(super) events: BTreeMap<Subject, String>,
    pub(super) table: Table,
    /// The manager's reasons for accepting findings.
    reasons: BTreeMap<Subject, String>,
}

/// A function that the rules list.
#[derive(Clone)]
pub(super) struct Function {
    pub(super) subject: Subject,
    pub(super) signature: String,
    pub(super) parameters: Vec<Parameter>,
    pub(super) rule: Rule,
    /// The addresses and actors whose place the rival takes. It is empty if the rival calls as any account.
    pub(super) listed_callers: Vec<Principal>,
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
        let is_as_deployed = advice::is_as_deployed(&rules);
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
            functions.push(Function {
                subject,
                signature: signature.to_owned(),
                parameters,
                rule,
                listed_callers: Vec::new(),
            });
        }
        let as_any_account = functions.iter().filter(|function| function.admits_rivals()).cloned();
        let as_listed_caller = functions.iter().filter_map(|function| function.for_listed_callers(address, &table));
        let played = as_any_account.chain(as_listed_caller).collect();
        let reasons = rules.accepted_subjects()?.into_iter().map(|(subject, reason)| (subject, reason.to_owned()));
        let is_proposed = proposed.is_some();
        let has_entries_for_created = match &rules.created {
            Some(Created::Rules(created)) => !created.functions.is_empty() || !created.events.is_empty(),
            Some(Created::Public) | None => false,
        };
        Ok(Some(Self {
            address,
            is_proposed,
            is_as_deployed,
            has_constant_gas: options.has_constant_gas,
            has_entries_for_created,
            proxy: Proxy::at(reader, address)?,
            preset,
            functions,
            played,
            events,
            table,
            reasons: reasons.collect(),
        }))
    }

    /// The reason with which the rules accept the findings about `subject`.
    pub(super) fn reason(&self, subject: Subject) -> Option<&str> {
        self.reasons.get(&subject).map(String::as_str)
    }

    /// Reports a finding that is about no function and no event.
    pub(super) fn add_general(&self, finding: Finding, report: &mut Report) {
        report.add(finding.about_whole_contract(), self.reason(Subject::Function(abi::selector(WHOLE_CONTRACT).0)));
    }

    /// Whether the rival would call `function` in the place of accounts that may upgrade the contract.
    pub(super) fn is_for_upgraders(&self, function: &Function) -> bool {
        let callers = &function.listed_callers;
        let has_upgraders = self.proxy.is_some_and(|proxy| proxy.has_upgraders(function.subject, callers));
        has_upgraders && !callers.is_empty() && function.is_for_admins()
    }

    pub(super) fn is_open(&self, subject: Subject) -> bool {
        self.table.rules.get(&subject).is_some_and(|rule| rule.admits_everyone)
    }

    /// Whether the entry of `subject` lists each of the `callers`, so that they may pass any arguments.
    pub(super) fn lists(&self, subject: Subject, callers: &[Principal]) -> bool {
        let Some(rule) = self.table.rules.get(&subject) else { return false };
        callers.iter().all(|caller| rule.principals.contains(caller))
    }
}

impl Function {
    /// Whether any account may call it, at least by naming itself in an argument.
    pub(super) fn admits_rivals(&self) -> bool {
        self.rule.admits_everyone || !self.rule.parties.is_empty()
    }

    /// Whether it is one of the functions with which an admin controls a proxy.
    pub(super) fn is_for_admins(&self) -> bool {
        let mut signatures = ADMIN_FUNCTIONS.into_iter().chain([TRANSFER_OWNERSHIP]);
        signatures.any(|signature| abi::selector(signature) == self.subject.selector())
    }

    /// The function as its listed callers may use it. `None` if they have no more rights than any account, or if all are readers.
    fn for_listed_callers(&self, contract: Address, table: &Table) -> Option<Self> {
        let is_reader = |caller: &Principal| *caller == contract.into() || table.readers.principals.contains(caller);
        let listed_callers: Vec<_> = self.rule.principals.iter().copied().filter(|caller| !is_reader(caller)).collect();
        if self.rule.admits_everyone || listed_callers.is_empty() {
            return None;
        }
        let rule = Rule { admits_everyone: true, parties: Vec::new(), ..self.rule.clone() };
        Some(Self { rule, listed_callers, ..self.clone() })
    }

    pub(super) fn name(&self) -> &str {
        self.signature.split('(').next().unwrap_or_default()
    }
}
