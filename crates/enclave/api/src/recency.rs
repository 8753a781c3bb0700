//! Keeps a node from serving old state as the latest.
//!
//! A node cannot tell from its own view whether it still follows. A replica never notices that its leader is gone, and a follower on a
//! slow link hears its leader while it falls behind. So the node proves it: it gets a read index, which needs a leader with a quorum,
//! and applies the log up to that index (Raft dissertation, section 6.4). The reads of applications rely on such a proof for
//! [`STATE_AGE_MAX`].
//!
//! Reads renew the proof in the background before it expires. So steady readers never wait, and an idle node needs no proof. The first
//! read after a pause waits for one round trip to the leader, and a read during an election waits for the next leader.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::committed::waits::WAIT_TIME_MAX;
use crate::http::error::Failure;
use crate::service::Service;

/// Whether a read may use the latest snapshot at once.
pub fn is_recent(service: &Service) -> bool {
    service.committed.confirmation.covers(Instant::now(), age_allowed(service))
}

/// Renews the proof if it expires soon. Called for each read that relies on it.
pub fn renew_if_due(service: &Service) {
    let confirmation = &service.committed.confirmation;
    if !confirmation.covers(Instant::now(), RENEWAL_AGE) {
        confirmation.wanted.notify_one();
    }
}

/// Waits until a read that arrives now may use the latest snapshot.
///
/// # Errors
/// If the node gets no proof within [`WAIT_TIME_MAX`].
pub async fn wait_until_recent(service: &Service) -> Result<(), Failure> {
    let confirmation = &service.committed.confirmation;
    let arrived_at = Instant::now();
    let age = age_allowed(service);
    if confirmation.covers(arrived_at, age) {
        renew_if_due(service);
        return Ok(());
    }
    let mut attempts = confirmation.as_of.subscribe();
    let confirmed = async {
        while !confirmation.covers(arrived_at, age) {
            confirmation.wanted.notify_one();
            attempts.changed().await.expect("the service holds the sender");
        }
    };
    if timeout(WAIT_TIME_MAX, confirmed).await.is_err() {
        let message = "this node reaches no leader with a quorum, or lags behind it, so its state may be outdated";
        let hint = "use another node, or accept older state with the header synod-at-least";
        return Err(Failure::new(503, "StateOutdated", message, hint));
    }
    Ok(())
}

impl Service {
    /// Whether the node can prove in time that its state is recent.
    pub async fn is_current(&self) -> bool {
        wait_until_recent(self).await.is_ok()
    }
}

/// Gets a proof whenever reads want one, until the task is dropped.
pub async fn confirm_state(service: Arc<Service>) {
    let confirmation = &service.committed.confirmation;
    loop {
        confirmation.wanted.notified().await;
        let asked_at = Instant::now();
        let has_caught_up = timeout(WAIT_TIME_MAX, service.catch_up()).await.unwrap_or(false);
        if has_caught_up {
            confirmation.as_of.send_replace(Some(asked_at));
        } else {
            sleep(RETRY_PAUSE).await;
            // The reads that still wait then ask again.
            confirmation.as_of.send_modify(|_| {});
        }
    }
}

/// A node that knows no leader is not ready, so it relies on no earlier proof.
fn age_allowed(service: &Service) -> Duration {
    if service.telemetry.metrics.has_leader.get() == 0 { Duration::ZERO } else { STATE_AGE_MAX }
}

/// How old the state of a read may be. A check of readiness waits as long, so a node that has failed one serves no old state.
const STATE_AGE_MAX: Duration = Duration::from_secs(2);

/// The age at which a proof is renewed. That leaves a second for the round trips.
const RENEWAL_AGE: Duration = Duration::from_secs(1);

/// The pause after a failed attempt: a starting node refuses read indexes at once.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use synod_node::{QueryAnswer, Refusal};
    use synod_types::{Seqno, TxId, View};

    use super::*;
    use crate::testing::{World, settle};

    /// A node that knows a leader, has applied transaction 1, and has just got a proof.
    fn world() -> World {
        let world = World::new();
        world.service.telemetry.metrics.has_leader.set(1);
        world.service.committed.confirmation.as_of.send_replace(Some(Instant::now()));
        tokio::spawn(confirm_state(Arc::clone(&world.service)));
        world
    }

    fn index(seqno: u64) -> Result<QueryAnswer, Refusal> {
        Ok(QueryAnswer::ReadIndex(TxId::new(View(2), Seqno(seqno))))
    }

    /// Answers the only query.
    async fn answer(world: &World, result: Result<QueryAnswer, Refusal>) {
        settle().await;
        let queries = world.queries();
        assert_eq!(queries.len(), 1);
        world.answer(queries[0].0, result);
        settle().await;
    }

    #[tokio::test(start_paused = true)]
    async fn steady_readers_never_wait() {
        let world = world();
        for _ in 0..3 {
            sleep(STATE_AGE_MAX - RETRY_PAUSE).await;
            assert!(world.queries().is_empty(), "a node without reads asks nothing");
            assert_eq!(wait_until_recent(&world.service).await, Ok(()));
            answer(&world, index(1)).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_old_proof_needs_a_read_index_that_is_applied() {
        let outdated = Err("StateOutdated");
        for (result, expected) in [(index(1), Ok(())), (index(2), outdated), (Err(Refusal::NoLeader), outdated)] {
            let world = world();
            sleep(STATE_AGE_MAX + RETRY_PAUSE).await;
            let (read, ()) = tokio::join!(wait_until_recent(&world.service), answer(&world, result));
            assert_eq!(read.map_err(|failure| failure.code), expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_during_an_election_waits_for_the_leader() {
        let world = world();
        sleep(RETRY_PAUSE).await;
        world.service.telemetry.metrics.has_leader.set(0);
        assert!(!is_recent(&world.service));
        let election = async {
            answer(&world, Err(Refusal::NoLeader)).await;
            sleep(WAIT_TIME_MAX / 2).await;
            answer(&world, index(1)).await;
        };
        let (read, ()) = tokio::join!(wait_until_recent(&world.service), election);
        assert_eq!(read, Ok(()));
    }
}
