//! The platform that protects an enclave.
//!
//! A platform measures the code that it starts, and seals data, so that only the same code on the same machine can read it.
//!
//! | platform | measures | seals with |
//! |---|---|---|
//! | AMD SEV-SNP | the virtual machine | a key that the processor derives. Newer firmware can derive it too |
//! | Intel TDX | the virtual machine | a key in the machine's memory. After a restart, the node needs a new key |
//! | clouds' VMs, and VMs with a TPM | the boot disk | the same |
//! | Azure's containers | the container's policy | the same |
//! | software, for development | the binary, which measures itself | a key in a file. **It protects nothing from users who can read that file** |

mod attestation;
mod build;
mod endorsements;
mod error;
mod firmware;
mod inherited;
mod machine;
mod memory;
mod node_key;
mod platform;
#[cfg(feature = "remembered-builds")]
mod remembered;
mod sealed;
#[cfg(feature = "slow-reports")]
mod slow;
mod source;
mod sources;
#[cfg(test)]
mod tests;
mod tpm;

pub use attestation::{Attestation, DISK_BOOT_WORD};
pub use build::Build;
pub use endorsements::{EndorsementStatus, read_endorsements};
pub use error::{PlatformError, UnsealError};
pub use machine::{Cloud, Machine};
pub use memory::{hide_memory, protect_memory};
pub use platform::Platform;
pub use source::{SELF_CHECK, Source};
pub use sources::azure::{AskMetadata, azure_tpm_issuer};
