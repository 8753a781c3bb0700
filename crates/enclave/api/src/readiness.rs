//! `/liveness` and `/readiness`, for load balancers and Kubernetes.
//!
//! Their probes have no certificate, so any client gets an answer: a status, without a body. A client without a session gets one
//! answer for each TLS handshake, which the host limits, and uses no quota of an actor.
//!
//! A node is ready if it serves applications and could answer a linearizable read. That proves a leader with a majority, and a
//! state that is up to date. The node's own view does not: a validator never notices that its leader is gone.

use std::future::ready;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_crypto::{Certificate, NodeKey};
use synod_node::{Query, QueryAnswer};
use synod_types::redacted_debug;
use synod_worker::{ContentType, Reply};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::client::Protocol;
use crate::client::http::once::respond_once;
use crate::client::service::Service;
use crate::tasks::HANDSHAKE_TIME_MAX;
use crate::tls::credentials::Credentials;
use crate::tls::{TlsSetupError, client_tls};

/// What a probe asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Probe {
    /// Whether the node responds at all. If not, a restart may help.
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

    /// The answer. Only readiness waits for `is_ready`.
    pub async fn reply(self, is_ready: impl Future<Output = bool>) -> Reply {
        let status = if self == Self::Liveness || is_ready.await { 200 } else { 503 };
        Reply::new(status, ContentType::Text, Bytes::new())
    }
}

/// The checks of readiness, which all probes share.
#[derive(Debug, Default)]
pub struct Readiness {
    wanted: Notify,
    result: watch::Sender<bool>,
}

/// Whether the node is ready, according to the next check that ends.
pub async fn is_ready(service: &Service) -> bool {
    let serves_applications = service.serving.refusal().is_none() && service.serving.application_refusal().is_none();
    if !serves_applications || service.metrics.has_leader.get() == 0 {
        return false;
    }
    let mut result = service.readiness.result.subscribe();
    service.readiness.wanted.notify_one();
    result.changed().await.is_ok() && *result.borrow()
}

/// Checks readiness whenever a probe waits, until the task is dropped.
pub async fn check_readiness(service: Arc<Service>) {
    loop {
        service.readiness.wanted.notified().await;
        let is_up_to_date = timeout(CHECK_TIME_MAX, is_up_to_date(&service)).await.unwrap_or(false);
        service.readiness.result.send_replace(is_up_to_date);
        sleep(CHECK_PAUSE).await;
    }
}

async fn is_up_to_date(service: &Service) -> bool {
    // Not the query that the reads of actors share: if it were lost in an election, they would wait for its timeout.
    let Ok(QueryAnswer::ReadIndex(committed)) = service.query(Query::ReadIndex, None).await else { return false };
    service.reached(committed.seqno).await.is_ok()
}

/// Answers probes before the enclave runs: while the node waits for keys, copies a ledger or applies its own. It is alive, and not
/// ready.
#[derive(Clone)]
pub struct StartingNode(TlsAcceptor);

redacted_debug! { StartingNode {} }

impl StartingNode {
    /// For the node with this certificate and key.
    ///
    /// # Errors
    /// If they do not match.
    pub fn new(certificate: &Certificate, key: &NodeKey) -> Result<Self, TlsSetupError> {
        let credentials = Credentials::from_pem(certificate.to_pem().as_bytes(), key.expose_pem().as_bytes())?;
        Ok(Self(client_tls(&credentials)?.into()))
    }

    /// Serves one connection to the client port. Other requests than probes get no response, because clients would take an error
    /// for a refusal of their identity.
    ///
    /// # Errors
    /// If the connection breaks, or the client takes too long.
    pub async fn serve<S: AsyncRead + AsyncWrite + Unpin>(&self, io: S) -> io::Result<()> {
        let tls = timeout(HANDSHAKE_TIME_MAX, self.0.accept(io)).await??;
        let protocol = Protocol::of(tls.get_ref().1.alpn_protocol());
        respond_once(tls, protocol, ready(false), |_, _| None).await
    }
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
    use crate::testing::{World, settle};

    /// A node that knows a leader, and has applied transaction 1.
    fn world() -> World {
        let world = World::new();
        world.service.metrics.has_leader.set(1);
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
            world.service.serving.set(availability);
            world.service.metrics.has_leader.set(has_leader);
            for (probe, status) in [(Probe::Liveness, 200), (Probe::Readiness, 503)] {
                let reply = probe.reply(is_ready(&world.service)).await;
                assert_eq!((reply.status, reply.body.len()), (status, 0));
            }
            assert!(world.queries().is_empty());
        }
    }
}
