//! Keeps an [EntryPoint](crate::access_rules::entry_point) from charging an account that has not signed the operation.
//!
//! An EntryPoint asks the account to validate an operation, then asks the paymaster, and only then looks at the account's answer. A paymaster
//! that takes its fee in tokens calls `transferFrom` on the account. So with an unsigned operation and a large fee, a rival would get the
//! token's error, which has the balance. Such an operation fails in any case. Here it fails before the paymaster runs.
//!
//! Source: ERC-4337, "Smart Contract Account Interface" and "Required EntryPoint contract functionality".

use std::sync::LazyLock;

use alloy_primitives::{Address, Selector};
use revm::Database;
use revm::bytecode::opcode::CALL;
use revm::context::{ContextTr, JournalTr};
use revm::interpreter::instructions::contract;
use revm::interpreter::interpreter_types::ReturnData as _;
use revm::interpreter::{CallInputs, CallScheme, InstructionResult};
use revm::state::EvmState;

use super::constant_gas;
use super::marks::{Marks, Step};
use crate::access_rules::entry_point::PAYMASTER_VALIDATIONS;
use crate::formats::abi;

/// Why the paymaster is not called. The EntryPoint passes this on in its error AA33.
pub(crate) const NOT_SIGNED: &str =
    "access rules: a paymaster runs only after the account has accepted the signature itself";

static VALIDATIONS: LazyLock<[Selector; 2]> = LazyLock::new(|| PAYMASTER_VALIDATIONS.map(abi::selector));

/// CALL on an instance that protects EntryPoints. It notes the answer to the caller's previous call.
pub(crate) fn call<const HAS_CONSTANT_GAS: bool, D: Database>(step: Step<'_, '_, D>) -> Result<(), InstructionResult> {
    // The last 20 bytes of the account's answer are zero if it accepts the signature. They are 1 if it does not, or else the address
    // of an aggregator, whose verdict also comes too late.
    let answer = abi::word(step.interpreter.return_data.buffer(), 0);
    step.host.chain.follows_acceptance = answer.is_some_and(|answer| Address::from_word(answer).is_zero());
    if HAS_CONSTANT_GAS { constant_gas::call::<CALL, _>(step) } else { contract::call::<CALL, _, _>(step) }
}

/// Whether an EntryPoint is about to ask a paymaster, although the account has not accepted the signature.
pub(crate) fn is_unsigned_charge<'m>(
    context: &impl ContextTr<Chain = Marks<'m>, Journal: JournalTr<State = EvmState>>,
    inputs: &CallInputs,
    input: &[u8],
) -> bool {
    let Marks { gate: Some(gate), follows_acceptance: false, .. } = context.chain() else { return false };
    if !gate.options.protects_entry_points || !gate.is_enforcing() || inputs.scheme != CallScheme::Call {
        return false;
    }
    if !VALIDATIONS.iter().any(|selector| input.starts_with(selector.as_slice())) {
        return false;
    }
    let Some(caller) = context.journal().evm_state().get(&inputs.caller) else { return false };
    let Some(code) = &caller.info.code else { return false };
    gate.is_entry_point(caller.info.code_hash, code.original_byte_slice())
}
