//! Governance while applications saturate the network.
//!
//! The simulator's `a_flood_delays_others_and_members_by_a_few_blocks` bounds the delay, and the node's
//! `governance_comes_next_when_application_limits_are_reached` checks the order.

use std::fs;
use std::process::{Child, Command, Stdio};

use synod_e2e::{Sandbox, leader, synod, wait_until, write_until};

/// A load generator with more pending requests than a node accepts.
struct Load(Child);

impl Load {
    fn start(sandbox: &Sandbox) -> Self {
        let mut command = Command::new(synod());
        command.args(["bench", "log", "--connections", "12", "--depth", "4000", "--duration", "3600"]);
        command.env("SYNOD_NODES", &sandbox.network_file).stdout(Stdio::null()).stderr(Stdio::null());
        let load = Self(command.spawn().expect("the synod binary starts"));
        write_until("the network is busy", || (committed(sandbox) > 100_000).then_some(()));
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

/// Submits the proposal with this number, and votes on it. Each command is a process of its own, which connects, proves its
/// identity, asks for what it must know, signs and submits.
fn govern(sandbox: &Sandbox, number: u64) {
    let member = sandbox.dir.join("members/member-1").display().to_string();
    let run = |arguments: &[&str]| {
        sandbox.synod(&[arguments, &["--identity", &member, "--json"]].concat()).succeeded().json()
    };
    let file = sandbox.dir.join(format!("proposal-{number}.toml"));
    let text = format!("note = \"{number}\"\n[[action]]\naction = \"set_lease\"\nseconds = {}\n", 60 + number);
    fs::write(&file, text).expect("a file can be written");
    let proposed = run(&["proposal", "submit", &file.display().to_string()]);
    assert_eq!(proposed["proposal"], number);
    let voted = run(&["ballot", "submit", &number.to_string(), "accept"]);
    assert_eq!(voted["status"], "Open", "one of three members is not enough");
}

#[test]
fn governance_stays_responsive_under_application_load() {
    let sandbox = Sandbox::start();
    let mut load = Load::start(&sandbox);
    let before = committed(&sandbox);
    for number in 1..=3 {
        govern(&sandbox, number);
    }
    assert!(load.0.try_wait().expect("its state can be asked for").is_none(), "the load went on to the end");
    wait_until("and so did the network", || (committed(&sandbox) > before + 1_000).then_some(()));
}
