//! The options of `synod feed`.

use clap::Args;

use super::NetworkArgs;

/// Which changes to print.
#[derive(Debug, Args)]
pub struct FeedArgs {
    /// The network.
    #[command(flatten)]
    pub network: NetworkArgs,
    /// Continue after this cursor, or with `now` after the latest transaction. By default, begin with the network.
    #[arg(long, value_name = "CURSOR")]
    pub after: Option<String>,
    /// Print only these, with commas: log, payloads, governance, evm, evm/INSTANCE or evm/INSTANCE/ADDRESS.
    #[arg(long, value_name = "LIST")]
    pub only: Option<String>,
    /// Wait for further changes, also while no node responds.
    #[arg(long)]
    pub follow: bool,
}
