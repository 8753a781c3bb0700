//! `GET /node/metrics`, and the task that samples sizes for the metrics and the status.

use std::sync::Arc;
use std::time::Instant;

use synod_governance::Tables;
use synod_types::Time;
use synod_worker::{ActorFacts, Reply, state_used};

use crate::service::Service;
use crate::telemetry::Telemetry;
use crate::telemetry::growth::INTERVAL;
use crate::telemetry::metrics::gauge;
use crate::usage;

/// The response to `GET /node/metrics` for `reader`, whose certificates are valid until `valid_until`.
pub fn reply(service: &Service, reader: &ActorFacts, valid_until: Time) -> Reply {
    let latest = service.committed.tables.latest();
    let tables = Tables::new(&latest.state);
    let nodes = tables.nodes().unwrap_or_default();
    let voters = nodes.values().filter(|node| node.role.is_voter()).count();
    let damaged = service.committed.history.get().map(|history| {
        let help = "Whether a file with history was damaged or unreadable since the node's start.";
        gauge("synod_history_damaged", help, history.get().is_damaged().into())
    });
    let parts = [
        service.telemetry.metrics.text(),
        gauge("synod_nodes", "Nodes in the node list.", nodes.len() as u64),
        gauge("synod_voters", "Nodes in the node list that are no validators.", voters as u64),
        gauge(
            "synod_proofs",
            "Proofs of misbehaviour against nodes in the node list.",
            service.telemetry.proofs.against_listed(tables),
        ),
        gauge(
            "synod_client_expiry_timestamp_seconds",
            "When the certificates of this client expire.",
            valid_until.seconds(),
        ),
        damaged.unwrap_or_default(),
        usage::metrics(service, reader),
    ];
    Reply::text(200, parts.concat())
}

/// Takes samples until the task is dropped.
pub async fn sample_growth(service: Arc<Service>) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Telemetry { metrics, growth, .. } = &service.telemetry;
        // All actors read this. The exact number would reveal the size of each hidden write.
        metrics.state.set(state_used(&service.committed.reader.latest().state).values().sum::<u64>() >> 20 << 20);
        growth.add(Instant::now(), [metrics.state.get(), metrics.memory_free.get(), metrics.disk_free.get()]);
    }
}
