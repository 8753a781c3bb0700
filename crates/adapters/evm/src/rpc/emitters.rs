//! What the emitter of a log was when it emitted the log.
//!
//! Whether a log is restricted depends on its emitter's code: members attach tables to code, and code may have `canReadEvent`. That code can
//! change. An account delegates to another contract (EIP-7702), a proxy loses a facet, or CREATE2 fills the address of a contract that has
//! destroyed itself. None of these is a decision to disclose earlier events. So a node also looks at the state after the log's transaction.

use std::collections::BTreeMap;
use std::rc::Rc;

use alloy_primitives::{Address, B256, U256};
use revm::state::EvmState;
use synod_kv::State;
use synod_types::Seqno;

use crate::error::StateError;
use crate::formats::account::slot_key;
use crate::state::store::Store;

/// What one lookup has learnt about emitters.
#[derive(Default)]
pub(super) struct Emitters {
    /// The earliest known transaction after which a contract had its present code.
    deployed_by: BTreeMap<Address, Seqno>,
    /// The probes of the latest state.
    pub(super) latest_probes: BTreeMap<Address, Rc<Probe>>,
    /// The last probe of an earlier state. Lookups follow the order of the chain, so it usually serves the next log too.
    pub(super) earlier_probes: BTreeMap<Address, Rc<Probe>>,
}

/// Whether a contract has public events, and the state on which that depends.
#[derive(Default)]
pub(super) struct Probe {
    pub(super) is_public: bool,
    codes: BTreeMap<Address, Option<B256>>,
    slots: BTreeMap<(Address, U256), U256>,
}

impl Emitters {
    /// The hash of the code that `account` ran after the transaction `seqno`. `store` has the latest state.
    pub(super) fn code_after(
        &mut self,
        store: &Store<'_, State>,
        account: Address,
        seqno: Seqno,
    ) -> Result<Option<B256>, StateError> {
        let Some(hash) = self.own_code_after(store, account, seqno)? else { return Ok(None) };
        match store.code(hash)?.eip7702_address() {
            Some(delegate) => self.own_code_after(store, delegate, seqno),
            None => Ok(Some(hash)),
        }
    }

    /// Whether `probe` would have had the same result after the transaction `seqno`.
    pub(super) fn held_after(
        &mut self,
        store: &Store<'_, State>,
        probe: &Probe,
        seqno: Seqno,
    ) -> Result<bool, StateError> {
        for (account, code) in &probe.codes {
            if self.own_code_after(store, *account, seqno)? != *code {
                return Ok(false);
            }
        }
        for ((account, slot), word) in &probe.slots {
            let written_at = store.view.version(&store.maps.storage, &slot_key(*account, *slot));
            let is_unchanged = written_at.is_some_and(|written_at| written_at <= seqno);
            let state = if is_unchanged { *store } else { after(store, seqno) };
            if state.slot(*account, *slot)? != *word {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Earlier values may be on disk, so this reads them only where the present one proves nothing.
    fn own_code_after(
        &mut self,
        store: &Store<'_, State>,
        account: Address,
        seqno: Seqno,
    ) -> Result<Option<B256>, StateError> {
        // An account that had code at the end of a transaction has a nonce, so it exists for ever (EIP-6780).
        let Some(present) = store.account(account)? else { return Ok(None) };
        let written_at = store.view.version(&store.maps.accounts, account.as_slice());
        let is_unchanged = written_at.is_some_and(|written_at| written_at <= seqno);
        let was_deployed = self.deployed_by.get(&account).is_some_and(|deployed_by| *deployed_by <= seqno);
        if is_unchanged || was_deployed {
            return Ok(present.code_hash);
        }
        let earlier = after(store, seqno).account(account)?.and_then(|earlier| earlier.code_hash);
        // Only a delegation can change once its transaction has ended.
        if let Some(hash) = earlier
            && !store.code(hash)?.is_eip7702()
        {
            self.deployed_by.insert(account, seqno);
        }
        Ok(earlier)
    }
}

impl Probe {
    /// Notes that the probe has looked at the code of `account`.
    pub(super) fn note_code(&mut self, account: Address, hash: Option<B256>) {
        self.codes.insert(account, hash);
    }

    /// Notes the code and the storage that a call has read.
    pub(super) fn note_call(&mut self, read: &EvmState) {
        for (address, account) in read {
            self.note_code(*address, (!account.info.is_empty_code_hash()).then_some(account.info.code_hash));
            self.slots.extend(account.storage.iter().map(|(slot, word)| ((*address, *slot), word.original_value())));
        }
    }

    /// The number of storage slots on which the result depends.
    pub(super) fn slot_count(&self) -> usize {
        self.slots.len()
    }
}

/// The accounts and the storage after the transaction `seqno`.
pub(super) fn after<'a>(store: &Store<'a, State>, seqno: Seqno) -> Store<'a, State> {
    Store { before: Some(seqno.next()), ..*store }
}
