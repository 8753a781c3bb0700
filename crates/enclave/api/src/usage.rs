//! The application state that actors use, and their quota.
//!
//! Participants see only their own use, because they must not learn who else is an actor. Members see all actors.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use synod_governance::Tables;
use synod_jail::{QueryFailed, Usage};
use synod_types::ActorId;
use synod_worker::{ActorFacts, Reply};

use crate::service::Service;
use crate::telemetry::metrics::gauge;

/// The use of the actors that `reader` may see.
pub async fn visible_to(service: &Service, reader: ActorFacts) -> Result<Usage, QueryFailed> {
    // Without a worker, the query fails too, and says so.
    let _ = service.committed.promise_kept().await;
    service.committed.worker.usage(reader, quota(service)).await
}

/// The response to `GET /node/usage`.
pub fn reply(service: &Service, usage: Usage) -> Reply {
    let snapshot = service.committed.tables.latest();
    let tables = Tables::new(&snapshot.state);
    let shown = |(id, used): (ActorId, u64)| -> Value {
        let name = tables.actor(&id).ok().flatten().map(|actor| actor.name.as_str().to_owned());
        json!({ "id": id.to_hex(), "name": name, "used": used })
    };
    let actors: Vec<_> = usage.largest.into_iter().map(shown).collect();
    Reply::json(200, json!({ "quota": quota(service), "actors": actors }).to_string())
}

/// Metrics in the Prometheus text format: the use of the reader, and how many of the actors that it may see are near
/// their quota. Without labels, which would name actors.
pub fn metrics(service: &Service, usage: &Usage) -> String {
    [
        gauge("synod_state_used_bytes", "Application state that the actor of this client uses.", usage.own),
        gauge("synod_state_quota_bytes", "Application state that each actor may use.", quota(service)),
        gauge("synod_state_quota_warnings", "Actors that use more than 80 % of that.", usage.near_quota),
    ]
    .concat()
}

/// Logs a warning when actors come near their quota. The log names no actor, because the host can read it.
#[derive(Debug)]
pub struct QuotaWatch {
    looked_at: Instant,
    near: u64,
}

/// The interval between checks. The host learns no more exactly when an actor has come near its quota.
const WATCH_INTERVAL: Duration = Duration::from_secs(60);

impl QuotaWatch {
    /// Starts with the first check after `WATCH_INTERVAL`.
    pub fn new() -> Self {
        Self { looked_at: Instant::now(), near: 0 }
    }

    /// Checks the use of all actors, if a check is due.
    pub fn look(&mut self, usage: &Usage) {
        if self.looked_at.elapsed() < WATCH_INTERVAL {
            return;
        }
        self.looked_at = Instant::now();
        if usage.near_quota > self.near {
            tracing::warn!(
                target: LOG_TARGET,
                actors = usage.near_quota,
                "actors use more than 80 % of their state quota; hint: members can list them with `synod node status` and raise the quota with the action set_state_quota"
            );
        }
        self.near = usage.near_quota;
    }
}

/// The quota in force.
fn quota(service: &Service) -> u64 {
    let snapshot = service.committed.tables.latest();
    Tables::new(&snapshot.state).settings().map_or(0, |settings| settings.state_quota_bytes)
}

/// The name by which operators filter these messages.
const LOG_TARGET: &str = "synod_enclave::client::usage";
