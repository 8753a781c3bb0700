//! What an operator does to a node in a directory, done to virtual machines while a client writes.

use std::io::Write;
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;

use synod_crypto::ActorKey;

use super::*;
use crate::migration::scenarios::continue_disk;

/// The last release has written the disk.
#[test]
fn a_new_image_continues_a_released_disk() {
    let _lock = lock_heavy_tests();
    continue_disk(|node, use_node| {
        let image = build_image(synod(), &node.dir.with_file_name("image"));
        let machine = Machine::start(node, &image);
        use_node();
        machine.wait_for(FROM_SNAPSHOT, 1);
        machine.stop();
    });
}

#[test]
#[ignore = "boots seven emulated machines"]
fn three_machines_lose_no_write_to_their_maintenance() {
    let sandbox = Sandbox::start();
    let identity = sandbox.identity.clone();
    synod_in(&sandbox.dir, "node auditor-key --dir node-1 --out auditor.key");
    let stopped = sandbox.stop();
    for node in &stopped.nodes {
        node.configure([("disk_reserve_mib", 50.into())]);
        fs::write(node.dir.join("operator.key"), ActorKey::generate().expose_pem().as_bytes()).unwrap();
    }
    let _lock = lock_heavy_tests();
    let image = build_image(synod(), &stopped.dir.join("image"));
    let machines: Vec<_> = stopped.nodes.iter().map(|node| Machine::start(node, &image)).collect();
    machines.iter().for_each(Machine::wait_until_running);
    let connect = |node: &Node| Client::connect(&node.address, &identity).ok();
    let mut acknowledged = Vec::new();
    let machines = thread::scope(|scope| {
        let maintenance = scope.spawn(|| maintain(&stopped, machines, &connect));
        let mut keys = 1..;
        for node in stopped.nodes.iter().cycle().take_while(|_| !maintenance.is_finished()) {
            thread::sleep(Duration::from_millis(200));
            let Some(mut client) = connect(node) else { continue };
            let put =
                |key: &u64| client.put(&format!("/app/log/{key}"), key.to_string()).is_ok_and(|put| put.status == 200);
            acknowledged.extend(keys.by_ref().take(10).take_while(put));
        }
        maintenance.join().unwrap()
    });
    println!("{} writes were acknowledged", acknowledged.len());
    let last = acknowledged.last().expect("some writes succeed");
    for node in &stopped.nodes {
        let mut client = wait_within(EMULATION_TIME_MAX, "the node has the last write", || {
            let mut client = connect(node)?;
            (client.get(&format!("/app/log/{last}")).ok()?.status == 200).then_some(client)
        });
        for key in &acknowledged {
            assert_eq!(client.get(&format!("/app/log/{key}")).unwrap().text(), key.to_string());
        }
    }
    machines.into_iter().for_each(Machine::stop);
}

/// Returns the machines with the new image.
fn maintain(network: &Stopped, machines: Vec<Machine>, connect: &impl Fn(&Node) -> Option<Client>) -> Vec<Machine> {
    let synod = |words: &str| synod_in(&network.dir, words).stdout;
    let wait_until_ready = |node: &Node| {
        wait_within(EMULATION_TIME_MAX, "the node is ready", || {
            (connect(node)?.get("/readiness").ok()?.status == 200).then_some(())
        });
    };
    network.nodes.iter().for_each(wait_until_ready);
    let first = &network.nodes[0];
    let back_up = || {
        synod(&format!("backup copy --node node-1 --vm {}", first.address));
        synod("ledger verify copy");
    };
    back_up();
    synod("ledger audit copy --key auditor.key");

    let log = synod(&format!("image log --dir node-1 --vm {} --level debug", first.address));
    assert!(log.contains("the node is running") && log.contains("level=DEBUG"), "{log}");

    let mut monitor = UnixStream::connect(first.dir.join("monitor")).unwrap();
    monitor.write_all(b"block_resize virtio0 4G\n").unwrap();
    wait_within(EMULATION_TIME_MAX, "the node uses the larger disk", || {
        let metrics = connect(first)?.get("/node/metrics").ok()?.text().to_owned();
        let free = metrics.lines().find_map(|line| line.strip_prefix("synod_disk_free_bytes "))?;
        (free.parse::<u64>().unwrap() > 3 << 30).then_some(())
    });
    drop(monitor);

    fs::write(network.dir.join("bill.txt"), MESSAGE).unwrap();
    let payload = synod("payload put bill.txt --holder member-1");

    let image = build_image(&next_build(&network.dir.join("synod-2")), &network.dir.join("image-2"));
    let mut upgraded = Vec::new();
    for (node, machine) in network.nodes.iter().zip(machines) {
        machine.stop();
        if node.id == 2 {
            quarantine_and_lift(node, &image);
        }
        let machine = Machine::start(node, &image);
        machine.wait_until_admitted(node, network);
        wait_until_ready(node);
        upgraded.push(machine);
    }
    assert_eq!(synod(&format!("payload get {}", payload.trim())), MESSAGE);
    back_up();
    upgraded
}

/// Leaves the mark of a failed sync, and follows the hint of the next boot.
fn quarantine_and_lift(node: &Node, image: &Path) {
    let disk = File::options().write(true).open(node.dir.join("disk")).unwrap();
    disk.write_all_at(b"2030-01-02T03:04:05Z  cannot sync\n", 2 << 20).unwrap();
    fs::write(node.dir.join("lift-quarantine"), "2029-01-01T00:00:00Z\n").unwrap();
    let mut refused = Machine::start(node, image);
    refused.wait_for("echo 2030-01-02T03:04:05Z > lift-quarantine", 1);
    refused.command.wait().unwrap();
    fs::write(node.dir.join("lift-quarantine"), "2030-01-02T03:04:05Z\r\n").unwrap();
}
