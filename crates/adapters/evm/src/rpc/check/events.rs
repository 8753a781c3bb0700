//! Finds the entries of events that show everyone what the preset hides, or whose marks `indexed` differ from those of the contract.
//!
//! With another number of topics, an entry never applies. With the same number in other places, it admits the wrong account.

use std::collections::BTreeSet;

use alloy_primitives::B256;

use super::code;
use super::interface::{ABI_HINT, Interface};
use super::report::{Finding, Kind, Report};
use super::runner::{Runner, Stop};
use super::survey::Survey;
use super::target::Target;
use crate::access::managers::COMPILATION_GAS;
use crate::access_rules::Rules;
use crate::access_rules::signature::Signature;
use crate::access_rules::table::Subject;
use crate::rpc::error::RpcError;

pub(super) fn check(
    runner: &Runner<'_>,
    target: &Target,
    interface: &Interface,
    survey: &Survey,
    report: &mut Report,
) -> Result<(), Stop> {
    runner.spend(COMPILATION_GAS)?;
    let preset = Rules { preset: target.preset.clone(), ..Rules::default() }.compile().map_err(RpcError::from)?;
    for (subject, signature) in &target.events {
        let Subject::Event(topic, count) = *subject else { continue };
        let in_preset = preset.rules.get(subject);
        if target.is_open(*subject) && in_preset.is_some_and(|rule| !rule.admits_everyone) {
            let message = "everyone can read it, so a rival can follow all accounts";
            let finding = Finding::new(Kind::Leak, signature, message, "admit only its parties, as the preset does");
            report.add(finding, target.reason(*subject));
        }
        let hash = B256::new(topic);
        let emitted = emitted_counts(runner, survey, hash)?;
        // The preset lists Safe's events as each of its releases has them.
        let fits_other = |count: &u8| target.events.contains_key(&Subject::Event(topic, *count));
        if target.preset.as_deref() == Some("safe") && emitted.iter().any(fits_other) {
            continue;
        }
        let message = match (interface.events.get(&hash), emitted.first()) {
            (Some(declared), _) if !has_same_marks(signature, declared) => {
                format!("the ABI declares {declared}, so this entry admits no account or the wrong one")
            }
            (_, Some(real)) if !emitted.contains(&count) => {
                format!(
                    "the contract indexes {} of its parameters, but the entry marks {}, so it never applies",
                    real - 1,
                    count - 1
                )
            }
            // A standard fixes the topics of its events. An event that the code lacks has none yet.
            (None, None) if in_preset.is_none() && survey.codes.iter().any(|code| code::has_constant(code, &topic)) => {
                let finding = Finding::new(Kind::Incomplete, signature, "the code does not show its topics", ABI_HINT);
                report.add(finding, target.reason(*subject));
                continue;
            }
            _ => continue,
        };
        let hint = "mark the parameters with `indexed` exactly as the contract's source does";
        report.add(Finding::new(Kind::Indexed, signature, message, hint), target.reason(*subject));
    }
    Ok(())
}

/// The numbers of topics with which the contract emits an event, as far as its calls and its code show them.
fn emitted_counts(runner: &Runner<'_>, survey: &Survey, topic: B256) -> Result<BTreeSet<u8>, Stop> {
    let mut counts: BTreeSet<u8> =
        (1..=4).filter(|count| survey.events.contains(&Subject::Event(topic.0, *count))).collect();
    for code in &survey.codes {
        runner.spend(code.len() as u64)?;
        if memchr::memmem::find(code, topic.as_slice()).is_some() {
            runner.spend(code::SEARCH_GAS + 10 * code.len() as u64)?;
            counts.extend(code::topic_counts(code, topic));
        }
    }
    Ok(counts)
}

fn has_same_marks(listed: &str, declared: &Signature) -> bool {
    let marks =
        |signature: &Signature| signature.parameters.iter().map(|parameter| parameter.is_indexed).collect::<Vec<_>>();
    Signature::parse(listed).is_ok_and(|listed| marks(&listed) == marks(declared))
}
