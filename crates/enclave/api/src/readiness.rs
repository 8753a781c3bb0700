//! Checks whether the node is ready, for [probes](crate::probe).
//!
//! A node is ready if it serves applications and could answer a linearizable read. That proves a leader with a majority, and a
//! state that is up to date. The node's own view does not: a validator never notices that its leader is gone.

use std::sync::Arc;
use std::time::Duration;

use synod_node::{Query, QueryAnswer};
use tokio::time::{sleep, timeout};

use crate::probe::DISK_STALLED;
use crate::service::Service;

/// Whether the node is ready, according to the next check that ends.
pub async fn is_ready(service: &Service) -> bool {
    let serves_applications =
        service.admission.serving.refusal().is_none() && service.admission.serving.application_refusal().is_none();
    if !serves_applications || service.telemetry.metrics.has_leader.get() == 0 || fault(service).is_some() {
        return false;
    }
    let mut result = service.telemetry.readiness.result.subscribe();
    service.telemetry.readiness.wanted.notify_one();
    result.changed().await.is_ok() && *result.borrow()
}

/// A fault of the node's machine that probes name.
pub fn fault(service: &Service) -> Option<&'static str> {
    (service.telemetry.metrics.disk_stalled.get() == 1).then_some(DISK_STALLED)
}

/// Checks readiness whenever a probe waits, until the task is dropped.
pub async fn check_readiness(service: Arc<Service>) {
    loop {
        service.telemetry.readiness.wanted.notified().await;
        let is_up_to_date = timeout(CHECK_TIME_MAX, is_up_to_date(&service)).await.unwrap_or(false);
        service.telemetry.readiness.result.send_replace(is_up_to_date);
        sleep(CHECK_PAUSE).await;
    }
}

async fn is_up_to_date(service: &Service) -> bool {
    // Not the query that the reads of actors share: if it were lost in an election, they would wait for its timeout.
    let Ok(QueryAnswer::ReadIndex(committed)) = service.node.query(Query::ReadIndex, None).await else { return false };
    service.committed.reached(committed.seqno).await.is_ok() && service.committed.worker.health().await.is_ok()
}

/// The timeout of a check: some round trips between continents, on a busy node.
const CHECK_TIME_MAX: Duration = Duration::from_secs(2);

/// The pause after a check. However many probes arrive, they cause at most ten rounds of heartbeats a second.
const CHECK_PAUSE: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use synod_node::{Availability, Refusal};
    use synod_types::{Seqno, TxId, View};

    use super::*;
    use crate::probe::Probe;
    use crate::testing::{World, settle};

    /// A node that knows a leader, and has applied transaction 1.
    fn world() -> World {
        let world = World::new();
        world.service.telemetry.metrics.has_leader.set(1);
        tokio::spawn(check_readiness(Arc::clone(&world.service)));
        world
    }

    #[tokio::test(start_paused = true)]
    async fn readiness_needs_a_read_index_that_is_applied() {
        let index = |seqno| Some(Ok(QueryAnswer::ReadIndex(TxId::new(View(2), Seqno(seqno)))));
        let rows = [(index(1), true), (index(2), false), (Some(Err(Refusal::NoLeader)), false), (None, false)];
        for (answer, expected) in rows {
            let world = world();
            let node = async {
                settle().await;
                let queries = world.queries();
                assert!(matches!(queries[..], [(_, Query::ReadIndex)]), "both probes share one query");
                if let Some(answer) = answer {
                    world.answer(queries[0].0, answer);
                }
            };
            let (first, second, ()) = tokio::join!(is_ready(&world.service), is_ready(&world.service), node);
            assert_eq!((first, second), (expected, expected));
        }
    }

    #[tokio::test]
    async fn nodes_that_cannot_serve_are_unready_at_once() {
        let paused = Availability::GovernanceOnly(Refusal::NetworkPaused);
        for (availability, has_leader) in
            [(Availability::Joining, 1), (Availability::Removed, 1), (paused, 1), (Availability::Available, 0)]
        {
            let world = world();
            world.service.admission.serving.set(availability);
            world.service.telemetry.metrics.has_leader.set(has_leader);
            for (probe, status) in [(Probe::Liveness, 200), (Probe::Readiness, 503)] {
                let reply = probe.reply(is_ready(&world.service), fault(&world.service)).await;
                assert_eq!((reply.status, reply.body.len()), (status, 0));
            }
            assert!(world.queries().is_empty());
        }
    }
}
