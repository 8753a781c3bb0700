//! The client port of a node whose enclave does not run yet.

use std::future::ready;
use std::io;

use synod_crypto::{Certificate, NodeKey};
use synod_transport::{Credentials, HANDSHAKE_TIME_MAX, TlsSetupError, client_tls};
use synod_types::redacted_debug;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use crate::http::Protocol;
use crate::session::once::respond_once;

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
