//! The errors of a platform.

use std::io;

use synod_attest::EvidenceRefused;
use synod_types::DecodeError;

use crate::build::Build;

/// Why a measured platform is not usable.
#[derive(Debug, thiserror::Error)]
pub enum PlatformError {
    /// The kernel, the firmware or the TPM refused a request.
    #[error("the platform makes no report")]
    Request(#[from] io::Error),
    /// The endorsements are not those of this processor, or have expired, for example.
    #[error("the node's own evidence is not valid")]
    Report(#[from] EvidenceRefused),
    /// The endorsements are valid, but rate the machine lower than those in use.
    #[error("with the new endorsements, peers may refuse this node")]
    AgainstRules(#[source] synod_attest::Reason),
    /// The endorsements are missing or malformed.
    #[error("the endorsements are missing or unreadable")]
    Unreadable(#[source] io::Error),
    /// AMD's certificates are missing, or for another chip or another version of the firmware.
    #[error("the endorsements do not fit {signer}")]
    OtherCertificate {
        /// The chip and the version that need a certificate.
        signer: String,
        /// What differs.
        source: EvidenceRefused,
    },
}

/// Why sealed data cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnsealError {
    /// The bytes are not sealed data.
    #[error("the sealed data is malformed")]
    Malformed(#[from] DecodeError),
    /// Another build has sealed the data.
    #[error("the data was sealed by build {sealed}, and this is build {own}")]
    OtherBuild {
        /// The build that sealed the data.
        sealed: Build,
        /// This build.
        own: Build,
    },
    /// The data was changed, or another platform has sealed it.
    #[error("the data was sealed on another platform, or changed since")]
    Refused,
    /// The data is not the key of a node.
    #[error("the sealed data is not a key")]
    NotAKey,
    /// `platform.key` has the right signing key, but another decryption key, or none.
    #[error("platform.key lacks the block SYNOD DECRYPTION KEY V1 with which the node's decryption key was sealed")]
    OtherSeed,
    /// The firmware of SEV-SNP was downgraded.
    #[error("the data was sealed under the TCB version {sealed:?}, and this machine has only {own:?}")]
    NewerFirmware {
        /// The version in the data.
        sealed: [u8; 8],
        /// The version under which this machine seals.
        own: [u8; 8],
    },
    /// A request to the firmware failed. The data may be intact.
    #[error("the processor does not derive the key: {cause}")]
    Derivation {
        /// The error of the kernel or the firmware.
        cause: String,
    },
}
