//! What the submitter of a transaction may do under access rules, before any contract runs.

use alloy_primitives::Address;
use revm::context::TxEnv;
use synod_types::ActorId;

use crate::access_rules::gate::{Gate, Initiator};
use crate::execution::frames::NOT_A_DEPLOYER;
use crate::formats::refusal::TxRefused;

/// The sender of the [nodes' own transactions](crate::live::system). It has no key.
pub(crate) const NODES_SENDER: Address = alloy_primitives::address!("0x0000000000000000000000000000000000005051");

/// Why a regulator's write is refused.
pub(crate) const READ_ONLY: &str = "access rules: this organisation is a regulator, and may only read";

/// For whom a transaction of `sender` runs. The nodes' own transactions have no rights of the actor that has caused them.
pub(crate) fn initiator(sender: Address, submitter: ActorId) -> Initiator {
    if sender == NODES_SENDER { Initiator::Nodes } else { Initiator::Organisation(submitter) }
}

/// Refuses the transactions of regulators, and creations by organisations that are not deployers.
pub(crate) fn check_submitter(gate: Option<&Gate<'_>>, transaction: &TxEnv) -> Result<(), TxRefused> {
    let Some(gate) = gate else { return Ok(()) };
    if gate.is_read_only() {
        return Err(TxRefused::Invalid(READ_ONLY.into()));
    }
    if transaction.kind.is_create() && !gate.may_create() {
        return Err(TxRefused::Invalid(NOT_A_DEPLOYER.into()));
    }
    Ok(())
}
