//! Finds out which logs come from code that contains `canReadEvent`, while a transaction runs.
//!
//! Such a log always needs the consent of a rule. Otherwise, it would become public while a proxy is paused, or when the
//! proxy gets other code.

use std::sync::LazyLock;

use alloy_primitives::{Address, Selector, address};
use memchr::memmem::Finder;
use revm::Database;
use revm::interpreter::InstructionResult;
use revm::interpreter::instructions::host;
use revm::state::Bytecode;

use super::marks::{Marks, Step};
use crate::formats::abi::selector;

/// The functions of `contracts/ISynodAccess.sol`.
pub(crate) static CAN_READ_EVENT: LazyLock<Selector> =
    LazyLock::new(|| selector("canReadEvent(address,bytes32,bytes32[],bytes32)"));
pub(crate) static CAN_READ_TX: LazyLock<Selector> =
    LazyLock::new(|| selector("canReadTx(address,bytes4,address,bytes32)"));

/// The sender of calls to rules. It has no key, so contracts can refuse to answer users.
pub(crate) const RULE_CALLER: Address = address!("0x000000000000000000000000000000000000c0c0");

/// Whether `code` contains the selector of `canReadEvent`. A false match only hides events.
pub(crate) fn contains_rule(code: &Bytecode) -> bool {
    static FINDER: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(CAN_READ_EVENT.as_slice()));
    FINDER.find(code.original_byte_slice()).is_some()
}

/// The instruction LOG with `TOPICS` topics, which also notes its emitter.
pub(crate) fn log<const TOPICS: usize, D: Database>(context: Step<'_, '_, D>) -> Result<(), InstructionResult> {
    let (contract, code) = (context.interpreter.input.target_address, &mut context.interpreter.bytecode);
    let Marks { meter, searched, guarded, .. } = &mut context.host.chain;
    let has_rule = searched.entry(code.get_or_calculate_hash()).or_insert_with(|| {
        meter.spend(code.len() as u64 / SEARCHED_BYTES_PER_GAS);
        contains_rule(code)
    });
    guarded.extend(has_rule.then_some(contract));
    host::log::<TOPICS, _>(context)
}

/// The search takes about a nanosecond for this many bytes.
const SEARCHED_BYTES_PER_GAS: u64 = 8;
