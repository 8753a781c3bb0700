//! Attestation: which code a node runs, and on which platform.
//!
//! ```text
//! Evidence ── verify(now, report data, roots) ──▶ Claims ── Policy::appraise ──▶ Appraisal
//! ```
//! A node presents [`Evidence`]: a report that its platform signed, with the certificates that endorse the platform's
//! key. [`Evidence::verify`] checks signatures, dates and consistency, and returns [`Claims`]. [`Policy::appraise`]
//! compares the claims with the members' rules and lists every violation. The terms are those of RFC 9334.
//!
//! ```
//! use synod_attest::{Binding, Evidence, EvidenceRefused, Operator, Policy, Reason, Roots};
//! use synod_types::Time;
//!
//! fn appraise(
//!     now: Time,
//!     evidence: &Evidence,
//!     expected: &Binding,
//!     owner: Operator,
//!     policy: &Policy,
//! ) -> Result<Vec<Reason>, EvidenceRefused> {
//!     let claims = evidence.verify(now, &expected.report_data(), &Roots::production(vec![owner]))?;
//!     Ok(policy.appraise(&claims))
//! }
//! ```
//!
//! A report contains 64 bytes that the node chooses. They must be the digest of a [`Binding`], which names the node's
//! key and the network. Otherwise a node could present another node's report.
//!
//! The members approve builds by [`CodeId`], or accept all builds of a publisher: see [`Release`]. On
//! rented machines, the report is a [`CloudReport`], and members also approve a [`FirmwareId`].
//!
//! This crate reads no clock: callers pass in the time. Evidence comes from hostile hosts, so its size is checked
//! before it is parsed, and every defect is an error.

mod authenticated;
mod binding;
pub mod boot;
mod cbor;
mod certificate;
mod claims;
mod cloud;
mod dcap;
mod evidence;
mod legacy;
mod pcr7;
mod platform;
mod policy;
mod reason;
mod refused;
mod release;
mod roots;
mod shared;
mod signature;
mod snp;
mod software;
mod tee;

pub use authenticated::Authenticated;
pub use binding::{Binding, Purpose, ReportData, TLS_EXPORTER_LABEL};
pub use claims::{AmdClaims, Claims, CodeId, FirmwareId, TcbStatus};
pub use cloud::{CloudReport, TpmQuote};
pub use dcap::CollateralQuery;
pub use evidence::Evidence;
pub use platform::{Assurance, Platform};
pub use policy::{CodeVerdict, PlatformRule, Policy, TcbMinimum};
pub use reason::Reason;
pub use refused::EvidenceRefused;
pub use release::{Publisher, Release, ReleaseRefused};
pub use roots::{Operator, Roots, VendorRoots};
pub use shared::{ConnectionEvidence, Delegation, SHARED_REPORT_AGE_MAX, SharedReport};
pub use software::SoftwareReport;
pub use tee::Tee;
