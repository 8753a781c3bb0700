//! Whether this node serves clients. Shared by all threads.
//!
//! A joining node has the governance tables of the genesis block or other outdated ones, and a removed node receives
//! no more updates. Both could admit removed actors and return outdated data. They therefore serve only paths below
//! `/node/`. When a node is removed, its sessions and event streams end, so that clients reconnect to another node.

use std::time::Duration;

use synod_node::Refusal;
use tokio::sync::watch;

use crate::http::error::Failure;

/// Whether this node serves clients. Initially it does not.
#[derive(Debug, Default)]
pub struct Serving(watch::Sender<synod_node::Availability>);

impl Serving {
    /// Sets whether the node serves clients.
    pub fn set(&self, serving: synod_node::Availability) {
        self.0.send_replace(serving);
    }

    /// The error response for all paths except those below `/node/`; `None` if clients are served.
    pub(crate) fn refusal(&self) -> Option<Failure> {
        match *self.0.borrow() {
            synod_node::Availability::Available | synod_node::Availability::GovernanceOnly(_) => None,
            synod_node::Availability::Removed => Some(Refusal::NodeRemoved.into()),
            synod_node::Availability::Joining => {
                let message = "this node is joining the network or catching up";
                let hint =
                    "retry at another node with the same request id; GET /node/status shows the state of this node";
                Some(Failure::new(503, "NodeJoining", message, hint))
            }
        }
    }

    /// The error response for applications while only governance is served.
    pub(crate) fn application_refusal(&self) -> Option<Refusal> {
        match *self.0.borrow() {
            synod_node::Availability::GovernanceOnly(refusal) => Some(refusal),
            _ => None,
        }
    }

    /// Completes when the node is removed; never if it was removed before the call.
    pub(crate) async fn removed(&self) {
        let mut serving = self.0.subscribe();
        let was_removed = *serving.borrow_and_update() == synod_node::Availability::Removed;
        // The sender is dropped only when the node stops, which ends all sessions.
        if was_removed || serving.wait_for(|now| *now == synod_node::Availability::Removed).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// How long sessions continue after the node is removed, so that pending requests receive a response, even over slow
/// lines.
pub const PARTING_TIME: Duration = Duration::from_secs(1);
