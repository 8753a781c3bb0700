//! Rollback detection: a restarted node resumes only if its disk still contains what its peers saw it promise.
//!
//! Acknowledgements and votes count in quorums, so a node must not continue with a disk that its host has rolled back.
//! A starting node therefore asks its peers what they remember of it. Running peers return the acknowledgements and
//! votes that they saw. Peers that are starting as well remember nothing. The node resumes if no peer remembers more
//! than the disk contains, and all peers have answered. If only a quorum has answered, itself included, the node waits
//! for [`LAST_ANSWERS_WAIT`] and then resumes. It asks the missing peers again when they connect: see
//! [`crate::resume::unconfirmed_peers`].
//!
//! The set of nodes may have changed while the node was offline. Each answer therefore contains the nodes that the
//! sender knows, and the answer with the latest committed entry counts. With co-signatures, that answer may be a lie, so
//! the node believes none of them: see [`crate::resume::confirmations`].
//!
//! The node asks all peers, not only a quorum, because the leader sees an acknowledgement at once and the other nodes a
//! little later. If all nodes start together, none remembers anything, and they hold an election. The threat model in
//! the manual describes what a quorum of rolled-back disks could do.
//!
//! A crash must not look like a rollback: [`Promise`] explains what is compared.

pub mod confirmations;
pub mod unconfirmed_peers;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use synod_consensus::{BrokenPromise, LogPrefix, Promise, Vote};
use synod_types::{LogIndex, NodeId, Time, View};

use crate::log::synced::LogEnd;
use crate::peer::KnownNodes;
use crate::resume::confirmations::Confirmations;
use crate::resume::unconfirmed_peers::UnconfirmedPeers;
use crate::types::StopReason;

/// The promises of this node and of its peers.
#[derive(Default)]
pub struct Promises {
    /// What this node has seen its peers promise.
    pub of_peers: PeerPromises,
    /// Peers that have not confirmed this node's disk; `None` until the node participates.
    pub unconfirmed_peers: Option<UnconfirmedPeers>,
    /// Peers that have confirmed it; `None` once they were enough for this node to co-sign.
    pub confirmations: Option<Confirmations>,
    /// Whether the operator knows that a peer disputes the disk.
    pub is_dispute_reported: bool,
}

/// How often a starting node repeats its question, which may be lost with the channel.
pub const RESUME_RETRY_DELAY: Duration = Duration::from_millis(200);

/// How long a starting node waits for the last answers after a quorum has answered. Connecting to a running peer takes
/// less; while a peer is down, each start takes this much longer.
pub const LAST_ANSWERS_WAIT: Duration = Duration::from_secs(1);

/// The promises that this node has seen from others since it started.
#[derive(Debug, Default)]
pub struct PeerPromises(BTreeMap<NodeId, Promise>);

impl PeerPromises {
    /// The promises of `node`.
    pub fn of(&self, node: NodeId) -> Promise {
        self.0.get(&node).copied().unwrap_or_default()
    }

    /// Forgets the promises in views after that of a proven election, because their nodes return to it.
    pub fn forget_views_after(&mut self, view: View) {
        self.0.retain(|_, promise| promise.view <= view);
    }

    /// Adds a promise of `node`.
    pub fn note(&mut self, node: NodeId, promise: Promise) {
        self.0.entry(node).or_default().add(promise);
    }
}

/// The vote and the log that promises are checked against: from disk at the start, from the engine later.
pub struct LocalState<'a> {
    /// This node.
    pub node: NodeId,
    /// Its vote.
    pub vote: Vote,
    /// The end of its log.
    pub last: LogEnd,
    /// The views of the log's entries.
    pub view_at: &'a dyn Fn(LogIndex) -> Option<View>,
}

impl LocalState<'_> {
    /// Checks this state against what `witness` saw this node promise.
    ///
    /// # Errors
    /// If the state lacks a promise.
    pub fn check(&self, witness: NodeId, seen: Promise) -> Result<(), StopReason> {
        let (node, own_view) = (self.node, self.vote.view.0);
        match seen.broken_by(witness, self.vote, self.view_at) {
            None => Ok(()),
            Some(BrokenPromise::Entry) => Err(StopReason::DiskRolledBack {
                node,
                witness,
                seen_view: seen.entry_view.0,
                seen_index: seen.index.0,
                own_view: self.last.1.0,
                own_index: self.last.0.0,
            }),
            Some(BrokenPromise::View) => {
                Err(StopReason::VoteRolledBack { node, witness, seen_view: seen.view.0, own_view })
            }
            Some(BrokenPromise::Vote) => {
                Err(StopReason::VoteRolledBack { node, witness, seen_view: seen.voted.0, own_view })
            }
        }
    }
}

/// The vote and the shape of the log on disk at the start.
#[derive(Clone, Debug)]
pub struct Disk {
    /// The vote.
    pub vote: Vote,
    /// The first entry of each view in the log.
    runs: Vec<(LogIndex, View)>,
    last: LogIndex,
}

impl Disk {
    /// A log with one entry.
    pub fn new((index, view): LogEnd) -> Self {
        Self { vote: Vote::default(), runs: vec![(index, view)], last: index }
    }

    /// A log that ends with this prefix.
    pub fn after(prefix: &LogPrefix) -> Self {
        Self { vote: Vote::default(), runs: prefix.views.clone(), last: prefix.last }
    }

    /// Adds the next entry of the log.
    pub fn push(&mut self, (index, view): LogEnd) {
        self.last = index;
        if self.last().1 != view {
            self.runs.push((index, view));
        }
    }

    /// The end of the log.
    pub fn last(&self) -> LogEnd {
        (self.last, self.runs.last().expect("a log holds at least the genesis block").1)
    }

    /// The view of entry `index`, if the log contains it.
    pub fn view_at(&self, index: LogIndex) -> Option<View> {
        let after = self.runs.partition_point(|(first, _)| *first <= index);
        after.checked_sub(1).filter(|_| index <= self.last).map(|run| self.runs[run].1)
    }

    /// Checks the disk of `node` against what `witness` saw that node promise.
    ///
    /// # Errors
    /// If the disk lacks a promise.
    pub fn check(&self, node: NodeId, witness: NodeId, seen: Promise) -> Result<(), StopReason> {
        let view_at = |index| self.view_at(index);
        LocalState { node, vote: self.vote, last: self.last(), view_at: &view_at }.check(witness, seen)
    }
}

/// The state of a starting node.
#[derive(Debug)]
pub struct Resuming {
    node: NodeId,
    disk: Disk,
    known_nodes: KnownNodes,
    confirmed: BTreeSet<NodeId>,
    /// With co-signatures: the nodes that each confirmed peer claims to know.
    claims: BTreeMap<NodeId, KnownNodes>,
    /// The confirmed peers that authenticated with an unlisted key.
    unlisted_peers: BTreeSet<NodeId>,
    /// When the confirmed peers and this node became a quorum.
    quorum_at: Option<Time>,
    ask_at: Time,
}

impl Resuming {
    /// Starts `node` from `disk`.
    pub fn new(now: Time, node: NodeId, known_nodes: KnownNodes, disk: Disk) -> Self {
        let mut resuming = Self {
            node,
            disk,
            known_nodes,
            confirmed: BTreeSet::new(),
            claims: BTreeMap::new(),
            unlisted_peers: BTreeSet::new(),
            quorum_at: None,
            ask_at: now,
        };
        // A sole voter is a quorum without any answers.
        resuming.note_quorum(now);
        resuming
    }

    /// The other known nodes.
    pub fn peers(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.known_nodes.nodes().filter(|peer| *peer != self.node)
    }

    /// The known nodes.
    pub const fn known_nodes(&self) -> &KnownNodes {
        &self.known_nodes
    }

    /// Handles the answer of `peer`: what it remembers, and the nodes that it knows.
    ///
    /// # Errors
    /// If the peer remembers a promise that the disk lacks.
    pub fn confirm(
        &mut self,
        now: Time,
        peer: NodeId,
        seen: Promise,
        known_nodes: KnownNodes,
    ) -> Result<(), StopReason> {
        self.disk.check(self.node, peer, seen)?;
        self.confirmed.insert(peer);
        if known_nodes.known_at > self.known_nodes.known_at {
            self.known_nodes = known_nodes;
        }
        self.note_quorum(now);
        Ok(())
    }

    /// Like [`Self::confirm`] for a peer that may lie. The nodes that it claims to know replace no others.
    ///
    /// # Errors
    /// If the peer remembers a promise that the disk lacks.
    pub fn confirm_with_claim(
        &mut self,
        now: Time,
        peer: NodeId,
        seen: Promise,
        claimed: KnownNodes,
    ) -> Result<(), StopReason> {
        self.disk.check(self.node, peer, seen)?;
        self.confirmed.insert(peer);
        self.claims.insert(peer, claimed);
        self.note_quorum(now);
        Ok(())
    }

    fn note_quorum(&mut self, now: Time) {
        if self.is_quorum() {
            self.quorum_at.get_or_insert(now);
        } else {
            self.quorum_at = None;
        }
    }

    /// Whether the confirmed peers overlap with every commit quorum, together with this node if it is a voter. Any claim of later
    /// voters will do, so that a false one cannot keep this node waiting.
    fn is_quorum(&self) -> bool {
        let later = self.claims.values().filter(|claimed| claimed.known_at > self.known_nodes.known_at);
        let mut lists = std::iter::once(&self.known_nodes).chain(later);
        lists.any(|list| list.is_quorum(|voter| voter == self.node || self.counts_for(voter, list)))
    }

    /// Whether `peer` has confirmed, and has not claimed that `list` is outdated.
    fn counts_for(&self, peer: NodeId, list: &KnownNodes) -> bool {
        let knows_later_voters = self.claims.get(&peer).is_some_and(|claimed| claimed.supersedes(list));
        self.confirmed.contains(&peer) && !knows_later_voters
    }

    /// Whether all peers have confirmed, or a quorum has and the others had enough time.
    pub fn is_confirmed(&self, now: Time) -> bool {
        self.peers().all(|peer| self.counts_for(peer, &self.known_nodes))
            || self.quorum_at.is_some_and(|at| now >= at.after(LAST_ANSWERS_WAIT))
    }

    /// Notes whether `peer` has an unlisted key. Such a peer helps the node to start, because its key may be new. But
    /// the key may also be forged, so the node asks the peer again after it has connected with a listed key.
    pub fn is_unlisted(&mut self, peer: NodeId, is_unlisted: bool) {
        if is_unlisted {
            self.unlisted_peers.insert(peer);
        } else {
            self.unlisted_peers.remove(&peer);
        }
    }

    /// The disk, and the listed peers that have confirmed it.
    pub fn confirmed(&self) -> (Disk, BTreeSet<NodeId>) {
        (self.disk.clone(), self.confirmed.difference(&self.unlisted_peers).copied().collect())
    }

    /// Whether it is time to ask again. If so, schedules the next time.
    pub fn is_time_to_ask(&mut self, now: Time) -> bool {
        let due = now >= self.ask_at;
        if due {
            self.ask_at = now.after(RESUME_RETRY_DELAY);
        }
        due
    }

    /// When to repeat the question.
    pub const fn asks_at(&self) -> Time {
        self.ask_at
    }

    /// When to check again: to repeat the question, or to continue without the last answers.
    pub fn wakes_at(&self) -> Time {
        self.quorum_at.map_or(self.ask_at, |at| self.ask_at.min(at.after(LAST_ANSWERS_WAIT)))
    }
}

impl Promises {
    /// Whether this node participates without a confirmation from `peer`.
    pub fn is_unconfirmed(&self, peer: NodeId) -> bool {
        self.unconfirmed_peers.as_ref().is_some_and(|unconfirmed_peers| unconfirmed_peers.includes(peer))
    }

    /// Whether voters that the ledger names have confirmed the disk.
    pub const fn may_cosign(&self) -> bool {
        self.confirmations.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A disk whose log holds entries up to `index` of view 2, and whose vote is of view 3.
    fn disk(index: u64) -> Disk {
        let mut disk = Disk::new((LogIndex(1), View(1)));
        (2..=index).for_each(|index| disk.push((LogIndex(index), View(2))));
        disk.vote = Vote { view: View(3), voted_for: Some(NodeId(3)) };
        disk
    }

    #[test]
    fn a_small_commit_quorum_needs_more_answers() {
        let known = KnownNodes { commit_size: Some(2), ..known_nodes(3, 1..=5) };
        let mut resuming = Resuming::new(Time(0), NodeId(1), known_nodes(2, 1..=5), Disk::new((LogIndex(1), View(1))));
        let confirmed = [2, 3, 4].map(|peer| {
            resuming.confirm(Time(0), NodeId(peer), Promise::default(), known.clone()).unwrap();
            resuming.is_confirmed(Time(0).after(LAST_ANSWERS_WAIT))
        });
        assert_eq!(confirmed, [false, false, true]);
    }

    fn known_nodes(known_at: u64, nodes: std::ops::RangeInclusive<u64>) -> KnownNodes {
        KnownNodes {
            known_at: LogIndex(known_at),
            voters: nodes.map(NodeId).collect(),
            others: BTreeSet::new(),
            commit_size: None,
        }
    }

    const fn acknowledged(view: u64, index: u64) -> Promise {
        Promise::acknowledged(View(view), LogIndex(index), View(2))
    }

    #[test]
    fn nodes_resume_after_all_peers_or_a_quorum_and_a_delay() {
        let later = Time(0).after(LAST_ANSWERS_WAIT);
        for (nodes, quorum) in [(1_u64, 0), (2, 1), (3, 1), (4, 2), (5, 2)] {
            let mut resuming = Resuming::new(Time(0), NodeId(1), known_nodes(1, 1..=nodes), disk(9));
            for peers in 0..nodes {
                let all = peers + 1 == nodes;
                assert_eq!(resuming.is_confirmed(Time(1)), all, "{nodes} nodes, {peers} peers");
                assert_eq!(resuming.is_confirmed(later), all || peers >= quorum, "{nodes} nodes, {peers} peers");
                let peer = NodeId(2 + peers);
                resuming.confirm(Time(0), peer, acknowledged(3, 9), known_nodes(1, 1..=nodes)).unwrap();
                resuming.confirm(Time(0), peer, Promise::default(), KnownNodes::default()).unwrap();
            }
        }
    }

    #[test]
    fn the_most_recent_peer_names_the_required_nodes() {
        let later = Time(0).after(LAST_ANSWERS_WAIT);
        let mut resuming = Resuming::new(Time(0), NodeId(3), known_nodes(4, 1..=3), disk(9));
        resuming.confirm(Time(0), NodeId(1), Promise::default(), known_nodes(4, 1..=3)).unwrap();
        assert!(resuming.is_confirmed(later) && !resuming.is_confirmed(Time(1)));
        // The first two nodes were replaced meanwhile.
        resuming.confirm(Time(0), NodeId(5), Promise::default(), known_nodes(40, 3..=7)).unwrap();
        assert!(!resuming.is_confirmed(later), "two of five");
        assert!(resuming.peers().eq([4, 5, 6, 7].map(NodeId)));
        resuming.confirm(Time(0), NodeId(2), Promise::default(), known_nodes(4, 1..=3)).unwrap();
        assert!(!resuming.is_confirmed(later), "what it knows is older");
        resuming.confirm(Time(0), NodeId(6), Promise::default(), known_nodes(39, 3..=6)).unwrap();
        assert!(resuming.is_confirmed(later), "three of five");
    }

    #[test]
    fn a_quorum_of_claimed_voters_starts_a_node() {
        let later = Time(0).after(LAST_ANSWERS_WAIT);
        let mut resuming = Resuming::new(Time(0), NodeId(4), known_nodes(4, 1..=4), disk(9));
        let mut claim = |peer, claimed| {
            resuming.confirm_with_claim(Time(0), NodeId(peer), Promise::default(), claimed).unwrap();
            resuming.is_confirmed(later)
        };
        assert!(!claim(7, known_nodes(1_000, 90..=99)), "a lie, which must not hide the truth");
        assert!(!claim(1, known_nodes(40, 4..=7)));
        assert!(!claim(2, known_nodes(40, 4..=7)), "the retired voters know their successors");
        assert!(!claim(5, known_nodes(40, 4..=7)));
        assert!(claim(6, known_nodes(41, 4..=7)));
        assert_eq!(*resuming.known_nodes(), known_nodes(4, 1..=4));
    }

    #[test]
    fn joining_nodes_are_not_needed_to_resume() {
        let mut resuming = Resuming::new(Time(0), NodeId(1), known_nodes(1, 1..=3), disk(9));
        let known = KnownNodes { others: [NodeId(4)].into(), ..known_nodes(2, 1..=3) };
        resuming.confirm(Time(0), NodeId(2), Promise::default(), known).unwrap();
        assert!(resuming.is_confirmed(Time(0).after(LAST_ANSWERS_WAIT)));
        resuming.confirm(Time(0), NodeId(3), Promise::default(), KnownNodes::default()).unwrap();
        assert!(!resuming.is_confirmed(Time(1)) && resuming.peers().any(|peer| peer == NodeId(4)));
        resuming.confirm(Time(0), NodeId(4), Promise::default(), KnownNodes::default()).unwrap();
        assert!(resuming.is_confirmed(Time(1)));
    }

    #[test]
    fn sole_voters_do_not_wait_longer_for_joining_nodes() {
        let known_nodes = KnownNodes { others: [NodeId(2)].into(), ..known_nodes(2, 1..=1) };
        let mut resuming = Resuming::new(Time(0), NodeId(1), known_nodes, disk(9));
        assert!(!resuming.is_confirmed(Time(1)) && resuming.is_time_to_ask(Time(0).after(LAST_ANSWERS_WAIT)));
        assert_eq!(resuming.wakes_at(), Time(0).after(LAST_ANSWERS_WAIT));
        assert!(resuming.is_confirmed(Time(0).after(LAST_ANSWERS_WAIT)));
    }

    #[test]
    fn unlisted_nodes_do_not_count_themselves() {
        let later = Time(0).after(LAST_ANSWERS_WAIT);
        let mut resuming = Resuming::new(Time(0), NodeId(4), known_nodes(1, 1..=3), disk(1));
        resuming.confirm(Time(0), NodeId(1), Promise::default(), known_nodes(1, 1..=3)).unwrap();
        assert!(!resuming.is_confirmed(later));
        resuming.confirm(Time(0), NodeId(2), Promise::default(), known_nodes(1, 1..=3)).unwrap();
        assert!(resuming.is_confirmed(later));
    }

    #[test]
    fn starting_nodes_wake_to_retry_and_to_resume() {
        let mut resuming = Resuming::new(Time(0), NodeId(1), known_nodes(1, 1..=3), disk(9));
        assert_eq!(resuming.wakes_at(), Time(0));
        assert!(resuming.is_time_to_ask(Time(0)) && !resuming.is_time_to_ask(Time(1)));
        resuming.confirm(Time(5), NodeId(2), Promise::default(), KnownNodes::default()).unwrap();
        assert_eq!(resuming.wakes_at(), Time(0).after(RESUME_RETRY_DELAY));
        assert!(resuming.is_time_to_ask(Time(4).after(LAST_ANSWERS_WAIT)));
        assert_eq!(resuming.wakes_at(), Time(5).after(LAST_ANSWERS_WAIT));
    }

    #[test]
    fn a_disk_knows_the_view_of_each_entry() {
        let mut disk = disk(3);
        disk.push((LogIndex(4), View(5)));
        let views: Vec<_> = (0..=5).map(|index| disk.view_at(LogIndex(index)).map(|view| view.0)).collect();
        assert_eq!(views, [None, Some(1), Some(2), Some(2), Some(5), None]);
        assert_eq!(disk.last(), (LogIndex(4), View(5)));
    }

    #[test]
    fn disks_that_lack_a_promise_are_refused() {
        let mut resuming = Resuming::new(Time(0), NodeId(1), known_nodes(1, 1..=3), disk(9));
        assert!(matches!(
            resuming.confirm(Time(0), NodeId(2), acknowledged(3, 10), KnownNodes::default()),
            Err(StopReason::DiskRolledBack { node: NodeId(1), witness: NodeId(2), seen_index: 10, own_index: 9, .. })
        ));
        for (witness, seen) in [(2, Promise::seen_in(View(4))), (2, acknowledged(4, 3)), (2, Promise::voted(View(3)))] {
            assert!(
                matches!(
                    resuming.confirm(Time(0), NodeId(witness), seen, KnownNodes::default()),
                    Err(StopReason::VoteRolledBack { witness: NodeId(2), own_view: 3, .. })
                ),
                "{seen:?}"
            );
        }
        assert!(!resuming.is_confirmed(Time(u64::MAX)));
    }
}
