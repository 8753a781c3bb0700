//! The options of `synod migrate`.

use std::path::PathBuf;

use clap::Args;

/// The network to migrate.
#[derive(Debug, Args)]
#[command(after_help = MIGRATE_EXAMPLES)]
pub struct MigrateArgs {
    /// The directory of the old network, with network.json and the directories of its nodes.
    pub old: PathBuf,
    /// The directory of the new network. It must be missing or empty.
    pub new: PathBuf,
}

const MIGRATE_EXAMPLES: &str = "\
Examples:
  synod migrate net new
  synod sandbox --dir new
  synod receipt verify old.cose --service new/old-service.crt";
