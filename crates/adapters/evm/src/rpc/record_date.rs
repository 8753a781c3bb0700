//! Calls on an old state of a confidential instance: today's rights decide, and the old state answers.
//!
//! The gate uses the latest tables. But a contract may also check its callers itself, and its old storage still admits readers that it
//! has since revoked. So the call is static, and each of its frames must also succeed on the latest state, with the same caller, callee and input.

use std::collections::BTreeSet;

use alloy_primitives::{Address, Bytes, TxKind, U256};
use revm::Inspector;
use revm::context::{ContextTr, JournalTr as _};
use revm::interpreter::{CallInputs, CallOutcome, CallValue};

use super::call_object::CallObject;
use super::error::RpcError;
use super::multicall::KeepSender;
use super::overrides::Overrides;
use super::params::BlockId;
use super::reader::Reader;
use super::simulate::{self, Simulation, StateAge, call_gas_max};
use crate::frames;

/// The most different frames of a call on an old state. Each runs again on the latest state.
const OLD_FRAMES_MAX: usize = 1_000;

/// The most input of those frames together, in bytes.
const OLD_INPUT_BYTES_MAX: usize = 1 << 20;

/// `eth_call` on the state after the block `id`.
pub(super) fn call(reader: &Reader<'_>, object: CallObject, id: BlockId) -> Result<Bytes, RpcError> {
    let simulation = |id, age| {
        Simulation::with_age(reader, object.clone(), (id, age), Overrides::default(), call_gas_max(reader.instance))
    };
    let old = simulation(id, StateAge::Any)?;
    if old.tx.kind.is_create() || !old.tx.value.is_zero() || !old.tx.authorization_list.is_empty() {
        return Err(refused());
    }
    let mut keep_sender = KeepSender::of(&old)?;
    let mut recorder = Recorder::default();
    let result = old.view(Some(&mut (&mut keep_sender, &mut recorder)))?;
    // Whether a limit is reached may depend on hidden data, so this is the same error.
    if recorder.is_full() {
        return Err(refused());
    }

    let mut latest = simulation(BlockId::Latest, StateAge::Recent)?;
    for frame in recorder.frames {
        latest.tx.kind = TxKind::Call(frame.callee);
        latest.tx.data = frame.input;
        let mut keep_sender = KeepSender { is_enabled: keep_sender.is_enabled && frame.is_outermost };
        let mut repeater = Repeater { caller: frame.caller, has_entered: false };
        let repeated = latest.view(Some(&mut (&mut keep_sender, &mut repeater)))?;
        if !repeated.is_success() || !repeater.has_entered {
            return Err(refused());
        }
    }
    simulate::output(result)
}

fn refused() -> RpcError {
    RpcError::unauthorized(
        "on a confidential network, a call on an old state must only read, and each of its steps must also succeed \
         on the latest state; try it with the block \"latest\"",
    )
}

/// A frame that has entered a contract.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Frame {
    is_outermost: bool,
    caller: Address,
    callee: Address,
    input: Bytes,
}

/// Makes a run static, and collects its frames.
#[derive(Default)]
struct Recorder {
    frames: BTreeSet<Frame>,
    input_bytes: usize,
}

impl Recorder {
    fn is_full(&self) -> bool {
        self.frames.len() > OLD_FRAMES_MAX || self.input_bytes > OLD_INPUT_BYTES_MAX
    }
}

impl<C: ContextTr> Inspector<C> for Recorder {
    fn call(&mut self, context: &mut C, inputs: &mut CallInputs) -> Option<CallOutcome> {
        inputs.is_static = true;
        if frames::is_entry(inputs) && !self.is_full() {
            self.input_bytes += inputs.input.len();
            self.frames.insert(Frame {
                is_outermost: context.journal().depth() == 0,
                caller: inputs.caller,
                callee: inputs.target_address,
                input: inputs.input.bytes(context),
            });
        }
        None
    }
}

/// Makes a run static, and gives its outermost frame another caller. `tx.origin` stays the same.
struct Repeater {
    caller: Address,
    /// Whether the callee has code. A call to an account without code succeeds, but no contract has agreed to it.
    has_entered: bool,
}

impl<C: ContextTr> Inspector<C> for Repeater {
    fn call(&mut self, context: &mut C, inputs: &mut CallInputs) -> Option<CallOutcome> {
        if context.journal().depth() == 0 {
            inputs.is_static = true;
            inputs.caller = self.caller;
            // A transfer, even of nothing, needs an account that the journal has loaded.
            inputs.value = CallValue::Apparent(U256::ZERO);
            self.has_entered = frames::is_entry(inputs);
        }
        None
    }
}
