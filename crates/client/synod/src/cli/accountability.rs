//! The command lines for replays and for proofs of misbehaviour.

use std::path::PathBuf;

use clap::Args;

use super::NetworkArgs;

/// The keys that open a ledger.
#[derive(Debug, Args)]
pub struct LedgerKeyArgs {
    /// The private key of an auditor to whom members have granted all epochs: PATH.key from `synod identity new`.
    ///
    /// Without it, the ledger must be in the directory of a node on this machine, which is not protected by hardware. The keys
    /// then come from the running nodes, or from the shares of the nodes in the directories beside it.
    #[arg(long, value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// The output of `synod audit share`. Repeat the option for each organisation and epoch.
    #[arg(long = "share", value_name = "FILE", requires = "key")]
    pub shares: Vec<PathBuf>,
}

/// The ledger to execute again.
#[derive(Debug, Args)]
pub struct ReplayArgs {
    /// A node's directory, or its ledger directory, or a directory of chunk files.
    pub dir: PathBuf,
    #[command(flatten)]
    pub keys: LedgerKeyArgs,
    /// Require the ledger of this service: its first certificate, or the file from `synod node service --out`.
    #[arg(long, value_name = "FILE")]
    pub service: Option<PathBuf>,
}

/// The proof to verify.
#[derive(Debug, Args)]
pub struct VerifyProofArgs {
    /// A file from `synod node proofs --out`.
    pub file: PathBuf,
    /// A ledger of the network: a node's directory, or a copy of its files.
    #[arg(long, value_name = "DIR")]
    pub ledger: Option<PathBuf>,
    #[command(flatten)]
    pub keys: LedgerKeyArgs,
    /// The service's first certificate, or the output of `synod node service` [default: the one that the network file names].
    #[arg(long, value_name = "FILE")]
    pub service: Option<PathBuf>,
    /// The network file that names the service's certificate.
    #[arg(long = "nodes", env = "SYNOD_NODES", value_name = "FILE")]
    pub network: Option<PathBuf>,
}

/// Where to save proofs.
#[derive(Debug, Args)]
pub struct NodeProofsArgs {
    #[command(flatten)]
    pub network: NetworkArgs,
    /// Write each proof to a file in this directory.
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
}
