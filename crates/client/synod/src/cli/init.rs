//! The command lines of `synod node init` and `synod network`.

use std::path::PathBuf;

use clap::Args;
use synod_types::{Digest, NodeId};

use super::NewNodeArgs;

/// The options of `synod node init`.
#[derive(Debug, Args)]
#[command(after_help = INIT_EXAMPLE)]
pub struct NodeInitArgs {
    /// The new node's directory. It must not exist.
    #[arg(long)]
    pub dir: PathBuf,
    #[command(flatten)]
    pub node: NewNodeArgs,
    /// The ID of the network, as `synod network new` and `synod constitution show --json` print it. Founders add it to
    /// node.toml later.
    #[arg(long, value_name = "ID", value_parser = network_id)]
    pub network: Option<Digest>,
    /// The peer address of a node of the network, with its slot. Repeat the option for each node.
    #[arg(long = "peer", value_name = "SLOT=HOST:PORT", value_parser = peer)]
    pub peers: Vec<(NodeId, String)>,
    /// Create the keys at the node's first start, for a virtual machine whose operator must not know them.
    ///
    /// `synod image proposal` then prints the proposal. Keep DIR/operator.key: commands with --vm need it.
    #[arg(long)]
    pub keys_at_start: bool,
}

/// The options of `synod network new`.
#[derive(Debug, Args)]
#[command(after_help = NEW_EXAMPLE)]
pub struct NetworkNewArgs {
    /// The constitution. The founders' nodes replace any that it lists.
    #[arg(long, value_name = "FILE")]
    pub constitution: PathBuf,
    /// The output of `synod node init` of a founder. Repeat the option for each node; the order gives the slots.
    #[arg(long = "node", value_name = "FILE", required = true)]
    pub nodes: Vec<PathBuf>,
    /// The directory of your own node, which starts the network.
    #[arg(long)]
    pub dir: PathBuf,
    /// The directory for the files that all need: network.json, network.id, service.crt and genesis.toml.
    #[arg(long)]
    pub out: PathBuf,
    /// Your identity for network.json: PATH.crt and PATH.key.
    #[arg(long, value_name = "PATH")]
    pub identity: PathBuf,
    /// The client address of your node, if it waits in a virtual machine. The network's keys are then created there, and
    /// founding.json proves that to the others.
    #[arg(long, value_name = "HOST:PORT")]
    pub vm: Option<String>,
    /// The peer address of a founder's node, with its slot. Repeat the option for each node.
    #[arg(long = "peer", value_name = "SLOT=HOST:PORT", value_parser = peer, requires = "vm")]
    pub peers: Vec<(NodeId, String)>,
}

/// The options of `synod network join`.
#[derive(Debug, Args)]
pub struct NetworkJoinArgs {
    /// The node's directory, with its operator.key.
    #[arg(long)]
    pub dir: PathBuf,
    /// The node's client address.
    #[arg(long, value_name = "HOST:PORT")]
    pub vm: String,
    /// For founders: the directory that `synod network new --vm` wrote. The command verifies that an attested node has created
    /// the network from its genesis.toml.
    #[arg(long, value_name = "DIR", conflicts_with = "network")]
    pub founded: Option<PathBuf>,
    /// The constitution on which the founders have agreed. The command refuses a network that began with another one.
    #[arg(long, value_name = "FILE", requires = "founded", conflicts_with = "network")]
    pub constitution: Option<PathBuf>,
    /// The ID of the network.
    #[arg(long, value_name = "ID", value_parser = network_id, required_unless_present = "founded")]
    pub network: Option<Digest>,
    /// The peer address of a node of the network, with its slot. Repeat the option for each node.
    #[arg(long = "peer", value_name = "SLOT=HOST:PORT", value_parser = peer, required = true)]
    pub peers: Vec<(NodeId, String)>,
}

fn network_id(text: &str) -> Result<Digest, String> {
    Digest::from_hex(text).ok_or_else(|| "the ID of a network is 64 hexadecimal digits".to_owned())
}

fn peer(text: &str) -> Result<(NodeId, String), String> {
    let parts = text.split_once('=').and_then(|(slot, address)| {
        let (_, port) = address.rsplit_once(':')?;
        Some((NodeId(slot.parse().ok()?), address, port.parse::<u16>().ok()?))
    });
    match parts {
        Some((slot, address, _)) if slot != NodeId(0) => Ok((slot, address.to_owned())),
        _ => Err("use the form 1=10.0.0.7:7001".to_owned()),
    }
}

const INIT_EXAMPLE: &str = "\
Example:
  synod node init --dir node --name node-4 --owner bank.crt --address node-4.example.org:7000 \\
      --client-address 0.0.0.0:7000 --peer-address 0.0.0.0:7001 \\
      --network 5f0c...3344 --peer 1=node-1.example.org:7001 > add-node.toml
  synod node run --dir node        # waits until members accept the proposal
  synod proposal submit add-node.toml --identity bank

No secret leaves the node, and none is copied to it: the other nodes hand it the network's keys.";

const NEW_EXAMPLE: &str = "\
Example:
  Each founder:      synod node init --dir node ... > north.toml
  One of them:       synod network new --constitution constitution.toml --node north.toml --node south.toml \\
                         --node east.toml --dir node --out net --identity north
  All add the peer addresses to node.toml, and the others also the printed ID.
  All:               synod node run --dir node

synod network apply, found and accept do the same without edits.";
