//! The options of `synod evm`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::NetworkArgs;

/// The commands for Ethereum instances.
#[derive(Debug, Subcommand)]
pub enum EvmCommand {
    /// Import the history and the state of another chain; print the proposal that continues it.
    ///
    /// The nodes execute every block, and verify the final state. The instance is read-only until members accept the proposal.
    /// With --json: {"instance", "blocks", "transactions", "head", "proposal"}.
    Import(EvmImportArgs),
}

/// The chain to import.
#[derive(Debug, Args)]
pub struct EvmImportArgs {
    /// The network.
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The chain's genesis.json, in the form of geth, Besu or GoQuorum.
    #[arg(long, value_name = "FILE")]
    pub genesis: PathBuf,
    /// Its blocks, or those that an earlier import lacks, as `geth export` or `besu blocks export` writes them.
    #[arg(long, value_name = "FILE")]
    pub chain: PathBuf,
    /// The name of the new instance: up to 32 of a-z, 0-9 and hyphen. An earlier import with this name resumes, or is topped up.
    #[arg(long, value_name = "NAME", default_value = "imported", value_parser = instance_name)]
    pub instance: String,
}

pub(super) fn instance_name(name: &str) -> Result<String, &'static str> {
    synod_evm::is_instance_name(name).then(|| name.to_owned()).ok_or("use 1 to 32 characters of a-z, 0-9 and hyphen")
}
