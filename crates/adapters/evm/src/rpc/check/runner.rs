//! Runs the calls of a check on a copy of the state, within a limit of gas.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{Address, Bytes, Log, Selector, U256};
use revm::context::result::{ExecutionResult, HaltReason, ResultAndState};
use revm::state::{Bytecode, EvmState};

use super::accounts::{RIVAL, real_accounts_in};
use super::permission::Permission;
use super::recorder::{Answers, Recorder, Slot, Trace};
use super::target::Target;
use crate::access_rules::gate::Initiator;
use crate::access_rules::proposed::Proposed;
use crate::error::StateError;
use crate::rpc::call_object::CallObject;
use crate::rpc::error::RpcError;
use crate::rpc::overrides::Overrides;
use crate::rpc::params::BlockId;
use crate::rpc::reader::Reader;
use crate::rpc::simulation::Simulation;

/// The most gas of a rival's call in a check: several times that of a transfer of an ERC-3643 token.
const CALL_GAS_MAX: u64 = 1_500_000;

/// The most gas of a call with guessed arguments in a check. Many such calls use up all their gas.
const GUESS_GAS_MAX: u64 = 200_000;

/// The most views of other contracts that one request of a check calls as the asker. Each makes it repeat a call.
const ANSWERS_MAX: usize = 16;

/// The work of watching one instruction, as gas.
const STEP_GAS: u64 = 10;

/// Values that replace those of the state.
pub(super) type Plants = BTreeMap<Slot, U256>;

/// Why a part of a check has ended early.
pub(super) enum Stop {
    /// It has used up its gas. The other parts can still run.
    Exhausted,
    Failed(RpcError),
}

/// A call that has ended.
pub(super) struct Run {
    pub(super) is_success: bool,
    pub(super) is_out_of_gas: bool,
    /// The result, or the data of the error.
    pub(super) output: Bytes,
    pub(super) logs: Vec<Log>,
    pub(super) trace: Trace,
    /// The slots that the call leaves with another value. Unlike the trace, this omits frames that have reverted.
    pub(super) changes: Plants,
    /// The write that the rival has simulated before this call.
    pub(super) earlier: Option<Box<Run>>,
}

pub(super) struct Runner<'a> {
    pub(super) reader: &'a Reader<'a>,
    pub(super) contract: Address,
    simulation: Simulation<'a>,
    permission: Permission<'a>,
    answers: Answers,
    /// The slots that calls have reached of the real accounts in the last input. They hold zero, unless a plant replaces that.
    blanked: BTreeSet<Slot>,
    /// The current part of the check ends when the batch has only this much gas left.
    gas_floor: u64,
    pub(super) call_count: u64,
}

impl<'a> Runner<'a> {
    pub(super) fn new(reader: &'a Reader<'a>, permission: Permission<'a>, contract: Address) -> Result<Self, RpcError> {
        let object = CallObject::of(contract, Bytes::new());
        let mut simulation = Simulation::new(reader, object, BlockId::Latest, Overrides::default(), CALL_GAS_MAX)?;
        // The check decides the outermost call itself, also by proposed rules. Inner calls have no organisation's rights.
        if let Some(source) = &mut simulation.gate_source {
            source.initiator = Initiator::Nodes;
        }
        let code = Bytecode::new_raw(Bytes::from_static(&[0]));
        let rival = &mut simulation.scratch.change(RIVAL)?.info;
        rival.code_hash = code.hash_slow();
        rival.code = Some(code);
        Ok(Self {
            reader,
            contract,
            simulation,
            permission,
            answers: Answers::new(),
            blanked: BTreeSet::new(),
            gas_floor: 0,
            call_count: 0,
        })
    }

    /// Lets inner calls meet the proposed rules of `target`, if the asker could set them. A mere reader could otherwise admit a contract of
    /// its own, which the code of the checked one may trust.
    pub(super) fn apply_proposal(&mut self, target: &Target) -> Result<(), RpcError> {
        if target.is_proposed && self.permission.may_manage(self.contract)? {
            self.simulation.proposed = Some(Proposed::new(self.reader.store, self.contract, &target.table));
        }
        Ok(())
    }

    /// Whether inner calls meet proposed rules.
    pub(super) const fn has_proposal(&self) -> bool {
        self.simulation.proposed.is_some()
    }

    /// Begins a part of the check that may use `gas`.
    pub(super) fn allow(&mut self, gas: u64) {
        self.gas_floor = self.reader.gas_left.get().saturating_sub(gas);
    }

    /// Counts work, and ends the part if it has used up its gas.
    pub(super) fn spend(&self, gas: u64) -> Result<(), Stop> {
        self.reader.spend_gas(gas);
        if self.reader.gas_left.get() > self.gas_floor { Ok(()) } else { Err(Stop::Exhausted) }
    }

    /// Calls the contract as the rival.
    pub(super) fn call(&mut self, input: &Bytes, plants: &Plants) -> Result<Run, Stop> {
        self.run(RIVAL, input, plants, CALL_GAS_MAX)
    }

    /// Makes the call `write` as the rival, and then `input` in the same block, as `eth_simulateV1` would.
    ///
    /// The reads of the result are those of both calls, each with its value from before the write.
    pub(super) fn call_after(&mut self, write: &Bytes, input: &Bytes, plants: &Plants) -> Result<Run, Stop> {
        // What one call has invented or stored for a real account could lead the other one to that account's data.
        assert!(real_accounts_in(write).is_empty() && real_accounts_in(input).is_empty());
        let earlier = self.call(write, plants)?;
        let mut state = plants.clone();
        state.extend(&earlier.changes);
        let mut run = self.call(input, &state)?;
        let is_known = |slot: Slot| {
            earlier.changes.contains_key(&slot) || earlier.trace.reads.iter().any(|read| read.slot == slot)
        };
        run.trace.reads.retain(|read| !is_known(read.slot));
        run.trace.reads.extend(&earlier.trace.reads);
        Ok(Run { earlier: Some(Box::new(earlier)), ..run })
    }

    /// Calls the contract as one of the invented accounts, with arguments that may not fit the function.
    pub(super) fn guess(&mut self, sender: Address, input: &Bytes, plants: &Plants) -> Result<Run, Stop> {
        self.run(sender, input, plants, GUESS_GAS_MAX)
    }

    /// The code that `account` runs. Code is public.
    pub(super) fn code(&self, account: Address) -> Result<Bytes, Stop> {
        let Some(hash) = self.reader.store.running_code_hash(account)? else { return Ok(Bytes::new()) };
        let code = self.reader.store.code(hash)?.original_bytes();
        self.spend(STEP_GAS * code.len() as u64)?;
        Ok(code)
    }

    fn run(&mut self, sender: Address, input: &Bytes, plants: &Plants, gas_limit: u64) -> Result<Run, Stop> {
        if real_accounts_in(input) != real_accounts_in(&self.simulation.tx.data) {
            // Zero may lift a guard, such as a used nonce, for a call that meets the account's real data in another way.
            for slot in std::mem::take(&mut self.blanked) {
                self.simulation.scratch.change(slot.contract)?.slots.remove(&slot.index);
            }
        }
        self.simulation.tx.caller = sender;
        self.simulation.tx.data = input.clone();
        self.simulation.tx.gas_limit = gas_limit;
        for (slot, value) in plants {
            self.simulation.scratch.change(slot.contract)?.slots.insert(slot.index, *value);
        }
        let run = self.run_with_answers(plants);
        for slot in plants.keys() {
            let slots = &mut self.simulation.scratch.change(slot.contract)?.slots;
            if self.blanked.contains(slot) {
                slots.insert(slot.index, U256::ZERO);
            } else {
                slots.remove(&slot.index);
            }
        }
        run
    }

    /// Repeats the call until it meets no view whose answer is missing, and no data of a real account.
    fn run_with_answers(&mut self, plants: &Plants) -> Result<Run, Stop> {
        loop {
            self.spend(0)?;
            let is_invented = |slot: Slot| plants.contains_key(&slot) || self.blanked.contains(&slot);
            let mut recorder =
                Recorder::new(self.contract, &self.simulation.tx.data, &self.permission, &self.answers, &is_invented);
            let ResultAndState { result, state } = self.simulation.view_with_state(Some(&mut recorder))?;
            let Recorder { trace, question, real_slot, error, .. } = recorder;
            self.call_count += 1;
            self.reader.spend_gas(STEP_GAS * trace.step_count);
            if let Some(error) = error {
                return Err(error.into());
            }
            if let Some(slot) = real_slot {
                self.simulation.scratch.change(slot.contract)?.slots.insert(slot.index, U256::ZERO);
                self.blanked.insert(slot);
                continue;
            }
            if let Some(question) = question.filter(|_| self.answers.len() < ANSWERS_MAX) {
                self.answers.insert(question, self.ask(question)?);
                continue;
            }
            let is_success = result.is_success();
            let logs = if is_success { result.logs().to_vec() } else { Vec::new() };
            let is_out_of_gas = matches!(result, ExecutionResult::Halt { reason: HaltReason::OutOfGas(_), .. });
            return Ok(Run {
                is_success,
                is_out_of_gas,
                output: result.into_output().unwrap_or_default(),
                logs,
                trace,
                changes: changed_slots(&state),
                earlier: None,
            });
        }
    }

    /// The asker's own `eth_call`, on the real state. So its answer is nothing new to the asker.
    fn ask(&self, (contract, selector): (Address, Selector)) -> Result<Option<Bytes>, Stop> {
        self.spend(0)?;
        let object = CallObject::of(contract, selector.to_vec().into());
        let simulation = Simulation::new(self.reader, object, BlockId::Latest, Overrides::default(), GUESS_GAS_MAX)?;
        let result = simulation.view(None)?;
        Ok(if result.is_success() { result.into_output() } else { None })
    }
}

fn changed_slots(state: &EvmState) -> Plants {
    let mut changes = Plants::new();
    for (contract, account) in state {
        for (index, slot) in account.changed_storage_slots() {
            changes.insert(Slot { contract: *contract, index: *index }, slot.present_value());
        }
    }
    changes
}

impl From<RpcError> for Stop {
    fn from(error: RpcError) -> Self {
        Self::Failed(error)
    }
}

impl From<StateError> for Stop {
    fn from(error: StateError) -> Self {
        Self::Failed(error.into())
    }
}
