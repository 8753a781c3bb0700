//! Prices that do not depend on the state.
//!
//! With Ethereum's prices, a payment to an empty balance costs 17,100 gas more than another, and a slot that a transaction has
//! touched costs 2,000 less (EIP-2200, EIP-2929). Callers see their gas, so they would learn which accounts hold a token. These prices are
//! those of Istanbul, but each SSTORE costs the same, and has no refund. Gas is free, and quotas bound the state.
//!
//! Solidity's `transfer` gives its recipient a stipend of 2,300 gas. On Ethereum, that suffices for a proxy whose slots are warm, and which
//! logs the payment. So from revision 4 on, a read costs Ethereum's warm price and a *surcharge*, which never takes from the last 2,300 gas
//! of a frame. That depends on no state, and a frame that starts with more gas never has less after a read, so estimates stay right.

use std::sync::OnceLock;

use revm::Database;
use revm::bytecode::opcode::{
    BALANCE, CALL, CALLCODE, DELEGATECALL, EXTCODECOPY, EXTCODEHASH, EXTCODESIZE, SLOAD, STATICCALL,
};
use revm::context_interface::cfg::{GasId, GasParams};
use revm::interpreter::instructions::{contract, host};
use revm::interpreter::interpreter::EthInterpreter;
use revm::interpreter::{Instruction, InstructionResult};
use revm::primitives::hardfork::SpecId;

use super::balances;
use super::marks::{MarkedContext, Step};

/// The prices of the instructions that read a slot or an account, with their surcharge.
pub(crate) const INSTRUCTION_PRICES: [(u8, u16); 9] = [
    (SLOAD, SLOT_PRICE),
    (BALANCE, ACCOUNT_PRICE),
    (EXTCODESIZE, ACCOUNT_PRICE),
    (EXTCODECOPY, ACCOUNT_PRICE),
    (EXTCODEHASH, ACCOUNT_PRICE),
    (CALL, ACCOUNT_PRICE),
    (CALLCODE, ACCOUNT_PRICE),
    (DELEGATECALL, ACCOUNT_PRICE),
    (STATICCALL, ACCOUNT_PRICE),
];

const SLOT_PRICE: u16 = 800;
const ACCOUNT_PRICE: u16 = 700;
const SSTORE_PRICE: u64 = 5_000;

/// Ethereum's price for a slot or an account that a transaction has already read (EIP-2929).
pub(crate) const WARM_PRICE: u16 = 100;

/// The gas that `transfer` and `send` give to their recipient (yellow paper, appendix G).
const STIPEND: u64 = 2_300;

/// The same instructions from revision 4 on. The interpreter charges [`WARM_PRICE`], and each takes its surcharge itself.
pub(crate) fn surcharged_instructions<'m, D: Database>() -> [(u8, Instruction<EthInterpreter, MarkedContext<'m, D>>); 9]
{
    [
        (SLOAD, Instruction::new(sload)),
        (BALANCE, Instruction::new(|step| balances::balance(surcharge(step, ACCOUNT_PRICE)?))),
        (EXTCODESIZE, Instruction::new(|step| host::extcodesize(surcharge(step, ACCOUNT_PRICE)?))),
        (EXTCODECOPY, Instruction::new(|step| host::extcodecopy(surcharge(step, ACCOUNT_PRICE)?))),
        (EXTCODEHASH, Instruction::new(|step| host::extcodehash(surcharge(step, ACCOUNT_PRICE)?))),
        (CALL, Instruction::new(call::<CALL, _>)),
        (CALLCODE, Instruction::new(call::<CALLCODE, _>)),
        (DELEGATECALL, Instruction::new(call::<DELEGATECALL, _>)),
        (STATICCALL, Instruction::new(call::<STATICCALL, _>)),
    ]
}

/// SLOAD with its surcharge.
pub(crate) fn sload<D: Database>(step: Step<'_, '_, D>) -> Result<(), InstructionResult> {
    host::sload(surcharge(step, SLOT_PRICE)?)
}

/// One of the four instructions that call, with its surcharge.
pub(crate) fn call<const OPCODE: u8, D: Database>(step: Step<'_, '_, D>) -> Result<(), InstructionResult> {
    contract::call::<OPCODE, _, _>(surcharge(step, ACCOUNT_PRICE)?)
}

/// Takes the rest of `price`, but spares the stipend. What it waives still counts as work, and each run has a limit for that.
fn surcharge<'a, 'm, D: Database>(step: Step<'a, 'm, D>, price: u16) -> Result<Step<'a, 'm, D>, InstructionResult> {
    let surcharge = u64::from(price - WARM_PRICE);
    let above_stipend = step.interpreter.gas.remaining().saturating_sub(STIPEND);
    let waived = step.host.chain.waive(surcharge.saturating_sub(above_stipend));
    if !step.interpreter.gas.record_regular_cost(surcharge - waived) {
        return Err(InstructionResult::OutOfGas);
    }
    Ok(step)
}

/// The other prices of `fork`. `None` for a fork that no live instance has: its blocks are imported, and keep their prices.
pub(crate) fn parameters(fork: SpecId) -> Option<GasParams> {
    static LIVE_FORKS: [(SpecId, OnceLock<GasParams>); 3] =
        [(SpecId::CANCUN, OnceLock::new()), (SpecId::PRAGUE, OnceLock::new()), (SpecId::OSAKA, OnceLock::new())];
    let (_, parameters) = LIVE_FORKS.iter().find(|(live, _)| *live == fork)?;
    Some(parameters.get_or_init(|| without_surcharges(fork)).clone())
}

fn without_surcharges(fork: SpecId) -> GasParams {
    let free = [
        GasId::cold_account_additional_cost(),
        GasId::cold_storage_additional_cost(),
        GasId::cold_storage_cost(),
        // SELFDESTRUCT adds this price only for a cold beneficiary.
        GasId::warm_storage_read_cost(),
        GasId::sstore_set_without_load_cost(),
        GasId::sstore_reset_without_cold_load_cost(),
        GasId::sstore_set_refund(),
        GasId::sstore_reset_refund(),
        GasId::sstore_clearing_slot_refund(),
    ];
    let mut parameters = GasParams::new_spec(fork);
    parameters.override_gas(free.map(|id| (id, 0)).into_iter().chain([(GasId::sstore_static(), SSTORE_PRICE)]));
    parameters
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A new fork without an entry would silently get Ethereum's prices.
    #[test]
    fn every_live_fork_has_constant_prices() {
        let forks = (SpecId::CANCUN as u8..).map_while(SpecId::try_from_u8);
        let live: Vec<_> =
            forks.filter(|fork| crate::formats::fork::by_name(&fork.to_string().to_lowercase()).is_some()).collect();
        assert!(live.contains(&SpecId::OSAKA));
        assert!(live.into_iter().all(|fork| parameters(fork).is_some()));
    }
}
