//! Keeps a node's files equal to the records: it fetches missing payloads from other holders, and removes deleted ones.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_payloads::{held_by, record};
use tokio::time::sleep;

use super::Payloads;

/// Runs until the task is dropped.
pub async fn run(payloads: Arc<Payloads>) {
    let own = payloads.sessions.context.own;
    loop {
        let compare = |payloads: &Payloads| {
            let begun = Instant::now();
            (payloads.compare(), begun.elapsed())
        };
        let (missing, took) = payloads.on_disk(own.key, compare).await.unwrap_or_default();
        payloads.fetch_missing(missing).await;
        sleep(COMPARE_PAUSE_MIN.max(PAUSE_FACTOR * took)).await;
    }
}

impl Payloads {
    /// Removes the files of deleted payloads, and returns the IDs of missing ones. Blocks.
    fn compare(&self) -> BTreeSet<u64> {
        let (Some(owner), Ok(mut others)) = (self.owner(self.sessions.context.own), self.store.list()) else {
            return BTreeSet::new();
        };
        let latest = self.sessions.context.service.reader.latest();
        let missing = held_by(&latest.state, owner).filter(|id| !others.remove(id)).collect();
        // Only a deletion removes a file. The owner may have a new ID, and a node that has restarted may lack the record.
        let is_deleted = |id: &u64| record(&latest.state, *id).is_some_and(|record| record.deleted_by.is_some());
        others.into_iter().filter(is_deleted).for_each(|id| self.store.remove(id));
        missing
    }

    async fn fetch_missing(self: &Arc<Self>, mut missing: BTreeSet<u64>) {
        let context = &self.sessions.context;
        let Some(owner) = self.owner(context.own) else { return };
        let wanted = missing.len();
        for (peer, _) in self.nodes().into_iter().filter(|(peer, _)| context.peers.is_connected(peer.node)) {
            if missing.is_empty() {
                break;
            }
            for id in &self.list_of(peer).await & &missing {
                let Ok(record) = self.held(owner, id) else { continue };
                // The next round continues.
                let Some(content) = self.fetch(peer, id).await else { break };
                if self.write_here(context.own.key, id, record, content).await.is_err() {
                    break;
                }
                missing.remove(&id);
            }
        }
        if missing.len() < wanted {
            tracing::debug!(count = wanted - missing.len(), "fetched payloads from other holders");
        }
    }
}

/// The shortest time between two comparisons of payloads with their records. A deletion takes this long to reach the disks.
const COMPARE_PAUSE_MIN: Duration = Duration::from_secs(1);

/// With many payloads, comparing them takes at most a hundredth of a thread.
const PAUSE_FACTOR: u32 = 100;
