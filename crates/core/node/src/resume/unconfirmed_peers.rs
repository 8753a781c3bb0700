//! Peers that did not answer before this node started to participate. The node still checks their answers.
//!
//! Such a peer may remember promises from before the restart: the disk must have contained them at the start. It may
//! also remember newer promises: the running node must hold them. A node makes promises only in views that it entered,
//! or whose leader it knew. Promises in any other view are older than the start.

use std::collections::BTreeSet;

use synod_consensus::Promise;
use synod_types::{NodeId, View};

use crate::resume::{Disk, LocalState};
use crate::types::StopReason;

/// See the module documentation.
#[derive(Debug)]
pub struct UnconfirmedPeers {
    /// Peers that have confirmed the disk. All others may still answer, even nodes that are unknown here.
    confirmed: BTreeSet<NodeId>,
    is_over: bool,
    at_start: Disk,
    views: BTreeSet<View>,
}

/// After how many views a node stops waiting for missing answers: with a new leader every five minutes, that is more than
/// seven months.
const VIEWS_MAX: usize = 1 << 16;

impl UnconfirmedPeers {
    /// Peers other than `confirmed` may remember promises that `at_start` does not contain.
    pub const fn new(confirmed: BTreeSet<NodeId>, at_start: Disk) -> Self {
        Self { confirmed, is_over: false, at_start, views: BTreeSet::new() }
    }

    /// Whether `peer` has not confirmed yet.
    pub fn includes(&self, peer: NodeId) -> bool {
        !self.is_over && !self.confirmed.contains(&peer)
    }

    /// Notes that this node may have made promises in `view`.
    pub fn note_view(&mut self, view: View) {
        if !self.is_over {
            self.views.insert(view);
        }
        if self.views.len() > VIEWS_MAX {
            self.is_over = true;
            self.views.clear();
        }
    }

    /// Checks what `peer` remembers against the disk at the start and the state `now`. The answer of an unlisted peer does
    /// not count, because it could be a lie that stops this node. The peer is asked again when it is listed.
    ///
    /// # Errors
    /// If the peer remembers a promise that the disk or the node does not hold.
    pub fn confirm(
        &mut self,
        now: &LocalState<'_>,
        peer: NodeId,
        seen: Promise,
        listed: bool,
    ) -> Result<(), StopReason> {
        if !listed || !self.includes(peer) {
            return Ok(());
        }
        self.confirmed.insert(peer);
        let check = |view: View, seen: Promise| {
            if self.views.contains(&view) { now.check(peer, seen) } else { self.at_start.check(now.node, peer, seen) }
        };
        check(seen.view, Promise { voted: View(0), ..seen })?;
        check(seen.voted, Promise { voted: seen.voted, ..Promise::default() })
    }
}

#[cfg(test)]
mod tests {
    use synod_consensus::Vote;
    use synod_types::LogIndex;

    use super::*;

    const PEER: NodeId = NodeId(2);

    /// A node that started in view 3 with entries 1 to 4, the last of view 3, and has now entries 1 to 9.
    fn confirm(views: &[u64], view: u64, seen: Promise) -> Result<(), StopReason> {
        let mut at_start = Disk::new((LogIndex(1), View(1)));
        (2..=4).for_each(|index| at_start.push((LogIndex(index), View(3))));
        at_start.vote = Vote { view: View(3), voted_for: Some(PEER) };
        let mut late = UnconfirmedPeers::new(BTreeSet::new(), at_start);
        views.iter().for_each(|view| late.note_view(View(*view)));
        let view_at = |index: LogIndex| (index <= LogIndex(9)).then_some(View(3));
        let vote = Vote { view: View(view), voted_for: None };
        let now = LocalState { node: NodeId(1), vote, last: (LogIndex(9), View(3)), view_at: &view_at };
        late.confirm(&now, PEER, seen, true)
    }

    fn acknowledged(view: u64, index: u64) -> Promise {
        Promise::acknowledged(View(view), LogIndex(index), View(3))
    }

    #[test]
    fn promises_since_the_start_are_not_rollbacks() {
        assert_eq!(confirm(&[3], 3, acknowledged(3, 9)), Ok(()));
        assert_eq!(confirm(&[3, 5], 6, acknowledged(5, 20)), Ok(()), "replaced in view 6");
        assert_eq!(confirm(&[5], 6, Promise::voted(View(5))), Ok(()));
    }

    #[test]
    fn promises_from_before_the_start_are_checked_against_the_disk() {
        assert_eq!(confirm(&[], 3, acknowledged(3, 4)), Ok(()));
        assert!(confirm(&[], 3, acknowledged(3, 9)).is_err());
        assert!(confirm(&[6], 6, acknowledged(3, 9)).is_err(), "however far it has come since");
        assert!(confirm(&[6], 6, acknowledged(5, 3)).is_err());
        assert!(confirm(&[6], 6, Promise::voted(View(5))).is_err());
        assert_eq!(confirm(&[6], 6, Promise::voted(View(3))), Ok(()));
    }

    #[test]
    fn peers_are_confirmed_once_and_eventually_given_up() {
        let mut late = UnconfirmedPeers::new([NodeId(3)].into(), Disk::new((LogIndex(1), View(1))));
        assert!(late.includes(PEER) && !late.includes(NodeId(3)));
        (0..=VIEWS_MAX as u64).for_each(|view| late.note_view(View(view)));
        assert!(!late.includes(PEER));
    }
}
