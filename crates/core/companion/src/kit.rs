//! How a program lists its companions.

use synod_crypto::NodeKey;
use synod_kv::State;
use synod_types::{AdapterId, DecodeError, Digest, NodeId};
use synod_worker::Reader;

use crate::companion::Companion;

/// The two halves of a feature's companions: one beside the keys, and one in the worker.
#[derive(Clone, Copy)]
pub struct CompanionKit {
    /// The name in [queries](crate::Query::kit). It is unique in a program.
    pub name: &'static str,
    /// Creates the companions of a node. There are none if its network lacks their adapter. The driver then calls it again
    /// once members have added an adapter.
    pub start: fn(&Identity) -> Vec<Box<dyn Companion>>,
    /// Answers a query on a committed state. It runs in the worker.
    pub answer: AnswerQuery,
}

/// Takes the bytes of a query, and returns those of its answer.
type AnswerQuery = fn(&Reader, &State, &[u8]) -> Result<Vec<u8>, DecodeError>;

/// What a node knows when it starts a companion.
#[derive(Clone)]
pub struct Identity {
    /// The network.
    pub network: Digest,
    /// The node's slot.
    pub node: NodeId,
    /// The node's key.
    pub key: NodeKey,
    /// The names of the network's adapters, by ID. Those that members add later are in the [tables](crate::Facts::tables).
    pub adapters: Vec<String>,
    /// Whether the node has a place for the content of payloads.
    pub stores_payloads: bool,
}

impl Identity {
    /// The network's adapter with this name.
    pub fn adapter(&self, name: &str) -> Option<AdapterId> {
        let mut adapters = (0..=u8::MAX).zip(&self.adapters);
        adapters.find(|(_, adapter)| *adapter == name).map(|(id, _)| AdapterId(id))
    }
}
