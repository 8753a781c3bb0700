//! The work on files that companions ask for. They decide what to remove and what to copy.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use synod_jail::QueryFailed;
use synod_peers::Peer;
use synod_types::NodeId;

use super::{NotHeld, Payloads};

impl Payloads {
    /// The payloads on this node's disk; `None` if it fails.
    pub async fn list(self: &Arc<Self>) -> Option<BTreeSet<u64>> {
        self.on_disk(self.network.own.key, |payloads| payloads.store.list()).await?.ok()
    }

    /// Removes payloads from this node's disk.
    pub async fn remove(self: &Arc<Self>, ids: BTreeSet<u64>) {
        let remove = move |payloads: &Self| ids.into_iter().for_each(|id| payloads.store.remove(id));
        self.on_disk(self.network.own.key, remove).await;
    }

    /// Stores what `node` has of these payloads, and returns the others.
    pub async fn copy(self: &Arc<Self>, node: NodeId, ids: BTreeSet<u64>) -> BTreeSet<u64> {
        let Some((peer, _)) = self.nodes().into_iter().find(|(peer, _)| peer.node == node) else { return ids };
        if !self.network.peers.is_connected(node) {
            return ids;
        }
        let payloads = Arc::clone(self);
        let mut remaining = ids.clone();
        let copying = async move {
            // After an error, another node or a later attempt continues.
            let _ = payloads.fetch_from(peer, &mut remaining).await;
            Ok(remaining)
        };
        self.transfers.run_to_end(copying).await.unwrap_or(ids)
    }

    /// Fetches what `peer` has of `ids`, and removes these from the set.
    async fn fetch_from(self: &Arc<Self>, peer: Peer, ids: &mut BTreeSet<u64>) -> io::Result<()> {
        let own = self.network.own;
        for id in &self.list_of(peer).await? & ids {
            let Some(owner) = self.owner(own) else { break };
            let record = match self.held_for(owner, id).await {
                Ok(record) => record,
                // The worker is restarting, so the queries for the other payloads would fail too.
                Err(NotHeld::Unanswered(failed @ QueryFailed::Unavailable)) => return Err(io::Error::other(failed)),
                // The payload stays in `ids`, and the companion decides whether to ask again.
                Err(NotHeld::Unanswered(QueryFailed::AdapterFailed) | NotHeld::Refused(_)) => continue,
            };
            let Some(content) = self.fetch(peer, id).await? else { continue };
            if self.write_here(own.key, id, record, content).await.is_ok() {
                ids.remove(&id);
            }
        }
        Ok(())
    }
}
