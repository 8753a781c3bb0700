//! The key exchange X25519MLKEM768. A recording of such a connection stays secret even if elliptic curves are broken.
//!
//! Synod's programs know that the other side has this group, so they offer no other. A listener for outside clients must also
//! serve those that lack it, and uses an [`Acceptor`].

use std::io;
use std::sync::Arc;

use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::server::Acceptor as HelloReader;
use rustls::{Error, NamedGroup, ServerConfig};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

/// The hybrid group.
pub const HYBRID_GROUP: NamedGroup = NamedGroup::X25519MLKEM768;

/// The provider whose only group is [`HYBRID_GROUP`]. That group exists only in TLS 1.3.
pub fn hybrid_provider() -> Arc<CryptoProvider> {
    let kx_groups = vec![aws_lc_rs::kx_group::X25519MLKEM768];
    Arc::new(CryptoProvider { kx_groups, ..aws_lc_rs::default_provider() })
}

/// A TLS server that chooses [`HYBRID_GROUP`] whenever the client offers it.
///
/// rustls alone follows the client's order, and some clients list that group last.
#[derive(Clone, Debug)]
pub struct Acceptor {
    hybrid: Arc<ServerConfig>,
    /// For clients without the hybrid group.
    fallback: Arc<ServerConfig>,
}

impl Acceptor {
    /// A server that also accepts other groups. `configure` builds its configuration on a given provider.
    ///
    /// # Errors
    /// Those of `configure`.
    pub fn preferring_hybrid(
        configure: impl Fn(Arc<CryptoProvider>) -> Result<ServerConfig, Error>,
    ) -> Result<Self, Error> {
        let hybrid = Arc::new(configure(hybrid_provider())?);
        let fallback = Arc::new(configure(Arc::new(aws_lc_rs::default_provider()))?);
        Ok(Self { hybrid, fallback })
    }

    /// This server without other groups. A client that lacks the hybrid group gets an alert.
    #[must_use]
    pub fn requiring_hybrid(self) -> Self {
        Self { fallback: Arc::clone(&self.hybrid), ..self }
    }

    /// Completes the handshake with a client.
    ///
    /// # Errors
    /// If the connection breaks, or the handshake fails.
    pub async fn accept<S: AsyncRead + AsyncWrite + Unpin>(&self, io: S) -> io::Result<TlsStream<S>> {
        let start = LazyConfigAcceptor::new(HelloReader::default(), io).await?;
        let offers_hybrid = start.client_hello().named_groups().is_some_and(|groups| groups.contains(&HYBRID_GROUP));
        let config = if offers_hybrid { &self.hybrid } else { &self.fallback };
        start.into_stream(Arc::clone(config)).await
    }
}
