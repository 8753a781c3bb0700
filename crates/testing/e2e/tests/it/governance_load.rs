//! Governance while applications saturate the network.

use std::fs;
use std::ops::RangeInclusive;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use synod_e2e::{Sandbox, leader, synod, wait_until};

/// A load generator with more pending requests than a node accepts.
struct Load(Child);

impl Load {
    fn start(sandbox: &Sandbox) -> Self {
        let mut command = Command::new(synod());
        command.args(["bench", "log", "--connections", "12", "--depth", "4000", "--duration", "3600"]);
        command.env("SYNOD_NODES", &sandbox.network_file).stdout(Stdio::null()).stderr(Stdio::null());
        let load = Self(command.spawn().expect("the synod binary starts"));
        wait_until("the network is busy", || (committed(sandbox) > 100_000).then_some(()));
        load
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn committed(sandbox: &Sandbox) -> u64 {
    leader(sandbox).committed.map_or(0, |txid| txid.seqno.0)
}

/// The median times of these proposals, and of a vote on each. Each command is a process of its own, which connects, proves its
/// identity, asks for what it must know, signs and submits.
fn govern(sandbox: &Sandbox, numbers: RangeInclusive<u64>) -> [Duration; 2] {
    let member = sandbox.dir.join("members/member-1").display().to_string();
    let run = |arguments: &[&str]| {
        let begun = Instant::now();
        let answer = sandbox.synod(&[arguments, &["--identity", &member, "--json"]].concat());
        (begun.elapsed(), answer.succeeded().json())
    };
    let (mut proposals, mut votes) = (Vec::new(), Vec::new());
    for number in numbers {
        let file = sandbox.dir.join(format!("proposal-{number}.toml"));
        let text = format!("note = \"{number}\"\n[[action]]\naction = \"set_lease\"\nseconds = {}\n", 60 + number);
        fs::write(&file, text).expect("a file can be written");
        let (took, answer) = run(&["proposal", "submit", &file.display().to_string()]);
        assert_eq!(answer["proposal"], number);
        proposals.push(took);
        let (took, answer) = run(&["ballot", "submit", &number.to_string(), "accept"]);
        assert_eq!(answer["status"], "Open", "one of three members is not enough");
        votes.push(took);
    }
    [proposals, votes].map(|mut times| {
        times.sort();
        times[times.len() / 2]
    })
}

#[test]
fn governance_stays_responsive_under_application_load() {
    let sandbox = Sandbox::alone();
    let idle = govern(&sandbox, 1..=3);
    let mut load = Load::start(&sandbox);
    let before = committed(&sandbox);
    let loaded = govern(&sandbox, 4..=15);
    assert!(load.0.try_wait().expect("its state can be asked for").is_none(), "the load went on to the end");
    assert!(committed(&sandbox) > before + 1_000, "and so did the network");
    for ((what, idle), loaded) in ["proposals", "votes"].into_iter().zip(idle).zip(loaded) {
        println!("{what}: {idle:?} without load, {loaded:?} with it");
        // The command shares the cores with the load, so a slow machine needs more than a second without any queue.
        assert!(loaded < Duration::from_secs(1).max(SLOWDOWN_MAX * idle), "{what}: {loaded:?}, {idle:?} without load");
    }
}

/// How many times as long as without load a command may take.
const SLOWDOWN_MAX: u32 = 10;
