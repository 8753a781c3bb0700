//! Batches of Multicall3 that keep their sender.
//!
//! viem and other libraries send several reads as one `eth_call` to Multicall3. Contracts would see Multicall3 as their caller, and refuse
//! what the sender may read. So in such a call, they see the sender. That gives it nothing that `eth_simulateV1` does not.
//! Transactions and calls from contracts are unchanged.

use alloy_primitives::TxKind;
use revm::Inspector;
use revm::context::{ContextTr, JournalTr as _, Transaction as _};
use revm::interpreter::{CallInputs, CallOutcome, CallScheme};

use super::error::RpcError;
use super::simulation::Simulation;
use crate::state::predeploys::MULTICALL3;

/// Makes the calls of the outermost contract those of the sender, if it is enabled.
pub(super) struct KeepSender {
    pub(super) is_enabled: bool,
}

impl KeepSender {
    /// It is enabled for a call to Multicall3 on an instance that enforces access rules.
    pub(super) fn of(simulation: &Simulation<'_>) -> Result<Self, RpcError> {
        let is_batch = simulation.tx.kind == TxKind::Call(MULTICALL3);
        Ok(Self { is_enabled: is_batch && simulation.gate()?.is_some_and(|gate| gate.options.is_enforced) })
    }
}

impl<C: ContextTr> Inspector<C> for KeepSender {
    fn call(&mut self, context: &mut C, inputs: &mut CallInputs) -> Option<CallOutcome> {
        let is_in_batch = context.journal().depth() == 1 && inputs.scheme == CallScheme::Call;
        // A value comes from the balance of the caller.
        if self.is_enabled && is_in_batch && !inputs.transfers_value() {
            inputs.caller = context.tx().caller();
        }
        None
    }
}
