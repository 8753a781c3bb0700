//! `synod node init`: creates the keys of a new node on its own machine, and prints the proposal that adds it.

use std::fs;
use std::path::{Path, PathBuf};

use synod_crypto::{Certificate, NodeKey};
use synod_governance::{Action, AddNode};
use synod_host::NodeConfig;
use synod_tee::Platform;
use synod_types::Digest;

use super::join::{Proposal, entry, host_of, owner};
use crate::cli::{NewNodeArgs, NodeInitArgs};
use crate::failure::{Failure, Hint, already_exists, unreadable};
use crate::node_dir::{provisional_certificate, write_slot};
use crate::overwrite::{is_vacant, make};
use crate::platform::SLOT_KEY_FILE;
use crate::sandbox::{Access, LEDGER, NODE_CONFIG, SERVICE_CERTIFICATE, write};
use crate::{output, platform};

/// Creates the directory, and prints the proposal.
///
/// # Errors
/// If the directory exists, or an argument is invalid.
pub fn init(args: &NodeInitArgs, json: bool) -> Result<(), Failure> {
    if !is_vacant(&args.dir) {
        return Err(already_exists(&args.dir, "choose a new directory with --dir; an existing node keeps its own"));
    }
    let mut slots = std::collections::BTreeSet::new();
    if let Some((slot, _)) = args.peers.iter().find(|(slot, _)| !slots.insert(*slot)) {
        return Err(Failure::new(format!("peer {slot} is listed twice"), "name one address for each peer"));
    }
    // Created now in any case, because this reports invalid arguments.
    let platform = platform::for_new_node(&args.dir, None)?;
    let new = NewNode::create(&args.node, NodeKey::generate(), &platform)?;
    let network = args.network.unwrap_or(NO_NETWORK);
    let config = NodeConfig {
        peers: args.peers.iter().cloned().collect(),
        ..NodeConfig::new(network, &args.node.client_address, &args.node.peer_address, LEDGER)
    };
    make(&args.dir, |dir| {
        if args.keys_at_start {
            let request = NewNodeArgs { owner: owner(&args.node.owner)?.to_hex(), ..args.node.clone() };
            let request = toml::to_string(&request).expect("texts have a TOML form");
            write(&dir.join(REQUEST), request.as_bytes(), Access::Public)?;
            if let Some(release) = &args.node.release {
                write(&dir.join(RELEASE), &fs::read(release).map_err(unreadable(release))?, Access::Public)?;
            }
        } else {
            write_slot(dir, &new.key, &new.certificate, &platform)?;
        }
        write(&dir.join(NODE_CONFIG), config.to_toml().as_bytes(), Access::Public)
    })?;

    let dir = args.dir.display();
    if args.keys_at_start {
        eprintln!("created {dir}");
        eprintln!("hint: start the node, synod image run --dir {dir}; synod image proposal prints the proposal");
        return if json { output::json(&serde_json::json!({"dir": dir.to_string()})) } else { Ok(()) };
    }
    let key = new.key.verifying_key().actor_id().to_hex();
    let proposal = new.proposal();
    if json {
        return output::json(&serde_json::json!({"dir": dir.to_string(), "key": key, "proposal": proposal}));
    }
    output::text(&proposal)?;
    eprintln!("created {dir}, with the key {key}");
    match args.network {
        Some(_) => eprintln!(
            "hint: start the node, synod node run --dir {dir}, and submit the proposal: synod proposal submit FILE"
        ),
        None => eprintln!("hint: give the output to the founder who runs synod network new, or to synod recover plan"),
    }
    Ok(())
}

/// A new node's key, with what members need to know.
struct NewNode {
    key: NodeKey,
    certificate: Certificate,
    entry: AddNode,
}

impl NewNode {
    fn create(args: &NewNodeArgs, key: NodeKey, platform: &Platform) -> Result<Self, Failure> {
        let mut names = vec![host_of(&args.address)?, host_of(&args.client_address)?];
        names.dedup();
        let certificate = provisional_certificate(&key, &names)?;
        let entry = entry(args, None, &key, platform)?;
        Ok(Self { key, certificate, entry })
    }

    fn proposal(self) -> String {
        Proposal::text(format!("add {}", self.entry.name.as_str()), Action::AddNode(self.entry))
    }
}

/// Whether the node in this directory creates its own keys: it is from `synod node init --keys-at-start`, and not admitted yet.
pub fn creates_keys_at_start(dir: &Path) -> bool {
    dir.join(REQUEST).exists() && !dir.join(SERVICE_CERTIFICATE).exists()
}

/// Creates the key of a new node that [does this itself](creates_keys_at_start), unless it can read an earlier one, and writes
/// the proposal that adds the node. Does nothing for other nodes.
///
/// # Errors
/// If the platform refuses, or a file is unreadable or not writable.
pub fn create_keys_at_start(dir: &Path) -> Result<(), Failure> {
    if !creates_keys_at_start(dir) {
        return Ok(());
    }
    let request = dir.join(REQUEST);
    let text = fs::read_to_string(&request).map_err(unreadable(&request))?;
    let args = toml::from_str(&text).hint("create the node's directory with synod node init")?;
    let args = NewNodeArgs { release: release_of(dir), ..args };
    let platform = platform::of_node(dir)?;
    // Members may be voting on the key from an earlier start.
    let key = platform::readable_or_new_key(dir, &platform, SLOT_KEY_FILE)?;
    let new = NewNode::create(&args, key, &platform)?;
    write_slot(dir, &new.key, &new.certificate, &platform)?;
    write(&dir.join(PROPOSAL), new.proposal().as_bytes(), Access::Public)?;
    tracing::info!("wrote the proposal for the node's key, on which members must vote");
    Ok(())
}

/// The signed release of the build that runs the node in this directory, if there is one.
pub fn release_of(dir: &Path) -> Option<PathBuf> {
    Some(dir.join(RELEASE)).filter(|release| release.exists())
}

/// The publisher's signed release (COSE_Sign1), in the directory of a node that creates its keys in its VM.
pub const RELEASE: &str = "release.cose";

/// The network in `node.toml` until the founders have created one.
pub const NO_NETWORK: Digest = Digest([0; 32]);

/// What members need to know of a node that creates its own keys, in its directory.
pub const REQUEST: &str = "new-node.toml";

/// The proposal to accept the key that the node has created at its start, in its directory.
pub const PROPOSAL: &str = "proposal.toml";

#[cfg(test)]
mod tests {
    use clap::Parser;
    use synod_crypto::PlatformKey;
    use synod_tee::Build;

    use super::*;
    use crate::cli::{Cli, Command, NodeCommand};

    const OWNER: &str = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";

    /// The public key in the proposal.
    fn proposed(dir: &Path) -> Vec<u8> {
        let proposal: Proposal = toml::from_str(&fs::read_to_string(dir.join(PROPOSAL)).unwrap()).unwrap();
        let [Action::AddNode(node)] = proposal.action else { panic!("another action") };
        node.public_key.to_vec()
    }

    #[test]
    fn new_nodes_start_again_before_they_are_admitted() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path().join("node");
        let text = dir.display().to_string();
        let line = ["synod", "node", "init", "--keys-at-start", "--dir", &text, "--name", "west", "--owner", OWNER];
        let addresses = ["--address", "--client-address", "--peer-address"].map(|name| [name, "127.0.0.1:7000"]);
        let cli = Cli::try_parse_from(line.iter().chain(addresses.as_flattened())).unwrap();
        let Some(Command::Node(NodeCommand::Init(args))) = cli.command else { panic!("another command") };
        init(&args, true).unwrap();
        create_keys_at_start(&dir).unwrap();
        let first = proposed(&dir);
        create_keys_at_start(&dir).unwrap();
        assert_eq!(proposed(&dir), first, "members may be voting on the key");

        // After an upgrade, the node cannot read its key.
        let (file, name) = SLOT_KEY_FILE;
        let key = PlatformKey::from_pem(&fs::read_to_string(folder.path().join("platform.key")).unwrap()).unwrap();
        fs::write(dir.join(file), Platform::new(key, Vec::new(), Build([7; 48])).seal(name, b"key")).unwrap();
        create_keys_at_start(&dir).unwrap();
        assert_ne!(proposed(&dir), first);

        let admitted = fs::read(dir.join(file)).unwrap();
        fs::write(dir.join(SERVICE_CERTIFICATE), "from another node").unwrap();
        create_keys_at_start(&dir).unwrap();
        assert_eq!(fs::read(dir.join(file)).unwrap(), admitted);
    }
}
