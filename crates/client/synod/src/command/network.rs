//! `synod network new`: creates a network from the constitution and the founders' nodes. No founder gets another one's keys.

use std::path::Path;

use synod_client::{IdentityFiles, NETWORK_FILE, NetworkFile, NodeLine};
use synod_daemon::admission::Proposal;
use synod_daemon::file::{Access, write};
use synod_daemon::founder::{Founded, Founder, OWN_NODE};
use synod_daemon::node_dir::{NODE_CONFIG, NodeDir, SERVICE_CERTIFICATE};
use synod_governance::document::to_toml;
use synod_governance::{Action, AddNode};
use synod_host::NodeConfig;
use synod_worker::AdapterKit;

use crate::cli::NetworkNewArgs;
use crate::failure::{Failure, Hint, already_exists};
use crate::founding::{Founding, GENESIS};
use crate::output;

/// Creates the genesis block and the network's keys in the directory of this founder's node.
///
/// # Errors
/// If the constitution or a node is invalid, or a file is not writable.
pub fn new(args: &NetworkNewArgs, kits: &[AdapterKit], json: bool) -> Result<(), Failure> {
    let config = NodeConfig::parse(&read(&args.dir.join(NODE_CONFIG))?).hint(OWN_NODE)?;
    if args.dir.join(SERVICE_CERTIFICATE).exists() {
        return Err(Failure::new(
            format!("the node in {} already belongs to a network", args.dir.display()),
            "create another node with synod node init",
        ));
    }
    if let Some(file) =
        [SERVICE_CERTIFICATE, GENESIS, NETWORK_FILE].map(|name| args.out.join(name)).iter().find(|file| file.exists())
    {
        return Err(already_exists(
            file,
            "choose a new directory with --out: these files may be those of another network",
        )
        .into());
    }
    let founder = Founder::open(NodeDir::new(&args.dir))?;
    let nodes = args.nodes.iter().map(|file| read_node(file)).collect::<Result<Vec<_>, _>>()?;
    let founding = Founding::with_nodes(&args.constitution, nodes, kits);
    let genesis = founding.map_err(|refused| refused.into_failure(&args.constitution))?;
    let spki = founder.public_key().to_spki_der();
    let own = genesis.constitution.nodes.iter().find(|(_, node)| node.public_key[..] == spki[..]);
    let Some((slot, _)) = own else {
        return Err(Failure::new(
            format!("none of the nodes is the one in {}", args.dir.display()),
            "add the output of its synod node init with --node",
        ));
    };

    let Founded { network, service_certificate } = founder.found(&genesis, *slot, config, kits)?;

    write(&args.out.join(SERVICE_CERTIFICATE), service_certificate.as_bytes(), Access::Public)?;
    write(&args.out.join(GENESIS), to_toml(&genesis.constitution).as_bytes(), Access::Public)?;
    let identity = std::path::absolute(&args.identity).hint("choose another file with --identity")?;
    let clients = NetworkFile {
        encapsulate: false,
        service_certificate: SERVICE_CERTIFICATE.into(),
        identity: IdentityFiles::of(identity),
        nodes: genesis
            .constitution
            .nodes
            .iter()
            .map(|(slot, node)| NodeLine { id: slot.0, url: format!("https://{}", node.address), dir: None })
            .collect(),
    };
    let clients = serde_json::to_string_pretty(&clients).expect("paths of ours are text");
    write(&args.out.join(NETWORK_FILE), clients.as_bytes(), Access::Public)?;
    if json {
        return output::json(&serde_json::json!({"network": network.to_hex(), "slot": slot.0}));
    }
    output::text(&format!("{network}\n"))?;
    eprintln!("created the network, whose ID is above; its files for everyone are in {}", args.out.display());
    eprintln!(
        "hint: the other founders set network = \"ID\" and [peers] in node.toml, and all run synod node run --dir DIR"
    );
    Ok(())
}

/// The node in the output of `synod node init`.
///
/// # Errors
/// If the file contains something else.
pub fn read_node(file: &Path) -> Result<AddNode, Failure> {
    let hint = "use the output of synod node init";
    let proposal: Proposal = toml::from_str(&read(file)?)
        .map_err(|error| Failure::new(format!("{} contains no node: {}", file.display(), error.message()), hint))?;
    match proposal.action {
        [Action::AddNode(node)] => Ok(node),
        _ => Err(Failure::new(format!("{} adds no node", file.display()), hint)),
    }
}

fn read(path: &Path) -> Result<String, Failure> {
    Ok(synod_files::text(path, synod_files::SMALL_FILE_BYTES_MAX)?)
}
