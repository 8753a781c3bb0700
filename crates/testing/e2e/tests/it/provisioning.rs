//! Organisations create a network and join it, each with its own machine. No secret leaves a node but to other nodes.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use synod_e2e::{Finished, RunningNode, free_ports, next_build, shell, synod, wait_until};

use crate::documents::first_example_of;

const ORGANISATIONS: [&str; 4] = ["north", "south", "east", "west"];

/// The machines of the organisations: a directory each.
pub struct World(tempfile::TempDir);

pub struct Machine {
    pub dir: PathBuf,
    pub client: String,
    pub peer: String,
}

impl World {
    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn synod(&self, arguments: &[&str]) -> Finished {
        let nodes = self.path("net/network.json");
        let output =
            Command::new(synod()).args(arguments).env("SYNOD_NODES", nodes).current_dir(self.0.path()).output();
        output.expect("the synod binary starts").into()
    }

    /// Creates the node of an organisation, which vouches for it. Gives the output of `synod node init` in NAME.toml.
    fn init(&self, name: &str, more: &[&str]) -> Machine {
        self.init_of(name, name, more)
    }

    pub fn init_of(&self, owner: &str, name: &str, more: &[&str]) -> Machine {
        let dir = format!("machine-{name}/node");
        let [client, peer] = free_ports().map(|port| format!("127.0.0.1:{port}"));
        self.synod(&["node", "vouch", "--dir", &dir, "--issuer", owner]).succeeded();
        let owner = format!("{owner}.crt");
        let arguments = [
            ["--dir", &dir],
            ["--name", name],
            ["--owner", &owner],
            ["--address", &client],
            ["--client-address", &client],
            ["--peer-address", &peer],
        ];
        let made = self.synod(&[&["node", "init"], arguments.as_flattened(), more].concat()).succeeded();
        fs::write(self.path(&format!("{name}.toml")), made.stdout).expect("a file can be written");
        Machine { dir: self.path(&dir), client, peer }
    }

    /// Submits a proposal for an organisation, and returns the result.
    fn submit(&self, proposal: &str, name: &str) -> serde_json::Value {
        self.synod(&["proposal", "submit", proposal, "--json", "--identity", name]).succeeded().json()
    }

    /// Submits a proposal, and lets two of three members accept it.
    pub fn decide(&self, proposal: &str) {
        let id = self.submit(proposal, "north")["proposal"].to_string();
        for name in ["north", "south"] {
            self.synod(&["ballot", "submit", &id, "accept", "--identity", name]).succeeded();
        }
    }

    fn wait_for_leader(&self) {
        wait_until("there is a leader", || (1..=3).any(|id| self.role(id).as_deref() == Some("leader")).then_some(()));
    }

    pub fn role(&self, id: u64) -> Option<String> {
        let status = self.synod(&["node", "status", "--json"]);
        let status: serde_json::Value = serde_json::from_str(&status.stdout).ok()?;
        let nodes = status["nodes"].as_array()?;
        nodes.iter().find(|node| node["id"] == id)?["role"].as_str().map(str::to_owned)
    }
}

/// What an operator writes into `node.toml`.
fn configure(machine: &Machine, network: &str, peers: &[&Machine]) {
    let file = machine.dir.join("node.toml");
    let text = fs::read_to_string(&file).expect("it can be read");
    let (before, _) = text.split_once("[peers]").unwrap_or((&text, ""));
    let mut text = before.replace(&"0".repeat(64), network) + "[peers]\n";
    for (peer, slot) in peers.iter().zip(1..) {
        text += &format!("{slot} = \"{}\"\n", peer.peer);
    }
    fs::write(&file, text).expect("it can be written");
}

fn constitution(code: &str) -> String {
    let member = |name: &str| format!("[[member]]\nname = '{name}'\ncertificate_file = '{name}.crt'\n\n");
    let members: String = ORGANISATIONS[..3].iter().map(|name| member(name)).collect();
    format!(
        "[network]\nname = 'harbour'\n\n[settings]\ncosigning = false\n\n\
         {members}[[participant]]\nname = 'west'\ncertificate_file = 'west.crt'\n\n\
         [[adapter]]\nname = 'log'\nsettings = ''\n\n[[tee]]\nplatform = 'software'\nallowed = true\n\n\
         [[code]]\nmeasurement = '{code}'\nverdict = 'approved'\nframework = '0.1'\nadapter = 'log'\n\
         adapter_version = '0.1'\nsource_commit = '07'\n"
    )
}

/// Three founders with their own machines, whose network runs.
fn founded() -> (World, [Machine; 3], String, [RunningNode; 3]) {
    founded_by(["north", "south", "east"], |world, name| world.init(name, &[]))
}

/// Like [`founded`], with the nodes that `init` creates under these names. The first is north.
pub fn founded_by<const N: usize>(
    names: [&str; N],
    init: impl Fn(&World, &str) -> Machine,
) -> (World, [Machine; N], String, [RunningNode; N]) {
    let world = World(tempfile::tempdir().expect("a directory can be made"));
    for name in ORGANISATIONS {
        world.synod(&["identity", "new", "--ca", "--name", name, "--out", name]).succeeded();
    }
    let code = world.synod(&["measure"]).succeeded().stdout;
    fs::write(world.path("constitution.toml"), constitution(code.trim())).expect("a file can be written");

    let founders = names.map(|name| init(&world, name));
    let nodes = names.map(|name| format!("--node {name}.toml")).join(" ");
    let new = format!(
        "network new --constitution constitution.toml {nodes} --dir machine-north/node --out net --identity north"
    );
    let network = world.synod(&new.split_whitespace().collect::<Vec<_>>()).succeeded().stdout.trim().to_owned();
    let places: Vec<_> = founders.iter().collect();
    founders.iter().for_each(|machine| configure(machine, &network, &places));
    let nodes = founders.each_ref().map(|machine| RunningNode::start(&machine.dir));
    wait_until("there is a leader", || (1..=N as u64).find(|id| world.role(*id).as_deref() == Some("leader")));
    (world, founders, network, nodes)
}

#[test]
fn nodes_hand_the_networks_keys_to_founders_and_joiners() {
    let (world, founders, network, mut nodes) = founded();
    world.synod(&["log", "put", "--key", "1", "--message", "among founders"]).succeeded();
    founders_compare_the_constitution(&world);

    let peer = format!("1={}", founders[0].peer);
    let west = world.init("west", &["--network", &network, "--peer", &peer]);
    let mut fourth = RunningNode::start(&west.dir);
    wait_until("it waits for the vote", || fourth.said().contains("not in the node list yet").then_some(()));
    // The new node has only the ID of the first constitution.
    let change = "[[action]]\naction = 'set_policy'\nkind = 'add_member'\nvalue = 'unanimous'\n";
    fs::write(world.path("change.toml"), change).expect("a file can be written");
    world.decide("change.toml");
    world.decide("west.toml");
    add_to_network_file(&world.path("net"), &west.client);
    wait_until("the fourth node follows", || world.role(4).filter(|role| role == "follower"));
    assert_eq!(world.synod(&["verify", "node", "--json"]).succeeded().json()["accepted"], 4);
    let change = "add_member = \"unanimous\"";
    let constitution = world.synod(&["constitution", "show", "--nodes", "net/fourth.json"]).succeeded().stdout;
    assert!(constitution.contains(change), "{constitution}");
    let read = world.synod(&["log", "get", "--key", "1"]).succeeded();
    assert!(read.stdout.contains("among founders"), "{}", read.stdout);

    // No disk contains the network's keys. One organisation alone cannot restore them, but a majority can.
    fourth.stop();
    nodes.iter_mut().for_each(RunningNode::stop);
    let mut first = RunningNode::start(&founders[0].dir);
    wait_until("it asks the others", || first.said().contains("no keys from this node yet").then_some(()));
    assert!(!first.said().contains("got the network's keys"), "{}", first.said());
    let mut others = [1, 2].map(|node| RunningNode::start(&founders[node].dir));
    wait_until("the network is back", || (1..=3).any(|id| world.role(id).as_deref() == Some("leader")).then_some(()));

    // An operator hands out the auditor's key.
    world.synod(&["node", "auditor-key", "--dir", "machine-west/node", "--out", "admin.key"]).succeeded();
    world.synod(&["ledger", "audit", "machine-west/node/ledger", "--key", "admin.key"]).succeeded();
    first.stop();
    others.iter_mut().for_each(RunningNode::stop);
}

/// The organisation has the ID of the network, and a copy of the constitution, from before the members change the constitution.
#[test]
fn newcomers_join_under_the_constitution_in_force() {
    let (world, founders, network, mut nodes) = founded();
    let copy = world.synod(&["constitution", "show"]).succeeded().stdout;
    fs::write(world.path("copy.toml"), &copy).expect("a file can be written");
    let peer = format!("1={}", founders[0].peer);
    let west = world.init("west", &["--network", &network, "--peer", &peer]);
    let other = world.init_of("west", "lost", &["--network", &"5f".repeat(32), "--peer", &peer]);
    world.synod(&["identity", "new", "--ca", "--name", "gulf", "--out", "gulf"]).succeeded();
    let change = "[[action]]\naction = 'add_member'\nname = 'gulf'\ncertificate_file = 'gulf.crt'\n\n\
                  [[action]]\naction = 'set_policy'\nkind = 'add_member'\nvalue = 'unanimous'\n";
    fs::write(world.path("change.toml"), change).expect("a file can be written");
    // Two members no longer decide once there are four.
    for proposal in ["west.toml", "lost.toml", "change.toml"] {
        world.decide(proposal);
    }

    let mut fourth = RunningNode::start(&west.dir);
    add_to_network_file(&world.path("net"), &west.client);
    wait_until("the fourth node follows", || world.role(4).filter(|role| role == "follower"));
    let by_fourth = |arguments: &[&str]| world.synod(&[arguments, &["--nodes", "net/fourth.json"]].concat());
    let constitution = by_fourth(&["constitution", "show"]).succeeded().stdout;
    assert_eq!(constitution, world.synod(&["constitution", "show"]).succeeded().stdout);
    let diff = by_fourth(&["constitution", "diff", "copy.toml"]).stdout;
    assert!(diff.contains("gulf") && diff.contains("unanimous"), "{diff}");

    let mut lost = RunningNode::start(&other.dir);
    wait_until("the network refuses a node of another one", || {
        lost.said().contains("with the ID of their network in node.toml").then_some(())
    });
    assert!(lost.said().contains("for another key, network or request"), "{}", lost.said());
    lost.stop();
    fourth.stop();
    nodes.iter_mut().for_each(RunningNode::stop);
}

/// Each message says what to do next.
#[test]
fn nodes_without_their_platform_key_get_a_new_key() {
    let (world, founders, _, mut nodes) = founded();
    nodes[1].stop();
    for file in ["platform.key", "platform.crt"] {
        fs::remove_file(founders[1].dir.with_file_name(file)).expect("the machine has a platform");
    }
    let node = ["--dir", "machine-south/node"];
    let says = |arguments: &[&str], next: &str| {
        let finished = world.synod(&[arguments, &node].concat());
        assert!(finished.stderr.contains(next), "{next} in\n{}", finished.stderr);
        finished
    };
    says(&["node", "run"], "synod node vouch --dir");
    says(&["node", "vouch", "--issuer", "south"], "this machine and run this command again, or").succeeded();
    says(&["node", "run"], "synod node renew --dir");
    let renewal = says(&["node", "renew"], "submit the proposal").succeeded().stdout;
    fs::write(world.path("renewal.toml"), renewal).expect("a file can be written");
    world.decide("renewal.toml");
    nodes[1] = RunningNode::start(&founders[1].dir);
    wait_until("the node is back", || world.role(2).filter(|role| role == "follower" || role == "leader"));
    nodes.iter_mut().for_each(RunningNode::stop);
}

/// Three of four organisations are needed. The fourth has no ledger yet, and gets only the first block of it before it must help.
#[test]
fn a_newcomer_helps_to_restore_the_keys() {
    let (world, founders, network, mut nodes) = founded();
    let west = world.init("west", &["--network", &network, "--peer", &format!("1={}", founders[0].peer)]);
    world.decide("west.toml");
    world.synod(&["log", "put", "--key", "1", "--message", "with four organisations"]).succeeded();
    nodes.iter_mut().for_each(RunningNode::stop);

    let places = [&founders[0], &founders[1], &founders[2], &west];
    let start = |machine: &Machine| {
        configure(machine, &network, &places);
        RunningNode::start(&machine.dir)
    };
    let mut started = [start(&founders[0]), start(&founders[1]), start(&west)];
    world.wait_for_leader();
    let read = world.synod(&["log", "get", "--key", "1"]).succeeded();
    assert!(read.stdout.contains("with four organisations"), "{}", read.stdout);
    started.iter_mut().for_each(RunningNode::stop);
}

/// All nodes in the first block are lost, so the newcomer does not know the one that needs its share.
#[test]
fn a_newcomer_helps_after_a_recovery() {
    let (world, _, network, mut nodes) = founded();
    let constitution = world.synod(&["constitution", "show"]).succeeded().stdout;
    fs::write(world.path("in-force.toml"), constitution).expect("a file can be written");
    nodes.iter_mut().for_each(RunningNode::stop);

    let rescue = world.init_of("south", "rescue", &[]);
    let synod = |line: &str| world.synod(&line.split_whitespace().collect::<Vec<_>>()).succeeded();
    synod("recover plan --ledger machine-north/node --node rescue.toml --out plan.json");
    for name in ["north", "south"] {
        synod(&format!(
            "recover approve plan.json --constitution in-force.toml --identity {name} --node machine-{name}/node --out {name}.json --yes"
        ));
    }
    synod("recover finish plan.json --ledger machine-north/node --dir machine-rescue/node north.json south.json");
    let mut recovered = RunningNode::start(&rescue.dir);
    add_to_network_file(&world.path("net"), &rescue.client);
    fs::copy(world.path("net/fourth.json"), world.path("net/network.json")).expect("a file can be copied");
    let leads = || (world.role(4).as_deref() == Some("leader")).then_some(());
    wait_until("it leads alone", leads);

    let west = world.init("west", &["--network", &network, "--peer", &format!("4={}", rescue.peer)]);
    world.decide("west.toml");
    recovered.stop();
    let file = rescue.dir.join("node.toml");
    let text = fs::read_to_string(&file).expect("it can be read");
    let (before, _) = text.split_once("[peers]").unwrap_or((&text, ""));
    fs::write(&file, format!("{before}[peers]\n5 = \"{}\"\n", west.peer)).expect("it can be written");
    let mut started = [RunningNode::start(&west.dir), RunningNode::start(&rescue.dir)];
    wait_until("both restore the keys", leads);
    started.iter_mut().for_each(RunningNode::stop);
}

/// Its ledger still lists the old key, but the shares are encrypted to the new one.
#[test]
fn nodes_with_a_key_replaced_while_off_help_to_restore_the_keys() {
    let (world, founders, _, mut nodes) = founded();
    let renewal = world.synod(&["node", "renew", "--dir", "machine-south/node"]).succeeded().stdout;
    fs::write(world.path("renewal.toml"), renewal).expect("a file can be written");
    nodes[1].stop();
    world.decide("renewal.toml");
    world.synod(&["log", "put", "--key", "1", "--message", "with a new key"]).succeeded();
    nodes.iter_mut().for_each(RunningNode::stop);

    let mut started = [0, 1].map(|node| RunningNode::start(&founders[node].dir));
    world.wait_for_leader();
    let read = world.synod(&["log", "get", "--key", "1"]).succeeded();
    assert!(read.stdout.contains("with a new key"), "{}", read.stdout);
    started.iter_mut().for_each(RunningNode::stop);
}

fn founders_compare_the_constitution(world: &World) {
    wait_until("all nodes take part", || {
        let role = |id| world.role(id).filter(|role| role == "follower" || role == "leader");
        (1..=3).all(|id| role(id).is_some()).then_some(())
    });
    let compare = |file: &str| world.synod(&["constitution", "diff", file]);
    let same = compare("constitution.toml").succeeded().stdout;
    assert!(same.starts_with("no differences\n") && same.contains("+ node 3: \"east\" of \"east\" at "), "{same}");

    let agreed = fs::read_to_string(world.path("constitution.toml")).expect("it can be read");
    fs::write(world.path("other.toml"), agreed + "[policies]\nadd_node = 'unanimous'\n").expect("it can be written");
    let other = compare("other.toml");
    assert!(other.status == 1 && other.stdout.starts_with("- policy add_node: unanimous\n"), "{}", other.stdout);
    let json = world.synod(&["constitution", "diff", "other.toml", "--json"]).json();
    assert_eq!((&json["changes"][0]["after"], json["nodes"].as_array().map(Vec::len)), (&().into(), Some(3)), "{json}");

    let refused = world.synod(&["verify", "node", "--constitution", "constitution.toml"]).stderr;
    assert!(refused.contains("certificate_file") && refused.contains("synod constitution diff"), "{refused}");
    fs::write(world.path("in-force.toml"), world.synod(&["constitution", "show"]).stdout).expect("it can be written");
    assert_eq!(compare("in-force.toml").succeeded().stdout, "no differences\n");

    // Without the node that does not respond, the others could lie.
    let [_, unused] = free_ports().map(|port| format!("127.0.0.1:{port}"));
    let network = fs::read(world.path("net/network.json")).expect("it can be read");
    add_to_network_file(&world.path("net"), &unused);
    let refused = compare("constitution.toml");
    assert!(refused.status == 1 && refused.stderr.contains("node 4 did not respond"), "{}", refused.stderr);
    fs::write(world.path("net/network.json"), network).expect("it can be written");
}

/// Adds the fourth node to `network.json`, and writes `fourth.json`, which names only this node.
fn add_to_network_file(folder: &Path, client: &str) {
    let file = folder.join("network.json");
    let text = fs::read_to_string(&file).expect("it can be read");
    let mut network: serde_json::Value = serde_json::from_str(&text).expect("it is JSON");
    let fourth = serde_json::json!({ "id": 4, "url": format!("https://{client}") });
    network["nodes"].as_array_mut().expect("a list").push(fourth.clone());
    fs::write(file, network.to_string()).expect("it can be written");
    network["nodes"] = serde_json::json!([fourth]);
    fs::write(folder.join("fourth.json"), network.to_string()).expect("it can be written");
}

/// Two of three members vote automatically on new keys of the proposer's nodes, if these run approved code.
fn accept_upgrades(world: &World) {
    let limits = "[[action]]\naction = 'set_auto_vote'\nkind = 'replace_node'\n\
                  value = { require = ['owner_is_proposer', 'code_is_approved'] }\n";
    fs::write(world.path("limits.toml"), limits).expect("a file can be written");
    world.decide("limits.toml");
    let rule =
        "kinds = ['replace_node']\n[condition]\nall_of = [{ is = 'owner_is_proposer' }, { is = 'code_is_approved' }]\n";
    fs::write(world.path("rule.toml"), rule).expect("a file can be written");
    for name in ["north", "south"] {
        world.synod(&["rule", "set", "rule.toml", "--identity", name]).succeeded();
    }
}

#[test]
fn a_living_network_is_upgraded_node_by_node() {
    let (world, founders, _, mut nodes) = founded();
    let next = next_build(&world.path("synod-2"));
    let by_next = |arguments: &[&str]| {
        let output = Command::new(&next).args(arguments).output().expect("it starts");
        Finished::from(output).succeeded().stdout
    };
    let [old_code, code] = [world.synod(&["measure"]).stdout, by_next(&["measure"])];
    let build = "framework = '0.2'\nadapter = 'log'\nadapter_version = '0.2'\nsource_commit = '08'";
    let approval = format!("[[action]]\naction = 'approve_code'\nmeasurement = '{}'\n{build}\n", code.trim());
    fs::write(world.path("approval.toml"), approval).expect("a file can be written");
    world.decide("approval.toml");
    accept_upgrades(&world);

    for (slot, (owner, (machine, node))) in (1..).zip(ORGANISATIONS.iter().zip(founders.iter().zip(&mut nodes))) {
        let renewal = by_next(&["node", "renew", "--dir", &machine.dir.display().to_string()]);
        fs::write(world.path("renewal.toml"), renewal).expect("a file can be written");
        assert_eq!(world.submit("renewal.toml", owner)["status"], "Accepted", "without a ballot");
        wait_until("the old node stops", || node.has_ended().then_some(()));
        *node = RunningNode::with(&next, &machine.dir);
        wait_until("the new build takes part", || {
            world.role(slot).filter(|role| role == "follower" || role == "leader")
        });
        let key = slot.to_string();
        world.synod(&["log", "put", "--key", &key, "--message", "meanwhile"]).succeeded();
    }
    let denial = format!("[[action]]\naction = 'deny_code'\nmeasurement = '{}'\n", old_code.trim());
    fs::write(world.path("denial.toml"), denial).expect("a file can be written");
    world.decide("denial.toml");
    let verified = world.synod(&["verify", "node", "--json"]).succeeded().json();
    assert_eq!(
        (&verified["accepted"], &verified["nodes"][0]["code"]),
        (&3.into(), &code.trim().into()),
        "{verified:#}"
    );
    for slot in 1..=3 {
        let read = world.synod(&["log", "get", "--key", &slot.to_string()]).succeeded();
        assert!(read.stdout.contains("meanwhile"), "{}", read.stdout);
    }
    nodes.iter_mut().for_each(RunningNode::stop);
}

#[test]
fn a_file_that_is_no_release_is_refused_before_any_key_is_created() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("notes.txt"), "release notes").unwrap();
    let node = "--name new --owner owner.crt --address new.example.org:7000 --client-address 127.0.0.1:7000 --peer-address 127.0.0.1:7001";
    for command in [
        format!("node init {node}"),
        format!("node join {node} --id 4 --like old"),
        "node renew".to_owned(),
        "network apply --name new --host new.example.org".to_owned(),
    ] {
        let refused = shell(&format!("synod {command} --dir new --release notes.txt"), folder.path(), &[]);
        assert!(refused.status == 1 && refused.stderr.contains("notes.txt is not a valid release"), "{refused:?}");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1, "{command}");
    }
}

/// The keys come from OpenSSL, with the commands of the guide.
#[test]
fn signed_releases_replace_the_approval_of_each_build() {
    let (world, founders, _, _nodes) = founded();
    accept_upgrades(&world);
    shell(&first_example_of("docs/src/internals/releases.md"), world.0.path(), &[]).succeeded();
    let next = next_build(&world.path("synod-2"));
    let sign = |key: &str, svn: &str, out: &str| {
        let code = world.synod(&["measure", "synod-2"]).stdout;
        let files = ["--key", key, "--certificates", "signer.crt", "--out", out];
        world.synod(&[&["release", "sign", code.trim(), "--svn", svn], &files[..]].concat())
    };
    assert!(sign("root.key", "2", "none.cose").stderr.contains("the signature is not valid"));
    sign("signer.key", "1", "old.cose").succeeded();
    fs::write(world.path("publisher.toml"), sign("signer.key", "2", "new.cose").succeeded().stdout).unwrap();
    world.decide("publisher.toml");

    let renew = |release: &str| {
        // A pipe can be read only once.
        let mut renew = Command::new("sh");
        renew.args(["-c", r#"cat "$1" | "$2" node renew --dir "$3" --release /dev/stdin"#, "sh"]);
        renew.arg(world.path(release)).arg(&next).arg(&founders[0].dir);
        fs::write(world.path("renewal.toml"), Finished::from(renew.output().unwrap()).succeeded().stdout).unwrap();
        world.synod(&["proposal", "submit", "renewal.toml", "--json", "--identity", "north"])
    };
    let refused = renew("old.cose");
    assert!(refused.status == 1 && refused.stderr.contains("security version"), "{refused:?}");
    let findings =
        Finished::from(Command::new(&next).args(["doctor", "--dir"]).arg(&founders[0].dir).output().unwrap());
    assert!(findings.stdout.contains("can read only the node's next key"), "{findings:?}");
    assert_eq!(renew("new.cose").succeeded().json()["status"], "Accepted", "without a ballot");
}
