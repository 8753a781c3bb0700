//! Keeps the clocks of nodes together, and near the true time.
//!
//! Each node tells its peers the time of its host's system clock. It [slews](Slew) its own clock towards the median of the voters'
//! hosts. If most hosts are right, so are all nodes. If the hosts drift apart, all nodes follow the one in the middle.
//!
//! No node passes on a corrected time, so errors do not accumulate, and leaders and blocks play no part. Fewer than half of the
//! voters cannot move the median beyond the times of the others.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use synod_types::{NodeId, Time};

/// What a node knows of the hosts' clocks. Differences are in microseconds.
#[derive(Default)]
pub struct HostClocks {
    /// How far this node's host was ahead of this node at the last reading.
    own: Option<i64>,
    /// How far each peer's host was ahead of this node's host. A peer that is down keeps its entry, so that the median stays.
    peers: BTreeMap<NodeId, i64>,
}

impl HostClocks {
    /// Notes the time of a listed peer's host.
    pub fn note_peer(&mut self, now: Time, peer: NodeId, host: Time) {
        if let Some(own) = self.own {
            self.peers.insert(peer, ahead(host, now).saturating_sub(own));
        }
    }

    /// Notes the time of this node's host, and returns the time on which the hosts of `voters` agree.
    pub fn agree(&mut self, now: Time, host: Time, voters: &BTreeSet<NodeId>) -> Time {
        self.own = Some(ahead(host, now));
        self.peers.retain(|peer, _| voters.contains(peer));
        if voters.len() < CLOCK_VOTERS_MIN {
            return host;
        }
        // A voter that has sent no time counts for this node's host. Otherwise, the first to connect would decide.
        let mut offsets: Vec<_> = voters.iter().map(|voter| self.peers.get(voter).copied().unwrap_or(0)).collect();
        offsets.sort_unstable();
        // The earlier of two in the middle: the time of a block cannot be taken back.
        let median = offsets[(offsets.len() - 1) / 2];
        if Duration::from_micros(median.unsigned_abs()) <= CLOCK_TOLERANCE { host } else { shifted(host, median) }
    }
}

/// The correction of a monotonic clock, whose time is called `raw`. It changes at a bounded rate, so the corrected time neither
/// jumps nor decreases.
#[derive(Clone, Copy, Debug, Default)]
pub struct Slew {
    since: Time,
    from_micros: i64,
    to_micros: i64,
}

impl Slew {
    /// The corrected time. `raw` must not decrease between calls.
    #[inline]
    pub fn time(&self, raw: Time) -> Time {
        let moved = ahead(raw, self.since).max(0) / (1_000_000 / SLEW_PPM_MAX);
        shifted(
            raw,
            self.to_micros.clamp(self.from_micros.saturating_sub(moved), self.from_micros.saturating_add(moved)),
        )
    }

    /// Begins to approach a clock that shows `target` at `raw`.
    pub fn steer(&mut self, raw: Time, target: Time) {
        *self = Self { since: raw, from_micros: ahead(self.time(raw), raw), to_micros: ahead(target, raw) };
    }
}

fn ahead(time: Time, of: Time) -> i64 {
    let micros = i64::try_from(time.0.abs_diff(of.0)).unwrap_or(i64::MAX);
    if time < of { -micros } else { micros }
}

const fn shifted(time: Time, micros: i64) -> Time {
    Time(time.0.saturating_add_signed(micros))
}

/// How fast a clock is corrected, in parts per million: 43 s a day, several times the drift of a poor oscillator.
const SLEW_PPM_MAX: i64 = 500;

/// With fewer voters, one host would decide the time of another's node.
const CLOCK_VOTERS_MIN: usize = 3;

/// A host this close to the median is right. Messages take time, and real-time clocks show whole seconds.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(seconds: i64) -> Time {
        shifted(Time(1_800_000_000_000_000), seconds.saturating_mul(1_000_000))
    }

    #[test]
    fn a_minority_does_not_decide_the_time() {
        let rows: [(u64, &[i64], i64); 9] = [
            (3, &[40, 50], 40),
            (3, &[-40, -50], -40),
            (3, &[-1, -1], 0),
            (3, &[i64::MAX, 0], 0),
            (3, &[i64::MIN], 0),
            (2, &[-900], 0),
            (4, &[-900, 0, 0], 0),
            (5, &[900, 900], 0),
            // The last two are no voters.
            (3, &[0, 900, 900, 900], 0),
        ];
        for (voters, peers, expected) in rows {
            let (mut clocks, voters) = (HostClocks::default(), (1..=voters).map(NodeId).collect());
            clocks.agree(at(7), at(0), &voters);
            (2..).zip(peers).for_each(|(peer, host)| clocks.note_peer(at(7), NodeId(peer), at(*host)));
            assert_eq!(clocks.agree(at(17), at(10), &voters), at(10 + expected), "{peers:?}");
        }
    }

    #[test]
    fn a_clock_moves_slowly_and_stops_at_its_target() {
        for (target, gained) in [(at(3), 3), (at(-3), -3), (Time(u64::MAX), 50), (Time(0), -50)] {
            let mut slew = Slew::default();
            slew.steer(at(0), target);
            assert_eq!((slew.time(at(0)), slew.time(at(100_000))), (at(0), at(100_000 + gained)));
            assert!((0..5_000).map(|micros| slew.time(shifted(at(0), micros))).is_sorted());
            slew.steer(at(100_000), at(0));
            assert_eq!(slew.time(at(100_000)), at(100_000 + gained), "a new target causes no jump");
        }
    }
}
