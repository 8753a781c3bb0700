//! What relays have proven. A transaction may be in blocks of several branches, and each of them may be the best one later. So no proof replaces
//! another.

use bitcoin::consensus::serialize;
use bitcoin::hashes::Hash as _;
use bitcoin::{BlockHash, OutPoint, Txid};
use synod_crypto::sha256;
use synod_kv::{Lookup, Map, Tx};
use synod_types::Time;

use crate::headers;
use crate::stored::Records as _;

pub fn record(tx: &mut Tx<'_>, txid: Txid, block: BlockHash) {
    add(tx, &BLOCKS, (txid.to_byte_array(), block.to_byte_array()));
}

pub fn record_spend(tx: &mut Tx<'_>, outpoint: OutPoint, by: Txid) {
    add(tx, &SPENDS, (key(outpoint), by.to_byte_array()));
}

/// The block of the best chain that has this transaction.
pub fn block(view: &impl Lookup, txid: Txid) -> Option<BlockHash> {
    blocks(view, txid).find(|block| headers::confirmations(view, *block) > 0)
}

/// 0 for a transaction that is not on the best chain.
pub fn confirmations(view: &impl Lookup, txid: Txid) -> u32 {
    blocks(view, txid).map(|block| headers::confirmations(view, block)).max().unwrap_or(0)
}

/// The seconds since a transaction was mined, or 0.
pub fn age(view: &impl Lookup, now: Time, txid: Txid) -> u64 {
    block(view, txid).map_or(0, |block| headers::age(view, now, block))
}

/// The height of its highest block, on any branch.
pub fn last_height(view: &impl Lookup, txid: Txid) -> u32 {
    blocks(view, txid).filter_map(|block| headers::block(view, block)).map(|block| block.height).max().unwrap_or(0)
}

/// The transaction of the best chain that spends this output.
pub fn spender(view: &impl Lookup, outpoint: OutPoint) -> Option<Txid> {
    paired(view, &SPENDS, key(outpoint)).map(Txid::from_byte_array).find(|txid| confirmations(view, *txid) > 0)
}

pub fn clear(tx: &mut Tx<'_>) {
    BLOCKS.clear(tx);
    SPENDS.clear(tx);
}

fn blocks(view: &impl Lookup, txid: Txid) -> impl Iterator<Item = BlockHash> {
    paired(view, &BLOCKS, txid.to_byte_array()).map(BlockHash::from_byte_array)
}

fn paired(view: &impl Lookup, pairs: &Pairs, first: [u8; 32]) -> impl Iterator<Item = [u8; 32]> {
    pairs.range(view, (first, [0; 32])..=(first, [0xff; 32])).flatten().map(|((_, second), _)| second)
}

fn add(tx: &mut Tx<'_>, pairs: &Pairs, pair: ([u8; 32], [u8; 32])) {
    if !pairs.has(tx, &pair) {
        pairs.put(tx, &pair, &true);
    }
}

fn key(outpoint: OutPoint) -> [u8; 32] {
    sha256(&[&serialize(&outpoint)]).0
}

type Pairs = Map<([u8; 32], [u8; 32]), bool>;

/// Each transaction with its blocks. Every pair has cost the work of a block.
static BLOCKS: Pairs = Map::from_static("bitcoin.mined");

/// Each output of the network with the transactions that spend it.
static SPENDS: Pairs = Map::from_static("bitcoin.spent");
