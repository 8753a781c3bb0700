//! Live instances that continue an imported chain.
//!
//! One actor imports the chain, and members then vote on the hash of its last block. Nodes verify that the blocks form one
//! chain from block 0, and that the first and the last state have the roots in their blocks. The actor still chooses the forks of old blocks.

use alloy_consensus::Header;
use alloy_primitives::{Address, B256, KECCAK256_EMPTY, U256};
use alloy_trie::TrieAccount;
use alloy_trie::root::{state_root_unhashed, storage_root_unhashed};
use revm::primitives::hardfork::SpecId;
use synod_kv::{Lookup, Tx};

use crate::account::{Account, slot_key, word_decode};
use crate::block_extras::BlockExtras;
use crate::chain::Chain;
use crate::code_cache::CodeCache;
use crate::error::StateError;
use crate::instance::{Instance, Kind};
use crate::maps::Maps;
use crate::meter;
use crate::store::{self, OPEN, Store, between};

/// The most accounts and slots of an import that a live instance can continue. Nodes hash them in one call: some 0.2 s.
const VERIFIED_ENTRIES_MAX: usize = 100_000;

/// The work for hashing one of them.
const ENTRY_GAS: u64 = 2_000;

/// Key in the meta map, there if a block does not follow the one before it.
const GAP: &[u8] = b"gap";

/// Key in the meta map, there if the complete import is verified.
const VERIFIED: &[u8] = b"verified";

impl Chain {
    /// Notes if a block is neither a child of the head, nor block 0 with the allocated state, or if its uncles are unknown.
    pub(crate) fn note_gap(
        &self,
        tx: &mut Tx<'_>,
        codes: &CodeCache,
        header: &Header,
        extras: &BlockExtras,
    ) -> Result<(), StateError> {
        let store = self.store(&*tx, codes);
        let parent = store.head()?.map(|_| store.latest()).transpose()?;
        let follows = match parent {
            Some(parent) => (parent.number.checked_add(1), parent.hash) == (Some(header.number), header.parent_hash),
            None => header.number == 0 && state_root(store)? == Some(header.state_root),
        };
        if !follows || extras.uncles_hash().is_none() {
            tx.put(&self.maps.meta, GAP, [1]);
        }
        Ok(())
    }

    /// Verifies a complete import. Returns whether a live instance can continue it.
    pub(crate) fn verify(&self, tx: &mut Tx<'_>, codes: &CodeCache) -> Result<bool, StateError> {
        let maps = &self.maps;
        if tx.has(&maps.meta, GAP) || tx.has(&maps.meta, OPEN) {
            return Ok(false);
        }
        // The head itself may be on disk by now.
        let Some(expected) = tx.get(&maps.meta, STATE_ROOT).cloned() else { return Ok(false) };
        let is_verified = state_root(self.store(&*tx, codes))?.is_some_and(|root| root == expected.as_slice());
        if is_verified {
            tx.put(&maps.meta, VERIFIED, [1]);
        }
        Ok(is_verified)
    }
}

/// Key in the meta map: the state root in the header of an import's latest block.
pub(crate) const STATE_ROOT: &[u8] = b"state root";

/// `None` if the state is too large.
fn state_root(Store { view, maps, .. }: Store<'_, impl Lookup>) -> Result<Option<B256>, StateError> {
    let count = |map| view.range(map, ..).take(VERIFIED_ENTRIES_MAX + 1).count();
    let entries = count(&maps.accounts) + count(&maps.storage);
    meter::spend_each(entries, ENTRY_GAS);
    if entries > VERIFIED_ENTRIES_MAX {
        return Ok(None);
    }
    let mut accounts = Vec::new();
    for (address, record) in view.range(&maps.accounts, ..) {
        let address = Address::try_from(address).map_err(|_| StateError::Damaged("address"))?;
        let Account { nonce, balance, code_hash } = Account::decode(record.as_slice())?;
        let (from, to) = (slot_key(address, U256::ZERO), slot_key(address, U256::MAX));
        let mut slots = Vec::new();
        for (key, word) in view.range(&maps.storage, between(&from, &to)) {
            slots.push((B256::from_slice(&key[size_of::<Address>()..]), word_decode(word.as_slice())?));
        }
        let (storage_root, code_hash) = (storage_root_unhashed(slots), code_hash.unwrap_or(KECCAK256_EMPTY));
        accounts.push((address, TrieAccount { nonce, balance, storage_root, code_hash }));
    }
    Ok(Some(state_root_unhashed(accounts)))
}

/// `live` after the import with this name, whose last block must have the hash `head`. The error contains the reason.
pub(crate) fn continued(
    view: &impl Lookup,
    name: &str,
    head: B256,
    live: Instance,
    fork: SpecId,
) -> Result<Instance, String> {
    let import = store::instance(view, name).ok().flatten();
    let import = import.filter(|import| matches!(import.kind, Kind::Historic { complete: true, .. }));
    let import = import.ok_or("there is no complete import of this name")?;
    let maps = Maps::of(name, &import);
    if !view.has(&maps.meta, VERIFIED) {
        return Err("the import is not verified".into());
    }
    let last = Store { view, maps: &maps, codes: &CodeCache::default(), before: None }.latest();
    let last = last.map_err(|error| error.to_string())?;
    if (last.hash, import.chain_id) != (head, live.chain_id) {
        return Err(format!("the import ends with block {} of chain {}", last.hash, import.chain_id));
    }
    if fork < import.fork_at(last.number, last.timestamp) || !import.forks.can_be_raised() {
        return Err("the import has a later fork, or too many".into());
    }
    Ok(Instance { forks: import.forks.raised(last.number + 1, fork), imported: Some(last.number), ..live })
}
