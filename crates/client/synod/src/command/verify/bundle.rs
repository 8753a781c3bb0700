//! The file of `synod verify node --save`.

use serde::{Deserialize, Serialize};
use synod_attest::{Binding, Evidence};
use synod_client::attestation::NodeEvidence;
use synod_governance::bounded::Blob;
use synod_types::{Decode, Encode};

/// The evidence about nodes, to verify it later or elsewhere. Programs rely on the field names.
#[derive(Serialize, Deserialize)]
pub(super) struct Bundle {
    /// The ID of the network. Files of release 3541c2ab lack it.
    #[serde(default)]
    pub network: Option<String>,
    /// The constitution that the nodes showed, TOML.
    pub constitution: String,
    pub nodes: Vec<BundledNode>,
}

/// A node in a [`Bundle`].
#[derive(Serialize, Deserialize)]
pub(super) struct BundledNode {
    pub id: u64,
    pub url: String,
    /// [`Binding`], in hexadecimal digits; `None` if the node sent no evidence.
    binding: Option<Blob<BUNDLED_BYTES_MAX>>,
    /// [`Evidence`], in hexadecimal digits.
    evidence: Option<Blob<BUNDLED_BYTES_MAX>>,
    /// Why there is no evidence.
    error: Option<String>,
}

/// Larger than any evidence.
const BUNDLED_BYTES_MAX: usize = 1 << 20;

impl BundledNode {
    pub(super) fn new(id: u64, url: &str, evidence: Result<NodeEvidence, String>) -> Self {
        let bytes = |bytes: Vec<u8>| Blob::new(bytes).ok();
        let (binding, encoded, error) = match evidence {
            Ok(NodeEvidence { binding, evidence }) => (bytes(binding.to_bytes()), bytes(evidence.to_bytes()), None),
            Err(error) => (None, None, Some(error)),
        };
        Self { id, url: url.into(), binding, evidence: encoded, error }
    }

    pub(super) fn evidence(&self) -> Result<NodeEvidence, String> {
        let read = || {
            let (binding, evidence) = (self.binding.as_ref()?, self.evidence.as_ref()?);
            Some(NodeEvidence {
                binding: Binding::from_bytes(binding).ok()?,
                evidence: Evidence::from_bytes(evidence).ok()?,
            })
        };
        read().ok_or_else(|| self.error.clone().unwrap_or_else(|| "the evidence is malformed".into()))
    }
}
