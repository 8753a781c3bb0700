//! Leaders and candidates that are not in the node list, as far as this node knows.
//!
//! Members may have added such a peer while this node was offline. This node can learn of that only from the peer's own
//! blocks, so it must follow the peer. But the peer may also have a forged certificate and never be listed. A node
//! therefore accepts only signed blocks from an unlisted peer:
//!
//! - The node sends it no requests, and ignores its responses, read indexes and commit indexes. Only the blocks
//!   themselves say what is committed.
//! - The node ignores it while a listed leader is active. A leader with a quorum has deposed its predecessor first.
//! - The node ignores all unlisted peers for [`IGNORE_TIMEOUTS`] if none has sent a new block within
//!   [`GRACE_TIMEOUTS`]. In this time the listed nodes can elect a leader.

use std::time::Duration;

use synod_types::{NodeId, Time};

use crate::context::Context;

/// How long to accept unlisted peers without a new block, in maximum election timeouts. An elected leader sends blocks
/// as soon as it knows where the logs match; a candidate may need some rounds.
const GRACE_TIMEOUTS: u32 = 4;

/// How long to ignore unlisted peers after that, in maximum election timeouts. An election takes one timeout, or two
/// after a split vote.
const IGNORE_TIMEOUTS: u32 = 4;

/// Decides whether to accept messages of unlisted peers.
#[derive(Debug, Default)]
pub struct UnlistedPeers {
    election_timeout_max: Duration,
    /// The times of the first and the last message since the last new block.
    heard: Option<(Time, Time)>,
    ignored_until: Time,
}

impl UnlistedPeers {
    /// `election_timeout_max` is the longest election timeout.
    pub fn new(election_timeout_max: Duration) -> Self {
        Self { election_timeout_max, ..Self::default() }
    }

    /// Changes the longest election timeout.
    pub const fn set_election_timeout(&mut self, election_timeout_max: Duration) {
        self.election_timeout_max = election_timeout_max;
    }

    /// Whether to accept a message from an unlisted leader or candidate.
    pub fn accepts_leader(&mut self, now: Time, cx: &Context, listed_leader: Option<NodeId>) -> bool {
        let Some(consensus) = cx.consensus() else { return false };
        if consensus.leader() == Some(cx.id()) {
            return false;
        }
        let is_active = |leader| cx.channels().heard_within(now, leader, self.election_timeout_max);
        !listed_leader.is_some_and(is_active) && self.accepts(now)
    }

    /// Whether to accept a message that arrives `now`.
    fn accepts(&mut self, now: Time) -> bool {
        if now < self.ignored_until {
            return false;
        }
        let patience = self.election_timeout_max * GRACE_TIMEOUTS;
        let since = self.heard.filter(|(_, last)| now.since(*last) <= patience).map_or(now, |(since, _)| since);
        self.heard = Some((since, now));
        if now.since(since) > patience {
            self.ignored_until = now.after(self.election_timeout_max * IGNORE_TIMEOUTS);
            self.heard = None;
            return false;
        }
        true
    }

    /// An unlisted peer has sent a new and valid block.
    pub const fn block_accepted(&mut self) {
        self.heard = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unlisted_leaders_are_ignored_after_a_grace_period() {
        let mut unlisted_peers = UnlistedPeers::new(Duration::from_micros(10));
        assert!((1..=41).all(|at| unlisted_peers.accepts(Time(at))));
        unlisted_peers.block_accepted();
        assert!((42..=82).all(|at| unlisted_peers.accepts(Time(at))));
        assert!(!(83..=122).any(|at| unlisted_peers.accepts(Time(at))));
        assert!((123..=163).all(|at| unlisted_peers.accepts(Time(at))));
        assert!(unlisted_peers.accepts(Time(1_000)), "that was long ago");
    }
}
