//! A call that tells an adapter who co-signs. Adapters cannot read governance, so nodes refuse such a call unless it agrees with their tables.

use bytes::Bytes;
use synod_types::codec::field::List;
use synod_types::limits::NODES_MAX;
use synod_types::{ActorId, Decode, Encode, encode_fields};

/// For each organisation, the public key of its first voter, preferring those that keep it across a restart. Empty while blocks need no co-signatures.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Voters(pub Vec<(ActorId, [u8; 65])>);

/// How the call begins. No other call may begin so.
pub const PREFIX: &[u8] = b"\xffsynod voters v1\0";

impl Voters {
    /// Whether `input` claims to be such a call.
    pub fn is_call(input: &[u8]) -> bool {
        input.starts_with(PREFIX)
    }

    /// The input of the call.
    pub fn to_call(&self) -> Bytes {
        [PREFIX, &self.to_bytes()].concat().into()
    }

    /// Reads the result of [`Self::to_call`].
    pub fn of_call(input: &[u8]) -> Option<Self> {
        Self::from_bytes(input.strip_prefix(PREFIX)?).ok()
    }
}

encode_fields! { Voters as "voters" { 0: List(NODES_MAX) } }
