//! The short form of a transaction's writes. Nodes derive its record, its receipt and the indexes from the call and a note.
//!
//! ```text
//! call     flags u8, block, index, gas used, gas in the block so far, first log, [randomness 32 B], [gas cap], logs, accounts, storage
//! log      address, topics u8 (0x80 if guarded), word*, data
//! account  address, value
//! storage  address, count, (slot 32 B, value)*
//! address  0: the sender | 1: the recipient | 2, 20 B
//! word     size u8 up to 32, the bytes without leading zeros | 33 + its place among the known words
//! data     word | 0xff, size, the bytes
//! value    0: removed | size + 1, the bytes
//! closing  (size, what the names of the instance's maps begin with, block, transactions)*
//! ```
//! Numbers are varints, and lists follow their count. Ledgers contain this format, so it must not change.
//!
//! The host sees the size of a block. So no word refers to the data of the call: a sender could place guesses of a secret there. On a confidential
//! instance, no address or word is known, each slot has its address, and data keeps its zeros. Its notes then show no more than its writes would.

pub(crate) mod block;
pub(crate) mod note;

use std::collections::BTreeSet;

use alloy_consensus::Transaction as _;
use alloy_eips::eip2718::Decodable2718;
use alloy_primitives::{B256, keccak256};
use synod_kv::{MapName, Tx, Value, WriteSet};
use synod_types::Decode;
use synod_worker::{Abridged, AbridgedCall};

use self::note::{Ends, NoteReader, Target, sized};
use crate::call::{Action, Call, Step};
use crate::formats::block::Position;
use crate::formats::claims::Origin;
use crate::formats::parties::Parties;
use crate::formats::receipt::Receipt;
use crate::formats::signed::{Envelope, SignedTransaction};
use crate::formats::varint::{self, Fields};
use crate::state::log_index::BlockIndex;
use crate::state::maps::Maps;
use crate::state::store;

/// The call of a transaction on the state of an instance.
pub(crate) struct Transacted {
    pub(crate) instance: String,
    pub(crate) origin: Origin,
    signed: SignedTransaction,
    envelope: Envelope,
}

impl Transacted {
    /// `None` for other calls.
    pub(crate) fn of(input: &[u8]) -> Option<Self> {
        let Call { instance, action } = Call::from_bytes(input).ok()?;
        let (origin, signed) = match action {
            Action::Transact(signed) => (Origin::Live, signed),
            Action::Import(signed) | Action::Step(Step::Transaction(_, signed)) => (Origin::Imported, signed),
            _ => return None,
        };
        Some(Self { instance, origin, envelope: Envelope::decode_2718_exact(&signed.raw).ok()?, signed })
    }

    /// The short form of its `writes` to `maps`.
    pub(crate) fn abridge(&self, maps: &Maps, writes: &WriteSet) -> Option<Abridged> {
        let (_, receipts) = writes.by_map().find(|(map, _)| *map == maps.receipts.name())?;
        let (key, record) = receipts.last_key_value()?;
        let position = Position::decode(key.as_slice()).ok()?;
        let receipt = Receipt::decode(record.as_ref()?.as_slice()).ok()?;
        let mut note = Vec::with_capacity(256);
        let kept = note::write(&mut note, self.ends(), (position, &receipt), maps, writes);
        Some(Abridged { kept, note })
    }

    /// Writes what [`Self::abridge`] has left out. Returns the hash and whether it has succeeded; `None` if the note is malformed.
    pub(crate) fn expand(&self, tx: &mut Tx<'_>, call: &AbridgedCall<'_>, note: &[u8]) -> Option<(B256, bool)> {
        let mut note = NoteReader::new(note, self.ends()).ok()?;
        let maps = Maps::in_space(note.is_imported, &self.instance)?;
        note.read_logs().ok()?;
        note.read_writes(|target, key, value| {
            let map = match target {
                Target::Accounts => &maps.accounts,
                Target::Storage => &maps.storage,
            };
            match value {
                Some(value) => tx.put(map, key, value),
                None => tx.remove(map, key),
            }
        })
        .ok()?;
        let receipt = Receipt {
            hash: keccak256(&self.signed.raw),
            parties: note.is_confidential.then(|| Parties::of(call.actor, self.signed.sender, &self.envelope)),
            seqno: Some(call.seqno),
            ..note.receipt
        };
        let position = note.position.key();
        maps.transactions.put(tx, position, store::transaction_encode(&self.signed));
        maps.positions.put(tx, receipt.hash.as_slice(), position);
        maps.receipts.put(tx, position, receipt.encode());
        Some((receipt.hash, receipt.success))
    }

    fn ends(&self) -> Ends {
        Ends { sender: self.signed.sender, recipient: self.envelope.to() }
    }
}

/// The short form of the writes that close live blocks: without their indexes, which follow from their receipts.
pub(crate) fn abridge_closing(writes: &WriteSet) -> Option<Abridged> {
    let (mut kept, mut note) = (WriteSet::default(), Vec::new());
    for (map, key, value) in writes.iter() {
        match map.as_str().rsplit_once('.')? {
            (_, "_logs") => {}
            (instance, "_contents") => {
                varint::put(&mut note, instance.len() as u64);
                note.extend_from_slice(instance.as_bytes());
                varint::put(&mut note, u64::from_be_bytes(key.as_slice().try_into().ok()?));
                varint::put(&mut note, (value?.size() / size_of::<B256>()) as u64);
            }
            _ => keep(&mut kept, map, key.as_slice(), value),
        }
    }
    Some(Abridged { kept, note })
}

/// Writes what [`abridge_closing`] has left out. The receipts of a live block are in the same block of the ledger.
pub(crate) fn expand_closing(tx: &mut Tx<'_>, note: &[u8]) -> Option<()> {
    let (note, mut closed) = (&mut Fields::new(note, "note"), BTreeSet::new());
    while !note.rest().is_empty() {
        let name = str::from_utf8(sized(note).ok()?).ok()?.strip_prefix("evm.").filter(|name| closed.insert(*name))?;
        let imported = name.strip_prefix("import.");
        let maps = Maps::in_space(imported.is_some(), imported.unwrap_or(name))?;
        let (block, mut contents) = (note.number().ok()?, BlockIndex::default());
        for index in 0..note.number().ok()?.try_into().ok()? {
            let record = maps.receipts.recent(tx, &Position { block, index }.key())?;
            contents.add(index, &Receipt::decode(record.as_slice()).ok()?);
        }
        contents.write(tx, &maps, block);
    }
    Some(())
}

fn keep(kept: &mut WriteSet, map: &MapName, key: &[u8], value: Option<&Value>) {
    match value {
        Some(value) => kept.put(map, key, value.clone()),
        None => kept.remove(map, key),
    }
}
