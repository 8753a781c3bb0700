//! Calls on an old state of a confidential instance: today's rights decide, and the old state answers.
//!
//! The gate uses the latest tables. But a contract may also check its callers itself, and its old storage still admits readers that it
//! has since revoked. So the call is static, and each of its frames must first succeed on the latest state, with the same caller, callee and input.
//! A frame that fails there never runs on the old state, so neither the error nor the gas of the call depends on what it would have read.

use alloy_primitives::{Address, Bytes, TxKind, U256};
use revm::Inspector;
use revm::context::{ContextTr, JournalTr as _};
use revm::interpreter::{CallInput, CallInputs, CallOutcome, CallValue, Gas, InstructionResult, InterpreterResult};

use super::call_object::CallObject;
use super::error::RpcError;
use super::multicall::KeepSender;
use super::overrides::Overrides;
use super::params::BlockId;
use super::reader::Reader;
use super::simulation::{Simulation, StateAge, call_gas_max, output};
use crate::execution::frames;

/// `eth_call` on the state after the block `id`.
pub(super) fn call(reader: &Reader<'_>, object: CallObject, id: BlockId) -> Result<Bytes, RpcError> {
    let gas_max = call_gas_max(reader.instance);
    let old = Simulation::with_age(reader, object.clone(), id, StateAge::Any, Overrides::default(), gas_max)?;
    if old.tx.kind.is_create() || !old.tx.value.is_zero() || !old.tx.authorization_list.is_empty() {
        return Err(refused());
    }
    let mut latest = Simulation::new(reader, object, BlockId::Latest, Overrides::default(), gas_max)?;
    // The input of an inner frame is hidden, and the intrinsic gas of a transaction would count its zero bytes. So `Repeater` passes it.
    latest.tx.data = Bytes::new();
    let mut keep_sender = KeepSender::of(&old)?;
    let mut checker = Checker { latest, is_batch: keep_sender.is_enabled, refusal: None };
    let result = old.view(Some(&mut (&mut keep_sender, &mut checker)));
    match checker.refusal {
        Some(refusal) => Err(refusal),
        None => {
            old.check_balances()?;
            output(result?)
        }
    }
}

fn refused() -> RpcError {
    RpcError::unauthorized(
        "on a confidential network, a call on an old state must only read, and each of its steps must also succeed \
         on the latest state; try it with the block \"latest\"",
    )
}

/// Makes the run on the old state static, and tries each of its frames on the latest state before it runs.
///
/// Each try uses gas of the batch, which bounds their number.
struct Checker<'a> {
    latest: Simulation<'a>,
    /// Whether the outermost frame is a batch of Multicall3 that keeps its sender.
    is_batch: bool,
    /// Once it is set, no further frame runs.
    refusal: Option<RpcError>,
}

impl Checker<'_> {
    fn try_on_latest(&mut self, context: &mut impl ContextTr, inputs: &CallInputs) -> Result<(), RpcError> {
        self.latest.tx.kind = TxKind::Call(inputs.target_address);
        let input = inputs.input.bytes(context);
        // Clients can measure the gas of a batch, so only whole KiB count.
        self.latest.reader.spend_gas(input.len() as u64 / 1_024 * 1_024);
        let mut keep_sender = KeepSender { is_enabled: self.is_batch && context.journal().depth() == 0 };
        let mut repeater = Repeater { caller: inputs.caller, input, has_entered: false };
        let result = self.latest.view(Some(&mut (&mut keep_sender, &mut repeater)))?;
        if result.is_success() && repeater.has_entered { Ok(()) } else { Err(refused()) }
    }
}

impl<C: ContextTr> Inspector<C> for Checker<'_> {
    fn call(&mut self, context: &mut C, inputs: &mut CallInputs) -> Option<CallOutcome> {
        inputs.is_static = true;
        if self.refusal.is_none() && frames::is_entry(inputs) {
            self.refusal = self.try_on_latest(context, inputs).err();
        }
        self.refusal.as_ref().map(|_| {
            let reverted = InterpreterResult::new(InstructionResult::Revert, Bytes::new(), Gas::new(inputs.gas_limit));
            CallOutcome::new(reverted, inputs.return_memory_offset.clone())
        })
    }
}

/// Makes a run static, and gives its outermost frame another caller and input. `tx.origin` stays the same.
struct Repeater {
    caller: Address,
    input: Bytes,
    /// Whether the callee has code. A call to an account without code succeeds, but no contract has agreed to it.
    has_entered: bool,
}

impl<C: ContextTr> Inspector<C> for Repeater {
    fn call(&mut self, context: &mut C, inputs: &mut CallInputs) -> Option<CallOutcome> {
        if context.journal().depth() == 0 {
            inputs.is_static = true;
            inputs.caller = self.caller;
            inputs.input = CallInput::Bytes(self.input.clone());
            // A transfer, even of nothing, needs an account that the journal has loaded.
            inputs.value = CallValue::Apparent(U256::ZERO);
            self.has_entered = frames::is_entry(inputs);
        }
        None
    }
}
