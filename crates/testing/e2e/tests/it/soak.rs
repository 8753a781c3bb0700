//! Hours of writes with a fault every twelve seconds. `benches/soak.py` draws the table that it writes to `SOAK_CSV`.

use std::fmt::Write as _;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use synod_e2e::{Acknowledged, Load, Node, RunningNode, Sandbox, Volume, run, wait_until};
use synod_tools::kill;

use crate::faults::{assert_written_once, settled};

#[test]
#[ignore = "takes two hours, and needs root"]
fn hours_of_faults_lose_and_duplicate_nothing() {
    let rounds = env::var("SOAK_FAULTS").map_or(600, |count| count.parse().expect("SOAK_FAULTS is a number"));
    let volume = Volume::mount(16).expect("power losses need root, mkfs.ext4 and a loop device");
    let sandbox = Sandbox::start();
    let (before, identity) = (settled(&sandbox), sandbox.identity.clone());
    let network_file = sandbox.network_file.to_str().expect("the path is text").to_owned();
    let stopped = sandbox.stop();
    for node in &stopped.nodes {
        // Some faults should hit a node while it writes a snapshot.
        node.configure([("snapshot_interval_mib", 4.into())]);
        volume.take_ledger(node);
    }
    let running = stopped.nodes.iter().map(|node| RunningNode::start(&node.dir)).collect();
    let mut network = Network { nodes: &stopped.nodes, running, volume: &volume, file: &network_file };
    let (load, begun) = (Load::at(&stopped.nodes, &identity, WRITERS, WRITE_INTERVAL), Instant::now());
    let mut memory_kib = Vec::new();
    for (round, fault) in (1..=rounds).zip(Fault::ALL.into_iter().cycle()) {
        let count = load.count();
        wait_until("writes are acknowledged", || (load.count() > count + WRITERS).then_some(()));
        thread::sleep((FAULT_INTERVAL * round).saturating_sub(begun.elapsed()));
        memory_kib.push(network.running.iter_mut().map(resident_kib).max().expect("there are nodes"));
        eprintln!("{:.0?}: fault {round}, {fault:?}, after {} writes", begun.elapsed(), load.count());
        network.suffer(fault);
    }
    let acknowledged = load.stop();
    drop(network);
    if let Some(file) = env::var_os("SOAK_CSV") {
        fs::write(file, table(begun, &memory_kib, &acknowledged)).expect("the file can be written");
    }
    assert_written_once(stopped.resume(), before, &acknowledged);
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    KillLeader,
    /// SIGSTOP for longer than an election takes.
    PauseLeader,
    KillFollower,
    /// SIGTERM, as for an upgrade.
    StopLeader,
    KillLeaderAndFollower,
    /// All nodes at once, with their unsynced writes.
    PowerLoss,
}

impl Fault {
    const ALL: [Self; 6] = [
        Self::KillLeader,
        Self::PauseLeader,
        Self::KillFollower,
        Self::StopLeader,
        Self::KillLeaderAndFollower,
        Self::PowerLoss,
    ];
}

struct Network<'a> {
    nodes: &'a [Node],
    running: Vec<RunningNode>,
    volume: &'a Volume,
    file: &'a str,
}

impl Network<'_> {
    /// Causes the fault, and starts the nodes that it has ended.
    fn suffer(&mut self, fault: Fault) {
        let leader = wait_until("a node leads", || self.leader());
        let follower = (leader + 1) % self.nodes.len();
        let victims = match fault {
            Fault::KillLeader | Fault::PauseLeader | Fault::StopLeader => vec![leader],
            Fault::KillFollower => vec![follower],
            Fault::KillLeaderAndFollower => vec![leader, follower],
            Fault::PowerLoss => (0..self.nodes.len()).collect(),
        };
        match fault {
            Fault::PauseLeader => {
                kill("-STOP", [self.running[leader].pid()]);
                thread::sleep(Duration::from_secs(2));
                return kill("-CONT", [self.running[leader].pid()]);
            }
            Fault::StopLeader => self.running[leader].stop(),
            Fault::PowerLoss => {
                self.volume.lose_power(&mut self.running);
                self.volume.restore_power();
            }
            Fault::KillLeader | Fault::KillFollower | Fault::KillLeaderAndFollower => {
                victims.iter().for_each(|node| self.running[*node].kill())
            }
        }
        for node in victims {
            self.running[node] = RunningNode::start(&self.nodes[node].dir);
        }
    }

    /// The index of the leader.
    fn leader(&self) -> Option<usize> {
        let status = run(["node", "status", "--json", "--nodes", self.file]).json();
        status["nodes"].as_array()?.iter().position(|node| node["role"] == "leader")
    }
}

fn resident_kib(node: &mut RunningNode) -> u64 {
    assert!(!node.has_ended(), "a node has ended without a fault: {}", node.said());
    wait_until("the node runs", || node.said().find("the node is running"));
    process_kib(node.pid()) + process_kib(node.worker_pid())
}

fn process_kib(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("Linux reports on the process");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("the process has memory");
    line.trim_end_matches("kB").trim().parse().expect("it is a number")
}

/// One row for each cycle through all faults.
fn table(begun: Instant, memory_kib: &[u64], acknowledged: &[Acknowledged]) -> String {
    let cycle = FAULT_INTERVAL * u32::try_from(Fault::ALL.len()).expect("there are few");
    let mut table = String::from("seconds,memory_mib,writes,p50_ms,p99_ms,max_ms\n");
    for (number, memory) in (1..).zip(memory_kib.as_chunks::<{ Fault::ALL.len() }>().0) {
        let during = begun + cycle * (number - 1)..begun + cycle * number;
        let writes = acknowledged.iter().filter(|write| during.contains(&write.sent));
        let mut latencies: Vec<_> = writes.map(|write| write.latency.as_secs_f64() * 1e3).collect();
        latencies.sort_by(f64::total_cmp);
        let [p50, p99, max] = [50, 99, 100].map(|percent| latencies[(latencies.len() - 1) * percent / 100]);
        let (seconds, mib) = ((cycle * number).as_secs(), memory.iter().max().expect("it is not empty") >> 10);
        writeln!(table, "{seconds},{mib},{},{p50:.1},{p99:.1},{max:.0}", latencies.len()).expect("strings grow");
    }
    table
}

const FAULT_INTERVAL: Duration = Duration::from_secs(12);

/// Two for each node.
const WRITERS: u64 = 6;

/// Together, the writers send 150 writes a second. Nearly each is a block of its own.
const WRITE_INTERVAL: Duration = Duration::from_millis(40);
