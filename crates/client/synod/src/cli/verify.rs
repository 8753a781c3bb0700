//! The command lines of `synod verify` and `synod measure`.

use std::path::PathBuf;

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use synod_attest::Assurance;
use synod_types::Time;

use super::times::time;
use super::{NetworkArgs, VerifyProofArgs};

/// What to verify.
#[derive(Debug, Subcommand)]
pub enum VerifyCommand {
    /// Request fresh evidence from a node, or from all nodes, and verify it.
    ///
    /// The evidence is bound to a random number, to the node's key and to this connection. It is compared with the node list
    /// and the members' rules for code and platforms.
    ///
    /// Exit status 0: all are accepted; 1: one is refused, does not respond or is missing in the network file; 2: the command
    /// line is not valid; 4: one is below --assurance. With --json: {"nodes": [{"id", "url", "accepted", "checked": false if it
    /// is missing, "platform", "assurance", "code", "signed_at": seconds since 1970, null for hardware, "measurements": {name:
    /// hex}, "firmware": {"id", "parts"}, "tee": the platform as constitutions name it, "also_trusts", "reasons"}],
    /// "accepted": number, "assurance": that of the weakest node, "has_rules", "warnings"}.
    Node(VerifyNodeArgs),
    /// Verify evidence from a file. Needs no network.
    ///
    /// The evidence may be old: it proves what the nodes ran when they signed it. On the software platform, the holder of
    /// platform.key states this time, and could state another one. Output and exit status are those of `synod verify node`, and
    /// 3 if the file is malformed or its constitution lists no nodes.
    Bundle(VerifyBundleArgs),
    /// Verify a proof of misbehaviour, and print who did what. Needs no network.
    ///
    /// The service's certificate is enough for two signatures that contradict each other. An invalid block is executed again,
    /// which needs --ledger and its keys; for a governance block, those of `synod node auditor-key` are enough.
    ///
    /// Exit status 0: the proof holds; 1: it does not, or cannot be checked; 3: it needs --ledger. With --json: {"proven", "node",
    /// "key", "offence", "view", "digest", "transaction", "reason"}; the last two are null unless a block was executed.
    Proof(VerifyProofArgs),
}

/// The nodes to verify.
#[derive(Debug, Args)]
pub struct VerifyNodeArgs {
    /// The node's URL, as in the network file [default: all nodes].
    pub url: Option<String>,
    #[command(flatten)]
    pub network: NetworkArgs,
    #[command(flatten)]
    pub trust: TrustArgs,
    /// Also write the evidence to this file, for `synod verify bundle`.
    #[arg(long, value_name = "FILE")]
    pub save: Option<PathBuf>,
}

/// The evidence to verify.
#[derive(Debug, Args)]
pub struct VerifyBundleArgs {
    /// The file from `synod verify node --save`.
    pub file: PathBuf,
    /// Verify as of this time: seconds since 1970, or a date such as 2026-12-31T12:00:00Z [default: now].
    ///
    /// Evidence expires with the certificates and lists of its vendor or operator.
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub at: Option<Time>,
    #[command(flatten)]
    pub trust: TrustArgs,
}

/// What the user trusts and requires.
#[derive(Debug, Args)]
pub struct TrustArgs {
    /// A constitution that you trust, such as from `synod ledger audit --at` [default: that of the network].
    ///
    /// All nodes must agree on the default, but they could lie together.
    #[arg(long, value_name = "FILE")]
    pub constitution: Option<PathBuf>,
    /// The lowest assurance to accept.
    #[arg(long, value_name = "LEVEL", value_parser = assurance())]
    pub assurance: Option<Assurance>,
}

/// The program to measure.
#[derive(Debug, Args)]
pub struct MeasureArgs {
    /// The program [default: this one].
    #[arg(value_name = "FILE")]
    pub program: Option<PathBuf>,
}

fn assurance() -> impl TypedValueParser<Value = Assurance> {
    let levels = [
        (Assurance::None, "It is not proven which code the node runs"),
        (Assurance::OperatorVouched, "The operator or its cloud vouches for it, and can read all data"),
        (Assurance::Hardware, "The hardware proves it"),
    ];
    let named = |(level, help): (Assurance, &'static str)| PossibleValue::new(level.name()).help(help);
    PossibleValuesParser::new(levels.map(named)).map(move |name| {
        let chosen = levels.into_iter().find(|(level, _)| level.name() == name);
        chosen.expect("the parser accepts only these").0
    })
}
