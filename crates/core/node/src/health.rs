//! A leader that cannot serve hands over to a voter that may.
//!
//! Raft replaces only a leader that is silent. One with a [`LocalFault`] still sends heartbeats, so it must step down by itself.
//!
//! The successor may have the same fault, or a client may cause it on one leader after the other. So a node counts the *turns* of
//! the other voters from its first hand-over on, and asks no voter that has had enough turns. For example, three voters lack the
//! same record. A hands over to B, B to C, and C to A. A has seen both others lead, and stays. The count ends only when the node
//! has been free of that fault for [`EPISODE_END`].
//!
//! A write that stalls needs no such count, because the leader can compare its disk with the others. It hands over whenever a quorum
//! has stored its last entry [several times](DISK_SLOWER_FACTOR) as fast. If all disks are slow, it stays: an election needs syncs too.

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
    /// As leader: the last entry of the log.
    last_entry: Option<Replication>,
}

/// An entry on its way to the disks.
#[derive(Debug)]
struct Replication {
    index: LogIndex,
    appended_at: Time,
    /// How long a quorum has taken to store it.
    quorum_after: Option<Duration>,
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

    /// Hands over if this node leads without a worker or a disk. Call it after each event: a voter may have caught up.
    pub fn review(&mut self, now: Time, cx: &mut Context) {
        if self.is_worker_stalled {
            self.hand_over(now, cx, LocalFault::WorkerStalled);
        }
        self.time_last_entry(now, cx);
        if cx.disk().are_only_reads_stalled() {
            self.hand_over(now, cx, LocalFault::ReadsStalled);
        } else if cx.disk().is_stalled() && self.is_outpaced(now, cx) {
            self.hand_over(now, cx, LocalFault::DiskStalled);
        }
    }

    /// As leader, measures how long a quorum takes to store the last entry.
    fn time_last_entry(&mut self, now: Time, cx: &Context) {
        let Some(consensus) = cx.consensus().filter(|consensus| consensus.role() == Role::Leader) else { return };
        let index = cx.log().chain.last().tip.index;
        self.last_entry.take_if(|entry| entry.index != index);
        let entry = self.last_entry.get_or_insert(Replication { index, appended_at: now, quorum_after: None });
        if entry.quorum_after.is_none() && consensus.replicated() >= index {
            entry.quorum_after = Some(now.since(entry.appended_at));
        }
    }

    /// Whether this leader's disk has taken much longer for the last entry than those of a quorum, and still lacks it.
    fn is_outpaced(&self, now: Time, cx: &Context) -> bool {
        let Some(Replication { index, appended_at, quorum_after: Some(quorum_after) }) = self.last_entry else {
            return false;
        };
        let (synced, _) = cx.log().synced.end();
        synced < index && now.since(appended_at) >= quorum_after * DISK_SLOWER_FACTOR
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
        self.last_entry = None;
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
            LocalFault::WorkerStalled | LocalFault::ReadsStalled => TURNS_FOR_A_WORKER_MAX,
            LocalFault::DiskStalled => u32::MAX,
        };
        // A leader whose disk has stalled commits nothing itself, so a voter with the same fault may have its committed entry.
        let needed = if fault == LocalFault::DiskStalled { consensus.replicated() } else { consensus.committed() };
        let episode = self.episodes.get(&fault);
        let turns = |node: &NodeId| episode.and_then(|episode| episode.turns.get(node)).copied().unwrap_or(0);
        let listed = &cx.log().chain.last().tip.signers.keys().nodes;
        let voters = &consensus.configuration().voters;
        cx.peer_liveness(now)
            .into_iter()
            .filter(|(_, peer)| peer.is_reachable && peer.matched >= needed)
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

/// How many times as long as a quorum a leader must have waited for its own disk. Equally slow disks differ by less: an entry that just
/// misses a sync waits for two.
const DISK_SLOWER_FACTOR: u32 = 4;

/// How long a node must be free of a fault before it forgets the turns: several times as long as the replacement of a worker takes.
const EPISODE_END: Duration = Duration::from_secs(600);
