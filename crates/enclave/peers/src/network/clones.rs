//! Notices two running copies of one node, as after its machine was cloned.
//!
//! Both have the same key, so each connection of one replaces that of the other, which dials again at once. Neither stays connected
//! long enough to be of use. A restart replaces a connection too, but only once.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use synod_types::NodeId;

/// Counts the short-lived channels to each listed peer.
#[derive(Default)]
pub struct ShortChannels(BTreeMap<NodeId, Streak>);

/// How a channel ends for a node that has a clone, or whose peer has one. The node with the higher slot dials.
#[derive(Clone, Copy)]
pub enum End {
    /// The peer has dialled again.
    Replaced,
    /// The peer has closed the channel that this node had dialled.
    Dropped,
}

/// Short-lived channels in a row.
struct Streak {
    count: u32,
    last_closed: Instant,
    warned: Option<Instant>,
}

impl ShortChannels {
    /// Notes that a channel to `peer` has closed. Returns whether a warning is due.
    pub fn note(&mut self, now: Instant, peer: NodeId, end: End) -> bool {
        // This also forgets the nodes that have left.
        self.0.retain(|_, streak| now.saturating_duration_since(streak.last_closed) <= INTERVAL_MAX);
        let streak = self.0.entry(peer).or_insert(Streak { count: 0, last_closed: now, warned: None });
        streak.count = streak.count.saturating_add(1);
        streak.last_closed = now;
        let count_min = match end {
            End::Replaced => REPLACED_MIN,
            End::Dropped => DROPPED_MIN,
        };
        let is_due = streak.count >= count_min
            && streak.warned.is_none_or(|warned| now.saturating_duration_since(warned) >= WARN_EVERY);
        if is_due {
            streak.warned = Some(now);
        }
        is_due
    }
}

/// What the operator can do.
pub const HINT: &str = "stop all copies but the one with the latest ledger; a new machine needs a node of its own";

/// The longest time between two closed channels of a streak. Each copy dials again within half a second, and a service manager
/// restarts a failing node more slowly.
const INTERVAL_MAX: Duration = Duration::from_secs(4);

/// So many replaced channels in a row are no restart. One copy may soon stop, because its vote record falls behind.
const REPLACED_MIN: u32 = 3;

/// The same for dropped channels, which have other causes too.
const DROPPED_MIN: u32 = 6;

/// The time between two warnings about one peer.
const WARN_EVERY: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which a warning is due, if a channel ends every `interval` seconds for two minutes.
    fn warnings(end: End, interval: usize) -> Vec<u64> {
        let (mut channels, start) = (ShortChannels::default(), Instant::now());
        let is_due = |second: &u64| channels.note(start + Duration::from_secs(*second), NodeId(3), end);
        (0..120).step_by(interval).filter(is_due).collect()
    }

    #[test]
    fn clones_cause_a_warning_each_minute_and_restarts_none() {
        assert_eq!(warnings(End::Replaced, 1), [2, 62]);
        assert_eq!(warnings(End::Dropped, 1), [5, 65]);
        assert!(warnings(End::Replaced, 5).is_empty());
    }
}
