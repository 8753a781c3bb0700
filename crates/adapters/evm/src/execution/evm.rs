//! Runs the EVM: one transaction or call on one state.
//!
//! Gas limits the run time. Before Tangerine Whistle, reads cost almost no gas, so transactions of that time get at
//! most the gas of blocks of that time; see also [`crate::execution::precompiles`].

use std::cell::Cell;

use alloy_consensus::Header;
use alloy_primitives::{Bytes, U256};
use revm::bytecode::opcode::{
    BALANCE, BLOCKHASH, CALL, CALLER, CREATE, CREATE2, DIFFICULTY, EXTCODESIZE, KECCAK256, LOG0, NUMBER, ORIGIN,
    SELFBALANCE, TIMESTAMP,
};
use revm::context::result::{ExecutionResult, ResultAndState};
use revm::context::{BlockEnv, CfgEnv, Context, Evm, FrameStack, TxEnv};
use revm::handler::instructions::EthInstructions;
use revm::handler::{EthFrame, ExecuteEvm, SystemCallEvm};
use revm::interpreter::instructions::{block_info, contract, host, system, tx_info};
use revm::interpreter::interpreter::EthInterpreter;
use revm::interpreter::{Instruction, InstructionResult};
use revm::primitives::hardfork::SpecId;
use revm::state::EvmState;
use revm::{Database, InspectEvm, Inspector, Journal};

use super::buffers::Buffers;
use super::marks::{MarkedContext, Marks, Step};
use super::precompiles::Precompiles;
use super::protocol::SystemCall;
use super::{balances, constant_gas, frames, guarded, paymasters, public_calls, views};
use crate::access_rules::records::Options;
use crate::access_rules::revision::Revision;
use crate::error::{RunError, StateError};
use crate::formats::fork::blob_fraction;
use crate::formats::instance::Instance;
use crate::meter::Meter;

/// The purpose of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A signed transaction.
    Transaction,
    /// An unsigned call: the nonce is not checked, and the sender may be a contract.
    Question,
}

/// The rules for the block of `instance` with this header.
pub(crate) fn rules(instance: &Instance, header: &Header, purpose: Purpose) -> CfgEnv {
    let fork = instance.fork_at(header.number, header.timestamp);
    let mut cfg = CfgEnv::new_with_spec(fork).with_chain_id(instance.chain_id);
    cfg.blob_base_fee_update_fraction = Some(blob_fraction(fork));
    if instance.is_live_at(header.number) {
        // Policy in place of EIP-7825's cap and EIP-170's size.
        cfg.tx_gas_limit_cap = Some(instance.limits.gas_limit);
        cfg.limit_contract_code_size = usize::try_from(instance.limits.code_size_max).ok();
    } else {
        cfg.max_blobs_per_tx = Some(BLOBS_MAX);
        if !fork.is_enabled_in(SpecId::TANGERINE) {
            cfg.tx_gas_limit_cap = Some(EARLY_GAS_MAX);
        }
    }
    if purpose == Purpose::Question {
        for_question(&mut cfg);
    }
    cfg
}

/// Changes rules to those for [`Purpose::Question`].
pub(crate) const fn for_question(cfg: &mut CfgEnv) {
    cfg.disable_nonce_check = true;
    cfg.disable_eip3607 = true;
    // The caller has capped gas already, by what a question may use and not by what a block holds.
    cfg.tx_gas_limit_cap = Some(u64::MAX);
    cfg.disable_block_gas_limit = true;
}

/// The most gas of a question that may use `gas_max` where gas pays for the work.
pub(crate) fn question_gas_max(gas_max: u64, fork: SpecId) -> u64 {
    if fork.is_enabled_in(SpecId::TANGERINE) { gas_max } else { gas_max.min(EARLY_GAS_MAX) }
}

/// The most blobs of one transaction: Prague's, and no fork since allows more. Their hashes cost no gas but fill the block.
const BLOBS_MAX: u64 = 9;
/// The most gas of one transaction before EIP-150 set prices for reading accounts: more than any block had until then.
const EARLY_GAS_MAX: u64 = 5_000_000;

/// Runs one transaction or call. Returns its result with every touched account, and the marks, even after an error.
pub(crate) fn run(
    database: impl Database<Error = StateError>,
    cfg: CfgEnv,
    block: BlockEnv,
    precompiles: Precompiles,
    tx: TxEnv,
    marks: Marks<'_>,
) -> (Result<ResultAndState, RunError>, Marks<'_>) {
    with_evm(database, cfg, block, (precompiles, ()), marks, |evm| evm.transact(tx))
}

/// Like [`run`], with an inspector. It is a trait object, because each type of inspector would compile the whole EVM again.
pub(crate) fn inspect<'m, D: Database<Error = StateError>>(
    database: D,
    cfg: CfgEnv,
    block: BlockEnv,
    extensions: (Precompiles, &mut dyn Inspector<MarkedContext<'m, D>>),
    tx: TxEnv,
    marks: Marks<'m>,
) -> (Result<ResultAndState, RunError>, Marks<'m>) {
    with_evm(database, cfg, block, extensions, marks, |evm| {
        let result = evm.inspect_one_tx(tx)?;
        Ok(ResultAndState::new(result, evm.finalize()))
    })
}

/// Like [`run`], on a confidential instance. Also fills [`Marks::guarded`].
pub(crate) fn run_confidential(
    database: impl Database<Error = StateError>,
    cfg: CfgEnv,
    block: BlockEnv,
    precompiles: Precompiles,
    mut tx: TxEnv,
    marks: Marks<'_>,
) -> (Result<ResultAndState, RunError>, Marks<'_>) {
    // The gas would show which of the listed slots a contract reads, and so confirm a guess of a secret key in a mapping.
    tx.access_list.0.clear();
    with_evm(database, cfg, block, (precompiles, ()), marks, |evm| {
        let logs = [
            guarded::log::<0, _>,
            guarded::log::<1, _>,
            guarded::log::<2, _>,
            guarded::log::<3, _>,
            guarded::log::<4, _>,
        ];
        for (opcode, log) in (LOG0..).zip(logs) {
            evm.instruction.insert_instruction(opcode, Instruction::new(log), LOG_GAS);
        }
        evm.transact(tx)
    })
}

/// The part of the price of LOG that does not depend on its size (yellow paper, appendix G).
const LOG_GAS: u16 = 375;

/// Calls a system contract as the protocol does at the beginning or end of a block (EIP-4788 and others). Returns the
/// changes and the output.
pub(crate) fn run_system_call(
    database: impl Database<Error = StateError>,
    cfg: CfgEnv,
    block: BlockEnv,
    SystemCall { contract, input }: SystemCall,
    meter: &Meter,
) -> Result<(EvmState, Bytes), RunError> {
    let precompiles = Precompiles::new(cfg.spec);
    let marks = Marks::new(meter, PERMUTATIONS_MAX, None);
    let (outcome, _) = with_evm(database, cfg, block, (precompiles, ()), marks, |evm| {
        // Unlike a transaction, a system call does not set up its journal. It must not depend on what an earlier run has set up.
        evm.ctx.journaled_state.inner = Buffers::default().journal;
        evm.system_call(contract, input)
    });
    let outcome = outcome?;
    // A failed system call leaves the state unchanged. Whether such a block is valid is not checked here.
    Ok(match outcome.result {
        ExecutionResult::Success { output, .. } => (outcome.state, output.into_data()),
        _ => Default::default(),
    })
}

thread_local! {
    /// Call frames hold stacks of 32 KiB each, which this thread's next run uses again. Nothing of a
    /// run is left in them: revm clears a frame when it enters it.
    static FRAMES: Cell<Option<FrameStack<EthFrame>>> = const { Cell::new(None) };
}

type Instructions<'m, D> = EthInstructions<EthInterpreter, MarkedContext<'m, D>>;
type MeteredEvm<'m, D, I> = Evm<MarkedContext<'m, D>, I, Instructions<'m, D>, Precompiles, EthFrame<EthInterpreter>>;

fn instructions<'m, D: Database<Error = StateError>>(fork: SpecId) -> Instructions<'m, D> {
    let mut instructions = Instructions::<D>::new_mainnet_with_spec(fork);
    instructions.insert_instruction(KECCAK256, Instruction::new(keccak256), KECCAK256_GAS);
    instructions.insert_instruction(CALLER, Instruction::new(caller), BASE_GAS);
    instructions.insert_instruction(ORIGIN, Instruction::new(origin), BASE_GAS);
    instructions.insert_instruction(DIFFICULTY, Instruction::new(prevrandao), BASE_GAS);
    instructions.insert_instruction(NUMBER, Instruction::new(number), BASE_GAS);
    instructions.insert_instruction(BLOCKHASH, Instruction::new(blockhash), BLOCKHASH_GAS);
    instructions.insert_instruction(TIMESTAMP, Instruction::new(timestamp), BASE_GAS);
    if !fork.is_enabled_in(SpecId::SHANGHAI) {
        instructions.insert_instruction(CREATE, Instruction::new(create::<false, _>), 0);
        instructions.insert_instruction(CREATE2, Instruction::new(create::<true, _>), 0);
    }
    instructions
}

fn caller<D: Database>(context: Step<'_, '_, D>) -> Result<(), InstructionResult> {
    context.host.chain.has_seen_sender |= context.interpreter.input.caller_address == context.host.tx.caller;
    context.host.chain.views.note_use(context.interpreter.input.caller_address);
    system::caller(context)
}

fn origin<D: Database>(context: Step<'_, '_, D>) -> Result<(), InstructionResult> {
    context.host.chain.has_seen_sender = true;
    tx_info::origin(context)
}

fn prevrandao<D: Database>(context: Step<'_, '_, D>) -> Result<(), InstructionResult> {
    context.host.chain.has_seen_randomness = true;
    if let Some(randomness) = context.host.chain.randomness.take() {
        context.host.block.prevrandao = Some(randomness.value());
    }
    block_info::difficulty(context)
}

fn number<D: Database>(context: Step<'_, '_, D>) -> Result<(), InstructionResult> {
    context.host.chain.has_seen_number = true;
    block_info::block_number(context)
}

fn blockhash<D: Database>(context: Step<'_, '_, D>) -> Result<(), InstructionResult> {
    context.host.chain.has_seen_number = true;
    host::blockhash(context)
}

fn timestamp<D: Database>(context: Step<'_, '_, D>) -> Result<(), InstructionResult> {
    context.host.chain.has_seen_time = true;
    block_info::timestamp(context)
}

/// The price of CALLER, ORIGIN, PREVRANDAO, NUMBER and TIMESTAMP (yellow paper, appendix G).
const BASE_GAS: u16 = 2;
/// That of BLOCKHASH.
const BLOCKHASH_GAS: u16 = 20;

/// KECCAK256, which takes ten times as long as other instructions for the same gas: it counts by its time, and a run that
/// exceeds its permutations is out of gas.
fn keccak256<D: Database>(context: Step<'_, '_, D>) -> Result<(), InstructionResult> {
    let size: u64 = context.interpreter.stack.peek(1)?.saturating_to();
    let permutations = 1 + size / KECCAK_BLOCK_BYTES;
    let Marks { meter, permutations_left, .. } = context.host.chain;
    context.host.chain.permutations_left =
        permutations_left.checked_sub(permutations).ok_or(InstructionResult::OutOfGas)?;
    system::keccak256(context)?;
    meter.spend(permutations * KECCAK_BLOCK_WORK);
    Ok(())
}

/// The most permutations of KECCAK256 in one transaction: 60 ms of work. That is 150,000 hashes of some words, or one of
/// 20 MB; mainnet's transactions need thousands.
pub(crate) const PERMUTATIONS_MAX: u64 = 150_000;
/// The part of its price that does not depend on the size (yellow paper, appendix G).
const KECCAK256_GAS: u16 = 30;
/// How many bytes one permutation takes in.
pub(crate) const KECCAK_BLOCK_BYTES: u64 = 136;
/// What a permutation takes, as gas: 0.4 µs.
pub(crate) const KECCAK_BLOCK_WORK: u64 = 400;
/// The most gas that one transaction reports for hashing, in addition to the gas it uses.
pub(crate) const HASHING_GAS_MAX: u64 = PERMUTATIONS_MAX * KECCAK_BLOCK_WORK;

/// CREATE and CREATE2 before Shanghai, when gas did not pay for reading the code that makes a contract (EIP-3860).
fn create<const IS_CREATE2: bool, D: Database>(context: Step<'_, '_, D>) -> Result<(), InstructionResult> {
    let size = context.interpreter.stack.peek(2)?;
    if size > U256::from(CREATION_CODE_MAX) {
        return Err(InstructionResult::CreateInitCodeSizeLimit);
    }
    context.host.chain.meter.spend(size.saturating_to());
    contract::create::<IS_CREATE2, _, _>(context)
}

/// The longest code that makes a contract before Shanghai, in bytes: as much as go-ethereum takes in a transaction.
const CREATION_CODE_MAX: u64 = 128 << 10;

/// Adds the instructions and prices of a run with a gate. [`Precompiles`] checks the call frames.
fn install_gate<D: Database<Error = StateError>, I>(evm: &mut MeteredEvm<'_, D, I>) {
    let Some(gate) = &evm.ctx.chain.gate else { return };
    // Older forks have other limits for creations. Their blocks are imported, and have no rules.
    if evm.ctx.cfg.spec.is_enabled_in(SpecId::SHANGHAI) {
        evm.instruction.insert_instruction(CREATE, Instruction::new(frames::create::<false, _>), 0);
        evm.instruction.insert_instruction(CREATE2, Instruction::new(frames::create::<true, _>), 0);
    }
    if !gate.is_public_state() {
        return;
    }
    let Options { revision, has_constant_gas, protects_entry_points, .. } = gate.options;
    let constant_prices = if has_constant_gas { constant_gas::parameters(evm.ctx.cfg.spec) } else { None };
    let closes_contracts = gate.closes_contracts();
    let has_constant_prices = constant_prices.is_some();
    let call = if has_constant_prices { paymasters::call::<true, _> } else { paymasters::call::<false, _> };
    if let Some(parameters) = constant_prices {
        evm.ctx.cfg.set_gas_params(parameters);
        install_constant_prices(&mut evm.instruction, revision);
    }
    if protects_entry_points {
        let price = evm.instruction.gas_table()[usize::from(CALL)];
        evm.instruction.insert_instruction(CALL, Instruction::new(call), price);
    }
    if closes_contracts {
        for (opcode, instruction) in views::instructions(has_constant_prices) {
            let price = evm.instruction.gas_table()[usize::from(opcode)];
            evm.instruction.insert_instruction(opcode, instruction, price);
        }
    }
}

fn install_constant_prices<D: Database<Error = StateError>>(
    instructions: &mut Instructions<'_, D>,
    revision: Revision,
) {
    match revision {
        Revision::Third => {
            for (opcode, price) in constant_gas::INSTRUCTION_PRICES {
                instructions.insert_gas(opcode, price);
            }
        }
        Revision::Fourth | Revision::Fifth => {
            for (opcode, instruction) in constant_gas::surcharged_instructions() {
                instructions.insert_instruction(opcode, instruction, constant_gas::WARM_PRICE);
            }
        }
    }
}

/// Calls `run` with a new EVM, and counts the gas of its outcome as work.
fn with_evm<'m, D: Database<Error = StateError>, I>(
    database: D,
    cfg: CfgEnv,
    block: BlockEnv,
    (precompiles, inspector): (Precompiles, I),
    marks: Marks<'m>,
    run: impl FnOnce(&mut MeteredEvm<'m, D, I>) -> Result<ResultAndState, RunError>,
) -> (Result<ResultAndState, RunError>, Marks<'m>) {
    let spec = cfg.spec;
    let Buffers { journal, local } = Buffers::take(spec);
    let context = Context {
        block,
        tx: TxEnv::default(),
        cfg,
        journaled_state: Journal::new_with_inner(database, journal),
        chain: marks,
        local,
        error: Ok(()),
    };
    let mut evm = Evm {
        ctx: context,
        inspector,
        instruction: instructions(spec),
        precompiles,
        frame_stack: FRAMES.take().unwrap_or_default(),
    };
    if evm.ctx.chain.public.is_some() {
        let gas = evm.instruction.gas_table()[usize::from(EXTCODESIZE)];
        evm.instruction.insert_instruction(EXTCODESIZE, Instruction::new(public_calls::extcodesize), gas);
    }
    if evm.ctx.chain.balance_watch.is_some() {
        let [gas, own_gas] = [BALANCE, SELFBALANCE].map(|opcode| evm.instruction.gas_table()[usize::from(opcode)]);
        evm.instruction.insert_instruction(BALANCE, Instruction::new(balances::balance), gas);
        evm.instruction.insert_instruction(SELFBALANCE, Instruction::new(balances::selfbalance), own_gas);
    }
    install_gate(&mut evm);
    let outcome = run(&mut evm);
    evm.frame_stack.clear();
    FRAMES.set(Some(evm.frame_stack));
    let marks = evm.ctx.chain;
    if let Ok(outcome) = &outcome {
        let gas = outcome.result.gas().total_gas_spent();
        marks.meter.spend(gas);
        Buffers { journal: evm.ctx.journaled_state.inner, local: evm.ctx.local }.keep(spec, gas);
    }
    (outcome, marks)
}
