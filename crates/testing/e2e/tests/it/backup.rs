//! Copies of a running node's ledger.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::{Child, Command};
use std::time::SystemTime;

use synod_e2e::{Sandbox, run, synod, wait_until};
use tempfile::NamedTempFile;

/// The exit status of a backup that the network could not confirm.
pub const NOT_CONFIRMED: i32 = 3;

/// The largest message. A chunk file has room for five hundred.
const MESSAGE_BYTES: usize = 64 << 10;

#[test]
fn backups_of_running_nodes_add_only_what_is_new() {
    let sandbox = Sandbox::with_arguments(&["--nodes", "1"]);
    let copy = sandbox.dir.with_file_name("copy");
    let target = copy.to_string_lossy().into_owned();
    let mut client = sandbox.client(0);
    let mut write = |keys: std::ops::Range<u64>| {
        let mut last = String::new();
        for key in keys {
            let answer = client.put(&format!("/app/log/{key}"), "x".repeat(MESSAGE_BYTES)).expect("the node answers");
            assert_eq!(answer.status, 200, "{}", answer.text());
            last = answer.header("synod-txid").expect("a write has an ID").to_owned();
        }
        last
    };
    let backup = || sandbox.synod(&["backup", &target, "--json"]).succeeded().json();

    let last = write(0..1_100);
    let first = backup();
    assert_eq!(first["last"], last);
    verify(&copy);
    let before = files(&copy);
    assert!(before.len() >= 3, "{before:?}");

    let last = write(1_100..1_120);
    let second = backup();
    assert_eq!(second["last"], last);
    assert!(second["bytes"].as_u64() < first["bytes"].as_u64(), "{first} {second}");
    verify(&copy);
    let after = files(&copy);
    let oldest = before.keys().find(|name| name.starts_with("ledger_")).expect("there are files");
    assert_eq!(after[oldest], before[oldest], "a file without new records is not written again");
    sandbox.stop();
}

#[test]
fn a_backup_succeeds_only_with_all_that_the_network_has() {
    let sandbox = Sandbox::with_arguments(&["--nodes", "1"]);
    let at = |line: &str| sandbox.shell(&format!("cd $SYNOD_DIR && {line}"));
    let refused = |line: &str, cause: &str| {
        let refused = at(line);
        assert!(refused.status == 1 && refused.stderr.contains(cause), "{line}: {refused:?}");
    };
    let id = at("echo deed > deed; synod payload put deed --holder member-1").succeeded().stdout.trim().to_owned();
    let file = format!("payloads/{id}.sealed");
    at("synod backup good && cp -r node-1/ledger stopped").succeeded();

    at(&format!("printf XXXX | dd of=node-1/ledger/{file} seek=4 bs=1 conv=notrunc")).succeeded();
    refused("synod backup lacking", &format!("lacks {file}"));
    refused("synod ledger verify lacking", &format!("lacks {file}"));
    assert!(!sandbox.dir.join("lacking/backup.json").exists());
    assert_eq!(at("synod backup good --json").succeeded().json()["payloads"]["missing"], 1);

    // The node has no file whose removal it could record.
    at(&format!("synod payload delete {id} --yes && synod backup good && synod backup lacking")).succeeded();
    assert!(!sandbox.dir.join("good").join(&file).exists());

    refused("synod backup behind --node stopped", "but the network has committed");
    sandbox.decide("action = 'set_share_key'\nid = 'member-1'");
    refused("synod backup good", "must register a share key");
}

#[test]
fn a_content_that_was_never_sent_fails_no_backup() {
    let sandbox = Sandbox::with_arguments(&["--nodes", "1"]);
    let at = |line: &str| sandbox.shell(&format!("cd $SYNOD_DIR && {line}"));
    at("echo deed > deed; synod payload put deed --holder member-1").succeeded();
    let holders = at("synod payload list --json").succeeded().json()["payloads"][0]["holders"].take();
    let record = serde_json::json!({"digest": "07".repeat(32), "size": 40, "holders": holders});
    let created = sandbox.client(0).post("/app/payloads", record.to_string()).unwrap().json();

    let backup = at("synod backup copy --json && synod ledger verify copy >&2").succeeded();
    assert!(backup.stderr.contains(&format!("no content for the payloads {}:", created["id"])), "{backup:?}");
    assert_eq!(backup.json()["payloads"]["stored"], 1);
}

#[test]
fn a_copy_keeps_to_the_owner_of_its_node() {
    let sandbox = Sandbox::with_arguments(&["--nodes", "2"]);
    let at = |line: &str| sandbox.shell(&format!("cd $SYNOD_DIR && {line}"));
    at("synod backup copy --node node-1").succeeded();
    let before = files(&sandbox.dir.join("copy"));
    let refused = at("synod backup copy --node node-2");
    assert!(refused.status == 1 && refused.stderr.contains("the backup of another organisation"), "{refused:?}");
    assert_eq!(files(&sandbox.dir.join("copy")), before);

    // A ledger outside its node's directory has no certificate that names the slot.
    let unknown = at("synod backup other --node copy");
    assert!(unknown.status != 0 && unknown.stderr.contains("the node's owner is unknown"), "{unknown:?}");

    let dir = sandbox.dir.display().to_string();
    let _stopped = sandbox.stop();
    let refused = run(["backup", &format!("{dir}/copy"), "--node", &format!("{dir}/node-2")]);
    assert!(refused.status == 1 && refused.stderr.contains("the backup of node 1"), "{refused:?}");
}

#[test]
fn a_recovery_takes_its_owners_payloads_from_all_copies() {
    let sandbox = Sandbox::with_arguments(&["--nodes", "2"]);
    let at = |line: &str| sandbox.shell(&format!("set -e; cd $SYNOD_DIR; {line}"));
    let put = |holders: &str| {
        let id = at(&format!("echo deed > deed; synod payload put deed {holders}")).succeeded().stdout;
        format!("{}.sealed", id.trim())
    };
    let own = put("--holder member-1");
    at("synod backup first --node node-1").succeeded();
    put("--holder member-2");
    let shared = put("--holder member-1 --holder member-2");
    at("synod backup second --node node-2
        synod node vouch --dir rescue --issuer members/member-1
        synod node init --dir rescue --name rescue --owner members/member-1.crt --address rescue.test:7000 \
            --client-address 127.0.0.1:0 --peer-address 127.0.0.1:0 > rescue.toml
        synod recover plan --ledger first --ledger second --node rescue.toml --out plan.json
        for n in 1 2; do
            synod recover approve plan.json --ledger second --identity members/member-$n --share-key members/member-$n.share \
                --out $n.json --yes
        done")
    .succeeded();

    // The key of the owner's node opens its saved constitution too, and that of another node does not.
    let approve = "synod recover approve plan.json --constitution first/constitution.toml --out by-node.json --yes";
    assert!(at(&format!("{approve} --node node-2")).stderr.contains("opens only with"));
    at(&format!("{approve} --node node-1")).succeeded();

    let refused = at("synod recover finish plan.json --ledger second --dir rescue 1.json 2.json");
    assert!(refused.status == 1 && refused.stderr.contains("only the new node's owner holds"), "{refused:?}");
    // Even root cannot create a file where a directory is. So the copy behaves as a read-only one would for a node.
    at("mkdir second/lock; synod recover finish plan.json --ledger first --ledger second --dir rescue 1.json 2.json")
        .succeeded();
    let restored: BTreeSet<_> = files(&sandbox.dir.join("rescue/ledger/payloads")).into_keys().collect();
    assert_eq!(restored, [own, shared].into());

    for step in ["plan --node rescue.toml", "approve plan.json --identity members/member-3 --yes"] {
        let refused = at(&format!("synod recover {step} --ledger first --ledger second --out again.json"));
        assert!(refused.status == 1 && refused.stderr.contains("the network was recovered"), "{refused:?}");
    }
}

#[test]
fn a_backup_closes_the_copy_of_an_earlier_release() {
    let sandbox = Sandbox::with_arguments(&["--nodes", "1"]);
    let as_before = "rm copy/contents.txt && chmod 755 copy && synod constitution show > copy/constitution.toml";
    let back_up = format!("cd $SYNOD_DIR && synod backup copy && {as_before} && synod backup copy");
    sandbox.shell(&back_up).succeeded();
    let copy = sandbox.dir.join("copy");
    assert!(!fs::read_to_string(copy.join("constitution.toml")).unwrap().contains("member-1"));
    assert_eq!(fs::metadata(&copy).unwrap().mode() & 0o777, 0o700);
}

#[test]
fn a_schedule_outlasts_failures_and_restarts() {
    let sandbox = Sandbox::with_arguments(&["--nodes", "1"]);
    let copy = sandbox.dir.with_file_name("copy");
    let start = || ScheduledBackup::start(&sandbox, &copy.to_string_lossy(), "1s", &[]);
    let backup = start();
    backup.wait_for_success_after(0);
    assert!(!fs::read_to_string(copy.join("constitution.toml")).unwrap().contains("member-1"));
    assert_eq!(fs::metadata(&copy).unwrap().mode() & 0o777, 0o700);

    // While another process has the lock, each round fails.
    let lock = File::open(&copy).unwrap();
    lock.lock().unwrap();
    wait_until("two rounds fail", || (backup.metric("failures_total") >= 2).then_some(()));
    let last = backup.metric("last_success_timestamp_seconds");
    assert!(backup.said().contains("the next attempt begins in 1s"), "{}", backup.said());
    backup.stop();
    let backup = start();
    wait_until("a round fails", || (backup.metric("failures_total") > 0).then_some(()));
    assert_eq!(backup.metric("last_success_timestamp_seconds"), last);

    drop(lock);
    backup.wait_for_success_after(last);
}

/// `synod backup --every` for the first node of a sandbox.
pub struct ScheduledBackup {
    child: Child,
    log: NamedTempFile,
    /// Where it serves its metrics.
    pub address: String,
}

impl ScheduledBackup {
    pub fn start(sandbox: &Sandbox, target: &str, interval: &str, variables: &[(String, String)]) -> Self {
        let log = NamedTempFile::new().unwrap();
        let mut command = Command::new(synod());
        command.args(["backup", target, "--every", interval, "--metrics", "127.0.0.1:0"]);
        command.env("SYNOD_NODES", &sandbox.network_file).envs(variables.iter().cloned());
        command.stdout(log.as_file().try_clone().unwrap()).stderr(log.as_file().try_clone().unwrap());
        let mut backup = Self { child: command.spawn().unwrap(), log, address: String::new() };
        backup.address = wait_until("the backup serves its metrics", || {
            Some(backup.said().split_once("http://")?.1.split_once("/metrics")?.0.to_owned())
        });
        backup
    }

    pub fn said(&self) -> String {
        fs::read_to_string(self.log.path()).unwrap()
    }

    pub fn metric(&self, name: &str) -> u64 {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let start = format!("synod_backup_{name} ");
        response.lines().find_map(|line| line.strip_prefix(&start)).expect(&response).parse().unwrap()
    }

    /// Returns the time of that backup.
    pub fn wait_for_success_after(&self, time: u64) -> u64 {
        wait_until("a backup is complete", || {
            Some(self.metric("last_success_timestamp_seconds")).filter(|last| *last > time)
        })
    }

    fn stop(mut self) {
        synod_tools::kill("-TERM", [self.child.id()]);
        assert!(self.child.wait().unwrap().success(), "{}", self.said());
    }
}

impl Drop for ScheduledBackup {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
        if std::thread::panicking() {
            eprintln!("the backup said:\n{}", self.said());
        }
    }
}

fn verify(copy: &Path) {
    run(["ledger".as_ref(), "verify".as_ref(), copy.as_os_str()]).succeeded();
}

/// The files and when each was written.
fn files(copy: &Path) -> BTreeMap<String, SystemTime> {
    let entries = fs::read_dir(copy).expect("the copy exists").map(|entry| entry.expect("an entry is readable"));
    let written =
        |entry: &fs::DirEntry| entry.metadata().and_then(|metadata| metadata.modified()).expect("it has a time");
    entries.map(|entry| (entry.file_name().to_string_lossy().into_owned(), written(&entry))).collect()
}
