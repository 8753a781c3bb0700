//! Accepts a server whose own certificate is among the trusted ones, whatever its names, dates and version.
//!
//! The installer of Intel's caching service creates a self-signed certificate of version 1, without names. The usual verifier
//! cannot even parse that. Such a server must still prove that it has the certificate's key. All other servers get the usual checks.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{
    WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use synod_crypto::Certificate;

/// A configuration that accepts each of the `trusted` certificates both as an authority and as a server's own.
pub(super) fn config(trusted: Vec<CertificateDer<'static>>) -> ClientConfig {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted.iter().cloned());
    let verifier = PinnedOrIssued { pinned: trusted, roots, algorithms: provider.signature_verification_algorithms };
    ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("the default provider supports them")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth()
}

#[derive(Debug)]
struct PinnedOrIssued {
    pinned: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for PinnedOrIssued {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.pinned.contains(end_entity) {
            let parsed = ParsedCertificate::try_from(end_entity)?;
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, self.algorithms.all)?;
            verify_server_name(&parsed, server_name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(certificate).is_ok() {
            return verify_tls12_signature(message, certificate, signature, &self.algorithms);
        }
        // rustls verifies with a bare key only under the rules of TLS 1.3. They are stricter: RSA must use PSS, for example.
        self.verify_tls13_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(certificate).is_ok() {
            return verify_tls13_signature(message, certificate, signature, &self.algorithms);
        }
        let certificate = Certificate::from_der(certificate.to_vec()).map_err(|_| CertificateError::BadEncoding)?;
        verify_tls13_signature_with_raw_key(message, &certificate.spki_der().into(), signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
    use rustls::ServerConfig;
    use rustls::sign::{CertifiedKey, SingleCertAndKey};
    use rustls_pki_types::PrivateKeyDer;
    use tokio_rustls::{TlsAcceptor, TlsConnector};

    use super::*;

    /// Connects to `cache.example` with each version of TLS. `refusal` is a part of the expected error.
    async fn check(
        trusted: &CertificateDer<'static>,
        presented: &CertificateDer<'static>,
        key: &KeyPair,
        refusal: Option<&str>,
    ) {
        for version in [&rustls::version::TLS12, &rustls::version::TLS13] {
            let key = aws_lc_rs::sign::any_supported_type(&PrivateKeyDer::Pkcs8(key.serialize_der().into())).unwrap();
            let identity = SingleCertAndKey::from(CertifiedKey::new(vec![presented.clone()], key));
            let server = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
                .with_protocol_versions(&[version])
                .unwrap()
                .with_no_client_auth()
                .with_cert_resolver(Arc::new(identity));
            let client = TlsConnector::from(Arc::new(config(vec![trusted.clone()])));
            let (near, far) = tokio::io::duplex(1 << 16);
            let connecting = client.connect("cache.example".try_into().unwrap(), near);
            let (connected, _) = tokio::join!(connecting, TlsAcceptor::from(Arc::new(server)).accept(far));
            match refusal {
                None => drop(connected.unwrap()),
                Some(refusal) => {
                    let error = connected.unwrap_err().to_string();
                    assert!(error.contains(refusal), "{version:?}: {error}");
                }
            }
        }
    }

    /// An expired certificate without names. rcgen writes only version 3, so this removes the field with the version.
    fn version_1(key: &KeyPair) -> CertificateDer<'static> {
        let mut params = CertificateParams::default();
        params.not_after = rcgen::date_time_ymd(2001, 1, 1);
        // With a long subject, the lengths of both enclosing sequences take two bytes.
        params.distinguished_name.push(DnType::CommonName, "x".repeat(64));
        let mut der = params.self_signed(key).unwrap().der().to_vec();
        assert_eq!(der.drain(8..13).as_slice(), [0xa0, 3, 2, 1, 2]);
        for offset in [2, 6] {
            let length = u16::from_be_bytes([der[offset], der[offset + 1]]) - 5;
            der[offset..offset + 2].copy_from_slice(&length.to_be_bytes());
        }
        der.into()
    }

    #[tokio::test]
    async fn version_1_needs_the_exact_certificate_and_its_key() {
        let key = KeyPair::generate().unwrap();
        let other_key = KeyPair::generate().unwrap();
        let pinned = version_1(&key);
        check(&pinned, &pinned, &key, None).await;
        check(&pinned, &pinned, &other_key, Some("BadSignature")).await;
        check(&pinned, &version_1(&other_key), &other_key, Some("invalid peer certificate")).await;
    }

    #[tokio::test]
    async fn an_issued_certificate_needs_its_name_and_dates() {
        let root_key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let root = params.self_signed(&root_key).unwrap().der().clone();
        check(&root, &root, &root_key, None).await;

        let issuer = Issuer::new(params, root_key);
        let key = KeyPair::generate().unwrap();
        let issue = |name: &str, last_year| {
            let mut params = CertificateParams::new([name.to_owned()]).unwrap();
            params.not_after = rcgen::date_time_ymd(last_year, 1, 1);
            params.signed_by(&key, &issuer).unwrap().der().clone()
        };
        check(&root, &issue("cache.example", 4000), &key, None).await;
        check(&root, &issue("other.example", 4000), &key, Some("not valid for name")).await;
        check(&root, &issue("cache.example", 2001), &key, Some("expired")).await;
        check(&version_1(&key), &issue("cache.example", 4000), &key, Some("UnknownIssuer")).await;
    }
}
