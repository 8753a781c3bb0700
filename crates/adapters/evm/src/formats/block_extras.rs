//! The parts of a block in addition to header and transactions: uncles before Paris, withdrawals since Shanghai.

use alloy_consensus::{EMPTY_OMMER_ROOT_HASH, Header};
use alloy_eips::eip4895::Withdrawal;
use alloy_primitives::{Address, B256, U256, keccak256};
use alloy_rlp::{BufMut, Decodable, Encodable};

use super::authority::Authority;
use crate::error::StateError;

/// The uncles and withdrawals of a block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct BlockExtras {
    /// Valid blocks that are not part of the chain.
    pub(crate) uncles: Vec<Uncle>,
    /// Payouts of the beacon chain. `None` before Shanghai.
    pub(crate) withdrawals: Option<Vec<Withdrawal>>,
    /// Set for an imported block of proof of authority.
    pub(crate) authority: Option<Authority>,
}

/// An uncle as given in the import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Uncle {
    /// Its header, which contains the miner.
    Header(Box<Header>),
    /// Only its hash, as in `eth_getBlockByNumber`. The miner is unknown and gets no reward.
    Hash(B256),
}

/// The most uncles of a block (Yellow Paper, section 11.1).
pub(crate) const UNCLES_MAX: usize = 2;

/// The most withdrawals of a block: Ethereum's have 16 (EIP-4895), and they are read again for each transaction.
pub(crate) const WITHDRAWALS_MAX: usize = 256;

/// How many generations back an uncle may be (Yellow Paper, section 11.1).
pub(crate) const GENERATIONS_MAX: u64 = 6;

impl BlockExtras {
    /// Whether the block has [rules of its client](super::deviations).
    pub(crate) fn has_deviations(&self) -> bool {
        self.authority.is_some_and(|authority| !authority.deviations.is_empty())
    }

    /// The header field for uncles: the hash of the list of their headers. `None` if a header is unknown.
    pub(crate) fn uncles_hash(&self) -> Option<B256> {
        if self.uncles.is_empty() {
            return Some(EMPTY_OMMER_ROOT_HASH);
        }
        let all_whole = self.uncles.iter().all(|uncle| matches!(uncle, Uncle::Header(_)));
        all_whole.then(|| keccak256(alloy_rlp::encode(&self.uncles)))
    }

    /// The hashes of the uncles.
    pub(crate) fn uncle_hashes(&self) -> impl Iterator<Item = B256> {
        self.uncles.iter().map(|uncle| match uncle {
            Uncle::Header(header) => header.hash_slow(),
            Uncle::Hash(hash) => *hash,
        })
    }

    /// The rewards for uncles in block `number`, of which `reward` is the block reward: an uncle's miner gets an eighth
    /// less for each generation back, and `miner` a thirty-second for each uncle (Yellow Paper, section 11.3).
    pub(crate) fn uncle_rewards(
        &self,
        number: u64,
        miner: Address,
        reward: U256,
    ) -> impl Iterator<Item = (Address, U256)> {
        self.uncles.iter().flat_map(move |uncle| {
            let uncles_miner = match uncle {
                Uncle::Header(header) => {
                    let eighths = 8u64.saturating_sub(number.saturating_sub(header.number));
                    Some((header.beneficiary, reward * U256::from(eighths) / U256::from(8)))
                }
                Uncle::Hash(_) => None,
            };
            uncles_miner.into_iter().chain([(miner, reward / U256::from(32))])
        })
    }

    /// Appends the stored form: the authority, if there is one. Then nothing if there is nothing, else withdrawals or an empty
    /// RLP string, then, if there are any, uncles.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        if let Some(authority) = &self.authority {
            authority.encode(out);
        }
        match &self.withdrawals {
            Some(withdrawals) => withdrawals.encode(out),
            None if self.uncles.is_empty() => return,
            None => out.push(alloy_rlp::EMPTY_STRING_CODE),
        }
        if !self.uncles.is_empty() {
            self.uncles.encode(out);
        }
    }

    /// Reads the stored form, which ends the record.
    pub(crate) fn decode(mut rest: &[u8]) -> Result<Self, StateError> {
        let damaged = |_| StateError::Damaged("block");
        let authority = Authority::decode(&mut rest).map_err(damaged)?;
        let withdrawals = match rest.first() {
            None => return Ok(Self { authority, ..Self::default() }),
            Some(&alloy_rlp::EMPTY_STRING_CODE) => {
                rest = &rest[1..];
                None
            }
            Some(_) => Some(Vec::decode(&mut rest).map_err(damaged)?),
        };
        if rest.is_empty() && withdrawals.is_some() {
            return Ok(Self { uncles: Vec::new(), withdrawals, authority });
        }
        let uncles: Vec<Uncle> = Vec::decode(&mut rest).map_err(damaged)?;
        if uncles.is_empty() || !rest.is_empty() {
            return Err(StateError::Damaged("block"));
        }
        Ok(Self { uncles, withdrawals, authority })
    }
}

/// Headers are RLP lists and hashes are RLP strings, so the first byte distinguishes them.
impl Encodable for Uncle {
    fn encode(&self, out: &mut dyn BufMut) {
        match self {
            Self::Header(header) => header.encode(out),
            Self::Hash(hash) => hash.encode(out),
        }
    }

    fn length(&self) -> usize {
        match self {
            Self::Header(header) => header.length(),
            Self::Hash(hash) => hash.length(),
        }
    }
}

impl Decodable for Uncle {
    fn decode(input: &mut &[u8]) -> alloy_rlp::Result<Self> {
        if input.first().is_some_and(|first| *first >= alloy_rlp::EMPTY_LIST_CODE) {
            Header::decode(input).map(|header| Self::Header(Box::new(header)))
        } else {
            B256::decode(input).map(Self::Hash)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn uncle(number: u64, miner: u8) -> Uncle {
        Uncle::Header(Box::new(Header { number, beneficiary: Address::repeat_byte(miner), ..Header::default() }))
    }

    #[test]
    fn encodings_round_trip() {
        let withdrawal = Withdrawal { index: 1, validator_index: 2, address: Address::ZERO, amount: 3 };
        for withdrawals in [None, Some(Vec::new()), Some(vec![withdrawal])] {
            let hash = Uncle::Hash(B256::repeat_byte(3));
            for uncles in [Vec::new(), vec![uncle(1, 1)], vec![uncle(1, 1), hash.clone()], vec![hash]] {
                let extras = BlockExtras { uncles, withdrawals: withdrawals.clone(), authority: None };
                let mut record = Vec::new();
                extras.encode(&mut record);
                assert_eq!(record.is_empty(), extras == BlockExtras::default());
                assert_eq!(BlockExtras::decode(&record), Ok(extras));
                for more in [&[0xc0][..], &[0xc1], &[0x80]] {
                    let longer = [&record[..], more].concat();
                    assert!(record.is_empty() || BlockExtras::decode(&longer).is_err(), "{longer:?}");
                }
            }
        }
        for not_canonical in [&[0x80][..], &[0x80, 0xc0], &[0xc1]] {
            assert!(BlockExtras::decode(not_canonical).is_err(), "{not_canonical:?}");
        }
    }

    #[test]
    fn an_uncle_is_worth_an_eighth_less_for_each_generation_back() {
        let uncles = vec![uncle(9, 1), uncle(4, 2), Uncle::Hash(B256::ZERO)];
        let extras = BlockExtras { uncles, ..BlockExtras::default() };
        let paid: Vec<_> = extras.uncle_rewards(10, Address::repeat_byte(7), U256::from(320)).collect();
        let expected = [(1, 280), (7, 10), (2, 80), (7, 10), (7, 10)];
        assert_eq!(paid, expected.map(|(who, much)| (Address::repeat_byte(who), U256::from(much))));
    }
}
