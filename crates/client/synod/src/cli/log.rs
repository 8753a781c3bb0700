//! The options of `synod log`.

use clap::{Args, Subcommand};

use super::NetworkArgs;

/// The commands for messages.
#[derive(Debug, Subcommand)]
pub enum LogCommand {
    /// Store a message; print the id of its committed transaction.
    ///
    /// Each actor has its own keys. Name the message's readers with --reader or --group. They replace the readers of your earlier
    /// message at that key.
    ///
    /// Without readers, only you can read it, except in an older network that has not accepted synod proposal defaults. There, such a
    /// message is shared: all actors read and replace it. To keep it to yourself there, name yourself with --reader.
    Put(LogPutArgs),
    /// Print a message: your own, or with --author that of another actor.
    ///
    /// In an older network that has not accepted synod proposal defaults, the default is the shared message, which any actor may have
    /// written.
    Get(LogGetArgs),
    /// Delete a message of yours from the state; print the id of the committed transaction.
    ///
    /// The ledger's old blocks and backups still contain the text.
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
    /// Let this actor read the message: a name, an ID, or everyone. May be repeated.
    #[arg(long, value_name = "ACTOR")]
    pub reader: Vec<String>,
    /// Let this group of yours read the message. A group is empty until you set it. May be repeated.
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
    /// Read the message of this actor: a name or an ID [default: you].
    #[arg(long, value_name = "ACTOR", conflicts_with = "shared")]
    pub author: Option<String>,
    /// The choice in an older network.
    #[command(flatten)]
    pub older: SharedMessageArgs,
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
    /// The choice in an older network.
    #[command(flatten)]
    pub older: SharedMessageArgs,
}

/// The choice between a shared message and the actor's own.
#[derive(Debug, Args)]
pub struct SharedMessageArgs {
    /// In an older network, take the shared message at this key, which any actor may have written. With =false, take your own.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub shared: Option<bool>,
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
