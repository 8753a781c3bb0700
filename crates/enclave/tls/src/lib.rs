//! The certificate verifier and the key exchange of all connections. The verifier checks the signature of the handshake, and leaves
//! the chain to a policy.
//!
//! Nodes and clients share this crate, so it depends on no other crate of the enclave.

mod hybrid;

use std::fmt::Debug;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use synod_types::ActorId;

pub use self::hybrid::{Acceptor, HYBRID_GROUP, hybrid_provider};

/// Decides which certificates the other side of a connection may present.
pub trait CertificatePolicy: Debug + Send + Sync + 'static {
    /// Whether a server refuses clients without a certificate.
    const CLIENT_AUTH_MANDATORY: bool = true;

    /// Checks the chain of the other side. `now` is from the time provider of rustls: by default, the host's clock.
    ///
    /// # Errors
    /// If the chain is not acceptable. The error determines the TLS alert.
    fn verify(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error>;
}

/// Accepts everyone who proves possession of its certificate's key.
#[derive(Debug)]
pub struct AnyKey;

impl CertificatePolicy for AnyKey {
    /// Probes and proxies have no certificate.
    const CLIENT_AUTH_MANDATORY: bool = false;

    fn verify(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<(), Error> {
        key_id(end_entity).map(drop)
    }
}

/// Verifies clients or servers with a policy.
#[derive(Debug)]
pub struct Verifier<P> {
    /// Verifies the signature of the handshake.
    pub provider: Arc<CryptoProvider>,
    /// Verifies the chain.
    pub policy: P,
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

impl<P: CertificatePolicy> ClientCertVerifier for Verifier<P> {
    fn client_auth_mandatory(&self) -> bool {
        P::CLIENT_AUTH_MANDATORY
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.policy.verify(end_entity, intermediates, now)?;
        Ok(ClientCertVerified::assertion())
    }

    verify_handshake_signatures!();
}

impl<P: CertificatePolicy> ServerCertVerifier for Verifier<P> {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.policy.verify(end_entity, intermediates, now)?;
        Ok(ServerCertVerified::assertion())
    }

    verify_handshake_signatures!();
}

/// The digest of the public key in a certificate. The handshake proves possession of the key.
///
/// # Errors
/// If the certificate is malformed.
pub fn key_id(certificate: &CertificateDer<'_>) -> Result<ActorId, Error> {
    let parsed = ParsedCertificate::try_from(certificate)?;
    Ok(ActorId(synod_crypto::sha256(&[&parsed.subject_public_key_info()]).0))
}
