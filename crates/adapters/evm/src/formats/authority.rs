//! Imported blocks of proof of authority: Clique, IBFT, QBFT and Raft, as Besu and GoQuorum create them.
//!
//! Nodes do not verify seals. Members vote on the hash of the last block, which fixes all earlier ones.

use alloy_consensus::Header;
use alloy_primitives::{Address, B256, U256};
use alloy_rlp::{Decodable, EMPTY_LIST_CODE, EMPTY_STRING_CODE, Encodable, PayloadView};
use revm::context::{BlockEnv, CfgEnv};

use super::deviations::Deviations;

/// The least timestamp that counts nanoseconds, as GoQuorum's Raft does: in 1973. As seconds, it is billions of years away.
pub const NANOSECONDS_FROM: u64 = 100_000_000_000_000_000;

/// The largest `extraData` under proof of authority: the addresses and seals of some 180 validators.
pub(crate) const AUTHORITY_EXTRA_DATA_SIZE_MAX: usize = 16 << 10;

/// The rules of one block that its header does not show. By default, such a block makes no system calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Authority {
    /// Who gets the fees and the reward. With Clique, the header's `miner` is the subject of a vote.
    pub(crate) beneficiary: Address,
    /// In wei.
    pub(crate) reward: U256,
    /// The largest contract, in bytes.
    pub(crate) code_size_max: u32,
    pub(crate) deviations: Deviations,
}

impl Authority {
    /// Makes the EVM follow these rules.
    pub(crate) fn apply(&self, block: &mut BlockEnv, cfg: &mut CfgEnv) {
        block.beneficiary = self.beneficiary;
        cfg.limit_contract_code_size = usize::try_from(self.code_size_max).ok();
        self.deviations.apply(block, cfg);
    }

    /// Appends the stored form: a tag, and the fields in RLP.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.push(if self.deviations.is_empty() { PLAIN } else { WITH_DEVIATIONS });
        self.beneficiary.encode(out);
        self.reward.encode(out);
        self.code_size_max.encode(out);
        if !self.deviations.is_empty() {
            self.deviations.encode(out);
        }
    }

    /// Reads the stored form, if `input` begins with one of its tags.
    pub(crate) fn decode(input: &mut &[u8]) -> alloy_rlp::Result<Option<Self>> {
        let [tag @ (PLAIN | WITH_DEVIATIONS), ref rest @ ..] = **input else { return Ok(None) };
        *input = rest;
        Ok(Some(Self {
            beneficiary: Address::decode(input)?,
            reward: U256::decode(input)?,
            code_size_max: u32::decode(input)?,
            deviations: if tag == PLAIN { Deviations::default() } else { Deviations::decode(input)? },
        }))
    }
}

/// The tags of the stored form. The other extras of a block begin with an RLP list or an empty string.
const PLAIN: u8 = 1;
const WITH_DEVIATIONS: u8 = 2;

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
    fn the_stored_forms_are_unchanged() {
        let beneficiary = Address::repeat_byte(2);
        let address = format!("94{}", "02".repeat(20));
        let all = Deviations {
            coinbase: Some(beneficiary),
            transaction_gas_max: Some(5),
            init_code_size_max: Some(6),
            request_contracts: Some([beneficiary; 2]),
            has_free_blobs: true,
        };
        let rows = [
            (Deviations::default(), format!("01{address}0109")),
            (Deviations { has_free_blobs: true, ..Deviations::default() }, format!("02{address}01098080808001")),
            (all, format!("02{address}010901{address}0105010601ea{address}{address}01")),
        ];
        for (deviations, vector) in rows {
            let authority = Authority { beneficiary, reward: U256::ONE, code_size_max: 9, deviations };
            let mut record = Vec::new();
            authority.encode(&mut record);
            assert_eq!(hex::encode(&record), vector);
            assert_eq!(Authority::decode(&mut &record[..]), Ok(Some(authority)));
            assert!((1..record.len()).all(|end| Authority::decode(&mut &record[..end]).is_err()));
        }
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
