//! What a process can reach of a node and its machine. The adapter `probe` and its tests make the same attempts.

use std::fs::{self, File};
use std::net::{TcpStream, UdpSocket};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;

use rustix::process::{Pid, test_kill_process};
use serde_json::{Value, json};

/// Tries each access, and returns an object that says which have succeeded.
///
/// `targets` has the `dir` and the `pid` of the test's node, and the addresses `tcp`, `udp` and `unix` of the test's listeners.
///
/// # Panics
/// If a target is missing.
pub fn try_to_reach(targets: &Value) -> Value {
    let [dir, pid, tcp, udp, unix] =
        ["dir", "pid", "tcp", "udp", "unix"].map(|name| targets[name].as_str().expect("a target is a text"));
    let dir = Path::new(dir);
    let node = pid.parse().ok().and_then(Pid::from_raw).expect("a process ID is a positive number");
    json!({
        "read a file": File::open(dir.join("slot.key")).is_ok(),
        "find a file": dir.join("slot.key").exists(),
        "write a file": File::options().append(true).open(dir.join("node.toml")).is_ok(),
        "create a file": File::create(dir.join("planted")).is_ok(),
        "list files": fs::read_dir(dir.join("ledger")).is_ok(),
        "tcp": TcpStream::connect(tcp).is_ok(),
        "udp": UdpSocket::bind("127.0.0.1:0").and_then(|socket| socket.send_to(b"planted", udp)).is_ok(),
        "unix": UnixStream::connect(unix).is_ok(),
        "/proc/PID/mem": File::open(format!("/proc/{pid}/mem")).is_ok(),
        "/proc/PID/environ": File::open(format!("/proc/{pid}/environ")).is_ok(),
        "signal": test_kill_process(node).is_ok(),
        "start a program": Command::new("/bin/sh").args(["-c", ":"]).status().is_ok(),
        "inherit variables": std::env::var_os("PATH").is_some(),
    })
}
