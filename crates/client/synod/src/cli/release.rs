//! The options of `synod release`.

use std::path::PathBuf;

use alloy_primitives::FixedBytes;
use clap::{Args, Subcommand};

/// The commands for signed releases.
#[derive(Debug, Subcommand)]
pub enum ReleaseCommand {
    /// State as a publisher which builds you released. Members who accept you need no vote for each build.
    ///
    /// Prints what `synod release show` prints.
    Sign(ReleaseSignArgs),
    /// Verify the signature of a release, and print the proposal that accepts its publisher.
    ///
    /// Anyone can sign a release: compare the issuer with the one that the publisher has announced. With --json: {"issuer", "feed",
    /// "svn", "code": [ID]}.
    Show(ReleaseShowArgs),
}

/// The release to sign.
#[derive(Debug, Args)]
pub struct ReleaseSignArgs {
    /// The code IDs, from `synod measure` or from measurement.json of an image.
    #[arg(value_name = "ID", required = true)]
    pub code: Vec<FixedBytes<48>>,
    /// The signing key: P-256.
    #[arg(long, value_name = "FILE")]
    pub key: PathBuf,
    /// The certificates: first that of the key, with the extended key usage codeSigning, and last your root.
    #[arg(long, value_name = "FILE")]
    pub certificates: PathBuf,
    /// The security version. Increase it when a release fixes a vulnerability, so that members can refuse older ones.
    #[arg(long, value_name = "NUMBER")]
    pub svn: u32,
    /// The name of the product.
    #[arg(long, value_name = "NAME", default_value = "synod")]
    pub feed: String,
    /// The file to write.
    #[arg(long, value_name = "FILE", default_value = "release.cose")]
    pub out: PathBuf,
}

/// The release to show.
#[derive(Debug, Args)]
pub struct ReleaseShowArgs {
    /// The file from `synod release sign`.
    pub file: PathBuf,
}
