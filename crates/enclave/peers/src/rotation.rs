//! Rotation of the service key: the node presents a certificate issued with the new key, and endorsements by earlier
//! keys. Clients that pinned an earlier key can still authenticate the node. See [`synod_crypto::rotated`].

use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use synod_crypto::Certificate;
use synod_crypto::rotated::{endorsement, is_endorsed, reissued};
use synod_crypto::x509::{NameRefused, Validity, service_certificate};
use synod_ledger::{ServiceHistory, ServiceIdentity, SignerHistory};
use synod_node::NewService;
use synod_transport::{Credentials, ENDORSEMENTS_MAX, Lock};
use synod_types::{NodeId, Time};

use crate::nodes::NodeKeys;

/// The service keys so far, and the parts of the enclave that use them.
pub struct Rotation {
    node: NodeId,
    /// The slot certificate from the node's directory.
    slot: Certificate,
    /// Oldest first.
    keys: Vec<Arc<ServiceIdentity>>,
    history: ServiceHistory,
    signers: SignerHistory,
    /// When the current key took effect.
    since: Time,
    credentials: Credentials,
    nodes: Arc<NodeKeys>,
    published: Arc<Lock<String>>,
}

/// The inputs of a [`Rotation`].
pub struct RotationSetup {
    /// This node's slot.
    pub node: NodeId,
    /// The slot certificate from the node's directory.
    pub slot: Certificate,
    /// The first identity of the service.
    pub first: Arc<ServiceIdentity>,
    /// When that identity took effect.
    pub since: Time,
    /// Receives the certificates for TLS handshakes.
    pub credentials: Credentials,
    /// Receives the key that issues the certificates of peers.
    pub nodes: Arc<NodeKeys>,
    /// Receives the service certificates for clients, in PEM.
    pub published: Arc<Lock<String>>,
}

impl Rotation {
    /// Starts with the first identity of the service.
    pub fn new(setup: RotationSetup) -> Self {
        let RotationSetup { node, slot, first, since, credentials, nodes, published } = setup;
        let history = ServiceHistory::new(first.verifying_key().clone());
        let signers = SignerHistory::default();
        let rotation = Self { node, slot, keys: vec![first], history, signers, since, credentials, nodes, published };
        *rotation.published.lock() = rotation.certificates(&[]);
        rotation
    }

    /// Switches to the new identity `next`.
    pub fn rotated(&mut self, next: NewService) {
        let key = next.verifying_key().clone();
        self.nodes.rotated(key.clone());
        self.history.push(key, next.decided);
        self.since = next.time;
        self.keys.push(next.identity);
        let endorsements = self.endorsements();
        self.show(&endorsements);
        *self.published.lock() = self.certificates(&endorsements);
    }

    /// Publishes these `signers` with the certificates.
    pub fn publish_signers(&mut self, signers: SignerHistory) {
        self.signers = signers;
        *self.published.lock() = self.certificates(&self.endorsements());
    }

    /// Presents a certificate of the current key from the next handshake on, if the service issued the node's own
    /// certificate.
    fn show(&self, endorsements: &[Certificate]) {
        const WHY: &str = "the node still presents its original certificate";
        if !is_endorsed(&self.slot, self.keys[0].verifying_key()) {
            // Clients that trust the other authority would reject a certificate of the service.
            return tracing::info!(target: LOG_TARGET, reason = "it was issued by another authority", "{WHY}");
        }
        match self.chain(endorsements) {
            Ok(chain) => self.credentials.show(chain),
            Err(error) => {
                let hint = "clients that pin the current service certificate reject this node: recreate its directory";
                tracing::warn!(target: LOG_TARGET, %error, hint, "{WHY}");
            }
        }
    }

    fn in_force(&self) -> &ServiceIdentity {
        self.keys.last().expect("the list starts with the first key")
    }

    /// The earlier keys that endorse the current one, latest first.
    fn endorsing(&self) -> Vec<&ServiceIdentity> {
        let earlier = self.keys.iter().rev().skip(1).map(Arc::as_ref);
        let latest = earlier.clone().take(ENDORSEMENTS_MAX - 1);
        // Joining nodes, and clients that never updated their pin, know only the first key.
        latest.chain(earlier.skip(ENDORSEMENTS_MAX - 1).last()).collect()
    }

    /// The endorsement of the current key by each earlier key.
    fn endorsements(&self) -> Vec<Certificate> {
        let (key, validity) = (self.in_force().verifying_key(), self.validity());
        self.endorsing().into_iter().map(|by| endorsement(by.key(), key, validity)).collect()
    }

    /// The certificate chain for TLS handshakes: the node's certificate, then the current key back to the first, each
    /// endorsed by the key before it, then the current key endorsed by all others. Verifiers that follow the chain in
    /// order use the former; verifiers that allow no intermediate CA use the latter.
    fn chain(&self, endorsements: &[Certificate]) -> Result<Vec<CertificateDer<'static>>, NameRefused> {
        let (own, validity) = (reissued(self.in_force().key(), self.node, &self.slot)?, self.validity());
        let (next, others) = endorsements.split_at(1.min(endorsements.len()));
        let endorsing = self.endorsing();
        let link =
            |(key, by): (&&ServiceIdentity, &&ServiceIdentity)| endorsement(by.key(), key.verifying_key(), validity);
        let links: Vec<_> = endorsing.iter().zip(endorsing.iter().skip(1)).map(link).collect();
        Ok(std::iter::once(&own).chain(next).chain(&links).chain(others).map(Certificate::to_pki).collect())
    }

    /// The service certificates for clients, in PEM: the current self-signed certificate, its endorsements, and the
    /// signed histories of keys and signers.
    fn certificates(&self, endorsements: &[Certificate]) -> String {
        let own = service_certificate(self.in_force().key(), self.validity());
        let certificates: String = std::iter::once(&own).chain(endorsements).map(Certificate::to_pem).collect();
        certificates + &self.history.to_pem(self.in_force()) + &self.signers.to_pem(self.in_force())
    }

    /// The validity period of certificates that the current key signs for itself: the same on all nodes.
    fn validity(&self) -> Validity {
        Validity::endless(self.since)
    }
}

/// The name by which operators filter these messages.
const LOG_TARGET: &str = "synod_enclave::tls::rotation";
