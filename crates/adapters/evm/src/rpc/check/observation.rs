//! What the rival observes of its own call.

use alloy_primitives::{Bytes, Log, U256};

use super::accounts::RIVAL;
use super::recorder::{InnerCall, Slot};
use super::runner::{Run, Runner, Stop};
use super::target::Target;
use crate::access_rules::table::{Rule, Subject, Words};

/// The work of finding the rule for one log, as gas.
const LOG_GAS: u64 = 4_000;

#[derive(PartialEq, Eq)]
pub(super) struct Observation {
    is_success: bool,
    output: Bytes,
    logs: Vec<Log>,
    callbacks: Vec<InnerCall>,
    /// What the call has stored under the rival's address.
    stored: Vec<(Slot, U256)>,
    gas: (u64, i64),
}

/// The part in which two observations differ. If several do, this is the most telling one.
#[derive(Clone, Copy)]
pub(super) enum Channel {
    Success,
    Result,
    Error,
    Callback,
    Storage,
    /// With the event, if the checked contract has emitted it.
    Event(Option<Subject>),
    Gas,
}

impl Observation {
    pub(super) fn of(runner: &Runner<'_>, target: &Target, run: &Run) -> Result<Self, Stop> {
        let mut logs = Vec::new();
        for log in &run.logs {
            if is_visible(runner, target, log)? {
                logs.push(log.clone());
            }
        }
        let callbacks = run.trace.calls.iter().filter(|call| call.callee == RIVAL).cloned().collect();
        let stored = run.trace.writes.iter().filter(|(_, write)| run.is_success && write.keys.has_rival);
        let stored = stored.map(|(slot, write)| (*slot, write.value)).collect();
        Ok(Self { is_success: run.is_success, output: run.output.clone(), logs, callbacks, stored, gas: run.trace.gas })
    }

    /// `None` if the rival cannot tell the two apart.
    pub(super) fn difference(&self, other: &Self, target: &Target) -> Option<Channel> {
        if self == other {
            return None;
        }
        if self.is_success != other.is_success {
            return Some(Channel::Success);
        }
        if self.output != other.output {
            return Some(if self.is_success { Channel::Result } else { Channel::Error });
        }
        if self.callbacks != other.callbacks {
            return Some(Channel::Callback);
        }
        if self.stored != other.stored {
            return Some(Channel::Storage);
        }
        let subject = |log: &Log| Subject::of_log(log.topics()).filter(|_| log.address == target.address);
        let only_here = self.logs.iter().filter(|log| !other.logs.contains(log));
        let only_there = other.logs.iter().filter(|log| !self.logs.contains(log));
        // An accepted event must not hide another one.
        let is_accepted = |event: &Option<Subject>| event.is_some_and(|event| target.reason(event).is_some());
        if let Some(event) = only_here.chain(only_there).map(subject).min_by_key(is_accepted) {
            return Some(Channel::Event(event));
        }
        Some(Channel::Gas)
    }
}

/// Whether the rival reads `log` in the receipt of its own transaction. `canReadEvent` does not bind a sender.
fn is_visible(runner: &Runner<'_>, target: &Target, log: &Log) -> Result<bool, Stop> {
    runner.spend(LOG_GAS)?;
    let subject = Subject::of_log(log.topics());
    let store = &runner.reader.store;
    let rule: Rule = if log.address == target.address {
        subject.and_then(|subject| target.table.rules.get(&subject)).cloned().unwrap_or_default()
    } else {
        let Some(table) = store.table_of(log.address)? else { return Ok(true) };
        store.records().rule(table, subject)?
    };
    let words = Words { topics: log.topics(), data: &log.data.data };
    let names_rival = rule.parties.iter().any(|place| words.account(*place) == Some(RIVAL));
    Ok(rule.admits_everyone || rule.admits_sender || names_rival)
}
