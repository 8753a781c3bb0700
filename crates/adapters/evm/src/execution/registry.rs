//! The registry: the contract through which accounts set access rules, hand contracts over, name their readers, and end their logins.
//!
//! The node implements it, and `contracts/ISynodRegistry.sol` has its interface. A call only checks its caller and emits a log. After
//! the transaction, [`apply`] writes what the logs say. So a frame that reverts changes nothing, a simulated change grants nothing, and
//! each change applies from the next transaction on.

use std::sync::LazyLock;

use alloy_primitives::{Address, B256, Bytes, Log, Selector, U256, keccak256};
use revm::context::{ContextTr, JournalTr as _, Transaction as _};
use revm::interpreter::{CallInputs, Gas, InstructionResult, InterpreterResult};

use super::marks::Marks;
use crate::access_rules::records::{ChangeRefused, Editor, Records};
use crate::access_rules::revision::Revision;
use crate::access_rules::table::{Principal, Table};
use crate::access_rules::{PUBLIC_FACTORY, Rules, RulesError};
use crate::error::StateError;
use crate::formats::abi;
use crate::state::predeploys::REGISTRY;

/// The code at that address: INVALID. It never runs, but Solidity refuses to call an address without code.
pub(crate) const CODE: &[u8] = &[0xfe];

/// The registry's own table. Rules and managers are public, but an account's readers are not.
pub(crate) const OWN_RULES: &str = r#"{"events": {
    "RulesSet(address indexed target, string rules)": ["everyone"],
    "ManagerSet(address indexed target, bytes32 manager)": ["everyone"],
    "ReaderSet(address indexed account, bytes32 indexed reader, uint64 until)": ["account"]
}}"#;

static SET_RULES: LazyLock<Selector> = LazyLock::new(|| abi::selector("setRules(address,string)"));
static SET_MANAGER: LazyLock<Selector> = LazyLock::new(|| abi::selector("setManager(address,bytes32)"));
static SET_READER: LazyLock<Selector> = LazyLock::new(|| abi::selector("setReader(bytes32,uint64)"));
static END_LOGINS: LazyLock<Selector> = LazyLock::new(|| abi::selector("endLogins()"));
static MAY_READ_FOR: LazyLock<Selector> = LazyLock::new(|| abi::selector("mayReadFor(address)"));

static RULES_SET: LazyLock<B256> = LazyLock::new(|| keccak256("RulesSet(address,string)"));
static MANAGER_SET: LazyLock<B256> = LazyLock::new(|| keccak256("ManagerSet(address,bytes32)"));
static READER_SET: LazyLock<B256> = LazyLock::new(|| keccak256("ReaderSet(address,bytes32,uint64)"));
static LOGINS_ENDED: LazyLock<B256> = LazyLock::new(|| keccak256("LoginsEnded(address)"));

/// The price of `setRules`, which may expand a preset, and of each byte of its input.
const SET_RULES_GAS: u64 = 300_000;
const SET_RULES_BYTE_GAS: u64 = 100;

/// The price of the other functions: a write and a log.
const FUNCTION_GAS: u64 = 7_000;

/// A call of the registry.
enum Request<'i> {
    Change(Change<'i>),
    /// Whether the sender of the transaction reads for this account, or regulates the calling contract.
    MayReadFor(Address),
}

enum Change<'i> {
    /// The rules of a contract, as JSON. An empty text removes its table.
    Rules(Address, &'i str),
    /// The new manager of a contract.
    Manager(Address, B256),
    /// A reader of the caller, and its expiry in seconds since 1970.
    Reader(B256, u64),
    /// The end of the caller's present logins.
    EndOfLogins,
}

/// Why the registry reverts.
#[derive(Debug, thiserror::Error)]
enum Refused {
    #[error("the registry has no such function, or the arguments are malformed")]
    Malformed,
    /// With DELEGATECALL, a contract would act in the name of its caller.
    #[error("call the registry with CALL and without value")]
    Scheme,
    #[error("a contract without a manager cannot name readers")]
    Unmanaged,
    #[error("a static call cannot change the registry")]
    Static,
    #[error(transparent)]
    Change(#[from] ChangeRefused),
    /// A contract can store revert data, so every release must return the same bytes. The cause is worded partly by libraries.
    #[error("the rules are invalid; access_prepareRules names the cause")]
    RulesInvalid,
    /// This ends the whole run.
    #[error(transparent)]
    State(#[from] StateError),
}

/// Whether a frame runs the registry.
pub(crate) fn is_called(inputs: &CallInputs) -> bool {
    is_registry(inputs.bytecode_address, inputs.known_bytecode.1.original_byte_slice())
}

/// Whether `address`, which has this `code`, is the registry. A genesis may have put other code there.
pub(crate) fn is_registry(address: Address, code: &[u8]) -> bool {
    address == REGISTRY && code == CODE
}

/// Executes a call of the registry, in a run with a gate.
pub(crate) fn call<'m>(
    context: &mut impl ContextTr<Chain = Marks<'m>>,
    inputs: &CallInputs,
) -> Result<InterpreterResult, StateError> {
    let is_set_rules = inputs.input.as_bytes(context).starts_with(SET_RULES.as_slice());
    let size = inputs.input.len() as u64;
    let price = if is_set_rules { SET_RULES_GAS + SET_RULES_BYTE_GAS * size } else { FUNCTION_GAS + size };
    let mut gas = Gas::new(inputs.gas_limit);
    if !gas.record_regular_cost(price) {
        return Ok(InterpreterResult::new(InstructionResult::OutOfGas, Bytes::new(), gas));
    }
    let (result, output) = match execute(context, inputs) {
        Ok(output) => (InstructionResult::Return, output),
        Err(Refused::State(error)) => return Err(error),
        Err(refused) => (InstructionResult::Revert, abi::revert_data(&format!("access rules: {refused}"))),
    };
    Ok(InterpreterResult::new(result, output, gas))
}

fn execute<'m>(context: &mut impl ContextTr<Chain = Marks<'m>>, inputs: &CallInputs) -> Result<Bytes, Refused> {
    if inputs.target_address != REGISTRY || inputs.transfers_value() {
        return Err(Refused::Scheme);
    }
    let input = inputs.input.bytes(context);
    let origin = context.tx().caller();
    let revision = context.chain().gate.as_ref().expect(HAS_GATE).options.revision;
    let change = match Request::decode(&input, revision).ok_or(Refused::Malformed)? {
        Request::Change(change) => change,
        Request::MayReadFor(account) => {
            let gate = context.chain().gate.as_ref().expect(HAS_GATE);
            // The organisation counts if the contract that asks runs in a direct frame.
            let asking_depth = context.journal().depth() - 1;
            let mut sender = gate.caller(origin, origin, asking_depth);
            let may_read = sender.regulates(gate.records, inputs.caller)? || sender.reads_for(gate.records, account)?;
            context.chain_mut().note_decision(&sender, true);
            return Ok(B256::with_last_byte(may_read.into()).into());
        }
    };
    if inputs.is_static {
        return Err(Refused::Static);
    }
    context.chain_mut().has_seen_sender |= inputs.caller == origin;
    let gate = context.chain_mut().gate.as_mut().expect(HAS_GATE);
    change.check(gate.records, inputs.caller, revision)?;
    gate.effects.has_changes = true;
    context.journal_mut().log(change.log(inputs.caller));
    Ok(Bytes::new())
}

const HAS_GATE: &str = "only a run with a gate calls the registry";

impl<'i> Request<'i> {
    fn decode(input: &'i [u8], revision: Revision) -> Option<Self> {
        let (selector, data) = input.split_first_chunk::<4>()?;
        let change = match Selector::new(*selector) {
            selector if selector == *MAY_READ_FOR => return abi::address(data, 0).map(Self::MayReadFor),
            selector if selector == *SET_RULES => Change::Rules(abi::address(data, 0)?, text(data, 1)?),
            selector if selector == *SET_MANAGER => Change::Manager(abi::address(data, 0)?, abi::word(data, 1)?),
            selector if selector == *SET_READER => Change::Reader(abi::word(data, 0)?, seconds(data, 1)?),
            selector if selector == *END_LOGINS && revision >= Revision::Fourth => Change::EndOfLogins,
            _ => return None,
        };
        Some(Self::Change(change))
    }
}

impl<'i> Change<'i> {
    /// Checks that `caller` may make this change. A new contract gets its manager after the transaction, so a constructor may set rules.
    fn check(&self, records: Records<'_>, caller: Address, revision: Revision) -> Result<(), Refused> {
        let target = match *self {
            Self::Rules(target, _) | Self::Manager(target, _) => target,
            // Multicall3 has no manager. Any caller could make itself its reader, and read the events that name it.
            Self::Reader(_, until) if until != 0 && records.management(caller)?.manager == Principal::NONE => {
                return Err(Refused::Unmanaged);
            }
            Self::Reader(..) | Self::EndOfLogins => return Ok(()),
        };
        let management = records.management(target)?;
        management.check_manager(caller.into())?;
        if let Self::Rules(_, rules) = self {
            management.check_unpinned()?;
            compile(rules, revision).map_err(|_| Refused::RulesInvalid)?;
        }
        Ok(())
    }

    fn log(&self, caller: Address) -> Log {
        let (topics, data) = match *self {
            Self::Rules(target, rules) => {
                (vec![*RULES_SET, target.into_word()], abi::with_bytes(&[], rules.as_bytes()))
            }
            Self::Manager(target, manager) => (vec![*MANAGER_SET, target.into_word()], manager.to_vec()),
            Self::Reader(reader, until) => {
                (vec![*READER_SET, caller.into_word(), reader], U256::from(until).to_be_bytes_vec())
            }
            Self::EndOfLogins => (vec![*LOGINS_ENDED, caller.into_word()], Vec::new()),
        };
        Log::new_unchecked(REGISTRY, topics, data.into())
    }

    /// Reads what [`Self::log`] has written. Also returns the account that the change is about.
    fn from_log(log: &'i Log) -> Option<(Address, Self)> {
        let data = &log.data.data[..];
        let account = Address::from_word(*log.topics().get(1)?);
        let change = match *log.topics() {
            [event, _] if event == *RULES_SET => Self::Rules(account, text(data, 0)?),
            [event, _] if event == *MANAGER_SET => Self::Manager(account, abi::word(data, 0)?),
            [event, _, reader] if event == *READER_SET => Self::Reader(reader, seconds(data, 0)?),
            [event, _] if event == *LOGINS_ENDED => Self::EndOfLogins,
            _ => return None,
        };
        Some((account, change))
    }
}

/// Writes the changes that the registry has accepted during a transaction with these logs.
pub(crate) fn apply(editor: &mut Editor<'_, '_>, logs: &[Log], revision: Revision) -> Result<(), StateError> {
    const DAMAGED: StateError = StateError::Damaged("log of the registry");
    for log in logs.iter().filter(|log| log.address == REGISTRY) {
        match Change::from_log(log).ok_or(DAMAGED)? {
            (_, Change::Rules(target, rules)) => set_rules(editor, target, rules, revision).map_err(|_| DAMAGED)?,
            (_, Change::Manager(target, manager)) => editor.set_manager(target, Principal(manager.0))?,
            (account, Change::Reader(reader, until)) => {
                editor.name_reader(account, Principal(reader.0), until, revision)
            }
            (account, Change::EndOfLogins) => editor.end_logins(account)?,
        }
    }
    Ok(())
}

/// Attaches rules in JSON to `contract`, or makes it public.
pub(crate) fn set_rules(
    editor: &mut Editor<'_, '_>,
    contract: Address,
    rules: &str,
    revision: Revision,
) -> Result<(), RulesError> {
    editor.set_table(contract, compile(rules, revision)?.as_ref());
    if is_public_factory(rules, revision) {
        editor.make_offspring_public(contract);
    }
    Ok(())
}

/// The table of rules in JSON; `None` for an empty text, and for [`PUBLIC_FACTORY`].
pub(crate) fn compile(rules: &str, revision: Revision) -> Result<Option<Table>, RulesError> {
    if rules.is_empty() || is_public_factory(rules, revision) {
        return Ok(None);
    }
    Rules::from_json_in(rules, revision)?.compile_in(revision).map(Some)
}

fn is_public_factory(rules: &str, revision: Revision) -> bool {
    revision >= Revision::Fifth && rules == format!("\"{PUBLIC_FACTORY}\"")
}

fn text(data: &[u8], index: usize) -> Option<&str> {
    str::from_utf8(abi::bytes(data, index)?).ok()
}

fn seconds(data: &[u8], index: usize) -> Option<u64> {
    U256::from_be_bytes(abi::word(data, index)?.0).try_into().ok()
}
