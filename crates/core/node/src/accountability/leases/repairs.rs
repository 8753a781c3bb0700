//! Each restart waits until the vault has repaired the shares that the last one may have cost.
//!
//! A liar can delay the repair of its own share, so each node waits only for [`REPAIR_WAIT_MAX`]. That time begins again with the restart
//! of a node whose lease is older. A renewed lease is the youngest, so no liar can make the same node begin its wait twice.

use std::collections::BTreeMap;
use std::time::Duration;

use synod_governance::entries::Lease;
use synod_types::{NodeId, Time};

/// How long each node has waited for repairs. Followers count this too, because the wait may exceed a turn.
#[derive(Debug, Default)]
pub(super) struct Repairs {
    /// Since when no share has awaited its repair, and no node has been restarting.
    complete_since: Option<Time>,
    /// The time that has counted so far, for each node with a lease.
    waited: BTreeMap<NodeId, Duration>,
    /// When this node last looked.
    looked: Option<Time>,
}

/// The pause between the repair of the last share and the next challenge. Voters learn of the repair from their own workers, and
/// would end the leader's turn if they had to judge the challenge before that.
const PAUSE_AFTER_REPAIR: Duration = Duration::from_secs(2);

/// How long a restart waits for the repair of shares: thirty of the longest attempts. A liar could delay its own repair for ever.
const REPAIR_WAIT_MAX: Duration = Duration::from_secs(30 * 60);

impl Repairs {
    /// Counts the time since the last look for all `leases`. Those in `restarting` belong to nodes that still have time to respond.
    pub(super) fn watch(
        &mut self,
        now: Time,
        are_shares_repaired: bool,
        leases: impl Iterator<Item = (NodeId, Lease)>,
        restarting: &[Lease],
    ) {
        if are_shares_repaired && restarting.is_empty() {
            self.complete_since.get_or_insert(now);
        } else {
            self.complete_since = None;
        }
        let is_waiting = !are_shares_repaired && restarting.is_empty();
        let elapsed = if is_waiting { now.since(self.looked.unwrap_or(now)) } else { Duration::ZERO };
        self.looked = Some(now);
        // Due restarts have had their chance, so an old wait must not shorten the next one.
        if self.complete_since.is_some_and(|since| now.since(since) >= REPAIR_WAIT_MAX) {
            self.waited.clear();
        }
        let earlier = std::mem::take(&mut self.waited);
        for (node, lease) in leases {
            let begins_again = restarting.iter().any(|other| other.since <= lease.since);
            if !begins_again {
                self.waited.insert(node, earlier.get(&node).copied().unwrap_or_default() + elapsed);
            }
        }
    }

    /// Whether all shares are repaired, and the voters have had time to learn that.
    pub(super) fn are_complete(&self, now: Time) -> bool {
        self.complete_since.is_some_and(|since| now.since(since) >= PAUSE_AFTER_REPAIR)
    }

    /// Whether `node` has waited as long as any restart must. A repair that has just ended is still followed by its pause.
    pub(super) fn has_waited_enough(&self, node: NodeId) -> bool {
        self.complete_since.is_none() && self.waited.get(&node).is_some_and(|waited| *waited >= REPAIR_WAIT_MAX)
    }
}

#[cfg(test)]
mod tests {
    use synod_types::Digest;

    use super::*;

    const HONEST: NodeId = NodeId(1);
    const LIAR: NodeId = NodeId(2);

    fn minute(minutes: u64) -> Time {
        Time(minutes * 60_000_000)
    }

    fn lease(since: Time) -> Lease {
        Lease { key: Digest::default(), since: since.0, launch: None, platform_launch: None, challenge: None }
    }

    #[test]
    fn a_long_repair_does_not_shorten_a_much_later_wait() {
        let mut repairs = Repairs::default();
        let steps = [(0, false), (35, false), (36, true), (70, true), (71, false)];
        let waited_enough = steps.map(|(now, are_shares_repaired)| {
            repairs.watch(minute(now), are_shares_repaired, [(HONEST, lease(minute(0)))].into_iter(), &[]);
            repairs.has_waited_enough(HONEST)
        });
        assert_eq!(waited_enough, [false, true, false, false, false]);
    }

    /// Every twenty minutes, the liar fetches its share, and then has itself challenged.
    #[test]
    fn a_liar_makes_another_node_begin_its_wait_only_once() {
        let mut repairs = Repairs::default();
        for (round, expected) in [(0, false), (1, false), (2, true)] {
            let liars_lease = lease(minute(20 * round));
            let leases = || [(HONEST, lease(minute(1))), (LIAR, liars_lease)].into_iter();
            repairs.watch(minute(20 * round + 1), false, leases(), &[]);
            repairs.watch(minute(20 * round + 18), false, leases(), &[]);
            repairs.watch(minute(20 * round + 19), true, leases(), &[]);
            repairs.watch(minute(20 * round + 20), true, leases(), &[liars_lease]);
            assert_eq!(repairs.has_waited_enough(HONEST), expected, "round {round}");
        }
    }
}
