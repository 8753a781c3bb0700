//! The index over logs: the transactions of each block that emitted an address or topic.
//!
//! There is one entry for each (item, block). An item is an address, or a topic at one of the four positions. The key
//! is a byte for the position, the item, and the big-endian block number, so the blocks of an item are adjacent and in
//! order. The value lists the indexes of the transactions as varint differences. Entries are written when a block
//! closes. From revision 4 on, confidential topics that name an account have [other keys](super::account_topics).
//!
//! A query intersects the block lists of its items ("leapfrog": Veldhuizen, Triejoin, 2014). Its cost depends on the
//! rarest item, not on the most common one. It reads each entry at most once, however many alternatives a condition has.

use std::cell::Cell;
use std::collections::BTreeMap;

use alloy_primitives::{Address, B256, Log};
use smallvec::SmallVec;
use synod_kv::{Append, KeyBuffer, Lookup, Value};
use synod_types::ActorId;

use super::account_topics::{AccountTopic, account_in};
use super::maps::Maps;
use crate::error::StateError;
use crate::formats::receipt::Receipt;
use crate::formats::varint::{self, Fields};

/// A search key for logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Item {
    /// The emitting address.
    Address(Address),
    /// A topic at this position (0 to 3).
    Topic(u8, B256),
    /// What replaces a [`Self::Topic`] that names an account.
    Account(AccountTopic),
    /// The emitter of a [guarded](crate::execution::guarded) log. Such a log keeps its [`Self::Topic`]s: a table may open its event while
    /// the contract's own rule hides it, so a reader's search must not depend on its topics.
    Guarded(Address),
    /// The unguarded logs of `contract` with this number of topics, in the transactions of `submitter`. The submitter may read some
    /// of them even if the table does not list their event: see `rpc::holder_search`.
    Submitted { contract: Address, topic_count: u8, submitter: ActorId },
}

impl Item {
    /// The first block from `from` to `to` that has an entry of this item, and that entry. Takes one read.
    pub(crate) fn first_entry(
        &self,
        view: &impl Lookup,
        maps: &Maps,
        (from, to): (u64, u64),
    ) -> Result<Option<(u64, Value)>, StateError> {
        let Some((key, places)) = maps.logs.first(view, &self.key(from), &self.key(to))? else { return Ok(None) };
        let number = key.as_slice().last_chunk().expect("keys end with a block number");
        Ok(Some((u64::from_be_bytes(*number), places)))
    }

    fn key(&self, block: u64) -> KeyBuffer {
        let (position, item) = match self {
            Self::Address(address) => (0, address.as_slice()),
            Self::Topic(place, topic) => (1 + place, topic.as_slice()),
            Self::Guarded(address) => (5, address.as_slice()),
            Self::Account(topic) => return topic.key(block),
            Self::Submitted { contract, topic_count, submitter } => {
                let mut key = KeyBuffer::from_slice(&[9, *topic_count]);
                key.extend_from_slice(contract.as_slice());
                key.extend_from_slice(&submitter.0[..SUBMITTER_BYTES]);
                key.extend_from_slice(&block.to_be_bytes());
                return key;
            }
        };
        let mut key = KeyBuffer::from_slice(&[position]);
        key.extend_from_slice(item);
        key.extend_from_slice(&block.to_be_bytes());
        key
    }
}

/// Collects the entries of one block, and the hashes of its transactions.
#[derive(Debug, Default)]
pub(crate) struct BlockIndex {
    places: BTreeMap<Item, SmallVec<[u32; 4]>>,
    hashes: Vec<u8>,
}

impl BlockIndex {
    /// The index of a block with these receipts.
    pub(crate) fn of(receipts: &[Receipt]) -> Self {
        let mut index = Self::default();
        (0..).zip(receipts).for_each(|(place, receipt)| index.add(place, receipt));
        index
    }

    /// Adds the logs of the transaction at place `index`; places come in ascending order.
    pub(crate) fn add(&mut self, index: u32, receipt: &Receipt) {
        self.hashes.extend_from_slice(receipt.hash.as_slice());
        for log in &receipt.logs {
            self.add_item(index, Item::Address(log.address));
            match &receipt.parties {
                Some(_) if receipt.has_account_topics && receipt.guarded.contains(&log.address) => {
                    self.add_item(index, Item::Guarded(log.address));
                    self.add_topics(index, log);
                }
                Some(parties) if receipt.has_account_topics => self.add_account_topics(index, log, parties.submitter),
                _ => self.add_topics(index, log),
            }
        }
    }

    fn add_topics(&mut self, index: u32, log: &Log) {
        for (topic, place) in log.topics().iter().zip(0..) {
            self.add_item(index, Item::Topic(place, *topic));
        }
    }

    /// Like [`Self::add_topics`], for an unguarded log with account topics.
    fn add_account_topics(&mut self, index: u32, log: &Log, submitter: ActorId) {
        let Some((event, arguments)) = log.topics().split_first() else { return };
        let contract = log.address;
        let topic_count = log.topics().len() as u8;
        self.add_item(index, Item::Topic(0, *event));
        for (topic, place) in arguments.iter().zip(1..) {
            let item = match account_in(topic) {
                Some(account) => Item::Account(AccountTopic::new(contract, (event, topic_count), place, account)),
                None => Item::Topic(place, *topic),
            };
            self.add_item(index, item);
        }
        // The submitter can search for this item, so it must not depend on whether the topics name an account.
        if !arguments.is_empty() {
            self.add_item(index, Item::Submitted { contract, topic_count, submitter });
        }
    }

    fn add_item(&mut self, index: u32, item: Item) {
        let places = self.places.entry(item).or_default();
        if places.last() != Some(&index) {
            places.push(index);
        }
    }

    /// Writes the entries of block `number`.
    pub(crate) fn write(self, history: &mut impl Append, maps: &Maps, number: u64) {
        if !self.hashes.is_empty() {
            history.append(maps.contents.name(), &number.to_be_bytes(), |out| out.extend_from_slice(&self.hashes));
        }
        for (item, places) in self.places {
            history.append(maps.logs.name(), &item.key(number), |out| {
                let mut before = 0;
                for place in places {
                    varint::put(out, u64::from(place - before));
                    before = place;
                }
            });
        }
    }
}

/// What the entries for a receipt's logs take at most in a write set, in bytes.
pub(crate) fn size_max(receipt: &Receipt) -> u64 {
    let ordinary_size = receipt.logs.iter().map(|log| (1 + log.topics().len() as u64) * ENTRY_BYTES_MAX).sum();
    if !receipt.has_account_topics {
        return ordinary_size;
    }
    let logs_with_arguments = receipt.logs.iter().filter(|log| log.topics().len() > 1).count();
    ordinary_size + (logs_with_arguments + receipt.guarded.len()) as u64 * FURTHER_BYTES_MAX
}

/// A key of 41 bytes, one place in the block, lengths and marks.
const ENTRY_BYTES_MAX: u64 = 64;

/// What account topics add for a log, or for an [`Item::Guarded`]. An entry takes its key and 12 bytes. So an address takes 41 bytes, a
/// topic 53, an account topic 70, and an [`Item::Submitted`] 58. A log that names three accounts thus takes 362 bytes, or 5 times 64 and these.
const FURTHER_BYTES_MAX: u64 = 42;

/// The part of an actor's ID in a key. The ID is a hash, so no actor can choose the same 128 bits as another.
const SUBMITTER_BYTES: usize = 16;

/// One condition: any of these alternatives.
pub(crate) type AnyOf = Vec<Alternative>;

/// An item, and the blocks in which it meets a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Alternative {
    pub(crate) item: Item,
    /// The first block and the last one.
    pub(crate) blocks: (u64, u64),
}

impl Alternative {
    /// `item` in any block.
    pub(crate) const fn anywhere(item: Item) -> Self {
        Self { item, blocks: (0, u64::MAX) }
    }
}

/// Iterates over the blocks and transactions that meet all conditions.
pub(crate) struct Candidates<'a, L> {
    view: &'a L,
    maps: &'a Maps,
    conditions: &'a [AnyOf],
    /// One for each item of each condition.
    cursors: Vec<Vec<Cursor>>,
    /// The next block to look at, or `None` at the end.
    next: Option<u64>,
    to: u64,
    /// The remaining number of entries that may be read, shared with other queries.
    budget: &'a Cell<u64>,
    is_exhausted: bool,
}

/// How far a search has read the entries of one item.
#[derive(Clone)]
enum Cursor {
    Unread,
    At {
        block: u64,
        places: Value,
    },
    /// The item has no further entry in the range.
    End,
}

/// The number of cursors that take as long to compare as one entry takes to read.
const CURSORS_PER_READ: usize = 64;

impl Cursor {
    fn block(&self) -> Option<u64> {
        match self {
            Self::At { block, .. } => Some(*block),
            Self::Unread | Self::End => None,
        }
    }

    /// Whether it takes a read to find the item's first entry from the block `from` on.
    const fn is_behind(&self, from: u64) -> bool {
        match self {
            Self::Unread => true,
            Self::At { block, .. } => *block < from,
            Self::End => false,
        }
    }
}

impl<'a, L: Lookup> Candidates<'a, L> {
    /// Searches the blocks `from` to `to` for transactions that meet all of `conditions` (at least one, none empty).
    /// Reads at most `budget` entries.
    pub(crate) fn new(
        view: &'a L,
        maps: &'a Maps,
        conditions: &'a [AnyOf],
        (from, to): (u64, u64),
        budget: &'a Cell<u64>,
    ) -> Self {
        let cursors = conditions.iter().map(|any_of| vec![Cursor::Unread; any_of.len()]).collect();
        Self { view, maps, conditions, cursors, next: Some(from), to, budget, is_exhausted: false }
    }

    /// Whether the search stopped because of its budget.
    pub(crate) const fn is_exhausted(&self) -> bool {
        self.is_exhausted
    }

    /// The next block with candidates and their places in it, ascending; `None` at the end or when the
    /// budget is used up.
    pub(crate) fn next(&mut self) -> Result<Option<(u64, Vec<u32>)>, StateError> {
        while let Some(block) = self.next.filter(|block| *block <= self.to) {
            let Some(common) = self.common_block(block)? else { break };
            self.next = common.checked_add(1);
            let places = self.common_places(common)?;
            if !places.is_empty() {
                return Ok(Some((common, places)));
            }
        }
        self.next = None;
        Ok(None)
    }

    /// The first block at or after `block` in which every condition has an entry.
    fn common_block(&mut self, mut block: u64) -> Result<Option<u64>, StateError> {
        let mut agreed = 0;
        let mut at = 0;
        // Each iteration advances `block`, at most to `to`, or increments `agreed`.
        while agreed < self.conditions.len() {
            let cursors = &self.cursors[at];
            let read_count = cursors.iter().filter(|cursor| cursor.is_behind(block)).count();
            // The comparisons count too, but never more than a read of every item.
            let cost = (read_count + cursors.len() / CURSORS_PER_READ).min(cursors.len());
            if !self.spend(cost as u64) {
                return Ok(None);
            }
            let Some(found) = self.advance(at, block)? else { return Ok(None) };
            agreed = if found == block { agreed + 1 } else { 1 };
            block = found;
            at = (at + 1) % self.conditions.len();
        }
        Ok(Some(block))
    }

    /// Takes entries out of the budget. Returns whether it suffices.
    fn spend(&mut self, entries: u64) -> bool {
        let left = self.budget.get().checked_sub(entries);
        self.is_exhausted = left.is_none();
        self.budget.set(left.unwrap_or_else(|| self.budget.get()));
        !self.is_exhausted
    }

    /// Moves the cursors of the condition `at` to the block `from` or later. Returns the first block with an entry for any item.
    fn advance(&mut self, at: usize, from: u64) -> Result<Option<u64>, StateError> {
        for (Alternative { item, blocks }, cursor) in self.conditions[at].iter().zip(&mut self.cursors[at]) {
            if !cursor.is_behind(from) {
                continue;
            }
            let range = (from.max(blocks.0), self.to.min(blocks.1));
            *cursor = match item.first_entry(self.view, self.maps, range)? {
                Some((block, places)) => Cursor::At { block, places },
                None => Cursor::End,
            };
        }
        Ok(self.cursors[at].iter().filter_map(Cursor::block).min())
    }

    /// The transactions that meet all conditions in `block`, which [`Self::common_block`] has just returned.
    fn common_places(&self, block: u64) -> Result<Vec<u32>, StateError> {
        let mut common: Option<Vec<u32>> = None;
        for cursors in &self.cursors {
            let mut places = Vec::new();
            for cursor in cursors {
                if let Cursor::At { block: found, places: encoded } = cursor
                    && *found == block
                {
                    places.extend(places_decode(encoded.as_slice())?);
                }
            }
            places.sort_unstable();
            places.dedup();
            common = Some(match common {
                None => places,
                Some(before) => before.into_iter().filter(|place| places.binary_search(place).is_ok()).collect(),
            });
        }
        Ok(common.unwrap_or_default())
    }
}

fn places_decode(value: &[u8]) -> Result<Vec<u32>, StateError> {
    let mut fields = Fields::new(value, "log index");
    let mut places = Vec::new();
    let mut place = 0u64;
    while !fields.rest().is_empty() {
        place = place.saturating_add(fields.number()?);
        places.push(u32::try_from(place).map_err(|_| StateError::Damaged("log index"))?);
    }
    Ok(places)
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Bytes, LogData, hex};
    use revm::primitives::hardfork::SpecId;
    use synod_kv::{State, Tx};

    use super::*;
    use crate::formats::fork::Forks;
    use crate::formats::instance::{Instance, Kind, Limits};
    use crate::formats::parties::Parties;

    #[test]
    fn each_item_has_one_index_entry_per_block() {
        let topic = B256::repeat_byte(0xee);
        let log = Log { address: Address::repeat_byte(0xaa), data: LogData::new_unchecked(vec![topic], Bytes::new()) };
        let receipt = Receipt { success: true, hash: topic, logs: vec![log.clone(), log], ..Receipt::default() };
        let mut index = BlockIndex::default();
        for place in [0, 1, 300] {
            index.add(place, &receipt);
        }
        let (forks, kind) = (Forks::always(SpecId::PRAGUE), Kind::Live { empty_blocks: 0, policy: Default::default() });
        let live = Instance { chain_id: 1, forks, limits: Limits::DEFAULT, kind, imported: None };
        let (state, maps) = (State::default(), Maps::of("main", &live));
        let mut tx = Tx::new(&state);
        index.write(&mut tx, &maps, 5);
        let written = tx.into_write_set();
        let entries: Vec<_> = written
            .iter()
            .filter(|(map, ..)| *map == maps.logs.name())
            .map(|(_, key, value)| (hex::encode(key), hex::encode(value.expect("entries are not removed"))))
            .collect();
        let number = "0000000000000005";
        let expected = [
            (format!("00{}{number}", "aa".repeat(20)), "0001ab02"),
            (format!("01{}{number}", "ee".repeat(32)), "0001ab02"),
        ];
        assert_eq!(entries, expected.map(|(key, value)| (key, value.to_owned())));
        assert_eq!(places_decode(&hex!("0001ab02")), Ok(vec![0, 1, 300]));
        assert!(places_decode(&hex!("00ff")).is_err() && places_decode(&hex!("ffffffffffffffffff01")).is_err());
    }

    #[test]
    fn the_keys_of_account_topics_are_unchanged() {
        let contract = Address::repeat_byte(0xaa);
        let topics = vec![B256::repeat_byte(0xee), B256::ZERO, Address::repeat_byte(0xbb).into_word()];
        let logs = vec![Log::new_unchecked(contract, topics, Bytes::new())];
        let submitter = ActorId([0xcc; 32]);
        let parties = Some(Parties { submitter, sender: contract, recipient: contract, selector: Default::default() });
        let keys = |has_account_topics, guarded: &[Address]| {
            let guarded = guarded.iter().copied().collect();
            let receipt = Receipt { has_account_topics, parties, guarded, logs: logs.clone(), ..Receipt::default() };
            let index = BlockIndex::of(&[receipt]);
            index.places.keys().map(|item| hex::encode(item.key(5))).collect::<Vec<_>>()
        };
        let key = |parts: &[&str]| format!("{}0000000000000005", parts.concat());
        let [aa, bb, ee, zero] = [("aa", 20), ("bb", 20), ("ee", 32), ("00", 32)].map(|(byte, size)| byte.repeat(size));
        let common = [key(&["00", &aa]), key(&["01", &ee]), key(&["02", &zero])];
        let ordinary = key(&["03", &zero[..24], &bb]);
        let account = key(&["07", &bb, &aa, &ee[..16], "03"]);
        let submitted = key(&["0903", &aa, &"cc".repeat(16)]);

        assert_eq!(keys(false, &[contract]), [&common[..], std::slice::from_ref(&ordinary)].concat());
        assert_eq!(keys(true, &[]), [&common[..], &[account, submitted]].concat());
        assert_eq!(keys(true, &[contract]), [&common[..], &[ordinary, key(&["05", &aa])]].concat());
    }
}
