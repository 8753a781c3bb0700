//! The channel to the manager thread, for sessions, host and worker.

use bytes::Bytes;
use synod_node::Event;
use synod_types::{NodeId, Untrusted};
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::UnboundedSender;

/// Messages to the manager thread.
#[derive(Debug)]
pub enum ToManager {
    /// An event for the node.
    Event(Event),
    /// A message from a peer.
    Peer {
        /// The sender, authenticated by its channel.
        from: NodeId,
        /// The message.
        bytes: Untrusted<Bytes>,
        /// Its share of the peer's quota, held until the message is processed.
        permit: Option<OwnedSemaphorePermit>,
    },
}

/// The sending end. Cheap to clone; never blocks.
#[derive(Clone, Debug)]
pub struct ManagerPort(UnboundedSender<ToManager>);

impl ManagerPort {
    /// Creates a port from the sender of the manager's channel.
    pub const fn new(sender: UnboundedSender<ToManager>) -> Self {
        Self(sender)
    }

    /// Sends an event to the node.
    #[inline]
    pub fn event(&self, event: Event) {
        self.send(ToManager::Event(event));
    }

    /// Sends a message to the manager. After the manager has stopped, the message is dropped.
    #[inline]
    pub fn send(&self, message: ToManager) {
        let _ = self.0.send(message);
    }
}
