//! Learns a contract's functions, and which storage its views return.
//!
//! The contract may still be empty, so the survey plants a pattern in each slot that a view reads, and looks for it in the result.

use std::collections::BTreeSet;

use alloy_primitives::{Address, B256, Bytes, Selector, U256};

use super::accounts::{BYSTANDER, HOLDER, RIVAL, real_accounts_in};
use super::calls::Call;
use super::interface::Interface;
use super::progress::Stage;
use super::recorder::{Read, Slot};
use super::runner::{Plants, Run, Runner, Stop};
use super::secrets::{Field, Secrets};
use super::target::{Function, Target};
use super::{calls, code, progress};
use crate::access_rules::table::Subject;
use crate::formats::abi;

/// The most contracts whose code a check reads for one proxy. Most proxies have one, and a diamond has some.
const IMPLEMENTATIONS_MAX: usize = 16;

/// The most slots of one view in which a check plants its pattern. The getter of a struct reads a few.
const VIEW_SLOTS_MAX: usize = 12;

/// The most words of a view's result in which a check looks for its pattern.
const RESULT_WORDS_MAX: usize = 32;

/// Each of its bytes is different, so a part of it shows where it comes from.
const PATTERN: [u8; 32] = *b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdef";

#[derive(Default)]
pub(super) struct Survey {
    pub(super) secrets: Secrets,
    /// The functions that the code, the ABI or the rules show.
    pub(super) selectors: BTreeSet<Selector>,
    /// Whether the contract may have functions that are not among them.
    pub(super) lacks_functions: bool,
    /// For each function that writes, one call that the rival can simulate.
    pub(super) writes: Vec<Write>,
    /// The contracts to which a proxy delegates its calls.
    pub(super) implementations: BTreeSet<Address>,
    /// The code of the contract, and that of its implementations.
    pub(super) codes: Vec<Bytes>,
    /// The events that the rival's calls have emitted.
    pub(super) events: BTreeSet<Subject>,
}

/// A call that changes the state, in the stage in which it succeeds.
pub(super) struct Write {
    pub(super) call: Call,
    pub(super) stage: Stage,
}

impl Survey {
    /// Surveys the contract. If the gas ends first, the survey keeps what it has learnt.
    pub(super) fn complete(
        &mut self,
        runner: &mut Runner<'_>,
        target: &Target,
        interface: &Interface,
    ) -> Result<(), Stop> {
        self.find_code(runner, target, interface)?;
        self.find_selectors(runner, target, interface)?;
        for selector in self.selectors.clone() {
            self.find_fields(runner, selector, target.is_open(Subject::Function(selector.0)))?;
        }
        // Whatever the rules say about this view, an ordinary holder has a balance.
        let balance_of = calls::with_words(abi::selector("balanceOf(address)"), &[RIVAL.into_word()]);
        self.note_holdings(&runner.guess(RIVAL, &balance_of, &Plants::new())?);
        for function in target.played.iter().filter(|function| !function.rule.parties.is_empty()) {
            for call in calls::of(runner, function)?.unwrap_or_default() {
                self.note_holdings(&runner.call(&call.input, &Plants::new())?);
            }
        }
        target.played.iter().try_for_each(|function| self.find_changes(runner, function))
    }

    fn find_code(&mut self, runner: &mut Runner<'_>, target: &Target, interface: &Interface) -> Result<(), Stop> {
        // A diamond has other code for each selector. The first selector serves rules that list no function.
        let listed = target.functions.iter().map(|function| function.subject.selector());
        let mut selectors = interface.declared.clone();
        selectors.extend(listed.chain([abi::selector("name()")]));
        for selector in selectors {
            let run = runner.guess(HOLDER, &calls::with_words(selector, &[]), &Plants::new())?;
            for call in &run.trace.calls {
                let is_forwarded = call.is_delegated && call.caller == HOLDER && call.selector() == Some(selector);
                if is_forwarded && self.implementations.len() < IMPLEMENTATIONS_MAX {
                    self.implementations.insert(call.callee);
                }
            }
        }
        for account in [&target.address].into_iter().chain(&self.implementations) {
            self.codes.push(runner.code(*account)?);
        }
        Ok(())
    }

    /// Most code compares its input with each selector. Vyper's builds for size keep them in a table, so only the ABI shows them all.
    fn find_selectors(&mut self, runner: &Runner<'_>, target: &Target, interface: &Interface) -> Result<(), Stop> {
        self.selectors = self.codes.iter().flat_map(|code| code::selectors(code)).collect();
        let mut listed = BTreeSet::new();
        let mut listed_in_code = BTreeSet::new();
        for function in target.functions.iter().filter(|function| !function.is_for_admins()) {
            let Subject::Function(selector) = function.subject else { continue };
            listed.insert(Selector::new(selector));
            if self.is_in_code(runner, selector.into())? {
                listed_in_code.insert(Selector::new(selector));
            }
        }
        // Rules may list only functions of a later upgrade. That says nothing against a list which the code does have.
        let expected = if listed_in_code.is_empty() && self.selectors.is_empty() { &listed } else { &listed_in_code };
        self.selectors.extend(&interface.declared);
        // If neither the code nor the ABI shows any function of the rules, they do not show the others either.
        self.lacks_functions = !expected.is_empty() && self.selectors.is_disjoint(expected);
        self.selectors.extend(listed_in_code);
        Ok(())
    }

    fn is_in_code(&self, runner: &Runner<'_>, selector: Selector) -> Result<bool, Stop> {
        if self.selectors.contains(&selector) {
            return Ok(true);
        }
        runner.spend(self.codes.iter().map(|code| code.len() as u64).sum())?;
        Ok(self.codes.iter().any(|code| code::has_constant(code, selector.as_slice())))
    }

    /// Finds the fields that a function returns, if it is a view. Its signature is unknown, so this guesses its arguments.
    fn find_fields(&mut self, runner: &mut Runner<'_>, selector: Selector, is_open: bool) -> Result<(), Stop> {
        let [holder, bystander] = [HOLDER, BYSTANDER].map(|account| account.into_word());
        let one = B256::with_last_byte(1);
        let mut tried: BTreeSet<Slot> = BTreeSet::new();
        for [first, others] in [[holder, holder], [one, one], [holder, one], [one, holder], [holder, bystander]] {
            let input = calls::with_words(selector, &[first, others, others, others]);
            let run = runner.guess(HOLDER, &input, &Plants::new())?;
            if !run.trace.writes.is_empty() {
                return Ok(());
            }
            let mut waiting: Vec<_> = run.trace.reads.iter().rev().map(|read| (*read, Plants::new())).collect();
            while let Some((Read { slot, .. }, mut plants)) = waiting.pop() {
                if slot.contract != runner.contract || tried.len() == VIEW_SLOTS_MAX || !tried.insert(slot) {
                    continue;
                }
                plants.insert(slot, U256::from_be_bytes(PATTERN));
                let planted = runner.guess(HOLDER, &input, &plants)?;
                for mut field in returned_fields(runner, &input, (slot, &plants), &planted)? {
                    let views = if is_open { &mut field.open_views } else { &mut field.closed_views };
                    views.push(selector);
                    self.secrets.add_view(slot, field);
                }
                // A view may read a slot only if another one is set, as `getApproved` does for a token that exists.
                if planted.is_success && !run.is_success {
                    waiting.extend(planted.trace.reads.iter().map(|read| (*read, plants.clone())));
                }
            }
        }
        Ok(())
    }

    /// Notes the rival's slots that a view has read.
    fn note_holdings(&mut self, run: &Run) {
        if run.is_success && run.trace.writes.is_empty() {
            let own = run.trace.reads.iter().filter(|read| read.keys.is_rivals());
            self.secrets.holdings.extend(own.map(|read| read.slot));
        }
    }

    /// Notes what an ordinary call of `function` changes. Other callers make the same calls, so that is their data too.
    fn find_changes(&mut self, runner: &mut Runner<'_>, function: &Function) -> Result<(), Stop> {
        for call in calls::of(runner, function)?.unwrap_or_default().into_iter().filter(|call| call.is_ordinary) {
            let first = progress::begin(runner, &call.input)?;
            let stage = progress::advance(runner, &self.secrets, function, &call.input, &first)?.unwrap_or(first);
            self.events.extend(&stage.run.trace.events);
            if !stage.run.is_success {
                continue;
            }
            self.note_changes(runner.contract, &stage);
            if !stage.run.changes.is_empty() {
                if real_accounts_in(&call.input).is_empty() {
                    self.writes.push(Write { call, stage });
                }
                break;
            }
        }
        Ok(())
    }

    fn note_changes(&mut self, contract: Address, Stage { run, plants, .. }: &Stage) {
        // If a plain transfer needs an entry in a list of admitted accounts, every holder has one.
        let own = run.trace.reads.iter().filter(|read| read.keys.is_rivals() && plants.contains_key(&read.slot));
        self.secrets.holdings.extend(own.map(|read| read.slot));
        for (slot, write) in &run.trace.writes {
            // A lock against reentrancy is set and then cleared.
            if slot.contract == contract && !write.is_repeated {
                self.secrets.changed.insert(*slot);
            }
        }
    }
}

/// The fields of `slot` that a view returns. `planted` is its run with `plants`, which have the pattern in that slot.
fn returned_fields(
    runner: &mut Runner<'_>,
    input: &Bytes,
    (slot, plants): (Slot, &Plants),
    planted: &Run,
) -> Result<Vec<Field>, Stop> {
    if !planted.is_success || !planted.trace.writes.is_empty() {
        return Ok(Vec::new());
    }
    let mut output_with = |value: U256| -> Result<Bytes, Stop> {
        let mut plants = plants.clone();
        plants.insert(slot, value);
        Ok(runner.guess(HOLDER, input, &plants)?.output)
    };
    let words = planted.output.as_chunks::<32>().0.iter().take(RESULT_WORDS_MAX);
    let masks: Vec<_> = words.filter_map(mask_in_pattern).collect();
    let is_true = planted.output[..] == B256::with_last_byte(1)[..];
    // A constant can look like a part of the pattern.
    let shows_nothing = masks.is_empty() && !is_true;
    if shows_nothing || output_with(U256::ZERO)? == planted.output {
        return Ok(Vec::new());
    }
    if !is_true {
        return Ok(masks.into_iter().map(Field::without_view).collect());
    }
    let mut mask = U256::ZERO;
    for byte in 0..32 {
        if output_with(U256::from(2) << (8 * byte))? == planted.output {
            mask |= U256::from(u8::MAX) << (8 * byte);
        }
    }
    let flag = Field { is_flag: true, ..Field::without_view(mask) };
    Ok(if mask.is_zero() { Vec::new() } else { vec![flag] })
}

/// The bytes of the pattern that `word` consists of, apart from its padding.
fn mask_in_pattern(word: &[u8; 32]) -> Option<U256> {
    let first = word.iter().position(|byte| *byte != 0)?;
    let last = word.iter().rposition(|byte| *byte != 0)?;
    let part = &word[first..=last];
    let start = memchr::memmem::find(&PATTERN, part)?;
    let mut mask = [0; 32];
    mask[start..start + part.len()].fill(u8::MAX);
    Some(U256::from_be_bytes(mask))
}
