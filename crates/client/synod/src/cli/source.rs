//! `synod source`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::NetworkArgs;

/// What to do for a source.
#[derive(Debug, Subcommand)]
pub enum SourceCommand {
    /// Encrypt the API key of a source, so that only nodes can read it.
    ///
    /// Prints the line `credential = …` for the action approve_source. Nodes send the key only to this origin, in this header. With --json:
    /// {"header", "encrypted"}.
    #[command(after_help = EXAMPLE)]
    Credential(SourceCredentialArgs),
}

/// A credential, and where it may go.
#[derive(Debug, Args)]
pub struct SourceCredentialArgs {
    #[command(flatten)]
    pub network: NetworkArgs,
    /// The source's origin, such as https://api.example.org.
    #[arg(long, value_name = "URL")]
    pub origin: String,
    /// The name of the header.
    #[arg(long, default_value = "authorization", value_name = "NAME")]
    pub header: String,
    /// The file with the whole value of the header, such as `Bearer abc123`; - for standard input.
    pub file: PathBuf,
}

const EXAMPLE: &str = "\
Example:
  synod source credential --origin https://api.example.org --header x-api-key key.txt >> proposal.toml";
