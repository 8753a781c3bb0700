//! What an adapter gets and returns when a follower [speculates](super::Frontend::speculate).

use synod_kv::{ReadSet, Tx, WriteSet};
use synod_types::{ActorId, Time};

use super::Reply;

/// The result of a call on one state, and what it depends on.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Speculation {
    /// The entries that the call has read.
    pub reads: ReadSet,
    /// Its writes.
    pub writes: WriteSet,
    /// The argument of [`Adapter::complete`](super::Adapter::complete), with the gas of the call.
    pub reply: Reply,
}

/// What a follower knows of a call. Its block and its seqno do not exist yet.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct SpeculationContext {
    /// The actor that sent the call.
    pub actor: ActorId,
    /// The time by the follower's clock. The block has a slightly later one.
    pub now: Time,
    /// Members allow only speculations with at least this much gas.
    pub gas_min: u64,
}

impl Speculation {
    /// The result of a [recording](Tx::recording) transaction; `None` if it could not record all its reads.
    pub fn new(tx: Tx<'_>, reply: Reply) -> Option<Self> {
        Some(Self { reads: tx.reads()?, writes: tx.into_write_set(), reply })
    }
}

impl SpeculationContext {
    /// The context of a request.
    pub const fn new(actor: ActorId, now: Time, gas_min: u64) -> Self {
        Self { actor, now, gas_min }
    }
}
