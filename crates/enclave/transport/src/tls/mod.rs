//! TLS 1.3 with mutual authentication, for clients and peers.
//!
//! The client listener accepts any certificate, and the handshake proves possession of the leaf's key. `synod-api` checks
//! afterwards which actor the chain authenticates, so that a rejected client receives the reason. `synod-peers` has the
//! [`CertificatePolicy`] for connections between nodes.
//!
//! Nodes use only the hybrid key exchange with each other. The client listener prefers it.
//!
//! Session resumption is disabled: rustls skips the certificate verifiers when it resumes a session, so a removed
//! node could reconnect with an old ticket.

pub mod credentials;

use std::io;
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::server::NoServerSessionStorage;
use rustls::{ClientConfig, Error, ServerConfig, version};
use synod_attest::TLS_EXPORTER_LABEL;
use synod_tls::{Acceptor, AnyKey, CertificatePolicy, Verifier, hybrid_provider};

use crate::tls::credentials::Credentials;

/// Why TLS could not be configured.
#[derive(Debug, thiserror::Error)]
pub enum TlsSetupError {
    /// The text contains no such PEM block.
    #[error("there is no {0} in PEM form")]
    PemNotValid(&'static str),
    /// Certificate and key do not match, or their type is not supported.
    #[error("certificate or key refused: {0}")]
    Refused(#[from] Error),
}

/// The TLS server of the client listener.
///
/// # Errors
/// If the provider does not support TLS 1.3.
pub fn client_tls(credentials: &Credentials) -> Result<Acceptor, TlsSetupError> {
    let configure = |provider| server_config_with(provider, credentials, AnyKey, &[b"h2", b"http/1.1"]);
    Ok(Acceptor::preferring_hybrid(configure)?)
}

/// The configuration of a TLS client that offers these ALPN protocols.
///
/// # Errors
/// If the provider does not support TLS 1.3.
pub fn client_config(
    credentials: Credentials,
    policy: impl CertificatePolicy,
    protocols: &[&[u8]],
) -> Result<Arc<ClientConfig>, TlsSetupError> {
    let mut config = ClientConfig::builder_with_provider(hybrid_provider())
        .with_protocol_versions(&[&version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Verifier { provider: hybrid_provider(), policy }))
        .with_client_cert_resolver(Arc::new(credentials));
    config.resumption = Resumption::disabled();
    config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
    Ok(Arc::new(config))
}

/// The configuration of a TLS server that accepts these ALPN protocols.
///
/// # Errors
/// If the provider does not support TLS 1.3.
pub fn server_config(
    credentials: &Credentials,
    policy: impl CertificatePolicy,
    protocols: &[&[u8]],
) -> Result<Arc<ServerConfig>, TlsSetupError> {
    Ok(Arc::new(server_config_with(hybrid_provider(), credentials, policy, protocols)?))
}

fn server_config_with(
    provider: Arc<CryptoProvider>,
    credentials: &Credentials,
    policy: impl CertificatePolicy,
    protocols: &[&[u8]],
) -> Result<ServerConfig, Error> {
    let mut config = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&[&version::TLS13])?
        .with_client_cert_verifier(Arc::new(Verifier { provider, policy }))
        .with_cert_resolver(Arc::new(credentials.clone()));
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
    Ok(config)
}

/// The `tls-exporter` value of a connection.
///
/// # Errors
/// If the handshake is not complete.
pub fn exporter<T>(connection: &rustls::ConnectionCommon<T>) -> io::Result<[u8; 32]> {
    connection.export_keying_material([0; 32], TLS_EXPORTER_LABEL, None).map_err(io::Error::other)
}
