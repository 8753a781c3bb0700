//! `synod contract`: the access rules of contracts.

mod check;
mod describe;
mod draft;
mod node;

use serde_json::json;
use synod_evm::access_rules::Rules;
use synod_evm::jsonrpc::{SET_MANAGER, SET_RULES};

use self::check::Outcome;
use self::draft::Draft;
use self::node::{Contract, NONE};
use crate::cli::{ContractChangeArgs, ContractCommand, ContractProtectArgs, ContractShowArgs};
use crate::failure::Failure;
use crate::output;

/// Shows or changes the access rules of one contract.
///
/// # Errors
/// If the rules are invalid, the identity does not manage the contract, or no node responds.
pub async fn contract(command: ContractCommand, json: bool) -> Result<(), Failure> {
    match command {
        ContractCommand::Protect(args) => protect(&args, json).await,
        ContractCommand::Show(args) => show(&args, json).await,
        ContractCommand::Check(args) => check::command(&args, json).await,
        ContractCommand::Unprotect(args) => unprotect(&args, json).await,
        ContractCommand::HandOver(args) => hand_over(&args.change, Some(&args.manager), json).await,
        ContractCommand::Renounce(args) => hand_over(&args, None, json).await,
    }
}

async fn protect(args: &ContractProtectArgs, json: bool) -> Result<(), Failure> {
    let mut draft = args.rules.as_deref().map(Draft::read).transpose()?.unwrap_or_default();
    let abi = args.abi.as_deref().map(check::read_abi).transpose()?;
    let contract = Contract::open(&args.contract).await?;
    let before = contract.protection().await?;
    if args.add {
        let missing = || Failure::new(format!("{} has no rules to add to", contract.address), "leave out --add");
        draft = Draft::of(before.rules.clone().ok_or_else(missing)?);
    }
    draft.add_options(args)?;
    let caller_warnings = draft.add_callers(&args.allow, &contract.actors)?;
    let rules = draft.resolve(&contract.actors)?;
    if rules == Rules::default() {
        let hint = "name a --preset, a --reader or an --open function, here or in the rules file";
        return Err(Failure::new("empty rules would close the contract for every caller", hint));
    }

    let mut prepared = contract.prepare(&rules).await?;
    prepared.warnings.extend(caller_warnings);
    // Rules in force contain the optional entries of their preset.
    if let Some(missing) = prepared.missing.iter().find(|entry| !args.allow_missing && draft.is_new(entry)) {
        let hint = "check the name and the types; for a function or an event of a later upgrade, add --allow-missing";
        return Err(draft.refuse(missing, "the contract's code has no such function or event", hint));
    }
    if !args.add && before.rules.as_ref().is_some_and(|before| *before != prepared.rules) {
        let remedy = if args.rules.is_some() { "a file from synod contract show --rules" } else { "--add" };
        prepared.warnings.insert(0, format!("these rules replace the earlier ones; {remedy} would keep those"));
    }
    let txid = if args.dry_run {
        None
    } else {
        contract.check_manager(&before)?;
        Some(contract.change(SET_RULES, json!(prepared.rules)).await?)
    };
    warn(&prepared.warnings);
    let check = Outcome::of(&contract, args.dry_run.then_some(&prepared.rules), abi.as_ref()).await;
    let result = json!({
        "contract": contract.address, "rules": prepared.rules, "warnings": prepared.warnings, "txid": txid, "check": check.report(),
    });
    output::json_or_text(json, &result, || {
        let outcome = match &txid {
            None => "would have these rules".to_owned(),
            Some(txid) if !before.enforced => {
                format!("has rules from {txid} on, but is NOT protected: the policy is transparent")
            }
            Some(txid) if check.has_findings() => {
                format!("has rules from {txid} on, but FAILS the check: see the findings below")
            }
            Some(txid) if check.report().is_none() => format!("has rules from {txid} on, but was NOT checked"),
            Some(txid) => format!("is protected at {txid}"),
        };
        let rules = describe::rules(&prepared.rules, &contract.actors);
        format!("{} {outcome}\n\n{rules}\n{}", contract.address, check.summary())
    })?;
    // This comes last, because those who draft rules for another manager need the preview too.
    if args.dry_run {
        contract.check_may_set_rules(&before)?;
    }
    Ok(())
}

async fn show(args: &ContractShowArgs, json: bool) -> Result<(), Failure> {
    let contract = Contract::open(&args.contract).await?;
    let protection = contract.protection().await?;
    if args.rules {
        let missing =
            || Failure::new(format!("{} has no access rules", contract.address), "see synod contract protect --help");
        let rules = protection.rules.as_ref().ok_or_else(missing)?;
        return output::json_or_text(json, rules, || {
            toml::to_string(rules).expect("rules have only texts, lists and tables")
        });
    }
    warn(&protection.warnings);
    let mut result = json!(protection);
    result["contract"] = json!(contract.address);
    let check = Outcome::of(&contract, None, None).await;
    result["check"] = json!(check.report());
    output::json_or_text(json, &result, || {
        format!("{}\n{}", describe::protection(contract.address, &protection, &contract.actors), check.summary())
    })
}

async fn unprotect(args: &ContractChangeArgs, json: bool) -> Result<(), Failure> {
    let contract = Contract::open(&args.contract).await?;
    let before = contract.protection().await?;
    contract.check_manager(&before)?;
    if !args.yes {
        output::confirm(&format!(
            "Let every actor call {} and read its events, including earlier ones?",
            contract.address
        ))?;
    }
    let txid = contract.change(SET_RULES, json!(NONE)).await?;
    let result = json!({"contract": contract.address, "txid": txid});
    output::json_or_text(json, &result, || {
        format!("{} has no access rules of its own from {txid} on\n", contract.address)
    })
}

/// Without a `manager`, only votes manage the contract from then on.
async fn hand_over(args: &ContractChangeArgs, manager: Option<&str>, json: bool) -> Result<(), Failure> {
    let contract = Contract::open(&args.contract).await?;
    let manager = match manager {
        Some(text) => contract.actors.resolve(text).map_err(|reason| Failure::new(reason, draft::ACTORS_HINT))?,
        None => NONE.to_owned(),
    };
    contract.check_manager(&contract.protection().await?)?;
    let described = describe::manager(contract.address, &manager, &contract.actors);
    if !args.yes {
        output::confirm(&format!(
            "Your organisation cannot undo this. Set the manager of {} to {described}?",
            contract.address
        ))?;
    }
    let txid = contract.change(SET_MANAGER, json!(manager)).await?;
    let result = json!({"contract": contract.address, "manager": manager, "txid": txid});
    output::json_or_text(json, &result, || format!("the manager of {} from {txid} on: {described}\n", contract.address))
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        eprintln!("warning: {warning}");
    }
}
