//! The methods `access_*`, with which organisations read, check and set the access rules of contracts.

use alloy_primitives::Address;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::error::{Cause, RpcError};
use super::json::Json;
use super::params::{AddressParam, Params};
use super::reader::Reader;
use super::{advice, check, prepare};
use crate::access::managers::{ManagerCall, NO_ACCESS_RULES};
use crate::access_rules::records::Options;
use crate::access_rules::settings::{NONE, parse_manager};
use crate::access_rules::start::{Offspring, Start};
use crate::access_rules::{RULES_BYTES_MAX, Rules, RulesError};
use crate::call::Action;
use crate::error::StateError;
use crate::formats::jsonrpc::{CHECK_RULES, SET_MANAGER, SET_RULES};
use crate::formats::opcodes::can_create;
use crate::formats::proxy_slots::IMPLEMENTATION_SLOT;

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
        "access_prepareRules" => {
            let AddressParam(contract) = params.required(0)?;
            let mode = params.optional::<String>(2)?.as_deref().map(prepare::Mode::parse).transpose()?;
            prepare::prepare(reader, &options(reader)?, contract, params.required(1)?, mode)?
        }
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
    let rules = advice::rules_of_table(reader, contract)?;
    let hides_only_views = records.start(contract)?.is_some_and(Start::hides_only_views);
    let source = match (&rules, records.own_table(contract)?) {
        (None, _) => None,
        _ if hides_only_views => Some("hidden views"),
        (Some(rules), Some(_)) if advice::is_as_deployed(rules) => Some("deployment"),
        (Some(_), Some(_)) => Some("contract"),
        (Some(_), None) => Some("code"),
    };
    let manager = if management.check_manager(management.manager).is_ok() {
        management.manager.to_string()
    } else {
        NONE.to_owned()
    };
    let code_hash = reader.store.running_code_hash(contract)?;
    let mut answer = json!({
        "codeHash": code_hash.map(|hash| hash.to_string()),
        "enforced": options.is_enforced,
        "constantGas": options.has_constant_gas,
        "manager": manager,
        "pinned": management.is_pinned,
        "hasEventRule": code_hash.is_some() && advice::has_event_rule(reader, contract)?,
        "warnings": advice::warnings(reader, &options, contract, rules.as_ref().filter(|_| !hides_only_views))?,
        "source": source,
        "rules": rules,
    });
    if options.closes_contracts() {
        answer["closesContracts"] = true.into();
        answer["isFactory"] = is_factory(reader, contract)?.into();
        answer["createsPublicContracts"] = (records.offspring(contract)? == Some(Offspring::Public)).into();
    }
    Ok(answer)
}

/// Whether the code of `contract`, or that of its implementation (ERC-1967), can create a contract.
fn is_factory(reader: &Reader<'_>, contract: Address) -> Result<bool, RpcError> {
    let implementation = Address::from_word(reader.store.slot(contract, IMPLEMENTATION_SLOT)?.into());
    for account in [contract, implementation] {
        let Some(hash) = reader.store.running_code_hash(account)? else { continue };
        let code = reader.store.code(hash)?;
        reader.spend_gas(code.len() as u64);
        if can_create(code.original_byte_slice()) {
            return Ok(true);
        }
    }
    Ok(false)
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
