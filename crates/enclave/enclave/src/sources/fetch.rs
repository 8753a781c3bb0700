//! One request to a source, on a TLS connection of its own. The host can only delay or break it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use memchr::memmem;
use rustls::client::Resumption;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::time_provider::TimeProvider;
use rustls::{CertificateError, ClientConfig, RootCertStore};
use synod_companion::Fetch;
use synod_governance::entries::{Credential, SourceEntry, host_and_port};
use synod_threshold::CredentialUse;
use synod_types::Time;
use synod_types::limits::SOURCE_CERTIFICATE_BYTES_MAX;
use synod_worker::sources::{Failure, Observation, Response};
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use zeroize::Zeroizing;

use super::{Sources, http};

impl Sources {
    /// Sends a request, and reads its response.
    pub async fn fetch(&self, Fetch { source, question, idempotency_key }: &Fetch) -> Observation {
        let origin = source.origin.as_str();
        let credential = source.credential.as_ref().map(|credential| self.decrypt(origin, credential)).transpose()?;
        let header = credential.as_ref().map(|(name, value)| (*name, &value[..]));
        let request = http::request(origin, question, *idempotency_key, header);
        let exchange = timeout(Duration::from_millis(source.timeout_ms.into()), self.exchange(source, &request));
        let response = exchange.await.map_err(|_| Failure::TimedOut)??;
        if header.is_some_and(|(_, value)| echoes(&response.body, value)) {
            return Err(Failure::CredentialEchoed);
        }
        Ok(response)
    }

    fn decrypt<'c>(&self, origin: &str, credential: &'c Credential) -> Result<(&'c str, Zeroizing<Vec<u8>>), Failure> {
        let (header, identities) = (credential.header.as_str(), self.identities.lock().clone());
        let place = CredentialUse { origin, header };
        let value = identities.iter().rev().find_map(|identity| place.decrypt(identity.key(), &credential.encrypted));
        Ok((header, value.ok_or(Failure::CredentialUnusable)?))
    }

    async fn exchange(&self, source: &SourceEntry, request: &[u8]) -> Observation {
        let origin = source.origin.as_str();
        let (host, port) = host_and_port(origin).ok_or(Failure::Unreachable)?;
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(|_| Failure::Unreachable)?;
        let dialled = self.connections.dial_source(format!("{host}:{port}")).await;
        let (stream, _registration) = dialled.map_err(|_| Failure::Unreachable)?;
        let connector = connector(source, self.calendar.now());
        let mut tls = connector.connect(name, stream).await.map_err(|error| {
            // The host could make the same handshake, so this tells it nothing.
            tracing::warn!(origin, %error, "the handshake with a source has failed");
            handshake_failure(&error)
        })?;
        let certificate = tls.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let certificate = certificate.filter(|der| der.len() <= SOURCE_CERTIFICATE_BYTES_MAX);
        let certificate = Bytes::copy_from_slice(certificate.ok_or(Failure::CertificateRefused)?);
        tls.write_all(request).await.and(tls.flush().await).map_err(|_| Failure::Interrupted)?;
        let response = http::response(&mut tls, source.response_bytes_max as usize).await;
        // The server may have closed already.
        let _ = tls.shutdown().await;
        let (status, body) = response?;
        Ok(Response { certificate, status, body: body.into() })
    }
}

/// TLS 1.3 or 1.2 with the source's roots. A resumed session would skip the check of the certificate.
fn connector(source: &SourceEntry, now: Time) -> TlsConnector {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(source.roots.iter().map(|root| CertificateDer::from(root.as_slice())));
    let builder = ClientConfig::builder_with_details(Arc::new(aws_lc_rs::default_provider()), Arc::new(At(now)));
    let builder = builder.with_safe_default_protocol_versions().expect("the default provider has the default versions");
    let mut config = builder.with_root_certificates(roots).with_no_client_auth();
    config.resumption = Resumption::disabled();
    config.alpn_protocols = vec![b"http/1.1".into()];
    Arc::new(config).into()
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

/// Whether `body` contains the credential, or a long part of it, such as the token after `Bearer`.
fn echoes(body: &[u8], credential: &[u8]) -> bool {
    let parts = credential.split(|byte| b" ;,=:".contains(byte)).filter(|part| part.len() >= SECRET_PART_BYTES_MIN);
    let unescaped = without_escapes(body);
    parts.chain([credential]).any(|secret| [body, &unescaped].iter().any(|text| memmem::find(text, secret).is_some()))
}

/// `json` with the escapes of printable ASCII decoded. Writers differ in which characters they escape.
fn without_escapes(mut json: &[u8]) -> Vec<u8> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16).unwrap_or(0) as u8;
    let mut text = Vec::with_capacity(json.len());
    loop {
        let (byte, rest) = match json {
            [b'\\', b'u', b'0', b'0', high, low, rest @ ..] => (digit(high) << 4 | digit(low), rest),
            [b'\\', byte, rest @ ..] | [byte, rest @ ..] => (*byte, rest),
            [] => return text,
        };
        text.push(byte);
        json = rest;
    }
}

/// Shorter parts of a credential are schemes and names, which responses may contain.
const SECRET_PART_BYTES_MIN: usize = 12;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_echo_is_found_without_its_scheme() {
        let credential = b"Bearer ab/cd+efghijkl==; v=1";
        assert!(echoes(br#"{"error": "unknown key ab\/cd\u002Befghijkl\u003d\u003d"}"#, credential));
        assert!(!echoes(br#"{"error": "use a Bearer token with v=1\"#, credential));
        assert!(echoes(b"the key is short", b"short"));
    }
}
