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

use std::collections::BTreeSet;

use alloy_consensus::Transaction as _;
use alloy_eips::eip2718::Decodable2718;
use alloy_primitives::{Address, B256, Bytes, Log, LogData, b256, keccak256};
use synod_kv::{MapName, Tx, Value, WriteSet};
use synod_types::Decode;
use synod_worker::{Abridged, AbridgedCall};

use crate::call::{Action, Call, Step};
use crate::formats::block::Position;
use crate::formats::claims::Origin;
use crate::formats::parties::Parties;
use crate::formats::receipt::{GUARDED, Receipt};
use crate::formats::signed::{Envelope, SignedTransaction};
use crate::formats::varint::{self, Fields};
use crate::state::log_index::BlockIndex;
use crate::state::maps::Maps;
use crate::state::store;

/// The flags of a call. A later format sets a higher one.
const SUCCESS: u8 = 1;
const CONFIDENTIAL: u8 = 2;
const HAS_RANDOMNESS: u8 = 4;
const HAS_GAS_CAP: u8 = 8;
const IMPORTED: u8 = 16;

/// The first byte of an address that is neither the sender nor the recipient.
const OTHER_ADDRESS: u8 = 2;
/// The byte of the first known word.
const KNOWN_WORD: u8 = 33;
/// The first byte of data that is not a word.
const OTHER_DATA: u8 = 0xff;

/// The first topics of `Transfer` and `Approval`, in ERC-20 and ERC-721.
const TRANSFER: B256 = b256!("ddf252ad1be2c89b69c2b068fc378daa952ba7f163c4a11628f55a4df523b3ef");
const APPROVAL: B256 = b256!("8c5be1e5ebec7d5bd14f71427d1e84f3dd0314c0f7b2291e5b200ac8c7c3b925");

/// The call of a transaction on the state of an instance.
pub(crate) struct Transacted {
    pub(crate) instance: String,
    pub(crate) origin: Origin,
    signed: SignedTransaction,
    envelope: Envelope,
}

type Entry<'w> = (&'w [u8], Option<&'w Value>);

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
        let (mut kept, mut recorded) = (WriteSet::default(), None);
        let (mut accounts, mut slots) = (Vec::<Entry<'_>>::new(), Vec::<Entry<'_>>::new());
        for (map, key, value) in writes.iter() {
            match key.as_slice() {
                key if *map == maps.accounts && key.len() == ADDRESS => accounts.push((key, value)),
                key if *map == maps.storage && key.len() == ADDRESS + 32 => slots.push((key, value)),
                key if map == maps.receipts.name() => recorded = Some((Position::decode(key).ok()?, value?)),
                _ if map == maps.transactions.name() || map == maps.positions.name() => {}
                key => keep(&mut kept, map, key, value),
            }
        }
        let (position, receipt) = recorded?;
        let receipt = Receipt::decode(receipt.as_slice()).ok()?;
        let known = self.known(receipt.parties.is_some());
        let mut note = Vec::with_capacity(256);
        note.push(
            u8::from(receipt.success) * SUCCESS
                + u8::from(receipt.parties.is_some()) * CONFIDENTIAL
                + u8::from(receipt.randomness.is_some()) * HAS_RANDOMNESS
                + u8::from(receipt.gas_cap.is_some()) * HAS_GAS_CAP
                + u8::from(maps.is_imported) * IMPORTED,
        );
        let Receipt { gas_used, cumulative_gas_used, first_log, .. } = receipt;
        for number in [position.block, position.index.into(), gas_used, cumulative_gas_used, first_log] {
            varint::put(&mut note, number);
        }
        note.extend(receipt.randomness.iter().flatten());
        receipt.gas_cap.iter().for_each(|gas| varint::put(&mut note, *gas));
        put_list(&mut note, &receipt.logs, |note, log| {
            known.put_log(note, log, receipt.guarded.contains(&log.address))
        });
        put_list(&mut note, &accounts, |note, (address, value)| {
            known.put_address(note, address);
            put_value(note, *value);
        });
        let shares_address = |(one, _): &Entry<'_>, (other, _): &Entry<'_>| {
            known.addresses.is_some() && one[..ADDRESS] == other[..ADDRESS]
        };
        let contracts: Vec<_> = slots.chunk_by(shares_address).collect();
        put_list(&mut note, &contracts, |note, slots| {
            known.put_address(note, &slots[0].0[..ADDRESS]);
            put_list(note, slots, |note, (key, value)| {
                note.extend_from_slice(&key[ADDRESS..]);
                put_value(note, *value);
            });
        });
        Some(Abridged { kept, note })
    }

    /// Writes what [`Self::abridge`] has left out. Returns the hash and whether it has succeeded; `None` if the note is malformed.
    pub(crate) fn expand(&self, tx: &mut Tx<'_>, call: &AbridgedCall<'_>, note: &[u8]) -> Option<(B256, bool)> {
        let note = &mut Fields::new(note, "note");
        let flags = note.byte().ok().filter(|flags| *flags < 2 * IMPORTED)?;
        let has = |flag| flags & flag != 0;
        let (maps, known) = (Maps::in_space(has(IMPORTED), &self.instance)?, self.known(has(CONFIDENTIAL)));
        let position = Position { block: note.number().ok()?, index: note.number().ok()?.try_into().ok()? }.key();
        let mut receipt = Receipt {
            success: has(SUCCESS),
            hash: keccak256(&self.signed.raw),
            parties: has(CONFIDENTIAL).then(|| Parties::of(call.actor, self.signed.sender, &self.envelope)),
            seqno: Some(call.seqno),
            gas_used: note.number().ok()?,
            cumulative_gas_used: note.number().ok()?,
            first_log: note.number().ok()?,
            randomness: has(HAS_RANDOMNESS).then(|| note.array().map(B256::new)).transpose().ok()?,
            gas_cap: has(HAS_GAS_CAP).then(|| note.number()).transpose().ok()?,
            ..Receipt::default()
        };
        for _ in 0..note.number().ok()? {
            let (log, is_guarded) = known.log(note)?;
            receipt.guarded.extend(is_guarded.then_some(log.address));
            receipt.logs.push(log);
        }
        for _ in 0..note.number().ok()? {
            write_value(tx, &maps.accounts, known.address(note)?.as_slice(), note)?;
        }
        for _ in 0..note.number().ok()? {
            let mut key = [0; ADDRESS + 32];
            key[..ADDRESS].copy_from_slice(known.address(note)?.as_slice());
            for _ in 0..note.number().ok()? {
                key[ADDRESS..].copy_from_slice(note.bytes(32).ok()?);
                write_value(tx, &maps.storage, &key, note)?;
            }
        }
        maps.transactions.put(tx, position, store::transaction_encode(&self.signed));
        maps.positions.put(tx, receipt.hash.as_slice(), position);
        maps.receipts.put(tx, position, receipt.encode());
        note.rest().is_empty().then_some((receipt.hash, receipt.success))
    }

    fn known(&self, is_confidential: bool) -> Known {
        let sender = self.signed.sender;
        let is_plain = !is_confidential;
        Known {
            addresses: is_plain.then(|| [sender, self.envelope.to().unwrap_or(sender)]),
            words: is_plain.then(|| [sender.into_word(), TRANSFER, APPROVAL]),
        }
    }
}

/// What a note names with one byte. Nothing, on a confidential instance.
struct Known {
    addresses: Option<[Address; 2]>,
    words: Option<[B256; 3]>,
}

impl Known {
    fn put_address(&self, note: &mut Vec<u8>, address: &[u8]) {
        match self.addresses.iter().flatten().position(|known| known.as_slice() == address) {
            Some(place) => note.push(place as u8),
            None => note.extend([OTHER_ADDRESS].iter().chain(address)),
        }
    }

    fn address(&self, note: &mut Fields<'_>) -> Option<Address> {
        match note.byte().ok()? {
            OTHER_ADDRESS => note.array().ok().map(Address::new),
            place => self.addresses.as_ref()?.get(usize::from(place)).copied(),
        }
    }

    fn put_word(&self, note: &mut Vec<u8>, word: &B256) {
        if let Some(place) = self.words.iter().flatten().position(|known| known == word) {
            return note.push(KNOWN_WORD + place as u8);
        }
        let significant = &word[word.iter().take_while(|byte| **byte == 0).count()..];
        note.push(significant.len() as u8);
        note.extend_from_slice(significant);
    }

    /// The word that begins with the byte `first`.
    fn word(&self, first: u8, note: &mut Fields<'_>) -> Option<B256> {
        match first.checked_sub(KNOWN_WORD) {
            Some(place) => self.words.as_ref()?.get(usize::from(place)).copied(),
            None => note.bytes(first.into()).ok().map(B256::left_padding_from),
        }
    }

    fn put_log(&self, note: &mut Vec<u8>, log: &Log, is_guarded: bool) {
        self.put_address(note, log.address.as_slice());
        note.push(log.topics().len() as u8 + u8::from(is_guarded) * GUARDED);
        log.topics().iter().for_each(|topic| self.put_word(note, topic));
        let data = &log.data.data[..];
        match B256::try_from(data) {
            Ok(word) if self.words.is_some() => self.put_word(note, &word),
            _ => {
                note.push(OTHER_DATA);
                varint::put(note, data.len() as u64);
                note.extend_from_slice(data);
            }
        }
    }

    /// A log, and whether it is guarded.
    fn log(&self, note: &mut Fields<'_>) -> Option<(Log, bool)> {
        let (address, count) = (self.address(note)?, note.byte().ok()?);
        let topics = (0..count & !GUARDED).map(|_| self.word(note.byte().ok()?, note)).collect::<Option<_>>()?;
        let data = match note.byte().ok()? {
            OTHER_DATA => Bytes::copy_from_slice(sized(note)?),
            first => self.word(first, note)?.into(),
        };
        Some((Log { address, data: LogData::new(topics, data)? }, count & GUARDED != 0))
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
        let name = str::from_utf8(sized(note)?).ok()?.strip_prefix("evm.").filter(|name| closed.insert(*name))?;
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

fn put_list<T>(note: &mut Vec<u8>, items: &[T], mut put: impl FnMut(&mut Vec<u8>, &T)) {
    varint::put(note, items.len() as u64);
    items.iter().for_each(|item| put(note, item));
}

fn put_value(note: &mut Vec<u8>, value: Option<&Value>) {
    varint::put(note, value.map_or(0, |value| value.size() as u64 + 1));
    note.extend_from_slice(value.map_or(&[], Value::as_slice));
}

/// Reads a value, and writes it at `key`.
fn write_value(tx: &mut Tx<'_>, map: &MapName, key: &[u8], note: &mut Fields<'_>) -> Option<()> {
    match note.size().ok()?.checked_sub(1) {
        Some(size) => tx.put(map, key, note.bytes(size).ok()?),
        None => tx.remove(map, key),
    }
    Some(())
}

fn sized<'n>(note: &mut Fields<'n>) -> Option<&'n [u8]> {
    let size = note.size().ok()?;
    note.bytes(size).ok()
}

const ADDRESS: usize = size_of::<Address>();
