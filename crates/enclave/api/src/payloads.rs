//! What client sessions need of the [payloads](synod_companion::payloads) of a node. Storing one involves peers, which this crate does not know.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use synod_companion::payloads::{Record, Refusal};
use synod_types::{ActorId, NodeId, Seqno};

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

    /// Has all nodes remove the files of the payloads that were deleted up to `seqno`. `actor` asks for it.
    ///
    /// # Errors
    /// If too many such requests are in progress.
    fn erase(self: Arc<Self>, actor: ActorId, seqno: Seqno) -> PayloadErasure;
}

/// Completes with the listed nodes that have not confirmed an erasure, each with its owner.
pub type PayloadErasure = Pin<Box<dyn Future<Output = Result<Vec<(NodeId, ActorId)>, Refusal>> + Send>>;

/// Completes when all holders have stored a content.
pub type PayloadWrite = Pin<Box<dyn Future<Output = Result<(), Refusal>> + Send>>;
