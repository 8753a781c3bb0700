//! Evidence as a node presents it, and the verification that is common to all platforms.

use synod_crypto::chain::ChainRefused;
use synod_types::codec::field::{Blob, ListOf, Optional};
use synod_types::{Time, encode_fields};

use crate::binding::ReportData;
use crate::claims::Claims;
use crate::platform::Platform;
use crate::reason::Reason;
use crate::release::{RELEASE_BYTES_MAX, Release, ReleaseRefused};
use crate::roots::Roots;
use crate::{dcap, snp, software};

/// A platform's report about a node, with everything needed to verify it. Nothing in it is verified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    /// The platform, as the node states it.
    pub platform: Platform,
    /// The signed report:
    ///
    /// | platform | format |
    /// |---|---|
    /// | software | a [`synod_crypto::statement`] about a [`crate::SoftwareReport`] |
    /// | SEV-SNP | `ATTESTATION_REPORT` (SEV-SNP ABI specification 56860, table 23) |
    /// | TDX, SGX | a DCAP quote of version 3, 4 or 5 |
    pub report: Vec<u8>,
    /// What endorses the key that signed the report. It is signed itself, so it can come from anywhere:
    ///
    /// | platform | items |
    /// |---|---|
    /// | software | none |
    /// | SEV-SNP | the certificates VCEK, ASK and ARK, DER |
    /// | TDX, SGX | the collateral of Intel's provisioning service, as `QuoteCollateralV3` in JSON |
    pub endorsements: Vec<Vec<u8>>,
    /// The signed release of the node's code, if the publisher made one: see [`Release`].
    pub release: Option<Vec<u8>>,
}

/// The largest report, in bytes: DCAP quotes take 5 KiB, most of it certificates.
pub const REPORT_BYTES_MAX: usize = 16 << 10;

/// The largest endorsement, in bytes: Intel's collateral takes up to 24 KiB.
pub const ENDORSEMENT_BYTES_MAX: usize = 64 << 10;

/// The most endorsements: the three certificates of SEV-SNP.
pub const ENDORSEMENTS_MAX: usize = 3;

impl Evidence {
    /// Verifies the evidence at the time `now`. The report must contain exactly `report_data`.
    ///
    /// Claims that are valid but undesirable, such as debugging, are left to [`crate::Policy`].
    ///
    /// # Errors
    /// The first defect found.
    pub fn verify(&self, now: Time, report_data: &ReportData, roots: &Roots) -> Result<Claims, EvidenceRefused> {
        self.check_sizes()?;
        let found = Platform::of_report(&self.report);
        if found != Some(self.platform) {
            return Err(EvidenceRefused::OtherPlatform { stated: self.platform, found });
        }
        let mut claims = match self.platform {
            Platform::Software => software::verify(now, &self.report, roots)?,
            Platform::SevSnp => snp::verify(now, &self.report, &self.endorsements, roots)?,
            Platform::Tdx | Platform::Sgx => dcap::verify(now, self.platform, &self.report, &self.endorsements, roots)?,
        };
        if claims.report_data != *report_data {
            return Err(EvidenceRefused::ReportDataDiffers);
        }
        claims.release = self.release.as_deref().map(Release::verify).transpose()?;
        Ok(claims)
    }

    /// When the platform signed a software report. The holder of `platform.key` can state any time. `None` for hardware,
    /// whose reports have no date, and for malformed reports.
    ///
    /// Saved evidence shows only what ran when it was signed.
    pub fn signed_at(&self) -> Option<Time> {
        if self.platform == Platform::Software { software::signed_at(&self.report) } else { None }
    }

    /// The same limits as for decoding, for evidence from other formats.
    fn check_sizes(&self) -> Result<(), EvidenceRefused> {
        let check = |what, size, size_max| match size <= size_max {
            true => Ok(()),
            false => Err(EvidenceRefused::TooLarge { what, size, size_max }),
        };
        check("report", self.report.len(), REPORT_BYTES_MAX)?;
        check("list of endorsements", self.endorsements.len(), ENDORSEMENTS_MAX)?;
        self.endorsements.iter().try_for_each(|item| check("endorsement", item.len(), ENDORSEMENT_BYTES_MAX))
    }
}

/// Why evidence proves nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EvidenceRefused {
    /// A part is larger than any genuine one.
    #[error("the {what} has size {size}; the limit is {size_max}")]
    TooLarge {
        /// The part.
        what: &'static str,
        /// Its size: bytes, or items of a list.
        size: usize,
        /// The limit.
        size_max: usize,
    },
    /// The report has the format of another platform, or an unknown one.
    #[error(
        "the evidence is stated to be from {stated}, but the report is {}",
        found.map_or_else(|| "in an unknown format".to_owned(), |found| format!("from {found}"))
    )]
    OtherPlatform {
        /// The platform that the node stated.
        stated: Platform,
        /// The platform whose format the report has.
        found: Option<Platform>,
    },
    /// A part does not follow its specification.
    #[error("the {what} is malformed")]
    Malformed {
        /// The part.
        what: &'static str,
    },
    /// The platform needs another number of endorsements.
    #[error("the evidence has {found} endorsements; {platform} needs {required}")]
    Endorsements {
        /// The platform.
        platform: Platform,
        /// The number found.
        found: usize,
        /// The number required.
        required: usize,
    },
    /// The certificates lead to an unknown root.
    #[error("the root certificate is not one of {vendor}'s known roots")]
    UnknownRoot {
        /// The vendor.
        vendor: &'static str,
    },
    /// A certificate has expired, or is not valid yet.
    #[error("the {what} is valid from {from} to {until} (seconds since 1970), but not at {now}")]
    OutsideValidity {
        /// The certificate.
        what: &'static str,
        /// The first valid second.
        from: u64,
        /// The last valid second.
        until: u64,
        /// The time of verification.
        now: u64,
    },
    /// A signature is not valid.
    #[error("the signature of the {what} is not valid")]
    Signature {
        /// The signed part.
        what: &'static str,
    },
    /// The chip's certificate is for another chip, firmware or product.
    #[error("the report and the chip's certificate (VCEK) differ in the {what}")]
    CertificateDiffers {
        /// What differs.
        what: &'static str,
    },
    /// The report is signed by a key that Synod does not accept.
    #[error("the report is signed with {found}; it must be signed with the chip's own key (VCEK)")]
    SigningKey {
        /// The key.
        found: &'static str,
    },
    /// Another guest may share the processor's core, although the guest's policy forbids it.
    #[error("the host uses simultaneous multithreading (SMT), which the guest's policy forbids")]
    SharedCore,
    /// The version of the report's format is unknown.
    #[error("the report has version {found}; versions 2 to 5 are supported")]
    Version {
        /// The version.
        found: u32,
    },
    /// The verifier of DCAP quotes refused the quote or its collateral.
    #[error("the quote is not valid: {why}")]
    Quote {
        /// The verifier's message.
        why: String,
    },
    /// The signer of a software report has no certificate from a known operator.
    #[error("no operator vouches for the software: {0}")]
    Operator(ChainRefused),
    /// The report is for another key, network, purpose or request.
    #[error("the report data differs from the expected binding: the evidence is for another key, network or request")]
    ReportDataDiffers,
    /// The platform does not protect the node.
    #[error("the platform does not protect the node: {0}")]
    Exposed(Reason),
    /// The signed release is not valid.
    #[error("the release is not valid: {0}")]
    Release(#[from] ReleaseRefused),
}

encode_fields! {
    Evidence {
        platform,
        report as "report": Blob(REPORT_BYTES_MAX),
        endorsements as "endorsements": ListOf(ENDORSEMENTS_MAX, Blob(ENDORSEMENT_BYTES_MAX)),
        release as "release": Optional(Blob(RELEASE_BYTES_MAX)),
    }
}
