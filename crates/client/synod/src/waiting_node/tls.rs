//! TLS to a server that has no trusted certificate. The handshake proves only that it holds the certificate's key.

use std::sync::Arc;

use rustls::client::Resumption;
use rustls::{ClientConfig, ClientConnection, Error, version};
use rustls_pki_types::PrivateKeyDer;
use synod_client::now;
use synod_crypto::ActorKey;
use synod_crypto::x509::{Validity, actor_certificate};
use synod_tls::{AnyKey, Verifier, hybrid_provider, key_id};
use synod_types::ActorId;
use tokio_rustls::TlsConnector;

/// A client that authenticates with `key`, and accepts any server. The caller checks the [`server_key`].
pub fn danger_any_server(key: &ActorKey) -> Result<TlsConnector, Error> {
    let provider = hybrid_provider();
    let verifier = Arc::new(Verifier { provider: Arc::clone(&provider), policy: AnyKey });
    let certificate = actor_certificate(key, "operator", Validity::days(now(), 1)).der().to_vec();
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_client_auth_cert(
            vec![certificate.into()],
            PrivateKeyDer::Pkcs8(key.expose_pkcs8_der().to_vec().into()),
        )?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config).into())
}

/// The digest of the key that the server has proved.
pub fn server_key(connection: &ClientConnection) -> Result<ActorId, Error> {
    let leaf = connection.peer_certificates().and_then(<[_]>::first).ok_or(Error::NoCertificatesPresented)?;
    key_id(leaf)
}
