//! What the application has written, and who may read it.

use std::collections::BTreeSet;

use synod_types::{ActorId, Digest, TxId};

/// Something that an organisation has written.
#[derive(Clone, Debug)]
pub struct Record {
    /// Its transaction.
    pub txid: TxId,
    /// Its author.
    pub author: ActorId,
    /// The actors that may read it besides its author. Those of a payload are its holders.
    pub readers: BTreeSet<ActorId>,
    /// Its content, which no other record has.
    pub content: String,
    /// How a reader finds it.
    pub place: Place,
    /// The digest of the voters from which its certified receipt verifies, if voters have co-signed ever since.
    pub cosigners: Option<Digest>,
}

/// How a reader finds a record.
#[derive(Clone, Debug)]
pub enum Place {
    /// A message of the log, by its key.
    Message(u64),
    /// A payload.
    Payload {
        /// Its ID.
        id: u64,
        /// False if no node has acknowledged the content, or if a recovery or a vote has given it up.
        is_stored: bool,
    },
    /// A confidential transaction of Ethereum, by its hash. Its input is the content.
    Transaction(Digest),
}

impl Record {
    /// Its ID, if this is a payload of which some node must have the content.
    pub const fn stored_payload(&self) -> Option<u64> {
        match self.place {
            Place::Payload { id, is_stored: true } => Some(id),
            _ => None,
        }
    }

    /// Notes that no node need have the content any longer, if this is a payload.
    pub(crate) const fn give_up(&mut self) {
        if let Place::Payload { is_stored, .. } = &mut self.place {
            *is_stored = false;
        }
    }

    pub(crate) const fn adapter(&self) -> &'static str {
        match self.place {
            Place::Message(_) => "log",
            Place::Payload { .. } => "payloads",
            Place::Transaction(_) => "evm",
        }
    }
}
