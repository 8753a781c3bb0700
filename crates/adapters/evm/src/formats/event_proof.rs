//! Proofs that a contract has emitted one event. They show nothing else of its transaction.
//!
//! ```text
//! leaf    SHA-256(0, salt 32 B, block number u64, timestamp u64, transaction hash 32 B, address 20 B, count u8, topics, data)
//! node    SHA-256(1, the smaller child, the larger child)
//! claims  SHA-256("synod evm events v1", root, name of the instance)
//! ```
//! Numbers are big-endian. The salt keeps a sibling from confirming a guess of a hidden event. Children are sorted, so a path shows no position.

use alloy_primitives::{Address, B256, Log, hex as digits};
use serde::{Deserialize, Serialize};
use synod_crypto::sha256;
use synod_types::Digest;

use super::hex;

/// An event with its path to a root. The ledger's receipt of a transaction with the [claims](Self::claims) completes the proof.
///
/// Bytes are hexadecimal digits after `0x`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EventProof {
    /// The name of the instance.
    pub instance: String,
    /// The number of the event's block.
    pub block_number: u64,
    /// The time of that block, in seconds since 1970.
    pub timestamp: u64,
    /// The hash of the event's transaction.
    pub transaction_hash: String,
    /// The contract that has emitted the event.
    pub address: String,
    /// The topics.
    pub topics: Vec<String>,
    /// The data.
    pub data: String,
    /// A secret value. It differs between two equal events, so it identifies this one.
    pub salt: String,
    /// The siblings, from the leaf up.
    pub path: Vec<String>,
}

/// A field of an [`EventProof`] is malformed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the field {0} of the event is malformed")]
pub struct MalformedEvent(&'static str);

/// What a leaf commits to.
pub(crate) struct Event<'a> {
    pub(crate) salt: Digest,
    pub(crate) block_number: u64,
    pub(crate) timestamp: u64,
    pub(crate) transaction_hash: B256,
    pub(crate) log: &'a Log,
}

impl EventProof {
    /// The claims that a receipt must have to prove this event.
    ///
    /// # Errors
    /// If a field does not have its form.
    pub fn claims(&self) -> Result<Digest, MalformedEvent> {
        let word = |text: &String, field| hex::array::<32>(text).ok_or(MalformedEvent(field));
        let address = hex::array(&self.address).map(Address::new).ok_or(MalformedEvent("address"))?;
        let topics = self.topics.iter().map(|topic| word(topic, "topics").map(B256::new)).collect::<Result<_, _>>()?;
        let data = hex::data(&self.data).ok_or(MalformedEvent("data"))?;
        let event = Event {
            salt: Digest(word(&self.salt, "salt")?),
            block_number: self.block_number,
            timestamp: self.timestamp,
            transaction_hash: B256::new(word(&self.transaction_hash, "transaction_hash")?),
            log: &Log::new(address, topics, data).ok_or(MalformedEvent("topics"))?,
        };
        let mut root = event.leaf();
        for sibling in &self.path {
            root = parent(root, Digest(word(sibling, "path")?));
        }
        Ok(root_claims(&self.instance, root))
    }
}

impl Event<'_> {
    pub(crate) fn leaf(&self) -> Digest {
        let topics = self.log.topics();
        let mut bytes = Vec::with_capacity(256 + self.log.data.data.len());
        bytes.push(0);
        bytes.extend_from_slice(&self.salt.0);
        bytes.extend_from_slice(&self.block_number.to_be_bytes());
        bytes.extend_from_slice(&self.timestamp.to_be_bytes());
        bytes.extend_from_slice(self.transaction_hash.as_slice());
        bytes.extend_from_slice(self.log.address.as_slice());
        bytes.push(topics.len() as u8);
        topics.iter().for_each(|topic| bytes.extend_from_slice(topic.as_slice()));
        bytes.extend_from_slice(&self.log.data.data);
        sha256(&[&bytes])
    }

    pub(crate) fn proof(&self, instance: &str, path: &[Digest]) -> EventProof {
        EventProof {
            instance: instance.to_owned(),
            block_number: self.block_number,
            timestamp: self.timestamp,
            transaction_hash: digits::encode_prefixed(self.transaction_hash),
            address: digits::encode_prefixed(self.log.address),
            topics: self.log.topics().iter().map(digits::encode_prefixed).collect(),
            data: digits::encode_prefixed(&self.log.data.data),
            salt: digits::encode_prefixed(self.salt.0),
            path: path.iter().map(|sibling| digits::encode_prefixed(sibling.0)).collect(),
        }
    }
}

/// The node above two others.
pub(crate) fn parent(one: Digest, other: Digest) -> Digest {
    let mut bytes = [1; 65];
    bytes[1..33].copy_from_slice(&one.0.min(other.0));
    bytes[33..].copy_from_slice(&one.0.max(other.0));
    sha256(&[&bytes])
}

/// The claims of a ledger transaction that attests the events of `instance` below `root`.
pub(crate) fn root_claims(instance: &str, root: Digest) -> Digest {
    sha256(&[b"synod evm events v1", &root.0, instance.as_bytes()])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The digests were computed from the module's description, with Python's `hashlib`.
    #[test]
    fn the_leaf_and_the_claims_are_unchanged() {
        let log = Log::new_unchecked(Address::repeat_byte(5), vec![B256::repeat_byte(6)], vec![7, 8].into());
        let event = Event {
            salt: Digest([1; 32]),
            block_number: 2,
            timestamp: 3,
            transaction_hash: B256::repeat_byte(4),
            log: &log,
        };
        assert_eq!(event.leaf().to_hex(), "3c9e863775ce76cb4e7808127e9747d39508854e512d184751cf9b437715c97e");
        let claims = event.proof("main", &[Digest([0; 32]), Digest([0xff; 32])]).claims().unwrap();
        assert_eq!(claims.to_hex(), "13614817bd95bc8465c2786095530487df79019518dee0c94fd70fe091d16585");
    }
}
