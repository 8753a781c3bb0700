//! The first part of a snapshot. It lets a starting node ask for the network's keys without reading its whole ledger.
//!
//! ```text
//! a mark if the snapshot is shared, check value of the session keys, salt, PublicState, sealed with the node's own key
//! ```
//! The public state comes from signed blocks, but a host could combine it with others. It would then name other nodes, which
//! would get shares of the keys.

use synod_crypto::{NodeKey, SALT_SIZE, SealingKey};
use synod_ledger::{KeyHistory, Signers};
use synod_types::{Decode, DecodeError, Decoder, Digest, Encode, Encoder, LogIndex, encode_fields};

use crate::keys::recovery::KeyRecords;

/// What everyone can read in a ledger, up to an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicState {
    /// The entry.
    pub index: LogIndex,
    /// The keys that may sign the next block.
    pub signers: Signers,
    /// Every public key of the network so far.
    pub key_history: KeyHistory,
    /// The shares of the network's keys.
    pub records: KeyRecords,
}

encode_fields! { PublicState as "public state" { index, signers, key_history, records } }

/// The first part of a snapshot.
pub struct Header {
    /// The check value of the session keys with which the other parts are sealed.
    pub check: Digest,
    /// Whether the snapshot is [shared](super::shared).
    pub is_shared: bool,
    salt: [u8; SALT_SIZE],
    sealed: Vec<u8>,
}

/// No check value begins with these bytes.
const SHARED: &[u8] = b"synod shared snapshot v1";

impl Header {
    /// Seals the public state of a node. `salt` must be random.
    pub fn new(network: Digest, check: Digest, salt: [u8; SALT_SIZE], state: &PublicState, node: &NodeKey) -> Self {
        let sealed = SealingKey::snapshot_header(node, network, &salt).seal(0, 0, &check.0, state.to_bytes());
        Self { check, is_shared: false, salt, sealed }
    }

    /// The public state, if one of these keys has sealed it, and this version can decode it.
    pub fn open<'k>(&self, network: Digest, mut own_keys: impl Iterator<Item = &'k NodeKey>) -> Option<PublicState> {
        let open =
            |key| SealingKey::snapshot_header(key, network, &self.salt).open(0, 0, &self.check.0, &self.sealed).ok();
        PublicState::from_bytes(&own_keys.find_map(open)?).ok()
    }
}

impl Encode for Header {
    fn encode(&self, out: &mut Encoder) {
        if self.is_shared {
            out.raw(SHARED);
        }
        self.check.encode(out);
        out.raw(&self.salt);
        out.raw(&self.sealed);
    }
}

impl Decode for Header {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let is_shared = input.rest().starts_with(SHARED);
        input.raw(if is_shared { SHARED.len() } else { 0 })?;
        let (check, salt) = (Digest::decode(input.reading("header of a snapshot"))?, input.array()?);
        Ok(Self { check, is_shared, salt, sealed: input.raw(input.rest().len())?.to_vec() })
    }
}
