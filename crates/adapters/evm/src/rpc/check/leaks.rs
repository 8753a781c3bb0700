//! Finds the hidden storage on which a function's answer to the rival depends.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{Address, U256};

use super::accepted::{self, Disclosure};
use super::accounts::{RIVAL, real_accounts_in};
use super::calls::{self, Call};
use super::interface::Interface;
use super::observation::{Channel, Observation};
use super::progress::{self, Stage};
use super::recorder::{Read, Slot};
use super::report::{Finding, Kind, Report};
use super::runner::{Run, Runner, Stop};
use super::secrets::{Field, Secrets, number};
use super::survey::{Survey, Write};
use super::target::{Function, Target};

/// The most findings about one function. A contract could otherwise make the response as long as it likes.
const FUNCTION_FINDINGS_MAX: usize = 8;

const REVIEW: &str = "review what the callers of this function learn";

/// The trial of one function.
struct Trial<'t> {
    target: &'t Target,
    interface: &'t Interface,
    secrets: &'t Secrets,
    function: &'t Function,
    /// The most telling finding about each topic, such as a hidden field.
    found: BTreeMap<String, Found<'t>>,
    /// Whether a call has ended with gas left, with all its reads noted, and without being kept from a contract that the asker may read.
    has_followed_call: bool,
    has_succeeded: bool,
    has_written: bool,
    /// The write that the rival simulates before the present call.
    write: Option<&'t Call>,
}

struct Found<'t> {
    finding: Finding,
    /// Set if it is accepted.
    reason: Option<&'t str>,
    weight: Weight,
}

/// How much a finding says. A later call may show a leak more plainly, or show more than is accepted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Weight {
    Accepted,
    Gas,
    Plain,
}

/// Tries `function` as the rival, and adds its findings to `report`.
pub(super) fn check(
    runner: &mut Runner<'_>,
    target: &Target,
    (interface, survey): (&Interface, &Survey),
    function: &Function,
    report: &mut Report,
) -> Result<(), Stop> {
    let is_listed = !function.listed_callers.is_empty();
    if target.is_for_upgraders(function) {
        let finding = Finding::new(Kind::Incomplete, &function.signature, "the check does not play an admin", REVIEW);
        report.add(finding, Some("an account that may upgrade a contract can read all its data"));
        return Ok(());
    }
    let mut trial = Trial {
        target,
        interface,
        secrets: &survey.secrets,
        function,
        found: BTreeMap::new(),
        has_followed_call: false,
        has_succeeded: false,
        has_written: false,
        write: None,
    };
    let outcome = match calls::of(runner, function)? {
        Some(calls) => trial.try_calls(runner, &calls, &survey.writes),
        None => Err(Stop::Exhausted),
    };
    for Found { finding, reason, .. } in trial.found.into_values() {
        report.add(finding, reason);
    }
    let incomplete = match outcome {
        Err(Stop::Failed(error)) => return Err(error.into()),
        Err(Stop::Exhausted) => Finding::exhausted(&function.signature),
        // A real caller may have a role in the contract. A planted role could show the asker what the contract hides from its readers.
        Ok(()) if is_listed && !trial.has_succeeded => {
            let message =
                "the contract refuses each call of an invented account, so the check cannot play the listed callers";
            Finding::new(Kind::Incomplete, &function.signature, message, REVIEW)
        }
        Ok(()) => return Ok(()),
    };
    report.add(incomplete, target.reason(function.subject));
    Ok(())
}

impl<'t> Trial<'t> {
    fn try_calls(&mut self, runner: &mut Runner<'_>, calls: &[Call], writes: &'t [Write]) -> Result<(), Stop> {
        let mut read_slots = Vec::new();
        for call in calls {
            read_slots.push(self.try_call(runner, call)?);
        }
        if !self.has_written {
            for (call, slots) in calls.iter().zip(&read_slots) {
                self.try_after_writes(runner, call, slots, writes)?;
            }
        }
        // Huge arguments may rightly exhaust a call. But if all calls end so, the check has not seen the function.
        if calls.is_empty() || self.has_followed_call { Ok(()) } else { Err(Stop::Exhausted) }
    }

    /// Returns the slots that the call has read.
    fn try_call(&mut self, runner: &mut Runner<'_>, call: &Call) -> Result<BTreeSet<Slot>, Stop> {
        let first = progress::begin(runner, &call.input)?;
        let mut slots: BTreeSet<_> = first.run.trace.reads.iter().map(|read| read.slot).collect();
        self.vary_secrets(runner, call, &first)?;
        let last = match progress::advance(runner, self.secrets, self.function, &call.input, &first)? {
            Some(last) => {
                self.vary_secrets(runner, call, &last)?;
                last
            }
            None => first,
        };
        self.note_inner_calls(runner, call, &last);
        let trace = &last.run.trace;
        slots.extend(trace.reads.iter().map(|read| read.slot));
        self.has_followed_call |= !last.run.is_out_of_gas && !trace.has_further_reads && !trace.is_confined;
        self.has_written |= !last.run.changes.is_empty();

        // A function that compares an argument with a hash answers differently only if the rival guesses that hash.
        if let Some(hash) = last.run.trace.last_hash
            && let Some(guess) = call.with_hash(runner, self.function, hash)?
        {
            let run = runner.call(&guess.input, &last.plants)?;
            self.vary_secrets(runner, &guess, &Stage { run, ..last })?;
        }
        Ok(slots)
    }

    /// Repeats a call after each write that changes one of the `slots` which it has read. Other writes cannot affect it.
    fn try_after_writes(
        &mut self,
        runner: &mut Runner<'_>,
        call: &Call,
        slots: &BTreeSet<Slot>,
        writes: &'t [Write],
    ) -> Result<(), Stop> {
        if !real_accounts_in(&call.input).is_empty() {
            return Ok(());
        }
        for Write { call: write, stage } in writes {
            if stage.run.changes.keys().any(|slot| slots.contains(slot)) {
                self.write = Some(write);
                let run = runner.call_after(&write.input, &call.input, &stage.plants)?;
                let after = Stage { run, plants: stage.plants.clone(), owns_token: stage.owns_token };
                self.vary_secrets(runner, call, &after)?;
            }
        }
        Ok(())
    }

    fn vary_secrets(&mut self, runner: &mut Runner<'_>, call: &Call, stage: &Stage) -> Result<(), Stop> {
        let trace = &stage.run.trace;
        self.has_succeeded |= stage.run.is_success;
        if let Some(callee) = trace.unreadable {
            self.note_unreadable(call, callee);
        }
        for read in trace.reads.iter().filter(|read| read.keys.has_holder || !stage.owns_token) {
            for field in self.secrets.hidden_in(read) {
                // The address of an implementation or a helper is no data of a holder, and another one would only break the call.
                let is_link = trace.calls.iter().any(|inner| number(inner.callee) == field.get(read.value));
                let storage = self.describe(read, &field);
                let is_shared_link = is_link && !read.keys.has_holder;
                if is_shared_link || self.weight(&storage) == Some(Weight::Plain) {
                    continue;
                }
                if let Some((channel, is_emptiness)) = self.vary(runner, call, stage, (read, &field))? {
                    let disclosure = Disclosure { function: self.function, read, field: &field, is_emptiness };
                    self.note_leak(call, storage, channel, &disclosure);
                }
            }
        }
        Ok(())
    }

    /// Repeats the call with other values in a field. Returns how the rival tells them apart, and whether it only recognises zero.
    fn vary(
        &self,
        runner: &mut Runner<'_>,
        call: &Call,
        stage: &Stage,
        (read, field): (&Read, &Field),
    ) -> Result<Option<(Channel, bool)>, Stop> {
        let mut observations = BTreeMap::new();
        observations.insert(field.get(read.value), Observation::of(runner, self.target, &stage.run)?);
        let mut plants = stage.plants.clone();
        for value in field.values() {
            let word = field.set(read.value, value);
            if let Entry::Vacant(entry) = observations.entry(field.get(word)) {
                plants.insert(read.slot, word);
                let run = match self.write {
                    Some(write) => runner.call_after(&write.input, &call.input, &plants)?,
                    None => runner.call(&call.input, &plants)?,
                };
                if !self.write_differs(runner, &stage.run, &run)? {
                    entry.insert(Observation::of(runner, self.target, &run)?);
                }
            }
        }
        let empty = observations.remove(&U256::ZERO);
        let Some((_, filled)) = observations.pop_first() else { return Ok(None) };
        let mut differences = Vec::new();
        for other in observations.values() {
            differences.extend(filled.difference(other, self.target).map(|channel| (channel, false)));
        }
        let from_empty = empty.and_then(|empty| filled.difference(&empty, self.target));
        differences.extend(from_empty.map(|channel| (channel, true)));
        // An accepted event must not hide a difference at another value.
        let is_accepted =
            |channel| matches!(channel, Channel::Event(Some(event)) if self.target.reason(event).is_some());
        Ok(differences.into_iter().min_by_key(|(channel, _)| is_accepted(*channel)))
    }

    /// Whether the write before two runs already tells them apart, by more than its gas. That is a finding about the write alone.
    fn write_differs(&self, runner: &Runner<'_>, one: &Run, other: &Run) -> Result<bool, Stop> {
        let (Some(one), Some(other)) = (&one.earlier, &other.earlier) else { return Ok(false) };
        let seen = Observation::of(runner, self.target, one)?;
        let channel = seen.difference(&Observation::of(runner, self.target, other)?, self.target);
        Ok(!matches!(channel, None | Some(Channel::Gas)))
    }

    fn note_leak(&mut self, call: &Call, storage: String, channel: Channel, disclosure: &Disclosure<'_>) {
        let event = match channel {
            Channel::Event(event) => event,
            _ => None,
        };
        let event_name = event.and_then(|event| self.target.events.get(&event));
        let observed = match channel {
            Channel::Success => "whether it succeeds".to_owned(),
            Channel::Result => "its result".to_owned(),
            Channel::Error => "its error".to_owned(),
            Channel::Callback => "its call of the rival's contract".to_owned(),
            Channel::Storage => "what it stores for the rival".to_owned(),
            Channel::Event(_) => event_name.map_or("an event".to_owned(), |name| format!("the event {name}")),
            Channel::Gas => "its gas".to_owned(),
        };
        let is_listed = !self.function.listed_callers.is_empty();
        let hint = match channel {
            Channel::Event(_) => "take the payer and \"transaction sender\" out of the event's entry",
            Channel::Gas if !self.target.has_constant_gas => {
                "let members set \"constant_gas\": true in the instance's setting access"
            }
            _ if self.write.is_some() => {
                "let the contract refuse this read in the block of a write, or admit only readers to one of the two"
            }
            _ if is_listed => "change the contract's code, or make these callers readers",
            _ if self.is_needed_by_holders() => "holders need this function, so change its code",
            _ if disclosure.read.keys.has_holder => {
                "admit only the parameter that names the holder, as in [\"owner\"], or only readers, with []"
            }
            _ => "admit only readers, with [], or open the view if its value is no secret",
        };
        let occasion = match (is_listed, self.write.is_some()) {
            (false, false) => "",
            (false, true) => "after a simulated write, ",
            (true, false) => "for a listed caller, ",
            (true, true) => "after a listed caller's simulated write, ",
        };
        let message = format!("{occasion}{observed} depends on {storage}");
        let finding = Finding::new(Kind::Leak, &self.function.signature, message, hint);
        let reason = accepted::reason(self.target, disclosure).or_else(|| self.target.reason(event?));
        let weight = if matches!(channel, Channel::Gas) { Weight::Gas } else { Weight::Plain };
        self.note(storage, Found { finding: finding.shown_by(call.shown(self.write)), reason, weight });
    }

    /// Whether the function moves tokens, and no narrower rule would still let holders use it.
    fn is_needed_by_holders(&self) -> bool {
        match self.function.name() {
            "transfer" => true,
            "transferFrom" | "safeTransferFrom" => !self.function.rule.admits_everyone,
            _ => false,
        }
    }

    fn note_unreadable(&mut self, call: &Call, callee: Address) {
        let message = format!("it calls {callee}, which you may not read, so the check has answered with zeros");
        let hint = "review what the function passes on from that contract, or become its reader";
        let finding = Finding::new(Kind::Incomplete, &self.function.signature, message.clone(), hint);
        let reason = accepted::unreadable_callees(self.target);
        self.note(message, Found { finding: finding.shown_by(call.shown(self.write)), reason, weight: Weight::Plain });
    }

    /// Notes a call that runs the rival's code, or one that fails at the rules of another contract.
    fn note_inner_calls(&mut self, runner: &Runner<'_>, call: &Call, stage: &Stage) {
        let signature = &self.function.signature;
        if stage.run.trace.calls.iter().any(|inner| inner.callee == RIVAL && inner.is_delegated) {
            let message = "it runs the rival's code with DELEGATECALL, so the rival reads all storage";
            let finding = Finding::new(Kind::Leak, signature, message, "admit only readers, with []");
            self.note(
                message.into(),
                Found { finding: finding.shown_by(call.shown(None)), reason: None, weight: Weight::Plain },
            );
        }
        let Some(refused) = stage.run.trace.refused.as_ref().filter(|_| !stage.run.is_success) else { return };
        // The inner call has met the rules in force, which the proposed ones will replace.
        if self.target.is_proposed && !runner.has_proposal() && refused.callee == self.target.address {
            return;
        }
        let function = self.interface.name(refused.selector().unwrap_or_default());
        let message = format!("it fails, because {} may not call {function} of {}", refused.caller, refused.callee);
        let hint = format!("run synod contract protect {} --reader {}", refused.callee, refused.caller);
        let finding = Finding::new(Kind::Blocked, signature, message.clone(), hint);
        self.note(message, Found { finding: finding.shown_by(call.shown(None)), reason: None, weight: Weight::Plain });
    }

    /// Keeps `found`, unless an earlier finding about its `topic` says as much.
    fn note(&mut self, topic: String, mut found: Found<'t>) {
        found.reason = found.reason.or(self.target.reason(self.function.subject));
        if found.reason.is_some() {
            found.weight = Weight::Accepted;
        }
        // Accepted findings have their own limit, so they cannot crowd out the others.
        let same_kind = self.found.values().filter(|other| other.reason.is_some() == found.reason.is_some());
        if same_kind.count() < FUNCTION_FINDINGS_MAX && self.weight(&topic) < Some(found.weight) {
            self.found.insert(topic, found);
        }
    }

    fn weight(&self, topic: &str) -> Option<Weight> {
        self.found.get(topic).map(|found| found.weight)
    }

    /// Names a field by its view. The index of its slot could be derived from a secret, so the report omits it.
    fn describe(&self, read: &Read, field: &Field) -> String {
        let known = field.views().iter().find(|view| self.interface.knows(**view));
        if let Some(view) = known.or(field.views().first()) {
            let owner = if read.keys.has_holder { " for the holder" } else { "" };
            return format!("what {} returns{owner}", self.interface.name(*view));
        }
        if read.slot.contract != self.target.address {
            return format!("the holder's storage in {}", read.slot.contract);
        }
        let storage = if read.keys.has_holder {
            "private storage of the holder"
        } else {
            "private storage that the calls of others change"
        };
        storage.to_owned()
    }
}
