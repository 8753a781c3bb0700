//! Stored blocks, and their environment in the EVM.

use alloy_consensus::Header;
use alloy_primitives::{B256, Bloom, U256};
use alloy_rlp::{Decodable, Encodable};
use revm::context::BlockEnv;
use revm::context_interface::block::BlobExcessGasAndPrice;
use revm::primitives::hardfork::SpecId;
use synod_types::Seqno;

use super::authority;
use super::block_extras::BlockExtras;
use super::fork::blob_fraction;
use super::varint::{self, Fields};
use crate::error::StateError;

/// A block without its transactions.
///
/// Stored as: hash, beginning, transactions, size (varints), header (RLP), and uncles and withdrawals, see [`BlockExtras`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Block {
    pub(crate) header: Header,
    pub(crate) hash: B256,
    /// The first transaction of the ledger that changed the state for this block.
    pub(crate) begins: Seqno,
    pub(crate) transactions: u32,
    /// The size of the block's RLP encoding, in bytes; of uncles given by their hashes, these alone.
    pub(crate) size: u64,
    pub(crate) extras: BlockExtras,
}

impl Block {
    /// A block with this header, without transactions.
    pub(crate) fn empty(header: Header, begins: Seqno, extras: BlockExtras) -> Self {
        Self::new((header, begins), extras, 0, 0)
    }

    /// A block with this header and `transactions` transactions, whose items in the block's encoding take
    /// `transactions_size` bytes.
    pub(crate) fn new(
        (header, begins): (Header, Seqno),
        extras: BlockExtras,
        transactions: u32,
        transactions_size: usize,
    ) -> Self {
        let list = |payload_length| alloy_rlp::Header { list: true, payload_length }.length_with_payload();
        let withdrawals = extras.withdrawals.as_ref().map_or(0, Encodable::length);
        let size = list(header.length() + list(transactions_size) + extras.uncles.length() + withdrawals) as u64;
        let hash = if extras.authority.is_some() { authority::block_hash(&header) } else { header.hash_slow() };
        Self { hash, header, begins, transactions, size, extras }
    }

    /// The stored form.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(700);
        out.extend_from_slice(self.hash.as_slice());
        varint::put(&mut out, self.begins.0);
        varint::put(&mut out, u64::from(self.transactions));
        varint::put(&mut out, self.size);
        self.header.encode(&mut out);
        self.extras.encode(&mut out);
        out
    }

    /// Reads the stored form.
    pub(crate) fn decode(record: &[u8]) -> Result<Self, StateError> {
        let damaged = StateError::Damaged("block");
        let mut fields = Fields::new(record, "block");
        let hash = B256::new(fields.array()?);
        let begins = Seqno(fields.number()?);
        let transactions = u32::try_from(fields.number()?).map_err(|_| damaged)?;
        let size = fields.number()?;
        let mut rest = fields.rest();
        let header = Header::decode(&mut rest).map_err(|_| damaged)?;
        Ok(Self { header, hash, begins, transactions, size, extras: BlockExtras::decode(rest)? })
    }
}

/// A signed transaction in the encoding of a block: a legacy one is an RLP list, others are wrapped in a string (EIP-2718).
pub(crate) struct BlockItem<'a>(pub(crate) &'a [u8]);

impl BlockItem<'_> {
    fn is_list(&self) -> bool {
        self.0.first().is_some_and(|first| *first >= alloy_rlp::EMPTY_LIST_CODE)
    }
}

impl Encodable for BlockItem<'_> {
    fn encode(&self, out: &mut dyn alloy_rlp::BufMut) {
        if self.is_list() { out.put_slice(self.0) } else { self.0.encode(out) }
    }

    fn length(&self) -> usize {
        if self.is_list() { self.0.len() } else { self.0.length() }
    }
}

/// What later blocks need to know of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ancestor {
    pub(crate) number: u64,
    pub(crate) hash: B256,
    pub(crate) timestamp: u64,
}

impl Ancestor {
    /// The stored form, without the number.
    pub(crate) fn encode(&self) -> [u8; 40] {
        let mut out = [0; 40];
        out[..32].copy_from_slice(self.hash.as_slice());
        out[32..].copy_from_slice(&self.timestamp.to_be_bytes());
        out
    }

    /// Reads the stored form.
    pub(crate) fn decode(number: u64, record: &[u8]) -> Result<Self, StateError> {
        let mut fields = Fields::new(record, "ancestor");
        Ok(Self { number, hash: B256::new(fields.array()?), timestamp: u64::from_be_bytes(fields.array()?) })
    }
}

impl From<&Block> for Ancestor {
    fn from(block: &Block) -> Self {
        let Header { number, timestamp, .. } = block.header;
        Self { number, hash: block.hash, timestamp }
    }
}

/// The header without the fields that execution computes.
pub(crate) fn without_results(mut header: Header) -> Header {
    header.gas_used = 0;
    header.logs_bloom = Bloom::ZERO;
    header
}

/// The EVM environment of the block with this header.
pub(crate) fn block_env(header: &Header, fork: SpecId) -> BlockEnv {
    BlockEnv {
        number: U256::from(header.number),
        beneficiary: header.beneficiary,
        timestamp: U256::from(header.timestamp),
        gas_limit: header.gas_limit,
        basefee: header.base_fee_per_gas.unwrap_or_default(),
        difficulty: header.difficulty,
        prevrandao: fork.is_enabled_in(SpecId::MERGE).then_some(header.mix_hash),
        blob_excess_gas_and_price: fork.is_enabled_in(SpecId::CANCUN).then(|| blob_price(header, fork)),
        slot_num: 0,
    }
}

/// The price of blob gas (EIP-4844), which grows with e to the power of excess / fraction.
fn blob_price(header: &Header, fork: SpecId) -> BlobExcessGasAndPrice {
    let (excess_blob_gas, fraction) = (header.excess_blob_gas.unwrap_or_default(), blob_fraction(fork));
    if excess_blob_gas / fraction >= BLOB_EXPONENT_MAX {
        return BlobExcessGasAndPrice { excess_blob_gas, blob_gasprice: u128::MAX };
    }
    BlobExcessGasAndPrice::new(excess_blob_gas, fraction)
}

/// The exponent at which the price of a blob exceeds all existing ether. revm's sum would overflow soon after.
const BLOB_EXPONENT_MAX: u64 = 50;

/// The position of a transaction: block number and index in the block. The encoded key has the same order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub(crate) block: u64,
    pub(crate) index: u32,
}

impl Position {
    /// The key under which transaction and receipt are stored.
    pub(crate) fn key(self) -> [u8; 12] {
        let mut key = [0; 12];
        key[..8].copy_from_slice(&self.block.to_be_bytes());
        key[8..].copy_from_slice(&self.index.to_be_bytes());
        key
    }

    /// Reads what [`Position::key`] wrote.
    pub(crate) fn decode(key: &[u8]) -> Result<Self, StateError> {
        let mut fields = Fields::new(key, "position");
        Ok(Self { block: u64::from_be_bytes(fields.array()?), index: u32::from_be_bytes(fields.array()?) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::block_extras::Uncle;

    #[test]
    fn blocks_round_trip_with_uncles_and_withdrawals() {
        let header = Header { number: 7, base_fee_per_gas: Some(0), ..Header::default() };
        let full =
            BlockExtras { uncles: vec![Uncle::Header(Box::default())], withdrawals: Some(Vec::new()), authority: None };
        for extras in [BlockExtras::default(), full] {
            let block = Block { transactions: 300, size: 70_000, ..Block::empty(header.clone(), Seqno(300), extras) };
            let record = block.encode();
            assert_eq!(Block::decode(&record), Ok(block));
            assert!(Block::decode(&record[..40]).is_err());
        }
    }

    #[test]
    fn cancun_uses_its_own_blob_fee_fraction() {
        let header = Header { excess_blob_gas: Some(50_000_000), ..Header::default() };
        let price = |fork| block_env(&header, fork).blob_excess_gas_and_price.map(|blob| blob.blob_gasprice);
        assert_eq!(price(SpecId::SHANGHAI), None);
        // e^(50_000_000 / 3_338_477) and e^(50_000_000 / 5_007_716), by fake_exponential.
        assert_eq!(price(SpecId::CANCUN), Some(3_194_333));
        assert_eq!(price(SpecId::PRAGUE), Some(21_689));
    }

    #[test]
    fn every_excess_of_blob_gas_has_a_price() {
        let near_the_end = |fork| (0..3).map(move |step| BLOB_EXPONENT_MAX * blob_fraction(fork) + step - 2);
        let steep = near_the_end(SpecId::CANCUN).chain(near_the_end(SpecId::PRAGUE));
        for excess in (0..64).map(|bit| 1 << bit).chain([u64::MAX]).chain(steep) {
            let header = Header { excess_blob_gas: Some(excess), ..Header::default() };
            for fork in [SpecId::CANCUN, SpecId::PRAGUE] {
                let price = block_env(&header, fork).blob_excess_gas_and_price.unwrap().blob_gasprice;
                assert_eq!(price == 1, excess <= 1 << 21, "{excess}: {price}");
            }
        }
    }
}
