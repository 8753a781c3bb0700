//! The logs of a simulated call, with transfers of ether among them (ERC-7528).

use alloy_primitives::{Address, B256, Log, U256, address, b256};
use revm::Inspector;
use revm::interpreter::{CallInputs, CallOutcome, CallScheme, CreateInputs, CreateOutcome};

/// The token that stands for ether.
const ETHER: Address = address!("0xEeeeeEeeeEeEeeEeEeEeeEEEeeeeEeeeeeeeEEeE");

/// The topic of `Transfer(address,address,uint256)`.
const TRANSFER: B256 = b256!("0xddf252ad1be2c89b69c2b068fc378daa952ba7f163c4a11628f55a4df523b3ef");

/// Collects the logs and transfers of the calls that succeed.
#[derive(Default)]
pub(super) struct Transfers {
    pub(super) logs: Vec<Log>,
    /// The number of logs before each open call.
    open: Vec<usize>,
}

impl Transfers {
    fn insert(&mut self, place: usize, from: Address, to: Address, value: U256) {
        if !value.is_zero() {
            let topics = vec![TRANSFER, from.into_word(), to.into_word()];
            self.logs.insert(place, Log::new_unchecked(ETHER, topics, B256::from(value).into()));
        }
    }

    /// Ends a call. Returns the place of its first log if it has succeeded.
    fn end(&mut self, is_success: bool) -> Option<usize> {
        let first = self.open.pop()?;
        if !is_success {
            self.logs.truncate(first);
        }
        is_success.then_some(first)
    }
}

impl<C> Inspector<C> for Transfers {
    fn log(&mut self, _: &mut C, log: Log) {
        self.logs.push(log);
    }

    fn call(&mut self, _: &mut C, call: &mut CallInputs) -> Option<CallOutcome> {
        self.open.push(self.logs.len());
        if call.scheme == CallScheme::Call {
            self.insert(self.logs.len(), call.caller, call.target_address, call.call_value());
        }
        None
    }

    fn call_end(&mut self, _: &mut C, _: &CallInputs, outcome: &mut CallOutcome) {
        self.end(outcome.result.is_ok());
    }

    fn create(&mut self, _: &mut C, _: &mut CreateInputs) -> Option<CreateOutcome> {
        self.open.push(self.logs.len());
        None
    }

    fn create_end(&mut self, _: &mut C, create: &CreateInputs, outcome: &mut CreateOutcome) {
        if let (Some(first), Some(contract)) = (self.end(outcome.result.is_ok()), outcome.address) {
            self.insert(first, create.caller(), contract, create.value());
        }
    }

    fn selfdestruct(&mut self, contract: Address, target: Address, value: U256) {
        self.insert(self.logs.len(), contract, target, value);
    }
}
