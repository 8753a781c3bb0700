//! What nodes tell and ask the adapter `bitcoin`, which cannot read governance.

use bytes::Bytes;
use synod_governance::limits::ACTIONS_MAX;
use synod_governance::{CUSTODY_ADAPTER, SettleBitcoin};
use synod_types::codec::field::{List, SharedBlob};
use synod_types::limits::VALUE_BYTES_MAX;
use synod_types::{Decode, Encode, Time, encode_fields, encode_variants};
use synod_worker::voters::{PREFIX, Voters};

use crate::companion::Query;

/// The call that replaces [`Voters`] from protocol 6 on. Nodes [check](crate::reports) it against their tables.
///
/// It continues the encoding of that call, so a node of an earlier release refuses it as malformed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mandate {
    /// The nodes that should hold the vault's key.
    pub voters: Voters,
    /// Changes whenever the key of a convicted node leaves the node list: the sum of the seqnos of those convictions.
    pub convictions: u64,
    /// An order of the members, with its number.
    pub settlement: Option<(u64, SettleBitcoin)>,
}

impl Mandate {
    /// The input of the call.
    pub fn to_call(&self) -> Bytes {
        [PREFIX, &self.to_bytes()].concat().into()
    }

    /// Reads the result of [`Self::to_call`].
    pub fn of_call(input: &[u8]) -> Option<Self> {
        Self::from_bytes(input.strip_prefix(PREFIX)?).ok()
    }
}

/// A question of a node to its own worker.
pub enum CustodyQuery {
    /// What holders have to do at this time.
    Duties(Time),
    /// Whether the token in these proposed settings can mint. The answer is an [`Objection`](crate::Objection).
    Token(Bytes),
    /// Whether the adapter could carry out the last of these proposed orders after the others. The answer is an [`Objection`](crate::Objection).
    Settlement(Vec<SettleBitcoin>),
}

impl From<CustodyQuery> for Query {
    fn from(query: CustodyQuery) -> Self {
        Self { kit: CUSTODY_ADAPTER, bytes: query.to_bytes().into(), is_quick: false }
    }
}

encode_fields! { Mandate as "mandate" { voters, convictions, settlement } }

encode_variants! {
    CustodyQuery { 0 => Duties(now), 1 => Token(settings: SharedBlob(VALUE_BYTES_MAX)), 2 => Settlement(orders: List(ACTIONS_MAX)) }
}
