//! The maps: the state, and the chain of blocks.
//!
//! Each batch is a block of its own, so a block has a bounded size and one Synod receipt. There are no forks, no block signatures and
//! no Merkle tree: the ledger proves what was committed.

use bytes::Bytes;
use synod_crypto::{sha256, sha512};
use synod_kv::{AppendOnly, Lookup, Map, MapName, Tx, Value};
use synod_types::{Decode, Digest, Encode, Encoder, Seqno, TxId, View, encode_fields, encode_variants};

use crate::codec::LIST;
use crate::refusal::Refusal;
use crate::{Address, Batch, Change, Id, Receipt};

/// Each value follows its SHA-256 digest, so that a check of a read takes constant time. The node keeps earlier values.
pub const STATE: MapName = MapName::from_static("sawtooth.state_");

static HEAD: Map<(), Head> = Map::from_static("sawtooth.head");

/// By number.
fn blocks() -> AppendOnly {
    AppendOnly::new(MapName::from_static("sawtooth._blocks"))
}

/// The number of the block, by [`Kind`] and ID.
fn index() -> AppendOnly {
    AppendOnly::new(MapName::from_static("sawtooth._index"))
}

/// A block without its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    /// Block 0 is empty.
    pub number: u64,
    /// A digest of the previous block's ID, the batch's ID and `state_hash`.
    pub id: Id,
    /// A digest of all receipts up to this block. It stands in for Sawtooth's root of the state.
    pub state_hash: Digest,
    /// The Synod transaction that has committed the block.
    pub txid: TxId,
}

/// A committed batch.
#[derive(Clone)]
pub struct Block {
    /// Its number and ID.
    pub head: Head,
    /// The ID of the block before; `None` in block 0.
    pub previous: Option<Id>,
    /// `None` in block 0.
    pub batch: Option<Batch>,
    /// One for each transaction.
    pub receipts: Vec<Receipt>,
}

/// What an ID names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Kind {
    /// A block.
    Block = 0,
    /// A batch.
    Batch = 1,
    /// A transaction.
    Transaction = 2,
}

encode_variants! { Kind { Block, Batch, Transaction } }
encode_fields! {
    Head { number, id, state_hash, txid }
    Block { head, previous, batch, receipts: LIST }
}

/// Writes block 0.
pub fn begin(tx: &mut Tx<'_>) {
    store(tx, &block_zero());
}

/// It has no batch, and names the genesis transaction even if members have added the adapter later.
fn block_zero() -> Block {
    let id = Id(sha512(b"synod sawtooth genesis v1"));
    let head = Head { number: 0, id, state_hash: Digest::default(), txid: TxId::new(View(1), Seqno(1)) };
    Block { head, previous: None, batch: None, receipts: Vec::new() }
}

/// Applies the receipts of a batch, and adds its block.
pub fn append(tx: &mut Tx<'_>, txid: TxId, batch: Batch, receipts: Vec<Receipt>) -> Result<(), Refusal> {
    for Change { address, value } in receipts.iter().flat_map(|receipt| &receipt.changes) {
        match value {
            Some(value) => tx.put(&STATE, address.0, [&sha256(&[value]).0, &value[..]].concat()),
            None => tx.remove(&STATE, address.0),
        }
    }
    let (previous, mut encoded) = (head(tx)?, Encoder::default());
    encoded.list(&receipts);
    let state_hash = sha256(&[&previous.state_hash.0, &encoded.finish()]);
    let id = Id(sha512(&[&previous.id.0[..], &batch.id.0, &state_hash.0].concat()));
    let head = Head { number: previous.number + 1, id, state_hash, txid };
    store(tx, &Block { head, previous: Some(previous.id), batch: Some(batch), receipts });
    Ok(())
}

fn store(tx: &mut Tx<'_>, block: &Block) {
    let mut add = |kind, id| index().put(tx, key(kind, id).as_slice(), block.head.number.to_bytes());
    add(Kind::Block, block.head.id);
    if let Some(batch) = &block.batch {
        add(Kind::Batch, batch.id);
        batch.transactions.iter().for_each(|transaction| add(Kind::Transaction, transaction.id));
    }
    blocks().put(tx, block.head.number.to_be_bytes(), block.to_bytes());
    HEAD.put(tx, &(), &block.head);
}

pub fn head(view: &impl Lookup) -> Result<Head, Refusal> {
    HEAD.get(view, &()).ok().flatten().ok_or(Refusal::HistoryUnavailable)
}

/// The block with this number, and its size in bytes.
///
/// A block from before the [horizon](synod_kv::State::horizon) is refused even if its record still exists. Block 0 is a constant, and stays.
pub fn block(view: &impl Lookup, number: u64) -> Result<(Block, usize), Refusal> {
    if number == 0 {
        let block = block_zero();
        let size = block.to_bytes().len();
        return Ok((block, size));
    }
    let Some(encoded) = blocks().get(view, &number.to_be_bytes())? else {
        // The numbers up to the head have no gaps.
        let is_deleted = view.state().horizon().is_some() && number <= head(view)?.number;
        return Err(if is_deleted { Refusal::Deleted } else { Refusal::RequestNotValid });
    };
    let block = Block::from_shared(&encoded.to_bytes()).map_err(|_| Refusal::HistoryUnavailable)?;
    view.state().check_retained(block.head.txid.seqno)?;
    Ok((block, encoded.size()))
}

/// The number of the block that has or contains this ID.
pub fn find(view: &impl Lookup, kind: Kind, id: Id) -> Result<Option<u64>, Refusal> {
    let number = index().get(view, &key(kind, id))?;
    number.map(|number| u64::from_bytes(number.as_slice())).transpose().map_err(|_| Refusal::HistoryUnavailable)
}

/// The digest of the current value at `address`.
pub fn digest_at(view: &impl Lookup, address: &Address) -> Option<Digest> {
    view.get(&STATE, &address.0)?.as_slice().first_chunk().copied().map(Digest)
}

/// A value of [`STATE`] without its digest.
pub fn data(stored: &Value) -> Bytes {
    stored.to_bytes().slice(size_of::<Digest>()..)
}

/// Whether `map` has the ID of a batch or a transaction up to the key `last`. Each new batch looks these up, so that none runs twice.
pub fn has_executed_ids(map: &str, last: &[u8]) -> bool {
    map == index().name().as_str() && last.first() != Some(&(Kind::Block as u8))
}

fn key(kind: Kind, id: Id) -> Vec<u8> {
    [&[kind as u8][..], &id.0].concat()
}
