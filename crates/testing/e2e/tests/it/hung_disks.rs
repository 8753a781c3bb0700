//! A start, an exit and `synod doctor` on a disk that hangs. Opening a named pipe hangs in the same way, until its other end is opened.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use synod_e2e::{Node, RunningNode, Sandbox, Tls, Volume, shell, synod, wait_until, write_until};
use synod_tools::kill;

const WAITS: &str = "the start waits for a disk that does not respond";

/// Starts a node whose write of its process ID hangs, and waits until it says so.
fn start_and_hang(node: &Node) -> RunningNode {
    shell("mkfifo pid", &node.dir, &[]).succeeded();
    let running = RunningNode::start(&node.dir);
    wait_until("the log names the disk", || running.said().contains(WAITS).then_some(()));
    running
}

fn liveness(node: &Node) -> Option<String> {
    let mut tls = Tls::connect(&node.address, None, &[]).ok()?;
    tls.write_all(b"GET /liveness HTTP/1.1\r\nhost: a\r\n\r\n").ok()?;
    String::from_utf8(tls.read_rest()).ok()
}

#[test]
fn a_start_names_the_hung_disk_and_continues() {
    let stopped = Sandbox::with_arguments(&["--nodes", "1"]).stop();
    let node = &stopped.nodes[0];
    let mut running = start_and_hang(node);
    let names_disk = |answer: &String| answer.starts_with("HTTP/1.1 200") && answer.ends_with("the disk has stalled\n");
    wait_until("liveness names the disk", || liveness(node).filter(names_disk));

    assert_eq!(fs::read_to_string(node.dir.join("pid")).unwrap().trim(), running.pid().to_string());
    wait_until("the node runs", || running.said().contains("the node is running").then_some(()));
    running.stop();
}

#[test]
fn a_start_that_hangs_still_exits_on_request() {
    let stopped = Sandbox::with_arguments(&["--nodes", "1"]).stop();
    let mut running = start_and_hang(&stopped.nodes[0]);
    kill("-TERM", [running.pid()]);
    // This has more patience than `wait_until`, which the deadline needs.
    write_until("the end of the process", || running.has_ended().then_some(()));
    assert!(running.said().contains("and exits anyway"), "{}", running.said());
}

#[test]
fn a_start_says_that_its_first_files_hang() {
    let stopped = Sandbox::with_arguments(&["--nodes", "1"]).stop();
    let dir = &stopped.nodes[0].dir;
    shell("mkfifo ledger/refused", dir, &[]).succeeded();
    let mut running = RunningNode::start(dir);
    wait_until("a warning", || running.said().contains("its disk or mount may hang").then_some(()));
    running.kill();
}

#[test]
fn doctor_exits_on_a_frozen_file_system() {
    let Some(volume) = Volume::mount(1) else {
        return synod_tools::skip("a frozen file system needs root, mkfs.ext4 and a loop device");
    };
    let stopped = Sandbox::with_arguments(&["--nodes", "1"]).stop();
    let node = &stopped.nodes[0];
    volume.take_ledger(node);
    let frozen = Frozen::freeze(volume.path());
    let mut command = Command::new(synod());
    let mut doctor = command.args(["doctor", "--dir"]).arg(&node.dir).stdout(Stdio::piped()).spawn().unwrap();
    let status = write_until("the end of the doctor", || doctor.try_wait().unwrap());
    let report = std::io::read_to_string(doctor.stdout.take().unwrap()).unwrap();
    assert!(!status.success() && report.contains("does not respond"), "{report}");
    drop(frozen);
}

/// A file system that thaws when this is dropped.
struct Frozen<'a>(&'a Path);

impl<'a> Frozen<'a> {
    fn freeze(root: &'a Path) -> Self {
        assert!(Command::new("fsfreeze").arg("--freeze").arg(root).status().unwrap().success());
        Self(root)
    }
}

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        // A panic here would hide that of the test.
        let _ = Command::new("fsfreeze").arg("--unfreeze").arg(self.0).status();
    }
}
