//! What client sessions need of the [payloads](synod_companion::payloads) of a node. Storing one involves peers, which this crate does not know.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use synod_companion::payloads::{Record, Refusal};
use synod_types::ActorId;

/// The contents of payloads.
pub trait PayloadStore: Send + Sync {
    /// Checks that this node must store the content of a payload.
    ///
    /// # Errors
    /// Otherwise.
    fn held(&self, record: Record) -> Result<Record, Refusal>;

    /// Reads the content. Blocks.
    fn read(&self, id: u64, record: &Record) -> Option<Bytes>;

    /// Stores the content on this node, and on one node of each other holder. `actor` has sent it.
    ///
    /// # Errors
    /// If it is not the payload's, or a holder does not store it. Some nodes may have it then.
    fn write(self: Arc<Self>, actor: ActorId, id: u64, record: Record, content: Bytes) -> PayloadWrite;
}

/// Completes when all holders have stored a content.
pub type PayloadWrite = Pin<Box<dyn Future<Output = Result<(), Refusal>> + Send>>;
