//! What the emitter of a log was when it emitted the log.
//!
//! Whether a log is restricted depends on its emitter's code: members attach tables to code, and code may have `canReadEvent`. That code can
//! change. An account delegates to another contract (EIP-7702), a proxy loses a facet, or CREATE2 fills the address of a contract that has
//! destroyed itself. None of these is a decision to disclose earlier events. So a node also looks at the state after the log's transaction.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use alloy_primitives::{Address, B256, U256};
use revm::state::EvmState;
use synod_kv::State;
use synod_types::{Digest, Seqno};

use crate::error::StateError;
use crate::formats::account::slot_key;
use crate::state::store::Store;

/// What one lookup has learnt about emitters.
#[derive(Default)]
pub(super) struct Emitters {
    /// The earliest known transaction after which a contract had its present code.
    deployed_by: BTreeMap<Address, Seqno>,
    /// The last delegation that was looked up for an account, with its transaction. All logs of that transaction need it.
    last_delegations: BTreeMap<Address, (Seqno, Option<B256>)>,
    /// The tables of code, by its hash.
    code_tables: BTreeMap<Option<B256>, Option<Digest>>,
    /// The searches of the history that have not been paid for.
    search_count: u64,
    /// The probes of the latest state.
    pub(super) latest_probes: BTreeMap<Address, Rc<Probe>>,
    /// The last probe of an earlier state. Lookups follow the order of the chain, so it usually serves the next log too.
    pub(super) earlier_probes: BTreeMap<Address, Rc<Probe>>,
    /// The last transaction for which a contract was judged, and whether its events were public then.
    pub(super) last_verdicts: BTreeMap<Address, (Seqno, bool)>,
}

/// Whether a contract has public events, and the state on which that depends.
#[derive(Default)]
pub(super) struct Probe {
    pub(super) contract: Address,
    pub(super) is_public: bool,
    /// The accounts that the call of `canReadEvent` has reached.
    pub(super) reached: BTreeSet<Address>,
    /// Whether the calls have read the storage of other contracts, such as a beacon.
    ///
    /// Those slots are not noted. A rival's contract could read a victim's balance in its probe, and the work of a later lookup would
    /// show whether that balance has changed between two logs.
    pub(super) reads_other_storage: bool,
    codes: BTreeMap<Address, Option<B256>>,
    /// The words in the contract's own storage.
    slots: BTreeMap<U256, U256>,
}

impl Emitters {
    /// Returns and resets the number of searches of the history.
    pub(super) fn take_search_count(&mut self) -> u64 {
        std::mem::take(&mut self.search_count)
    }

    /// Like [`Store::table_of_code`], which may search the code.
    pub(super) fn table_of_code(
        &mut self,
        store: &Store<'_, State>,
        hash: Option<B256>,
    ) -> Result<Option<Digest>, StateError> {
        if let Some(known) = self.code_tables.get(&hash) {
            return Ok(*known);
        }
        let table = store.table_of_code(hash)?;
        self.code_tables.insert(hash, table);
        Ok(table)
    }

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

    /// Whether the code and the slots that `probe` has noted were the same after the transaction `seqno`.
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
        for (slot, word) in &probe.slots {
            let written_at = store.view.version(&store.maps.storage, &slot_key(probe.contract, *slot));
            let is_unchanged = written_at.is_some_and(|written_at| written_at <= seqno);
            let state = if is_unchanged { *store } else { self.search(store, seqno) };
            if state.slot(probe.contract, *slot)? != *word {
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
        // An account that had code at the end of a transaction keeps a nonce for ever (EIP-161, EIP-6780). A genesis can give code without one.
        let present = store.account(account)?;
        let Some(present) = present.filter(|present| present.nonce > 0 || present.code_hash.is_some()) else {
            return Ok(None);
        };
        let written_at = store.view.version(&store.maps.accounts, account.as_slice());
        let is_unchanged = written_at.is_some_and(|written_at| written_at <= seqno);
        let was_deployed = self.deployed_by.get(&account).is_some_and(|deployed_by| *deployed_by <= seqno);
        if is_unchanged || was_deployed {
            return Ok(present.code_hash);
        }
        if let Some(&(looked_up, earlier)) = self.last_delegations.get(&account)
            && looked_up == seqno
        {
            return Ok(earlier);
        }
        let earlier = self.search(store, seqno).account(account)?.and_then(|earlier| earlier.code_hash);
        // Only a delegation can change once its transaction has ended.
        if let Some(hash) = earlier
            && !store.code(hash)?.is_eip7702()
        {
            self.deployed_by.insert(account, seqno);
        } else {
            self.last_delegations.insert(account, (seqno, earlier));
        }
        Ok(earlier)
    }

    /// The state after the transaction `seqno`, for one lookup.
    fn search<'a>(&mut self, store: &Store<'a, State>, seqno: Seqno) -> Store<'a, State> {
        self.search_count += 1;
        after(store, seqno)
    }
}

impl Probe {
    /// A probe of `contract` that has not found its events public yet.
    pub(super) fn new(contract: Address) -> Self {
        Self { contract, ..Self::default() }
    }

    /// Whether the noted code and slots have been the same ever since the start of the transaction `seqno`. `store` has the latest state.
    ///
    /// Unlike [`Emitters::held_after`], this also excludes a change that was undone later. It is false wherever the state cannot prove that.
    pub(super) fn has_held_since(&self, store: &Store<'_, State>, seqno: Seqno) -> Result<bool, StateError> {
        let earlier = Store { before: Some(seqno), ..*store };
        for (account, code) in &self.codes {
            if can_delegate(store, *account)? {
                return Ok(false);
            }
            // Any other account gets code only once, so it is enough to compare both ends.
            if earlier.account(*account)?.and_then(|account| account.code_hash) != *code {
                return Ok(false);
            }
        }
        for slot in self.slots.keys() {
            // An empty slot has no version. It may have named a facet with the rule until the latest transaction.
            let written_at = store.view.version(&store.maps.storage, &slot_key(self.contract, *slot));
            if written_at.is_none_or(|written_at| written_at >= seqno) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Notes that the probe has looked at the code of `account`.
    pub(super) fn note_code(&mut self, account: Address, hash: Option<B256>) {
        self.codes.insert(account, hash);
    }

    /// Notes the code and the storage that a call has read.
    pub(super) fn note_call(&mut self, read: &EvmState) {
        for (address, account) in read {
            self.note_code(*address, (!account.info.is_empty_code_hash()).then_some(account.info.code_hash));
            if *address == self.contract {
                self.slots.extend(account.storage.iter().map(|(slot, word)| (*slot, word.original_value())));
            } else if !account.storage.is_empty() {
                self.reads_other_storage = true;
            }
        }
    }
}

/// Whether `account` has a delegate (EIP-7702), or may have had one. Each delegation raises the nonce.
fn can_delegate(store: &Store<'_, State>, account: Address) -> Result<bool, StateError> {
    let Some(account) = store.account(account)? else { return Ok(false) };
    match account.code_hash {
        Some(hash) => Ok(store.code(hash)?.is_eip7702()),
        None => Ok(account.nonce > 0),
    }
}

/// The accounts and the storage after the transaction `seqno`.
pub(super) fn after<'a>(store: &Store<'a, State>, seqno: Seqno) -> Store<'a, State> {
    Store { before: Some(seqno.next()), ..*store }
}
