//! Expands all notes of a block on the [flat path](synod_worker::flat).
//!
//! This accepts only the usual block: all transactions of its live instances have notes, and the closing note names exactly those.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use alloy_consensus::Transaction as _;
use alloy_eips::eip2718::Decodable2718;
use alloy_primitives::keccak256;
use synod_kv::Appended;
use synod_types::limits::{BLOCK_BYTES_MAX, VALUE_BYTES_MAX};
use synod_worker::flat::{FlatBlock, NotedCall, NotedWrite};

use super::note::{Ends, NoteMalformed, NoteReader, Target};
use crate::call::TransactCall;
use crate::formats::parties::Parties;
use crate::formats::receipt::Receipt;
use crate::formats::signed::Envelope;
use crate::formats::varint;
use crate::state::log_index::BlockIndex;
use crate::state::maps::Maps;
use crate::state::store;

/// What the notes say of one instance.
struct NotedInstance<'c> {
    block: NotedBlock,
    accounts: Vec<NotedWrite<'c>>,
    storage: Vec<NotedWrite<'c>>,
}

/// What the history of an Ethereum block needs beside its calls.
struct NotedBlock {
    maps: Maps,
    number: u64,
    transactions: Vec<NotedTransaction>,
}

/// The facts from the envelope of a transaction, so that it is decoded only once.
struct NotedTransaction {
    /// Its place among the calls.
    place: usize,
    ends: Ends,
    parties: Option<Parties>,
}

/// The most bytes of writes that one byte of a note stands for: a known word with its size.
const EXPANSION_MAX: usize = 33;

/// The most bytes in the writes of a call that come neither from its input nor from its note: names of maps, keys, hash and parties.
const CALL_OVERHEAD_MAX: usize = 1_024;

/// Why deriving cannot fail. If it panics nevertheless, the worker derives the history on the ordinary path.
const READ_BEFORE: &str = "`expand` has read these calls and notes";

/// See [`synod_worker::flat::FlatAdapter::expand_block`].
pub(crate) fn expand<'c>(calls: &'c [NotedCall], closing: &[u8]) -> Option<FlatBlock<'c>> {
    if !is_within_limits(calls) {
        return None;
    }
    let mut instances = BTreeMap::new();
    for (place, call) in calls.iter().enumerate() {
        let TransactCall { instance, sender, raw } = TransactCall::of(&call.input)?;
        let envelope = Envelope::decode_2718_exact(raw).ok()?;
        let ends = Ends { sender, recipient: envelope.to() };
        let mut note = NoteReader::new(&call.note, ends).ok()?;
        let instance = match instances.entry((note.is_imported, instance)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                new.insert(NotedInstance::new(Maps::in_space(note.is_imported, instance)?, note.position.block))
            }
        };
        let parties = note.is_confidential.then(|| Parties::of(call.actor, sender, &envelope));
        instance.add(call, &mut note, NotedTransaction { place, ends, parties })?;
    }

    let mut writes = Vec::new();
    let mut derived_maps = Vec::new();
    let mut blocks = Vec::new();
    for NotedInstance { block, accounts, storage } in instances.into_values() {
        let Maps { transactions, receipts, positions, contents, logs, .. } = &block.maps;
        derived_maps.extend([transactions, receipts, positions, contents, logs].map(|map| map.name().clone()));
        writes.push((block.maps.accounts.clone(), accounts));
        writes.push((block.maps.storage.clone(), storage));
        blocks.push(block);
    }
    if closing != closing_note(blocks.iter().map(|block| (&block.maps, block.number, block.transactions.len()))) {
        return None;
    }
    let derive = move |calls: &[NotedCall], history: &mut Appended| {
        for block in blocks {
            block.derive(calls, history).expect(READ_BEFORE);
        }
    };
    Some(FlatBlock { writes, derived_maps, derive: Box::new(derive) })
}

/// The closing note for Ethereum blocks, each with its maps, its number, and the count of its transactions.
pub(crate) fn closing_note<'m>(blocks: impl Iterator<Item = (&'m Maps, u64, usize)>) -> Vec<u8> {
    let mut blocks: Vec<_> =
        blocks.map(|(maps, number, count)| (maps.contents.name().as_str(), number, count)).collect();
    // The order is that of a write set, in which "main-2" precedes "main".
    blocks.sort_unstable();
    let mut note = Vec::new();
    for (map, number, count) in blocks {
        let (prefix, _) = map.rsplit_once('.').expect("the name of a map begins with its instance");
        varint::put(&mut note, prefix.len() as u64);
        note.extend_from_slice(prefix.as_bytes());
        varint::put(&mut note, number);
        varint::put(&mut note, count as u64);
    }
    note
}

/// Whether the notes are too small to exceed the limit of a value or of a block, whatever they contain.
fn is_within_limits(calls: &[NotedCall]) -> bool {
    let mut sizes = calls.iter().map(|call| call.input.len() + EXPANSION_MAX * call.note.len() + CALL_OVERHEAD_MAX);
    sizes.clone().sum::<usize>() <= BLOCK_BYTES_MAX && sizes.all(|size| size <= VALUE_BYTES_MAX)
}

impl<'c> NotedInstance<'c> {
    const fn new(maps: Maps, number: u64) -> Self {
        Self { block: NotedBlock { maps, number, transactions: Vec::new() }, accounts: Vec::new(), storage: Vec::new() }
    }

    /// Reads the rest of a note. `None` unless its transaction is the next one of the block, and its keys ascend.
    fn add(&mut self, call: &NotedCall, note: &mut NoteReader<'c>, transaction: NotedTransaction) -> Option<()> {
        if note.position.block != self.block.number || note.position.index as usize != self.block.transactions.len() {
            return None;
        }
        self.block.transactions.push(transaction);
        note.skip_logs().ok()?;
        let mut is_ascending = true;
        note.read_writes(|target, key, value| {
            let writes = match target {
                Target::Accounts => &mut self.accounts,
                Target::Storage => &mut self.storage,
            };
            is_ascending &= writes.last().is_none_or(|last| last.seqno != call.seqno || last.key.as_slice() < key);
            writes.push(NotedWrite { seqno: call.seqno, key: key.into(), value });
        })
        .ok()?;
        is_ascending.then_some(())
    }
}

impl NotedBlock {
    /// Appends the records of the transactions, and the indexes of the block.
    fn derive(self, calls: &[NotedCall], history: &mut Appended) -> Result<(), NoteMalformed> {
        let mut index = BlockIndex::default();
        for NotedTransaction { place, ends, parties } in self.transactions {
            let call = &calls[place];
            let raw = TransactCall::of(&call.input).expect(READ_BEFORE).raw;
            let mut note = NoteReader::new(&call.note, ends)?;
            note.read_logs()?;
            let receipt = Receipt { hash: keccak256(raw), parties, seqno: Some(call.seqno), ..note.receipt };
            store::append_transaction(history, &self.maps, note.position, (ends.sender, raw), &receipt);
            index.add(note.position.index, &receipt);
        }
        index.write(history, &self.maps, self.number);
        Ok(())
    }
}
