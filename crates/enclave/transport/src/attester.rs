//! Fresh evidence of the code that this node runs.

use std::io;
use std::sync::Arc;

use synod_attest::{Binding, Evidence, Purpose};
use synod_node::Event;
use synod_tee::Platform;
use synod_types::{Digest, Encode};

/// Presents this node's evidence to clients and peers.
#[derive(Debug)]
pub struct Attester {
    /// The platform that this node runs on.
    pub platform: Arc<Platform>,
    /// The network.
    pub network: Digest,
    /// SHA-256 of this node's public key.
    pub key: Digest,
}

impl Attester {
    /// Evidence that is bound to the verifier's nonce, to this node's key, and to the TLS connection with this
    /// `tls-exporter` value.
    ///
    /// # Errors
    /// If the processor refuses.
    pub fn evidence(&self, exporter: [u8; 32], nonce: [u8; 32]) -> io::Result<Evidence> {
        let purpose = Purpose::Connection { exporter };
        self.platform.evidence(&Binding { purpose, network: self.network, key: self.key, nonce })
    }

    /// The answer to [`synod_node::Action::Attest`].
    pub fn attest(&self, binding: Binding) -> Event {
        let evidence = self
            .platform
            .evidence(&binding)
            .inspect_err(|error| tracing::warn!(target: LOG_TARGET, %error, "the processor does not report"));
        Event::Attested { binding, evidence: evidence.ok().map(|evidence| evidence.to_bytes().into()) }
    }
}

/// The name by which operators filter these messages.
const LOG_TARGET: &str = "synod_enclave::client::attestation";
