//! The command lines of `synod network apply|found|invite|accept`.

use std::path::PathBuf;

use clap::Args;

/// The directory of an organisation.
#[derive(Debug, Args)]
pub struct HomeArgs {
    /// The directory with your organisation's keys and its node.
    #[arg(long, default_value = ".")]
    pub dir: PathBuf,
}

/// The options of `synod network apply`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLE)]
pub struct NetworkApplyArgs {
    #[command(flatten)]
    pub home: HomeArgs,
    /// The name of your organisation in the constitution.
    #[arg(long)]
    pub name: String,
    /// The DNS name or IP address at which the others reach your node.
    #[arg(long, required_unless_present = "no_node")]
    pub host: Option<String>,
    /// Apply without a node, and use those of the others.
    #[arg(long, conflicts_with_all = ["host", "client_port", "peer_port", "listen", "release"])]
    pub no_node: bool,
    /// The port for clients.
    #[arg(long, default_value_t = 7000, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub client_port: u16,
    /// The port for other nodes [default: the one after --client-port].
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    pub peer_port: Option<u16>,
    /// The address to listen on [default: all of this machine, or only --host if that is loopback].
    #[arg(long, value_name = "ADDRESS")]
    pub listen: Option<std::net::IpAddr>,
    /// Use your own CA, as PATH.crt and PATH.key, instead of a new one.
    #[arg(long, value_name = "PATH")]
    pub ca: Option<PathBuf>,
    /// Register this share key, a file from synod share new, instead of a new one.
    #[arg(long, value_name = "FILE")]
    pub share_key: Option<String>,
    /// The directory for the keys that you keep offline, such as on a removable drive [default: safe in --dir].
    #[arg(long, value_name = "DIR")]
    pub safe: Option<PathBuf>,
    /// Apply as a participant, which has no vote, instead of a member.
    #[arg(long)]
    pub participant: bool,
    /// The publisher's signed release of this build (COSE_Sign1), if members accept releases instead of votes.
    #[arg(long, value_name = "FILE")]
    pub release: Option<PathBuf>,
}

/// The options of `synod network found`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLE)]
pub struct NetworkFoundArgs {
    #[command(flatten)]
    pub home: HomeArgs,
    /// The applications of the other founders. Your node gets the first slot, and theirs follow in this order.
    #[arg(value_name = "APPLICATION")]
    pub applications: Vec<PathBuf>,
    /// The name of the network. A majority of the members decides, and it has messages, payloads and a confidential Ethereum instance.
    #[arg(long, required_unless_present = "constitution")]
    pub name: Option<String>,
    /// The chain ID of that instance [default: a random one].
    #[arg(long, value_name = "ID", conflicts_with = "constitution")]
    pub chain_id: Option<u64>,
    /// Use the rules and adapters in this file instead. Founders that it does not list are added.
    #[arg(long, value_name = "FILE", conflicts_with = "name")]
    pub constitution: Option<PathBuf>,
}

/// The options of `synod network invite`.
#[derive(Debug, Args)]
pub struct NetworkInviteArgs {
    #[command(flatten)]
    pub home: HomeArgs,
    /// The file from synod network apply.
    pub application: PathBuf,
}

/// The options of `synod network accept`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLE)]
pub struct NetworkAcceptArgs {
    #[command(flatten)]
    pub home: HomeArgs,
    /// The file from synod network found or synod network invite.
    pub invitation: PathBuf,
    /// Join a network that runs already. The node then does not verify the constitution in the invitation.
    #[arg(long)]
    pub join: bool,
    /// Accept without the question.
    #[arg(long)]
    pub yes: bool,
    /// Do not run the node, because systemd or Kubernetes will.
    #[arg(long)]
    pub no_run: bool,
}

/// The options of `synod doctor`.
#[derive(Debug, Args)]
pub struct DoctorArgs {
    /// The node's directory, or that of its organisation.
    #[arg(long, default_value = ".")]
    pub dir: PathBuf,
    /// The network file [default: network.json beside the node's directory].
    #[arg(long = "nodes", env = "SYNOD_NODES", value_name = "FILE")]
    pub network: Option<PathBuf>,
    /// Your identity.
    #[arg(long, env = "SYNOD_IDENTITY", value_name = "PATH")]
    pub identity: Option<PathBuf>,
}

const EXAMPLE: &str = "\
Example, each organisation in an empty directory:
  Each:         synod network apply --name north --host north.example.org
  One of them:  synod network found --name harbours south.application.toml east.application.toml
  Each:         synod network accept harbours.invitation.toml";
