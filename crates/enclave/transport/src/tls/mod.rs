//! TLS 1.3 with mutual authentication, for clients and peers.
//!
//! The handshake accepts any client certificate and proves possession of the leaf's key. Which actor the chain
//! authenticates is checked afterwards against the governance tables, so that a rejected client receives the reason:
//! see [`crate::client::identity`]. Between nodes, both certificates must belong to nodes according to [`NodeKeys`].
//!
//! Session resumption is disabled: rustls skips the certificate verifiers when it resumes a session, so a removed
//! node could reconnect with an old ticket.

pub mod credentials;
pub mod rotation;

use std::sync::Arc;

use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ParsedCertificate};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig, SignatureScheme,
    version,
};
use synod_crypto::Certificate;
use synod_crypto::chain::ChainRefused;
use synod_crypto::slot::SlotRefused;
use synod_governance::protocol::{FIRST, LATEST};
use synod_types::{ActorId, NodeId};

use crate::clock::Calendar;
use crate::peer::nodes::{NodeKeys, PeerRejected};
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

/// The TLS configuration of the client listener.
///
/// # Errors
/// If the provider does not support TLS 1.3.
pub fn client_tls(credentials: &Credentials) -> Result<Arc<ServerConfig>, TlsSetupError> {
    server(credentials, Arc::new(AnyKey { provider: provider() }), &[b"h2", b"http/1.1"])
}

/// The TLS configuration of the peer listener.
///
/// # Errors
/// If the provider does not support TLS 1.3.
pub fn peer_tls(
    credentials: &Credentials,
    nodes: Arc<NodeKeys>,
    calendar: Calendar,
) -> Result<Arc<ServerConfig>, TlsSetupError> {
    server(
        credentials,
        Arc::new(NodeKey { provider: provider(), nodes, calendar, only: None }),
        &[&PEER_PROTOCOLS[..], &[KEYS_PROTOCOL, PAYLOADS_PROTOCOL]].concat(),
    )
}

/// The TLS configuration with which a new node requests the network's keys. It accepts every node, because it verifies
/// what it receives.
///
/// # Errors
/// If the provider does not support TLS 1.3.
pub fn applicant_tls(
    certificate: &Certificate,
    key: &synod_crypto::NodeKey,
) -> Result<Arc<ClientConfig>, TlsSetupError> {
    let credentials = Credentials::from_pem(certificate.to_pem().as_bytes(), key.expose_pem().as_bytes())?;
    client(credentials, Arc::new(AnyKey { provider: provider() }), &[KEYS_PROTOCOL])
}

/// Creates TLS configurations for dialling peers.
pub struct Dialler {
    nodes: Arc<NodeKeys>,
    calendar: Calendar,
    credentials: Credentials,
}

impl Dialler {
    /// Uses these credentials for dialling.
    ///
    /// # Errors
    /// If the provider does not support TLS 1.3.
    pub fn new(credentials: Credentials, nodes: Arc<NodeKeys>, calendar: Calendar) -> Result<Self, TlsSetupError> {
        let dialler = Self { nodes, calendar, credentials };
        dialler.config(NodeId(0), &PEER_PROTOCOLS)?;
        Ok(dialler)
    }

    /// The TLS configuration for dialling `node`. It rejects every other node.
    pub fn to(&self, node: NodeId) -> Arc<ClientConfig> {
        self.config(node, &PEER_PROTOCOLS).expect("`new` has built the same configuration")
    }

    /// Like [`Self::to`], for another ALPN protocol.
    pub fn with_protocol(&self, node: NodeId, protocol: &[u8]) -> Arc<ClientConfig> {
        self.config(node, &[protocol]).expect("`new` has built the same configuration")
    }

    fn config(&self, node: NodeId, protocols: &[&[u8]]) -> Result<Arc<ClientConfig>, TlsSetupError> {
        let (nodes, calendar) = (Arc::clone(&self.nodes), self.calendar.clone());
        let verifier = NodeKey { provider: provider(), nodes, calendar, only: Some(node) };
        client(self.credentials.clone(), Arc::new(verifier), protocols)
    }
}

fn client(
    credentials: Credentials,
    verifier: Arc<dyn ServerCertVerifier>,
    protocols: &[&[u8]],
) -> Result<Arc<ClientConfig>, TlsSetupError> {
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_client_cert_resolver(Arc::new(credentials));
    config.resumption = Resumption::disabled();
    config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
    Ok(Arc::new(config))
}

fn server(
    credentials: &Credentials,
    verifier: Arc<dyn ClientCertVerifier>,
    protocols: &[&[u8]],
) -> Result<Arc<ServerConfig>, TlsSetupError> {
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&version::TLS13])?
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(credentials.clone()));
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
    Ok(Arc::new(config))
}

/// The cryptography provider of all TLS connections.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

/// The digest of the public key in a certificate. The handshake proves possession of the key.
///
/// # Errors
/// If the certificate is malformed.
pub fn key_id(certificate: &CertificateDer<'_>) -> Result<ActorId, Error> {
    let parsed = ParsedCertificate::try_from(certificate)?;
    Ok(ActorId(synod_crypto::sha256(&[&parsed.subject_public_key_info()]).0))
}

/// The methods of a certificate verifier for the signature of the handshake. TLS 1.2 is never offered.
macro_rules! verify_handshake_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            _message: &[u8],
            _certificate: &CertificateDer<'_>,
            _signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature(message, certificate, signature, &self.provider.signature_verification_algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.provider.signature_verification_algorithms.supported_schemes()
        }
    };
}

/// Accepts everyone who proves possession of its certificate's key.
#[derive(Debug)]
struct AnyKey {
    provider: Arc<CryptoProvider>,
}

impl ClientCertVerifier for AnyKey {
    /// Proxies have none: see [`crate::client::encapsulated`].
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        key_id(end_entity)?;
        Ok(ClientCertVerified::assertion())
    }

    verify_handshake_signatures!();
}

impl ServerCertVerifier for AnyKey {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        key_id(end_entity)?;
        Ok(ServerCertVerified::assertion())
    }

    verify_handshake_signatures!();
}

/// Accepts any node, or only the node `only`.
#[derive(Debug)]
struct NodeKey {
    provider: Arc<CryptoProvider>,
    nodes: Arc<NodeKeys>,
    calendar: Calendar,
    only: Option<NodeId>,
}

impl NodeKey {
    fn verify(&self, certificate: &CertificateDer<'_>, between: &[CertificateDer<'_>]) -> Result<(), Error> {
        // Use the calendar, not the time that rustls passes: that is the host's clock alone.
        match self.nodes.peer(key_id(certificate)?, certificate, between, self.calendar.now()) {
            Ok(peer) if self.only.is_none_or(|only| only == peer.node) => Ok(()),
            Ok(_) => Err(Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure)),
            Err(error) => Err(Error::InvalidCertificate(alert(&error))),
        }
    }
}

/// The TLS alert for each rejection.
const fn alert(error: &PeerRejected) -> CertificateError {
    match error {
        PeerRejected::Removed => CertificateError::Revoked,
        PeerRejected::Unknown(SlotRefused::NotIssued(ChainRefused::Expired { .. })) => CertificateError::Expired,
        PeerRejected::Unknown(SlotRefused::NotIssued(ChainRefused::NotValidYet { .. })) => {
            CertificateError::NotValidYet
        }
        PeerRejected::OtherSlot { .. } => CertificateError::NotValidForName,
        PeerRejected::Unknown(_) | PeerRejected::OtherKey { .. } => CertificateError::ApplicationVerificationFailure,
    }
}

impl ClientCertVerifier for NodeKey {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(end_entity, intermediates)?;
        Ok(ClientCertVerified::assertion())
    }

    verify_handshake_signatures!();
}

impl ServerCertVerifier for NodeKey {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(end_entity, intermediates)?;
        Ok(ServerCertVerified::assertion())
    }

    verify_handshake_signatures!();
}

/// The server name for dialling peers. rustls requires one, but it is ignored.
pub fn dial_name() -> ServerName<'static> {
    ServerName::try_from("synod-node").expect("a valid DNS name")
}

/// The ALPN names of peer connections, one for each [protocol](synod_governance::protocol) from the latest down to the first.
///
/// A handshake thus chooses the highest protocol that both nodes know. Nodes refuse peers that offer none of these names, so
/// clients and peers cannot use each other's listener.
const PEER_PROTOCOLS: [&[u8]; LATEST as usize] = [b"synod-peer/5+2", b"synod-peer/5"];

/// The highest protocol that both ends of this connection know.
pub fn common_protocol(connection: &rustls::CommonState) -> u32 {
    let mut known = (FIRST..=LATEST).rev().zip(PEER_PROTOCOLS);
    known.find(|(_, name)| connection.alpn_protocol() == Some(name)).map_or(FIRST, |(number, _)| number)
}

/// The ALPN protocol with which new nodes request the network's keys.
pub const KEYS_PROTOCOL: &[u8] = b"synod-keys/5";

/// The ALPN protocol with which nodes exchange payloads.
pub const PAYLOADS_PROTOCOL: &[u8] = b"synod-payloads/1";

#[cfg(test)]
mod tests;
