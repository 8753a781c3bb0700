//! `/liveness` and `/readiness`, for load balancers and Kubernetes.
//!
//! Their probes have no certificate, so any client gets an answer: a status, with a body only if the disk has stalled. A client
//! without a session gets one answer for each TLS handshake, which the host limits, and uses no quota of an actor.

use bytes::Bytes;
use synod_worker::{ContentType, Reply};

/// What a probe asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Probe {
    /// Whether the node responds at all. If not, a restart may help. It would not help a node whose disk has stalled, which returns by
    /// itself. If all nodes share that storage, restarts would even stop the whole network.
    Liveness,
    /// Whether it can serve clients now.
    Readiness,
}

impl Probe {
    /// The probe at this path, which may have a query. The method does not matter: load balancers also use HEAD and OPTIONS.
    pub fn at(target: &str) -> Option<Self> {
        match target.split_once('?').map_or(target, |(path, _)| path) {
            "/liveness" => Some(Self::Liveness),
            "/readiness" => Some(Self::Readiness),
            _ => None,
        }
    }

    /// The answer. Only readiness waits for `is_ready`. `fault` is the body, which the answer to HEAD must not have.
    pub async fn reply(self, is_ready: impl Future<Output = bool>, fault: Option<&'static str>) -> Reply {
        let status = if self == Self::Liveness || is_ready.await { 200 } else { 503 };
        Reply::new(status, ContentType::Text, Bytes::from_static(fault.unwrap_or_default().as_bytes()))
    }
}

/// The body of the answers while the node waits for its disk.
pub const DISK_STALLED: &str = "the disk has stalled\n";
