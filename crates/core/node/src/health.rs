//! A leader that cannot serve hands over to a voter that may.
//!
//! Raft replaces only a leader that is silent. One with a [`LocalFault`] still sends heartbeats, so it must step down by itself.
//!
//! The successor may have the same fault, or a client may cause it on one leader after the other. So a node counts the *turns* of
//! the other voters from its first hand-over on, and asks no voter that has had enough turns. For example, three voters lack the
//! same record. A hands over to B, B to C, and C to A. A has seen both others lead, and stays. The count ends only when the node
//! has been free of that fault for [`EPISODE_END`].

use std::collections::BTreeMap;
use std::time::Duration;

use synod_consensus::Role;
use synod_types::limits::NODES_MAX;
use synod_types::{LogIndex, NodeId, Time, View};

use crate::context::Context;
use crate::event::{Action, LocalFault, Report};

/// The faults of this node, and the voters that have had a turn because of them.
#[derive(Debug, Default)]
pub struct Health {
    is_worker_stalled: bool,
    /// The entries that followers wait for, and that this leader has failed to read. At most one for each node of a network.
    failed_reads: BTreeMap<LogIndex, FailedReads>,
    /// When this node's role, view or leader last changed.
    role_changed_at: Time,
    /// The last view that each node has led, or was asked to lead.
    last_led: BTreeMap<NodeId, View>,
    episodes: BTreeMap<LocalFault, Episode>,
}

/// The failed reads of one entry, without a success in between.
#[derive(Debug)]
struct FailedReads {
    since: Time,
    count: u32,
}

/// The time since this node first handed over because of a fault.
#[derive(Debug)]
struct Episode {
    /// When the node last had the fault.
    seen_at: Time,
    /// How often each node has led, or was asked to lead.
    turns: BTreeMap<NodeId, u32>,
}

impl Health {
    /// Notes whether the worker has stalled.
    pub const fn set_worker_stalled(&mut self, is_stalled: bool) {
        self.is_worker_stalled = is_stalled;
    }

    /// Hands over if this node leads without a worker. Call it after each event: a voter may have caught up.
    pub fn review(&mut self, now: Time, cx: &mut Context) {
        if self.is_worker_stalled {
            self.hand_over(now, cx, LocalFault::WorkerStalled);
        }
    }

    /// Notes that the host has returned the authentic entry `index` for a follower.
    pub fn on_read(&mut self, index: LogIndex) {
        self.failed_reads.remove(&index);
    }

    /// Notes that the host has not returned the entry `index` for a follower, and hands over if that lasts. The engine repeats the
    /// read with each heartbeat. Reads for clients do not count: these can ask another node.
    pub fn on_read_failed(&mut self, now: Time, cx: &mut Context, index: LogIndex) {
        let failed = self.failed_reads.entry(index).or_insert(FailedReads { since: now, count: 0 });
        failed.count = failed.count.saturating_add(1);
        let is_lasting = failed.count > FAILED_READS_MAX && now.since(failed.since) >= READ_PATIENCE;
        if self.failed_reads.len() > NODES_MAX {
            self.failed_reads.pop_first();
        }
        if is_lasting {
            self.hand_over(now, cx, LocalFault::RecordUnreadable);
        }
    }

    /// Notes the turn of a new leader.
    pub fn on_role_changed(&mut self, now: Time, cx: &Context, view: View, leader: Option<NodeId>) {
        self.role_changed_at = now;
        self.failed_reads.clear();
        let Some(leader) = leader.filter(|leader| cx.log().is_listed(*leader)) else { return };
        // If this node has asked for that view, the turn is counted already.
        if self.last_led.get(&leader) != Some(&view) {
            self.note_turn(leader, view);
        }
    }

    fn note_turn(&mut self, node: NodeId, view: View) {
        self.last_led.insert(node, view);
        for episode in self.episodes.values_mut() {
            let turns = episode.turns.entry(node).or_default();
            *turns = turns.saturating_add(1);
        }
    }

    /// Notes that this node has `fault` now. If it leads and has a successor, it begins a transfer.
    fn hand_over(&mut self, now: Time, cx: &mut Context, fault: LocalFault) {
        self.episodes.retain(|_, episode| now.since(episode.seen_at) < EPISODE_END);
        if let Some(episode) = self.episodes.get_mut(&fault) {
            episode.seen_at = now;
        }
        let Some(successor) = self.successor(now, cx, fault) else { return };
        let consensus = cx.consensus_mut().expect("only a leader has a successor");
        let next_view = View(consensus.view().0.saturating_add(1));
        consensus.transfer_leadership(successor).expect("this node leads, and the successor is another voter");
        self.episodes.entry(fault).or_insert_with(|| Episode { seen_at: now, turns: BTreeMap::new() });
        // A transfer that fails counts too, because no request is ordered while it is pending.
        self.note_turn(successor, next_view);
        cx.emit(Action::Report(Report::HandsOver { to: successor, fault }));
    }

    /// Among the voters that can take over at once, the one with the fewest turns, and then the one that has not led for the
    /// longest time. `None` unless this node leads.
    fn successor(&self, now: Time, cx: &Context, fault: LocalFault) -> Option<NodeId> {
        let consensus = cx.consensus()?;
        if consensus.role() != Role::Leader || consensus.transferring_to().is_some() {
            return None;
        }
        if now.since(self.role_changed_at) < FIRST_RESPONSES {
            return None;
        }
        let turns_max = match fault {
            LocalFault::RecordUnreadable => TURNS_FOR_A_RECORD_MAX,
            LocalFault::WorkerStalled => TURNS_FOR_A_WORKER_MAX,
        };
        let episode = self.episodes.get(&fault);
        let turns = |node: &NodeId| episode.and_then(|episode| episode.turns.get(node)).copied().unwrap_or(0);
        let listed = &cx.log().chain.last().tip.signers.keys().nodes;
        let voters = &consensus.configuration().voters;
        cx.peer_liveness(now)
            .into_iter()
            .filter(|(_, peer)| peer.is_reachable && peer.matched >= consensus.committed())
            .map(|(node, _)| node)
            .filter(|node| voters.contains(node) && listed.contains_key(node))
            // Co-signers lead again in any case, so a node without a worker resigns each time.
            .filter(|node| turns(node) < turns_max || self.is_worker_stalled && consensus.appointment().is_some())
            .min_by_key(|node| (turns(node), self.last_led.get(node).copied()))
    }
}

/// How many reads of an entry may fail in a row before the leader hands over. One failure may be an accident of the host.
const FAILED_READS_MAX: u32 = 4;

/// The reads must also fail for this long, because a busy leader repeats them within milliseconds.
const READ_PATIENCE: Duration = Duration::from_secs(2);

/// How long a new leader waits for its followers' responses, so that it does not simply choose the fastest one.
const FIRST_RESPONSES: Duration = Duration::from_secs(1);

/// The turns of each other voter while a node cannot read a record. A voter that had the record would have sent it in one turn.
const TURNS_FOR_A_RECORD_MAX: u32 = 1;

/// The turns of each other voter while a node has no worker. It is one more than for a record: if two nodes have these two
/// faults, the one that can execute requests leads in the end.
const TURNS_FOR_A_WORKER_MAX: u32 = 2;

/// How long a node must be free of a fault before it forgets the turns: several times as long as the replacement of a worker takes.
const EPISODE_END: Duration = Duration::from_secs(600);
