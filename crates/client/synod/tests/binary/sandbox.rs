//! The sandbox with real processes. The e2e crate tests the networks in it.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use synod_tools::kill;

use crate::text;

fn sandbox(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    command.arg("sandbox").args(arguments).env_remove("SYNOD_NODES");
    command
}

/// Runs `line` in a sandbox of one node in `dir`.
fn exec(dir: &Path, line: &str) -> Output {
    sandbox(&["--nodes", "1", "--dir", dir.to_str().unwrap(), "--exec", line]).output().unwrap()
}

/// Waits for a condition.
fn wait_for<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let end = Instant::now() + Duration::from_secs(30);
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < end, "timeout: {what}");
        thread::sleep(Duration::from_millis(20));
    }
}

fn pid_of_node(dir: &Path) -> Option<u32> {
    fs::read_to_string(dir.join("node-1/pid")).ok()?.trim().parse().ok()
}

fn runs(pid: u32) -> bool {
    // A process that has ended and was not waited for yet is a zombie.
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit(')').next().and_then(|rest| rest.split_whitespace().next().map(|state| state != "Z")).unwrap_or(false)
}

/// A sandbox that runs until it is told to stop, with its node's process id.
fn running(dir: &Path) -> (Child, u32) {
    let mut command = sandbox(&["--nodes", "1", "--rpc-port", "0", "--json", "--dir", dir.to_str().unwrap()]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
    let shown: serde_json::Value = serde_json::from_str(&line).unwrap();
    assert_eq!(shown["accounts"].as_array().unwrap().len(), 10);
    assert_eq!(shown["service_digest"].as_str().unwrap().len(), 64);
    assert!(shown["rpc_url"].as_str().unwrap().starts_with("http://127.0.0.1:"));
    (child, pid_of_node(dir).unwrap())
}

#[test]
fn a_sandbox_and_its_nodes_end_with_the_terminal() {
    let dir = tempfile::tempdir().unwrap();
    let (mut child, node) = running(dir.path());
    kill("-HUP", [child.id()]);
    assert!(child.wait().unwrap().success());
    assert!(!runs(node));
}

#[test]
fn exec_returns_the_status_of_its_command() {
    let dir = tempfile::tempdir().unwrap();
    let line = "synod log put --key 7 --message hello && synod log get --key 7 && test -f \"$SYNOD_NODES\" \
                && test \"$SYNOD_DIR\" = \"$(dirname \"$SYNOD_NODES\")\" && echo $SYNOD_RPC_URL && exit 7";
    let output = exec(dir.path(), line);
    let stdout = text(&output.stdout);
    assert_eq!(output.status.code(), Some(7), "{stdout}{}", text(&output.stderr));
    assert!(stdout.starts_with("2.2\nhello\nhttp://127.0.0.1:"), "{stdout}");
}

/// The status with which the gateway at `url` answers a page of this `origin`.
fn status_for_page(url: &str, origin: &str) -> String {
    let mut stream = TcpStream::connect(url.trim_start_matches("http://")).unwrap();
    write!(stream, "GET / HTTP/1.1\r\nhost: localhost\r\norigin: {origin}\r\nconnection: close\r\n\r\n").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response.split(' ').nth(1).unwrap().to_owned()
}

#[test]
fn only_local_pages_are_served_unless_one_is_allowed() {
    let pages = ["http://localhost:5173", "https://page.example"];
    for (options, expected) in [(&[][..], ["200", "403"]), (&["--allow-origin", pages[1]][..], ["403", "200"])] {
        let mut command = sandbox(&["--nodes", "1", "--exec", "echo $SYNOD_RPC_URL $SYNOD_MEMBER_3_URL; exec cat"]);
        let mut child = command.args(options).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        let (own, member) = line.trim_end().split_once(' ').unwrap();
        for url in [own, member] {
            assert_eq!(pages.map(|page| status_for_page(url, page)), expected, "{options:?} {url}");
        }
        // This closes the standard input of `cat`.
        assert!(child.wait().unwrap().success());
    }
}

#[test]
fn a_stopped_sandbox_resumes() {
    let dir = tempfile::tempdir().unwrap();
    assert!(exec(dir.path(), "synod log put --key 1 --message kept").status.success());
    let service = fs::read(dir.path().join("service.crt")).unwrap();
    let mistyped = sandbox(&["--identity", "membr", "--exec", "true", "--dir"]).arg(dir.path()).output().unwrap();
    assert!(text(&mistyped.stderr).contains("membr.crt"), "{}", text(&mistyped.stderr));
    let output = exec(dir.path(), "synod log get --key 1");
    assert_eq!(text(&output.stdout), "kept\n", "{}", text(&output.stderr));
    assert_eq!(fs::read(dir.path().join("service.crt")).unwrap(), service);
    let other = sandbox(&["--nodes", "2", "--dir", dir.path().to_str().unwrap(), "--exec", "true"]).output().unwrap();
    assert_eq!(other.status.code(), Some(1));
    assert!(text(&other.stderr).contains("asks for 2, but the existing network has 1"), "{}", text(&other.stderr));

    let resume = |option: &str| {
        sandbox(&["--nodes", "1", option, "--exec", "echo started", "--dir"]).arg(dir.path()).output().unwrap()
    };
    for option in ["--policy=transparent", "--signed-requests"] {
        let refused = resume(option);
        assert!(text(&refused.stderr).contains("differs from the settings"), "{}", text(&refused.stderr));
        assert!(refused.status.code() == Some(1) && refused.stdout.is_empty());
    }
    assert_eq!(text(&resume("--policy=confidential").stdout), "started\n");
}

#[test]
fn without_participants_commands_act_as_the_first_member() {
    let dir = tempfile::tempdir().unwrap();
    let line = "test -f \"$SYNOD_DIR/members/member-5.key\" && test ! -e \"$SYNOD_DIR/members/member-6.key\" \
                && test ! -e \"$SYNOD_DIR/participants\" && grep -c members/member-1 \"$SYNOD_NODES\" \
                && grep -c 'admin = \"public\"' \"$SYNOD_DIR/genesis.toml\" && synod log put --key 7 --message hello";
    let wishes = ["--nodes", "1", "--members", "5", "--participants", "0", "--admin", "public", "--dir"];
    let output = sandbox(&wishes).arg(dir.path()).args(["--exec", line]).output().unwrap();
    assert_eq!(text(&output.stdout), "2\n1\n2.2\n", "{}", text(&output.stderr));
}

#[test]
fn keys_are_readable_by_their_owner_alone() {
    use std::os::unix::fs::PermissionsExt;
    let dir = tempfile::tempdir().unwrap();
    assert!(exec(dir.path(), "true").status.success());
    for file in [
        "platform.key",
        "node-1/slot.key",
        "members/member-1.key",
        "participants/participant-1.key",
        "accounts.json",
        "auditor/admin.key",
    ] {
        let mode = fs::metadata(dir.path().join(file)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{file}");
    }
}

#[test]
fn crashed_nodes_restart_with_their_data() {
    let dir = tempfile::tempdir().unwrap();
    let line = "synod log put --key 1 --message kept; kill -9 $(cat \"$SYNOD_DIR/node-1/pid\"); synod log get --key 1";
    let output = exec(dir.path(), line);
    let stderr = text(&output.stderr);
    assert!(text(&output.stdout).ends_with("kept\n"), "{}{stderr}", text(&output.stdout));
    assert!(stderr.contains("node 1 ended (signal: 9 (SIGKILL)); restarting in"), "{stderr}");
}

#[test]
fn a_directory_is_locked_by_one_sandbox() {
    let dir = tempfile::tempdir().unwrap();
    let (mut child, node) = running(dir.path());
    let second = exec(dir.path(), "true");
    assert_eq!(second.status.code(), Some(1));
    assert!(text(&second.stderr).contains("another sandbox runs in"), "{}", text(&second.stderr));
    kill("-TERM", [child.id()]);
    assert!(child.wait().unwrap().success());
    assert!(!runs(node), "the node stopped before its sandbox did");
    assert!(exec(dir.path(), "true").status.success());
}

#[test]
fn nodes_exit_with_a_killed_sandbox() {
    let dir = tempfile::tempdir().unwrap();
    let (mut child, node) = running(dir.path());
    assert!(runs(node));
    child.kill().unwrap();
    child.wait().unwrap();
    wait_for("the node is gone", || (!runs(node)).then_some(()));
}

#[test]
fn founders_vouch_for_the_nodes_that_they_create() {
    let work = tempfile::tempdir().unwrap();
    let dir = work.path().join("net");
    let synod = |arguments: &[&str]| {
        let output =
            Command::new(env!("CARGO_BIN_EXE_synod")).args(arguments).current_dir(work.path()).output().unwrap();
        assert!(output.status.success(), "{arguments:?}: {}", text(&output.stderr));
    };
    synod(&["identity", "new", "--name", "north", "--ca", "--out", "north"]);
    let constitution = "[network]\nname = 'n'\n[[member]]\nname = 'north'\ncertificate_file = 'north.crt'\n[[adapter]]\nname = 'log'\nsettings = ''\n";
    fs::write(work.path().join("c.toml"), constitution).unwrap();
    let verify = |more: &[&str]| {
        let line = ["--nodes", "1", "--dir", dir.to_str().unwrap(), "--exec", "synod verify node --json; true"];
        let output = sandbox(&[&line, more].concat()).current_dir(work.path()).output().unwrap();
        serde_json::from_slice::<serde_json::Value>(&output.stdout)
            .unwrap_or_else(|_| panic!("{}", text(&output.stderr)))
    };
    let found = verify(&["--constitution", "c.toml", "--identity", "north"]);
    assert_eq!((&found["assurance"], &found["accepted"]), (&"operator-vouched".into(), &1.into()), "{found}");
}
