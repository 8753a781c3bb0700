//! Runs the EVM: one transaction or call on one state.
//!
//! Gas limits the run time. Before Tangerine Whistle, reads cost almost no gas, so transactions of that time get at
//! most the gas of blocks of that time; see also [`crate::precompiles`].

use std::cell::{Cell, RefCell};

use alloy_consensus::Header;
use alloy_primitives::{Address, Bytes, U256};
use revm::bytecode::opcode::{CALLER, CREATE, CREATE2, DIFFICULTY, KECCAK256, LOG0, ORIGIN};
use revm::context::JournalTr as _;
use revm::context::result::{EVMError, ExecutionResult, ResultAndState};
use revm::context::{BlockEnv, CfgEnv, Context, Evm, FrameStack, LocalContext, TxEnv};
use revm::handler::instructions::EthInstructions;
use revm::handler::{EthFrame, ExecuteEvm, MainnetContext, SystemCallEvm};
use revm::interpreter::instructions::{block_info, contract, system, tx_info};
use revm::interpreter::interpreter::EthInterpreter;
use revm::interpreter::{Host, Instruction, InstructionContext, InstructionResult};
use revm::primitives::hardfork::SpecId;
use revm::state::EvmState;
use revm::{Database, InspectEvm, Inspector, Journal};

use crate::access::guarded;
use crate::error::StateError;
use crate::fork::blob_fraction;
use crate::instance::Instance;
use crate::meter;
use crate::precompiles::Precompiles;
use crate::protocol::SystemCall;

/// The reason why a transaction or call could not start, or an error during its execution.
pub(crate) type RunError = EVMError<StateError>;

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
        cfg.disable_nonce_check = true;
        cfg.disable_eip3607 = true;
        // The caller has capped gas already, by what a question may use and not by what a block holds.
        cfg.tx_gas_limit_cap = Some(u64::MAX);
        cfg.disable_block_gas_limit = true;
    }
    cfg
}

/// The most gas of a question that may use `gas_max` where gas pays for the work.
pub(crate) fn question_gas_max(gas_max: u64, fork: SpecId) -> u64 {
    if fork.is_enabled_in(SpecId::TANGERINE) { gas_max } else { gas_max.min(EARLY_GAS_MAX) }
}

/// The most blobs of one transaction: Prague's, and no fork since allows more. Their hashes cost no gas but fill the block.
const BLOBS_MAX: u64 = 9;
/// The most gas of one transaction before EIP-150 set prices for reading accounts: more than any block had until then.
const EARLY_GAS_MAX: u64 = 5_000_000;

/// Runs one transaction or call, which may hash up to `permutations_max`. Returns its result and every touched account.
pub(crate) fn run(
    database: impl Database<Error = StateError>,
    cfg: CfgEnv,
    block: BlockEnv,
    precompiles: Precompiles,
    tx: TxEnv,
    permutations_max: u64,
) -> Result<ResultAndState, RunError> {
    with_evm(database, cfg, block, (precompiles, ()), permutations_max, |evm| evm.transact(tx))
}

/// Like [`run`], with an inspector, and the hashing of a transaction.
pub(crate) fn inspect<D: Database<Error = StateError>>(
    database: D,
    cfg: CfgEnv,
    block: BlockEnv,
    extensions: (Precompiles, impl Inspector<MainnetContext<D>>),
    tx: TxEnv,
) -> Result<ResultAndState, RunError> {
    with_evm(database, cfg, block, extensions, PERMUTATIONS_MAX, |evm| {
        let result = evm.inspect_one_tx(tx)?;
        Ok(ResultAndState::new(result, evm.finalize()))
    })
}

/// Like [`run`], on a confidential instance. Afterwards, [`guarded::take`] returns the contracts with guarded logs.
pub(crate) fn run_confidential(
    database: impl Database<Error = StateError>,
    cfg: CfgEnv,
    block: BlockEnv,
    precompiles: Precompiles,
    mut tx: TxEnv,
    permutations_max: u64,
) -> Result<ResultAndState, RunError> {
    // The gas would show which of the listed slots a contract reads, and so confirm a guess of a secret key in a mapping.
    tx.access_list.0.clear();
    guarded::take();
    with_evm(database, cfg, block, (precompiles, ()), permutations_max, |evm| {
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
) -> Result<(EvmState, Bytes), RunError> {
    let precompiles = Precompiles::new(cfg.spec);
    let outcome =
        with_evm(database, cfg, block, (precompiles, ()), PERMUTATIONS_MAX, |evm| evm.system_call(contract, input))?;
    // A failed system call leaves the state unchanged. Whether such a block is valid is not checked here.
    Ok(match outcome.result {
        ExecutionResult::Success { output, .. } => (outcome.state, output.into_data()),
        _ => Default::default(),
    })
}

thread_local! {
    /// Call frames hold stacks of 32 KiB each, which this thread's next run uses again. Nothing of a
    /// run is left in them: revm clears a frame when it enters it.
    static FRAMES: RefCell<FrameStack<EthFrame>> = RefCell::new(FrameStack::new_prealloc(8));
    /// The permutations of KECCAK256 that the current run may still use.
    static PERMUTATIONS_LEFT: Cell<u64> = const { Cell::new(0) };
    /// See [`has_seen_zero_sender`].
    static ZERO_SENDER_SEEN: Cell<bool> = const { Cell::new(false) };
    /// See [`has_seen_randomness`].
    static RANDOMNESS_SEEN: Cell<bool> = const { Cell::new(false) };
}

type Instructions<D> = EthInstructions<EthInterpreter, MainnetContext<D>>;
type MeteredEvm<D, I> = Evm<MainnetContext<D>, I, Instructions<D>, Precompiles, EthFrame<EthInterpreter>>;

fn instructions<D: Database<Error = StateError>>(fork: SpecId) -> Instructions<D> {
    let mut instructions = Instructions::<D>::new_mainnet_with_spec(fork);
    instructions.insert_instruction(KECCAK256, Instruction::new(keccak256), KECCAK256_GAS);
    instructions.insert_instruction(CALLER, Instruction::new(caller), BASE_GAS);
    instructions.insert_instruction(ORIGIN, Instruction::new(origin), BASE_GAS);
    instructions.insert_instruction(DIFFICULTY, Instruction::new(prevrandao), BASE_GAS);
    if !fork.is_enabled_in(SpecId::SHANGHAI) {
        instructions.insert_instruction(CREATE, Instruction::new(create::<false, _>), 0);
        instructions.insert_instruction(CREATE2, Instruction::new(create::<true, _>), 0);
    }
    instructions
}

/// Whether a contract in this thread's last run has asked for its sender, and got the zero address.
pub(crate) fn has_seen_zero_sender() -> bool {
    ZERO_SENDER_SEEN.get()
}

fn caller<H: Host + ?Sized>(context: InstructionContext<'_, H, EthInterpreter>) -> Result<(), InstructionResult> {
    note_sender(context.interpreter.input.caller_address);
    system::caller(context)
}

fn origin<H: Host + ?Sized>(context: InstructionContext<'_, H, EthInterpreter>) -> Result<(), InstructionResult> {
    note_sender(context.host.caller());
    tx_info::origin(context)
}

fn note_sender(sender: Address) {
    if sender.is_zero() {
        ZERO_SENDER_SEEN.set(true);
    }
}

/// Whether a contract in this thread's last run has executed PREVRANDAO.
pub(crate) fn has_seen_randomness() -> bool {
    RANDOMNESS_SEEN.get()
}

fn prevrandao<H: Host + ?Sized>(context: InstructionContext<'_, H, EthInterpreter>) -> Result<(), InstructionResult> {
    RANDOMNESS_SEEN.set(true);
    block_info::difficulty(context)
}

/// The price of CALLER, ORIGIN and PREVRANDAO (yellow paper, appendix G).
const BASE_GAS: u16 = 2;

/// KECCAK256, which takes ten times as long as other instructions for the same gas: it counts by its time, and a run that
/// exceeds its permutations is out of gas.
fn keccak256<H: Host + ?Sized>(context: InstructionContext<'_, H, EthInterpreter>) -> Result<(), InstructionResult> {
    let size: u64 = context.interpreter.stack.peek(1)?.saturating_to();
    let permutations = 1 + size / KECCAK_BLOCK_BYTES;
    let left = PERMUTATIONS_LEFT.get().checked_sub(permutations).ok_or(InstructionResult::OutOfGas)?;
    PERMUTATIONS_LEFT.set(left);
    system::keccak256(context)?;
    meter::spend(permutations * KECCAK_BLOCK_WORK);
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
fn create<const IS_CREATE2: bool, H: Host + ?Sized>(
    context: InstructionContext<'_, H, EthInterpreter>,
) -> Result<(), InstructionResult> {
    let size = context.interpreter.stack.peek(2)?;
    if size > U256::from(CREATION_CODE_MAX) {
        return Err(InstructionResult::CreateInitCodeSizeLimit);
    }
    meter::spend(size.saturating_to());
    contract::create::<IS_CREATE2, _, _>(context)
}

/// The longest code that makes a contract before Shanghai, in bytes: as much as go-ethereum takes in a transaction.
const CREATION_CODE_MAX: u64 = 128 << 10;

/// Calls `run` with a new EVM, and counts the gas of its outcome as work.
fn with_evm<D: Database<Error = StateError>, I>(
    database: D,
    cfg: CfgEnv,
    block: BlockEnv,
    (precompiles, inspector): (Precompiles, I),
    permutations_max: u64,
    run: impl FnOnce(&mut MeteredEvm<D, I>) -> Result<ResultAndState, RunError>,
) -> Result<ResultAndState, RunError> {
    let spec = cfg.spec;
    let context = Context {
        block,
        tx: TxEnv::default(),
        cfg,
        journaled_state: Journal::new(database),
        chain: (),
        local: LocalContext::default(),
        error: Ok(()),
    };
    let mut evm =
        Evm { ctx: context, inspector, instruction: instructions(spec), precompiles, frame_stack: FRAMES.take() };
    PERMUTATIONS_LEFT.set(permutations_max);
    ZERO_SENDER_SEEN.set(false);
    RANDOMNESS_SEEN.set(false);
    let outcome = run(&mut evm);
    evm.frame_stack.clear();
    FRAMES.set(evm.frame_stack);
    let outcome = outcome?;
    meter::spend(outcome.result.gas().total_gas_spent());
    Ok(outcome)
}
