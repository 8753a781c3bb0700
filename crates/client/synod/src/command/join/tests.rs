//! Tests of the directory and the proposal that `synod node join` creates.

use clap::Parser;
use synod_crypto::{Certificate, NodeKey};
use synod_daemon::node_dir::{KeyFile, SLOT_KEY_FILE};
use zeroize::Zeroizing;

use super::*;
use crate::cli::{Cli, Command, NodeCommand};
use crate::sandbox::made_for_test;

/// The arguments for node 4 next to `net`, with the replacements in `others`.
fn args(net: &Path, others: &[(&str, &str)]) -> NodeJoinArgs {
    let dir = |name: &str| net.join(name).display().to_string();
    let (new, like, file) = (dir("node-4"), dir("node-1"), dir("network.json"));
    let owner = dir("members/member-1.crt");
    let mut values = vec![
        ("--dir", new.as_str()),
        ("--like", &like),
        ("--id", "4"),
        ("--name", "node-4"),
        ("--owner", &owner),
        ("--address", "vn4.example.org:7000"),
        ("--client-address", "127.0.0.1:8104"),
        ("--peer-address", "127.0.0.1:8204"),
        ("--add-to", &file),
    ];
    for (key, value) in others {
        values.retain(|(known, _)| known != key);
        values.push((key, value));
    }
    let line = ["synod", "node", "join"].into_iter().chain(values.into_iter().flat_map(|(key, value)| [key, value]));
    match Cli::try_parse_from(line).unwrap().command.unwrap() {
        Command::Node(NodeCommand::Join(args)) => args,
        other => panic!("{other:?}"),
    }
}

fn key(node: &Path, file: KeyFile) -> Zeroizing<String> {
    platform::unsealed(node, &platform::of_node(node).unwrap(), file).unwrap().expose_pem()
}

#[test]
fn new_directories_contain_network_and_peers() {
    let net = made_for_test(3);
    let like = NodeConfig::load(&net.path().join("node-1/node.toml")).unwrap();
    join(&args(net.path(), &[]), true).unwrap();
    let node = net.path().join("node-4");
    let config = NodeConfig::load(&node.join(NODE_CONFIG)).unwrap();
    assert_eq!(config.network, like.network);
    assert_eq!((config.client_address.as_str(), config.peer_address.as_str()), ("127.0.0.1:8104", "127.0.0.1:8204"));
    assert_eq!(config.directory, node.join(LEDGER));
    let expected = [(NodeId(1), like.peer_address.clone())].into_iter().chain(like.peers.clone()).collect();
    assert_eq!(config.peers, expected);
    assert_eq!(first_record(&node.join(LEDGER)).unwrap(), first_record(&net.path().join("node-1/ledger")).unwrap());
    let text = |name: &str| fs::read_to_string(node.join(name)).unwrap();
    let certificate = Certificate::from_pem(&text("slot.crt")).unwrap();
    let key = NodeKey::from_pem(&key(&node, SLOT_KEY_FILE)).unwrap();
    assert_eq!(certificate.verifying_key().as_ref(), Ok(key.verifying_key()));
    let network: NetworkFile = serde_json::from_slice(&fs::read(net.path().join("network.json")).unwrap()).unwrap();
    let line = network.nodes.last().unwrap();
    assert_eq!((line.id, line.url.as_str()), (4, "https://127.0.0.1:8104"));
    assert_eq!(line.dir, Some("node-4".into()));
    assert!(
        fs::read_dir(net.path()).unwrap().all(|entry| !entry
            .unwrap()
            .file_name()
            .to_string_lossy()
            .starts_with(".node"))
    );
    // No file contains the address from the constitution.
    let files = ["node.toml", "slot.crt"].map(|name| fs::read(node.join(name)).unwrap());
    assert!(files.iter().all(|file| !file.windows(7).any(|bytes| bytes == b"example")));
    assert!(!certificate.der().windows(7).any(|bytes| bytes == b"example"));
}

#[test]
fn new_nodes_do_not_share_an_archive() {
    let net = made_for_test(1);
    let file = net.path().join("node-1/node.toml");
    fs::write(&file, format!("archive = \"/archive\"\n{}", fs::read_to_string(&file).unwrap())).unwrap();
    join(&args(net.path(), &[]), true).unwrap();
    assert_eq!(NodeConfig::load(&net.path().join("node-4/node.toml")).unwrap().archive, None);
}

#[test]
fn an_offline_archive_is_named() {
    let net = made_for_test(1);
    let link = net.path().join("node-1/ledger").join(synod_types::chunk::file_name(synod_types::LogIndex(2)));
    std::os::unix::fs::symlink(net.path().join("archive/offline"), link).unwrap();
    let failure = join(&args(net.path(), &[]), true).unwrap_err().to_string();
    assert!(failure.contains("archive/offline"), "{failure}");
}

#[test]
fn later_joiners_find_earlier_ones_in_the_network_file() {
    let net = made_for_test(3);
    join(&args(net.path(), &[]), true).unwrap();
    let dir = net.path().join("node-5").display().to_string();
    join(&args(net.path(), &[("--dir", &dir), ("--id", "5"), ("--peer-address", "127.0.0.1:8205")]), true).unwrap();
    let peers = NodeConfig::load(&net.path().join("node-5/node.toml")).unwrap().peers;
    assert_eq!(peers.keys().copied().collect::<Vec<_>>(), [1, 2, 3, 4].map(NodeId));
    assert_eq!(peers[&NodeId(4)], "127.0.0.1:8204");
}

#[test]
fn the_proposal_reads_back_as_the_action() {
    let net = made_for_test(1);
    let platform = platform::of_node(&net.path().join("node-1")).unwrap();
    let key = NewKey::generate(&["localhost".into()], &platform).unwrap();
    let entry = key.entry(&args(net.path(), &[]).node.applicant(None), None).unwrap();
    let proposal = Proposal::text("n".into(), Action::AddNode(entry.clone()));
    let table: toml::Table = toml::from_str(&proposal).unwrap();
    let action = table["action"].as_array().unwrap()[0].clone();
    assert_eq!(action["action"].as_str(), Some("add_node"));
    assert_eq!(action.try_into::<Action>().unwrap(), Action::AddNode(entry));
}

#[test]
fn listed_nodes_get_only_a_new_key() {
    let net = made_for_test(2);
    let before = fs::read(net.path().join("network.json")).unwrap();
    let fresh = net.path().join("fresh");
    join(&args(net.path(), &[("--id", "2"), ("--dir", &fresh.display().to_string())]), true).unwrap();
    let files: BTreeSet<_> = fs::read_dir(&fresh).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(files, ["slot.crt", "slot.key"].map(Into::into).into());
    let certificate = Certificate::from_pem(&fs::read_to_string(fresh.join("slot.crt")).unwrap()).unwrap();
    let platform = platform::of_node(&net.path().join("node-2")).unwrap();
    let slot_key = platform::unsealed(&fresh, &platform, SLOT_KEY_FILE).unwrap();
    assert_eq!(certificate.verifying_key().as_ref(), Ok(slot_key.verifying_key()));
    assert_eq!(fs::read(net.path().join("network.json")).unwrap(), before, "clients already know the node");
}

#[test]
fn invalid_arguments_are_refused_and_leave_no_files() {
    let net = made_for_test(2);
    let before = fs::read(net.path().join("network.json")).unwrap();
    let there = net.path().join("node-2").display().to_string();
    for (change, reason) in [
        (("--dir", there.as_str()), "already exists"),
        (("--like", "/nowhere"), "node.toml"),
        (("--name", ""), "name"),
        (("--owner", "unknown"), "unknown is not an actor's id"),
        (("--owner", &*"a".repeat(64)), "no network has confirmed"),
        (("--address", "nowhere"), "an address is"),
        (("--client-address", "nowhere"), "is not a host and a port"),
        (("--add-to", "/nowhere"), "cannot read /nowhere"),
    ] {
        let refused = join(&args(net.path(), &[change]), false).unwrap_err().to_string();
        assert!(refused.contains(reason) && refused.contains("hint:"), "{change:?}: {refused}");
        assert!(!net.path().join("node-4").exists());
    }
    assert_eq!(fs::read(net.path().join("network.json")).unwrap(), before);
}

#[test]
fn node_addresses_need_one_host_and_port() {
    for place in ["127.0.0.1:1", "[::1]:7", "vn1.example.org:7000"] {
        assert!(is_specific_address(place), "{place}");
    }
    for place in ["0.0.0.0:1", "[::]:7", "127.0.0.1:0", "nowhere"] {
        assert!(!is_specific_address(place), "{place}");
    }
}
