//! The defects of evidence.

use synod_crypto::chain::ChainRefused;

use crate::boot::BootRefused;
use crate::platform::Platform;
use crate::reason::Reason;
use crate::release::ReleaseRefused;
use crate::tee::Tee;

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
    /// The same for a machine whose TPM signs the report.
    #[error("the evidence has {found} endorsements; {platform} needs {required}")]
    TpmEndorsements {
        /// The platform.
        platform: Tee,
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
    #[error("the report has version {found}; versions 2 to 6 are supported")]
    Version {
        /// The version.
        found: u32,
    },
    /// The network's protocol does not have this version of the report's format yet.
    #[error("a report of version {found} needs protocol {needed}; the members must raise it with set_protocol")]
    VersionNeedsProtocol {
        /// The version.
        found: u32,
        /// The first protocol with it.
        needed: u32,
    },
    /// The report names a processor whose versions Synod cannot read, such as Venice.
    #[error(
        "the processor has CPUID family {family:#x} and model {model:#x}; only Milan, Genoa and Turin are supported"
    )]
    UnknownProcessor {
        /// CPUID's family.
        family: u8,
        /// CPUID's model.
        model: u8,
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
    /// The network's protocol does not have the platform yet.
    #[error("the platform {platform} needs protocol {needed}; the members must raise it with set_protocol")]
    NeedsProtocol {
        /// The platform.
        platform: Tee,
        /// The first protocol with it.
        needed: u32,
    },
    /// The platform does not protect the node.
    #[error("the platform does not protect the node: {0}")]
    Exposed(Reason),
    /// The signed release is not valid.
    #[error("the release is not valid: {0}")]
    Release(#[from] ReleaseRefused),
    /// The registers do not follow from the image that the evidence states.
    #[error("the machine did not boot the stated image: {0}")]
    Boot(#[from] BootRefused),
    /// A part differs from the digest by which a signed part refers to it.
    #[error("the {what} and the {signed} do not belong together")]
    Unrelated {
        /// The part.
        what: &'static str,
        /// The signed part.
        signed: &'static str,
    },
    /// The TPM did not sign a register that the verifier needs.
    #[error("the TPM's signature does not cover {register}")]
    RegisterMissing {
        /// The register.
        register: &'static str,
    },
    /// The TPM quoted other banks than that of SHA-256 alone.
    #[error("the TPM's quote must cover the SHA-256 bank, and no other")]
    OtherBank,
    /// A certificate does not lead to the root.
    #[error("the {what} does not lead to the root certificate: {why}")]
    Chain {
        /// The certificate.
        what: &'static str,
        /// The verifier's message.
        why: String,
    },
    /// A certificate does not permit what its key signed.
    #[error("the {what} does not permit its key to sign {signed}")]
    KeyUsage {
        /// The certificate.
        what: &'static str,
        /// What the key signed.
        signed: &'static str,
    },
    /// The vendor's signature is valid, but the machine is of another kind.
    #[error("the evidence is stated to be from {stated}, but comes from {found}")]
    OtherMachine {
        /// The platform that the node stated.
        stated: Tee,
        /// The kind of machine.
        found: &'static str,
    },
    /// The firmware ran code before the image that no rule covers.
    #[error("PCR 2 shows that the firmware loaded a UEFI driver, which could have replaced the image")]
    Driver,
    /// The chip's certificate is from a key that AMD may have revoked.
    #[error("the chip's certificate (VCEK) is not from AMD's current signing key (ASK)")]
    FormerAsk,
    /// Microsoft's release of a container group's utility VM is not valid.
    #[error("the utility VM's release is not valid: {0}")]
    UtilityVmRelease(ReleaseRefused),
    /// The utility VM of a container group is outdated.
    #[error("the utility VM has security version {found}; the minimum is {required}")]
    UtilityVm {
        /// Its version.
        found: u32,
        /// The lowest accepted version.
        required: u32,
    },
}
