//! `access_checkRules`: plays the rival against a contract, to find the mistakes in its access rules.
//!
//! The check needs no knowledge of the contract's source. It invents two accounts, a *rival* and a *holder*, and works on a copy of the state.
//!
//! 1. It surveys the contract's views, to learn which storage is hidden (`secrets`).
//! 2. It calls each function that the rules let a rival call, with several arguments (`calls`). The rival also takes the place of the
//!    addresses and actors that an entry lists.
//! 3. If a call fails, it plants the funds that the call needs to get further (`progress`).
//! 4. It repeats the call with other values in each hidden slot that the call has read. If the rival observes a difference, the function
//!    leaks that slot (`leaks`).
//! 5. It does the same for each view after each write that concerns it, because callers can simulate both in one request.
//!
//! So it finds leaks, and proves no absence. What it cannot try is a finding too. It also looks for what holders cannot call, for events
//! whose topics do not fit, and for proxies.
//!
//! **The check must not become an oracle.** It never calls in the name of a real account, and the data of each real account in a call's
//! arguments reads as zero (`recorder`). Such a call stays within the checked contract. The check also runs no code on the storage of a contract
//! that the asker may not read: such a call gets a fixed answer, or one that the asker's own `eth_call` has returned (`runner`).
//!
//! The work counts towards the gas of the batch. A check has *steps*, such as one function. A request takes as many steps as its gas
//! allows, and names the step with which the next request continues.

mod accepted;
mod accounts;
mod calls;
mod code;
mod events;
mod holders;
mod interface;
mod leaks;
mod observation;
mod permission;
mod progress;
mod proxies;
mod recorder;
mod report;
mod runner;
mod secrets;
mod survey;
mod target;

use alloy_primitives::Address;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use self::interface::{ABI_HINT, Interface};
use self::permission::Permission;
use self::report::{Finding, Kind, Report};
use self::runner::{Runner, Stop};
use self::survey::Survey;
use self::target::{Function, Target};
use super::error::RpcError;
use super::reader::Reader;
use crate::access_rules::records::Options;

/// The most gas with which a check surveys a contract's views. Each request repeats the survey. An ERC-3643 token needs less than half of this.
const SURVEY_GAS_MAX: u64 = 120_000_000;

/// The most gas of one step of a check, such as all calls of one function. With the survey, it fits into the gas of a batch.
const STEP_GAS_MAX: u64 = 100_000_000;

/// The second parameter of the method.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Request<'a> {
    /// Rules to check in place of those in force.
    #[serde(borrow)]
    rules: Option<&'a RawValue>,
    /// The contract's ABI. It names further functions, and shows which parameters of events are indexed.
    #[serde(borrow)]
    abi: Option<&'a RawValue>,
    /// The `next` of the previous response.
    step: usize,
}

/// A part of a check with its own limit of gas.
enum Step<'t> {
    Function(&'t Function),
    Holders,
    Events,
    Proxies,
}

/// Checks `contract`, from the step that `request` names.
pub(super) fn check(
    reader: &Reader<'_>,
    options: &Options,
    contract: Address,
    request: &Request<'_>,
) -> Result<Value, RpcError> {
    if reader.store.running_code_hash(contract)?.is_none() {
        return Err(RpcError::no_contract(contract));
    }
    let permission = Permission::new(reader, options)?;
    if !permission.may_read(contract)? {
        return Err(RpcError::unauthorized(format!(
            "only a reader or the manager of {contract} may check it, because the result depends on its hidden storage"
        )));
    }
    let gas_before = reader.gas_left.get();
    if gas_before < SURVEY_GAS_MAX + STEP_GAS_MAX {
        return Err(RpcError::limit("a check needs most of the gas of a batch, send it alone"));
    }
    let interface = Interface::new(reader, request.abi)?;
    let mut runner = Runner::new(reader, permission, contract)?;
    let mut report = Report::default();
    match Target::new(reader, options, contract, request.rules)? {
        Some(target) if options.is_enforced => take_steps(&mut runner, &target, interface, request.step, &mut report)?,
        _ => report.add(unprotected(options), None),
    }
    report.calls = runner.call_count;
    report.gas = gas_before - reader.gas_left.get();
    Ok(serde_json::to_value(report).expect("a report has only texts, numbers and lists"))
}

fn take_steps(
    runner: &mut Runner<'_>,
    target: &Target,
    mut interface: Interface,
    first: usize,
    report: &mut Report,
) -> Result<(), RpcError> {
    let functions = target.played.iter().map(Step::Function);
    let steps: Vec<_> = functions.chain([Step::Holders, Step::Events, Step::Proxies]).collect();
    if first >= steps.len() {
        return Err(RpcError::invalid_params("the check has no such step; begin again without `step`"));
    }
    interface.add_functions(target);
    runner.apply_proposal(target)?;
    let mut survey = Survey::default();
    runner.allow(SURVEY_GAS_MAX);
    note_exhaustion(survey.complete(runner, target, &interface), "the contract's views", target, report)?;
    if survey.lacks_functions {
        let message = "its code has no list of functions in a form that the check knows";
        target.add_general(Finding::new(Kind::Incomplete, "the contract's views", message, ABI_HINT), report);
    }
    if target.has_entries_for_created && first == 0 {
        let message = "the check does not try the entries under `created`";
        let hint = "review these entries yourself, or check them on a copy of such a contract that you manage";
        target.add_general(Finding::new(Kind::Incomplete, "the created contracts", message, hint), report);
    }
    report.implementations = survey.implementations.iter().map(Address::to_string).collect();

    for (index, step) in steps.iter().enumerate().skip(first) {
        // The first step always runs, so each request makes progress.
        if index > first && runner.reader.gas_left.get() < STEP_GAS_MAX {
            report.next = Some(index);
            break;
        }
        runner.allow(STEP_GAS_MAX);
        let (outcome, subject) = match step {
            Step::Function(function) => {
                report.functions += 1;
                (leaks::check(runner, target, (&interface, &survey), function, report), function.signature.as_str())
            }
            Step::Holders => (holders::check(runner, target, &interface, &survey, report), "the calls of holders"),
            Step::Events => (events::check(runner, target, &interface, &survey, report), "the events"),
            Step::Proxies => (proxies::check(runner, target, report), "proxies"),
        };
        note_exhaustion(outcome, subject, target, report)?;
    }
    Ok(())
}

/// Work that has exceeded its gas is a finding, because a deployment must not pass on a check that has not run.
fn note_exhaustion(
    outcome: Result<(), Stop>,
    subject: &str,
    target: &Target,
    report: &mut Report,
) -> Result<(), RpcError> {
    match outcome {
        Ok(()) => Ok(()),
        Err(Stop::Failed(error)) => Err(error),
        Err(Stop::Exhausted) => {
            target.add_general(Finding::exhausted(subject), report);
            Ok(())
        }
    }
}

fn unprotected(options: &Options) -> Finding {
    let (message, hint) = if options.is_enforced {
        ("it has no access rules, so every actor may call its views", "set rules with synod contract protect")
    } else {
        ("the policy is transparent, so nodes check no rule", "members choose the policy confidential by vote")
    };
    Finding::new(Kind::Unprotected, "the contract", message, hint)
}
