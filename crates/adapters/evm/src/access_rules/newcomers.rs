//! The contracts that a run has created. Their tables are written only after the transaction.
//!
//! Money can be paid to an address before it has code. A rival could deploy that code in a simulation, and ask it at once what it holds.
//! So such a contract [hides its views](super::start) from the start, except from its creator and from its organisation's own frames.

use std::cell::RefCell;
use std::collections::BTreeMap;

use alloy_primitives::{Address, B256, Bytes};
use revm::state::{Account, EvmState};

use super::SAFE_CODE_HASHES;
use super::entry_point::is_account_code;
use super::records::Records;
use super::start::Offspring;
use crate::error::StateError;
use crate::formats::proxy_slots::IMPLEMENTATION_SLOT;

#[derive(Clone, Debug, Default)]
pub(crate) struct Newcomers {
    /// It includes creations that have failed or reverted.
    contracts: BTreeMap<Address, Newcomer>,
    /// Whether the code with this hash is a smart account's, so that a run searches each code once.
    account_codes: RefCell<BTreeMap<B256, bool>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Newcomer {
    /// `None` for the contract of a creation transaction.
    pub(crate) creator: Option<Address>,
    /// Whether one of the organisation's own frames has created it.
    pub(crate) is_own: bool,
    /// Whether it is the organisation's own, and no other sender could have created it at its address.
    pub(crate) is_exclusive: bool,
    /// Whether an earlier call of the same simulation has created it.
    pub(crate) is_earlier: bool,
    /// Whether that earlier call has shown it to be a wallet. Later calls may not load its implementation.
    pub(crate) is_earlier_wallet: bool,
    /// The hash and the code of its first DELEGATECALL: for a proxy, its implementation.
    pub(crate) delegate: Option<(B256, Bytes)>,
}

impl Newcomer {
    /// The contract of a creation transaction.
    pub(crate) const OUTERMOST: Self = Self {
        creator: None,
        is_own: true,
        is_exclusive: true,
        is_earlier: false,
        is_earlier_wallet: false,
        delegate: None,
    };
}

impl Newcomers {
    pub(crate) fn get(&self, contract: Address) -> Option<&Newcomer> {
        self.contracts.get(&contract)
    }

    /// Notes a creation. If an earlier one at the same address has reverted, the code may differ, so both must come from own frames.
    pub(crate) fn add(&mut self, contract: Address, newcomer: Newcomer) {
        let Newcomer { is_own, is_exclusive, .. } = newcomer;
        let noted = self.contracts.entry(contract).or_insert(newcomer);
        noted.is_own &= is_own;
        noted.is_exclusive &= is_exclusive;
    }

    /// Notes that `contract` runs other code on its own storage.
    pub(crate) fn note_delegate(&mut self, contract: Address, code: impl FnOnce() -> (B256, Bytes)) {
        if let Some(newcomer) = self.contracts.get_mut(&contract) {
            newcomer.delegate.get_or_insert_with(code);
        }
    }

    /// Whether `contract` is a smart account or a Safe, also behind a proxy. `state` has the accounts of the run.
    pub(crate) fn is_wallet(&self, state: &EvmState, contract: Address) -> bool {
        let is_account = |(hash, code): (B256, &[u8])| {
            *self.account_codes.borrow_mut().entry(hash).or_insert_with(|| is_account_code(code))
        };
        let is_known = self.get(contract).is_some_and(|newcomer| match &newcomer.delegate {
            _ if newcomer.is_earlier_wallet => true,
            Some((hash, code)) => SAFE_CODE_HASHES.contains(hash) || is_account((*hash, &code[..])),
            None => false,
        });
        is_known || codes(state, contract).any(is_account)
    }

    /// What the factory of `contract` has decided for it, both within the run and afterwards. No factory decides about a wallet.
    pub(crate) fn offspring(
        &self,
        records: Records<'_>,
        state: &EvmState,
        contract: Address,
    ) -> Result<Option<Offspring>, StateError> {
        let Some(creator) = self.get(contract).and_then(|newcomer| newcomer.creator) else { return Ok(None) };
        Ok(records.offspring(creator)?.filter(|_| !self.is_wallet(state, contract)))
    }

    /// The same contracts for the next call of a simulation. `state` has the accounts of the latest call.
    #[must_use]
    pub(crate) fn for_next_call(mut self, state: &EvmState) -> Self {
        for (contract, newcomer) in self.contracts.clone() {
            if newcomer.is_earlier || state.get(&contract).is_some_and(Account::is_created) {
                let is_earlier_wallet = self.is_wallet(state, contract);
                self.contracts.insert(contract, Newcomer { is_earlier: true, is_earlier_wallet, ..newcomer });
            } else {
                self.contracts.remove(&contract);
            }
        }
        self
    }
}

/// The code of `contract` and that of its implementation (ERC-1967), with their hashes, as far as the run has loaded them.
///
/// A proxy loads the code of its implementation when it checks that there is any.
pub(crate) fn codes(state: &EvmState, contract: Address) -> impl Iterator<Item = (B256, &[u8])> {
    let account = state.get(&contract);
    let slot = account.and_then(|account| account.storage.get(&IMPLEMENTATION_SLOT));
    let implementation = slot.and_then(|word| state.get(&Address::from_word(word.present_value.into())));
    account.into_iter().chain(implementation).filter_map(|account| {
        let code = account.info.code.as_ref().filter(|code| !code.is_empty())?;
        Some((account.info.code_hash, code.original_byte_slice()))
    })
}
