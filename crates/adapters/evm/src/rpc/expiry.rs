//! Keeps a call in a recent state from using a right that has expired since the time of its block.
//!
//! On a quiet chain, the latest block may be hours old. Wallets name it even to preview a transaction, so the call may write, and its frames
//! cannot be tried one by one. Instead, the whole call first runs at the current time. In the block's own time, a frame may then read the
//! clock only if it and all frames around it have succeeded in that first run, with the same caller, callee and input.
//! A contract may store what it has concluded from the time. So once the clock has been read, only such frames may begin.

use std::collections::BTreeMap;

use alloy_primitives::{B256, Keccak256, U256};
use revm::Inspector;
use revm::bytecode::opcode::TIMESTAMP;
use revm::context::ContextTr;
use revm::interpreter::interpreter_types::Jumps as _;
use revm::interpreter::{CallInputs, CallOutcome, InstructionResult, Interpreter};

use super::error::RpcError;
use super::multicall::KeepSender;
use super::reader::Reader;
use super::simulation::Simulation;

/// The work of hashing a KiB of input, as gas.
const DIGEST_KIB_GAS: u64 = 3_000;

/// Whether the call certainly uses no expired right. `is_batch` enables [`KeepSender`].
pub(super) fn is_ruled_out(simulation: &mut Simulation<'_>, is_batch: bool) -> Result<bool, RpcError> {
    let reader = simulation.reader;
    let mut keep_sender = KeepSender { is_enabled: is_batch };
    let block_time = std::mem::replace(&mut simulation.block.timestamp, U256::from(reader.now.seconds()));
    let mut recorder = Recorder { reader, running: Vec::new(), successes: BTreeMap::new() };
    simulation.view(Some(&mut (&mut keep_sender, &mut recorder)))?;
    simulation.block.timestamp = block_time;
    if !simulation.has_read_clock.get() {
        return Ok(true);
    }
    let successes = recorder.successes;
    let mut guard = Guard { reader, successes, running: Vec::new(), has_read_clock: false, has_stopped: false };
    simulation.view(Some(&mut (&mut keep_sender, &mut guard)))?;
    Ok(!guard.has_stopped)
}

/// Notes which frames succeed at the current time.
struct Recorder<'a> {
    reader: &'a Reader<'a>,
    /// The digests of the running frames.
    running: Vec<Option<B256>>,
    /// Whether all frames with this digest have succeeded.
    successes: BTreeMap<B256, bool>,
}

impl<C: ContextTr> Inspector<C> for Recorder<'_> {
    fn call(&mut self, context: &mut C, inputs: &mut CallInputs) -> Option<CallOutcome> {
        self.running.push(digest(self.reader, context, inputs));
        None
    }

    fn call_end(&mut self, _: &mut C, _: &CallInputs, outcome: &mut CallOutcome) {
        if let Some(digest) = self.running.pop().flatten() {
            *self.successes.entry(digest).or_insert(true) &= outcome.result.is_ok();
        }
    }
}

/// Stops the run in the block's time before a frame that has not succeeded today can depend on that time.
struct Guard<'a> {
    reader: &'a Reader<'a>,
    successes: BTreeMap<B256, bool>,
    /// For each running frame, whether it may read the clock.
    running: Vec<bool>,
    has_read_clock: bool,
    has_stopped: bool,
}

impl Guard<'_> {
    fn may_read_clock(&self) -> bool {
        self.running.last() != Some(&false)
    }
}

impl<C: ContextTr> Inspector<C> for Guard<'_> {
    fn step(&mut self, interpreter: &mut Interpreter, _: &mut C) {
        if interpreter.bytecode.opcode() == TIMESTAMP {
            self.has_read_clock = true;
            self.has_stopped |= !self.may_read_clock();
        }
        if self.has_stopped {
            interpreter.halt(InstructionResult::Revert);
        }
    }

    fn call(&mut self, context: &mut C, inputs: &mut CallInputs) -> Option<CallOutcome> {
        let today = digest(self.reader, context, inputs).and_then(|digest| self.successes.get(&digest));
        self.running.push(today == Some(&true) && self.may_read_clock());
        self.has_stopped |= self.has_read_clock && !self.may_read_clock();
        None
    }

    fn call_end(&mut self, _: &mut C, _: &CallInputs, _: &mut CallOutcome) {
        self.running.pop();
    }
}

/// Identifies a frame in both runs. `None` once the batch has used up its gas, because a contract can pass a large input for free.
fn digest(reader: &Reader<'_>, context: &impl ContextTr, inputs: &CallInputs) -> Option<B256> {
    // Clients can measure the gas of a batch, so only whole KiB count.
    reader.spend_gas((1 + inputs.input.len() as u64 / 1_024) * DIGEST_KIB_GAS);
    if reader.gas_left.get() == 0 {
        return None;
    }
    let mut hasher = Keccak256::new();
    for address in [inputs.caller, inputs.target_address, inputs.bytecode_address] {
        hasher.update(address);
    }
    hasher.update(&*inputs.input.as_bytes(context));
    Some(hasher.finalize())
}
