//! The network's time: the median of the system clocks of the voters' hosts.
//!
//! A node has two times. Its *local time* is the `now` of each event. It never decreases, and drives the timers. The *network's time*
//! is the local time plus a correction. The node uses it for its blocks, and whenever it judges a time in the ledger. So a node whose
//! host is wrong, by seconds or by years, leads and votes like any other.
//!
//! Each node tells its peers the time of its host when they connect, and regularly afterwards. No node passes on a corrected time, so
//! errors do not accumulate. Fewer than a third of the voters cannot move the median beyond the times of the others.
//!
//! | the node's time differs from the median by | correction |
//! |---|---|
//! | at most [`NODE_CLOCK_ERROR_MAX`] | none; the caller [slews](Slew) the local time |
//! | at most [`UNCONFIRMED_STEP_MAX`] | at once |
//! | more | at once after a start. Later, only if a leader's block confirms the error |
//!
//! The last row guards against a time server that misleads most hosts at once: the time of a block cannot be taken back.

mod slew;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use synod_types::tolerances::{
    BLOCK_TIME_AHEAD_MAX, CLOCK_COMPARISON_INTERVAL, COSIGNED_TIME_AHEAD_MAX, NODE_CLOCK_ERROR_MAX,
};
use synod_types::{NodeId, Time};

pub use self::slew::Slew;

/// What a node knows of the clocks. An *offset* says by how many microseconds a clock is ahead of the local time.
pub struct Clocks {
    id: NodeId,
    voters: BTreeSet<NodeId>,
    /// The offset of this node's host at the last reading.
    own_host: Option<i64>,
    /// When this node's host has stepped forward, if that is less than [`STEP_CONFIRMED_AFTER`] ago.
    own_host_stepped_at: Option<Time>,
    /// A peer that is down keeps its entry, so that the median stays.
    peers: BTreeMap<NodeId, Readings>,
    /// The median offset of the voters' hosts, if enough of them have sent their time.
    median: Option<i64>,
    /// The offset of the last block that another node has offered.
    offered_block: Option<i64>,
    /// The offset of the network's time.
    correction: i64,
    /// When this node first found a median at a reading of its own host.
    first_median_at: Option<Time>,
    /// Whether the correction has once followed the hosts of all voters, or of enough voters for [`ABSENT_VOTERS_AWAITED_FOR`].
    is_established: bool,
    /// Whether there is news for [`Self::take_report`].
    has_changed: bool,
}

/// What a node has found by comparing clocks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClockReport {
    /// By how many microseconds the network's time is ahead of the node's local time.
    pub correction_micros: i64,
    /// By how many microseconds the time on which the hosts agree is ahead of this node's host. It is not negative soon after a
    /// step of that host.
    pub host_correction_micros: i64,
    /// How far the node's corrected time is from the time on which the hosts agree.
    pub node_error: Duration,
    /// How far its host is from that time.
    pub host_error: Duration,
    /// The nodes whose hosts are wrong, each with the seconds by which it is ahead. This node may be one of them.
    pub wrong_hosts: BTreeMap<NodeId, i64>,
}

/// The recent offsets of a peer's host. A delayed message makes a clock look slow, but never fast. So the highest offset is the best.
#[derive(Clone, Copy)]
struct Readings {
    /// When the current period began.
    since: Time,
    /// The highest offset in the current period.
    current: i64,
    /// The highest offset in the period before.
    previous: i64,
}

impl Clocks {
    /// The clocks of the node `id`, which believes its local time until it has compared them.
    pub const fn new(id: NodeId) -> Self {
        Self {
            id,
            voters: BTreeSet::new(),
            own_host: None,
            own_host_stepped_at: None,
            peers: BTreeMap::new(),
            median: None,
            offered_block: None,
            correction: 0,
            first_median_at: None,
            is_established: false,
            has_changed: false,
        }
    }

    /// The network's time at the local time `now`. Unlike the local time, it can step in both directions.
    pub const fn network_time(&self, now: Time) -> Time {
        shifted(now, self.correction)
    }

    /// The local time at which the network's time is `time`.
    pub const fn local_time(&self, time: Time) -> Time {
        shifted(time, self.correction.saturating_neg())
    }

    /// The time of this node's host; `None` before the first reading.
    pub fn host_time(&self, now: Time) -> Option<Time> {
        self.own_host.map(|offset| shifted(now, offset))
    }

    /// Notes the time of this node's host, and forgets the peers that are not among `nodes`. Returns the time that the local time
    /// should approach.
    pub fn note_own_host(&mut self, now: Time, host: Time, nodes: &[NodeId], voters: BTreeSet<NodeId>) -> Time {
        let own_host = ahead(host, now);
        self.own_host_stepped_at.take_if(|stepped_at| now.since(*stepped_at) >= STEP_CONFIRMED_AFTER);
        if self.own_host.is_some_and(|last| own_host > last && distance(own_host, last) > NODE_CLOCK_ERROR_MAX) {
            self.own_host_stepped_at = Some(now);
        }
        self.own_host = Some(own_host);
        self.peers.retain(|peer, _| nodes.contains(peer));
        self.review(voters);
        if self.median.is_some() {
            let first_median_at = *self.first_median_at.get_or_insert(now);
            self.is_established |= now.since(first_median_at) >= ABSENT_VOTERS_AWAITED_FOR;
        }
        self.local_time(shifted(now, self.agreed(own_host)))
    }

    /// Notes the time of a listed peer's host.
    pub fn note_peer_host(&mut self, now: Time, peer: NodeId, host: Time, voters: BTreeSet<NodeId>) {
        let offset = ahead(host, now);
        let first = Readings { since: now, current: offset, previous: offset };
        let readings = self.peers.entry(peer).or_insert(first);
        if self.own_host.is_some_and(|own_host| distance(offset, own_host) <= NODE_CLOCK_ERROR_MAX) {
            // Two hosts agree, so the message was not delayed.
            *readings = first;
        } else if now.since(readings.since) >= CLOCK_COMPARISON_INTERVAL / 2 {
            *readings = Readings { previous: readings.current, ..first };
        } else {
            // A node that was frozen finds many old messages at once. They count as one reading.
            readings.current = readings.current.max(offset);
        }
        self.review(voters);
    }

    /// Notes the time of a valid block that a leader has offered.
    pub fn note_block(&mut self, now: Time, time: Time) {
        self.offered_block = Some(ahead(time, now));
        self.correct();
    }

    /// The report, if it may have changed since the last call. It names only those peers that are `connected`, because an operator
    /// may have corrected the others.
    pub fn take_report(&mut self, connected: impl Fn(NodeId) -> bool) -> Option<ClockReport> {
        if !std::mem::take(&mut self.has_changed) {
            return None;
        }
        let own_host = self.own_host?;
        let agreed = self.agreed(own_host);
        let peers = self.peers.iter().filter(|(peer, _)| connected(**peer));
        let hosts = peers.map(|(peer, readings)| (*peer, readings.offset())).chain([(self.id, own_host)]);
        // A small network never has a median, and its operators must still learn of a difference.
        let can_judge = self.median.is_some() || self.voters.len() < CLOCK_VOTERS_MIN;
        let wrong_hosts = hosts
            .filter(|(_, offset)| can_judge && distance(*offset, agreed) > NODE_CLOCK_ERROR_MAX)
            .map(|(node, offset)| (node, rounded_seconds(offset.saturating_sub(agreed))))
            .collect();
        // After a suspension of all machines, this host may be right, and the readings of the others only old.
        let trusted_host = if self.own_host_stepped_at.is_some() { agreed.max(own_host) } else { agreed };
        Some(ClockReport {
            correction_micros: self.correction,
            host_correction_micros: trusted_host.saturating_sub(own_host),
            node_error: distance(self.correction, agreed),
            host_error: distance(own_host, agreed),
            wrong_hosts,
        })
    }

    fn review(&mut self, voters: BTreeSet<NodeId>) {
        let offset_of = |voter: &NodeId| match *voter == self.id {
            true => self.own_host,
            false => self.peers.get(voter).map(Readings::offset),
        };
        let mut offsets: Vec<i64> = voters.iter().filter_map(offset_of).collect();
        offsets.sort_unstable();
        // Among more than two thirds of the voters, the correct ones are a majority.
        let are_enough = voters.len() >= CLOCK_VOTERS_MIN && 3 * offsets.len() > 2 * voters.len();
        // The earlier of two in the middle: the time of a block cannot be taken back.
        self.median = are_enough.then(|| offsets[(offsets.len() - 1) / 2]);
        self.correct();
        self.is_established |= are_enough && offsets.len() == voters.len();
        self.voters = voters;
        self.has_changed = true;
    }

    /// Steps to the median, if the table in the module's description says so.
    fn correct(&mut self) {
        let Some(median) = self.median else { return };
        let error = distance(self.correction, median);
        if error <= NODE_CLOCK_ERROR_MAX {
            return;
        }
        if !self.is_established || error <= UNCONFIRMED_STEP_MAX || self.does_block_confirm(median) {
            self.correction = self.own_host.map_or(median, |own_host| self.agreed(own_host));
            self.has_changed = true;
        }
    }

    /// Whether the last offered block shows that this node is wrong, and the hosts with their `median` are not.
    fn does_block_confirm(&self, median: i64) -> bool {
        let Some(block) = self.offered_block else { return false };
        if median > self.correction {
            // The block may be old, because this node refuses it and so gets no later one.
            block > self.correction && distance(block, self.correction) > COSIGNED_TIME_AHEAD_MAX
        } else {
            // Any old block is behind this node's time, so only one with the time of the hosts counts.
            distance(block, median) <= COSIGNED_TIME_AHEAD_MAX
        }
    }

    /// The offset on which the hosts agree. This node's host is more exact than a message, unless it is wrong.
    fn agreed(&self, own_host: i64) -> i64 {
        self.median.filter(|median| distance(*median, own_host) > NODE_CLOCK_ERROR_MAX).unwrap_or(own_host)
    }
}

/// How long after its start a node takes any step, while some voters have not sent their time. A voter that is down or silent
/// must not keep the guard against large steps off for good.
const ABSENT_VOTERS_AWAITED_FOR: Duration = CLOCK_COMPARISON_INTERVAL.saturating_mul(3);

/// How long after a step of its own host a node has new readings from all peers that run.
const STEP_CONFIRMED_AFTER: Duration = CLOCK_COMPARISON_INTERVAL.saturating_mul(3);

impl Readings {
    fn offset(&self) -> i64 {
        self.current.max(self.previous)
    }
}

fn ahead(time: Time, of: Time) -> i64 {
    let micros = i64::try_from(time.0.abs_diff(of.0)).unwrap_or(i64::MAX);
    if time < of { -micros } else { micros }
}

const fn shifted(time: Time, micros: i64) -> Time {
    Time(time.0.saturating_add_signed(micros))
}

const fn distance(offset: i64, other: i64) -> Duration {
    Duration::from_micros(offset.abs_diff(other))
}

const fn rounded_seconds(micros: i64) -> i64 {
    micros.saturating_add(micros.signum() * 500_000) / 1_000_000
}

/// With fewer voters, one host would decide the time of another's node.
const CLOCK_VOTERS_MIN: usize = 3;

/// The largest error that a running node corrects on the word of the hosts alone. A node with a larger one refuses the blocks of others,
/// or they refuse its own. So it soon sees a block that confirms the error.
const UNCONFIRMED_STEP_MAX: Duration = BLOCK_TIME_AHEAD_MAX;
