//! Keeps a content that arrives while the leader prepares the removal of this node. [`synod_governance::departure`] has the rules.

use std::sync::Arc;

use bytes::Bytes;
use synod_companion::payloads::{Record, Refusal};
use synod_governance::bounded::List;
use synod_governance::departure::Departure;
use synod_governance::{Request, Tables};
use synod_peers::Peer;
use synod_types::{AdapterId, Encode};

use super::Payloads;

impl Payloads {
    /// Makes sure that a content which this node has stored does not leave with it unnoticed. `request` stores it on another node.
    pub(super) async fn keep_despite_removal(self: &Arc<Self>, record: &Record, request: Bytes) -> Result<(), Refusal> {
        let departure = self.departure();
        if departure.nodes.contains(&self.network.own.node) {
            if Arc::clone(self).send_to_one(self.keepers(record, &departure), request).await.is_ok() {
                return Ok(());
            }
            self.supersede(&departure).await?;
        }
        // Members may have decided during the write.
        if !self.owner(self.network.own).is_some_and(|owner| record.content.holders.contains(&owner)) {
            return Err(Refusal::ContentNotStored);
        }
        Ok(())
    }

    /// The connected nodes of the holders that stay.
    fn keepers(&self, record: &Record, departure: &Departure) -> Vec<Peer> {
        let mut keepers = Vec::new();
        for (peer, owner) in self.nodes() {
            let stays = !departure.nodes.contains(&peer.node) && self.network.peers.is_connected(peer.node);
            if stays && record.content.holders.contains(&owner) {
                keepers.push(peer);
            }
        }
        keepers
    }

    /// Commits a later departure, so that no count from before this moment can justify a removal.
    async fn supersede(&self, departure: &Departure) -> Result<(), Refusal> {
        let owner = self.owner(self.network.own).ok_or(Refusal::ContentNotStored)?;
        let request = Request::AnnounceDeparture(List::default());
        self.service.node.submit_own(owner, AdapterId::GOVERNANCE, request.to_bytes().into()).await;
        // The leader's response may arrive before its block is committed here. Only the tables show a success.
        self.service.catch_up().await;
        if self.departure().seqno == departure.seqno {
            return Err(Refusal::ContentNotStored);
        }
        Ok(())
    }

    fn departure(&self) -> Departure {
        Tables::new(&self.network.nodes.tables()).departure().expect("the node has read these tables")
    }
}
