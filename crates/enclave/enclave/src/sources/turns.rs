//! Keeps requests within the rate of their source. Actors take turns.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use synod_governance::entries::SourceEntry;
use synod_transport::Lock;
use synod_types::ActorId;
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until};

/// The queues of a node. Those of tokio are first in, first out.
#[derive(Default)]
pub struct Turns {
    /// Only one question of an actor waits for each source.
    actors: Queues<(String, ActorId), ()>,
    sources: Queues<String, Usage>,
}

type Queues<K, V> = Lock<BTreeMap<K, Arc<Mutex<V>>>>;

struct Usage {
    last_request: Option<Instant>,
    connections: Arc<Semaphore>,
}

impl Default for Usage {
    fn default() -> Self {
        Self { last_request: None, connections: Arc::new(Semaphore::new(SOURCE_CONNECTIONS_MAX)) }
    }
}

impl Turns {
    /// Waits until `actor` may send a request to `source`. Keep the permit until it has ended.
    pub async fn wait(&self, source: &SourceEntry, actor: ActorId) -> OwnedSemaphorePermit {
        let name = source.name.as_str().to_owned();
        let own = Arc::clone(self.actors.lock().entry((name.clone(), actor)).or_default());
        let shared = Arc::clone(self.sources.lock().entry(name).or_default());
        let (_own, mut usage) = (own.lock().await, shared.lock().await);
        if let Some(last) = usage.last_request {
            sleep_until(last + Duration::from_secs(60) / source.requests_per_minute).await;
        }
        let permit = Arc::clone(&usage.connections).acquire_owned().await.expect("the semaphore is never closed");
        usage.last_request = Some(Instant::now());
        permit
    }
}

/// The most connections of a node to one source: the full shares of four actors.
const SOURCE_CONNECTIONS_MAX: usize = 32;

#[cfg(test)]
mod tests {
    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn actors_share_the_rate_of_a_source() {
        let source =
            r#"{"name": "n", "origin": "o", "paths": [], "askers": [], "roots": [], "requests_per_minute": 6}"#;
        let source: SourceEntry = serde_json::from_str(source).unwrap();
        let (turns, began, mut tasks) = (Arc::new(Turns::default()), Instant::now(), JoinSet::new());
        for actor in [1, 1, 1, 1, 2] {
            let (turns, source) = (Arc::clone(&turns), source.clone());
            tasks.spawn(async move {
                drop(turns.wait(&source, ActorId([actor; 32])).await);
                (began.elapsed().as_secs(), actor)
            });
        }
        assert_eq!(tasks.join_all().await, [(0, 1), (10, 1), (20, 2), (30, 1), (40, 1)]);
    }
}
