//! The options of `synod log`.

use clap::{Args, Subcommand};

use super::NetworkArgs;

/// The commands for messages.
#[derive(Debug, Subcommand)]
pub enum LogCommand {
    /// Store a message; print the id of its committed transaction.
    ///
    /// All actors can read and replace it, unless you name readers with --reader or --group.
    Put(LogPutArgs),
    /// Print a message.
    Get(LogGetArgs),
    /// Delete a message from the state; print the id of the committed transaction.
    ///
    /// You can delete the messages that you can replace. The ledger's old blocks and backups still contain the text.
    Delete(LogDeleteArgs),
    /// Set the actors of a group. They, and no earlier ones, can read all your messages for this group.
    Group(LogGroupArgs),
}

/// The message to store.
#[derive(Debug, Args)]
pub struct LogPutArgs {
    /// The network.
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The message's key, a number.
    #[arg(long)]
    pub key: u64,
    /// The message, at most 64 KiB.
    #[arg(long)]
    pub message: String,
    /// Make the message private, and let this actor read it: a name or an ID. May be repeated.
    #[arg(long, value_name = "ACTOR")]
    pub reader: Vec<String>,
    /// Make the message private, and let this group of yours read it. A group is empty until you set it. May be repeated.
    #[arg(long, value_name = "NAME", value_parser = group_name)]
    pub group: Vec<String>,
}

/// The message to read.
#[derive(Debug, Args)]
pub struct LogGetArgs {
    /// The network.
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The message's key, a number.
    #[arg(long)]
    pub key: u64,
    /// Read a private message of this actor: a name or an ID. Each actor has its own keys for these.
    #[arg(long, value_name = "ACTOR")]
    pub author: Option<String>,
    /// Accept any state with this transaction, even at a node without a leader. Fails if a recovery has lost it.
    #[arg(long, value_name = "TXID")]
    pub at_least: Option<synod_types::TxId>,
}

/// The message to delete.
#[derive(Debug, Args)]
pub struct LogDeleteArgs {
    /// The network.
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The message's key, a number.
    #[arg(long)]
    pub key: u64,
    /// Delete your own private message at this key, and not the one that all actors can read.
    #[arg(long)]
    pub private: bool,
}

/// The group to set.
#[derive(Debug, Args)]
pub struct LogGroupArgs {
    /// The network.
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The group's name. Each actor has its own groups.
    #[arg(value_parser = group_name)]
    pub name: String,
    /// All actors of the group, by name or ID.
    #[arg(value_name = "ACTOR", required_unless_present = "empty")]
    pub actors: Vec<String>,
    /// Remove all actors from the group.
    #[arg(long, conflicts_with = "actors")]
    pub empty: bool,
}

fn group_name(text: &str) -> Result<String, &'static str> {
    synod_log::is_group_name(text).then(|| text.to_owned()).ok_or("use 1 to 32 characters of a-z, 0-9 and hyphen")
}
