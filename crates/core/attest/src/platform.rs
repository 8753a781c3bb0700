//! Platforms, and how well they protect a node.

use std::fmt;

use serde::{Deserialize, Serialize};
use synod_types::encode_variants;

/// The platform that isolates a node and signs its report. The numbers are those of the constitution.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Platform {
    /// An ordinary process, for development. Its operator's key signs the report.
    #[serde(alias = "virtual")]
    Software = 0,
    /// A virtual machine under AMD SEV-SNP.
    SevSnp = 1,
    /// A virtual machine under Intel TDX.
    Tdx = 2,
    /// An Intel SGX enclave.
    Sgx = 3,
}

impl Platform {
    /// All platforms, in the order of their numbers.
    pub const ALL: [Self; 4] = [Self::Software, Self::SevSnp, Self::Tdx, Self::Sgx];

    /// The assurance of evidence from this platform.
    pub const fn assurance(self) -> Assurance {
        match self {
            Self::Software => Assurance::OperatorVouched,
            Self::SevSnp | Self::Tdx | Self::Sgx => Assurance::Hardware,
        }
    }

    /// The platform that a report seems to come from, judged by its first bytes. `None` for other formats.
    pub(crate) fn of_report(report: &[u8]) -> Option<Self> {
        match report {
            // A COSE_Sign1 tag.
            [0xd2, ..] => Some(Self::Software),
            // DCAP quotes: version, attestation key type 2 (ECDSA P-256), TEE type.
            [_, 0, 2, 0, 0, 0, 0, 0, ..] => Some(Self::Sgx),
            [_, 0, 2, 0, 0x81, 0, 0, 0, ..] => Some(Self::Tdx),
            // SEV-SNP: a version of 32 bits.
            [_, 0, 0, 0, ..] => Some(Self::SevSnp),
            _ => None,
        }
    }
}

impl fmt::Display for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Software => "software",
            Self::SevSnp => "AMD SEV-SNP",
            Self::Tdx => "Intel TDX",
            Self::Sgx => "Intel SGX",
        })
    }
}

encode_variants! { Platform { Software, SevSnp, Tdx, Sgx } }

/// Who vouches for what a node runs. Later values are stronger.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Assurance {
    /// No evidence was accepted.
    #[default]
    None,
    /// The operator of the node, who can read its memory.
    OperatorVouched,
    /// The maker of the hardware.
    Hardware,
}

impl Assurance {
    /// The assurance of a network: that of its weakest node.
    pub fn of_network(nodes: impl IntoIterator<Item = Self>) -> Self {
        nodes.into_iter().min().unwrap_or_default()
    }

    /// Its name in options and JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::OperatorVouched => "operator-vouched",
            Self::Hardware => "hardware",
        }
    }
}

impl fmt::Display for Assurance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
