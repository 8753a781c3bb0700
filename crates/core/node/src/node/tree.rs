//! The broadcast tree of a leader: which follower passes its appends on to which.
//!
//! The tree is a heap of the followers that keep up, with voters and near nodes first. All others get their appends directly, so
//! catching up burdens no relay. Heartbeats, votes and acknowledgements are always direct.
//!
//! The leader watches one entry at a time on its way to each follower. A follower that stores it in time joins the tree. One that
//! is late or silent leaves, and the last leaf takes its place, so that few others change their relay.

use std::collections::BTreeMap;
use std::time::Duration;

use synod_types::{LogIndex, NodeId, Time};

use crate::peer::relayed::{FANOUT, Hop};

/// See the module documentation.
#[derive(Debug, Default)]
pub struct Tree {
    /// The first [`FANOUT`] hang on the leader, the next ones on the first of these, and so on.
    places: Vec<NodeId>,
    watched: BTreeMap<NodeId, Watch>,
    /// Followers that were late: until when they stay outside, and which relay they had.
    late: BTreeMap<NodeId, (Time, Option<NodeId>)>,
}

/// What a leader knows of a follower.
#[derive(Clone, Copy, Debug)]
pub struct Follower {
    /// The last entry that it has acknowledged.
    pub matched: LogIndex,
    /// Whether it has a channel to the leader, and responds.
    pub is_present: bool,
    /// Whether it counts in quorums.
    pub votes: bool,
    /// The round trip to it.
    pub round_trip: Duration,
}

/// What a leader knows of its log.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// The last entry.
    pub last: LogIndex,
    /// The last committed one.
    pub committed: LogIndex,
    /// The size of the entries in between.
    pub uncommitted_bytes: usize,
    /// The minimum election timeout.
    pub patience: Duration,
}

/// An entry on its way to a follower.
#[derive(Debug)]
struct Watch {
    index: LogIndex,
    since: Time,
    /// When the follower is late.
    due: Time,
}

impl Tree {
    /// Lets followers join and leave. Returns those that may have lost appends with their relay.
    pub fn review(&mut self, now: Time, followers: &BTreeMap<NodeId, Follower>, log: Progress) -> Vec<NodeId> {
        self.watched.retain(|node, _| followers.get(node).is_some_and(|follower| follower.is_present));
        self.late.retain(|_, (until, _)| now < *until);
        let (mut cut_off, mut leaving) = (Vec::new(), Vec::new());
        // Relays come before the nodes below them, which are not to blame for a failed relay.
        for (place, node) in self.places.clone().into_iter().enumerate() {
            let relay = parent(place).map(|place| self.places[place]);
            let follower = followers.get(&node).filter(|follower| follower.is_present);
            if relay.is_some_and(|relay| leaving.contains(&relay) || cut_off.contains(&relay)) {
                self.watched.remove(&node);
                cut_off.push(node);
            } else if follower.is_some_and(|follower| self.is_in_time(now, node, follower, log) == Some(false)) {
                self.late.insert(node, (now.after(LATE_FOR), relay));
                leaving.push(node);
                cut_off.extend(relay.map(|_| node));
            }
            leaving.extend(follower.is_none().then_some(node));
        }
        while let Some(place) = self.places.iter().rposition(|node| leaving.contains(node)) {
            self.places.swap_remove(place);
        }
        for (&node, follower) in followers {
            let may_join = follower.is_present && !self.places.contains(&node) && !self.late.contains_key(&node);
            if may_join && self.is_in_time(now, node, follower, log) == Some(true) {
                self.places.push(node);
            }
        }
        self.sort(followers);
        cut_off
    }

    /// Whether `node` has stored the watched entry in time; `None` while that is open.
    fn is_in_time(&mut self, now: Time, node: NodeId, follower: &Follower, log: Progress) -> Option<bool> {
        // If the entry cannot commit without this follower, only the slowest supported link bounds its time.
        let crawl = Duration::from_secs_f64((log.uncommitted_bytes * FANOUT) as f64 / LINK_BYTES_PER_SECOND_MIN);
        let first = Watch { index: log.last, since: now, due: now.after(2 * log.patience + HOPS_MAX * crawl) };
        let watch = self.watched.entry(node).or_insert(first);
        if log.committed >= watch.index {
            // No hop should take longer than the commit. Later calls give later times, so the first one counts.
            watch.due = watch.due.min(now.after(log.patience + HOPS_MAX * now.since(watch.since)));
        }
        let verdict = if follower.matched >= watch.index { Some(true) } else { (now >= watch.due).then_some(false) };
        verdict.inspect(|_| _ = self.watched.remove(&node))
    }

    /// Moves the best relays to the top. Equally good ones keep their places.
    fn sort(&mut self, followers: &BTreeMap<NodeId, Follower>) {
        let rank = |node: &NodeId| {
            let has_dropped = self.late.values().filter(|(_, relay)| *relay == Some(*node)).count() > 1;
            let Follower { votes, round_trip, .. } = followers[node];
            // Distances count by powers of two, and those within one data centre not at all.
            (has_dropped, !votes, (round_trip.as_millis() / 8 + 1).ilog2())
        };
        let mut ranked: Vec<_> = self.places.iter().map(|node| (rank(node), *node)).collect();
        for place in 0..ranked.len() {
            let best = (place..ranked.len()).rev().min_by_key(|other| ranked[*other].0).unwrap_or(place);
            if ranked[best].0 < ranked[place].0 {
                ranked.swap(place, best);
            }
        }
        self.places = ranked.into_iter().map(|(_, node)| node).collect();
    }

    /// The hops that take a message to the followers `to`, as far as they need a relay or share a copy with one that does. Removes
    /// these from `to`. `tag` authenticates the message for one of them.
    pub fn route(&self, to: &mut Vec<NodeId>, mut tag: impl FnMut(NodeId) -> Option<[u8; 16]>) -> Vec<Hop> {
        let mut hops = Vec::new();
        for top in 0..self.places.len().min(FANOUT) {
            let start = hops.len();
            self.add_hops(top, to, &mut hops);
            if hops.len() == start + 1 {
                hops.pop();
            }
        }
        for hop in &mut hops {
            if let Some(place) = to.iter().position(|node| *node == hop.node) {
                hop.tag = tag(to.swap_remove(place));
            }
        }
        hops
    }

    fn add_hops(&self, place: usize, to: &[NodeId], hops: &mut Vec<Hop>) {
        let Some(&node) = self.places.get(place) else { return };
        let at = hops.len();
        hops.push(Hop { node, below: 0, tag: None });
        (0..FANOUT).for_each(|child| self.add_hops(FANOUT * (place + 1) + child, to, hops));
        match hops.len() - at - 1 {
            0 if !to.contains(&node) => hops.truncate(at),
            below => hops[at].below = u8::try_from(below).expect("a network has fewer nodes"),
        }
    }
}

/// The place of the relay of `place`; `None` for the leader.
const fn parent(place: usize) -> Option<usize> {
    (place / FANOUT).checked_sub(1)
}

/// The hops to the farthest node of the largest network.
const HOPS_MAX: u32 = 3;

/// The slowest link that the default timing supports: 5 Mbit/s.
const LINK_BYTES_PER_SECOND_MIN: f64 = 625_000.0;

/// How long a late follower gets its appends directly. Each new attempt may delay it by an election timeout.
const LATE_FOR: Duration = Duration::from_secs(10);

#[cfg(test)]
#[path = "tree_tests.rs"]
mod tests;
