//! `access_prepareRules`: turns a manager's wishes into the whole rules of a contract. It changes nothing.
//!
//! `synod contract protect`, the package and its Hardhat plugin all store what this method returns, once it has passed the
//! [check](super::check).

use std::collections::BTreeSet;

use alloy_primitives::Address;
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::error::RpcError;
use super::reader::Reader;
use super::simulation::check_gas;
use super::{advice, standards, trial, upgrades};
use crate::access::managers::{COMPILATION_BYTE_GAS, COMPILATION_GAS};
use crate::access_rules::records::Options;
use crate::access_rules::table::Subject;
use crate::access_rules::{Rules, RulesError};

/// What becomes of the rules in force. With either mode, rules without a preset get that of the contract's standard.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Mode {
    /// Their preset and their readers stay, and so do their entries for other functions and events.
    Add,
    Replace,
}

impl Mode {
    pub(super) fn parse(text: &str) -> Result<Self, RpcError> {
        match text {
            "add" => Ok(Self::Add),
            "replace" => Ok(Self::Replace),
            _ => Err(RpcError::invalid_params("the mode is \"add\" or \"replace\"")),
        }
    }
}

/// Expands `rules` for `contract`, and compares them with its code. Without a `mode`, the rules in force and the standard play no part.
pub(super) fn prepare(
    reader: &Reader<'_>,
    options: &Options,
    contract: Address,
    rules: &RawValue,
    mode: Option<Mode>,
) -> Result<Value, RpcError> {
    check_gas(reader)?;
    reader.spend_gas(COMPILATION_GAS + COMPILATION_BYTE_GAS * rules.get().len() as u64);
    let mut rules = Rules::from_json_in(rules.get(), options.revision)?;
    // The answer lists every entry, so it has the cautious presets under each revision. But the nodes must know the preset's name.
    Rules { preset: rules.preset.clone(), ..Rules::default() }.compile_in(options.revision)?;
    if reader.store.running_code_hash(contract)?.is_none() {
        return Err(RpcError::no_contract(contract));
    }

    let earlier = match mode {
        Some(Mode::Add) => earlier_rules(reader, options, contract, &mut rules)?,
        Some(Mode::Replace) | None => None,
    };
    if let Some(earlier) = &earlier {
        keep_preset(earlier, &mut rules)?;
    } else if mode.is_some() && rules.preset.is_none() {
        rules.preset = standards::preset_for(reader, contract, &rules)?;
    }
    let for_upgrades = upgrades::entries(reader, contract)?;
    // A manager may repeat what an earlier answer has added.
    let missing = advice::missing_entries(reader, contract, &without(&rules, &for_upgrades)?)?;
    if let Some(earlier) = &earlier {
        rules = merged(earlier, rules)?;
    }
    trial::open_safe_functions(reader, contract, &mut rules)?;
    let about_upgrades = upgrades::add(&mut rules, &for_upgrades, options)?;
    let rules = rules.expanded()?;
    let mut warnings = Vec::from_iter(about_upgrades.map(str::to_owned));
    warnings.extend(advice::warnings(reader, options, contract, Some(&rules))?);
    Ok(json!({"rules": rules, "missing": missing, "warnings": warnings, "mode": mode}))
}

/// The rules that a manager has chosen before. If these are the first ones, the present manager may become a reader in `rules`.
fn earlier_rules(
    reader: &Reader<'_>,
    options: &Options,
    contract: Address,
    rules: &mut Rules,
) -> Result<Option<Rules>, RpcError> {
    let in_force = advice::rules_of(reader, contract)?;
    if in_force.as_ref().is_some_and(|in_force| !advice::is_as_deployed(in_force)) {
        reader.spend_gas(COMPILATION_GAS);
        return Ok(in_force);
    }
    // The manager must not lose its contract by protecting it. Where contracts start public, it may name other readers in its place.
    let manager = reader.store.records().management(contract)?.manager;
    let becomes_reader = match manager.account() {
        None => in_force.is_some() || options.closes_contracts() || rules.readers.is_empty(),
        Some(account) => in_force.is_some() && !account.is_zero() && account != contract,
    };
    // All users of a gateway have their organisation's rights. A manager that names the issuer's account does not want that.
    let names_address = rules.readers.iter().any(|listed| listed.starts_with("0x"));
    if becomes_reader && !names_address {
        rules.readers.insert(0, manager.to_string());
    }
    Ok(None)
}

/// The `earlier` rules contain the entries of their preset, so another preset cannot take its place.
fn keep_preset(earlier: &Rules, rules: &mut Rules) -> Result<(), RpcError> {
    let Some(in_force) = &earlier.preset else { return Ok(()) };
    let wanted = rules.preset.get_or_insert_with(|| in_force.clone());
    if wanted != in_force {
        return Err(RpcError::invalid_params(format!(
            "the rules in force have the preset {in_force}; to choose {wanted}, replace them, as --replace does"
        )));
    }
    Ok(())
}

/// `earlier` and `rules` together. If both have an entry for a function or an event, that of `rules` prevails.
fn merged(earlier: &Rules, rules: Rules) -> Result<Rules, RulesError> {
    let mut all = without(earlier, &rules)?;
    let Rules { preset, mut readers, functions, events, accept, created } = rules;
    // The limit of a list also counts repetitions.
    readers.retain(|reader| !all.readers.iter().any(|listed| listed.eq_ignore_ascii_case(reader)));
    all.preset = preset;
    all.readers.extend(readers);
    all.functions.extend(functions);
    all.events.extend(events);
    all.accept.extend(accept);
    all.created = created.or(all.created);
    Ok(all)
}

/// `rules` without their entries for the functions and events of `others`.
fn without(rules: &Rules, others: &Rules) -> Result<Rules, RulesError> {
    let subjects: BTreeSet<_> = others.own_subjects()?.into_iter().map(|(_, subject)| subject).collect();
    let mut rest = rules.clone();
    for (signature, subject) in rules.own_subjects()?.into_iter().filter(|(_, subject)| subjects.contains(subject)) {
        match subject {
            Subject::Receive | Subject::Function(_) => rest.functions.remove(signature),
            Subject::Event(..) => rest.events.remove(signature),
        };
    }
    Ok(rest)
}
