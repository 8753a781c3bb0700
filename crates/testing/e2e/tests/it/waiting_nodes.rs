//! Operators found, join and recover a network only through the client ports of waiting nodes, as in a cloud.
//!
//! Processes stand in for the virtual machines. Each has its own copy of the operator's directory, and its ledger on a raw disk.

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use synod_daemon::node_dir::NodeDir;
use synod_daemon::vm::Settings;
use synod_e2e::{Client, Finished, Identity, RunningNode, copy_files, free_ports, shell, wait_until};
use synod_tee::Cloud;

const MEMBERS: [&str; 3] = ["north", "south", "east"];

#[test]
fn operators_found_and_recover_without_a_shell() {
    let world = World(tempfile::tempdir().unwrap());
    let vms = MEMBERS.map(|name| world.organisation(name));
    let [north, south, east] = &vms;
    let mut nodes = vms.each_ref().map(|vm| world.boot_blank(vm));
    for vm in &vms {
        world.run(&format!("synod image proposal {} > {}.toml", vm.options(), vm.name));
    }
    only_the_operator_gives_orders(&world, north);
    bad_bodies_change_nothing(&world, north);
    let network = found(&world, &vms);
    world.run("synod log put --key 1 --message kept");
    let put = "echo lading > bill.txt; synod payload put bill.txt --holder north --holder south --holder east";
    let payload = world.run(put).stdout.trim().to_owned();
    let deleted = world.run(put).stdout.trim().to_owned();
    confirm_snapshot(&world, &vms);
    world.refused(&format!("synod image proposal {}", north.options()), "is not a waiting node");
    world.run(&format!("synod backup live --node north/node --vm {} && synod ledger verify live", north.client));
    world.run(&format!(
        "ls live/snapshot_*.sealed live/history_*.sealed live/payloads/{payload}.sealed live/constitution.toml"
    ));
    world.run(&format!("ls live/payloads/{deleted}.sealed && synod payload delete {deleted} --yes"));
    wait_until("the backup removes the deleted payload", || {
        world.run(&format!("synod backup live --node north/node --vm {}", north.client));
        (!world.path(&format!("live/payloads/{deleted}.sealed")).exists()).then_some(())
    });
    world.refused(&format!("synod image log --dir south/node --vm {}", north.client), "is not a waiting node");
    let log = world.run(&format!("synod image log {} --level debug", north.options())).stdout;
    assert!(log.contains("the node is running") && log.contains("level=DEBUG"), "{log}");
    let order = Client::connect(&north.client, &world.operator("north")).unwrap().get("/setup/recovery").unwrap();
    assert_eq!(order.status, 409);

    // All lose their keys.
    nodes.iter_mut().for_each(RunningNode::stop);
    let mut nodes = vms.each_ref().map(|vm| world.reboot(vm));
    let backup = |vm: &Vm| {
        let copied = world.shell(&format!("synod backup copy-{0} --node {0}/node --vm {1} --json", vm.name, vm.client));
        assert_eq!(copied.status, crate::backup::NOT_CONFIRMED, "{copied:?}");
        copied
    };
    let end = |vm: &&Vm| backup(vm).json()["last"].as_str().unwrap().split_once('.').unwrap().1.parse::<u64>().unwrap();
    let newest = vms.iter().max_by_key(end).unwrap();
    let second = backup(newest).json();
    assert_eq!([&second["files"], &second["snapshot_bytes"]], [0, 0], "a second backup adds nothing");
    assert!(second["snapshot"].is_u64(), "{second}");
    assert_eq!(status(newest)["waits_for"], "renewal");
    let other = format!("synod network join {} --network {} --peer 1={}", south.options(), "5f".repeat(32), north.peer);
    world.refused(&other, "the node belongs to the network");

    // One of them continues its own ledger.
    world.run("cp net/service.crt founding.crt");
    let copy = format!("copy-{}", newest.name);
    let finish = world.approve_recovery(newest, &copy, "own");
    let spare = if newest.name == east.name { south } else { east };
    world.refused(&format!("{finish} {}", spare.options()), "the plan must name the ledger of this node");
    world.refused(&format!("{finish} {} --ledger {copy}", newest.options()), "the ledger on its own disk");
    nodes.iter_mut().zip(&vms).filter(|(_, vm)| vm.name != newest.name).for_each(|(node, _)| node.stop());
    let finished = world.run(&format!("{finish} {} --json", newest.options())).json();
    assert_eq!([&finished["slot"], &finished["snapshot"]], [&json!(4), &second["snapshot"]]);
    world.uses_node(4, newest);

    // Another one returns as a new node.
    let joined = world.boot_blank(spare);
    world.run(&format!("synod network join {} --network {network} --peer 4={}", spare.options(), newest.peer));
    world.run(&format!("synod image proposal --vm {} > add.toml", spare.client));
    let id = &world.run("synod proposal submit add.toml --json").json()["proposal"];
    world.run(&format!("for name in north south; do synod ballot submit {id} accept --identity $name; done"));
    world.uses_node(5, spare);

    // All disks are lost too. Commands may have pinned the key of the first recovery, which the copy lacks.
    drop((nodes, joined));
    world.run("cp founding.crt net/service.crt");
    let rescue = world.boot_blank(north);
    let finish = format!("{} {}", world.approve_recovery(north, &copy, "uploaded"), north.options());
    world.refused(&finish, "the node has no ledger");
    world.refused(&format!("{} --ledger {copy}", finish.replace("uploaded", "own")), "the plan must name");
    assert_eq!(world.run(&format!("{finish} --ledger {copy} --json")).json()["snapshot"], second["snapshot"]);
    world.uses_node(4, north);
    assert!(rescue.said().contains("starting from a snapshot"), "{}", rescue.said());
    assert_eq!(world.run(&format!("synod payload get {payload}")).stdout, "lading\n");
}

#[test]
fn a_blank_machine_recovers_a_backup_whose_oldest_blocks_are_deleted() {
    let world = World(tempfile::tempdir().unwrap());
    let vms = MEMBERS.map(|name| world.organisation(name));
    let north = &vms[0];
    let nodes = vms.each_ref().map(|vm| world.boot_blank(vm));
    for vm in &vms {
        world.run(&format!("synod image proposal {} > {}.toml", vm.options(), vm.name));
    }
    found(&world, &vms);
    world.run("synod log put --key 1 --message kept");
    confirm_snapshot(&world, &vms);
    let mut client =
        Client::connect(&north.client, &Identity::load(&world.path("north.crt"), &world.path("north.key"))).unwrap();
    let write = |client: &mut Client| client.put("/app/log/3", "x".repeat(60_000)).unwrap();
    // The first file of the ledger is full.
    (0..600).for_each(|_| drop(write(&mut client)));
    let mut decide_and_wait = |action: &str, is_done: fn(&Value) -> bool| {
        fs::write(world.path("retention.toml"), format!("[[action]]\n{action}")).unwrap();
        let id = &world.run("synod proposal submit retention.toml --json").json()["proposal"];
        world.run(&format!("for name in north south; do synod ballot submit {id} accept --identity $name; done"));
        synod_e2e::write_until("the deletion goes on", || {
            write(&mut client);
            is_done(&client.get("/node/status").unwrap().json()["retention"]).then_some(())
        });
    };
    let period = "action = 'set_retention'\nvalue = { period_seconds = 1, wait_seconds = 5 }";
    decide_and_wait(period, |status| status["horizon"].is_u64());
    decide_and_wait("action = 'set_retention'", |status| status["unconfirmed"] == json!([]));
    let backup = world.run(&format!("synod backup copy --node north/node --vm {} --json", north.client)).json();
    assert!(backup["deleted_before"].is_u64() && backup["complete"] == true, "{backup}");

    drop(nodes);
    let rescue = world.boot_blank(north);
    let finish = format!("{} {} --ledger copy", world.approve_recovery(north, "copy", "plan"), north.options());
    // The second upload replaces the first one.
    world.refused(&finish.replace("plan-south.json", ""), "share");
    world.run(&finish);
    world.uses_node(4, north);
    assert!(rescue.said().contains("starting from a snapshot"), "{}", rescue.said());
    world.run(&format!("synod backup later --node north/node --vm {} && synod ledger verify later", north.client));
}

/// Writes until all nodes have a snapshot with history, whose digest is in the committed ledger.
fn confirm_snapshot(world: &World, vms: &[Vm]) {
    world.run("synod bench erc20 --transactions 50 --connections 1 --depth 1");
    let member = Identity::load(&world.path("north.crt"), &world.path("north.key"));
    let mut clients = Vec::from_iter(vms.iter().map(|vm| Client::connect(&vm.client, &member).unwrap()));
    let is_confirmed = |client: &mut Client| {
        let metrics = client.get("/node/metrics").unwrap().text();
        metrics.lines().filter_map(|line| line.strip_prefix("synod_state_confirmed_entry ")).any(|entry| entry != "0")
    };
    for _ in 0..20 {
        wait_until("a write succeeds", || {
            (clients[0].put("/app/log/3", "x".repeat(60_000)).unwrap().status == 200).then_some(())
        });
    }
    wait_until("a snapshot is confirmed", || {
        clients[0].put("/app/log/3", "x").unwrap();
        clients.iter_mut().all(is_confirmed).then_some(())
    });
    world.run("synod log put --key 3 --message committed");
}

#[test]
fn joins_warn_of_addresses_that_a_boot_reverts() {
    let world = World(tempfile::tempdir().unwrap());
    let silent_peers = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [old, new] = silent_peers.each_ref().map(|peer| peer.local_addr().unwrap().to_string());
    let [client, peer] = free_ports().map(|port| format!("127.0.0.1:{port}"));
    world.run("synod identity new --name west --ca --out west");
    let init = world.run(&format!(
        "synod node init --keys-at-start --dir node --name west --owner west.crt --address {client} \
             --client-address {client} --peer-address {peer} --peer 1={old}"
    ));
    assert!(!init.stderr.contains("warning"), "a confidential machine needs no operator's word: {}", init.stderr);
    let _node = RunningNode::with_vm_disk(&world.path("node"), &vm_disk(&world.path("node")));
    let join = format!("synod network join --dir node --vm {client} --network {}", "5f".repeat(32));
    assert!(!world.run(&format!("{join} --peer 1={old} --peer 2={new}")).stderr.contains("warning"));
    let warned = world.run(&format!("{join} --peer 1={new}")).stderr;
    assert!(warned.contains(&format!("returns to the address {old:?} for peer 1")), "{warned}");
}

/// Creates a disk with the settings of the node in `dir`.
pub fn vm_disk(dir: &Path) -> PathBuf {
    let disk = dir.with_file_name("settings.raw");
    File::create(&disk).unwrap().set_len(4 << 20).unwrap();
    Settings::for_cloud(&NodeDir::new(dir), Cloud::Aws).unwrap().write(&disk).unwrap();
    disk
}

fn only_the_operator_gives_orders(world: &World, vm: &Vm) {
    world.refused(
        &format!("synod backup copy --node south/node --vm {}", vm.client),
        "does not have south/node/operator.key",
    );
    let client = || Client::connect(&vm.client, &world.operator("south")).unwrap();
    for path in ["/setup/found", "/setup/join", "/setup/ledger", "/setup/recovery"] {
        assert_eq!(client().post(path, "").unwrap().error_code(), "OperatorOnly");
    }
    for path in ["/setup/ledger/1", "/setup/ledger/history", "/setup/recovery"] {
        assert_eq!(client().get(path).unwrap().error_code(), "OperatorOnly");
    }
    assert_eq!(client().get("/readiness").unwrap().status, 503);
    assert!(client().get("/node/status").is_err(), "clients try another node");
    let report = wait_until("there is a report", || client().get("/setup/boot").ok().filter(|it| it.status == 200));
    assert!(report.json()["version"].is_string(), "{}", report.text());
    assert_eq!(client().get("/setup/boot").unwrap().text(), report.text());
}

fn bad_bodies_change_nothing(world: &World, vm: &Vm) {
    let client = || Client::connect(&vm.client, &world.operator(vm.name)).unwrap();
    for path in ["/setup/found", "/setup/join", "/setup/ledger", "/setup/recovery"] {
        for body in [&b""[..], b"{}", &[0xff; 200]] {
            assert_eq!(client().post(path, body).unwrap().error_code(), "RequestNotValid", "{path}");
        }
    }
    let network = "5f".repeat(32);
    for (path, body) in [
        ("/setup/found", json!({"constitution": "[", "peers": []})),
        ("/setup/found", json!({"constitution": "[network]\nname = 'empty'", "peers": []})),
        ("/setup/join", json!({"network": "0".repeat(64), "peers": [[1, vm.peer]]})),
        ("/setup/join", json!({"network": network, "peers": [[0, vm.peer]]})),
        ("/setup/join", json!({"network": network, "peers": [[1, "no port"]]})),
    ] {
        assert_eq!(client().post(path, body.to_string()).unwrap().error_code(), "SetupRefused", "{body}");
    }
    assert_eq!(client().post("/setup/ledger/history/1/0/1", "x").unwrap().error_code(), "SetupRefused");
    assert_eq!(client().get("/setup/ledger/history/1/0/1").unwrap().error_code(), "NoSuchPath");
    assert_eq!(client().get("/setup/ledger/0").unwrap().error_code(), "NoSuchPath");
    let mut large = client();
    large.send_raw(b"POST /setup/ledger HTTP/1.1\r\nhost: node\r\ncontent-length: 99999999\r\n\r\n").unwrap();
    assert_eq!(large.read_response().unwrap().error_code(), "BodyTooLarge");
    let status = status(vm);
    assert_eq!((&status["waits_for"], &status["network"]), (&json!("network"), &Value::Null));
}

/// Returns the ID of the network.
fn found(world: &World, vms: &[Vm; 3]) -> String {
    let mut constitution = "[network]\nname = 'harbour'\n[[adapter]]\nname = 'log'\nsettings = ''\n".to_owned();
    constitution +=
        "[[adapter]]\nname = 'evm'\nsettings = '{\"instances\": [{\"name\": \"main\", \"chain_id\": 1337}]}'\n";
    constitution += "[[adapter]]\nname = 'payloads'\nsettings = '{\"quota_mib\": 16}'\n";
    constitution += "[settings]\nsegment_bytes = 16384\n";
    let mut share_keys = "[share_keys]\n".to_owned();
    for name in MEMBERS {
        constitution += &format!("[[member]]\nname = '{name}'\ncertificate_file = '{name}.crt'\n");
        let proposal = world.run(&format!("synod share new --owner {name}.crt --out {name}.share")).stdout;
        share_keys +=
            &format!("{name}{}\n", proposal.lines().find_map(|line| line.strip_prefix("public_key")).unwrap());
    }
    fs::write(world.path("constitution.toml"), constitution + &share_keys).unwrap();

    let peers: String = vms.iter().zip(1..).map(|(vm, slot)| format!(" --peer {slot}={}", vm.peer)).collect();
    let new = "synod network new --constitution constitution.toml --identity north --node north.toml --node south.toml";
    let new = format!("{new} {}", vms[0].options());
    world.refused(&format!("{new} --out net"), "list them with --peer");
    let create = |out| world.run(&format!("{new} --node east.toml {peers} --out {out}")).stdout;
    let network = create("net");
    assert_eq!(create("again"), network, "the response may have been lost");
    world.refused(&format!("{new} {peers} --out other"), "already belongs to a network");

    let join = |vm: &Vm, dir| {
        format!("synod network join {} --constitution constitution.toml --founded {dir} {peers}", vm.options())
    };
    for (file, old, new, reason) in [
        ("genesis.toml", "harbour", "another", "none of the nodes has created"),
        (
            "genesis.toml",
            "[share_keys]",
            "[[tee]]\nplatform = 'sev_snp'\nallowed = true\n[share_keys]",
            "its own rules",
        ),
        ("founding.json", network.trim(), &"5f".repeat(32)[..], "none of the nodes has created"),
        ("genesis.toml", &vms[2].client, "127.0.0.1:1", "differ from what their evidence proves"),
    ] {
        copy_files(&world.path("net"), &world.path("changed"));
        world.replace(&format!("changed/{file}"), old, new);
        world.refused(&join(&vms[1], "changed"), reason);
    }
    world.replace("constitution.toml", "harbour", "agreed");
    world.refused(&join(&vms[1], "net"), "began with another constitution");
    world.replace("constitution.toml", "agreed", "harbour");
    world.replace("net/genesis.toml", "\n", "\r\n");
    for vm in &vms[1..] {
        assert!(world.run(&join(vm, "net")).stderr.contains("the node \"north\" has created the network"));
    }
    vms.iter().for_each(wait_until_ready);
    world.run("synod constitution diff constitution.toml");
    network.trim().to_owned()
}

fn status(vm: &Vm) -> Value {
    Client::connect(&vm.client, &Identity::unregistered()).unwrap().get("/setup").unwrap().json()
}

fn wait_until_ready(vm: &Vm) {
    let probe = || Client::connect(&vm.client, &Identity::unregistered())?.get("/readiness");
    wait_until("the node is ready", || probe().ok().filter(|response| response.status == 200));
}

struct Vm {
    name: &'static str,
    client: String,
    peer: String,
}

impl Vm {
    fn options(&self) -> String {
        format!("--dir {}/node --vm {}", self.name, self.client)
    }
}

/// `NAME/node` is the directory of an operator, and `NAME/vm` the one in its machine.
struct World(tempfile::TempDir);

impl World {
    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn shell(&self, line: &str) -> Finished {
        shell(line, self.0.path(), &[("SYNOD_NODES", self.path("net/network.json").as_os_str())])
    }

    fn run(&self, line: &str) -> Finished {
        self.shell(line).succeeded()
    }

    fn refused(&self, line: &str, reason: &str) {
        let Finished { status, stderr, .. } = self.shell(line);
        assert!(status == 1 && stderr.contains(reason), "{line}: {stderr}");
    }

    fn replace(&self, file: &str, old: &str, new: &str) {
        let text = fs::read_to_string(self.path(file)).unwrap();
        assert!(text.contains(old), "{text}");
        fs::write(self.path(file), text.replace(old, new)).unwrap();
    }

    fn organisation(&self, name: &'static str) -> Vm {
        let [client, peer] = free_ports().map(|port| format!("127.0.0.1:{port}"));
        self.run(&format!(
            "synod identity new --ca --name {name} --out {name}
             synod node vouch --dir {name}/node --issuer {name}
             synod node init --keys-at-start --dir {name}/node --name {name} --owner {name}.crt --address {client} \
                 --client-address {client} --peer-address {peer}
             sed --in-place 's/^snapshot_interval_mib = .*/snapshot_interval_mib = 1\\ndisk_reserve_mib = 16/' {name}/node/node.toml"
        ));
        Vm { name, client, peer }
    }

    fn operator(&self, name: &str) -> Identity {
        let (certificate, key) = (self.path("operator.crt"), self.path(&format!("{name}/node/operator.key")));
        let pair = synod_crypto::ActorKey::from_pem(&fs::read_to_string(&key).unwrap()).unwrap();
        let validity = synod_crypto::x509::Validity::endless(Default::default());
        fs::write(&certificate, synod_crypto::x509::actor_certificate(&pair, name, validity).to_pem()).unwrap();
        Identity::load(&certificate, &key)
    }

    fn boot_blank(&self, Vm { name, .. }: &Vm) -> RunningNode {
        self.run(&format!("rm -rf {name}/vm; cp -r {name}/node {name}/vm"));
        File::create(self.path(&format!("{name}/vm/ledger"))).unwrap().set_len(1 << 30).unwrap();
        RunningNode::start(&self.path(&format!("{name}/vm")))
    }

    /// Starts the node without its key.
    fn reboot(&self, Vm { name, .. }: &Vm) -> RunningNode {
        fs::remove_file(self.path(&format!("{name}/vm/slot.key"))).unwrap();
        RunningNode::start(&self.path(&format!("{name}/vm")))
    }

    /// Lets two members approve that `vm` continues `copy`. Returns the start of the command that finishes the recovery.
    fn approve_recovery(&self, vm: &Vm, copy: &str, plan: &str) -> String {
        self.run(&format!(
            "synod image proposal {} --recovery > rescue.toml
             synod recover plan --ledger {copy} --node rescue.toml --out {plan}.json
             for name in north south; do
                 synod recover approve {plan}.json --ledger {copy} --identity $name --share-key $name.share --out {plan}-$name.json --yes
             done",
            vm.options()
        ));
        format!("synod recover finish {plan}.json {plan}-north.json {plan}-south.json")
    }

    /// Makes this node the only one in the network file, and checks that it has the old data and commits new data.
    fn uses_node(&self, slot: u64, vm: &Vm) {
        let file = self.path("net/network.json");
        let mut network: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        network["nodes"] = json!([{"id": slot, "url": format!("https://{}", vm.client)}]);
        fs::write(file, network.to_string()).unwrap();
        wait_until_ready(vm);
        assert!(self.run("synod log put --key 2 --message new; synod log get --key 1").stdout.contains("kept"));
    }
}
