//! What an adapter gets and returns when it [abridges](super::Adapter::abridge) writes.

use synod_kv::WriteSet;
use synod_types::{ActorId, Seqno};

/// Writes in a shorter form.
#[derive(Clone)]
pub struct Abridged {
    /// The writes that stay as they are.
    pub kept: WriteSet,
    /// What the adapter needs to restore the others.
    pub note: Vec<u8>,
}

/// What all nodes know of a call whose writes are abridged.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct AbridgedCall<'a> {
    /// Its transaction.
    pub seqno: Seqno,
    /// The actor that sent it.
    pub actor: ActorId,
    /// Its input.
    pub input: &'a [u8],
}
