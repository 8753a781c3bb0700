//! `synod network new`: creates a network from the constitution and the founders' nodes. No founder gets another one's keys.

use std::path::Path;

use synod_client::{IdentityFiles, NETWORK_FILE, NetworkFile, NodeLine};
use synod_crypto::x509::{Validity, service_certificate};
use synod_crypto::{NodeKey, ServiceKey, SessionKeys, random_bytes};
use synod_governance::document::to_toml;
use synod_governance::{Action, AddNode};
use synod_host::NodeConfig;
use synod_types::{Decode, Epoch};

use super::join::Proposal;
use crate::cli::NetworkNewArgs;
use crate::failure::{Failure, Hint, already_exists};
use crate::node_dir::{SLOT_CERTIFICATE, now, read_certificate, write_network, write_slot};
use crate::platform::SLOT_KEY_FILE;
use crate::sandbox::{Access, Founding, GENESIS, NODE_CONFIG, SERVICE_CERTIFICATE, write};
use crate::{adapters, output, platform};

/// Creates the genesis block and the network's keys in the directory of this founder's node.
///
/// # Errors
/// If the constitution or a node is invalid, or a file is not writable.
pub fn new(args: &NetworkNewArgs, json: bool) -> Result<(), Failure> {
    let mut config = NodeConfig::parse(&read(&args.dir.join(NODE_CONFIG))?).hint(OWN_NODE)?;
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
        ));
    }
    let platform = platform::of_node(&args.dir)?;
    let key = NodeKey::from_pem(&platform::unsealed(&args.dir, &platform, SLOT_KEY_FILE)?).hint(OWN_NODE)?;
    let nodes = args.nodes.iter().map(|file| read_node(file)).collect::<Result<Vec<_>, _>>()?;
    let founding = Founding::with_nodes(&args.constitution, nodes);
    let genesis = founding.map_err(|refused| refused.into_failure(&args.constitution))?;
    let spki = key.verifying_key().to_spki_der();
    let own = genesis.constitution.nodes.iter().find(|(_, node)| node.public_key[..] == spki[..]);
    let Some((slot, _)) = own else {
        return Err(Failure::new(
            format!("none of the nodes is the one in {}", args.dir.display()),
            "add the output of its synod node init with --node",
        ));
    };

    let (service, session_keys) = (ServiceKey::generate(), SessionKeys::generate(Epoch(1)));
    let record = genesis
        .seal(&adapters::kits(), &service, &session_keys, random_bytes())
        .hint("synod constitution check FILE checks a constitution")?;
    let block = synod_ledger::SealedBlock::from_bytes(&record.payload).expect("it was sealed just now");
    let network = block.header.network;
    let service_certificate = service_certificate(&service, Validity::endless(now())).to_pem();
    let certificate = read_certificate(&args.dir.join(SLOT_CERTIFICATE), OWN_NODE)?;
    let certificate = synod_crypto::rotated::reissued(&service, *slot, &certificate).hint(OWN_NODE)?;
    write_slot(&args.dir, &key, &certificate, &platform)?;
    config.network = network;
    write(&args.dir.join(NODE_CONFIG), config.to_toml().as_bytes(), Access::Public)?;
    write_network(&args.dir, &args.dir.join(&config.directory), &service_certificate, &record)?;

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

const OWN_NODE: &str = "set --dir to the directory that synod node init created for your node";
