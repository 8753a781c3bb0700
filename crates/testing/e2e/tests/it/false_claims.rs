//! A starting node recovers from a peer that lies about its key or its slot.
//!
//! The liar is a real node on a branch of the ledger that the test later discards. Only requests for the keys reach it.

use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::{fs, io, thread};

use synod_daemon::node_dir::NodeDir;
use synod_e2e::{RunningNode, copy_files, wait_until};
use synod_types::{Digest, NodeId};

use crate::provisioning::{Machine, World, founded_by};
use crate::snapshots::sealed;

/// Which connections a relay passes on.
#[derive(Clone, Copy)]
enum Passes {
    Nothing,
    KeyRequests,
    Everything,
}

/// Lets the node `from` reach the node `to` in `slot` only through a relay. Returns the relay's setting.
fn relay(from: &Machine, network: &str, slot: u64, to: &Machine, passes: Passes) -> Arc<Mutex<Passes>> {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let dir = NodeDir::new(&from.dir);
    let mut config = dir.config().unwrap();
    config.network = Digest::from_hex(network).unwrap();
    config.peers.insert(NodeId(slot), listener.local_addr().unwrap().to_string());
    dir.write_config(&config).unwrap();

    let passes = Arc::new(Mutex::new(passes));
    let setting = Arc::clone(&passes);
    let target = to.peer.clone();
    thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let passes = *passes.lock().unwrap();
            // The node dials again.
            let _ = pass_on(&near, &target, passes);
        }
    });
    setting
}

fn pass_on(near: &TcpStream, target: &str, passes: Passes) -> io::Result<()> {
    let mut client_hello = [0; 4096];
    near.peek(&mut client_hello)?;
    match passes {
        Passes::Everything => {}
        Passes::KeyRequests if memchr::memmem::find(&client_hello, b"synod-keys").is_some() => {}
        Passes::KeyRequests | Passes::Nothing => return Ok(()),
    }
    let far = TcpStream::connect(target)?;
    for (mut from, mut to) in [(near.try_clone()?, far.try_clone()?), (far, near.try_clone()?)] {
        thread::spawn(move || {
            let _ = io::copy(&mut from, &mut to);
            to.shutdown(Shutdown::Write)
        });
    }
    Ok(())
}

fn init(world: &World, name: &str) -> Machine {
    world.init_of(name, name, &[])
}

/// Like [`init`], for a node that takes a snapshot after each MiB.
fn init_with_snapshots(world: &World, name: &str) -> Machine {
    let machine = init(world, name);
    let dir = NodeDir::new(&machine.dir);
    let mut config = dir.config().unwrap();
    config.snapshot_interval_mib = 1;
    dir.write_config(&config).unwrap();
    machine
}

fn wait_for(node: &RunningNode, line: &str) {
    wait_until(line, || node.said().contains(line).then_some(()));
}

fn start(world: &World, machines: &[Machine]) -> Vec<RunningNode> {
    let nodes = machines.iter().map(|machine| RunningNode::start(&machine.dir)).collect();
    wait_until("there is a leader", || (1..=2).find(|slot| world.role(*slot).as_deref() == Some("leader")));
    nodes
}

/// Runs `lie` on a branch of the ledger of these stopped nodes, and then starts them from before that branch.
fn on_a_branch<T>(world: &World, machines: &[Machine], lie: impl FnOnce() -> T) -> (T, Vec<RunningNode>) {
    machines.iter().for_each(|machine| copy_files(&machine.dir.join("ledger"), &machine.dir.join("true")));
    let mut liars = start(world, machines);
    let result = lie();
    liars.iter_mut().for_each(RunningNode::stop);
    for machine in machines {
        fs::remove_dir_all(machine.dir.join("ledger")).unwrap();
        copy_files(&machine.dir.join("true"), &machine.dir.join("ledger"));
    }
    (result, start(world, machines))
}

#[test]
fn a_node_keeps_its_key_until_the_ledger_lists_the_next() {
    let (world, machines, network, mut nodes) = founded_by(["north", "south", "east"], init);
    nodes.iter().for_each(|node| wait_for(node, "the node is running"));
    nodes.iter_mut().for_each(RunningNode::stop);
    let [north, south, east] = &machines;
    let current_key = || fs::read(east.dir.join("slot.key")).unwrap();
    let listed_key = current_key();
    let renewal = world.synod(&["node", "renew", "--dir", "machine-east/node"]).succeeded().stdout;
    fs::write(world.path("renewal.toml"), renewal).unwrap();
    let relays =
        [relay(east, &network, 1, north, Passes::KeyRequests), relay(east, &network, 2, south, Passes::Nothing)];

    let (mut misled, _honest) = on_a_branch(&world, &machines[..2], || {
        world.decide("renewal.toml");
        // Afterwards, north has committed the decision too.
        world.synod(&["log", "put", "--key", "1", "--message", "on the branch"]).succeeded();
        let misled = RunningNode::start(&east.dir);
        wait_for(&misled, "does not list this node's key yet");
        misled
    });
    assert!(current_key() == listed_key, "the listed key is overwritten");
    relays.iter().for_each(|relay| *relay.lock().unwrap() = Passes::KeyRequests);
    wait_for(&misled, "runs with the wrong key or slot");
    relays.iter().for_each(|relay| *relay.lock().unwrap() = Passes::Everything);
    wait_until("the node is back", || world.role(3).filter(|role| role == "follower" || role == "leader"));

    misled.stop();
    world.decide("renewal.toml");
    world.synod(&["log", "put", "--key", "1", "--message", "after the decision"]).succeeded();
    let _renewed = RunningNode::start(&east.dir);
    wait_until("the next key is installed", || (!east.dir.join("slot.key.next").exists()).then_some(()));
    assert!(current_key() != listed_key);
}

#[test]
fn a_misled_node_keeps_the_snapshots_of_its_old_key() {
    let (world, machines, network, mut nodes) = founded_by(["north", "south", "east"], init_with_snapshots);
    let message = "x".repeat(64_000);
    for _ in 0..20 {
        world.synod(&["log", "put", "--key", "1", "--message", &message]).succeeded();
    }
    wait_for(&nodes[2], "wrote a snapshot");
    nodes.iter_mut().for_each(RunningNode::stop);
    let [north, south, east] = &machines;
    let snapshots = sealed(&east.dir, "snapshot");
    let renewal = world.synod(&["node", "renew", "--dir", "machine-east/node"]).succeeded().stdout;
    fs::write(world.path("renewal.toml"), renewal).unwrap();
    relay(east, &network, 1, north, Passes::KeyRequests);
    relay(east, &network, 2, south, Passes::Nothing);

    let _liars = start(&world, &machines[..2]);
    world.decide("renewal.toml");
    world.synod(&["log", "put", "--key", "1", "--message", "after the decision"]).succeeded();
    let misled = RunningNode::start(&east.dir);
    wait_for(&misled, "does not list this node's key yet");
    assert!(snapshots.last().unwrap().exists(), "{}", misled.said());
}

#[test]
fn a_new_node_leaves_a_false_slot_by_itself() {
    let (world, machines, network, [mut founder]) = founded_by(["north"], init);
    founder.stop();
    init(&world, "east");
    let west = init(&world, "west");
    let relay = relay(&west, &network, 1, &machines[0], Passes::KeyRequests);

    let (misled, _honest) = on_a_branch(&world, &machines, || {
        world.decide("east.toml");
        world.decide("west.toml");
        let misled = RunningNode::start(&west.dir);
        wait_for(&misled, "the node is running node=3");
        misled
    });
    world.decide("west.toml");
    *relay.lock().unwrap() = Passes::Everything;
    wait_for(&misled, "added to the node list slot=2");
}
