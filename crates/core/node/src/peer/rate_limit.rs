//! Limits the work that each peer can ask of the thread that runs consensus.
//!
//! A message beyond the limit is dropped. So a limit suits only messages that a correct peer repeats until it has what it needs.

use std::collections::BTreeMap;
use std::time::Duration;

use synod_types::{NodeId, Time};

/// The rate at which each peer may ask for one kind of work.
#[derive(Clone, Copy, Debug)]
pub struct Rate {
    /// The time in which a peer earns one unit of work.
    pub interval: Duration,
    /// How much time a peer may spend in advance.
    pub burst: Duration,
}

/// What the peers have recently used of one [`Rate`].
#[derive(Debug, Default)]
pub struct RateLimit {
    spent_until: BTreeMap<NodeId, Time>,
}

impl RateLimit {
    /// Whether `peer` may have `units` of work done now, which are then counted.
    pub fn admits(&mut self, now: Time, peer: NodeId, rate: Rate, units: u32) -> bool {
        self.spent_until.retain(|_, until| *until > now);
        let spent_until = self.spent_until.entry(peer).or_insert(now);
        if *spent_until > now.after(rate.burst) {
            return false;
        }
        *spent_until = spent_until.after(rate.interval * units);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_peer_has_its_own_burst_and_rate() {
        let rate = Rate { interval: Duration::from_secs(1), burst: Duration::from_secs(4) };
        let mut limit = RateLimit::default();
        let mut admitted = |second: u64, peer, units| {
            (0..100).filter(|_| limit.admits(Time(second * 1_000_000), NodeId(peer), rate, units)).count()
        };
        assert_eq!(admitted(0, 1, 1), 5);
        assert_eq!(admitted(0, 2, 2), 3);
        assert_eq!(admitted(2, 1, 1), 2);
        assert_eq!(admitted(1_000, 1, 1), 5, "a pause earns no more than the burst");
    }
}
