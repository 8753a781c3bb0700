//! Views in an old block of a confidential instance: today's rights decide, and the old state answers.
//!
//! The gate uses the latest tables. But a contract may also check its callers itself, and its old storage still admits readers that it
//! has since revoked. So the call is static, and each of its frames is first tried on the latest state, with the same caller, callee and input.
//!
//! A frame that fails there is in *doubt*. Either its reader has lost a right, or its data has ended, as with a burnt token. A contract
//! that [does not identify its reader](FrameReads) has no reader to revoke. So the frame runs on the old state, and is refused as soon as either
//! run has identified the reader. Until then, it does what it would have done for every caller. Neither the error nor the gas depends on the rest.
//!
//! A refused frame reverts, as it does if a table refuses it. So it fails alone in a batch.

use alloy_primitives::{Address, B256, Bytes, TxKind, U256};
use revm::Inspector;
use revm::context::result::ExecutionResult;
use revm::context::{ContextTr, JournalTr as _};
use revm::interpreter::{
    CallInput, CallInputs, CallOutcome, CallScheme, CallValue, Gas, InstructionResult, Interpreter, InterpreterResult,
};

use super::call_object::CallObject;
use super::error::RpcError;
use super::frame_reads::FrameReads;
use super::multicall::KeepSender;
use super::overrides::Overrides;
use super::params::BlockId;
use super::simulation::{Simulation, call_gas_max};
use crate::execution::frames;
use crate::execution::marks::Marks;
use crate::formats::abi;

/// Why a frame is refused, if the contract's own error cannot be shown.
const FAILS_TODAY: &str =
    "the call fails on the latest state, so its caller may have lost the right to it; try it with the block \"latest\"";

/// Runs `old`, which is the call `object` in an earlier block. `None` if it is no view. `is_batch` enables [`KeepSender`].
pub(super) fn view(
    old: &Simulation<'_>,
    object: CallObject,
    is_batch: bool,
) -> Result<Option<ExecutionResult>, RpcError> {
    if old.tx.kind.is_create() || !old.tx.value.is_zero() || !old.tx.authorization_list.is_empty() {
        return Ok(None);
    }
    let gas_max = call_gas_max(old.reader.instance);
    let mut latest = Simulation::new(old.reader, object, BlockId::Latest, Overrides::default(), gas_max)?;
    // The input of an inner frame is hidden, and the intrinsic gas of a transaction would count its zero bytes. So `Repeater` passes it.
    latest.tx.data = Bytes::new();
    // With little gas, a client could end the try before the contract looks at its caller.
    latest.tx.gas_limit = gas_max;
    let mut checker = Checker { latest, is_batch, running: Vec::new(), stop: None };
    let result = old.view(Some(&mut (&mut KeepSender { is_enabled: is_batch }, &mut checker)));
    match checker.stop {
        Some(Stop::NoView) => Ok(None),
        Some(Stop::Failed(error)) => Err(error),
        None => result.map(Some),
    }
}

/// Makes the run on the old state static, and tries each of its frames on the latest state before it runs.
///
/// Each try uses gas of the batch, which bounds their number.
struct Checker<'a> {
    latest: Simulation<'a>,
    /// Whether the outermost frame is a batch of Multicall3 that keeps its sender.
    is_batch: bool,
    /// The running frames that have [entered](frames::is_entry) a contract.
    running: Vec<Frame>,
    /// Once it is set, no further instruction runs.
    stop: Option<Stop>,
}

/// Why the whole call has no result.
enum Stop {
    NoView,
    Failed(RpcError),
}

/// A frame on the old state.
struct Frame {
    depth: usize,
    reads: FrameReads,
    doubt: Option<Doubt>,
}

/// How a frame has failed on the latest state.
struct Doubt {
    reads: FrameReads,
    revert_data: Option<Bytes>,
    /// Whether that failure alone refuses the frame.
    is_refusal: bool,
}

impl Frame {
    /// It stays true, because a refused frame runs no further instruction.
    fn is_refused(&self) -> bool {
        self.doubt.as_ref().is_some_and(|doubt| doubt.is_refusal || self.reads.may_use_lost_right(&doubt.reads))
    }
}

impl Checker<'_> {
    fn must_revert(&self) -> bool {
        self.stop.is_some() || self.running.last().is_some_and(Frame::is_refused)
    }

    /// `None` if the frame succeeds on the latest state.
    fn try_on_latest(&mut self, context: &impl ContextTr, inputs: &CallInputs) -> Result<Option<Doubt>, Stop> {
        // Multicall3 has nothing to hide, and each call of the batch has its own try.
        if self.is_batch && context.journal().depth() == 0 {
            return Ok(None);
        }
        self.latest.tx.kind = TxKind::Call(inputs.target_address);
        let input = inputs.input.bytes(context);
        // Clients can measure the gas of a batch, so only whole KiB count.
        self.latest.reader.spend_gas(input.len() as u64 / 1_024 * 1_024);
        let mut repeater = Repeater {
            caller: inputs.caller,
            input,
            reads: FrameReads::new(context, inputs),
            code_hash: None,
            hides_views: false,
            has_tried_to_write: false,
        };
        let revert_data = match self.latest.view(Some(&mut repeater)).map_err(Stop::Failed)? {
            ExecutionResult::Success { .. } if repeater.code_hash.is_some() => return Ok(None),
            _ if repeater.has_tried_to_write => return Err(Stop::NoView),
            ExecutionResult::Revert { output, .. } => Some(output),
            ExecutionResult::Success { .. } | ExecutionResult::Halt { .. } => None,
        };
        let Repeater { reads, code_hash, hides_views, .. } = repeater;
        // An outer contract may have passed the reader's name in the input.
        let may_be_named = reads.has_read_state && self.running.iter().any(|outer| outer.reads.has_identified());
        let has_other_code = code_hash != Some(inputs.known_bytecode.0);
        let is_refusal = reads.has_identified() || may_be_named || hides_views || has_other_code;
        Ok(Some(Doubt { reads, revert_data, is_refusal }))
    }

    /// Gives a refused frame its revert data.
    fn refuse(&mut self, frame: Frame, scheme: CallScheme, outcome: &mut CallOutcome) {
        // The client could have made this very call on the latest state. The error of any other frame may have data that is not for it.
        let is_own_call = frame.depth <= usize::from(self.is_batch);
        if !is_own_call && scheme != CallScheme::StaticCall {
            // Otherwise, the client would learn whether a hidden payment would succeed today.
            self.stop.get_or_insert(Stop::NoView);
        }
        let revert_data = frame.doubt.and_then(|doubt| doubt.revert_data).filter(|_| is_own_call);
        outcome.result.output = revert_data.unwrap_or_else(|| abi::revert_data(FAILS_TODAY));
    }
}

impl<C: ContextTr> Inspector<C> for Checker<'_> {
    fn step(&mut self, interpreter: &mut Interpreter, _: &mut C) {
        if let Some(frame) = self.running.last_mut() {
            frame.reads.note_step(interpreter);
        }
        if self.must_revert() {
            interpreter.halt(InstructionResult::Revert);
        }
    }

    fn call(&mut self, context: &mut C, inputs: &mut CallInputs) -> Option<CallOutcome> {
        inputs.is_static = true;
        if let Some(frame) = self.running.last_mut() {
            frame.reads.note_call(context, inputs);
        }
        if !self.must_revert() && frames::is_entry(inputs) {
            match self.try_on_latest(context, inputs) {
                Ok(doubt) => {
                    let depth = context.journal().depth();
                    self.running.push(Frame { depth, reads: FrameReads::new(context, inputs), doubt });
                }
                Err(stop) => self.stop = Some(stop),
            }
        }
        self.must_revert().then(|| {
            let reverted = InterpreterResult::new(InstructionResult::Revert, Bytes::new(), Gas::new(inputs.gas_limit));
            CallOutcome::new(reverted, inputs.return_memory_offset.clone())
        })
    }

    fn call_end(&mut self, context: &mut C, inputs: &CallInputs, outcome: &mut CallOutcome) {
        if has_tried_to_write(outcome) {
            self.stop.get_or_insert(Stop::NoView);
        }
        let Some(frame) = self.running.pop_if(|frame| frame.depth == context.journal().depth()) else { return };
        if let Some(outer) = self.running.last_mut() {
            outer.reads.add_inner(&frame.reads);
        }
        if frame.is_refused() {
            assert!(outcome.result.is_revert(), "a frame reverts at its next step once it is refused");
            self.refuse(frame, inputs.scheme, outcome);
        }
    }
}

/// Makes a run static, and gives its outermost frame another caller and input. `tx.origin` stays the same.
struct Repeater {
    caller: Address,
    input: Bytes,
    reads: FrameReads,
    /// `None` if the callee has no code. A call to it succeeds, but no contract has agreed to it.
    code_hash: Option<B256>,
    /// Whether the callee takes only [transactions](crate::execution::views) from this caller. Even its errors must show nothing of old states.
    hides_views: bool,
    has_tried_to_write: bool,
}

impl<'m, C: ContextTr<Chain = Marks<'m>>> Inspector<C> for Repeater {
    fn initialize_interp(&mut self, _: &mut Interpreter, context: &mut C) {
        if context.journal().depth() == 1 {
            self.hides_views = context.chain().views.is_watching();
        }
    }

    fn step(&mut self, interpreter: &mut Interpreter, _: &mut C) {
        self.reads.note_step(interpreter);
    }

    fn call(&mut self, context: &mut C, inputs: &mut CallInputs) -> Option<CallOutcome> {
        if context.journal().depth() > 0 {
            self.reads.note_call(context, inputs);
            return None;
        }
        inputs.is_static = true;
        inputs.caller = self.caller;
        inputs.input = CallInput::Bytes(self.input.clone());
        // A transfer, even of nothing, needs an account that the journal has loaded.
        inputs.value = CallValue::Apparent(U256::ZERO);
        self.code_hash = frames::is_entry(inputs).then_some(inputs.known_bytecode.0);
        None
    }

    fn call_end(&mut self, _: &mut C, _: &CallInputs, outcome: &mut CallOutcome) {
        self.has_tried_to_write |= has_tried_to_write(outcome);
    }
}

const fn has_tried_to_write(outcome: &CallOutcome) -> bool {
    matches!(
        outcome.result.result,
        InstructionResult::StateChangeDuringStaticCall | InstructionResult::CallNotAllowedInsideStatic
    )
}
