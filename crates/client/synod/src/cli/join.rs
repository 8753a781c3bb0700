//! The command line of `synod node join`.

use std::path::PathBuf;

use clap::Args;
use synod_daemon::admission::Applicant;

/// A new node.
#[derive(Clone, Debug, Args)]
pub struct NewNodeArgs {
    /// The node's name in the constitution.
    #[arg(long)]
    pub name: String,
    /// The owner: an actor's certificate, or its ID if a running network confirms that.
    #[arg(long, value_name = "ACTOR|FILE")]
    pub owner: String,
    /// The public address for clients, `host:port`. It is in the constitution, and in the network file of founders.
    #[arg(long, value_name = "HOST:PORT")]
    pub address: String,
    /// The address for clients: an IP address or DNS name, and a port.
    #[arg(long, value_name = "HOST:PORT")]
    pub client_address: String,
    /// The address for nodes that join later: an IP address or DNS name, and a port.
    #[arg(long, value_name = "HOST:PORT")]
    pub peer_address: String,
    /// The node executes every block again, and never votes.
    #[arg(long)]
    pub validator: bool,
    /// The publisher's signed release of this build (COSE_Sign1), if members accept releases instead of votes.
    #[arg(long, value_name = "FILE")]
    pub release: Option<PathBuf>,
}

impl NewNodeArgs {
    /// The node that these options describe. `release` is the content of the file that `--release` names.
    pub fn applicant(&self, release: Option<Vec<u8>>) -> Applicant {
        let Self { name, owner, address, client_address, peer_address, validator, release: _ } = self.clone();
        Applicant { name, owner, address, client_address, peer_address, validator, release, operator: None }
    }
}

/// The options of `synod node join`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLE)]
pub struct NodeJoinArgs {
    /// The new node's directory. It must not exist.
    #[arg(long)]
    pub dir: PathBuf,
    /// The directory of an existing node, from which the genesis block and peers are copied.
    ///
    /// Use the node that joined last, because it lists all others. Nodes on this machine that are in the network file
    /// of --add-to are listed, too.
    #[arg(long, value_name = "NODE_DIR")]
    pub like: PathBuf,
    /// The slot: one above the highest slot ever assigned. With the slot of an existing node, the command creates a new
    /// key for that node.
    ///
    /// In that case, the directory contains only `slot.key` and `slot.crt`. Copy them to the node's own directory after
    /// members accept the printed proposal.
    ///
    /// `synod constitution show` lists the nodes. If the network assigns another slot, the node reports it, and takes that
    /// slot once enough peers name it.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub id: u64,
    #[command(flatten)]
    pub node: NewNodeArgs,
    /// Add the node to this network file, so that clients use it.
    ///
    /// In a sandbox's directory, use DIR/network.json. If the node's directory is DIR/node-N, the sandbox runs the node
    /// after its next start.
    #[arg(long, value_name = "FILE")]
    pub add_to: Option<PathBuf>,
}

const EXAMPLE: &str = "\
Example:
  synod node join --dir net/node-4 --like net/node-3 --id 4 --name node-4 \\
      --owner net/members/member-1.crt --address node-4.example.org:7000 \\
      --client-address 127.0.0.1:8104 --peer-address 127.0.0.1:8204 \\
      --add-to net/network.json > add-node.toml
  synod node run --dir net/node-4        # keep it running: it waits for the members' decision
  # In another terminal; then members vote:
  synod proposal submit add-node.toml --identity net/members/member-1

Standard output holds the proposal that adds the node. With --json: {\"dir\", \"id\", \"key\", \"network_line\", \"proposal\"}; \
proposal is the same as text.";
