//! Scheduled calls of adapters, which no client requests.
//!
//! Adapters have no clock. Four times a second, the leader asks them for due calls and orders these like client requests.

use std::sync::Arc;
use std::time::Duration;

use synod_crypto::RequestIds;
use synod_node::{ClientRequest, Event};
use synod_types::AdapterId;
use synod_worker::Due;
use tokio::time::sleep;

use crate::node_link::own_request;
use crate::service::Service;

/// Submits due calls while this node is the leader, until the task is dropped.
pub async fn run(service: Arc<Service>) {
    let mut ids = RequestIds::new();
    let mut leads = service.node.watch_leadership();
    loop {
        sleep(INTERVAL).await;
        // Followers sleep here, without a timer.
        drop(leads.wait_for(|leads| *leads).await.expect("the service owns the sender"));
        submit_due_calls(&service, &mut ids).await;
    }
}

async fn submit_due_calls(service: &Service, ids: &mut RequestIds) {
    let now = service.committed.calendar.now();
    // If an adapter fails, it is asked again in the next round.
    let due = service.committed.worker.due(now).await.unwrap_or_default();
    let requests: Vec<_> = due.into_iter().map(|due| request(due, ids)).collect();
    if !requests.is_empty() {
        service.node.manager.event(Event::Requests(requests));
    }
}

fn request((adapter, Due { actor, call }): (AdapterId, Due), ids: &mut RequestIds) -> ClientRequest {
    own_request(actor, adapter, call, ids.next_id())
}

/// How often adapters are asked. Ethereum tools wait for up to five empty blocks after a transaction, which arrive at
/// this interval. A shorter one would add blocks between the transactions of a quiet network, and each takes state.
const INTERVAL: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{ACTOR, World};

    #[tokio::test(start_paused = true)]
    async fn a_leader_submits_due_calls() {
        let world = World::new();
        tokio::spawn(run(Arc::clone(&world.service)));
        let turns = async || {
            sleep(INTERVAL * 3 / 2).await;
            world.submitted().concat()
        };
        world.commit(&request((AdapterId(0), Due { actor: ACTOR, call: "due=later".into() }), &mut RequestIds::new()));
        assert_eq!(turns().await, [], "a follower leaves it to the leader");
        world.service.node.set_leads(true);
        let ordered = turns().await;
        assert_eq!((ordered.len(), ordered[0].actor, &ordered[0].calls[0][..]), (2, ACTOR, &b"later=done"[..]));
        assert_ne!(ordered[1].request_id, ordered[0].request_id, "each turn is a request of its own");
        world.service.node.set_leads(false);
        assert_eq!(turns().await, []);
    }
}
