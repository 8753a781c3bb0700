//! Controls for scenarios: clusters without random faults, in which a test injects its own.

use synod_governance::Tables;
use synod_node::{Answer, Lie, Status, StopReason};
use synod_types::{LogIndex, NodeId, TxId, View};

use crate::check::Checked;
use crate::check::history::Call;
use crate::consortium::RESERVE;
use crate::disk::Ending;
use crate::medium::Image;
use crate::sabotage::Sabotage;
use crate::swarm::{Delay, LinkFaults, RuleSet, Swarm, Workload};
use crate::world::{Local, Question, World};

/// A cluster of `nodes` without faults. Clients do only what the test says.
pub fn calm(nodes: u64) -> World {
    sabotaged(nodes, None)
}

/// Like [`calm`], with machines that members can add.
pub fn calm_with_new_nodes(nodes: u64) -> World {
    world(Swarm { new_nodes: RESERVE, ..Swarm::calm(nodes) })
}

/// Like [`calm`], with other rules, and with all entries in memory.
pub fn calm_with_rules(nodes: u64, rules: RuleSet) -> World {
    world(Swarm { rules, retained_bytes_max: 64 << 20, ..Swarm::calm(nodes) })
}

/// Like [`calm`], with links of this round trip and rate.
pub fn wide(nodes: u64, round_trip_ms: u64, mbit: u64) -> World {
    world(Swarm { links: LinkFaults::wide(round_trip_ms, mbit), retained_bytes_max: 64 << 20, ..Swarm::calm(nodes) })
}

/// A cluster with a deliberately broken part.
pub fn sabotaged(nodes: u64, sabotage: Option<Sabotage>) -> World {
    world(Swarm { sabotage, ..Swarm::calm(nodes) })
}

fn world(swarm: Swarm) -> World {
    let never = Delay { min: 600_000_000, max: 600_000_000 };
    let workload = Workload { patience: never, ..Workload::none() };
    let swarm = Swarm { workload, ..swarm };
    World::new(swarm.nodes, swarm, std::env::var_os(LOG_VARIABLE).is_some())
}

/// This environment variable prints the events of scenarios.
const LOG_VARIABLE: &str = "SYNOD_SIM_LOG";

/// The time limit for a step of a scenario, in microseconds.
const STEP_MAX: u64 = 15_000_000;

impl World {
    /// Runs for a while.
    ///
    /// # Panics
    /// On a violation.
    pub fn run_for(&mut self, micros: u64) {
        let until = self.now().plus(micros);
        let checked = self.run_until(until);
        self.must(checked);
    }

    /// Runs until `holds` is true.
    ///
    /// # Panics
    /// On a violation, or if `holds` does not become true.
    pub fn run_to(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        let checked = self.run_while_not(STEP_MAX, holds);
        assert!(self.must(checked), "it never came that {what}");
    }

    fn must<T>(&self, checked: Checked<T>) -> T {
        checked.unwrap_or_else(|violation| panic!("at {} s: {violation}", self.now()))
    }

    /// Runs until all running nodes follow a leader and have its first block on disk. Returns the leader.
    pub fn await_leader(&mut self) -> NodeId {
        self.run_to("all follow one leader", |world| {
            let leader = world.leader();
            let running = world.running();
            leader.is_some()
                && running.iter().all(|node| world.status(*node).is_some_and(|status| status.leader == leader))
        });
        self.run_for(100_000);
        self.leader().expect("just waited for")
    }

    /// Runs until a listed node leads. Removed nodes may still be running. Returns the leader.
    pub fn await_listed_leader(&mut self) -> NodeId {
        let leads = |world: &Self| world.leader().filter(|leader| world.truth.listed().contains(leader));
        self.run_to("a listed node leads", |world| leads(world).is_some());
        leads(self).expect("just waited for")
    }

    /// Runs until another node than `before` leads a later view. Returns the leader.
    pub fn await_successor(&mut self, before: NodeId) -> NodeId {
        self.run_to("another node leads", |world| world.leader().is_some_and(|leader| leader != before));
        self.leader().expect("just waited for")
    }

    /// Runs until all decisions are made and consensus has followed them.
    pub fn await_decisions(&mut self) {
        self.run_to("what is to be decided is decided and followed", Self::is_followed);
    }

    /// Starts the machines of all slots that were ever listed.
    pub fn start_new_nodes(&mut self) {
        let last = self.truth.last_listed();
        let slots: Vec<_> = self.slots.iter().copied().filter(|slot| slot.0 <= last.0 + 1).collect();
        for node in slots {
            if self.machines[&node].process.is_none() {
                self.start(node);
            }
        }
    }

    /// Crashes all running nodes together and restarts them later.
    pub fn crash_all_for(&mut self, micros: u64) {
        for node in self.running() {
            self.crash_for(node, micros);
        }
    }

    /// The listed nodes.
    pub fn listed(&self) -> Vec<NodeId> {
        self.truth.listed().into_iter().collect()
    }

    /// The status of a node, if it is running.
    pub fn status(&self, node: NodeId) -> Option<Status> {
        self.machines[&node].status()
    }

    /// The other nodes.
    pub fn others(&self, node: NodeId) -> Vec<NodeId> {
        self.nodes().iter().copied().filter(|other| *other != node).collect()
    }

    /// A client sends a new write to a node. Returns the number of the request.
    pub fn ask_at(&mut self, client: usize, node: NodeId) -> usize {
        let request = self.new_write(client);
        self.ask_again_at(client, request, node);
        request
    }

    /// Like [`Self::ask_at`], with a message of the largest size.
    pub fn ask_large_at(&mut self, client: usize, node: NodeId) -> usize {
        let request = self.new_write_of(client, Call::put_large);
        self.ask_again_at(client, request, node);
        request
    }

    /// Like [`Self::ask_large_at`], with `count` such messages in one request.
    pub fn ask_huge_at(&mut self, client: usize, node: NodeId, count: usize) -> usize {
        let request = self.new_writes_of(client, count, Call::put_large);
        self.ask_again_at(client, request, node);
        request
    }

    /// Sets the round trip between two nodes.
    pub fn set_round_trip(&mut self, a: NodeId, b: NodeId, milliseconds: u64) {
        self.network.set_distance(a, b, milliseconds * 500);
    }

    /// The bytes that a node has sent to another.
    pub fn sent_bytes(&self, from: NodeId, to: NodeId) -> u64 {
        self.network.sent_bytes(from, to)
    }

    /// A hostile client sends many requests to a node. Each is expensive or makes the adapter panic.
    pub fn flood_at(&mut self, client: usize, node: NodeId, count: usize) {
        for number in 0..count {
            let call = if number % 8 == 0 { Call::Panics } else { Call::Heavy };
            let request = self.new_write_of(client, |_, _| call.clone());
            self.ask_again_at(client, request, node);
        }
    }

    /// Requests a linearizable read from a node. The simulation checks the answer.
    pub fn read_index_at(&mut self, node: NodeId) {
        self.plan(100, node, Local::Question(Question::ReadIndex(0)));
    }

    /// Requests the receipt of a transaction from a node. The audit checks it at the end.
    pub fn receipt_at(&mut self, node: NodeId, txid: TxId) {
        self.plan(100, node, Local::Question(Question::Receipt(txid)));
    }

    /// A client retries a request at a node.
    pub fn ask_again_at(&mut self, client: usize, request: usize, node: NodeId) {
        self.plan(100, node, Local::Ask { client, request });
    }

    /// The response to a request.
    pub fn answer(&self, request: usize) -> Option<&Answer> {
        self.history.asked()[request].answer.as_ref()
    }

    /// Runs until a request has a response.
    pub fn await_answer(&mut self, request: usize) -> Answer {
        self.run_to("the request is answered", |world| world.answer(request).is_some());
        self.answer(request).expect("just waited for").clone()
    }

    /// The last entry on a node's disk.
    pub fn synced(&self, node: NodeId) -> LogIndex {
        self.machines[&node].disk.durable().last().expect("a disk holds the genesis block").index
    }

    /// The view of the last entry on a node's disk.
    pub fn synced_view(&self, node: NodeId) -> View {
        self.machines[&node].disk.durable().last().expect("a disk holds the genesis block").view
    }

    /// Blocks or unblocks all links between two groups of nodes.
    pub fn set_partition(&mut self, some: &[NodeId], others: &[NodeId], is_partitioned: bool) {
        let pairs: Vec<_> = some.iter().flat_map(|a| others.iter().flat_map(|b| [(*a, *b), (*b, *a)])).collect();
        if is_partitioned { self.block(&pairs) } else { self.unblock(&pairs) }
    }

    /// The number of unsynced bytes on a node's disk.
    pub fn unsynced(&self, node: NodeId) -> usize {
        self.machines[&node].disk.unsynced()
    }

    /// Whether a node's disk has truncated records and not yet written their replacements.
    pub fn has_just_cut(&self, node: NodeId) -> bool {
        self.machines[&node].disk.has_just_cut()
    }

    /// Crashes a node in the middle of a write. The first `kept` unsynced bytes survive.
    pub fn crash_keeping(&mut self, node: NodeId, kept: usize) {
        self.switch_off(node, Ending::PowerKeeping(kept));
    }

    /// Cuts the power of a node. All unsynced data is lost.
    pub fn lose_power_of(&mut self, node: NodeId) {
        self.switch_off(node, Ending::PowerKeeping(0));
    }

    /// Crashes the process of a node. The machine keeps running.
    pub fn kill(&mut self, node: NodeId) {
        self.switch_off(node, Ending::Process);
    }

    /// Sets how many reads in a million return wrong records.
    pub fn corrupt_reads(&mut self, node: NodeId, per_million: u32) {
        self.machine(node).disk.faults.reads_corrupted_ppm = per_million;
    }

    /// Sets how many reads in a million fail.
    pub fn fail_reads(&mut self, node: NodeId, per_million: u32) {
        self.machine(node).disk.faults.read_fails_ppm = per_million;
    }

    /// Sets the duration of a node's syncs.
    pub fn slow_syncs(&mut self, node: NodeId, micros: u64) {
        self.machine(node).disk.faults.sync = Delay { min: micros, max: micros };
    }

    /// Makes a node lie, and returns it.
    ///
    /// # Panics
    /// On a violation, or if no node leads.
    pub fn lie(&mut self, lie: Lie) -> NodeId {
        let checked = self.begin_to_lie(lie);
        self.must(checked);
        self.liar().expect("a node leads")
    }

    /// Makes this co-signer lie.
    ///
    /// # Panics
    /// On a violation.
    pub fn lie_at(&mut self, node: NodeId, lie: Lie) {
        let checked = self.make_liar(node, lie);
        self.must(checked);
    }

    /// The latest governance tables that any node has reported.
    pub const fn tables(&self) -> Tables<'_> {
        Tables::new(self.truth.tables())
    }

    /// Starts a machine.
    pub fn start(&mut self, node: NodeId) {
        self.plan_start(1, node);
    }

    /// A copy of a node's disk.
    pub fn disk_image(&self, node: NodeId) -> Image {
        self.machines[&node].disk.image()
    }

    /// Why a node was refused.
    pub fn refusal(&self, node: NodeId) -> Option<StopReason> {
        self.machines[&node].refusal
    }

    /// Blocks all links of a node.
    pub fn isolate(&mut self, node: NodeId) {
        self.set_partition(&[node], &self.others(node), true);
    }

    /// Unblocks all links of a node.
    pub fn rejoin(&mut self, node: NodeId) {
        self.set_partition(&[node], &self.others(node), false);
    }

    /// Ends the scenario like every run: all clients are served, all nodes converge, and the audit succeeds.
    ///
    /// # Panics
    /// On a violation.
    pub fn end_well(mut self) {
        let recovered = self.recover();
        self.must(recovered);
        let outlasted = self.outlast_timeouts();
        self.must(outlasted);
        let audited = self.audit(0);
        self.must(audited);
    }
}
