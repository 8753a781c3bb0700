//! How co-signers of protocol 5 replace a leader that serves no requests of an actor, and ignore a node that disturbs elections.
//!
//! A follower cannot tell a leader that censors from one that is overloaded, and one actor can cause the latter. So a *complaint*
//! accuses no one, and needs no proof: the leader hands over, which takes a round trip. Each node may complain once a minute.
//!
//! A leader that does not hand over, or whose blocks are invalid, becomes a *suspect*. So does a node that raises the view again and
//! again without committing. A suspect cannot lead or raise this node's view, unless the other nodes fail to elect a leader.
//!
//! A response from a later view ends this node's view too. An honest node needs that rarely, so a node must wait twice as long each time.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use synod_types::{NodeId, Time, View};

/// The complaints about the leader.
#[derive(Debug, Default)]
pub struct Complaints {
    /// When each node has last complained.
    complained: BTreeMap<NodeId, Time>,
    /// When the leader must have handed over.
    due: Option<Time>,
    /// The last leader. A new view of its own ends no complaint, because a liar needs no votes for that.
    leader: Option<NodeId>,
}

/// How often a node may complain. A node or an actor that abuses complaints causes this many changes of the leader.
const COMPLAINT_INTERVAL: Duration = Duration::from_secs(60);

impl Complaints {
    /// Notes a complaint of `node`. Returns whether it counts: the leader then has until `due`.
    pub fn note_complaint(&mut self, now: Time, node: NodeId, due: Time) -> bool {
        let counts = self.complained.get(&node).is_none_or(|last| now.since(*last) >= COMPLAINT_INTERVAL);
        if counts {
            self.complained.insert(node, now);
            self.due.get_or_insert(due);
        }
        counts
    }

    /// When the leader must have handed over.
    pub const fn deadline(&self) -> Option<Time> {
        self.due
    }

    /// Notes the current leader.
    pub fn note_leader(&mut self, leader: NodeId) {
        if self.leader.replace(leader) != Some(leader) {
            self.due = None;
        }
    }

    /// Ends the complaints, and returns the leader that they were about.
    pub fn take_accused(&mut self) -> Option<NodeId> {
        self.due = None;
        self.leader
    }
}

/// The nodes that this node does not want as its leader.
#[derive(Debug, Default)]
pub struct Suspects {
    /// Until when, and for which view.
    suspects: BTreeMap<NodeId, (Time, View)>,
    /// When each node has last raised this node's view.
    raised: BTreeMap<NodeId, VecDeque<Time>>,
    /// Until when each node's responses may not raise the view, and how long that wait was.
    muted: BTreeMap<NodeId, (Time, Duration)>,
    /// When this node last had a leader that is no suspect, or found a suspect.
    led_at: Time,
}

/// How long a node stays a suspect.
const SUSPICION: Duration = Duration::from_secs(60);

/// A node that raises the view this often within [`SUSPICION`] is a suspect. An honest one needs the pre-votes of a quorum each time.
const RAISES_MAX: usize = 3;

/// The first wait between two responses that raise the view, and the longest.
const MUTED: (Duration, Duration) = (Duration::from_secs(8), Duration::from_secs(512));

impl Suspects {
    /// Suspects `node` for what it has done in `view`.
    pub fn add(&mut self, now: Time, node: NodeId, view: View) {
        if self.suspects.get(&node).is_none_or(|(_, known)| *known != view) {
            self.suspects.insert(node, (now.after(SUSPICION), view));
            self.led_at = now;
        }
    }

    /// Notes that a message of the leader or candidate `node` has raised this node's view to `view`.
    pub fn note_raised(&mut self, now: Time, node: NodeId, view: View) {
        let was_suspect = self.pardon(now, node);
        let times = self.raised.entry(node).or_default();
        times.retain(|time| now.since(*time) < SUSPICION);
        times.truncate(RAISES_MAX - 1);
        times.push_front(now);
        // It has raised the view because it was let in, and needs a chance to lead.
        if times.len() == RAISES_MAX && !was_suspect {
            self.add(now, node, view);
        }
    }

    /// Ends the suspicion of `node`. Returns whether there was one.
    pub fn pardon(&mut self, now: Time, node: NodeId) -> bool {
        self.suspects.remove(&node).is_some_and(|(until, _)| now < until)
    }

    /// Notes that `leader` has got an entry of its own view certified. One liar can cause so many elections that all others would be suspects.
    pub fn note_success(&mut self, leader: NodeId) {
        self.raised.remove(&leader);
    }

    /// Notes this node's current leader.
    pub fn note_leader(&mut self, now: Time, leader: NodeId) {
        if !self.contains(now, leader) {
            self.led_at = now;
        }
    }

    /// Whether to ignore `node` as a leader or a candidate. Without a leader, suspects are let in for every second `turn`: they may be
    /// honest, and the only ones that can be elected.
    pub fn ignores(&self, now: Time, node: NodeId, turn: Duration) -> bool {
        self.contains(now, node) && !self.lets_all_in(now, turn)
    }

    /// Whether a response of `node` may raise this node's view now. If so, it counts as used.
    pub fn admits_response(&mut self, now: Time, node: NodeId, turn: Duration) -> bool {
        let wait = match self.muted.get(&node) {
            Some((until, _)) if now < *until => return self.lets_all_in(now, turn),
            Some((until, wait)) if now.since(*until) < *wait => (*wait * 2).min(MUTED.1),
            _ => MUTED.0,
        };
        self.muted.insert(node, (now.after(wait), wait));
        true
    }

    fn lets_all_in(&self, now: Time, turn: Duration) -> bool {
        !(now.since(self.led_at).as_micros() / turn.as_micros().max(1)).is_multiple_of(2)
    }

    fn contains(&self, now: Time, node: NodeId) -> bool {
        self.suspects.get(&node).is_some_and(|(until, _)| now < *until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId(2);
    const TURN: Duration = Duration::from_secs(2);

    const fn second(seconds: u64) -> Time {
        Time(seconds * 1_000_000)
    }

    #[test]
    fn each_node_complains_once_a_minute() {
        let mut complaints = Complaints::default();
        let mut counts = |(at, node)| complaints.note_complaint(second(at), NodeId(node), second(at + 2));
        assert_eq!([(1, 1), (2, 2), (60, 1), (61, 1)].map(&mut counts), [true, true, false, true]);
        assert_eq!(complaints.deadline(), Some(second(3)));
    }

    #[test]
    fn only_another_leader_ends_a_complaint() {
        let mut complaints = Complaints::default();
        complaints.note_leader(NODE);
        complaints.note_complaint(second(1), NodeId(1), second(3));
        for (leader, due) in [(NODE, Some(second(3))), (NodeId(3), None)] {
            complaints.note_leader(leader);
            assert_eq!(complaints.deadline(), due);
        }
    }

    #[test]
    fn responses_raise_the_view_ever_more_rarely() {
        let mut suspects = Suspects::default();
        let mut is_admitted = |at: &u64| {
            suspects.note_leader(second(*at), NodeId(1));
            suspects.admits_response(second(*at), NODE, TURN)
        };
        assert_eq!(Vec::from_iter((0..100).chain(200..210).filter(&mut is_admitted)), [0, 8, 24, 56, 200, 208]);
    }

    #[test]
    fn a_suspect_is_let_in_only_without_a_leader() {
        let mut suspects = Suspects::default();
        for view in 1..=3 {
            assert!(!suspects.ignores(second(view), NODE, TURN));
            suspects.note_raised(second(view), NODE, View(view));
        }
        assert_eq!([4, 5, 6, 7].map(|at| suspects.ignores(second(at), NODE, TURN)), [true, false, false, true]);
        suspects.note_leader(second(9), NodeId(1));
        assert!(suspects.ignores(second(10), NODE, TURN));
        suspects.note_leader(second(63), NodeId(1));
        assert!(!suspects.ignores(second(63), NODE, TURN));
    }

    #[test]
    fn elections_that_lead_to_commits_make_no_suspect() {
        let mut suspects = Suspects::default();
        for view in 1..10 {
            suspects.note_raised(Time(view), NODE, View(view));
            assert!(!suspects.ignores(Time(view), NODE, TURN));
            suspects.note_success(NODE);
        }
    }
}
