//! `synod node join`: creates the directory of a new node, or a new key for an existing one.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use synod_attest::{Binding, Evidence};
use synod_client::{NETWORK_FILE, Network, NetworkFile, NodeLine};
use synod_crypto::NodeKey;
use synod_governance::bounded::{Blob, Name};
use synod_governance::entries::Address;
use synod_governance::limits::EVIDENCE_BYTES_MAX;
use synod_governance::{Action, AddNode, Admission, NodeRole, ReplaceNode};
use synod_host::NodeConfig;
use synod_ledger::{GenesisPublic, SealedBlock, check_genesis};
use synod_tee::Platform;
use synod_types::boundary::LogRecord;
use synod_types::{ActorId, Decode, NodeId};

use crate::cli::{NewNodeArgs, NodeJoinArgs};
use crate::failure::{Failure, Hint, already_exists, cannot_read};
use crate::node_dir::{first_record, node_keys, provisional_certificate, read_certificate, write_network, write_slot};
use crate::output;
use crate::overwrite::{is_vacant, make};
use crate::platform;
use crate::sandbox::{Access, LEDGER, NODE_CONFIG, SERVICE_CERTIFICATE, write};

/// The output with `--json`. Programs rely on the field names.
#[derive(Serialize)]
struct Joining {
    dir: String,
    id: u64,
    key: String,
    network_line: NodeLine,
    proposal: String,
}

/// The TOML form of a proposal.
#[derive(Serialize, Deserialize)]
pub struct Proposal {
    /// The explanation.
    pub note: String,
    /// The action.
    pub action: [Action; 1],
}

impl Proposal {
    /// The text of a proposal with this action, for `synod proposal submit`.
    pub fn text(note: String, action: Action) -> String {
        toml::to_string(&Self { note, action: [action] }).expect("an action has a TOML form")
    }
}

/// Creates the directory, and prints the proposal that adds the node.
///
/// # Errors
/// If the directory exists, the template node is incomplete, or an argument is invalid.
pub fn join(args: &NodeJoinArgs, json: bool) -> Result<(), Failure> {
    if !is_vacant(&args.dir) {
        return Err(already_exists(&args.dir, "choose a new directory with --dir; an existing node must keep its own"));
    }
    let like = TemplateNode::read(&args.like)?;
    let id = NodeId(args.id);
    let (key, name) = (NodeKey::generate(), host_of(&args.node.client_address)?);
    if like.slots.contains(&id) {
        let entry = entry(&args.node, Some(id), &key, &like.platform)?;
        return replace_key(args, &like, &key, entry, json);
    }
    if like.genesis_public.keys.node(id).is_some() {
        return Err(Failure::new(
            format!("slot {id} belongs to a removed node of the genesis block"),
            "choose the next slot with --id: one above the highest slot ever assigned",
        ));
    }
    let mut config = like.config_of(args);
    let network_line = network_line(args)?;
    let network = args.add_to.as_deref().map(|file| network_with(file, &network_line)).transpose()?;
    if let Some(file) = &args.add_to {
        add_peers(file, id, &mut config.peers);
    }

    let platform = platform::for_new_node(&args.dir, None)?;
    let entry = entry(&args.node, None, &key, &platform)?;
    make(&args.dir, |dir| {
        write_slot(dir, &key, &provisional_certificate(&key, &[name])?, &platform)?;
        write_network(dir, &dir.join(LEDGER), &like.service_certificate, &like.genesis)?;
        write(&dir.join(NODE_CONFIG), config.to_toml().as_bytes(), Access::Public)
    })?;
    if let Some((file, text)) = &network {
        write(file, text.as_bytes(), Access::Public)?;
    }

    let note = format!("add {} as node {id}", entry.name.as_str());
    let proposal = Proposal::text(note, Action::AddNode(entry));
    if json {
        let (dir, key) = (args.dir.display().to_string(), key.verifying_key().actor_id().to_hex());
        return output::json(&Joining { dir, id: id.0, key, network_line, proposal });
    }
    output::text(&proposal)?;
    eprintln!("created {}", args.dir.display());
    if network.is_none() {
        let line = serde_json::to_string(&network_line).expect("a line has a JSON form");
        eprintln!("hint: add this line to `nodes` in the network files of clients: {line}");
    }
    eprintln!(
        "hint: run the node, synod node run --dir {}, and submit the printed proposal: synod proposal submit FILE",
        args.dir.display()
    );
    Ok(())
}

/// Creates a new key and certificate for an existing node, and prints the proposal that registers the key. The
/// directory contains no ledger, because a node must never lose the data that it acknowledged.
fn replace_key(
    args: &NodeJoinArgs,
    like: &TemplateNode,
    key: &NodeKey,
    entry: AddNode,
    json: bool,
) -> Result<(), Failure> {
    let id = NodeId(args.id);
    let certificate = provisional_certificate(key, &[host_of(&args.node.client_address)?])?;
    // The files are for a node on the machine of the template.
    make(&args.dir, |dir| write_slot(dir, key, &certificate, &like.platform))?;
    let note = format!("replace the key of node {id}");
    let AddNode { name, owner, public_key, address, evidence, .. } = entry;
    let replace = ReplaceNode {
        node: id,
        name: Some(name),
        owner: Some(owner),
        public_key: Some(public_key),
        address: Some(address),
        evidence,
    };
    let proposal = Proposal::text(note, Action::ReplaceNode(replace));
    let dir = args.dir.display();
    if json {
        let key = key.verifying_key().actor_id().to_hex();
        let network_line = network_line(args)?;
        return output::json(&Joining { dir: dir.to_string(), id: id.0, key, network_line, proposal });
    }
    output::text(&proposal)?;
    eprintln!("node {id} exists: created a new key for it, {dir}/slot.key, and its certificate, {dir}/slot.crt");
    eprintln!(
        "hint: submit the printed proposal; after members accept it, copy both files into that node's directory and restart \
        the node"
    );
    Ok(())
}

/// The data of the existing node that serves as a template.
struct TemplateNode {
    config: NodeConfig,
    platform: Platform,
    /// The template's slot, if known.
    slot: Option<NodeId>,
    service_certificate: String,
    genesis: LogRecord,
    genesis_public: GenesisPublic,
    /// The slots of all nodes of the network.
    slots: BTreeSet<NodeId>,
}

impl TemplateNode {
    fn read(dir: &Path) -> Result<Self, Failure> {
        let hint = "set --like to the complete, readable directory of an existing node";
        let service_file = dir.join(SERVICE_CERTIFICATE);
        let config = NodeConfig::load(&dir.join(NODE_CONFIG)).hint(hint)?;
        let platform = platform::of_node(dir)?;
        let genesis = first_record(&config.directory)?;
        let (genesis_public, _) = check_genesis(&SealedBlock::from_bytes(&genesis.payload).hint(hint)?).hint(hint)?;
        let nodes = node_keys(&config.directory, genesis_public.keys.nodes.clone())?;
        let key = read_certificate(&dir.join("slot.crt"), hint)?.verifying_key().ok();
        Ok(Self {
            slot: nodes.iter().find(|(_, known)| Some(*known) == key.as_ref()).map(|(slot, _)| *slot),
            service_certificate: fs::read_to_string(&service_file).map_err(cannot_read(&service_file, hint))?,
            slots: nodes.into_keys().collect(),
            config,
            platform,
            genesis,
            genesis_public,
        })
    }

    /// The new node's configuration: that of the template, with the template among its peers.
    fn config_of(&self, args: &NodeJoinArgs) -> NodeConfig {
        let mut config = self.config.clone();
        config.client_address.clone_from(&args.node.client_address);
        config.peer_address.clone_from(&args.node.peer_address);
        config.directory = LEDGER.into();
        // Nodes that share an archive have only one copy of their old files.
        if config.archive.take().is_some() {
            eprintln!("hint: set `archive` in the new node.toml to a directory of its own");
        }
        config.record_boundary = config.record_boundary.map(|_| "boundary".into());
        config.file = None;
        config.peers.remove(&NodeId(args.id));
        let place = &self.config.peer_address;
        match self.slot {
            Some(slot) if is_specific_address(place) => {
                config.peers.insert(slot, place.clone());
            }
            _ => {
                let dir = args.like.display();
                eprintln!(
                    "hint: add the address of the node in {dir} under [peers] in the new node.toml; {place} is not specific enough"
                );
            }
        }
        config
    }
}

/// The node in the proposal, with evidence of this build. `slot` is `None` for a new node.
///
/// # Errors
/// If an argument is invalid.
pub fn entry(args: &NewNodeArgs, slot: Option<NodeId>, key: &NodeKey, platform: &Platform) -> Result<AddNode, Failure> {
    let owner = owner(&args.owner)?;
    let admission = Admission { slot, owner: Some(owner) };
    let evidence = admission_evidence(&admission, key, platform, args.release.as_deref())?;
    Ok(AddNode {
        name: Name::new(args.name.as_str()).hint("choose another name with --name")?,
        owner,
        public_key: Blob::new(key.verifying_key().to_spki_der()).expect("a key of ours fits"),
        address: Address::new(args.address.as_str()).hint("set the address with --address")?,
        evidence: Some(evidence),
        role: if args.validator { NodeRole::Validator } else { NodeRole::Voter },
    })
}

/// The evidence with which a node with this key requests its admission. `release` is the signed release of this build, if
/// there is one.
///
/// # Errors
/// If the platform refuses, the release is unreadable, or the evidence is too large.
pub fn admission_evidence(
    admission: &Admission,
    key: &NodeKey,
    platform: &Platform,
    release: Option<&Path>,
) -> Result<Blob<EVIDENCE_BYTES_MAX>, Failure> {
    let release = release.map(|path| synod_files::bytes(path, EVIDENCE_BYTES_MAX)).transpose()?;
    let evidence = platform.evidence(&Binding::admission(key.verifying_key().digest()));
    let evidence = evidence.hint("try again: the machine's host may limit how often the processor reports")?;
    Blob::new(admission.sign(key, &Evidence { release, ..evidence })).hint("vouch with a shorter certificate chain")
}

/// The actor with this id, or with the certificate in this file.
///
/// # Errors
/// If it is neither.
pub fn owner(owner: &str) -> Result<ActorId, Failure> {
    if let Some(id) = ActorId::from_hex(owner) {
        return Ok(id);
    }
    let hint = "set --owner to an actor's id of 64 hexadecimal digits, or to a file with the actor's certificate";
    match synod_files::certificate(Path::new(owner)) {
        Ok(certificate) => Ok(certificate.actor_id()),
        Err(synod_files::FileError::Unreadable { error, .. }) => {
            Err(Failure::new(format!("{owner} is not an actor's id, and cannot be read: {error}"), hint))
        }
        Err(invalid) => Err(Failure::new(invalid, hint)),
    }
}

/// The DNS name or IP address in `host:port`.
///
/// # Errors
/// If the text has another form.
pub fn host_of(place: &str) -> Result<String, Failure> {
    let hint = "set --client-address to host:port, such as 127.0.0.1:8104 or [::1]:8104";
    let malformed = || Failure::new(format!("{place:?} is not a host and a port"), hint);
    let (host, port) = place.rsplit_once(':').ok_or_else(malformed)?;
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    port.parse::<u16>().ok().filter(|_| !host.is_empty()).ok_or_else(malformed)?;
    Ok(host.to_owned())
}

/// Whether the address is specific enough to connect to: not a wildcard address or port.
fn is_specific_address(place: &str) -> bool {
    place.rsplit_once(':').is_some_and(|(host, port)| {
        let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
        port.parse::<u16>().is_ok_and(|port| port != 0) && !ip.is_ok_and(|ip| ip.is_unspecified())
    })
}

fn network_line(args: &NodeJoinArgs) -> Result<NodeLine, Failure> {
    let dir = std::path::absolute(&args.dir).hint("choose another directory with --dir")?;
    Ok(NodeLine { id: args.id, url: format!("https://{}", args.node.client_address), dir: Some(dir) })
}

/// The path and the new content of the network file with the node.
fn network_with(file: &Path, line: &NodeLine) -> Result<(PathBuf, String), Failure> {
    let file = if file.is_dir() { file.join(NETWORK_FILE) } else { file.to_owned() };
    let hint = "set --add-to to a network file";
    let mut network: NetworkFile = synod_files::json(&file, synod_files::SMALL_FILE_BYTES_MAX).hint(hint)?;
    if network.nodes.iter().any(|node| node.id == line.id) {
        let what = format!("{} already lists node {}", file.display(), line.id);
        return Err(Failure::new(what, "choose another slot with --id, or remove that node from the file"));
    }
    let mut line = line.clone();
    let base = file.parent().and_then(|base| std::path::absolute(base).ok());
    if let (Some(dir), Some(base)) = (&line.dir, base)
        && let Ok(below) = dir.strip_prefix(base)
    {
        line.dir = Some(below.into());
    }
    network.nodes.push(line);
    let text = serde_json::to_string_pretty(&network).expect("paths of ours are text");
    Ok((file, text))
}

/// Adds the local nodes of the network file that joined after the template node.
fn add_peers(file: &Path, own: NodeId, peers: &mut BTreeMap<NodeId, String>) {
    // The file was readable a moment ago. Remote nodes have to be added by hand.
    let Ok(network) = Network::load(file) else { return };
    for node in network.nodes.into_iter().filter(|node| node.id < own) {
        let config = node.dir.and_then(|dir| NodeConfig::load(&dir.join(NODE_CONFIG)).ok());
        if let Some(place) = config.map(|config| config.peer_address).filter(|place| is_specific_address(place)) {
            peers.entry(node.id).or_insert(place);
        }
    }
}

#[cfg(test)]
mod tests;
