//! The tree over an instance's restricted events: those of contracts with a table of access rules, or with `canReadEvent`.
//!
//! The restricted events of a block form a tree, or several if they are many. Each root joins a Merkle mountain range,
//! of which transactions need only the peaks. An actor that wants [proofs](crate::formats::event_proof) lets the ledger
//! attest the root of the range, in a transaction of its own. So the claims of Ethereum transactions keep their form,
//! and no reader needs the receipt of another organisation's transaction.
//!
//! ```text
//! meta     "event peaks"             Peaks
//! meta     "attested events"         the number of trees in the latest attestation, u64
//! events   b, block number u64       BlockRecord
//! events   n, height u8, index u64   a node of the range
//! ```
//! Public events are left out, because hashing them would slow down every transfer.
//!
//! Nodes keep the map `events` beyond the [horizon](synod_kv::State::horizon). It has salted hashes, the keys for their salts and the
//! addresses of contracts, but no part of an event and no hash of a transaction.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use alloy_consensus::Header;
use alloy_primitives::Address;
use synod_crypto::sha256;
use synod_kv::{Lookup, Tx};
use synod_types::codec::field::{Array, List, ListOf};
use synod_types::{Decode, Digest, Encode, encode_fields};

use crate::error::StateError;
use crate::formats::event_proof::{Event, parent};
use crate::formats::receipt::Receipt;
use crate::state::maps::Maps;
use crate::state::store::Store;

/// The restricted events of one block.
pub(crate) struct BlockEvents {
    /// The secret from which salts and fillers derive.
    key: Digest,
    block_number: u64,
    timestamp: u64,
    /// Whether an emitter had a table when the block closed.
    has_table: BTreeMap<Address, bool>,
    leaves: Vec<Digest>,
}

/// What a node needs to build the trees of a block again.
struct BlockRecord {
    /// The place of its first root in the range.
    index: u64,
    key: Digest,
    with_table: Vec<Address>,
}

/// The roots of the complete trees of the range, from the highest down.
#[derive(Default)]
pub(crate) struct Peaks {
    /// The number of trees in the range.
    pub(crate) count: u64,
    roots: Vec<Digest>,
}

encode_fields! {
    BlockRecord { index, key, with_table: ListOf(u32::MAX as usize, Array::<20>) }
    Peaks { count, roots: List(u64::BITS as usize) }
}

/// The most restricted events in one tree. Every tree has the full height, so the length of a path shows nothing. And a rival's
/// many events in the same block cannot make a proof too expensive to compute.
pub(crate) const TREE_LEAVES_MAX: usize = 1 << 12;

const PEAKS: &[u8] = b"event peaks";
const ATTESTED: &[u8] = b"attested events";

const DAMAGED: StateError = StateError::Damaged("tree of events");

impl BlockEvents {
    /// For the block with this header, before its first event.
    pub(crate) const fn new(key: Digest, header: &Header) -> Self {
        Self {
            key,
            block_number: header.number,
            timestamp: header.timestamp,
            has_table: BTreeMap::new(),
            leaves: Vec::new(),
        }
    }

    /// For a closed block, with the place of its first tree in the range. `None` if the block has no restricted events.
    pub(crate) fn of_closed<L: Lookup>(
        store: &Store<'_, L>,
        header: &Header,
    ) -> Result<Option<(Self, u64)>, StateError> {
        let Some(record) = store.maps.events.get(store.view, &block_key(header.number))? else { return Ok(None) };
        let BlockRecord { index, key, with_table } = BlockRecord::from_bytes(record.as_slice()).map_err(|_| DAMAGED)?;
        let has_table = with_table.into_iter().map(|emitter| (emitter, true)).collect();
        Ok(Some((Self { has_table, ..Self::new(key, header) }, index)))
    }

    /// The places of the restricted events among the logs of `receipt`.
    pub(crate) fn restricted<'r>(&'r self, receipt: &'r Receipt) -> impl Iterator<Item = usize> + 'r {
        let is_restricted = |emitter| receipt.guarded.contains(emitter) || self.has_table.get(emitter) == Some(&true);
        (0..receipt.logs.len()).filter(move |place| is_restricted(&receipt.logs[*place].address))
    }

    /// The log at `place` in the receipt of the transaction with this index.
    pub(crate) fn event<'r>(&self, index: u32, receipt: &'r Receipt, place: usize) -> Event<'r> {
        Event {
            salt: self.derive(SALT, u64::from(index) << 32 | place as u64),
            block_number: self.block_number,
            timestamp: self.timestamp,
            transaction_hash: receipt.hash,
            log: &receipt.logs[place],
        }
    }

    /// Adds the restricted events of the transaction with this index, in a block that is closing.
    pub(crate) fn add<L: Lookup>(
        &mut self,
        store: &Store<'_, L>,
        index: u32,
        receipt: &Receipt,
    ) -> Result<(), StateError> {
        for log in &receipt.logs {
            if let Entry::Vacant(unknown) = self.has_table.entry(log.address) {
                unknown.insert(store.table_of(log.address)?.is_some());
            }
        }
        let mut leaves = std::mem::take(&mut self.leaves);
        leaves.extend(self.restricted(receipt).map(|place| self.event(index, receipt, place).leaf()));
        self.leaves = leaves;
        Ok(())
    }

    /// The root of the tree with these leaves, and the path from `leaf` to it.
    pub(crate) fn climb(&self, mut level: Vec<Digest>, leaf: Option<Digest>) -> (Digest, Vec<Digest>) {
        assert!((1..=TREE_LEAVES_MAX).contains(&level.len()), "the callers split the events of a block");
        // In the order of their digests, two paths do not show how many hidden events lie between their leaves.
        level.sort_unstable_by_key(|digest| digest.0);
        let mut place = leaf.and_then(|leaf| level.iter().position(|digest| *digest == leaf));
        let mut path = Vec::new();
        for height in 0..TREE_LEAVES_MAX.ilog2() {
            if level.len() % 2 == 1 {
                level.push(self.derive(FILLER, height.into()));
            }
            path.extend(place.map(|place| level[place ^ 1]));
            place = place.map(|place| place / 2);
            level = level.as_chunks().0.iter().map(|[left, right]| parent(*left, *right)).collect();
        }
        (level[0], path)
    }

    /// Adds the roots of the block's trees to the range.
    pub(crate) fn write(self, tx: &mut Tx<'_>, maps: &Maps) -> Result<(), StateError> {
        if self.leaves.is_empty() {
            return Ok(());
        }
        let mut peaks = Peaks::read(&*tx, maps)?;
        let with_table = self.has_table.iter().filter_map(|(emitter, has)| has.then_some(*emitter)).collect();
        let record = BlockRecord { index: peaks.count, key: self.key, with_table };
        maps.events.put(tx, &block_key(self.block_number)[..], record.to_bytes());
        for leaves in self.leaves.chunks(TREE_LEAVES_MAX) {
            let (root, _) = self.climb(leaves.to_vec(), None);
            peaks.append(root, |height, index, node| maps.events.put(tx, &node_key(height, index)[..], node.0));
        }
        tx.put(&maps.meta, PEAKS, peaks.to_bytes());
        Ok(())
    }

    fn derive(&self, purpose: u8, number: u64) -> Digest {
        sha256(&[&self.key.0, &[purpose], &number.to_be_bytes()])
    }
}

/// What a value is derived for.
const SALT: u8 = 0;
const FILLER: u8 = 1;

impl Peaks {
    /// The peaks of an instance's range.
    pub(crate) fn read(view: &impl Lookup, maps: &Maps) -> Result<Self, StateError> {
        let Some(record) = view.get(&maps.meta, PEAKS) else { return Ok(Self::default()) };
        Self::from_bytes(record.as_slice()).map_err(|_| DAMAGED)
    }

    /// The root over all trees; `None` before the first restricted event.
    pub(crate) fn root(&self) -> Option<Digest> {
        bag(&self.roots)
    }

    /// Records that the ledger attests the root. No code reads this, but only a call that writes becomes a transaction with a receipt.
    pub(crate) fn note_attestation(&self, tx: &mut Tx<'_>, maps: &Maps) {
        tx.put(&maps.meta, ATTESTED, self.count.to_be_bytes());
    }

    /// Adds a leaf, and passes each new node to `store` with its height and index.
    fn append(&mut self, leaf: Digest, mut store: impl FnMut(u8, u64, Digest)) {
        let mut node = leaf;
        store(0, self.count, node);
        for height in 1..=self.count.trailing_ones() as u8 {
            node = parent(self.roots.pop().expect("each set bit of the count has a peak"), node);
            store(height, self.count >> height, node);
        }
        self.roots.push(node);
        self.count += 1;
    }
}

/// The path from the tree at `index` to the root of the range when that had `count` trees.
pub(crate) fn range_path<L: Lookup>(store: &Store<'_, L>, index: u64, count: u64) -> Result<Vec<Digest>, StateError> {
    path_in_range(index, count, |height, index| {
        let record = store.maps.events.get(store.view, &node_key(height, index))?.ok_or(DAMAGED)?;
        record.as_slice().try_into().map(Digest).map_err(|_| DAMAGED)
    })
}

fn path_in_range<E>(index: u64, count: u64, node: impl Fn(u8, u64) -> Result<Digest, E>) -> Result<Vec<Digest>, E> {
    assert!(index < count, "the caller has checked that the range contains the tree");
    // The highest bit in which the two differ is set in `count`, and is the height of the leaf's own peak.
    let own_height = (index ^ count).ilog2() as u8;
    let peaks = |heights: std::ops::Range<u8>| {
        let heights = heights.filter(|height| count >> height & 1 == 1);
        heights.map(|height| node(height, (count >> height) - 1)).collect::<Result<Vec<_>, _>>()
    };
    let mut path = (0..own_height).map(|height| node(height, (index >> height) ^ 1)).collect::<Result<Vec<_>, _>>()?;
    let mut lower = peaks(0..own_height)?;
    lower.reverse();
    path.extend(bag(&lower));
    path.extend(peaks(own_height + 1..u64::BITS as u8)?);
    Ok(path)
}

/// The root over peaks that are listed from the highest down.
fn bag(peaks: &[Digest]) -> Option<Digest> {
    peaks.iter().rev().copied().reduce(parent)
}

fn block_key(number: u64) -> Vec<u8> {
    [&b"b"[..], &number.to_be_bytes()].concat()
}

fn node_key(height: u8, index: u64) -> Vec<u8> {
    [&[b'n', height][..], &index.to_be_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leaf(number: u64) -> Digest {
        sha256(&[&number.to_be_bytes()])
    }

    #[test]
    fn each_block_has_a_path_to_each_later_root() {
        let mut peaks = Peaks::default();
        let mut nodes = BTreeMap::new();
        for count in 1..=40 {
            peaks.append(leaf(count - 1), |height, index, node| assert!(nodes.insert((height, index), node).is_none()));
            for index in 0..count {
                let path = path_in_range(index, count, |height, index| nodes.get(&(height, index)).copied().ok_or(()));
                assert_eq!(
                    Some(path.unwrap().into_iter().fold(leaf(index), parent)),
                    peaks.root(),
                    "{index} of {count}"
                );
            }
        }
    }

    #[test]
    fn the_stored_forms_are_unchanged() {
        let record = BlockRecord { index: 2, key: Digest([b'K'; 32]), with_table: vec![Address::repeat_byte(b'A')] };
        assert_eq!(record.to_bytes(), [&b"\x02\0\0\0\0\0\0\0"[..], &[b'K'; 32], b"\x01\0\0\0", &[b'A'; 20]].concat());
        let peaks = Peaks { count: 2, roots: vec![Digest([b'R'; 32])] };
        assert_eq!(peaks.to_bytes(), [&b"\x02\0\0\0\0\0\0\0\x01\0\0\0"[..], &[b'R'; 32]].concat());
        assert_eq!([block_key(2), node_key(1, 2)], [&b"b\0\0\0\0\0\0\0\x02"[..], b"n\x01\0\0\0\0\0\0\0\x02"]);
    }

    #[test]
    fn paths_in_a_block_have_one_length() {
        for count in [1, 2, 3, 17, 4_096] {
            let events = BlockEvents::new(Digest([1; 32]), &Header::default());
            let (root, path) = events.climb((0..count).map(leaf).collect(), Some(leaf(count - 1)));
            assert_eq!((path.len(), path.into_iter().fold(leaf(count - 1), parent)), (12, root));
        }
    }
}
