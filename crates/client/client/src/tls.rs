//! Mutual TLS 1.3 with the hybrid key exchange, pinned to one service.
//!
//! Server names are not checked, because all nodes of a service are equivalent. A node must hold the key of a
//! certificate that the service signed, either with the pinned key or with a later key that the pinned one endorses;
//! see [`synod_crypto::rotated`]. Session resumption is disabled, so every connection authenticates both sides.

use std::sync::Arc;

use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::CryptoProvider;
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, Error, RootCertStore, version};
use rustls_pki_types::{CertificateDer, UnixTime};
use synod_tls::{CertificatePolicy, Verifier, hybrid_provider};

use crate::{ClientError, Identity};

/// The TLS settings for `identity` and the service with the certificate `service`.
///
/// # Errors
/// If the service's certificate is not a valid trust anchor, or the identity's key does not match its certificate.
pub fn tls_config(service: &CertificateDer<'_>, identity: &Identity) -> Result<Arc<ClientConfig>, ClientError> {
    build(service, identity.certified_key()?).map(Arc::new).map_err(ClientError::CertificatesRefused)
}

fn build(service: &CertificateDer<'_>, key: CertifiedKey) -> Result<ClientConfig, Error> {
    let provider = hybrid_provider();
    let policy = ServicePin::new(service, Arc::clone(&provider))?;
    let verifier = Verifier { provider: Arc::clone(&provider), policy };
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key)));
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// Checks that `service` has issued a node's `certificates`, as in a handshake.
pub(crate) fn verify_node(service: &CertificateDer<'_>, certificates: &[bytes::Bytes]) -> Result<(), Error> {
    let certificates: Vec<_> = certificates.iter().map(|der| CertificateDer::from_slice(der)).collect();
    let (own, between) = certificates.split_first().ok_or(Error::NoCertificatesPresented)?;
    ServicePin::new(service, hybrid_provider())?.verify(own, between, UnixTime::now())
}

/// Accepts certificates that the service signed, with any server name.
#[derive(Debug)]
struct ServicePin {
    roots: RootCertStore,
    provider: Arc<CryptoProvider>,
}

impl ServicePin {
    fn new(service: &CertificateDer<'_>, provider: Arc<CryptoProvider>) -> Result<Self, Error> {
        let mut roots = RootCertStore::empty();
        roots.add(service.clone().into_owned())?;
        Ok(Self { roots, provider })
    }
}

impl CertificatePolicy for ServicePin {
    fn verify(&self, node: &CertificateDer<'_>, between: &[CertificateDer<'_>], now: UnixTime) -> Result<(), Error> {
        let node = ParsedCertificate::try_from(node)?;
        let algorithms = self.provider.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&node, &self.roots, between, now, algorithms)
    }
}
