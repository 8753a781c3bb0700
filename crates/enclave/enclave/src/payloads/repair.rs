//! Keeps a node's files equal to the records: it removes deleted payloads, and fetches missing ones from other holders.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_jail::{MissingPayloads, block_on};
use synod_peers::Peer;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::Payloads;

/// Runs until the task is dropped. Comparing does not wait for fetching, which may take hours on a new node.
pub async fn run(payloads: Arc<Payloads>) {
    // Most networks have no payloads. Their nodes need not wake the disk's thread.
    while payloads.service.committed.worker.has_payloads().await != Ok(true) {
        sleep(PAUSE_MIN).await;
    }
    let (found, mut missing) = watch::channel(MissingPayloads::default());
    // Records without content cost an author little, and must not delay deletions.
    let remove = payloads.repeat(Payloads::remove_deleted, drop);
    let compare = payloads.repeat(Payloads::missing, |now| {
        if *found.borrow() != now {
            found.send_replace(now);
        }
    });
    let fetch = async {
        let mut pause = PAUSE_MIN;
        loop {
            let wanted = missing.borrow_and_update().clone();
            payloads.fetch_missing(wanted).await;
            // An author may never send a content.
            pause = if timeout(pause, missing.changed()).await.is_ok() {
                PAUSE_MIN
            } else {
                (2 * pause).min(FETCH_PAUSE_MAX)
            };
        }
    };
    tokio::join!(remove, compare, fetch);
}

impl Payloads {
    /// Runs `work` on the disk's thread again and again.
    async fn repeat<T: Default + Send + 'static>(self: &Arc<Self>, work: fn(&Self) -> T, then: impl Fn(T)) {
        loop {
            let timed = move |payloads: &Self| {
                let begun = Instant::now();
                (work(payloads), begun.elapsed())
            };
            let (result, took) = self.on_disk(self.network.own.key, timed).await.unwrap_or_default();
            then(result);
            sleep((PAUSE_FACTOR * took).clamp(PAUSE_MIN, FETCH_PAUSE_MAX)).await;
        }
    }

    /// Only a deletion removes a file. The owner may have a new ID, and a node that has restarted may lack the record.
    fn remove_deleted(&self) {
        let Ok(stored) = self.store.list() else { return };
        let deleted = block_on(self.service.committed.worker.deleted_payloads(&stored));
        deleted.into_iter().flatten().for_each(|id| self.store.remove(id));
    }

    fn missing(&self) -> MissingPayloads {
        let (Some(owner), Ok(stored)) = (self.owner(self.network.own), self.store.list()) else {
            return MissingPayloads::default();
        };
        block_on(self.service.committed.worker.missing_payloads(owner, stored)).unwrap_or_default()
    }

    async fn fetch_missing(self: &Arc<Self>, MissingPayloads { mut ids, holders }: MissingPayloads) {
        for (peer, owner) in self.nodes() {
            if !ids.is_empty() && holders.contains(&owner) && self.network.peers.is_connected(peer.node) {
                // The next peer or the next round continues.
                let _ = self.fetch_from(peer, &mut ids).await;
            }
        }
    }

    /// Fetches what `peer` has of `ids`, and removes these from the set.
    async fn fetch_from(self: &Arc<Self>, peer: Peer, ids: &mut BTreeSet<u64>) -> io::Result<()> {
        let own = self.network.own;
        for id in &self.list_of(peer).await? & ids {
            let Some(owner) = self.owner(own) else { break };
            let Some(record) = self.held_for(owner, id).await else { continue };
            let Some(content) = self.fetch(peer, id).await? else { continue };
            if self.write_here(own.key, id, record, content).await.is_ok() {
                ids.remove(&id);
            }
        }
        Ok(())
    }
}

/// The shortest time between two comparisons of payloads with their records. A deletion takes this long to reach the disks.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// With many payloads, each comparison takes at most a hundredth of a thread.
const PAUSE_FACTOR: u32 = 100;

/// The longest time between two comparisons, or two attempts to fetch the same missing payloads.
const FETCH_PAUSE_MAX: Duration = Duration::from_secs(60);
