//! Creates the keys of nodes, and the proposals with which members admit them. A key leaves this module only sealed.

mod first_key;
mod next_key;

use serde::{Deserialize, Serialize};
use synod_attest::{Binding, Evidence};
use synod_crypto::x509::{Validity, applicant_certificate};
use synod_crypto::{Certificate, NodeKey, VerifyingKey};
use synod_governance::bounded::Blob;
use synod_governance::limits::EVIDENCE_BYTES_MAX;
use synod_governance::{Action, Admission};
use synod_tee::Platform;

use crate::clock::now;
use crate::failure::{Failure, Hint};

pub use self::first_key::{Applicant, NewKey, NewNode, host_of, owner};
pub(crate) use self::first_key::{create_keys_at_start, proposal_as_new_node};
pub use self::next_key::NextKey;
pub(crate) use self::next_key::{replace_unreadable_key, replacement};

/// The TOML form of a proposal.
#[derive(Serialize, Deserialize)]
pub struct Proposal {
    /// The explanation.
    pub note: String,
    /// The action.
    pub action: [Action; 1],
}

impl Proposal {
    /// The text of a proposal with this action, for `synod proposal submit`.
    pub fn text(note: String, action: Action) -> String {
        toml::to_string(&Self { note, action: [action] }).expect("an action has a TOML form")
    }
}

/// The evidence with which a node with this key requests its admission. `release` is the signed release of this build, if
/// there is one. `operator` will sign the node's key renewals.
///
/// # Errors
/// If the platform refuses, or the evidence is too large.
fn admission_evidence(
    admission: &Admission,
    key: &NodeKey,
    platform: &Platform,
    release: Option<&[u8]>,
    operator: Option<&VerifyingKey>,
) -> Result<Blob<EVIDENCE_BYTES_MAX>, Failure> {
    let release = release.map(<[u8]>::to_vec);
    let evidence = platform.evidence(&Binding::admission(key.verifying_key().digest()));
    let evidence = evidence.hint("try again: the machine's host may limit how often the processor reports")?;
    let mut signed = admission.sign(key, &Evidence { release, ..evidence });
    if let Some(operator) = operator {
        signed = admission.with_operator_key(key, operator, &signed);
    }
    Blob::new(Admission::with_encryption_key(key, signed)).hint("vouch with a shorter certificate chain")
}

/// The certificate of a slot's key, until the node gets one from the service at its start.
///
/// # Errors
/// If a name is invalid.
fn provisional_certificate(key: &NodeKey, names: &[String]) -> Result<Certificate, Failure> {
    applicant_certificate(key, names, Validity::endless(now()))
        .hint("use DNS names or IP addresses for the client addresses")
}
