//! Keeps a protected proxy upgradeable: adds the entries that its admin and the usual tools need.
//!
//! None of them makes an account a reader, and each lets through only those that the contract itself accepts:
//!
//! | contract | entry | open to |
//! |---|---|---|
//! | a proxy with an admin (ERC-1967): OpenZeppelin's transparent ones, and that of hardhat-deploy | the admin's functions | that admin |
//! | a proxy of UUPS, a beacon, a diamond (ERC-2535) | the function that upgrades | everyone, if a trial shows that it checks its caller |
//! | all | the getters that only name code | everyone |
//!
//! An upgrader can still read all data, even by simulating an upgrade. If it is a Safe or a smart account that has no rules, so can every
//! actor, through its preview. So upgrades are let through only where members protect both.

use std::collections::{BTreeMap, BTreeSet};

use alloy_primitives::{Address, B256, Bytes, KECCAK256_EMPTY, U256};
use memchr::memmem::find;
use revm::Inspector;
use revm::bytecode::opcode::CALLER;
use revm::interpreter::Interpreter;
use revm::interpreter::interpreter_types::Jumps as _;

use super::advice::{self, ADMIN_FUNCTIONS};
use super::error::RpcError;
use super::reader::Reader;
use super::simulation::Simulation;
use super::trial::RIVAL;
use crate::access_rules::records::Options;
use crate::access_rules::table::{Principal, Subject};
use crate::access_rules::{EVERYONE, Entry, Rules};
use crate::formats::abi;
use crate::formats::proxy_slots::{ADMIN_SLOTS, BEACON_SLOT, IMPLEMENTATION_SLOT, OLD_IMPLEMENTATION_SLOT};

const UPGRADE_TO: &str = "upgradeTo(address)";
const UPGRADE_TO_AND_CALL: &str = "upgradeToAndCall(address,bytes)";
const DIAMOND_CUT: &str = "diamondCut((address,uint8,bytes4[])[],address,bytes)";
const IMPLEMENTATION: &str = "implementation()";

/// The functions of ERC-173. The owner of such a proxy is its admin. hardhat-deploy asks for it without a `from`.
const OWNER: &str = "owner()";
pub(super) const TRANSFER_OWNERSHIP: &str = "transferOwnership(address)";

/// From these, tools learn which function upgrades a contract, and which code it has.
const GETTERS: [&str; 4] = ["UPGRADE_INTERFACE_VERSION()", "facets()", "facetAddresses()", "facetAddress(bytes4)"];

/// What the slots of ERC-1967 say about a proxy.
#[derive(Clone, Copy)]
pub(super) struct Proxy {
    /// `None` if it has a beacon.
    implementation: Option<Address>,
    admin: Option<Address>,
}

impl Proxy {
    /// `None` if `contract` is no such proxy.
    pub(super) fn at(reader: &Reader<'_>, contract: Address) -> Result<Option<Self>, RpcError> {
        let first_address = |slots: &[U256]| -> Result<Option<Address>, RpcError> {
            for slot in slots {
                let word = reader.store.slot(contract, *slot)?;
                if !word.is_zero() {
                    return Ok(abi::address(B256::from(word).as_slice(), 0));
                }
            }
            Ok(None)
        };
        let implementation = first_address(&[IMPLEMENTATION_SLOT, OLD_IMPLEMENTATION_SLOT])?;
        let is_proxy = implementation.is_some() || first_address(&[BEACON_SLOT])?.is_some();
        let admin = first_address(&ADMIN_SLOTS)?;
        Ok(is_proxy.then_some(Self { implementation, admin }))
    }

    /// Whether the `callers` that an entry lists for `function` may upgrade the proxy: by that function, or as its admin.
    pub(super) fn has_upgraders(self, function: Subject, callers: &[Principal]) -> bool {
        let upgrades = [UPGRADE_TO, UPGRADE_TO_AND_CALL].map(abi::selector).contains(&function.selector());
        upgrades || self.admin.is_some_and(|admin| callers == [Principal::from(admin)])
    }
}

/// The entries that `contract` needs for upgrades; none if it is no proxy or beacon.
pub(super) fn entries(reader: &Reader<'_>, contract: Address) -> Result<Rules, RpcError> {
    let proxy = Proxy::at(reader, contract)?;
    let is_proxy = proxy.is_some();
    let implementation = proxy.and_then(|proxy| proxy.implementation);
    let admin = proxy.and_then(|proxy| proxy.admin);
    let candidates = [&GETTERS[..], &[UPGRADE_TO, UPGRADE_TO_AND_CALL, DIAMOND_CUT, IMPLEMENTATION, OWNER]];
    let in_code = functions_in_code(reader, contract, &candidates.concat())?;

    let mut open: Vec<&str> = GETTERS.into_iter().filter(|getter| in_code.contains(getter)).collect();
    let is_beacon = !is_proxy && in_code.contains(IMPLEMENTATION) && in_code.contains(UPGRADE_TO);
    if is_beacon {
        open.push(IMPLEMENTATION);
    }
    if in_code.contains(DIAMOND_CUT) && in_code.contains(OWNER) {
        open.push(OWNER);
    }
    // The present code is a valid argument, so only the check of the caller can stop the trial. A beacon accepts any contract.
    let code = implementation.unwrap_or(contract).into_word();
    let trials = [
        (UPGRADE_TO, (is_proxy || is_beacon).then(|| code.to_vec())),
        (UPGRADE_TO_AND_CALL, is_proxy.then(|| abi::with_bytes(&[code], &[]))),
        (DIAMOND_CUT, Some(empty_diamond_cut())),
    ];
    for (function, arguments) in trials {
        if let Some(arguments) = arguments.filter(|_| admin.is_none() && in_code.contains(function))
            && checks_caller(reader, contract, function, &arguments)?
        {
            open.push(function);
        }
    }

    let mut rules = Rules { functions: allow(open, EVERYONE), ..Rules::default() };
    if let Some(admin) = admin {
        // The `owner()` of the implementation is not that of the proxy.
        let own_code = reader.store.code(reader.store.running_code_hash(contract)?.unwrap_or(KECCAK256_EMPTY))?;
        let is_own = |function: &&str| find(own_code.original_byte_slice(), &abi::selector(function).0).is_some();
        let transfer = Some(TRANSFER_OWNERSHIP).filter(is_own);
        rules.functions.extend(allow(ADMIN_FUNCTIONS.into_iter().chain(transfer), &admin.to_string()));
        rules.functions.extend(allow(Some(OWNER).filter(is_own), EVERYONE));
    }
    Ok(rules)
}

/// Adds those of the `entries` about which `rules` do not decide themselves. Returns what the manager should know of it.
pub(super) fn add(rules: &mut Rules, entries: &Rules, options: &Options) -> Result<Option<&'static str>, RpcError> {
    let decided: BTreeMap<Subject, bool> = rules
        .own_subjects()?
        .into_iter()
        .map(|(signature, subject)| (subject, rules.functions.get(signature).is_some_and(admits_a_caller)))
        .collect();
    let protects_wallets = options.protects_safes && options.protects_entry_points;
    let upgrades =
        [UPGRADE_TO, UPGRADE_TO_AND_CALL, DIAMOND_CUT].map(|function| Subject::Function(abi::selector(function).0));
    let has_own_upgraders = upgrades.iter().any(|subject| decided.get(subject) == Some(&true));
    let mut warning = has_own_upgraders.then_some(UPGRADERS_READ);
    for (signature, subject) in entries.own_subjects()? {
        if decided.contains_key(&subject) {
            continue;
        }
        if upgrades.contains(&subject) {
            warning.get_or_insert(if protects_wallets { UPGRADERS_READ } else { ONLY_READERS_UPGRADE });
            if !protects_wallets {
                continue;
            }
        }
        rules.functions.insert(signature.to_owned(), entries.functions[signature].clone());
    }
    Ok(warning)
}

fn admits_a_caller(entry: &Entry) -> bool {
    !entry.allowed().is_empty()
}

const UPGRADERS_READ: &str = "the accounts that may upgrade this contract can read all its data, even by simulating an upgrade; \
    if one of them is a contract that makes calls for anyone, protect it too";
const ONLY_READERS_UPGRADE: &str = "only readers can upgrade this contract, because members have not set both protect_safes and \
    protect_entry_points; to allow another account, which can then read all data, use --allow";

fn allow<'s>(signatures: impl IntoIterator<Item = &'s str>, who: &str) -> BTreeMap<String, Entry> {
    signatures.into_iter().map(|signature| (signature.to_owned(), Entry::Allow(vec![who.to_owned()]))).collect()
}

/// Those of the `functions` that `contract` has, or code to which it forwards them.
pub(super) fn functions_in_code<'f>(
    reader: &Reader<'_>,
    contract: Address,
    functions: &[&'f str],
) -> Result<BTreeSet<&'f str>, RpcError> {
    let listed = Rules { functions: allow(functions.iter().copied(), EVERYONE), ..Rules::default() };
    let missing = advice::missing_entries(reader, contract, &listed)?;
    Ok(functions.iter().copied().filter(|function| !missing.iter().any(|missing| missing == function)).collect())
}

/// Whether a rival's call of `function` fails, after the contract has looked at its caller.
fn checks_caller(reader: &Reader<'_>, contract: Address, function: &str, arguments: &[u8]) -> Result<bool, RpcError> {
    let input = Bytes::from([abi::selector(function).as_slice(), arguments].concat());
    let mut simulation = Simulation::examination(reader, contract, input)?;
    simulation.tx.caller = RIVAL;
    let mut caller_reads = CallerReads::default();
    let result = simulation.view(Some(&mut caller_reads))?;
    Ok(caller_reads.has_read_rival && !result.is_success())
}

/// The arguments of a cut that changes no facet, and calls no initialiser.
fn empty_diamond_cut() -> Vec<u8> {
    let [cuts_offset, input_offset] = [3, 4].map(|index| B256::from(U256::from(32 * index)));
    [cuts_offset, B256::ZERO, input_offset, B256::ZERO, B256::ZERO].concat()
}

#[derive(Default)]
struct CallerReads {
    has_read_rival: bool,
}

impl<C> Inspector<C> for CallerReads {
    fn step(&mut self, interpreter: &mut Interpreter, _: &mut C) {
        self.has_read_rival |= interpreter.bytecode.opcode() == CALLER && interpreter.input.caller_address == RIVAL;
    }
}
