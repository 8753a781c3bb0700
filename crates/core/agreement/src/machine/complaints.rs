//! How a single voter ends the turn of a leader that serves only the others.
//!
//! No other node can check a complaint, and overload may cause one. So it accuses no one: the leader resigns, or the voters time out.
//! All nodes pass it on and count it, so that a liar can cut short only one turn in each rotation. The others last at least
//! [`COMPLAINT_INTERVAL`].
//!
//! A voter also complains if it does not get the certified entries. Otherwise, a liar could leave it so far behind that no other leader
//! finds a quorum without the liar.

use std::collections::BTreeMap;
use std::time::Duration;

use synod_types::{LogIndex, NodeId, Time, View};

use super::views::FOLLOWER_PATIENCE;
use super::{Agreement, Output, repetition_delay};
use crate::message::Message;
use crate::replica::Replica;
use crate::statements::Complaint;

#[derive(Clone, Debug, Default)]
pub(super) struct Complaints {
    /// The last complaint of each voter that has counted.
    counted: BTreeMap<NodeId, (View, Time)>,
    /// The earliest time of this node's next one.
    repeat_at: Time,
}

/// What a follower checks about the entries that it gets in one view.
#[derive(Clone, Debug, Default)]
pub(super) struct Supply {
    /// The base at the last check.
    base: LogIndex,
    check_at: Time,
    checks: u64,
}

/// After how long a voter may complain again, even if not all voters have had a turn since.
const COMPLAINT_INTERVAL: Duration = Duration::from_secs(60);

impl Agreement {
    /// Says that the leader does not serve this voter. Repeat that for as long as it holds.
    pub fn complain(&mut self, replica: &impl Replica) {
        let Some(voters) = self.base().voters().filter(|_| self.is_voter(replica)) else { return };
        if self.leader().is_none() || replica.is_disk_late() || replica.now() < self.complaints.repeat_at {
            return;
        }
        let signature = Complaint::text(voters.network(), self.view()).sign(replica.key());
        let complaint = Complaint { node: self.id, view: self.view(), signature };
        self.complaints.repeat_at = replica.now().after(repetition_delay(replica));
        // It counts here when a peer has counted it, and passes it on.
        self.outputs.push_back(Output::Broadcast(Message::Complaint(complaint)));
    }

    pub(super) fn on_complaint(&mut self, replica: &impl Replica, complaint: Complaint) {
        let Some(voters) = self.record.base.voters() else { return };
        let Complaint { node, view, signature } = complaint;
        let now = replica.now();
        let is_allowed = self.complaints.counted.get(&node).is_none_or(|(last, at)| {
            view > *last && (view.0 - last.0 >= voters.nodes().len() as u64 || now.since(*at) >= COMPLAINT_INTERVAL)
        });
        if view != self.view()
            || !is_allowed
            || !voters.has_signed(node, &Complaint::text(voters.network(), view), &signature)
        {
            return;
        }
        self.complaints.counted.insert(node, (view, now));
        self.outputs.push_back(Output::Broadcast(Message::Complaint(complaint)));
        self.turn.end_by(now);
    }

    /// Complains if entries that were certified at the last check are still missing. If no certificate has come since, asks another
    /// voter whether the leader hides them.
    pub(super) fn check_supply(&mut self, replica: &impl Replica) {
        if !self.turn.has_certificate
            || self.leader() == Some(self.id)
            || !self.poll_timer(replica, self.turn.supply.check_at)
        {
            return;
        }
        let Supply { base, checks, .. } = self.turn.supply;
        if replica.committed() < base {
            self.complain(replica);
        } else if let Some(peer) = self.owner(View(checks)).filter(|_| base == self.base().entry.index) {
            self.ask(replica, peer);
        }
        let check_at = replica.now().after(replica.election_timeout() * FOLLOWER_PATIENCE);
        self.turn.supply = Supply { base: self.base().entry.index, check_at, checks: checks + 1 };
        self.poll_timer(replica, check_at);
    }
}
