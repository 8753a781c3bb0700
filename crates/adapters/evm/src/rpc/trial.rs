//! Trials that decide whether a function of a preset may be open to everyone.
//!
//! Libraries check the conditions of a transfer in different orders. If a token compares a guess with the balance or the owner before it
//! checks the caller, its error confirms the guess. So presets keep these functions from rivals, and a trial of the real contract opens them:
//!
//! 1. It finds the storage that a closed view reads for an invented holding, and makes two states that differ only there.
//! 2. A rival calls the function in both, with right and wrong guesses. Result, output and gas must be equal.
//! 3. Each call must succeed, or fail for lack of an approval: the holder's approval must change its outcome. Otherwise, something else has
//!    stopped it, such as a pause or a list of investors, and a later call for a real holder would reach code that the trial has not seen.
//!
//! The invented accounts have no keys, and the trial changes only the storage of the contract itself. So it shows nothing of real holders.

use std::collections::BTreeSet;

use alloy_primitives::{Address, B256, Bytes, U256, address, uint};
use revm::context::result::ResultAndState;
use revm::inspector::NoOpInspector;

use super::error::RpcError;
use super::reader::Reader;
use super::simulation::Simulation;
use crate::access_rules::table::Subject;
use crate::access_rules::{EVERYONE, Entry, Rules};
use crate::formats::abi;

/// The token standards whose presets have functions that need a trial.
#[derive(Clone, Copy)]
enum Standard {
    Erc20,
    Erc721,
    Erc1155,
}

/// A function that a trial may open.
struct Candidate {
    /// The key of its entry in the preset.
    entry: &'static str,
    /// The rival's inputs. The first one needs an approval.
    inputs: Vec<Bytes>,
}

/// The contract with an invented holding, in two states.
struct Trial<'a> {
    reader: &'a Reader<'a>,
    contract: Address,
    standard: Standard,
    /// The slots that have the holding.
    slots: BTreeSet<U256>,
}

/// What a caller can observe.
#[derive(PartialEq, Eq)]
struct Observation {
    is_success: bool,
    output: Bytes,
    gas: u64,
}

/// Opens each function of the preset that `rules` do not decide themselves, if it passes its trial.
pub(super) fn open_safe_functions(reader: &Reader<'_>, contract: Address, rules: &mut Rules) -> Result<(), RpcError> {
    let Some(standard) = Standard::of(rules) else { return Ok(()) };
    let decided: BTreeSet<Subject> = rules.own_subjects()?.into_iter().map(|(_, subject)| subject).collect();
    let mut candidates = standard.candidates();
    candidates.retain(|candidate| !decided.contains(&candidate.subject()));
    if candidates.is_empty() {
        return Ok(());
    }
    let Some(trial) = Trial::prepare(reader, contract, standard)? else { return Ok(()) };
    for candidate in candidates {
        if trial.is_safe(&candidate)? {
            rules.functions.insert(candidate.entry.into(), Entry::Allow(vec![EVERYONE.into()]));
        }
    }
    Ok(())
}

/// Says what follows for honest users if the expanded `rules` keep functions of their preset from rivals.
pub(super) fn warnings(rules: &Rules) -> Vec<String> {
    let is_closed = |entry: &str| {
        rules.functions.get(entry).is_some_and(|entry| !entry.allowed().iter().any(|word| word == EVERYONE))
    };
    let consequences: &[(&str, &str)] = match Standard::of(rules) {
        Some(Standard::Erc721) => &[(TRANSFER_FROM, OWNERS_IN_TRANSFERS), (APPROVE, OWNERS_IN_APPROVALS)],
        Some(Standard::Erc1155) => &[(TRANSFER_ONE, BALANCES_IN_SAFE_TRANSFERS)],
        Some(Standard::Erc20) | None => &[(TRANSFER_FROM, BALANCES_IN_TRANSFERS)],
    };
    consequences.iter().filter(|(entry, _)| is_closed(entry)).map(|(_, warning)| (*warning).to_owned()).collect()
}

impl<'a> Trial<'a> {
    /// `None` if the contract does not keep the holding in slots of its own that its view reads.
    fn prepare(reader: &'a Reader<'a>, contract: Address, standard: Standard) -> Result<Option<Self>, RpcError> {
        let mut trial = Self { reader, contract, standard, slots: BTreeSet::new() };
        let own_slots = trial.slots_read_for(HOLDER, TOKEN_ID)?;
        let other_slots = trial.slots_read_for(OTHER_HOLDER, TOKEN_ID + U256::ONE)?;
        trial.slots = &own_slots - &other_slots;

        let view = standard.view(HOLDER, TOKEN_ID);
        let [one, other] = standard.holdings();
        let seen_in_one = observe(&mut trial.state_with(one)?, HOLDER, &view)?;
        let seen_in_other = observe(&mut trial.state_with(other)?, HOLDER, &view)?;
        let states_differ = seen_in_one.is_success && seen_in_one.output != seen_in_other.output;
        Ok(states_differ.then_some(trial))
    }

    fn is_safe(&self, candidate: &Candidate) -> Result<bool, RpcError> {
        let [one, other] = self.standard.holdings();
        let mut state = self.state_with(one)?;
        let mut other_state = self.state_with(other)?;
        let mut approved_state = self.state_with(one)?;
        let approval = run(&mut approved_state, HOLDER, &self.standard.approval())?;
        approved_state.scratch.commit(approval.state);
        // A contract that lets a rival take the holding, or ignores the call, has shown nothing of its checks.
        if observe(&mut state, RIVAL, &candidate.inputs[0])?.is_success {
            return Ok(false);
        }
        for input in &candidate.inputs {
            let seen = observe(&mut state, RIVAL, input)?;
            if seen != observe(&mut other_state, RIVAL, input)? {
                return Ok(false);
            }
            if seen.is_success {
                continue;
            }
            let seen_with_approval = observe(&mut approved_state, RIVAL, input)?;
            let has_lacked_approval = seen_with_approval.is_success || seen_with_approval.output != seen.output;
            if !has_lacked_approval {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn slots_read_for(&self, holder: Address, token_id: U256) -> Result<BTreeSet<U256>, RpcError> {
        let mut state = Simulation::examination(self.reader, self.contract, Bytes::new())?;
        let outcome = run(&mut state, holder, &self.standard.view(holder, token_id))?;
        let storage = outcome.state.get(&self.contract).map(|contract| &contract.storage);
        Ok(storage.into_iter().flat_map(|storage| storage.keys().copied()).collect())
    }

    /// The latest state with `word` in the slots of the holding.
    fn state_with(&self, word: U256) -> Result<Simulation<'a>, RpcError> {
        let mut state = Simulation::examination(self.reader, self.contract, Bytes::new())?;
        state.scratch.change(self.contract)?.slots.extend(self.slots.iter().map(|slot| (*slot, word)));
        Ok(state)
    }
}

fn run(state: &mut Simulation<'_>, caller: Address, input: &Bytes) -> Result<ResultAndState, RpcError> {
    state.tx.caller = caller;
    state.tx.data = input.clone();
    state.inspect(&mut NoOpInspector)
}

fn observe(state: &mut Simulation<'_>, caller: Address, input: &Bytes) -> Result<Observation, RpcError> {
    let result = run(state, caller, input)?.result;
    // Older tokens report a failure by returning false.
    let returns_false = result.output().is_some_and(|output| output[..] == B256::ZERO[..]);
    let is_success = result.is_success() && !returns_false;
    let gas = result.gas().total_gas_spent();
    Ok(Observation { is_success, gas, output: result.into_output().unwrap_or_default() })
}

impl Candidate {
    fn subject(&self) -> Subject {
        Subject::of_call(&self.inputs[0]).0.expect("each input begins with a selector")
    }
}

impl Standard {
    fn of(rules: &Rules) -> Option<Self> {
        match rules.preset.as_deref()? {
            "erc20" => Some(Self::Erc20),
            "erc721" => Some(Self::Erc721),
            "erc1155" => Some(Self::Erc1155),
            _ => None,
        }
    }

    /// The input of the closed view that shows a holding.
    fn view(self, holder: Address, token_id: U256) -> Bytes {
        match self {
            Self::Erc20 => input("balanceOf(address)", &[holder.into_word()]),
            Self::Erc721 => input("ownerOf(uint256)", &[token_id.into()]),
            Self::Erc1155 => input("balanceOf(address,uint256)", &[holder.into_word(), token_id.into()]),
        }
    }

    /// The stored word of the holding in the two states. In the first, the holder can afford each guess.
    fn holdings(self) -> [U256; 2] {
        match self {
            Self::Erc20 | Self::Erc1155 => [U256::from(u64::MAX), U256::ZERO],
            Self::Erc721 => [HOLDER, OTHER_HOLDER].map(|owner| owner.into_word().into()),
        }
    }

    /// The input with which the holder lets the rival use its holding.
    fn approval(self) -> Bytes {
        match self {
            Self::Erc20 => input("approve(address,uint256)", &[RIVAL.into_word(), number(u64::MAX)]),
            Self::Erc721 | Self::Erc1155 => input("setApprovalForAll(address,bool)", &[RIVAL.into_word(), number(1)]),
        }
    }

    fn candidates(self) -> Vec<Candidate> {
        let [holder, rival] = [HOLDER, RIVAL].map(|account| account.into_word());
        let id = B256::from(TOKEN_ID);
        // A transfer of nothing often needs no approval, and so reaches further checks.
        let by_amount = |entry, encode: &dyn Fn(B256) -> Bytes| Candidate {
            entry,
            inputs: [1, 0].map(|amount| encode(number(amount))).into(),
        };
        // The guess of the owner is right in one state, and that of the rival in none.
        let by_owner = |entry, signature, tail: &[B256]| Candidate {
            entry,
            inputs: [holder, rival].map(|from| input(signature, &[&[from, rival, id], tail].concat())).into(),
        };
        match self {
            Self::Erc20 => vec![by_amount(TRANSFER_FROM, &|amount| {
                input("transferFrom(address,address,uint256)", &[holder, rival, amount])
            })],
            Self::Erc721 => vec![
                by_owner(TRANSFER_FROM, "transferFrom(address,address,uint256)", &[]),
                by_owner(SAFE_TRANSFER, "safeTransferFrom(address,address,uint256)", &[]),
                by_owner(
                    SAFE_TRANSFER_WITH_DATA,
                    "safeTransferFrom(address,address,uint256,bytes)",
                    &[offset(4), EMPTY],
                ),
                Candidate {
                    entry: APPROVE,
                    inputs: [rival, holder].map(|to| input("approve(address,uint256)", &[to, id])).into(),
                },
            ],
            Self::Erc1155 => vec![
                by_amount(TRANSFER_ONE, &|amount| {
                    let signature = "safeTransferFrom(address,address,uint256,uint256,bytes)";
                    input(signature, &[holder, rival, id, amount, offset(5), EMPTY])
                }),
                by_amount(TRANSFER_MANY, &|amount| {
                    let signature = "safeBatchTransferFrom(address,address,uint256[],uint256[],bytes)";
                    let head = [holder, rival, offset(5), offset(7), offset(9)];
                    input(signature, &[head, [number(1), id, number(1), amount, EMPTY]].concat())
                }),
            ],
        }
    }
}

fn input(signature: &str, words: &[B256]) -> Bytes {
    abi::selector(signature).into_iter().chain(words.iter().flat_map(|word| word.0)).collect()
}

fn number(value: u64) -> B256 {
    U256::from(value).into()
}

/// The offset of the word with this index.
fn offset(index: u64) -> B256 {
    number(32 * index)
}

/// The length of an empty value of the type `bytes`.
const EMPTY: B256 = B256::ZERO;

const HOLDER: Address = address!("0x000000000000000000000000000000000000c0c1");
const OTHER_HOLDER: Address = address!("0x000000000000000000000000000000000000c0c2");
pub(super) const RIVAL: Address = address!("0x000000000000000000000000000000000000c0c3");

/// An ID that no real token is likely to have.
const TOKEN_ID: U256 = uint!(0xc0c0_c0c0_c0c0_c0c0_U256);

/// The keys of the entries in the presets.
const TRANSFER_FROM: &str = "transferFrom(address from, address, uint256)";
const SAFE_TRANSFER: &str = "safeTransferFrom(address from, address, uint256)";
const SAFE_TRANSFER_WITH_DATA: &str = "safeTransferFrom(address from, address, uint256, bytes)";
const APPROVE: &str = "approve(address, uint256)";
const TRANSFER_ONE: &str = "safeTransferFrom(address from, address, uint256, uint256, bytes)";
const TRANSFER_MANY: &str = "safeBatchTransferFrom(address from, address, uint256[], uint256[], bytes)";

const BALANCES_IN_TRANSFERS: &str = "transferFrom could show balances through its errors, so a spender must be a reader of the token, \
    or a named reader of the holder";
const BALANCES_IN_SAFE_TRANSFERS: &str = "safeTransferFrom could show balances through its errors, so an operator must be a reader of \
    the token, or a named reader of the holder";
const OWNERS_IN_TRANSFERS: &str = "transferFrom could show owners through its errors, so an operator must be a reader of the token, \
    or a named reader of the owner";
const OWNERS_IN_APPROVALS: &str = "approve could show owners through its errors, so only readers may call it; \
    owners use setApprovalForAll instead";
