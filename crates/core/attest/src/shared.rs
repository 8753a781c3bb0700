//! One report for many connections. A processor makes one report at a time, and may take seconds for each.
//!
//! ```text
//!  platform ── report ──▶ a key in the node's memory ── signature ──▶ the binding of a connection
//! ```
//! The report also names the network, the node's key and its own date. The signature shows that the reported process is at the
//! other end now. The report shows the state of the platform at some time since that process started.
//!
//! The date is only as good as the node's clock: a host that advances it gets post-dated reports. In Azure's VMs, only the TPM's
//! quote is new, because the node reads the processor's report once per start.

use std::time::Duration;

use synod_crypto::{PlatformKey, Signature, VerifyingKey, sha256};
use synod_types::{Decode, DecodeError, Decoder, Digest, Encode, Encoder, Time, encode_fields};

use crate::binding::{Binding, Purpose};
use crate::certificate::check_period;
use crate::claims::Claims;
use crate::evidence::Evidence;
use crate::refused::EvidenceRefused;
use crate::roots::Roots;

/// Evidence for one connection. Without a delegation, its encoding is that of [`Evidence`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionEvidence {
    /// The report and its endorsements.
    pub evidence: Evidence,
    /// Links a shared report to the connection. `None` if the report contains the connection's binding itself.
    pub delegation: Option<Delegation>,
}

/// The signature of a binding, by the key that a shared report names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delegation {
    signer: VerifyingKey,
    date: Time,
    signature: Signature,
}

/// A report, and the key that signs in its place. The key is never stored.
#[derive(Debug)]
pub struct SharedReport {
    signer: PlatformKey,
    date: Time,
    evidence: Evidence,
}

impl SharedReport {
    /// Has the platform `report` on `signer`, a new key, for the node of `network` whose key has the digest `key`.
    ///
    /// # Errors
    /// If `report` fails.
    pub fn new<E>(
        now: Time,
        network: Digest,
        key: Digest,
        signer: PlatformKey,
        report: impl FnOnce(&Binding) -> Result<Evidence, E>,
    ) -> Result<Self, E> {
        let evidence = report(&reported(network, key, signer.verifying_key(), now))?;
        Ok(Self { signer, date: now, evidence })
    }

    /// When the report was requested, on the node's clock.
    pub const fn date(&self) -> Time {
        self.date
    }

    /// Whether a verifier whose clock shows `now` accepts the date.
    pub fn is_valid_at(&self, now: Time) -> bool {
        check_date(now, self.date).is_ok()
    }

    /// Evidence for the connection with this binding.
    pub fn evidence(&self, binding: &Binding) -> ConnectionEvidence {
        let signature = self.signer.sign_labelled(SIGNATURE_LABEL, &binding.to_bytes());
        let delegation = Delegation { signer: self.signer.verifying_key().clone(), date: self.date, signature };
        ConnectionEvidence { evidence: self.evidence.clone(), delegation: Some(delegation) }
    }
}

impl ConnectionEvidence {
    /// Verifies the evidence for the connection with this binding, at the time `now`.
    ///
    /// # Errors
    /// The first defect found.
    pub fn verify(&self, now: Time, binding: &Binding, roots: &Roots) -> Result<Claims, EvidenceRefused> {
        self.evidence.verify(now, &self.reported_binding(now, binding)?.report_data(), roots)
    }

    /// Checks the delegation, if there is one, and returns the binding that the report must contain.
    ///
    /// # Errors
    /// If the delegation is not for the connection with this binding, or not valid at `now`.
    pub fn reported_binding(&self, now: Time, binding: &Binding) -> Result<Binding, EvidenceRefused> {
        let Some(Delegation { signer, date, signature }) = &self.delegation else { return Ok(*binding) };
        // Admissions and leases need reports of their own.
        let is_connection = matches!(binding.purpose, Purpose::Connection { .. });
        if !is_connection || signer.verify_labelled(SIGNATURE_LABEL, &binding.to_bytes(), signature).is_err() {
            return Err(EvidenceRefused::ReportDataDiffers);
        }
        check_date(now, *date)?;
        Ok(reported(binding.network, binding.key, signer, *date))
    }
}

impl From<Evidence> for ConnectionEvidence {
    fn from(evidence: Evidence) -> Self {
        Self { evidence, delegation: None }
    }
}

/// The binding in a shared report.
///
/// A digest of signer and date takes the place of the exporter. It must not be the nonce: clients choose that, and could have
/// their own keys reported. The exporter of a real connection is a hash under another label.
fn reported(network: Digest, key: Digest, signer: &VerifyingKey, date: Time) -> Binding {
    let exporter = sha256(&[REPORT_LABEL.as_bytes(), &[0], &signer.to_bytes(), &date.to_bytes()]).0;
    Binding { purpose: Purpose::Connection { exporter }, network, key, nonce: [0; 32] }
}

fn check_date(now: Time, date: Time) -> Result<(), EvidenceRefused> {
    let from = date.seconds().saturating_sub(SHARED_REPORT_AHEAD_MAX.as_secs());
    check_period(now, from, date.seconds() + SHARED_REPORT_AGE_MAX.as_secs(), "shared report").map(drop)
}

/// How long verifiers accept a shared report after its date. This limits the use of a key that was copied out of a node's
/// memory, unless the host had advanced the node's clock.
pub const SHARED_REPORT_AGE_MAX: Duration = Duration::from_secs(15 * 60);

/// How far the date of a shared report may be ahead of the verifier's clock: as far as that of a block.
const SHARED_REPORT_AHEAD_MAX: Duration = synod_types::tolerances::BLOCK_TIME_AHEAD_MAX;

const REPORT_LABEL: &str = "synod shared report v1";
const SIGNATURE_LABEL: &str = "synod delegated binding v1";

encode_fields! { Delegation as "delegation" { signer, date, signature } }

impl Encode for ConnectionEvidence {
    fn encode(&self, out: &mut Encoder) {
        self.evidence.encode(out);
        if let Some(delegation) = &self.delegation {
            delegation.encode(out);
        }
    }
}

impl Decode for ConnectionEvidence {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let evidence = Evidence::decode(input)?;
        let delegation = if input.rest().is_empty() { None } else { Some(Delegation::decode(input)?) };
        Ok(Self { evidence, delegation })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::platform::Platform;

    const DATE: Time = Time(1_800_000_000_000_000);
    const BINDING: Binding = Binding {
        purpose: Purpose::Connection { exporter: [4; 32] },
        network: Digest([1; 32]),
        key: Digest([2; 32]),
        nonce: [3; 32],
    };

    /// Its report is the bare binding.
    fn shared() -> SharedReport {
        let report = |binding: &Binding| {
            let report = binding.to_bytes();
            Ok::<_, ()>(Evidence { platform: Platform::Software, report, endorsements: Vec::new(), release: None })
        };
        SharedReport::new(DATE, BINDING.network, BINDING.key, PlatformKey::from_seed(&[5; 32]), report).unwrap()
    }

    fn is_accepted(now: Time, bytes: &[u8], binding: &Binding) -> bool {
        ConnectionEvidence::from_bytes(bytes).is_ok_and(|presented| {
            presented.reported_binding(now, binding).is_ok_and(|found| found.to_bytes() == presented.evidence.report)
        })
    }

    #[test]
    fn a_report_serves_only_connections_of_its_node() {
        let shared = shared();
        for (other, may_sign) in [
            (Binding { purpose: Purpose::Connection { exporter: [9; 32] }, ..BINDING }, true),
            (Binding { nonce: [9; 32], ..BINDING }, true),
            (Binding { key: Digest([9; 32]), ..BINDING }, false),
            (Binding { network: Digest([9; 32]), ..BINDING }, false),
            (Binding { purpose: Purpose::Admission, ..BINDING }, false),
            (Binding { purpose: Purpose::Lease, ..BINDING }, false),
        ] {
            assert!(!is_accepted(DATE, &shared.evidence(&BINDING).to_bytes(), &other), "relayed to {other:?}");
            assert_eq!(is_accepted(DATE, &shared.evidence(&other).to_bytes(), &other), may_sign, "{other:?}");
        }
        let other_key = SharedReport { signer: PlatformKey::from_seed(&[6; 32]), ..shared };
        assert!(!is_accepted(DATE, &other_key.evidence(&BINDING).to_bytes(), &BINDING));
    }

    #[test]
    fn a_report_expires() {
        let shared = shared();
        for (seconds, is_valid) in [(-61, false), (-60, true), (900, true), (901, false)] {
            let now = Time(DATE.0.saturating_add_signed(seconds * 1_000_000));
            let is_accepted = is_accepted(now, &shared.evidence(&BINDING).to_bytes(), &BINDING);
            assert_eq!((is_accepted, shared.is_valid_at(now)), (is_valid, is_valid), "{seconds}");
        }
    }

    #[test]
    fn a_changed_or_cut_delegation_is_refused() {
        let presented = shared().evidence(&BINDING);
        let bytes = presented.to_bytes();
        for at in presented.evidence.to_bytes().len()..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert!(!is_accepted(DATE, &changed, &BINDING) && !is_accepted(DATE, &bytes[..at], &BINDING), "byte {at}");
        }
    }

    #[test]
    fn fresh_evidence_keeps_its_encoding() {
        let evidence = shared().evidence;
        let (bytes, fresh) = (evidence.to_bytes(), ConnectionEvidence::from(evidence));
        assert_eq!(fresh.to_bytes(), bytes);
        assert_eq!(ConnectionEvidence::from_bytes(&bytes), Ok(fresh));
    }
}
