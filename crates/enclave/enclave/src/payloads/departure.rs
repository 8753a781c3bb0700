//! Keeps a content that arrives while members vote on the removal of this node.
//!
//! The leader orders a removal if the nodes' counts show that no payload is lost. Those counts began after the proposal, but may have
//! ended before a later write. So a leaving node gives the content to a node that stays, or responds only after its next count.
//! It does not refuse the write: any member could otherwise stop the writes of a rival with a proposal.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_companion::payloads::{Record, Refusal};
use synod_governance::Tables;
use tokio::time::sleep;

use super::Payloads;

impl Payloads {
    /// Makes sure that a content which this node has stored does not leave with it unnoticed. `request` stores it on another node.
    pub(super) async fn keep_despite_removal(self: &Arc<Self>, record: &Record, request: Bytes) -> Result<(), Refusal> {
        let own = self.network.own;
        let leaving =
            Tables::new(&self.network.nodes.tables()).leaving_nodes().expect("the node has read these tables");
        if leaving.contains(&own.node) {
            let mut keepers = Vec::new();
            for (peer, owner) in self.nodes() {
                let stays = !leaving.contains(&peer.node) && self.network.peers.is_connected(peer.node);
                if stays && record.content.holders.contains(&owner) {
                    keepers.push(peer);
                }
            }
            if Arc::clone(self).send_to_one(keepers, request).await.is_ok() {
                return Ok(());
            }
            sleep(COUNT_WAIT).await;
            if !self.service.catch_up().await {
                return Err(Refusal::ContentNotStored);
            }
        }
        // Members may have decided during the write.
        if !self.owner(own).is_some_and(|owner| record.content.holders.contains(&owner)) {
            return Err(Refusal::ContentNotStored);
        }
        Ok(())
    }
}

/// How long a leaving node delays the response to a write of which it has the only copy. With up to some thousand payloads in the
/// network, the leader has its next count by then.
const COUNT_WAIT: Duration = Duration::from_secs(3);
