//! The sources against the verifiers, with an emulated TPM and simulated processors.

mod clouds;
mod collateral;
mod snp;
mod swtpm;
mod tpm;
