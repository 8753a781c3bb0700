//! Finds what the rules keep honest holders from calling.

use alloy_primitives::{B256, Selector};

use super::accounts::{HOLDER, RIVAL};
use super::calls;
use super::interface::Interface;
use super::recorder::{InnerCall, Slot};
use super::report::{Finding, Kind, Report};
use super::runner::{Plants, Runner, Stop};
use super::secrets::FUNDS;
use super::survey::Survey;
use super::target::Target;
use crate::access_rules::table::Subject;
use crate::formats::abi;

/// What holders lose without a function.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Need {
    /// A convenience, which an issuer may well keep for readers.
    Optional,
    /// The way into a vault, and the way to see their holdings, to move them, or to get their value back.
    Essential,
}

/// The functions of the standards that holders call, each with whether spenders and operators call it too.
const STANDARD: [(&str, Need, bool); 15] = [
    ("balanceOf(address)", Need::Essential, false),
    ("balanceOf(address,uint256)", Need::Essential, false),
    ("transfer(address,uint256)", Need::Essential, false),
    ("safeTransferFrom(address,address,uint256)", Need::Essential, true),
    ("safeTransferFrom(address,address,uint256,uint256,bytes)", Need::Essential, true),
    ("deposit(uint256,address)", Need::Essential, false),
    ("redeem(uint256,address,address)", Need::Essential, false),
    ("withdraw(uint256,address,address)", Need::Essential, false),
    ("transferFrom(address,address,uint256)", Need::Optional, true),
    ("safeTransferFrom(address,address,uint256,bytes)", Need::Optional, true),
    ("safeBatchTransferFrom(address,address,uint256[],uint256[],bytes)", Need::Optional, true),
    ("approve(address,uint256)", Need::Optional, false),
    ("setApprovalForAll(address,bool)", Need::Optional, false),
    ("deposit()", Need::Optional, false),
    ("mint(uint256,address)", Need::Optional, false),
];

const HINT: &str = "list it in the rules for the parameter that names the holder, as in \"redeem(uint256, address, address owner)\" = [\"owner\"], \
                    or for [\"everyone\"] if it acts only for its caller; with [], it stays closed on purpose";

pub(super) fn check(
    runner: &mut Runner<'_>,
    target: &Target,
    interface: &Interface,
    survey: &Survey,
    report: &mut Report,
) -> Result<(), Stop> {
    let mut others = survey.selectors.clone();
    for (signature, need, serves_operators) in STANDARD {
        let selector = abi::selector(signature);
        if !others.remove(&selector) {
            continue;
        }
        match target.table.rules.get(&Subject::Function(selector.0)) {
            None => add_unlisted(target, (selector, signature), need, report),
            Some(rule) if rule.admits_everyone => {}
            Some(rule) if rule.parties.is_empty() => {
                let finding = Finding::new(Kind::Blocked, signature, "holders cannot call it", HINT);
                report.add(finding, Some("the rules or their preset close it on purpose"));
            }
            Some(_) if serves_operators => {
                let hint = "make them readers, or let each holder name them as its readers";
                let finding = Finding::new(Kind::Blocked, signature, "spenders and operators cannot call it", hint);
                report.add(finding, Some("the rules or their preset admit only the holder on purpose"));
            }
            Some(_) => {}
        }
    }

    let Some(balance) = balance_slot(runner)? else { return Ok(()) };
    others.retain(|selector| !target.table.rules.contains_key(&Subject::Function(selector.0)));
    for selector in others {
        if let Some(need) = spends_own_balance(runner, target, selector, balance)? {
            add_unlisted(target, (selector, &interface.name(selector)), need, report);
        }
    }
    Ok(())
}

fn add_unlisted(target: &Target, (selector, name): (Selector, &str), need: Need, report: &mut Report) {
    let hint = if target.is_as_deployed { "the contract is still closed; run synod contract protect" } else { HINT };
    let finding = Finding::new(Kind::Blocked, name, "holders cannot call it, because the rules do not list it", hint);
    let harmless = (need == Need::Optional).then_some("holders can move their tokens without it");
    report.add(finding, target.reason(Subject::Function(selector.0)).or(harmless));
}

/// The slot with the caller's balance. Here, the rival's account plays an honest holder.
fn balance_slot(runner: &mut Runner<'_>) -> Result<Option<Slot>, Stop> {
    let input = calls::with_words(abi::selector("balanceOf(address)"), &[RIVAL.into_word()]);
    let run = runner.guess(RIVAL, &input, &Plants::new())?;
    Ok(run.trace.reads.iter().find(|read| read.keys.is_rivals()).map(|read| read.slot))
}

/// Whether a function lets a caller without a role spend its own balance.
///
/// It is essential if it pays the caller out, or if it pays another holder and the rules do not open `transfer`.
fn spends_own_balance(
    runner: &mut Runner<'_>,
    target: &Target,
    selector: Selector,
    balance: Slot,
) -> Result<Option<Need>, Stop> {
    let [own, payee] = [RIVAL, HOLDER].map(|account| account.into_word());
    let one = B256::with_last_byte(1);
    let transfer = abi::selector("transfer(address,uint256)");
    let pays = |call: &InnerCall| !call.value.is_zero() || call.selector() == Some(transfer);
    let mut need = None;
    for words in [[one, own, own], [payee, one, one]] {
        let input = calls::with_words(selector, &words);
        // The call may still fail afterwards, because an empty contract has nothing to pay out.
        let trace = runner.guess(RIVAL, &input, &Plants::from([(balance, FUNDS)]))?.trace;
        if trace.writes.get(&balance).is_some_and(|write| write.value < FUNDS) {
            let pays_holder = trace.writes.values().any(|write| write.keys.is_holders());
            let is_paid = trace.calls.iter().any(pays) || pays_holder && !target.is_open(Subject::Function(transfer.0));
            need = need.max(Some(if is_paid { Need::Essential } else { Need::Optional }));
        }
    }
    Ok(need)
}
