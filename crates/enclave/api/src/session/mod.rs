//! Client connections after the TLS handshake. Authenticated clients are served; others receive the reason for the
//! rejection.

pub mod actors;
pub mod attestation;
pub mod calls;
pub mod connection;
pub mod encapsulated;
pub mod expiry;
pub mod governance;
pub mod governance_tables;
pub mod growth;
pub mod http;
pub mod identity;
pub mod metrics;
pub mod monitor;
pub mod probes;
pub mod proofs;
pub mod purpose;
pub mod queries;
pub mod quota;
pub mod request;
pub mod router;
pub mod service;
pub mod session_table;
pub mod usage;
pub mod views;
pub mod waits;
pub mod writes;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::sleep;

use crate::client::http::error::Failure;
use crate::client::http::once::respond_once;
use crate::client::http::{h1, h2};
use crate::client::identity::Identity;
use crate::client::purpose::Purpose;
use crate::client::service::Service;
use crate::serving::PARTING_TIME;

/// The result of a TLS handshake with a client.
pub struct Handshake {
    /// The client's identity, or why authentication failed.
    pub identity: Result<Identity, Failure>,
    /// Whether the session serves applications or governance.
    pub purpose: Purpose,
    /// The negotiated protocol.
    pub protocol: Protocol,
}

/// The protocol that a client negotiated (ALPN, RFC 7301).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// HTTP/1.1.
    Http1,
    /// HTTP/2.
    Http2,
}

impl Protocol {
    /// The protocol with this ALPN identifier. HTTP/1.1 needs none.
    pub fn of(negotiated: Option<&[u8]>) -> Self {
        if negotiated == Some(b"h2") { Self::Http2 } else { Self::Http1 }
    }
}

/// Serves a client until the connection closes, its authentication ends, or the node is removed.
///
/// # Errors
/// If the connection breaks, or the client's authentication ends.
pub async fn serve<S>(io: S, service: Arc<Service>, handshake: Handshake) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let Handshake { identity, purpose, protocol } = handshake;
    let identity = match identity {
        Ok(identity) => identity,
        Err(failure) => return reject(io, &service, failure, protocol).await,
    };
    let client = Arc::clone(identity.client());
    let session = async {
        match protocol {
            Protocol::Http1 => h1::Session::new(io, Arc::clone(&service), client, purpose).run().await,
            Protocol::Http2 => h2::serve(io, Arc::clone(&service), client, purpose).await,
        }
    };
    let parted = async {
        service.serving.removed().await;
        sleep(PARTING_TIME).await;
    };
    tokio::select! {
        // Polled first: a request that arrives after a governance decision must not use the earlier authorization.
        biased;
        // Dropping the session drops its requests and closes the connection. Writes that were submitted to the node
        // continue: the leader decides whether they are executed.
        ended = identity.ended(&service) => Err(io::Error::other(ended)),
        () = parted => Err(io::Error::other("this node was removed from the network")),
        result = session => result,
    }
}

/// Sends a client the reason for its rejection, unless it is a probe.
///
/// # Errors
/// If the connection breaks, or the request takes too long.
pub async fn reject<S>(io: S, service: &Service, failure: Failure, protocol: Protocol) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    // If this node's governance tables are outdated, that is the reason to report, not a missing actor.
    let failure = service.serving.refusal().unwrap_or(failure);
    let reply = |_: bool, _: &str| {
        service.metrics.failures.count();
        Some(failure.reply())
    };
    respond_once(io, protocol, probes::is_ready(service), reply).await
}

/// How long a client without a session may stay connected: a slow line's request head, and the response.
const SESSIONLESS_TIME_MAX: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests;
