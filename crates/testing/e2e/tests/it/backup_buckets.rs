//! Backups in a real S3 server, and backups of a node whose archive is there.

use std::ffi::OsStr;
use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use synod_e2e::{Finished, Identity, ObjectStorage, RunningNode, Sandbox, StorageMode, free_ports, shell, wait_until};

use crate::backup::ScheduledBackup;
use crate::segments::{client_of, confirm_next_snapshot, first_blocks, with_history};

/// A machine with the credentials of the bucket. Its commands run in the directory `home`.
pub struct Desk<'d> {
    pub home: &'d Path,
    pub storage: &'d ObjectStorage,
}

impl Desk<'_> {
    fn try_run(&self, lines: &str) -> Finished {
        let mut variables = self.storage.variables();
        variables.push(("SYNOD_NODES".into(), self.home.join("network.json").display().to_string()));
        let variables: Vec<_> = variables.iter().map(|(name, value)| (name.as_str(), OsStr::new(value))).collect();
        let finished = shell(&format!("set -e\n{lines}"), self.home, &variables);
        assert_has_no_credentials(&format!("{finished:?}"));
        finished
    }

    pub fn run(&self, lines: &str) -> Finished {
        self.try_run(lines).succeeded()
    }

    fn refused(&self, lines: &str, cause: &str) {
        let finished = self.try_run(lines);
        assert!(finished.status == 1 && finished.stderr.contains(cause), "{finished:?}");
    }

    /// Lets all members approve that the new node `name` continues `copy`. Returns the command that finishes the recovery.
    pub fn approve_recovery(&self, name: &str, copy: &str, constitution: &str) -> String {
        let [client, peer] = free_ports();
        self.run(&format!(
            "synod node vouch --dir {name} --issuer members/member-1
            synod node init --dir {name} --name rescue --owner members/member-1.crt --address 127.0.0.1:{client} \
                --client-address 127.0.0.1:{client} --peer-address 127.0.0.1:{peer} > {name}.toml
            synod recover plan --ledger {copy} --node {name}.toml --out {name}.json
            saved='--constitution {constitution}'
            for n in 1 2 3; do
                synod recover approve {name}.json --ledger {copy} $saved \
                    --identity members/member-$n --share-key members/member-$n.share --out {name}-$n.json --yes
                saved=
            done"
        ));
        format!("synod recover finish {name}.json --ledger {copy} --dir {name} {name}-?.json --json")
    }

    /// Starts the recovered node `name` from its snapshot, checks its first `blocks`, and puts it into the network file.
    pub fn start(&self, name: &str, identity: &Identity, blocks: &str) -> RunningNode {
        let dir = self.home.join(name);
        let node = RunningNode::start(&dir);
        assert_eq!(first_blocks(&mut client_of(&dir, identity)), blocks);
        assert!(
            node.said().contains("starting from a snapshot") && !node.said().contains("whole ledger"),
            "{}",
            node.said()
        );
        let settings: toml::Table = fs::read_to_string(dir.join("node.toml")).unwrap().parse().unwrap();
        let file = self.home.join("network.json");
        let mut network: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        let slot = client_of(&dir, identity).get("/node/status").unwrap().json()["id"].take();
        network["nodes"] =
            json!([{"id": slot, "url": format!("https://{}", settings["client_address"].as_str().unwrap())}]);
        fs::write(file, network.to_string()).unwrap();
        node
    }

    /// Copies the objects below `prefix` into the directory of that name, as `aws s3 sync` does.
    fn download(&self, prefix: &str) {
        let objects = self.storage.objects(prefix);
        for (name, size) in objects.list("").unwrap() {
            let path = self.home.join(prefix).join(&name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, if size == 0 { Default::default() } else { objects.get(&name, 0..size).unwrap() }).unwrap();
        }
    }
}

fn assert_has_no_credentials(output: &str) {
    for credential in [ObjectStorage::ACCESS_KEY_ID, ObjectStorage::SECRET_ACCESS_KEY] {
        assert!(!output.contains(credential), "{output}");
    }
}

/// The names of the first node's chunk files.
fn chunks(sandbox: &Sandbox) -> Vec<String> {
    let entries = fs::read_dir(sandbox.nodes[0].dir.join("ledger")).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.retain(|name| name.ends_with(".chunk"));
    names.sort();
    names
}

/// Writes until the first node has begun a new chunk file, and returns its name.
fn begin_chunk(sandbox: &Sandbox) -> String {
    let earlier = chunks(sandbox).pop();
    let mut client = sandbox.client(0);
    loop {
        client.put("/app/log/2", "x".repeat(60_000)).unwrap();
        if let Some(last) = chunks(sandbox).pop().filter(|last| Some(last) != earlier.as_ref()) {
            return last;
        }
    }
}

#[test]
fn members_recover_from_the_bucket_alone() {
    let storage = ObjectStorage::start();
    let sandbox = with_history(&[]);
    let home = sandbox.dir.clone();
    let url = storage.url("one");
    let desk = Desk { home: &home, storage: &storage };
    let put = |text: &str| {
        let put = desk.run(&format!("echo {text} > bill.txt; synod payload put bill.txt --holder member-1"));
        put.stdout.trim().to_owned()
    };
    let kept = put("kept");
    let deleted = put("deleted");
    let second_chunk = begin_chunk(&sandbox);
    begin_chunk(&sandbox);
    sandbox.decide("action = 'begin_epoch'");
    begin_chunk(&sandbox);
    confirm_next_snapshot(&sandbox);
    let backup = || desk.run(&format!("synod backup {url} --node node-1 --json")).json();
    let first = backup();
    assert_eq!([&first["complete"], &first["constitution"]], [true, true], "{first}");
    assert_eq!(first["payloads"], json!({"stored": 2, "copied": 2, "removed": 0, "missing": 0}));

    desk.run(&format!("synod payload delete {deleted} --yes"));
    let file = home.join(format!("node-1/ledger/payloads/{deleted}.sealed"));
    wait_until("the node has removed the payload", || (!file.exists()).then_some(()));
    let last = backup();
    assert_eq!(last["files"], 1);
    assert_eq!(last["payloads"], json!({"stored": 1, "copied": 0, "removed": 1, "missing": 0}));
    desk.run("synod node auditor-key --dir node-1 --out auditor.key");

    let identity = sandbox.identity.clone();
    let blocks = first_blocks(&mut sandbox.client(0));
    let _stopped = sandbox.stop();
    desk.run("rm -r node-1 node-2 node-3");
    assert_eq!(desk.run(&format!("synod ledger verify {url} --json")).json()["last_signed"], last["last"]);
    desk.run(&format!(
        "synod ledger audit {url} --key auditor.key; synod share show members/member-1.share --ledger {url}"
    ));
    desk.download("one");

    // A new node gets no file that was damaged after the plan.
    let finish = desk.approve_recovery("rescue", &url, &format!("{url}/constitution.toml"));
    let objects = storage.objects("one");
    let intact = fs::read(home.join("one").join(&second_chunk)).unwrap();
    let mut damaged = intact.clone();
    damaged[intact.len() / 2] ^= 1;
    objects.put(&second_chunk, damaged.into()).unwrap();
    desk.refused(&format!("synod recover plan --ledger {url} --node rescue.toml --out damaged.json"), &second_chunk);
    desk.refused(&finish, &second_chunk);
    objects.put(&second_chunk, intact.into()).unwrap();
    let fork = desk.approve_recovery("fork", &url, "one/constitution.toml");
    assert!(desk.run(&finish).json()["snapshot"].is_u64());
    let node = desk.start("rescue", &identity, &blocks);
    assert_eq!(desk.run(&format!("synod payload get {kept}")).stdout, "kept\n");
    assert_ne!(desk.try_run(&format!("synod payload get {deleted}")).status, 0);
    desk.run("synod log put --key 5 --message continued; synod ledger verify rescue");
    drop(node);
    desk.refused(&fork, "the network was recovered");
    let plan = format!("synod recover plan --ledger {url} --node fork.toml --out again.json");
    desk.refused(&plan, "the network was recovered");

    // The downloaded objects are a backup in a directory.
    desk.run(&desk.approve_recovery("local", "one", "one/constitution.toml"));
    let _node = desk.start("local", &identity, &blocks);
    // Commands have pinned the key of the first recovery, which this second one does not know.
    desk.run("cp local/service.crt service.crt");
    assert_eq!(desk.run(&format!("synod payload get {kept}")).stdout, "kept\n");
}

#[test]
fn a_faulty_bucket_fails_rounds_and_loses_nothing() {
    let storage = ObjectStorage::start();
    let sandbox = Sandbox::with_arguments(&["--nodes", "1"]);
    let desk = Desk { home: &sandbox.dir, storage: &storage };
    let url = storage.url("one");
    let start = || ScheduledBackup::start(&sandbox, &url, "1s", &storage.variables());
    let mut backup = start();
    backup.wait_for_success_after(0);

    // A round outlasts an outage that is longer than the three attempts of the bucket's process.
    let failures = backup.metric("failures_total");
    storage.set_mode(StorageMode::Down);
    let before = storage.requests();
    wait_until("the backup repeats a call", || (storage.requests() > before + 3).then_some(()));
    let last = backup.metric("last_success_timestamp_seconds");
    storage.set_mode(StorageMode::Healthy);
    backup.wait_for_success_after(last);
    assert_eq!(backup.metric("failures_total"), failures, "{}", backup.said());

    for mode in [StorageMode::Full, StorageMode::WrongBytes, StorageMode::ShortBytes] {
        sandbox.put(1, &format!("{mode:?}"));
        let failures = backup.metric("failures_total");
        storage.set_mode(mode);
        wait_until("a round fails", || (backup.metric("failures_total") > failures).then_some(()));
        let last = backup.metric("last_success_timestamp_seconds");
        storage.set_mode(StorageMode::Healthy);
        desk.run(&format!("synod ledger verify {url}"));
        backup.wait_for_success_after(last);
        assert_has_no_credentials(&backup.said());
    }

    // Each process is killed one request later than the one before, and leaves its lease behind.
    for requests in 1..20 {
        drop(backup);
        sandbox.put(1, "more");
        let before = storage.requests();
        backup = start();
        wait_until("the backup sends requests", || (storage.requests() >= before + requests).then_some(()));
    }
    drop(backup);
    let last = sandbox.put(1, "last");
    assert_eq!(desk.run(&format!("synod backup {url} --json")).json()["complete"], true);
    assert_eq!(desk.run(&format!("synod ledger verify {url} --json")).json()["last_signed"], last);
    assert!(storage.objects("one").list("leases").unwrap().is_empty());

    let with_credentials = format!("s3://{}:secret@bank/one", ObjectStorage::ACCESS_KEY_ID);
    for command in ["backup", "ledger verify"] {
        assert_eq!(desk.try_run(&format!("synod {command} {with_credentials}")).status, 1);
    }
}

#[test]
fn a_backup_includes_what_its_node_has_archived() {
    let storage = ObjectStorage::start();
    let stopped = with_history(&[]).stop();
    let home = stopped.dir.clone();
    let archive = storage.url("archive");
    let url = storage.url("one");
    fs::write(stopped.nodes[0].dir.join("archive.env"), storage.variables_file()).unwrap();
    stopped.nodes[0].configure([("archive", archive.as_str().into()), ("unarchived_mib", 1.into())]);
    let sandbox = stopped.resume();
    let desk = Desk { home: &home, storage: &storage };
    let second_chunk = begin_chunk(&sandbox);
    begin_chunk(&sandbox);
    // A file stays until the oldest of the node's four snapshots is past it.
    (0..5).for_each(|_| confirm_next_snapshot(&sandbox));
    wait_until("the node has archived a chunk file and history", || {
        let has_history = !storage.objects("archive").list("history").unwrap().is_empty();
        (has_history && !chunks(&sandbox).contains(&second_chunk)).then_some(())
    });
    for target in [archive.clone(), format!("{archive}/backup"), storage.url("")] {
        desk.refused(&format!("synod backup {target} --node node-1"), "the archive of a node");
    }
    desk.refused(&format!("synod backup {archive} --node node-2"), "the archive of a node");
    // These get the credentials from the node's directory.
    let node = sandbox.nodes[0].dir.to_str().unwrap();
    sandbox.synod(&["ledger", "verify", node]).succeeded();
    sandbox.synod(&["ledger", "replay", node]).succeeded();
    assert_eq!(desk.run(&format!("synod backup {url} --node node-1 --json")).json()["complete"], true);

    let identity = sandbox.identity.clone();
    let blocks = first_blocks(&mut sandbox.client(1));
    let _stopped = sandbox.stop();
    let constitution = format!("{url}/constitution.toml");
    desk.run(&desk.approve_recovery("from-node", "node-1", &constitution));
    drop(desk.start("from-node", &identity, &blocks));

    let objects = storage.objects("archive");
    objects.list("").unwrap().iter().for_each(|(name, _)| objects.delete(name).unwrap());
    desk.refused("synod ledger verify node-1", "it is in the node's archive");
    desk.run(&format!("rm -r node-1 node-2 node-3; synod ledger verify {url}"));
    desk.run(&desk.approve_recovery("rescue", &url, &constitution));
    desk.start("rescue", &identity, &blocks);
}
