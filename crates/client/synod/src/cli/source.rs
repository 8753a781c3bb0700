//! `synod source`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::NetworkArgs;

/// What to do for a source.
#[derive(Debug, Subcommand)]
pub enum SourceCommand {
    /// Encrypt a secret of a source, so that only nodes can read it.
    ///
    /// Prints one line for the action approve_source. Run it once for each secret. Nodes use the secret only for this origin, and only in the
    /// chosen way. With --json: {"header", "encrypted"} for a header, or else {"origin", "purpose", "encrypted"}.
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
    /// Send the secret as the whole value of this header, such as `Bearer abc123`.
    #[arg(long, default_value = "authorization", value_name = "NAME", group = "purpose")]
    pub header: String,
    /// Send the secret as this parameter of the query.
    #[arg(long, value_name = "NAME", group = "purpose")]
    pub query: Option<String>,
    /// Use the secret as a client secret of OAuth 2.0, and get access tokens from this URL.
    #[arg(long, value_name = "URL", group = "purpose", requires = "client_id")]
    pub token_url: Option<String>,
    /// The client's ID for OAuth 2.0.
    #[arg(long, value_name = "ID", requires = "token_url", conflicts_with_all = OTHER_PURPOSES)]
    pub client_id: Option<String>,
    /// The scopes for OAuth 2.0, with spaces between them.
    #[arg(long, value_name = "SCOPES", requires = "token_url", conflicts_with_all = OTHER_PURPOSES)]
    pub scope: Option<String>,
    /// The audience for OAuth 2.0, if the provider demands one.
    #[arg(long, value_name = "NAME", requires = "token_url", conflicts_with_all = OTHER_PURPOSES)]
    pub audience: Option<String>,
    /// Use the secret as the private key of the TLS client certificate in this file.
    #[arg(long, value_name = "CERTIFICATE", group = "purpose")]
    pub certificate: Option<PathBuf>,
    /// The file with the secret; - for standard input.
    pub file: PathBuf,
}

const OTHER_PURPOSES: [&str; 3] = ["header", "query", "certificate"];

const EXAMPLE: &str = "\
Example:
  synod source credential --origin https://api.example.org --header x-api-key key.txt >> proposal.toml";
