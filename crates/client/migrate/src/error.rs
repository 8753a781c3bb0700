//! The reasons why a network cannot be migrated.

use std::io;
use std::path::{Path, PathBuf};

use synod_crypto::OpenError;
use synod_ledger::{BLOCK_FORMAT, BlockRefused, BlockTooLarge};
use synod_node::GenesisRefused;
use synod_types::DecodeError;
use synod_types::chunk::DamageReason;

/// Why a network cannot be migrated.
#[derive(Debug, thiserror::Error)]
pub enum MigrateError {
    /// A file or directory is unreadable.
    #[error("cannot read {path}")]
    Unreadable {
        /// The file or directory.
        path: PathBuf,
        /// The reason.
        source: io::Error,
    },
    /// A directory contains no block.
    #[error("there is no ledger in {dir}")]
    NoLedger {
        /// The directory.
        dir: PathBuf,
    },
    /// A sandbox or a node holds its lock, or a ledger has changed while it was read.
    #[error("{dir} is in use")]
    InUse {
        /// Its directory.
        dir: PathBuf,
    },
    /// A ledger does not verify.
    #[error("{file}: at byte {offset}: {flaw}")]
    Invalid {
        /// The file.
        file: PathBuf,
        /// The offset of the record.
        offset: usize,
        /// What is wrong with it.
        flaw: Flaw,
    },
    /// Two ledgers have different committed transactions.
    #[error("the ledgers in {one} and {other} contradict each other")]
    Diverged {
        /// The newest ledger.
        one: PathBuf,
        /// The other one.
        other: PathBuf,
    },
    /// No key of the ledger's service is that of the certificate.
    #[error("the ledger belongs to another service than {certificate}")]
    OtherService {
        /// The file of the certificate.
        certificate: PathBuf,
    },
    /// A signed block has an entry that the programs of block format 1 do not write.
    #[error("the ledger has an unknown kind of entry in the map {map}")]
    UnknownEntry {
        /// The name of its map.
        map: String,
    },
    /// This version refuses the constitution.
    #[error(transparent)]
    Constitution(#[from] GenesisRefused),
    /// A block has outgrown the limit.
    #[error(transparent)]
    TooLarge(#[from] BlockTooLarge),
}

/// What is wrong with a record.
#[derive(Debug, thiserror::Error)]
pub enum Flaw {
    /// Its bytes have changed.
    #[error(transparent)]
    File(#[from] DamageReason),
    /// It cannot be decoded.
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    /// It does not continue the ledger, or a signature is invalid.
    #[error(transparent)]
    Block(#[from] BlockRefused),
    /// A part cannot be decrypted.
    #[error(transparent)]
    Sealed(#[from] OpenError),
    /// Its block has this format.
    #[error("the block has format {0}, and only format 1 is migrated")]
    OtherFormat(u16),
    /// The keys of the ledger are missing.
    #[error("no node has a session.key that opens this ledger")]
    NoKeys,
}

impl MigrateError {
    /// What the user can do.
    pub fn hint(&self) -> &'static str {
        match self {
            Self::Unreadable { .. } | Self::NoLedger { .. } => {
                "use the directory of the whole network, which contains network.json and the directories of the nodes"
            }
            Self::InUse { .. } => "stop the old network first",
            Self::Invalid { flaw: Flaw::OtherFormat(BLOCK_FORMAT), .. } => {
                "this network needs no migration: start it with synod sandbox --dir DIR"
            }
            Self::Invalid { flaw: Flaw::OtherFormat(_), .. } => "use the version of synod that the network runs",
            Self::Invalid { flaw: Flaw::NoKeys, .. } => "restore the file session.key in the directory of a node",
            Self::Invalid { .. } => {
                "restore this ledger from a backup; or migrate a copy of the network without this node's directory, \
                 which may lack the last transactions"
            }
            Self::Diverged { .. } => "migrate a copy of the network that has only the nodes of one history",
            Self::OtherService { .. } => "restore the network's service.crt, or its ledgers",
            Self::UnknownEntry { .. } | Self::TooLarge(_) => {
                "keep running the network with the program that wrote it, and report this"
            }
            Self::Constitution(_) => {
                "start the network with the program that wrote it, change this by a vote, and migrate it again"
            }
        }
    }

    pub(crate) fn unreadable(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::Unreadable { path: path.into(), source }
    }

    pub(crate) fn unknown_entry(map: &str) -> Self {
        Self::UnknownEntry { map: map.to_owned() }
    }
}
