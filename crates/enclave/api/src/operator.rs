//! The requests of a node's operator, who is no actor, and has no shell in a virtual machine.

use std::io;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use synod_types::{ActorId, redacted_debug};
use synod_worker::{Method, Reply};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Semaphore;

use crate::starting::StartingConnection;

/// Bounds the memory for responses, each of which can be a file of the ledger. An interrupted command may leave its connection open.
const OPERATOR_RESPONSES_MAX: usize = 2;

/// A running node takes only short orders.
const OPERATOR_BODY_BYTES_MAX: usize = 1 << 10;

type Respond = dyn Fn(Method, String, Bytes) -> Pin<Box<dyn Future<Output = Reply> + Send>> + Send + Sync;

/// Serves the operator. The host knows its key, so a response may contain only what the host sees anyway.
pub struct OperatorRoutes {
    pub(crate) key: ActorId,
    respond: Box<Respond>,
    turns: Semaphore,
}

redacted_debug! { OperatorRoutes { key } }

impl OperatorRoutes {
    /// For the operator whose key has this digest. `respond` gets method, target and body, and must not block.
    pub fn new<F: Future<Output = Reply> + Send + 'static>(
        key: ActorId,
        respond: impl Fn(Method, String, Bytes) -> F + Send + Sync + 'static,
    ) -> Arc<Self> {
        Arc::new(Self {
            key,
            respond: Box::new(move |method, target, body| Box::pin(respond(method, target, body))),
            turns: Semaphore::new(OPERATOR_RESPONSES_MAX),
        })
    }

    /// Answers one request. Calls `admitted` when it has its turn.
    pub(crate) async fn serve<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        client: StartingConnection<S>,
        admitted: impl FnOnce(),
    ) -> io::Result<()> {
        let _turn = self.turns.acquire().await;
        admitted();
        client.respond_to_body(OPERATOR_BODY_BYTES_MAX, &self.respond).await
    }
}
