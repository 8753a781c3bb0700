//! Imported blocks of proof of authority: Clique, IBFT and QBFT, as Besu and GoQuorum create them.
//!
//! Nodes do not verify seals. Members vote on the hash of the last block, which fixes all earlier ones.

use alloy_consensus::Header;
use alloy_primitives::{Address, B256, U256};
use alloy_rlp::{Decodable, EMPTY_LIST_CODE, EMPTY_STRING_CODE, Encodable, PayloadView};
use revm::context::{BlockEnv, CfgEnv};

/// The largest `extraData` under proof of authority: the addresses and seals of some 180 validators.
pub(crate) const AUTHORITY_EXTRA_DATA_SIZE_MAX: usize = 16 << 10;

/// The rules of one block that its header does not show. Such a block has no uncles and no system calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Authority {
    /// Who gets the fees and the reward. With Clique, the header's `miner` is the subject of a vote.
    pub(crate) beneficiary: Address,
    /// In wei.
    pub(crate) reward: U256,
    /// The largest contract, in bytes.
    pub(crate) code_size_max: u32,
}

impl Authority {
    /// Makes the EVM follow these rules.
    pub(crate) fn apply(&self, block: &mut BlockEnv, cfg: &mut CfgEnv) {
        block.beneficiary = self.beneficiary;
        cfg.limit_contract_code_size = usize::try_from(self.code_size_max).ok();
    }

    /// Appends the stored form: the fields in RLP.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        self.beneficiary.encode(out);
        self.reward.encode(out);
        self.code_size_max.encode(out);
    }

    /// Reads the stored form.
    pub(crate) fn decode(input: &mut &[u8]) -> alloy_rlp::Result<Self> {
        let (beneficiary, reward) = (Address::decode(input)?, U256::decode(input)?);
        Ok(Self { beneficiary, reward, code_size_max: u32::decode(input)? })
    }
}

/// The `mixHash` of all blocks of IBFT and QBFT.
const BFT_MIX_HASH: B256 = B256::new(*b"ctical byzantine fault tolerance");

/// The free bytes before the list in the `extraData` of the first IBFT.
const VANITY_BYTES: usize = 32;

/// The hash of a block under proof of authority.
///
/// With IBFT and QBFT, it does not cover the round and the seals of the commit, because each validator stores other ones.
pub fn block_hash(header: &Header) -> B256 {
    let is_bft = header.mix_hash == BFT_MIX_HASH && header.number > 0;
    match is_bft.then(|| without_commit(&header.extra_data)).flatten() {
        Some(extra_data) => Header { extra_data: extra_data.into(), ..header.clone() }.hash_slow(),
        None => header.hash_slow(),
    }
}

/// The hash that the proposer of a block of the first IBFT has signed, and its signature. `None` for other blocks.
pub fn istanbul_seal(header: &Header) -> Option<(B256, &[u8])> {
    let (vanity, [validators, mut seal, _]) = istanbul(&header.extra_data)?;
    let extra_data = [vanity, &list(&[validators, &[EMPTY_STRING_CODE], &[EMPTY_LIST_CODE]])].concat().into();
    let unsealed = Header { extra_data, ..header.clone() }.hash_slow();
    Some((alloy_primitives::keccak256(unsealed), alloy_rlp::Header::decode_bytes(&mut seal, false).ok()?))
}

fn without_commit(extra_data: &[u8]) -> Option<Vec<u8>> {
    if let Some([vanity, validators, vote, round, _]) = items(extra_data) {
        // IBFT 2.0 always writes the round in four bytes, and QBFT without leading zeros.
        let is_ibft = round.len() == 1 + size_of::<u32>();
        let end: &[u8] = if is_ibft { &[] } else { &[EMPTY_STRING_CODE, EMPTY_LIST_CODE] };
        return Some(list(&[vanity, validators, vote, end]));
    }
    let (vanity, [validators, seal, _]) = istanbul(extra_data)?;
    Some([vanity, &list(&[validators, seal, &[EMPTY_LIST_CODE]])].concat())
}

fn istanbul(extra_data: &[u8]) -> Option<(&[u8], [&[u8]; 3])> {
    let (vanity, rest) = extra_data.split_at_checked(VANITY_BYTES)?;
    Some((vanity, items(rest)?))
}

/// The encoded items of the RLP list that is all of `bytes`.
fn items<const N: usize>(mut bytes: &[u8]) -> Option<[&[u8]; N]> {
    match alloy_rlp::Header::decode_raw(&mut bytes).ok()? {
        PayloadView::List(items) if bytes.is_empty() => items.try_into().ok(),
        _ => None,
    }
}

fn list(items: &[&[u8]]) -> Vec<u8> {
    let (mut out, payload) = (Vec::new(), items.concat());
    alloy_rlp::Header { list: true, payload_length: payload.len() }.encode(&mut out);
    out.extend(payload);
    out
}

#[cfg(test)]
mod tests {
    use alloy_primitives::{Bytes, hex};

    use super::*;

    fn header(number: u64, extra_data: &str) -> Header {
        let extra_data = Bytes::from(hex::decode(extra_data.replace(' ', "")).unwrap());
        Header { number, extra_data, mix_hash: BFT_MIX_HASH, ..Header::default() }
    }

    #[test]
    fn the_hash_does_not_cover_the_commit() {
        let vanity = "00".repeat(VANITY_BYTES);
        let rows = [
            ("QBFT", "c8 01 c102 c0 03 c20405".into(), "c6 01 c102 c0 80 c0".into()),
            ("IBFT 2.0", "cc 01 c102 80 8400000003 c20405".into(), "c4 01 c102 80".into()),
            ("IBFT", format!("{vanity} c6 c102 09 c20405"), format!("{vanity} c4 c102 09 c0")),
            ("no list", "c801".into(), "c801".into()),
        ];
        for (protocol, sealed, hashed) in rows {
            assert_eq!(block_hash(&header(7, &sealed)), header(7, &hashed).hash_slow(), "{protocol}");
            for whole in [header(0, &sealed), Header { mix_hash: B256::ZERO, ..header(7, &sealed) }] {
                assert_eq!(block_hash(&whole), whole.hash_slow(), "{protocol}");
            }
        }
    }
}
