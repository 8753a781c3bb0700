//! Errors that end the host.

use std::io;
use std::path::PathBuf;

use crate::LedgerError;

/// Why the host did not start, or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// `node.toml` could not be read.
    #[error("cannot read {path}")]
    ConfigUnreadable {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// `node.toml` is not valid.
    #[error("{path} is not valid: {reason}")]
    ConfigNotValid {
        /// The file.
        path: PathBuf,
        /// The error with its line number.
        reason: String,
    },
    /// A port could not be bound.
    #[error("cannot listen at {address}")]
    AddressNotAvailable {
        /// The configured address.
        address: String,
        /// The cause.
        source: io::Error,
    },
    /// The runtime, a thread or the boundary recording could not be set up.
    #[error("cannot set up {what}")]
    SetupFailed {
        /// The resource.
        what: &'static str,
        /// The cause.
        source: io::Error,
    },
    /// Peers, or other files on the disk, prove that this node's disk was rolled back.
    #[error("this node is refused: {reason}")]
    SlotRefused {
        /// The evidence.
        reason: String,
    },
    /// The directory is quarantined after a fatal error of an earlier run: see `crate::quarantine`.
    #[error("{path} forbids a start: {text}")]
    Quarantined {
        /// The file `refused`, which marks the quarantine.
        path: PathBuf,
        /// Its text: time and cause.
        text: String,
    },
    /// The node has stopped, but its last writes have not returned.
    #[error("the disk of the ledger does not respond; the node has stopped without its last writes: {reason}")]
    DiskStalled {
        /// Why the node has stopped.
        reason: String,
    },
    /// The ledger files are not usable, or a write failed.
    #[error(transparent)]
    Ledger(#[from] LedgerError),
}

impl HostError {
    /// Whether the node must not be restarted from this directory before an operator has checked it. An automatic
    /// restart could do harm.
    pub const fn is_final(&self) -> bool {
        match self {
            Self::SlotRefused { .. } | Self::Quarantined { .. } => true,
            Self::Ledger(error) => matches!(error, LedgerError::SyncFailed { .. }),
            Self::ConfigUnreadable { .. }
            | Self::ConfigNotValid { .. }
            | Self::AddressNotAvailable { .. }
            | Self::DiskStalled { .. }
            | Self::SetupFailed { .. } => false,
        }
    }
}

/// An error with its cause.
pub fn explained(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}
