//! Blind calls: those with overrides, and the previews of ERC-4337's EntryPoint.
//!
//! Both let the caller run code in the name of others, so neither a table nor a check of `msg.sender` could keep data from it. Such a call
//! therefore runs on the public part of the state: code, the balances of contracts, [public slots](super::slots), the storage of EntryPoints,
//! and what the call itself has overridden or created. The first read of any other slot ends it with an error. So its result is a function of
//! public data.
//!
//! A bundler previews an unsigned operation to estimate its gas. The account must not run: it would show whether it can afford a payment.
//! So a *stand-in* answers the calls of an EntryPoint to accounts and paymasters. It accepts the operation, and uses a fixed, ample amount of gas. The bundler finds out
//! whether the signature is valid when it simulates the real bundle, and the user reads the operation's success from its receipt.
//!
//! Source: ERC-4337, "Smart Contract Account Interface", "Extension: paymasters" and "Simulation".

use std::collections::BTreeSet;
use std::sync::LazyLock;

use alloy_primitives::{Address, B256, Bytes, Selector, U256, keccak256};
use revm::Inspector;
use revm::context::result::ExecutionResult;
use revm::context::{ContextTr, JournalTr as _};
use revm::interpreter::{CallInputs, CallOutcome, CallScheme, Gas, InstructionResult, InterpreterResult};

use super::error::RpcError;
use super::scratch::Scratch;
use super::simulation::Simulation;
use crate::access_rules::entry_point::{ACCOUNT_VALIDATIONS, PAYMASTER_VALIDATIONS, handles_operations};
use crate::error::StateError;
use crate::formats::abi;

/// The gas of the stand-in for a validation: enough for a passkey that the account verifies itself.
const VALIDATION_GAS: u64 = 500_000;

/// The gas of the stand-in for any other call: enough for some thirty transfers. Alto's default admits seven such operations to a bundle.
const EXECUTION_GAS: u64 = 2_000_000;

static ACCOUNT_SELECTORS: LazyLock<[Selector; 2]> = LazyLock::new(|| ACCOUNT_VALIDATIONS.map(abi::selector));
static PAYMASTER_SELECTORS: LazyLock<[Selector; 2]> = LazyLock::new(|| PAYMASTER_VALIDATIONS.map(abi::selector));

/// Runs the call of a blind simulation.
pub(super) fn view(simulation: &Simulation<'_>) -> Result<ExecutionResult, RpcError> {
    assert!(simulation.scratch.is_blind, "the gate of this run checks no table");
    let mut stand_in =
        StandIn { scratch: &simulation.scratch, replaced: BTreeSet::new(), has_met_bundle: false, error: None };
    let result = simulation.view(Some(&mut stand_in))?;
    stand_in.error.map_or(Ok(result), |error| Err(error.into()))
}

/// Answers the calls that an EntryPoint makes to accounts and paymasters.
struct StandIn<'s> {
    scratch: &'s Scratch<'s>,
    /// The accounts and paymasters whose validation it has answered.
    replaced: BTreeSet<Address>,
    /// Whether the call has asked for `handleOps`. Its result would vouch for signatures, so the stand-in must not answer.
    has_met_bundle: bool,
    /// An inspector cannot return an error.
    error: Option<StateError>,
}

/// What an EntryPoint asks.
#[derive(Clone, Copy)]
enum Request {
    /// The validation by an account, whose deposit lacks this amount.
    Account {
        missing_funds: U256,
    },
    Paymaster,
    /// The operation itself, or the paymaster's step after it.
    Execution,
}

impl StandIn<'_> {
    /// `None` if the callee runs itself, as the factory of an account does.
    fn request(&mut self, inputs: &CallInputs, input: &[u8]) -> Result<Option<Request>, StateError> {
        self.has_met_bundle |= handles_operations(input);
        if self.has_met_bundle {
            return Ok(None);
        }
        let is_among = |selectors: &[Selector]| selectors.iter().any(|selector| input.starts_with(selector.as_slice()));
        let request = if is_among(&*ACCOUNT_SELECTORS) {
            let missing_funds = abi::word(&input[size_of::<Selector>()..], 2).unwrap_or_default();
            Request::Account { missing_funds: missing_funds.into() }
        } else if is_among(&*PAYMASTER_SELECTORS) {
            Request::Paymaster
        } else if self.replaced.contains(&inputs.target_address) {
            Request::Execution
        } else {
            return Ok(None);
        };
        // An operation whose account does not exist must fail in the preview too.
        let enters_contract = inputs.scheme == CallScheme::Call && !inputs.known_bytecode.1.is_empty();
        if !enters_contract || !self.scratch.is_public_entry_point(inputs.caller)? {
            return Ok(None);
        }
        self.replaced.insert(inputs.target_address);
        Ok(Some(request))
    }
}

impl<C: ContextTr> Inspector<C> for StandIn<'_> {
    fn call(&mut self, context: &mut C, inputs: &mut CallInputs) -> Option<CallOutcome> {
        let request = self.request(inputs, &inputs.input.as_bytes(context));
        match request {
            Ok(request) => {
                Some(CallOutcome::new(answer(context, inputs, request?), inputs.return_memory_offset.clone()))
            }
            Err(error) => {
                self.error = Some(error);
                None
            }
        }
    }
}

fn answer(context: &mut impl ContextTr, inputs: &CallInputs, request: Request) -> InterpreterResult {
    let price = if matches!(request, Request::Execution) { EXECUTION_GAS } else { VALIDATION_GAS };
    let mut gas = Gas::new(inputs.gas_limit);
    if !gas.record_regular_cost(price) {
        gas.spend_all();
        return InterpreterResult::new(InstructionResult::OutOfGas, Bytes::new(), gas);
    }
    let output = match request {
        Request::Account { missing_funds } => {
            add_deposit(context, inputs, missing_funds);
            // The signature is valid at all times.
            B256::ZERO.into()
        }
        // The offset of the context, the same verdict, and the length of the empty context.
        Request::Paymaster => [U256::from(64).into(), B256::ZERO, B256::ZERO].concat().into(),
        Request::Execution => Bytes::new(),
    };
    InterpreterResult::new(InstructionResult::Return, output, gas)
}

/// Pays for the account, whose own balance is hidden. Bundlers estimate with a price of one wei, even where gas is free.
///
/// Each published EntryPoint has the mapping of deposits in its slot 0. With another layout, the preview fails for lack of funds.
fn add_deposit(context: &mut impl ContextTr, inputs: &CallInputs, amount: U256) {
    let (entry_point, account) = (inputs.caller, inputs.target_address);
    let slot = keccak256([account.into_word(), B256::ZERO].concat()).into();
    let journal = context.journal_mut();
    // If the slot cannot be read, the EntryPoint's own access to it ends the run.
    if let Ok(deposit) = journal.sload(entry_point, slot) {
        let _ = journal.sstore(entry_point, slot, deposit.data.saturating_add(amount));
    }
}
