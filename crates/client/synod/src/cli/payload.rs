//! The options of `synod payload`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use synod_types::Time;

use super::NetworkArgs;
use super::times::time;

/// The commands for payloads.
#[derive(Debug, Subcommand)]
pub enum PayloadCommand {
    /// Store a file on the nodes of its holders, and its digest in the ledger; print its ID.
    ///
    /// Returns when one node of each holder has synced it. The digest covers 32 random bytes before the file, so that it does not
    /// confirm a guess. With --json: {"id", "author", "digest", "size", "holders", "deleted_by", "txid"}, and "expires_at" if it expires.
    Put(PayloadPutArgs),
    /// Write the file of a payload to standard output.
    Get(PayloadGetArgs),
    /// List the payloads of which you are the author or a holder.
    ///
    /// With --json: {"payloads": [{"id", "author", "digest", "size", "holders", "deleted_by", "unconfirmed_nodes"}]}. A payload
    /// that expires also has "expires_at", in microseconds since 1970.
    List(NetworkArgs),
    /// Remove a payload: as its author from all nodes, and as another holder from your own. Its digest stays in the ledger.
    ///
    /// Names the holders' nodes that have not confirmed that their file is gone, as list does too. With --json, they are in
    /// "unconfirmed_nodes", which is absent if no node could ask them. In both cases, the exit status is 3.
    Delete(PayloadDeleteArgs),
    /// Remove the files on your node of which you are not a holder, such as those of its former owner.
    ///
    /// Run it on the node's machine, with an identity of the node's owner. The node may be running. Other nodes keep their copies.
    /// Without --yes, it only lists the IDs. With --json: {"payloads": [ID], "removed"}.
    Prune(PayloadPruneArgs),
}

/// The node whose files to remove.
#[derive(Debug, Args)]
pub struct PayloadPruneArgs {
    /// The network.
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The node's directory, or that of its organisation.
    #[arg(long)]
    pub dir: PathBuf,
    /// Remove the files. They may be the last copies.
    #[arg(long)]
    pub yes: bool,
}

/// The payload to store.
#[derive(Debug, Args)]
pub struct PayloadPutArgs {
    /// The network.
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The file, smaller than 8 MiB.
    pub file: PathBuf,
    /// An actor whose nodes store it, and that may read it: a name or an ID. May be repeated.
    #[arg(long, value_name = "ACTOR", required = true)]
    pub holder: Vec<String>,
    /// Let the network delete it at this time: seconds since 1970, or a date such as 2036-12-31T12:00:00Z. It cannot be changed later.
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub expires_at: Option<Time>,
}

/// The payload to read.
#[derive(Debug, Args)]
pub struct PayloadGetArgs {
    #[command(flatten)]
    pub payload: PayloadArgs,
    /// Keep the first 32 bytes: the SHA-256 of this output is the digest in the ledger.
    #[arg(long)]
    pub raw: bool,
}

/// The payload to delete.
#[derive(Debug, Args)]
pub struct PayloadDeleteArgs {
    #[command(flatten)]
    pub payload: PayloadArgs,
    /// Do not ask for confirmation. Without a terminal, the command needs this option.
    #[arg(long)]
    pub yes: bool,
}

/// A payload.
#[derive(Debug, Args)]
pub struct PayloadArgs {
    /// The network.
    #[command(flatten)]
    pub network: NetworkArgs,
    /// Its ID.
    pub id: u64,
}
