//! The application state that actors use, and their quota.
//!
//! Participants see only their own use, because they must not learn who else is an actor. Members see all actors.

use std::cmp::Reverse;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use synod_governance::Tables;
use synod_kv::State;
use synod_types::ActorId;
use synod_types::limits::is_near_state_quota;
use synod_worker::{ActorFacts, ActorKind, Reply, state_used, state_used_by};

use crate::service::Service;
use crate::telemetry::metrics::gauge;

/// Actors in one response, those with the largest use. The response is made on the sessions thread.
const ACTORS_LISTED_MAX: usize = 100;

/// The response to `GET /node/usage`.
pub fn reply(service: &Service, reader: &ActorFacts) -> Reply {
    let used = used(&service.committed.reader.latest().state, reader);
    let snapshot = service.committed.tables.latest();
    let tables = Tables::new(&snapshot.state);
    let shown = |(id, used): (ActorId, u64)| -> Value {
        let name = tables.actor(&id).ok().flatten().map(|actor| actor.name.as_str().to_owned());
        json!({ "id": id.to_hex(), "name": name, "used": used })
    };
    let actors: Vec<_> = used.into_iter().map(shown).collect();
    Reply::json(200, json!({ "quota": quota(service), "actors": actors }).to_string())
}

/// The use of each actor that `reader` may see, largest first.
fn used(state: &State, reader: &ActorFacts) -> Vec<(ActorId, u64)> {
    let mut used: Vec<_> = match reader.kind {
        ActorKind::Member => state_used(state).into_iter().collect(),
        ActorKind::Participant => vec![(reader.id, state_used_by(state, &reader.id))],
    };
    used.sort_by_key(|(_, used)| Reverse(*used));
    used.truncate(ACTORS_LISTED_MAX);
    used
}

/// Metrics in the Prometheus text format: the use of `reader`, and how many of the actors that it may see are near
/// their quota. Without labels, which would name actors.
pub fn metrics(service: &Service, reader: &ActorFacts) -> String {
    let (state, quota) = (&service.committed.reader.latest().state, quota(service));
    let near = near_quota(used(state, reader).into_iter().map(|(_, used)| used), quota);
    [
        gauge(
            "synod_state_used_bytes",
            "Application state that the actor of this client uses.",
            state_used_by(state, &reader.id),
        ),
        gauge("synod_state_quota_bytes", "Application state that each actor may use.", quota),
        gauge("synod_state_quota_warnings", "Actors that use more than 80 % of that.", near as u64),
    ]
    .concat()
}

fn near_quota(used: impl Iterator<Item = u64>, quota: u64) -> usize {
    used.filter(|used| is_near_state_quota(*used, quota)).count()
}

/// Logs a warning when actors come near their quota. The log names no actor, because the host can read it.
#[derive(Debug)]
pub struct QuotaWatch {
    looked_at: Instant,
    near: usize,
}

/// The interval between checks, each of which reads the use of all actors.
const WATCH_INTERVAL: Duration = Duration::from_secs(60);

impl Default for QuotaWatch {
    fn default() -> Self {
        Self::new()
    }
}

impl QuotaWatch {
    /// Starts with the first check after `WATCH_INTERVAL`.
    pub fn new() -> Self {
        Self { looked_at: Instant::now(), near: 0 }
    }

    /// Checks all actors, if a check is due.
    pub fn look(&mut self, service: &Service) {
        if self.looked_at.elapsed() < WATCH_INTERVAL {
            return;
        }
        self.looked_at = Instant::now();
        let near = near_quota(state_used(&service.committed.reader.latest().state).into_values(), quota(service));
        if near > self.near {
            tracing::warn!(
                target: LOG_TARGET,
                actors = near,
                "actors use more than 80 % of their state quota; hint: members can list them with `synod node status` and raise the quota with the action set_state_quota"
            );
        }
        self.near = near;
    }
}

/// The quota in force.
fn quota(service: &Service) -> u64 {
    let snapshot = service.committed.tables.latest();
    Tables::new(&snapshot.state).settings().map_or(0, |settings| settings.state_quota_bytes)
}

/// The name by which operators filter these messages.
const LOG_TARGET: &str = "synod_enclave::client::usage";

#[cfg(test)]
mod tests {
    use synod_kv::{Map, Tx};
    use synod_types::Seqno;

    use super::*;

    #[test]
    fn participants_see_themselves_and_members_all() {
        let counters: Map<ActorId, i64> = Map::from_static("worker.used");
        let mut state = State::default();
        let mut tx = Tx::new(&state);
        let [small, large, other] = [1, 2, 3].map(|byte| ActorId([byte; 32]));
        counters.put(&mut tx, &small, &10);
        counters.put(&mut tx, &large, &20);
        let writes = tx.into_write_set();
        state.apply(&writes, Seqno(1));
        let shown = |id, kind| used(&state, &ActorFacts { id, kind });
        assert_eq!(shown(small, ActorKind::Participant), [(small, 10)]);
        assert_eq!(shown(other, ActorKind::Participant), [(other, 0)]);
        assert_eq!(shown(small, ActorKind::Member), [(large, 20), (small, 10)]);
    }
}
