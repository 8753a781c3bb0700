//! Watches one call of a check, and keeps it away from the contracts that the asker may not read.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{Address, B256, Bytes, Log, Selector, U256};
use revm::Inspector;
use revm::bytecode::opcode::{KECCAK256, SLOAD, SSTORE};
use revm::context::ContextTr;
use revm::interpreter::interpreter_types::{Jumps as _, LoopControl as _};
use revm::interpreter::{CallInputs, CallOutcome, Gas, InstructionResult, Interpreter, InterpreterResult};

use super::accounts::{Keys, RIVAL, real_accounts_in};
use super::permission::Permission;
use crate::access_rules::table::Subject;
use crate::error::StateError;
use crate::execution::registry;

/// The most storage slots that a check notes for one call. A transfer of an ERC-3643 token reads about twenty.
const READS_MAX: usize = 96;

/// The most inner calls that a check notes for one call. A transfer of an ERC-3643 token makes about ten.
const INNER_CALLS_MAX: usize = 64;

/// The most bytes that a check looks at in the input of an inner call, or of a hash. Gas does not pay for reading more.
const INPUT_BYTES_MAX: usize = 512;

/// The most slots by which the field of a struct follows the hash that locates it, for a check to connect the two.
const STRUCT_SLOTS_MAX: u64 = 256;

/// What a contract that the asker may not read seems to return: zero, false or an empty list, whichever the caller expects.
const ZEROS: [u8; 256] = [0; 256];

/// A word of storage.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Slot {
    pub(super) contract: Address,
    pub(super) index: U256,
}

/// The first read of a slot, if no write has preceded it.
#[derive(Clone, Copy)]
pub(super) struct Read {
    pub(super) slot: Slot,
    pub(super) value: U256,
    pub(super) keys: Keys,
    /// In another contract, the function with which the call has left the checked one.
    pub(super) via: Option<Selector>,
}

/// The last write to a slot.
pub(super) struct Write {
    pub(super) value: U256,
    pub(super) keys: Keys,
    pub(super) is_repeated: bool,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) struct InnerCall {
    pub(super) caller: Address,
    /// The account whose code runs.
    pub(super) callee: Address,
    /// Whether that code runs on the storage of another account.
    pub(super) is_delegated: bool,
    pub(super) value: U256,
    pub(super) input: Vec<u8>,
}

/// All that a call has done, including frames that have reverted.
#[derive(Default)]
pub(super) struct Trace {
    pub(super) reads: Vec<Read>,
    pub(super) writes: BTreeMap<Slot, Write>,
    pub(super) calls: Vec<InnerCall>,
    /// The events of the checked contract.
    pub(super) events: BTreeSet<Subject>,
    /// The first inner call that access rules have refused.
    pub(super) refused: Option<InnerCall>,
    /// The last hash that has located no slot. A function may have compared it with an argument.
    pub(super) last_hash: Option<B256>,
    /// The gas that the outermost frame has left, and its refund.
    pub(super) gas: (u64, i64),
    pub(super) step_count: u64,
    /// Whether it has read more slots than [`Self::reads`] has room for.
    pub(super) has_further_reads: bool,
    /// Whether the call of another contract has got [`ZEROS`] because the input names a real account.
    pub(super) is_confined: bool,
    /// The first contract whose call has got [`ZEROS`] because the asker may not read it.
    pub(super) unreadable: Option<Address>,
}

/// What the asker's own calls of parameterless views have returned. `None` if such a call has failed.
pub(super) type Answers = BTreeMap<(Address, Selector), Option<Bytes>>;

pub(super) struct Recorder<'r, 'a> {
    contract: Address,
    permission: &'r Permission<'a>,
    answers: &'r Answers,
    real_accounts: Vec<Address>,
    /// The slots that have an invented value.
    is_invented: &'r dyn Fn(Slot) -> bool,
    /// The first slot of a real account that the call was about to use. The frame has stopped there.
    pub(super) real_slot: Option<Slot>,
    pub(super) trace: Trace,
    /// The first view of a contract that must not run, and that is missing in the answers.
    pub(super) question: Option<(Address, Selector)>,
    pub(super) error: Option<StateError>,
    /// For each open call frame, the account whose storage it uses, and its [`Read::via`].
    frames: Vec<(Address, Option<Selector>)>,
    hashes: BTreeMap<U256, Keys>,
    pending: Option<Pending>,
}

/// An instruction whose result is needed.
enum Pending {
    Load(Slot),
    Hash { offset: usize, size: usize },
}

impl<'r, 'a> Recorder<'r, 'a> {
    pub(super) fn new(
        contract: Address,
        input: &[u8],
        permission: &'r Permission<'a>,
        answers: &'r Answers,
        is_invented: &'r dyn Fn(Slot) -> bool,
    ) -> Self {
        Self {
            contract,
            permission,
            answers,
            real_accounts: real_accounts_in(input),
            is_invented,
            real_slot: None,
            trace: Trace::default(),
            question: None,
            error: None,
            frames: Vec::new(),
            hashes: BTreeMap::new(),
            pending: None,
        }
    }

    /// The output of a call that must not run. `None` if it may run.
    fn substitute(&mut self, inputs: &CallInputs, input: &[u8]) -> Option<Bytes> {
        if inputs.bytecode_address == RIVAL {
            // The hooks of tokens expect their own selector.
            return Some(B256::right_padding_from(&input[..input.len().min(4)]).into());
        }
        // The registry has no storage, and answers only about the sender, which is invented.
        if inputs.known_bytecode.1.is_empty() || registry::is_called(inputs) {
            return None;
        }
        let is_readable = self.permission.may_read(inputs.target_address).unwrap_or_else(|error| {
            self.error = Some(error);
            false
        });
        // The entries of a real account are invented, which may grant a right or lift a guard. The asker's code could use that to reach
        // the data of an account that the input does not name. So such a call stays within the checked contract.
        let may_leave = self.real_accounts.is_empty();
        if is_readable && (may_leave || inputs.target_address == self.contract) {
            return None;
        }
        // A proxy asks its beacon for its code with such a view.
        if inputs.is_static && input.len() == 4 {
            let question = (inputs.target_address, Selector::from_slice(input));
            match self.answers.get(&question) {
                Some(Some(answer)) => return Some(answer.clone()),
                Some(None) => {}
                None => self.question = self.question.or(Some(question)),
            }
        }
        if is_readable {
            self.trace.is_confined = true;
        } else {
            self.trace.unreadable.get_or_insert(inputs.target_address);
        }
        Some(Bytes::from_static(&ZEROS))
    }

    /// The accounts from which a slot, or a word in the input of a hash, is derived.
    fn keys_of(&self, word: U256) -> Keys {
        let nearest = self.hashes.range(word.saturating_sub(U256::from(STRUCT_SLOTS_MAX))..=word).next_back();
        nearest.map_or_else(|| Keys::found_in(&word.to_be_bytes::<32>(), &self.real_accounts), |(_, keys)| *keys)
    }

    /// The slot with this index in the running frame. A constructor has no frame here, and its storage is new.
    fn slot(&mut self, interpreter: &Interpreter) -> Option<Slot> {
        let index = interpreter.stack.peek(0).ok()?;
        let distance = |hash: B256| index.wrapping_sub(hash.into());
        self.trace.last_hash.take_if(|hash| distance(*hash) <= U256::from(STRUCT_SLOTS_MAX));
        let (contract, _) = *self.frames.last()?;
        (contract == interpreter.input.target_address).then_some(Slot { contract, index })
    }

    /// Whether `slot` has the data of an account that the asker has chosen.
    ///
    /// A contract's own checks of `msg.sender` may hide that data from its readers, and the check plants what gets a call past such checks.
    fn is_real(&self, slot: Slot) -> bool {
        self.keys_of(slot.index).has_real_account && !(self.is_invented)(slot)
    }

    fn note_read(&mut self, slot: Slot, value: U256) {
        let Trace { reads, writes, .. } = &self.trace;
        if writes.contains_key(&slot) || reads.iter().any(|read| read.slot == slot) {
            return;
        }
        if reads.len() == READS_MAX {
            self.trace.has_further_reads = true;
            return;
        }
        let via = self.frames.last().and_then(|(_, via)| *via);
        self.trace.reads.push(Read { slot, value, keys: self.keys_of(slot.index), via });
    }

    fn note_hash(&mut self, input: &[u8], hash: U256) {
        let words = input.as_chunks::<32>().0.iter().map(|word| self.keys_of(U256::from_be_bytes(*word)));
        let keys = words.fold(Keys::found_in(input, &self.real_accounts), Keys::with);
        if keys != Keys::default() {
            self.hashes.insert(hash, keys);
        }
        self.trace.last_hash = Some(hash.into());
    }
}

impl<C: ContextTr> Inspector<C> for Recorder<'_, '_> {
    fn step(&mut self, interpreter: &mut Interpreter, _: &mut C) {
        self.trace.step_count += 1;
        let opcode = interpreter.bytecode.opcode();
        if matches!(opcode, SLOAD | SSTORE)
            && let Some(slot) = self.slot(interpreter)
            && self.is_real(slot)
        {
            self.real_slot.get_or_insert(slot);
            interpreter.halt(InstructionResult::Revert);
            return;
        }
        match opcode {
            SLOAD => self.pending = self.slot(interpreter).map(Pending::Load),
            SSTORE => {
                if let (Some(slot), Ok(value)) = (self.slot(interpreter), interpreter.stack.peek(1)) {
                    let is_repeated = self.trace.writes.contains_key(&slot);
                    self.trace.writes.insert(slot, Write { value, keys: self.keys_of(slot.index), is_repeated });
                }
            }
            KECCAK256 => {
                if let (Ok(offset), Ok(size)) = (interpreter.stack.peek(0), interpreter.stack.peek(1)) {
                    self.pending = Some(Pending::Hash { offset: offset.saturating_to(), size: size.saturating_to() });
                }
            }
            _ => {}
        }
    }

    fn step_end(&mut self, interpreter: &mut Interpreter, _: &mut C) {
        let Some(pending) = self.pending.take() else { return };
        // An instruction that has failed leaves its operand on the stack. Taken for a hash, that would let a contract forge the keys of any slot.
        if interpreter.bytecode.is_end() {
            return;
        }
        let Ok(result) = interpreter.stack.peek(0) else { return };
        match pending {
            Pending::Load(slot) => self.note_read(slot, result),
            // An empty input may name memory that does not exist.
            Pending::Hash { offset, size } if offset.saturating_add(size) > interpreter.memory.len() => {}
            Pending::Hash { offset, size } => {
                self.note_hash(&interpreter.memory.slice_len(offset, size.min(INPUT_BYTES_MAX)), result);
            }
        }
    }

    fn log(&mut self, _: &mut C, log: Log) {
        if log.address == self.contract {
            self.trace.events.extend(Subject::of_log(log.topics()));
        }
    }

    fn call(&mut self, context: &mut C, inputs: &mut CallInputs) -> Option<CallOutcome> {
        let call = InnerCall::of(context, inputs);
        let Some((_, outer_via)) = self.frames.last().copied() else {
            self.frames.push((inputs.target_address, None));
            return None;
        };
        let via = outer_via.or(call.selector()).filter(|_| inputs.target_address != self.contract);
        self.frames.push((inputs.target_address, via));
        let output = self.substitute(inputs, &call.input);
        if self.trace.calls.len() < INNER_CALLS_MAX {
            self.trace.calls.push(call);
        }
        let result = InterpreterResult::new(InstructionResult::Return, output?, Gas::new(inputs.gas_limit));
        Some(CallOutcome::new(result, inputs.return_memory_offset.clone()))
    }

    fn call_end(&mut self, context: &mut C, inputs: &CallInputs, outcome: &mut CallOutcome) {
        self.frames.pop();
        let InterpreterResult { result, output, gas } = &outcome.result;
        if self.frames.is_empty() {
            self.trace.gas = (gas.remaining(), gas.refunded());
        }
        // Only the gate reverts with a reason and without using gas.
        let is_refusal =
            *result == InstructionResult::Revert && !output.is_empty() && gas.remaining() == inputs.gas_limit;
        if is_refusal && self.trace.refused.is_none() {
            self.trace.refused = Some(InnerCall::of(context, inputs));
        }
    }
}

impl InnerCall {
    fn of(context: &impl ContextTr, inputs: &CallInputs) -> Self {
        let input = inputs.input.as_bytes(context);
        Self {
            caller: inputs.caller,
            callee: inputs.bytecode_address,
            is_delegated: inputs.bytecode_address != inputs.target_address,
            value: inputs.transfer_value().unwrap_or_default(),
            input: input[..input.len().min(INPUT_BYTES_MAX)].to_vec(),
        }
    }

    pub(super) fn selector(&self) -> Option<Selector> {
        self.input.first_chunk().copied().map(Selector::new)
    }
}
