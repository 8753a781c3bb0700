//! Refuses the views of contracts that [take every transaction](crate::access_rules::start).
//!
//! A *view* is a call that returns data, has changed nothing, and has used what only the called contract knows: its storage, or an answer
//! that another contract has given to it by name. Only the end of a call shows that. So the call runs, and its RETURN becomes a refusal.
//! A static call is no different, because a rival could make an ordinary one instead.
//!
//! A write counts even if it stores the same value again. Otherwise, the refusal would confirm a guess of that value. But a change that has
//! failed or reverted does not count, or a rival's token could attempt one while a view asks it. So revm's journal says what has changed.

use std::collections::BTreeMap;

use alloy_primitives::{Address, U256};
use revm::bytecode::opcode::{RETURN, SLOAD, SSTORE, TSTORE};
use revm::context::JournalTr as _;
use revm::context_interface::journaled_state::JournalCheckpoint;
use revm::interpreter::instructions::{control, host};
use revm::interpreter::interpreter::EthInterpreter;
use revm::interpreter::interpreter_types::LoopControl as _;
use revm::interpreter::{Instruction, InstructionResult, InterpreterAction};
use revm::{Database, JournalEntry};

use super::constant_gas;
use super::marks::{MarkedContext, Step};
use crate::access_rules::gate::Refusal;
use crate::formats::abi;
use crate::formats::proxy_slots::PROXY_SLOTS;

/// A refused view uses a multiple of this gas, so that its gas does not show which way it took. To use none would make its work free.
const REFUSAL_GAS_STEP: u64 = 200_000;

/// The calls of one run that must not turn out to be views.
#[derive(Debug)]
pub(crate) struct Views {
    /// By ascending depth. The deepest ones may have ended.
    watched: Vec<Watched>,
    /// For each contract with a watched call, how often it has used hidden data since.
    use_counts: BTreeMap<Address, u64>,
}

/// A call that its table does not admit.
#[derive(Clone, Copy, Debug)]
pub(super) struct Call {
    pub(super) depth: usize,
    pub(super) caller: Address,
    pub(super) contract: Address,
    pub(super) refusal: Refusal,
    /// The end of the journal and of the logs before the call.
    pub(super) start: JournalCheckpoint,
}

/// Such a call, with the count at its start.
#[derive(Debug)]
struct Watched {
    call: Call,
    use_count: u64,
}

impl Views {
    pub(super) const NONE: Self = Self { watched: Vec::new(), use_counts: BTreeMap::new() };

    /// Notes that all frames from `depth` on have ended.
    pub(super) fn end_frames_from(&mut self, depth: usize) {
        while self.watched.pop_if(|watched| watched.call.depth >= depth).is_some() {}
    }

    /// Watches a call that is about to run.
    pub(super) fn watch(&mut self, call: Call) {
        let use_count = *self.use_counts.entry(call.contract).or_default();
        self.watched.push(Watched { call, use_count });
    }

    /// Whether any call is watched.
    pub(crate) const fn is_watching(&self) -> bool {
        !self.watched.is_empty()
    }

    /// Notes that `contract` reads its storage, or that its callee looks at who is calling.
    pub(super) fn note_use(&mut self, contract: Address) {
        if let Some(count) = self.use_counts.get_mut(&contract) {
            *count += 1;
        }
    }

    /// The call at `depth`, which is returning data, if it is watched and is a view.
    fn returning_view(&mut self, depth: usize, journal: &[JournalEntry], log_count: usize) -> Option<Call> {
        self.end_frames_from(depth + 1);
        let Watched { call, use_count } = self.watched.pop_if(|watched| watched.call.depth == depth)?;
        let has_used_hidden_data = self.use_counts[&call.contract] > use_count;
        let has_changed = || log_count > call.start.log_i || journal[call.start.journal_i..].iter().any(is_change);
        (has_used_hidden_data && !has_changed()).then_some(call)
    }
}

/// Whether `entry` stands for a [write](write()), a payment or a creation.
const fn is_change(entry: &JournalEntry) -> bool {
    matches!(
        entry,
        JournalEntry::TransientStorageChange { .. }
            | JournalEntry::BalanceTransfer { .. }
            | JournalEntry::AccountCreated { .. }
    )
}

/// The instructions that recognise views. They keep the prices of those that they replace.
pub(super) fn instructions<'m, D: Database>(
    has_constant_gas: bool,
) -> [(u8, Instruction<EthInterpreter, MarkedContext<'m, D>>); 4] {
    let read = if has_constant_gas { sload::<true, _> } else { sload::<false, _> };
    [
        (SLOAD, Instruction::new(read)),
        (SSTORE, Instruction::new(write::<false, _>)),
        (TSTORE, Instruction::new(write::<true, _>)),
        (RETURN, Instruction::new(return_unless_view)),
    ]
}

fn sload<const HAS_CONSTANT_GAS: bool, D: Database>(step: Step<'_, '_, D>) -> Result<(), InstructionResult> {
    let views = &mut step.host.chain.views;
    if !views.watched.is_empty() && !PROXY_SLOTS.contains(&step.interpreter.stack.peek(0)?) {
        views.note_use(step.interpreter.input.target_address);
    }
    if HAS_CONSTANT_GAS { constant_gas::sload(step) } else { host::sload(step) }
}

/// SSTORE and TSTORE. revm journals no write of the same value, so each write adds an entry whose undoing changes nothing.
fn write<const IS_TRANSIENT: bool, D: Database>(step: Step<'_, '_, D>) -> Result<(), InstructionResult> {
    if !step.host.chain.views.watched.is_empty() {
        let address = step.interpreter.input.target_address;
        let key = U256::ZERO;
        let journal = &mut step.host.journaled_state.inner;
        let had_value = journal.tload(address, key);
        journal.journal.push(JournalEntry::TransientStorageChange { address, key, had_value });
    }
    // A failure ends the frame, and so removes the entry.
    if IS_TRANSIENT { host::tstore(step) } else { host::sstore(step) }
}

fn return_unless_view<D: Database>(step: Step<'_, '_, D>) -> Result<(), InstructionResult> {
    let Step { interpreter, host } = step;
    let has_output = !interpreter.stack.peek(1)?.is_zero();
    let depth = host.journaled_state.depth();
    let log_count = host.journaled_state.logs().len();
    let journal = &host.journaled_state.inner.journal;
    let view = if has_output { host.chain.views.returning_view(depth, journal, log_count) } else { None };
    let Some(Call { caller, contract, refusal, .. }) = view else { return control::ret(Step { interpreter, host }) };

    // Another sender might have been admitted.
    host.chain.has_seen_sender |= caller == host.tx.caller;
    let mut gas = interpreter.gas;
    gas.set_spent(gas.total_gas_spent().next_multiple_of(REFUSAL_GAS_STEP).min(gas.limit()));
    let reason = abi::revert_data(&refusal.reason(caller, contract));
    interpreter.bytecode.set_action(InterpreterAction::new_return(InstructionResult::Revert, reason, gas));
    Err(InstructionResult::Revert)
}
