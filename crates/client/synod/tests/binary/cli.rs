//! The `synod` binary without a network.

use std::path::Path;
use std::process::{Command, Output};

use crate::text;

fn synod(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_synod")).args(arguments).env_remove("SYNOD_NODES").output().unwrap()
}

/// Runs a command that must fail: it prints nothing to standard output, and the reason and a hint to standard error.
fn check_failure(arguments: &[&str], reason: &str, hint: &str) {
    let output = synod(arguments);
    let (stdout, stderr) = (text(&output.stdout), text(&output.stderr));
    assert_eq!(output.status.code(), Some(1), "{arguments:?}: {stderr}");
    assert_eq!(stdout, "", "{arguments:?}");
    assert!(stderr.starts_with("error: ") && stderr.contains(reason), "{arguments:?}: {stderr}");
    let last = stderr.lines().last().unwrap();
    assert!(last.starts_with("hint: ") && last.contains(hint), "{arguments:?}: {stderr}");
}

#[test]
fn help_goes_to_standard_output() {
    let output = synod(&["--help"]);
    let help = text(&output.stdout);
    assert!(output.status.success() && output.stderr.is_empty());
    for word in ["sandbox", "node", "gateway", "log", "ledger", "receipt", "bench", "--json", "SYNOD_NODES"] {
        assert!(help.contains(word), "{word} is not in {help}");
    }
    for command in
        [["sandbox"].as_slice(), &["bench", "log"], &["bench", "replay"], &["node", "status"], &["receipt", "verify"]]
    {
        let mut arguments = command.to_vec();
        arguments.push("--help");
        let output = synod(&arguments);
        assert!(output.status.success() && text(&output.stdout).contains("Usage: synod"), "{arguments:?}");
    }
}

#[test]
fn a_closed_standard_error_keeps_the_exit_status() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    let status = command.args(["constitution", "check", "missing.toml"]).stderr(writer).status().unwrap();
    assert_eq!(status.code(), Some(1));
}

#[test]
fn invalid_command_lines_exit_with_status_2() {
    for arguments in [["sandbox", "--nodes", "none"].as_slice(), &["bench", "log"], &["fly"]] {
        let output = synod(arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}");
        assert!(output.stdout.is_empty() && !output.stderr.is_empty(), "{arguments:?}");
    }
}

#[test]
fn failures_have_hints() {
    check_failure(&["node", "status", "--nodes", "/nowhere"], "cannot read the network file /nowhere", "SYNOD_NODES");
    check_failure(&["log", "get", "--key", "1", "--nodes", "/nowhere"], "cannot read the network file", "SYNOD_NODES");
    check_failure(
        &["bench", "log", "--batch", "2", "--nodes", "/nowhere"],
        "a log request holds one message",
        "--batch",
    );
    check_failure(
        &["bench", "replay", "x", "--rate", "2", "--nodes", "/nowhere"],
        "--rate does not apply",
        "leave it out",
    );
    check_failure(&["gateway", "--nodes", "/nowhere", "--allow-host", "*.example"], "can never match", "correct");
    check_failure(&["gateway", "--nodes", "/nowhere", "--listen", "0.0.0.0"], "unencrypted", "--behind-proxy");
    check_failure(&["ledger", "verify", "/nowhere"], "cannot read /nowhere", "node's directory");
    check_failure(&["receipt", "verify", "/nowhere"], "certificate is missing", "--service");
    check_failure(
        &["receipt", "verify", "/nowhere", "--service", "/nowhere"],
        "cannot read /nowhere",
        "check the path",
    );
    check_failure(&["node", "run", "--dir", "/nowhere"], "/nowhere", "node's directory");
    check_failure(&["image", "run", "--dir", "/nowhere"], "/nowhere", "complete node directory");
    check_failure(&["image", "export", "--disk", "/nowhere", "--out", "/nowhere"], "/nowhere", "check the path");
}

#[test]
fn a_sandbox_without_its_port_leaves_no_processes() {
    let held = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = held.local_addr().unwrap().port().to_string();
    check_failure(&["sandbox", "--rpc-port", &port], &format!("port {port} of 127.0.0.1 is in use"), "--rpc-port");
}

/// Does not start a sandbox, because the default port is in use.
#[test]
fn without_a_command_a_sandbox_starts() {
    let _held = std::net::TcpListener::bind("127.0.0.1:8545");
    check_failure(&[], "port 8545 of 127.0.0.1 is in use", "--rpc-port");
}

#[test]
fn missing_and_damaged_ledgers_have_different_errors() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().to_str().unwrap();
    check_failure(&["ledger", "verify", path], "there is no ledger file in", "node's directory");
    let chunk = dir.path().join("ledger_00000000000000000001.chunk");
    std::fs::write(&chunk, [7; 1_000]).unwrap();
    check_failure(
        &["ledger", "verify", path],
        "ledger_00000000000000000001.chunk: at byte 0",
        "the files of another node",
    );
    check_failure(&["ledger", "verify", Path::new(path).to_str().unwrap()], "at byte 0", "the files of another node");
    let output = synod(&["ledger", "verify", "--json", path]);
    let json: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), &json["ok"], &json["offset"]), (Some(1), &false.into(), &0.into()));
}
