//! The contracts that a run has created. Their tables are written only after the transaction.
//!
//! Money can be paid to an address before it has code. A rival could deploy that code in a simulation, and ask it at once what it holds.
//! So such a contract [hides its views](super::start) from the start, except from its creator and from its organisation's own frames.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256, Bytes};

/// The new contracts by their addresses. It includes creations that have failed or reverted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Newcomers(BTreeMap<Address, Newcomer>);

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
    /// The hash and the code of its first DELEGATECALL: for a proxy, its implementation.
    pub(crate) delegate: Option<(B256, Bytes)>,
}

impl Newcomer {
    /// The contract of a creation transaction.
    pub(crate) const OUTERMOST: Self =
        Self { creator: None, is_own: true, is_exclusive: true, is_earlier: false, delegate: None };
}

impl Newcomers {
    pub(crate) fn get(&self, contract: Address) -> Option<&Newcomer> {
        self.0.get(&contract)
    }

    /// Notes a creation. A second one at the same address changes nothing, because it fails if the first has succeeded.
    pub(crate) fn add(&mut self, contract: Address, newcomer: Newcomer) {
        self.0.entry(contract).or_insert(newcomer);
    }

    /// Notes that `contract` runs other code on its own storage.
    pub(crate) fn note_delegate(&mut self, contract: Address, code: impl FnOnce() -> (B256, Bytes)) {
        if let Some(newcomer) = self.0.get_mut(&contract) {
            newcomer.delegate.get_or_insert_with(code);
        }
    }

    /// The same contracts for the next call of a simulation. `is_created` says which creations of the latest call have lasted.
    #[must_use]
    pub(crate) fn for_next_call(mut self, is_created: impl Fn(Address) -> bool) -> Self {
        self.0.retain(|contract, newcomer| newcomer.is_earlier || is_created(*contract));
        for newcomer in self.0.values_mut() {
            newcomer.is_earlier = true;
            newcomer.is_own = newcomer.is_exclusive;
        }
        self
    }
}
