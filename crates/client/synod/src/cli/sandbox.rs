//! The options of `synod sandbox`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use synod_gateway::Origins;
use synod_governance::defaults::COSIGNING_ORGANISATIONS_MIN;
use synod_governance::entries::AdminPart;
use synod_types::limits::NODES_MAX;

use super::AbiArgs;

/// Who can read governance in the ledger's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Admin {
    /// Holders of the auditor's keys: see synod node auditor-key.
    Sealed,
    /// Everyone with access to the files.
    Public,
}

impl From<Admin> for AdminPart {
    fn from(admin: Admin) -> Self {
        match admin {
            Admin::Sealed => Self::Sealed,
            Admin::Public => Self::Public,
        }
    }
}

/// What organisations can read of each other's Ethereum data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReadPolicy {
    /// Their own transactions, and what contracts allow.
    Confidential,
    /// Everything.
    Transparent,
}

/// The options of a sandbox. Those that shape a network have no default value, so that a resumed network can tell which were given.
#[derive(Debug, Args)]
#[command(after_help = SANDBOX_EXAMPLES)]
pub struct SandboxArgs {
    /// The number of nodes that vote [default: 3].
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=NODES_MAX as u64))]
    pub nodes: Option<u64>,
    /// The number of further nodes that execute every block again, and never vote [default: 0].
    #[arg(long, value_parser = clap::value_parser!(u64).range(0..=3))]
    pub validators: Option<u64>,
    /// The number of further nodes that only hold the ledger and serve clients [default: 0].
    #[arg(long, value_parser = clap::value_parser!(u64).range(0..NODES_MAX as u64))]
    pub replicas: Option<u64>,
    /// The number of members that govern the network. Each is a separate organisation, and they own the nodes in turn [default: 3].
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=99))]
    pub members: Option<u64>,
    /// The number of participants: organisations that transact but cannot vote. With 0, commands act as member 1 [default: 1].
    #[arg(long, value_parser = clap::value_parser!(u64).range(0..=99))]
    pub participants: Option<u64>,
    /// Who can read governance in the ledger's files [default: sealed].
    #[arg(long, value_enum)]
    pub admin: Option<Admin>,
    /// What organisations can read of each other's Ethereum data [default: confidential].
    #[arg(long, value_enum)]
    pub policy: Option<ReadPolicy>,
    /// Create a network that is safe while fewer than a third of its nodes lie: all execute each block, and co-sign it.
    ///
    /// It has four nodes unless --nodes is set, and at least one member for each. As in every new network, this is the default if four
    /// or more members own nodes that vote.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub cosigned: Option<bool>,
    /// Create a network with the adapter bitcoin, which members then configure. examples/bitcoin/run shows how.
    #[arg(long, requires = "cosigned")]
    pub bitcoin: bool,
    /// Create a network in which actors sign their writes, so that no node can invent them. This is the default with co-signatures.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub signed_requests: Option<bool>,
    /// Create the network with this constitution: TOML, like `synod constitution show`.
    ///
    /// It lists the members and participants. It may list nodes, without their keys; otherwise, --nodes sets their
    /// number. `synod constitution check` reports errors in it.
    #[arg(long, value_name = "FILE", requires = "identity", conflicts_with_all = ["validators", "replicas", "members", "participants", "admin", "policy", "cosigned", "signed_requests"])]
    pub constitution: Option<PathBuf>,
    /// Authenticate the gateway and other commands as PATH.crt with the key PATH.key, of a member or participant. The
    /// network file keeps it once nodes accept it; choose another identity if members remove that actor.
    #[arg(long, value_name = "PATH")]
    pub identity: Option<PathBuf>,
    /// The network's directory: keys, certificates, ledgers. An existing network in it is resumed, unless an option
    /// differs from its settings. By default, a temporary directory that is removed at the end.
    #[arg(long)]
    pub dir: Option<PathBuf>,
    /// Run this command with sh -c, then stop and exit with its status.
    ///
    /// The environment contains SYNOD_RPC_URL (Ethereum JSON-RPC, if the network has the adapter evm), SYNOD_MEMBER_1_URL to
    /// SYNOD_MEMBER_3_URL (the same for the first three members), SYNOD_NODES (the network file),
    /// SYNOD_DIR (the network's directory), SYNOD_CONSOLE_URL, and synod's own directory first in PATH.
    #[arg(long, value_name = "CMD")]
    pub exec: Option<String>,
    /// The port of the Ethereum JSON-RPC URL and of the console; 0 selects a free one [default: 8545; with --exec, or if founded
    /// without evm: 0].
    #[arg(long, value_name = "PORT")]
    pub rpc_port: Option<u16>,
    /// Allow web pages of this origin, such as https://remix.ethereum.org; * allows all. Default: pages on localhost, or none with
    /// an --identity that the sandbox has not generated.
    #[arg(long, value_name = "ORIGIN", value_parser = Origins::parse)]
    pub allow_origin: Option<Origins>,
    /// For test suites of contracts: serve the Ethereum URL from a chain in memory, beside the ledger.
    ///
    /// It has snapshots, time travel, impersonation, unlocked accounts and console.log. It runs Synod's own
    /// adapter, with access rules and logins. With --policy transparent, it is Foundry's anvil, which must be in PATH.
    #[arg(long, conflicts_with = "constitution")]
    pub dev: bool,
    #[command(flatten)]
    pub abis: AbiArgs,
    /// For tests: every node writes all data between its host and its enclave to DIR/node-N/boundary.
    #[arg(long)]
    pub record_boundary: bool,
    #[command(flatten)]
    pub log: super::LogFormatArgs,
}

impl SandboxArgs {
    /// The number of voters in a new network.
    pub fn voter_count(&self) -> u64 {
        self.nodes.unwrap_or(if self.cosigned == Some(true) { COSIGNING_ORGANISATIONS_MIN as u64 } else { 3 })
    }

    /// The number of nodes in all roles in a new network.
    pub fn node_count(&self) -> u64 {
        self.voter_count() + self.validators.unwrap_or(0) + self.replicas.unwrap_or(0)
    }

    /// The number of members in a new network. Co-signatures count organisations, so each co-signer needs its own.
    pub fn member_count(&self) -> u64 {
        let members = self.members.unwrap_or(3);
        if self.cosigned == Some(true) { members.max(self.voter_count()) } else { members }
    }
}

const SANDBOX_EXAMPLES: &str = "\
Examples:
  synod                                  # three nodes, until Ctrl-C
  synod sandbox --dir net                # the same, kept in net/; run it again to continue
  synod sandbox --members 5 --participants 0 --dir net      # a network of members only
  synod sandbox --dev --exec 'npx hardhat test --network dev'
  synod sandbox --exec 'synod bench log --connections 1 --depth 1000'
  synod sandbox --exec 'cast block-number --rpc-url $SYNOD_RPC_URL'";
