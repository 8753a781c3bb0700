//! One request on a TLS connection of its own. The host can only delay or break it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rustls::client::Resumption;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::time_provider::TimeProvider;
use rustls::{CertificateError, ClientConfig, RootCertStore};
use synod_governance::entries::{SourceEntry, host_and_port};
use synod_transport::{Connections, HttpResponse};
use synod_types::Time;
use synod_types::limits::SOURCE_CERTIFICATE_BYTES_MAX;
use synod_worker::sources::Failure;
use tokio::io::AsyncWriteExt;
use tokio_rustls::TlsConnector;

use super::http::{self, Request};
use super::login::Login;

/// Speaks to a source, and to its token URL.
pub struct Client<'s> {
    pub connections: &'s Arc<Connections>,
    pub source: &'s SourceEntry,
    pub login: Login,
    /// The time for checking certificates.
    pub now: Time,
}

impl Client<'_> {
    /// Sends `request` with the source's secrets. Returns the server's certificate, and its response.
    pub async fn send(&self, mut request: Request<'_>, bytes_max: usize) -> Result<(Bytes, HttpResponse), Failure> {
        self.login.add_to(&mut request);
        let connector = self.connector()?;
        let origin = request.origin;
        let (host, port) = host_and_port(origin).ok_or(Failure::Unreachable)?;
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(|_| Failure::Unreachable)?;
        let dialled = self.connections.dial_source(format!("{host}:{port}")).await;
        let (stream, _registration) = dialled.map_err(|_| Failure::Unreachable)?;
        let mut tls = connector.connect(name, stream).await.map_err(|error| {
            // The host could make the same handshake, so this tells it nothing.
            tracing::warn!(origin, %error, "the handshake with a source has failed");
            handshake_failure(&error)
        })?;
        let certificate = tls.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let certificate = certificate.filter(|der| der.len() <= SOURCE_CERTIFICATE_BYTES_MAX);
        let certificate = Bytes::copy_from_slice(certificate.ok_or(Failure::CertificateRefused)?);
        tls.write_all(&request.to_bytes()).await.and(tls.flush().await).map_err(|_| Failure::Interrupted)?;
        let response = http::response(&mut tls, bytes_max).await;
        // The server may have closed already.
        let _ = tls.shutdown().await;
        Ok((certificate, response?))
    }

    /// TLS 1.3 or 1.2 with the source's roots. A resumed session would skip the check of the certificate.
    fn connector(&self) -> Result<TlsConnector, Failure> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(self.source.roots.iter().map(|root| CertificateDer::from(root.as_slice())));
        let builder =
            ClientConfig::builder_with_details(Arc::new(aws_lc_rs::default_provider()), Arc::new(At(self.now)));
        let builder =
            builder.with_safe_default_protocol_versions().expect("the default provider has the default versions");
        let builder = builder.with_root_certificates(roots);
        let mut config = match self.login.client_identity()? {
            Some((chain, key)) => builder.with_client_auth_cert(chain, key).map_err(|_| Failure::CredentialUnusable)?,
            None => builder.with_no_client_auth(),
        };
        config.resumption = Resumption::disabled();
        config.alpn_protocols = vec![b"http/1.1".into()];
        Ok(Arc::new(config).into())
    }
}

/// The node's time, which its host cannot set back behind the ledger's.
#[derive(Debug)]
struct At(Time);

impl TimeProvider for At {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_micros(self.0.0)))
    }
}

fn handshake_failure(error: &io::Error) -> Failure {
    use CertificateError::{Expired, ExpiredContext, NotValidYet, NotValidYetContext};
    match error.get_ref().and_then(|error| error.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(
            Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. },
        )) => Failure::CertificateExpired,
        Some(rustls::Error::InvalidCertificate(_)) => Failure::CertificateRefused,
        _ => Failure::Interrupted,
    }
}
