//! The keys of the [index over logs](super::log_index) for confidential topics that name an account, from revision 4 on.
//!
//! The ordinary key of a topic is shared by all contracts and events. If a holder could search it, the cost would show each hidden
//! event that names the holder, such as `Suspected(address indexed)`. These keys also contain the contract, the event and its number of
//! topics, which together select an access rule. So a holder's search meets only entries that one rule opens to it.
//!
//! ```text
//! key = 5 + place: u8, account: 20 B, contract: 20 B, the start of the first topic: 8 B, number of topics: u8, block: u64
//! ```
//! Such a key *replaces* the ordinary one, so it adds no entry to a transfer. It does not depend on the rules, which may
//! change at any time. The account comes first, so that auditors can [list](Listing) the contracts and events that name it.

use std::cmp::Ordering;

use alloy_primitives::{Address, B256};
use synod_kv::{KeyBuffer, Lookup, Tx};

use super::maps::Maps;
use super::store::HEAD;
use crate::error::StateError;

/// An account at one place of one event of one contract: a key without its block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AccountTopic([u8; ITEM_BYTES]);

impl AccountTopic {
    /// `event` is the first topic, and `place` is from 1 to 3.
    pub(crate) fn new(contract: Address, (event, topic_count): (&B256, u8), place: u8, account: Address) -> Self {
        let mut item = [0; ITEM_BYTES];
        item[0] = TAG + place;
        item[1..21].copy_from_slice(account.as_slice());
        item[21..41].copy_from_slice(contract.as_slice());
        item[41..49].copy_from_slice(&event[..EVENT_BYTES]);
        item[49] = topic_count;
        Self(item)
    }

    pub(super) fn key(&self, block: u64) -> KeyBuffer {
        let mut key = KeyBuffer::from_slice(&self.0);
        key.extend_from_slice(&block.to_be_bytes());
        key
    }
}

/// The order of the bytes. The first eight nearly always decide, and comparing them as a number needs no call of `memcmp`.
impl Ord for AccountTopic {
    fn cmp(&self, other: &Self) -> Ordering {
        let start = |topic: &Self| u64::from_be_bytes(*topic.0.first_chunk().expect("an item has 50 bytes"));
        start(self).cmp(&start(other)).then_with(|| self.0.cmp(&other.0))
    }
}

impl PartialOrd for AccountTopic {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The account that `topic` names. The zero address has no rights, so it keeps its ordinary key.
pub(crate) fn account_in(topic: &B256) -> Option<Address> {
    let account = Address::from_word(*topic);
    (topic[..12] == [0; 12] && account != Address::ZERO).then_some(account)
}

/// Lists the account topics that have entries, in any block. Each step is one read.
pub(crate) struct Listing {
    from: KeyBuffer,
    to: KeyBuffer,
}

impl Listing {
    /// Those of all accounts at `place`.
    pub(crate) fn of_place(place: u8) -> Self {
        Self::with_prefix(&[TAG + place])
    }

    /// Those of `account` at `place`, in one contract or in all.
    pub(crate) fn of_account(place: u8, account: Address, contract: Option<Address>) -> Self {
        let mut prefix = vec![TAG + place];
        prefix.extend(account);
        prefix.extend(contract.into_iter().flatten());
        Self::with_prefix(&prefix)
    }

    fn with_prefix(prefix: &[u8]) -> Self {
        let filled_with = |byte| {
            let mut item = [byte; ITEM_BYTES];
            item[..prefix.len()].copy_from_slice(prefix);
            AccountTopic(item)
        };
        Self { from: filled_with(0).key(0), to: filled_with(u8::MAX).key(u64::MAX) }
    }

    /// The next account topic; `None` at the end.
    pub(crate) fn next(&mut self, view: &impl Lookup, maps: &Maps) -> Result<Option<AccountTopic>, StateError> {
        let Some((key, _)) = maps.logs.first(view, &self.from, &self.to)? else { return Ok(None) };
        let topic = AccountTopic(*key.as_slice().first_chunk().ok_or(DAMAGED)?);
        // No block has this number, so the next read skips all entries of the topic.
        self.from = topic.key(u64::MAX);
        Ok(Some(topic))
    }
}

/// The block from which all blocks have these keys; `None` if the next block will not have them.
pub(crate) fn first_block(view: &impl Lookup, maps: &Maps) -> Result<Option<u64>, StateError> {
    read_number(view, maps, FIRST_BLOCK)
}

/// Records whether the blocks after the head have these keys. Members can switch the policy back and forth.
pub(crate) fn set_in_use(tx: &mut Tx<'_>, maps: &Maps, is_in_use: bool) -> Result<(), StateError> {
    let was_in_use = tx.has(&maps.meta, FIRST_BLOCK);
    if is_in_use && !was_in_use {
        let next = read_number(&*tx, maps, HEAD)?.map_or(0, |head| head + 1);
        tx.put(&maps.meta, FIRST_BLOCK, next.to_be_bytes());
    } else if was_in_use && !is_in_use {
        tx.remove(&maps.meta, FIRST_BLOCK);
    }
    Ok(())
}

fn read_number(view: &impl Lookup, maps: &Maps, key: &[u8]) -> Result<Option<u64>, StateError> {
    let Some(record) = view.get(&maps.meta, key) else { return Ok(None) };
    let bytes = record.as_slice().try_into().map_err(|_| DAMAGED)?;
    Ok(Some(u64::from_be_bytes(bytes)))
}

/// Key in the meta map: see [`first_block`]. The number is big-endian.
const FIRST_BLOCK: &[u8] = b"account topics from";

/// The first byte of a key, before the place is added. The other items of the index use 0 to 5, and 9.
const TAG: u8 = 5;

/// Enough to tell the events of one contract apart, and the key fits into a [`KeyBuffer`]. A collision only adds candidates. It needs a
/// first topic that was chosen for that purpose, and the party that chooses it could as well emit the readable event.
const EVENT_BYTES: usize = 8;

const ITEM_BYTES: usize = 1 + 20 + 20 + EVENT_BYTES + 1;

const DAMAGED: StateError = StateError::Damaged("log index");
