//! Signed queries (EIP-712): they prove an account for one call or one search for logs, without a login.
//!
//! `Call` and `Leash` are the types of Oasis Sapphire. Any holder of a signed query can repeat it while its leash holds.

use alloy_primitives::{Address, B256, U256, keccak256};
use serde::Deserialize;
use synod_types::tolerances::LOGIN_SECONDS_MAX;

use super::error::RpcError;
use super::params::Quantity64;
use super::reader::Reader;
use super::viewer::Viewer;
use crate::formats::hex::{self, Word};
use crate::formats::signed;

/// The member `auth` of a call object or a filter.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Auth {
    leash: Leash,
    signature: hex::Data,
}

/// Limits how long a signature is valid.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Leash {
    /// The highest nonce of the account. So the account's next transaction can end the query.
    nonce: Quantity64,
    block_number: Quantity64,
    block_hash: Word,
    /// How many blocks may follow that block.
    block_range: Quantity64,
}

impl Auth {
    /// The viewer with the account `from`, if that account has signed a struct of the type `kind`. `fields` are the
    /// encoded members between `from` and the leash.
    pub(super) fn verify(
        &self,
        reader: &Reader<'_>,
        kind: &str,
        from: Address,
        fields: &[B256],
    ) -> Result<Viewer, RpcError> {
        let Leash { nonce, block_number, block_hash, block_range } = self.leash;
        let leash =
            hash([keccak256(LEASH), number(nonce.0), number(block_number.0), block_hash.0, number(block_range.0)]);
        let query = hash([&[keccak256([kind, LEASH].concat()), from.into_word()], fields, &[leash]].concat());
        let domain = hash([keccak256(DOMAIN), keccak256("synod"), keccak256("1"), number(reader.instance.chain_id)]);
        let digest = keccak256([b"\x19\x01", domain.as_slice(), query.as_slice()].concat());
        if signed::signer(digest, &self.signature.0) != Some(from) {
            return Err(RpcError::unauthorized(format!("the account {from} has not signed this query")));
        }
        if reader.hash_at(block_number.0)? != Some(block_hash.0) {
            return Err(RpcError::unauthorized("the leash of the query names no block of this chain"));
        }
        let is_recent = reader.store.head()? <= Some(block_number.0.saturating_add(block_range.0))
            && reader.seconds_since_replaced(block_number.0)? <= LOGIN_SECONDS_MAX;
        if !is_recent || reader.store.account(from)?.unwrap_or_default().nonce > nonce.0 {
            return Err(RpcError::unauthorized(
                "the leash of the query has expired; sign it with the latest block and nonce",
            ));
        }
        Ok(Viewer { account: Some(from), ..reader.viewer()? })
    }
}

/// The encoding of a struct or an array with these encoded members.
pub(super) fn hash(words: impl IntoIterator<Item = B256>) -> B256 {
    keccak256(words.into_iter().flat_map(|word| word.0).collect::<Vec<u8>>())
}

/// The encoding of a number.
pub(super) fn number(number: impl Into<u128>) -> B256 {
    U256::from(number.into()).into()
}

pub(super) const CALL: &str =
    "Call(address from,address to,uint64 gasLimit,uint256 gasPrice,uint256 value,bytes data,Leash leash)";
pub(super) const LOG_QUERY: &str =
    "LogQuery(address from,address[] addresses,bytes32[][] topics,uint64 fromBlock,uint64 toBlock,Leash leash)";
const LEASH: &str = "Leash(uint64 nonce,uint64 blockNumber,bytes32 blockHash,uint64 blockRange)";
const DOMAIN: &str = "EIP712Domain(string name,string version,uint256 chainId)";
