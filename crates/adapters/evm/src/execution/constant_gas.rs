//! Prices that do not depend on the state.
//!
//! With Ethereum's prices, a payment to an empty balance costs 17,100 gas more than another, and a slot that a transaction has
//! touched costs 2,000 less (EIP-2200, EIP-2929). Callers see their gas, so they would learn which accounts hold a token. These prices are
//! those of Istanbul, but each SSTORE costs the same, and has no refund. Gas is free, and quotas bound the state.

use std::sync::OnceLock;

use revm::bytecode::opcode::{
    BALANCE, CALL, CALLCODE, DELEGATECALL, EXTCODECOPY, EXTCODEHASH, EXTCODESIZE, SLOAD, STATICCALL,
};
use revm::context_interface::cfg::{GasId, GasParams};
use revm::primitives::hardfork::SpecId;

/// The prices of the instructions that read a slot or an account.
pub(crate) const INSTRUCTION_PRICES: [(u8, u16); 9] = [
    (SLOAD, 800),
    (BALANCE, 700),
    (EXTCODESIZE, 700),
    (EXTCODECOPY, 700),
    (EXTCODEHASH, 700),
    (CALL, 700),
    (CALLCODE, 700),
    (DELEGATECALL, 700),
    (STATICCALL, 700),
];

const SSTORE_PRICE: u64 = 5_000;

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
