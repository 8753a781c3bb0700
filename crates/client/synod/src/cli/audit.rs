//! The command line of `synod audit`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// The commands for auditors who may read some epochs.
#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLE)]
pub enum AuditCommand {
    /// Decrypt the transactions of the epochs that members have granted to an auditor.
    ///
    /// Verifies the ledger first. Needs no running node. With --json, prints one object for each transaction: {"txid", "time",
    /// "epoch", "actor", "input", "reply", "writes": [{"map", "key", "value": null if removed}]}, bytes in hexadecimal digits; for
    /// governance also "request", and otherwise "write_set", the digest in the receipt. Exit status 1 if no epoch is granted.
    Decrypt(AuditDecryptArgs),
    /// Give an auditor your organisation's share of the keys of one epoch, without a vote or a running node.
    ///
    /// The auditor needs the shares of enough organisations that owned nodes when the epoch began: by default, more than half.
    Share(AuditShareArgs),
}

/// The ledger to decrypt.
#[derive(Debug, Args)]
pub struct AuditDecryptArgs {
    /// A node's directory, its ledger directory, or a backup: a directory, or a URL such as s3://bucket/prefix.
    pub dir: PathBuf,
    /// The auditor's private key: PATH.key from `synod identity new`.
    #[arg(long, value_name = "FILE")]
    pub key: PathBuf,
    /// The output of `synod audit share`. Repeat the option for each organisation.
    #[arg(long = "share", value_name = "FILE")]
    pub shares: Vec<PathBuf>,
    /// Decrypt only this epoch [default: all that the auditor may read].
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    pub epoch: Option<u32>,
    /// Verify only what the ledger has gained since an earlier audit, and note the new end in this file. The first call creates it.
    #[arg(long, value_name = "FILE")]
    pub checkpoint: Option<PathBuf>,
    /// Require the ledger of this service: its first certificate, or the file from `synod node service --out`.
    #[arg(long, value_name = "FILE")]
    pub service: Option<PathBuf>,
}

/// The share for an auditor.
#[derive(Debug, Args)]
pub struct AuditShareArgs {
    /// A copy of the ledger: the directory of a node, its ledger directory, or the directory or URL of a backup.
    pub dir: PathBuf,
    /// The epoch that the auditor may read.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    pub epoch: u32,
    /// The auditor's certificate.
    #[arg(long, value_name = "FILE")]
    pub to: PathBuf,
    /// Your share key, from `synod share new`: a file, or the URI of a key in an HSM.
    #[arg(long, value_name = "FILE|URI", required_unless_present = "node")]
    pub share_key: Option<String>,
    /// The directory of a node of yours, whose key also opens your share.
    #[arg(long, value_name = "DIR", conflicts_with = "share_key")]
    pub node: Option<PathBuf>,
    /// The new file for the share.
    #[arg(long, value_name = "FILE")]
    pub out: PathBuf,
    /// Do not ask for confirmation. Without a terminal, the command needs this option.
    #[arg(long)]
    pub yes: bool,
}

const EXAMPLE: &str = "\
Example:
  Members accept this proposal:
    [[action]]
    action = \"grant_auditor\"
    name = \"Eve\"
    certificate_file = \"eve.crt\"
    part = \"both\"
    first_epoch = 3
    last_epoch = 3

  Then the auditor reads a copy of the ledger:
    synod audit decrypt ledger --key eve.key";
