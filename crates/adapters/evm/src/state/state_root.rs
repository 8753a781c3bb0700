//! The root of an imported state of any size, computed over many calls.
//!
//! A trie needs its leaves in the order of their keys' hashes, so they are first copied into a map with that order. Then
//! complete subtries at the start of the map are replaced by their hashes, until one call can finish the rest. Each entry is
//! copied once and removed once, so the work is linear.

use std::ops::Bound::{Excluded, Included, Unbounded};

use alloy_primitives::{B256, KECCAK256_EMPTY, keccak256};
use alloy_trie::{HashBuilder, Nibbles, TrieAccount};
use synod_kv::{Lookup, MapName, Tx, Value};

use super::state_trie::LEAF_GAS;
use crate::error::StateError;
use crate::formats::account::{Account, word_decode};
use crate::meter::{Meter, WRITE_GAS};

/// The entries at which a call stops: some 30 ms of work. A call handles at most twice as many.
pub(crate) const ROOT_ENTRIES_FULL: usize = 15_000;

/// Key in the meta map, there during the computation: the stage, and the last key that it has handled.
pub(crate) const CURSOR: &[u8] = b"root cursor";

/// Key in the meta map: the root of the present state.
pub(crate) const ROOT: &[u8] = b"root";

/// The stages.
const SLOTS: u8 = 0;
const ACCOUNTS: u8 = 1;
const FOLDING: u8 = 2;

/// In the keys of [`Hashing::leaves`], the trie of accounts has this prefix. A trie of storage has [`SLOTS`] and the address.
const ACCOUNTS_TRIE: &[u8] = &[ACCOUNTS];

/// The length of a leaf's path, in nibbles.
const LEAF_DEPTH: u8 = 64;

/// One call's part of the computation.
pub(crate) struct Hashing<'a> {
    /// The maps of the instance with these names.
    pub(crate) accounts: &'a MapName,
    pub(crate) storage: &'a MapName,
    pub(crate) leaves: &'a MapName,
    pub(crate) meta: &'a MapName,
    pub(crate) meter: &'a Meter,
    /// [`ROOT_ENTRIES_FULL`], except in tests.
    pub(crate) entries_full: usize,
}

/// A leaf, or a branch with all its leaves.
struct Node {
    /// That of its first leaf.
    key: B256,
    /// The length of its path.
    depth: u8,
    /// The value of a leaf, or the hash of a branch.
    content: Vec<u8>,
}

impl Hashing<'_> {
    /// Continues the computation. Returns the root at its end.
    pub(crate) fn advance(&self, tx: &mut Tx<'_>) -> Result<Option<B256>, StateError> {
        let meta = self.meta;
        if let Some(root) = tx.get(meta, ROOT) {
            return B256::try_from(root.as_slice()).map(Some).map_err(|_| StateError::Damaged("root"));
        }
        let cursor = tx.get(meta, CURSOR).map_or(vec![SLOTS], |cursor| cursor.as_slice().to_vec());
        let next = match cursor.split_first() {
            Some((&SLOTS, last)) => self.copy_slots(tx, last)?,
            Some((&ACCOUNTS, last)) => self.copy_accounts(tx, last)?,
            _ => match self.fold(tx, ACCOUNTS_TRIE)?.0 {
                None => cursor,
                Some(root) => {
                    tx.remove(meta, CURSOR);
                    tx.put(meta, ROOT, root.as_slice());
                    return Ok(Some(root));
                }
            },
        };
        tx.put(meta, CURSOR, next);
        Ok(None)
    }

    /// Copies the slots after `last`. Returns the next cursor.
    fn copy_slots(&self, tx: &mut Tx<'_>, last: &[u8]) -> Result<Vec<u8>, StateError> {
        let slots = self.after(tx, self.storage, last);
        for (key, word) in &slots {
            let (address, slot) = key.split_first_chunk::<20>().ok_or(StateError::Damaged("slot"))?;
            let content = alloy_rlp::encode(word_decode(word.as_slice())?);
            self.put(tx, &storage_trie(address), &Node { key: keccak256(slot), depth: LEAF_DEPTH, content });
        }
        Ok(slots.last().map_or(vec![ACCOUNTS], |(key, _)| [&[SLOTS], &key[..]].concat()))
    }

    /// Copies the accounts after `last`, each with the root of its storage. Returns the next cursor.
    fn copy_accounts(&self, tx: &mut Tx<'_>, last: &[u8]) -> Result<Vec<u8>, StateError> {
        let accounts = self.after(tx, self.accounts, last);
        if accounts.is_empty() {
            return Ok(vec![FOLDING]);
        }
        let (mut last, mut entries) = (last, 0);
        for (address, record) in &accounts {
            let (Some(storage_root), slots) = self.fold(tx, &storage_trie(address))? else { break };
            let Account { nonce, balance, code_hash } = Account::decode(record.as_slice())?;
            let leaf = TrieAccount { nonce, balance, storage_root, code_hash: code_hash.unwrap_or(KECCAK256_EMPTY) };
            let leaf = Node { key: keccak256(address), depth: LEAF_DEPTH, content: alloy_rlp::encode(leaf) };
            self.put(tx, ACCOUNTS_TRIE, &leaf);
            (last, entries) = (address, entries + 1 + slots);
            if entries >= self.entries_full {
                break;
            }
        }
        Ok([&[ACCOUNTS], last].concat())
    }

    /// Shortens `trie`. Returns its root if nothing is left of it, and the number of nodes read.
    fn fold(&self, tx: &mut Tx<'_>, trie: &[u8]) -> Result<(Option<B256>, usize), StateError> {
        let entries = tx.range(self.leaves, (Included(trie), Unbounded));
        let entries = entries.map_while(|(key, value)| Some(Node::decode(key.strip_prefix(trie)?, value.as_slice())));
        let mut nodes = entries.take(self.entries_full + 1).collect::<Result<Vec<_>, _>>()?;
        self.meter.spend_each(nodes.len(), LEAF_GAS + WRITE_GAS);
        let first_unread = nodes.split_off(nodes.len().min(self.entries_full)).pop();
        nodes.iter().for_each(|node| tx.remove(self.leaves, &[trie, node.key.as_slice()].concat()[..]));
        let Some(first_unread) = first_unread else { return Ok((Some(hash(&nodes, 0)), nodes.len())) };

        // Nodes that leave the path of the first unread one at the same nibble, in the same direction, are a complete subtrie.
        let exit = |node: &Node| {
            let depth = node.path().common_prefix_length(&first_unread.path());
            (depth, node.path().get(depth))
        };
        for subtrie in nodes.chunk_by(|one, other| exit(one) == exit(other)) {
            match subtrie {
                [first, .., last] => {
                    let depth = first.path().common_prefix_length(&last.path());
                    let content = hash(subtrie, depth).to_vec();
                    self.put(tx, trie, &Node { key: first.key, depth: depth as u8, content });
                }
                single => single.iter().for_each(|node| self.put(tx, trie, node)),
            }
        }
        Ok((None, nodes.len()))
    }

    fn after(&self, tx: &Tx<'_>, map: &MapName, last: &[u8]) -> Vec<(Vec<u8>, Value)> {
        let entries = tx.range(map, (Excluded(last), Unbounded)).take(self.entries_full);
        entries.map(|(key, value)| (key.to_vec(), value.clone())).collect()
    }

    fn put(&self, tx: &mut Tx<'_>, trie: &[u8], node: &Node) {
        self.meter.spend(LEAF_GAS + WRITE_GAS);
        let key = [trie, node.key.as_slice()].concat();
        tx.put(self.leaves, &key[..], [&[node.depth], &node.content[..]].concat());
    }
}

impl Node {
    fn decode(key: &[u8], value: &[u8]) -> Result<Self, StateError> {
        match (B256::try_from(key), value.split_first()) {
            (Ok(key), Some((&depth, content))) if depth == LEAF_DEPTH || depth < LEAF_DEPTH && content.len() == 32 => {
                Ok(Self { key, depth, content: content.to_vec() })
            }
            _ => Err(StateError::Damaged("leaf")),
        }
    }

    fn path(&self) -> Nibbles {
        Nibbles::unpack(self.key).slice(..usize::from(self.depth))
    }
}

fn storage_trie(address: &[u8]) -> Vec<u8> {
    [&[SLOTS], address].concat()
}

/// The hash of the subtrie with these nodes that begins at `depth`.
///
/// A parent would embed a branch of less than 32 bytes. That needs two hashes whose first 200 bits are equal.
fn hash(nodes: &[Node], depth: usize) -> B256 {
    let mut builder = HashBuilder::default();
    for node in nodes {
        let path = node.path().slice(depth..);
        match node.depth {
            LEAF_DEPTH => builder.add_leaf(path, &node.content),
            _ => builder.add_branch(path, B256::from_slice(&node.content), false),
        }
    }
    builder.root()
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Address, U256};
    use synod_kv::State;

    use super::*;
    use crate::state::maps::Maps;
    use crate::state::settle::{put_account, put_slot};
    use crate::state::state_trie::{self, StateTrie};

    #[test]
    fn many_calls_give_the_root_of_one() {
        let (state, maps) = (State::default(), Maps::in_space(true, "old").unwrap());
        for (accounts, slots) in [(0, 0), (1, 1), (100, 100), (101, 101), (1_500, 3), (3, 2_000)] {
            let mut tx = Tx::new(&state);
            for number in 0..accounts {
                let address = Address::from_word(keccak256(u64::to_be_bytes(number)));
                put_account(&mut tx, &maps, address, &Account { nonce: number, ..Account::default() });
                for slot in (0..slots).filter(|_| number % 50 == 0).map(U256::from::<u64>) {
                    put_slot(&mut tx, &maps, address, slot, slot + U256::ONE);
                }
            }
            let whole = StateTrie::new(tx.range(&maps.accounts, ..), tx.range(&maps.storage, ..)).unwrap();
            let Maps { accounts: by_address, storage, leaves, meta, .. } = &maps;
            let hashing =
                Hashing { accounts: by_address, storage, leaves, meta, meter: &Meter::default(), entries_full: 100 };
            let root = (0..200).find_map(|_| hashing.advance(&mut tx).unwrap());
            assert_eq!(root, Some(state_trie::root(&whole.accounts)), "{accounts} accounts, {slots} slots");
            assert_eq!((tx.range(&maps.leaves, ..).count(), hashing.advance(&mut tx)), (0, Ok(root)));
        }
    }
}
