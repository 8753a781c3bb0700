//! Keeps a node's files equal to the records: it removes deleted payloads, and fetches missing ones from other holders.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_api::PayloadStore;
use synod_payloads::{has_records, held_by, record};
use synod_peers::Peer;
use synod_types::ActorId;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::Payloads;

/// The payloads that this node lacks.
#[derive(Clone, Default, PartialEq, Eq)]
struct Missing {
    ids: BTreeSet<u64>,
    /// The holders of any of them.
    holders: BTreeSet<ActorId>,
}

/// Runs until the task is dropped. Comparing does not wait for fetching, which may take hours on a new node.
pub async fn run(payloads: Arc<Payloads>) {
    // Most networks have no payloads. Their nodes need not wake the disk's thread.
    while !has_records(&payloads.service.committed.reader.latest().state) {
        sleep(PAUSE_MIN).await;
    }
    let (found, mut missing) = watch::channel(Missing::default());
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
            sleep(PAUSE_MIN.max(PAUSE_FACTOR * took)).await;
        }
    }

    /// Only a deletion removes a file. The owner may have a new ID, and a node that has restarted may lack the record.
    fn remove_deleted(&self) {
        let state = &self.service.committed.reader.latest().state;
        let is_deleted = |id: &u64| record(state, *id).is_some_and(|record| record.deleted_by().is_some());
        self.store.list().into_iter().flatten().filter(is_deleted).for_each(|id| self.store.remove(id));
    }

    fn missing(&self) -> Missing {
        let (Some(owner), Ok(stored)) = (self.owner(self.network.own), self.store.list()) else {
            return Missing::default();
        };
        let state = &self.service.committed.reader.latest().state;
        let ids: BTreeSet<_> = held_by(state, owner).filter(|id| !stored.contains(id)).collect();
        let mut holders = BTreeSet::new();
        holders.extend(ids.iter().filter_map(|id| record(state, *id)).flat_map(|record| record.content.holders));
        Missing { ids, holders }
    }

    async fn fetch_missing(self: &Arc<Self>, Missing { mut ids, holders }: Missing) {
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
            let Some(record) = self.owner(own).and_then(|owner| self.held(owner, id).ok()) else { continue };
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

/// The longest time between two attempts to fetch the same missing payloads.
const FETCH_PAUSE_MAX: Duration = Duration::from_secs(60);
