//! The leaves and the root of Ethereum's state trie (Yellow Paper, section 4.1).
//!
//! Nodes store no trie: it would take most of a transaction's time, and the ledger has its own receipts. For imported chains,
//! they compute it from the whole state.

use std::collections::BTreeMap;

use alloy_primitives::{Address, B256, KECCAK256_EMPTY, U256, keccak256};
use alloy_rlp::Encodable;
use alloy_trie::{EMPTY_ROOT_HASH, HashBuilder, Nibbles, TrieAccount};
use synod_kv::Value;

use crate::error::StateError;
use crate::formats::account::{Account, word_decode};

/// The work for hashing a key, or a leaf with its share of the branches.
pub(crate) const LEAF_GAS: u64 = 1_000;

/// The leaves of a state's tries, by the hashes of their keys.
#[derive(Default)]
pub(crate) struct StateTrie {
    pub(crate) accounts: BTreeMap<B256, TrieAccount>,
    pub(crate) storage: BTreeMap<Address, BTreeMap<B256, U256>>,
}

impl StateTrie {
    /// Takes the entries of an instance's maps. Each key is hashed, and each slot's leaf.
    pub(crate) fn new<'a>(
        accounts: impl Iterator<Item = (&'a [u8], &'a Value)>,
        storage: impl Iterator<Item = (&'a [u8], &'a Value)>,
    ) -> Result<Self, StateError> {
        let mut trie = Self::default();
        for (key, word) in storage {
            let (address, slot) = key.split_first_chunk::<20>().ok_or(StateError::Damaged("slot"))?;
            trie.storage.entry(address.into()).or_default().insert(keccak256(slot), word_decode(word.as_slice())?);
        }
        for (key, record) in accounts {
            let address = Address::try_from(key).map_err(|_| StateError::Damaged("address"))?;
            let Account { nonce, balance, code_hash } = Account::decode(record.as_slice())?;
            let storage_root = trie.storage.get(&address).map_or(EMPTY_ROOT_HASH, root);
            let code_hash = code_hash.unwrap_or(KECCAK256_EMPTY);
            trie.accounts.insert(keccak256(address), TrieAccount { nonce, balance, storage_root, code_hash });
        }
        Ok(trie)
    }
}

/// The root of the trie with these leaves.
pub(crate) fn root(leaves: &BTreeMap<B256, impl Encodable>) -> B256 {
    with_leaves(HashBuilder::default(), leaves).root()
}

/// Adds the leaves to `builder`.
pub(crate) fn with_leaves(mut builder: HashBuilder, leaves: &BTreeMap<B256, impl Encodable>) -> HashBuilder {
    leaves.iter().for_each(|(key, value)| builder.add_leaf(Nibbles::unpack(key), &alloy_rlp::encode(value)));
    builder
}
