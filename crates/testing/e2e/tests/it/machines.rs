//! Nodes in virtual machines. QEMU emulates the processor, so this works on every machine.

mod acpi_tables;
mod archive;
mod operations;

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use synod_crypto::{PlatformKey, pem};
use synod_e2e::{
    Client, Finished, Node, Sandbox, Stopped, decide, free_ports, lock_heavy_tests, next_build, run, synod, wait_within,
};
use synod_tee::{Build, Platform};

use crate::secrets::Haystack;

const MESSAGE: &str = "planted-message-for-a-disk-51c0e2";

/// What a node logs when another node has sent it the keys.
const GOT_KEYS: &str = "got the network's keys";

/// What a machine logs when its operator has replaced the endorsements on its disk.
const NEW_ENDORSEMENTS: &str = "passed the new endorsements to the node";

/// What a node logs when it has written a snapshot.
const WROTE_SNAPSHOT: &str = "wrote a snapshot of the state";

/// What a node logs when it continues from a snapshot.
const FROM_SNAPSHOT: &str = "starting from a snapshot";

/// Three emulated machines boot within 20 seconds on two idle cores. On slow ones, a fourth has needed 30 seconds to catch up.
const EMULATION_TIME_MAX: Duration = Duration::from_secs(180);

/// Moves a network into virtual machines. They keep their data when all of them lose power at once, so none can copy it
/// from another. Then a fourth machine joins, keeps the keys that it gets, and is upgraded. Neither the disks nor the network
/// show the data or the keys.
#[test]
fn nodes_in_virtual_machines_keep_and_hide_their_data() {
    let sandbox = Sandbox::with_arguments(&["--record-boundary"]);
    sandbox.client(0).put("/app/log/1", "before").expect("the node answers");
    let identity = sandbox.identity.clone();
    let mut stopped = sandbox.stop();
    // The disks of these machines are small.
    stopped.nodes[0].configure([("snapshot_interval_mib", 1.into()), ("disk_reserve_mib", 100.into())]);
    let _lock = lock_heavy_tests();
    let image = build_image(synod(), &stopped.dir.join("image"));
    let start = || {
        let machines: Vec<_> = stopped.nodes.iter().map(|node| Machine::start(node, &image)).collect();
        machines.iter().for_each(Machine::wait_until_running);
        machines
    };
    let write = |node: &Node, key: u64, message: &str| {
        wait_within(EMULATION_TIME_MAX, "a node accepts a write", || {
            let mut client = Client::connect(&node.address, &identity).ok()?;
            client.put(&format!("/app/log/{key}"), message).ok().filter(|response| response.status == 200)
        });
    };
    let wait_for_message = |node: &Node, key: u64, message: &str| {
        wait_within(EMULATION_TIME_MAX, "the node has the message", || {
            let read = Client::connect(&node.address, &identity).ok()?.get(&format!("/app/log/{key}")).ok()?;
            (read.status == 200 && read.text() == message).then_some(())
        });
    };

    let mut machines = start();
    write(&stopped.nodes[0], 2, MESSAGE);
    (0..24).for_each(|_| write(&stopped.nodes[0], 9, &"x".repeat(60_000)));
    machines[0].wait_for(WROTE_SNAPSHOT, 1);
    drop(machines.remove(0));
    write(&stopped.nodes[1], 3, "by two of three");
    drop(machines);
    let new = new_node(&stopped, &stopped.nodes[..1]);
    let joining = Machine::start(&new, &image);
    let mut machines = start();
    machines[0].wait_for(FROM_SNAPSHOT, 1);
    let replace_endorsements = || {
        let [dir, issuer] =
            [&stopped.nodes[0].dir, &stopped.dir.join("members/member-1")].map(|path| path.display().to_string());
        run(["node", "vouch", "--dir", &dir, "--issuer", &issuer]).succeeded();
        let interface = ["--address", "10.0.2.15", "--prefix", "24", "--gateway", "10.0.2.2"];
        run([&["image", "disk", "--dir", &dir, "--out", &format!("{dir}/disk")], &interface[..]].concat()).succeeded();
    };
    replace_endorsements();
    for node in &stopped.nodes {
        for (key, message) in [(1, "before"), (2, MESSAGE), (3, "by two of three")] {
            wait_for_message(node, key, message);
        }
    }

    // The node created its key in its machine.
    joining.wait_until_admitted(&new, &stopped);
    assert!(joining.log().contains(GOT_KEYS), "{}", joining.log());
    wait_for_message(&new, 2, MESSAGE);
    machines[0].wait_for(NEW_ENDORSEMENTS, 1);
    replace_endorsements();
    drop(joining);
    drop(machines.pop());
    // Two of four cannot write.
    let joined = Machine::start(&new, &image);
    joined.wait_until_running();
    write(&new, 4, "by three of four");
    assert!(joined.log().contains(GOT_KEYS), "disks keep no keys: {}", joined.log());
    let third = Machine::start(&stopped.nodes[2], &image);
    third.wait_until_running();
    machines.push(third);
    joined.stop();

    // Another build cannot read the key of the node, so it creates a new one.
    let next = next_build(&stopped.dir.join("synod-2"));
    let upgraded = Machine::start(&new, &build_image(&next, &stopped.dir.join("image-2")));
    upgraded.wait_until_admitted(&new, &stopped);
    write(&new, 5, "by the next build");
    machines.push(upgraded);
    machines[0].wait_for(NEW_ENDORSEMENTS, 2);
    machines.into_iter().for_each(Machine::stop);
    let secrets = secrets(&stopped);
    stopped.nodes.push(new);
    check_disks(&stopped, &secrets);
    check_network(&stopped, &secrets);
    let [disk, copy] = [stopped.nodes[0].dir.join("disk"), stopped.dir.join("copy")];
    let [disk, copy] = [&disk, &copy].map(|path| path.to_str().expect("paths of tests are text"));
    run(["image", "export", "--disk", disk, "--out", copy]).succeeded();
    run(["ledger", "verify", copy]).succeeded();
    let old = stopped.nodes[0].dir.to_str().expect("paths of tests are text");
    let refused = run(["node", "run", "--dir", old]);
    assert!(refused.status == 77 && refused.stderr.contains("this node runs in a VM"), "{refused:?}");
}

/// As on SEV-SNP and TDX, the key of the new node exists only in its machine.
#[test]
fn a_machine_recovers_a_lost_network() {
    let sandbox = Sandbox::start();
    let written = sandbox.synod(&["log", "put", "--key", "1", "--message", MESSAGE]).succeeded().stdout;
    let path = |name: &str| sandbox.dir.join(name).display().to_string();
    fs::write(path("begin.toml"), "[[action]]\naction = 'begin_epoch'").expect("a file can be written");
    decide(&sandbox.dir, path("begin.toml").as_ref());
    let identity = sandbox.identity.clone();
    let stopped = sandbox.stop();
    let _lock = lock_heavy_tests();
    let path = |name: &str| stopped.dir.join(name).display().to_string();
    let rescue = new_node(&stopped, &[]);
    assert_eq!(run(["backup", &path("copy"), "--node", &path("node-1")]).status, crate::backup::NOT_CONFIRMED);
    assert_eq!(run(["backup", &path("node-4/ledger"), "--node", &path("copy")]).status, crate::backup::NOT_CONFIRMED);
    stopped.nodes.iter().for_each(|node| fs::remove_dir_all(&node.dir).expect("a directory can be removed"));
    let machine = Machine::start(&rescue, &build_image(synod(), &stopped.dir.join("image")));
    machine.wait_for("waiting for the approvals of a recovery", 1);

    let proposal = run(["image", "proposal", "--disk", &path("node-4/disk")]).succeeded().stdout;
    fs::write(path("rescue.toml"), proposal).expect("a file can be written");
    let (plan, copy) = (path("plan.json"), path("copy"));
    run(["recover", "plan", "--ledger", &copy, "--node", &path("rescue.toml"), "--out", &plan]).succeeded();
    let approve = |name: &str, option: &str, key: &str| {
        let (out, key) = (path(name), path(&format!("members/{key}")));
        run(["recover", "approve", &plan, "--ledger", &copy, option, &key, "--out", &out, "--yes"]).succeeded();
        out
    };
    let shares = [1, 2].map(|n| approve(&format!("share-{n}.json"), "--share-key", &format!("member-{n}.share")));
    let votes = [1, 2].map(|n| approve(&format!("vote-{n}.json"), "--identity", &format!("member-{n}")));
    let finish = |files: &[String]| {
        run(["recover", "finish", &plan, "--dir", &path("node-4")].into_iter().chain(files.iter().map(String::as_str)))
    };
    let refusal = finish(&[&shares[..1], &votes[..]].concat()).stderr;
    assert!(refusal.contains("1 of 2 needed shares"), "{refusal}");
    finish(&[&shares[..], &votes[..1]].concat()).succeeded();
    machine.wait_for("the approvals do not continue this ledger", 1);
    finish(&[shares, votes].concat()).succeeded();
    machine.wait_until_running();

    wait_within(EMULATION_TIME_MAX, "the node serves the old data, and accepts more", || {
        let mut client = Client::connect(&rescue.address, &identity).ok()?;
        client.get("/app/log/1").ok().filter(|read| read.text() == MESSAGE)?;
        client.get(&format!("/node/receipt/{}", written.trim())).ok().filter(|receipt| receipt.status == 200)?;
        client.put("/app/log/2", "after").ok().filter(|response| response.status == 200)
    });
    machine.stop();
}

/// Boots the image under `kernel_probe.c`, which asks the kernel for the cipher as the driver of SEV-SNP does.
#[test]
fn the_kernel_has_aes_gcm_and_stores_no_panic_log() {
    let _lock = lock_heavy_tests();
    let folder = tempfile::tempdir().expect("a directory can be created");
    let image = build_image(synod(), &folder.path().join("image"));
    let output = |command: &mut Command| {
        Finished::from(command.current_dir(&image).output().expect("the program starts")).succeeded().stdout
    };
    let read = |name: &str| fs::read(image.join(name)).expect("the file exists");
    fs::write(image.join("probe.c"), include_str!("kernel_probe.c")).expect("a file can be written");
    output(synod_tools::command("cc").args(["probe.c", "-o", "probe"]));
    let extract = "dpkg-deb --fsys-tarfile \"$0\" | tar -x --transform 's,.*/,,' --no-anchored \"$@\"";
    let modules = ["af_alg.ko.xz", "algif_aead.ko.xz"];
    output(Command::new("sh").args(["-c", extract]).arg(kernel_package()).args(modules));
    let mut initrd = read("initrd");
    for name in modules.into_iter().chain(["probe"]) {
        append_file(&mut initrd, name, &read(name));
    }
    fs::write(image.join("initrd"), initrd).expect("a file can be written");

    let measurement: serde_json::Value = serde_json::from_slice(&read("measurement.json")).expect("it is JSON");
    let command_line = format!("{} rdinit=/probe", measurement["command_line"].as_str().expect("a text"));
    let log = output(
        Command::new("timeout")
            .arg(EMULATION_TIME_MAX.as_secs().to_string())
            .arg(synod_tools::command("qemu-system-x86_64").get_program())
            .args(["-nodefaults", "-no-reboot", "-display", "none", "-serial", "stdio"])
            .args(["-accel", "tcg", "-cpu", "EPYC", "-m", "1024"])
            .args(["-kernel", "vmlinuz", "-initrd", "initrd", "-append", &command_line]),
    );
    assert!(log.contains("gcm(aes): missing, then allocated") && !log.contains("was not loaded"), "{log}");
    assert!(log.contains("(ERST) support is disabled"), "{log}");
}

/// Appends an executable file to an initial file system, in the format `newc` of cpio.
fn append_file(initrd: &mut Vec<u8>, name: &str, content: &[u8]) {
    let fields = [0, 0o100_555, 0, 0, 1, 0, content.len(), 0, 0, 0, 0, name.len() + 1, 0];
    let header = format!("070701{}{name}\0", fields.map(|field| format!("{field:08x}")).concat());
    for part in [header.as_bytes(), content] {
        initrd.extend_from_slice(part);
        initrd.resize(initrd.len().next_multiple_of(4), 0);
    }
}

/// A node that creates its key in its machine, and knows these peers.
fn new_node(network: &Stopped, peers: &[Node]) -> Node {
    let path = |name: &str| network.dir.join(name).display().to_string();
    let setting = |node: &Node, key: &str| {
        let config = fs::read_to_string(node.dir.join("node.toml")).expect("the node has settings");
        config.parse::<toml::Table>().expect("it is TOML")[key].as_str().expect("a text").to_owned()
    };
    let id = setting(&network.nodes[0], "network");
    let peers: Vec<_> =
        peers.iter().map(|peer| format!("--peer={}={}", peer.id, setting(peer, "peer_address"))).collect();
    let [client, peer] = free_ports().map(|port| format!("127.0.0.1:{port}"));
    let arguments = [
        ["--dir", &path("node-4")],
        ["--name", "the-new-node"],
        ["--owner", &path("members/member-1.crt")],
        ["--address", &client],
        ["--client-address", &client],
        ["--peer-address", &peer],
        ["--network", &id],
    ];
    let init = [&["node", "init", "--keys-at-start"], arguments.as_flattened()].concat();
    run(init.into_iter().chain(peers.iter().map(String::as_str))).succeeded();
    assert!(!network.dir.join("node-4/slot.key").exists(), "its machine creates the key");
    let node = Node { id: 4, address: client, dir: network.dir.join("node-4") };
    node.configure([("record_boundary", RECORDING.into())]);
    node
}

/// Runs `synod` with these words in `dir`. It must succeed.
fn synod_in(dir: &Path, words: &str) -> Finished {
    let mut command = Command::new(synod());
    command.args(words.split(' ')).current_dir(dir).env("SYNOD_NODES", "network.json");
    Finished::from(command.output().expect("the program starts")).succeeded()
}

/// Builds the image of a build of `synod`.
fn build_image(program: &Path, image: &Path) -> PathBuf {
    let kernel = kernel_package();
    let build = |preloaded: &str| {
        let mut command = Command::new(program);
        command.env("LD_PRELOAD", preloaded);
        command.args(["image", "build", "--json", "--kernel"]).arg(&kernel).arg("--out").arg(image);
        Finished::from(command.output().expect("the program starts")).succeeded().json()
    };
    // Earlier releases have taken all libraries of the building process.
    let other_library = if program == synod() { "libdl.so.2" } else { "" };
    assert_eq!(build(other_library), build(""), "the same parts give the same image");
    image.to_owned()
}

/// Where the first image leaves its kernel. Later runs of the tests use the same one, without a network.
fn kernel_package() -> PathBuf {
    synod_tools::folder("kernel").join("kernel.deb")
}

/// A running virtual machine. It loses power when this is dropped.
struct Machine {
    command: Child,
    pid_file: PathBuf,
    log: PathBuf,
}

impl Machine {
    fn start(node: &Node, image: &Path) -> Self {
        // Fails with a hint if it is missing.
        synod_tools::command("qemu-system-x86_64");
        let log = node.dir.join("log");
        // Each start begins a new recording.
        let recording = node.dir.join(RECORDING);
        if recording.exists() {
            let count = recordings(node).len();
            fs::rename(&recording, node.dir.join(format!("{RECORDING}-{count}"))).expect("a file can be renamed");
        }
        let output = File::create(&log).expect("a file can be created");
        let command = Command::new(synod())
            .args([
                "image",
                "run",
                "--accelerator",
                "tcg",
                "--disk-gib",
                "1",
                "--memory-mib",
                "1024",
                "--processors",
                "1",
            ])
            .arg("--image")
            .arg(image)
            .arg("--dir")
            .arg(&node.dir)
            .stdout(output.try_clone().expect("a file can be opened twice"))
            .stderr(output)
            .stdin(Stdio::null())
            .spawn()
            .expect("the synod binary starts");
        let pid_file = node.dir.join("pid");
        Self { command, pid_file, log }
    }

    fn wait_until_running(&self) {
        self.wait_for("the node is running", 1);
    }

    /// Waits until the node has created a key, and lets members accept it.
    fn wait_until_admitted(&self, node: &Node, network: &Stopped) {
        self.wait_for("not in the node list yet", 1);
        let disk = node.dir.join("disk").display().to_string();
        let proposal = network.dir.join("proposal.toml");
        let printed = run(["image", "proposal", "--disk", &disk]).succeeded().stdout;
        fs::write(&proposal, printed).expect("a file can be written");
        decide(&network.dir, &proposal);
        self.wait_until_running();
    }

    fn wait_for(&self, line: &str, count: usize) {
        let deadline = Instant::now() + EMULATION_TIME_MAX;
        while self.log().matches(line).count() < count {
            assert!(Instant::now() < deadline, "the log lacks {count} lines {line:?} after {EMULATION_TIME_MAX:?}");
            thread::sleep(Duration::from_millis(100));
        }
    }

    fn log(&self) -> String {
        fs::read_to_string(&self.log).expect("the log is text")
    }

    /// Turns the machine off, and waits until its node has stopped in good order.
    fn stop(mut self) {
        synod_tools::kill("-TERM", [self.command.id()]);
        let status = self.command.wait().expect("the command is our child");
        let is_orderly = self.log().contains("the node ended: exit status: 0");
        assert!(status.success() && is_orderly, "{status}: {}", self.log());
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if self.command.try_wait().is_ok_and(|status| status.is_none()) {
            let pid = fs::read_to_string(&self.pid_file).ok().and_then(|text| text.trim().parse().ok());
            match pid {
                Some(pid) => synod_tools::kill("-9", [pid]),
                None => drop(self.command.kill()),
            }
            let _ = self.command.wait();
        }
        if thread::panicking() {
            eprintln!("{}:\n{}", self.log.display(), self.log());
        }
    }
}

/// The message, and the raw bytes of all keys of the stopped nodes, with their names.
fn secrets(network: &Stopped) -> Vec<(String, Vec<u8>)> {
    let text = fs::read_to_string(network.dir.join("platform.key")).expect("the network has a platform");
    let key = PlatformKey::from_pem(&text).expect("it is a key");
    let platform = Platform::new(key, Vec::new(), Build::of_file(synod()).expect("the program is readable"));
    // The scalar in PKCS #8.
    let scalar = |der: &[u8]| der[36..68].to_vec();
    let mut secrets = vec![
        ("the message".to_owned(), MESSAGE.into()),
        ("the platform's key".to_owned(), scalar(&pem::decode("PRIVATE KEY", &text).expect("PEM"))),
        ("a key in PEM".to_owned(), b"PRIVATE KEY".into()),
    ];
    let admin = fs::read_to_string(network.dir.join("auditor/admin.key")).expect("the sandbox leaves it");
    secrets.push(("the session key".into(), pem::decode("SYNOD AUDITOR KEYS V1", &admin).expect("PEM")[4..].into()));
    for node in &network.nodes {
        let sealed = fs::read(node.dir.join("slot.key")).expect("the node has its key");
        let key = platform.unseal("slot key", &sealed).expect("this platform has sealed it");
        let key = pem::decode("PRIVATE KEY", &String::from_utf8_lossy(&key)).expect("PEM");
        secrets.push((format!("the key of node {}", node.id), scalar(&key)));
    }
    secrets
}

/// The disks contain the ledgers, but no secret.
fn check_disks(network: &Stopped, secrets: &[(String, Vec<u8>)]) {
    for node in &network.nodes {
        let disk = Haystack::new(without_operator_key(used(&node.dir.join("disk"))));
        assert_eq!(disk.form_of(b"SYNODLOG"), Some("plain bytes"), "the disk contains a ledger");
        for (name, secret) in secrets {
            assert_eq!(disk.form_of(secret), None, "the disk of node {} shows {name}", node.id);
        }
    }
}

/// Erases the one key in the settings that the operator has put there. It opens no data.
fn without_operator_key(mut disk: Vec<u8>) -> Vec<u8> {
    let field = b"\"operator.key\": \"";
    let starts: Vec<_> = (0..disk.len()).filter(|at| disk[*at] == b'"' && disk[*at..].starts_with(field)).collect();
    for start in starts {
        disk[start + field.len()..].iter_mut().take_while(|byte| **byte != b'"').for_each(|byte| *byte = 0);
    }
    disk
}

/// What the machines sent and received contains no secret, from their first start on.
fn check_network(network: &Stopped, secrets: &[(String, Vec<u8>)]) {
    for node in &network.nodes {
        let recordings = recordings(node);
        assert!(recordings.len() >= 3, "{recordings:?}");
        for recording in recordings {
            let sent = Haystack::new(fs::read(&recording).expect("the recording is readable"));
            let hello = sent.form_of(b"synod-peer/");
            assert_eq!(hello, Some("plain bytes"), "{} contains the start of connections", recording.display());
            for (name, secret) in secrets {
                assert_eq!(sent.form_of(secret), None, "{} shows {name}", recording.display());
            }
        }
    }
}

fn recordings(node: &Node) -> Vec<PathBuf> {
    let files = fs::read_dir(&node.dir).expect("the node has a directory").map(|entry| entry.expect("readable").path());
    files.filter(|file| file.file_name().is_some_and(|name| name.to_string_lossy().starts_with(RECORDING))).collect()
}

/// The file that receives what a node sends and receives, in its directory.
const RECORDING: &str = "boundary";

/// The parts of a disk that are not zero.
fn used(disk: &Path) -> Vec<u8> {
    let (mut file, mut part, mut used) = (File::open(disk).expect("the disk exists"), vec![0; 1 << 16], Vec::new());
    let zeros = part.clone();
    while file.read_exact(&mut part).is_ok() {
        if part != zeros {
            used.extend_from_slice(&part);
        }
    }
    used
}
