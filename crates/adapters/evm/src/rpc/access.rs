//! The methods `access_*`, with which organisations read, check and set the access rules of contracts.

use std::collections::BTreeSet;

use alloy_primitives::Address;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::error::{Cause, RpcError};
use super::json::Json;
use super::params::{AddressParam, Params};
use super::reader::Reader;
use super::simulation::check_gas;
use super::{advice, check, trial, upgrades};
use crate::access::managers::{COMPILATION_BYTE_GAS, COMPILATION_GAS, ManagerCall, NO_ACCESS_RULES};
use crate::access_rules::records::Options;
use crate::access_rules::settings::{NONE, parse_manager};
use crate::access_rules::{RULES_BYTES_MAX, Rules, RulesError};
use crate::call::Action;
use crate::error::StateError;
use crate::formats::jsonrpc::{CHECK_RULES, SET_MANAGER, SET_RULES};

/// The call of a method that changes rules or a manager.
pub(super) fn plan_call(method: &str, params: &Params<'_>) -> Result<Action, RpcError> {
    let AddressParam(contract) = params.required(0)?;
    let call = match method {
        SET_MANAGER => {
            let manager = parse_manager(&params.required::<String>(1)?).map_err(RpcError::invalid_params)?;
            ManagerCall::SetManager(contract, manager)
        }
        // `null` is what a script sends by mistake, so it must not remove a table.
        SET_RULES => match params.required::<&RawValue>(1)?.get() {
            json if json == format!("\"{NONE}\"") => ManagerCall::SetRules(contract, String::new()),
            json if json.len() <= RULES_BYTES_MAX => ManagerCall::SetRules(contract, json.to_owned()),
            _ => return Err(RpcError::invalid_params(format!("rules have at most {RULES_BYTES_MAX} bytes"))),
        },
        _ => return Err(RpcError::method_unknown(method)),
    };
    Ok(Action::Manage(call))
}

/// Writes the result of a method that reads.
pub(super) fn answer(reader: &Reader<'_>, method: &str, params: &Params<'_>, json: &mut Json) -> Result<(), RpcError> {
    let result = match method {
        "access_getRules" => get_rules(reader, params.required::<AddressParam>(0)?.0)?,
        "access_prepareRules" => prepare_rules(reader, params.required::<AddressParam>(0)?.0, params.required(1)?)?,
        CHECK_RULES => {
            let AddressParam(contract) = params.required(0)?;
            check::check(reader, &options(reader)?, contract, &params.optional(1)?.unwrap_or_default())?
        }
        _ => return Err(RpcError::method_unknown(method)),
    };
    json.raw(&result.to_string());
    Ok(())
}

fn get_rules(reader: &Reader<'_>, contract: Address) -> Result<Value, RpcError> {
    let (options, records) = (options(reader)?, reader.store.records());
    let management = records.management(contract)?;
    let rules = advice::rules_of(reader, contract)?;
    let source = match (&rules, records.own_table(contract)?) {
        (None, _) => None,
        (Some(_), Some(_)) => Some("contract"),
        (Some(_), None) => Some("code"),
    };
    let manager = if management.check_manager(management.manager).is_ok() {
        management.manager.to_string()
    } else {
        NONE.to_owned()
    };
    let code_hash = reader.store.running_code_hash(contract)?;
    Ok(json!({
        "codeHash": code_hash.map(|hash| hash.to_string()),
        "enforced": options.is_enforced,
        "constantGas": options.has_constant_gas,
        "manager": manager,
        "pinned": management.is_pinned,
        "hasEventRule": code_hash.is_some() && advice::has_event_rule(reader, contract)?,
        "warnings": advice::warnings(reader, &options, contract, rules.as_ref())?,
        "source": source,
        "rules": rules,
    }))
}

/// Expands rules for `contract`, and checks them against its code. It changes nothing.
fn prepare_rules(reader: &Reader<'_>, contract: Address, rules: &RawValue) -> Result<Value, RpcError> {
    let options = options(reader)?;
    check_gas(reader)?;
    reader.spend_gas(COMPILATION_GAS + COMPILATION_BYTE_GAS * rules.get().len() as u64);
    let mut rules = Rules::from_json_in(rules.get(), options.revision)?;
    // The answer lists every entry, so it has the cautious presets under each revision. But the nodes must know the preset's name.
    Rules { preset: rules.preset.clone(), ..Rules::default() }.compile_in(options.revision)?;
    if reader.store.running_code_hash(contract)?.is_none() {
        return Err(RpcError::no_contract(contract));
    }
    let for_upgrades = upgrades::entries(reader, contract)?;
    let missing = advice::missing_entries(reader, contract, &without(&rules, &for_upgrades)?)?;
    trial::open_safe_functions(reader, contract, &mut rules)?;
    let about_upgrades = upgrades::add(&mut rules, &for_upgrades, &options)?;
    let rules = rules.expanded()?;
    let mut warnings = advice::standard_mismatches(reader, contract, &rules)?;
    warnings.extend(about_upgrades.map(str::to_owned));
    warnings.extend(advice::conflicting_events(&rules)?);
    warnings.extend(advice::warnings(reader, &options, contract, Some(&rules))?);
    Ok(json!({"rules": rules, "missing": missing, "warnings": warnings}))
}

/// `rules` without their entries for the functions and events of `others`. A manager may repeat what an earlier answer has added.
fn without(rules: &Rules, others: &Rules) -> Result<Rules, RulesError> {
    let subjects: BTreeSet<_> = others.own_subjects()?.into_iter().map(|(_, subject)| subject).collect();
    let mut rest = rules.clone();
    for (signature, subject) in rules.own_subjects()? {
        if subjects.contains(&subject) {
            rest.functions.remove(signature);
            rest.events.remove(signature);
        }
    }
    Ok(rest)
}

fn options(reader: &Reader<'_>) -> Result<Options, RpcError> {
    let options: Result<_, StateError> = reader.store.records().options();
    options?.ok_or_else(|| RpcError::server(NO_ACCESS_RULES))
}

/// Says what is wrong with `rules` that a call has refused with [`Cause::RulesInvalid`].
pub(super) fn explain_invalid(rules: &str) -> RpcError {
    match Rules::from_json(rules).and_then(|rules| rules.compile()) {
        Err(error) => error.into(),
        Ok(_) => Cause::RulesInvalid.into(),
    }
}

impl From<RulesError> for RpcError {
    fn from(error: RulesError) -> Self {
        Self { cause: Some(Cause::RulesInvalid), ..Self::invalid_params(error.to_string()) }
    }
}
