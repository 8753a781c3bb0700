//! Ethereum's precompiled contracts, with their real cost.
//!
//! Their gas prices reflect old machines and libraries: some take twenty times longer than ordinary code for the same
//! gas. The prices cannot change, because blocks must have their original results. The [`crate::meter`] counts the real work
//! instead, and a transaction may spend at most the current mainnet limit on precompiles.

use std::cell::RefCell;
use std::collections::BTreeMap;

use alloy_primitives::Address;
use revm::context::JournalTr;
use revm::context::{BlockEnv, Cfg, CfgEnv, ContextTr};
use revm::handler::{EthPrecompiles, PrecompileProvider, precompile_output_to_interpreter_result};
use revm::interpreter::{CallInputs, InterpreterResult};
use revm::precompile::{PrecompileOutput, PrecompileStatus, modexp, u64_to_address};
use revm::primitives::AddressSet;
use revm::primitives::hardfork::SpecId;
use revm::state::EvmState;

use super::console_calls::ConsoleCalls;
use super::frames;
use super::marks::Marks;

/// The precompiled contracts of one fork, for one run.
#[derive(Clone, Debug)]
pub(crate) struct Precompiles {
    of_fork: EthPrecompiles,
    /// Changed addresses: each maps to the address whose contract it contains, or to none.
    moved: BTreeMap<Address, Option<Address>>,
    /// The gas that the run may still spend on them.
    gas_left: u64,
}

/// The maximum gas that one transaction may spend on precompiles: the limit of mainnet transactions since Osaka
/// (EIP-7825).
const PRECOMPILES_GAS_MAX: u64 = 1 << 24;

/// How much longer than ordinary code the slowest precompiled contracts take for the same gas.
const SLOWNESS: u64 = 20;

/// The maximum gas that one transaction reports in addition to its own.
pub(crate) const EXTRA_GAS_MAX: u64 = PRECOMPILES_GAS_MAX * (SLOWNESS - 1);

/// The cost of a failed call per input byte. It has read its input at most, for which no precompile charges more.
const FAILED_BYTE_GAS: u64 = 300;

/// Modular exponentiation (EIP-198).
const MODEXP: Address = u64_to_address(5);

/// The longest number that it takes, in bytes: far above what [`PRECOMPILES_GAS_MAX`] pays for.
const MODEXP_BYTES_MAX: u64 = 1 << 20;

/// The address that Hardhat's and Foundry's `console.log` call. It has no code.
const CONSOLE: Address = Address::new(*b"\0\0\0\0\0\0\0\0\0console.log");

thread_local! {
    /// The inputs of this thread's calls to [`CONSOLE`]. Only the development chain of a sandbox collects them: a node has `None`.
    pub(crate) static CONSOLE_CALLS: RefCell<Option<ConsoleCalls>> = const { RefCell::new(None) };
}

impl Precompiles {
    /// The precompiles of `fork`.
    pub(crate) fn new(fork: SpecId) -> Self {
        Self::moved(fork, BTreeMap::new())
    }

    /// The precompiles of `fork`, changed by `moved`: each key contains the contract of its value, or none.
    pub(crate) fn moved(fork: SpecId, moved: BTreeMap<Address, Option<Address>>) -> Self {
        Self { of_fork: EthPrecompiles::new(fork), moved, gas_left: PRECOMPILES_GAS_MAX }
    }

    /// Whether the fork has a precompiled contract at `address`.
    pub(crate) fn has(fork: SpecId, address: Address) -> bool {
        EthPrecompiles::new(fork).precompiles.contains(&address)
    }

    /// MODEXP as it was before Osaka, and what it costs since (EIP-7883): the earlier prices are up to 600 times too low.
    /// More of that than `gas_left` is out of gas.
    fn early_modexp(&self, input: &[u8], gas_limit: u64) -> (PrecompileOutput, u64) {
        let is_berlin = self.of_fork.spec.is_enabled_in(SpecId::BERLIN);
        let gas_min = if is_berlin { 200 } else { 0 };
        let mut work = 0;
        let done = modexp::run_inner::<_, false>(input, gas_limit, gas_min, |base, exponent, modulus, head| {
            work = match base.max(modulus) {
                0 => 0,
                // Beyond this the sum could overflow.
                _ if base.max(exponent).max(modulus) > MODEXP_BYTES_MAX => u64::MAX,
                _ => modexp::osaka_gas_calc(base, exponent, modulus, head),
            };
            let price = if is_berlin { modexp::berlin_gas_calc } else { modexp::byzantium_gas_calc };
            if work > self.gas_left { u64::MAX } else { price(base, exponent, modulus, head) }
        });
        (PrecompileOutput::from_eth_result(done, 0), work)
    }

    /// To a privacy group, the [public contracts](crate::execution::public_calls) at its empty addresses are like precompiled ones.
    fn call_public<'m>(
        &mut self,
        context: &mut impl ContextTr<Chain = Marks<'m>, Cfg = CfgEnv, Block = BlockEnv>,
        inputs: &CallInputs,
    ) -> Result<Option<InterpreterResult>, String> {
        let Some(public) = context.chain().public.filter(|_| inputs.known_bytecode.1.is_empty()) else {
            return Ok(None);
        };
        if public.code_size(inputs.bytecode_address).map_err(|error| error.to_string())? == 0 {
            return Ok(None);
        }
        let (result, work) = public.call(self.clone(), inputs, context)?;
        self.gas_left = self.gas_left.saturating_sub(work / (SLOWNESS - 1));
        context.chain().meter.spend(work);
        Ok(Some(result))
    }
}

impl<'m, C> PrecompileProvider<C> for Precompiles
where
    C: ContextTr<Chain = Marks<'m>, Journal: JournalTr<State = EvmState>, Cfg = CfgEnv, Block = BlockEnv>,
{
    type Output = InterpreterResult;

    fn set_spec(&mut self, fork: <C::Cfg as Cfg>::Spec) -> bool {
        PrecompileProvider::<C>::set_spec(&mut self.of_fork, fork)
    }

    fn run(&mut self, context: &mut C, inputs: &CallInputs) -> Result<Option<InterpreterResult>, String> {
        if let Some(result) = frames::intercept(context, inputs).map_err(|error| error.to_string())? {
            return Ok(Some(result));
        }
        let called = inputs.bytecode_address;
        if called == CONSOLE {
            CONSOLE_CALLS.with_borrow_mut(|calls| {
                if let Some(calls) = calls {
                    calls.push(&inputs.input.as_bytes(context));
                }
            });
        }
        let Some(address) = self.moved.get(&called).copied().unwrap_or(Some(called)) else { return Ok(None) };
        let Some(precompile) = self.of_fork.precompiles.get(&address) else { return self.call_public(context, inputs) };
        let (input, gas_limit) = (inputs.input.as_bytes(context), inputs.gas_limit.min(self.gas_left));
        let (output, work) = if address == MODEXP && !self.of_fork.spec.is_enabled_in(SpecId::OSAKA) {
            self.early_modexp(&input, gas_limit)
        } else {
            let output = precompile.execute(&input, gas_limit, 0).map_err(|error| error.to_string())?;
            let gas = output.gas_used;
            (output, gas)
        };
        let work = match output.status {
            PrecompileStatus::Success => work,
            _ => gas_limit.min(FAILED_BYTE_GAS.saturating_mul(input.len() as u64)),
        };
        self.gas_left = self.gas_left.saturating_sub(work);
        context.chain().meter.spend(work.saturating_mul(SLOWNESS - 1));
        Ok(Some(precompile_output_to_interpreter_result(output, inputs.gas_limit)))
    }

    fn warm_addresses(&self) -> &AddressSet {
        self.of_fork.warm_addresses()
    }
}

#[cfg(test)]
mod tests {
    use alloy_primitives::U256;

    use super::*;

    /// The input of MODEXP with numbers of these sizes, all bits set.
    fn input(sizes: [u64; 3]) -> Vec<u8> {
        let mut input = sizes.map(|size| U256::from(size).to_be_bytes::<32>()).concat();
        input.resize(96 + sizes.iter().map(|size| *size as usize).sum::<usize>(), 0xff);
        input
    }

    #[test]
    fn modexp_charges_fork_gas_and_meters_osaka_gas() {
        for (fork, gas) in [(SpecId::BYZANTIUM, 13_056), (SpecId::BERLIN, 1_360)] {
            let (output, work) = Precompiles::new(fork).early_modexp(&input([32, 32, 32]), 1 << 40);
            assert_eq!((output.gas_used, output.bytes.len(), work), (gas, 32, 4_080));
        }
    }

    #[test]
    fn modexp_takes_no_more_work_than_a_transaction_may() {
        // 8,191 multiplications, for 409 gas at first.
        let is_done = |precompiles: &Precompiles, sizes| {
            precompiles.early_modexp(&input(sizes), 30_000_000).0.status == PrecompileStatus::Success
        };
        for fork in [SpecId::BYZANTIUM, SpecId::PRAGUE] {
            let mut precompiles = Precompiles::new(fork);
            assert!(is_done(&precompiles, [1, 1_025, 1]) && is_done(&precompiles, [1_025, 0, 75]));
            for sizes in [[1, 1 << 18, 1], [1 << 18, 1, 1], [1, 1, 1 << 18]] {
                assert!(!is_done(&precompiles, sizes), "{sizes:?}");
            }
            precompiles.gas_left = 200_000;
            assert!(!is_done(&precompiles, [1, 1_024, 1]) && is_done(&precompiles, [32, 32, 32]));
        }
    }
}
