//! `GET /node/metrics`, and the task that samples sizes for the metrics and the status.

use std::sync::Arc;
use std::time::{Duration, Instant};

use synod_governance::Tables;
use synod_jail::{Health, QueryFailed, Usage};
use synod_types::{ActorId, Time};
use synod_worker::{ActorFacts, ActorKind, Reply};

use crate::service::Service;
use crate::telemetry::Telemetry;
use crate::telemetry::growth::INTERVAL;
use crate::telemetry::metrics::{counter, gauge};
use crate::usage::{self, QuotaWatch};

/// The worker's part of the metrics, as far as it has answered.
pub struct WorkerFigures {
    health: Option<Health>,
    usage: Option<Usage>,
}

impl WorkerFigures {
    /// Asks for what `reader` may see.
    pub async fn visible_to(service: &Service, reader: ActorFacts) -> Self {
        let (health, usage) =
            tokio::join!(in_time(service.committed.worker.health()), in_time(usage::visible_to(service, reader)));
        Self { health, usage }
    }
}

/// The answer of the worker, unless it restarts or hangs: operators need status and metrics most of all then.
pub async fn in_time<T>(query: impl Future<Output = Result<T, QueryFailed>>) -> Option<T> {
    tokio::time::timeout(WORKER_WAIT_MAX, query).await.ok()?.ok()
}

/// How long status and metrics wait for the worker's part: far longer than a busy worker takes, and less than their clients wait.
const WORKER_WAIT_MAX: Duration = Duration::from_millis(750);

/// The response to `GET /node/metrics` for a client whose certificates are valid until `valid_until`.
pub fn reply(service: &Service, worker: &WorkerFigures, valid_until: Time) -> Reply {
    let latest = service.committed.tables.latest();
    let tables = Tables::new(&latest.state);
    let nodes = tables.nodes().unwrap_or_default();
    let voters = nodes.values().filter(|node| node.role.is_voter()).count();
    let quorums = tables.quorum_rule().unwrap_or_default().sizes(voters);
    let damaged = worker.health.as_ref().and_then(|health| health.is_history_damaged).map(|is_damaged| {
        let help = "Whether a file with history was damaged or unreadable since the node's start.";
        gauge("synod_history_damaged", help, is_damaged.into())
    });
    let expansion_failures = worker.health.as_ref().map(|health| {
        let help = "Failures to expand or index a leader's block since the worker's start.";
        counter("synod_worker_expansion_failures_total", help, health.expansion_failures)
    });
    let parts = [
        service.telemetry.metrics.text(),
        service.telemetry.links.text(),
        service.telemetry.log.get().map(|health| health()).unwrap_or_default().text(),
        counter(
            "synod_reports_total",
            "Reports that the platform was asked for, for connections and leases.",
            service.attester.reports.get(),
        ),
        gauge("synod_clock_timestamp_seconds", "This node's time.", service.committed.calendar.now().seconds()),
        gauge("synod_nodes", "Nodes in the node list.", nodes.len() as u64),
        gauge("synod_voters", "Nodes in the node list that vote.", voters as u64),
        gauge(
            "synod_election_quorum",
            "The voters that it takes to elect a leader.",
            (1..=voters).find(|count| quorums.elects(*count)).unwrap_or(0) as u64,
        ),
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
        endorsements(service),
        damaged.unwrap_or_default(),
        expansion_failures.unwrap_or_default(),
        worker.usage.as_ref().map(|usage| usage::metrics(service, usage)).unwrap_or_default(),
        gauge("synod_worker_up", "1 while the worker's process answers, else 0.", worker.health.is_some().into()),
        gauge(
            "synod_worker_jailed",
            "1 if the kernel filters the worker's system calls, else 0.",
            service.committed.worker.confinement().seccomp.into(),
        ),
    ];
    Reply::text(200, parts.concat())
}

/// The result of the last check of the platform's endorsements. The software platform has none that could fail.
fn endorsements(service: &Service) -> String {
    let status = service.attester.platform.endorsements();
    [
        gauge(
            "synod_endorsements_valid",
            "0 if the platform's evidence failed the node's last check, else 1.",
            status.is_none_or(|status| status.is_valid).into(),
        ),
        gauge(
            "synod_endorsements_refused",
            "1 while the node refuses platform.crt and uses an earlier one, else 0.",
            status.is_some_and(|status| status.is_file_refused).into(),
        ),
        gauge(
            "synod_endorsements_expiry_timestamp_seconds",
            "When the platform's endorsements expire. 0 on the software platform.",
            status.map_or(0, |status| status.valid_until.seconds()),
        ),
    ]
    .concat()
}

/// Takes samples until the task is dropped.
pub async fn sample_growth(service: Arc<Service>) {
    let mut quotas = QuotaWatch::new();
    let member = ActorFacts { id: ActorId::default(), kind: ActorKind::Member };
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Telemetry { metrics, growth, .. } = &service.telemetry;
        if let Some(usage) = in_time(usage::visible_to(&service, member)).await {
            // All actors read this. The exact number would reveal the size of each hidden write.
            metrics.state.set(usage.total >> 20 << 20);
            quotas.look(&usage);
        }
        growth.add(Instant::now(), [metrics.state.get(), metrics.memory_free.get(), metrics.disk_free.get()]);
    }
}
