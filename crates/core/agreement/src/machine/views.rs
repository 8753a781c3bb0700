//! Step 7: when a voter leaves a view, and when the next one begins. Only progress depends on these timers.

use synod_ledger::Cosigners;
use synod_types::{NodeId, Time, View};

use super::{Agreement, Output, includes_honest};
use crate::message::Message;
use crate::replica::Replica;
use crate::statements::{Election, Timeout};

/// What a node knows of the current view.
#[derive(Debug, Default)]
pub(super) struct Turn {
    pub election: Option<Election>,
    /// Whether this node is sure that it has not led the view.
    pub may_stand: bool,
    /// Whether blocks may have an old time. After every voter has failed as leader, this node's own clock is the likelier fault.
    pub accepts_old_blocks: bool,
    /// Since when this node waits for the election, or for the next certificate.
    pub waiting_since: Option<Time>,
    /// When to send this node's progress again.
    pub repeat_at: Time,
    has_certificate: bool,
    has_expired: bool,
    elected_at: Option<Time>,
    handing_over_since: Option<Time>,
}

/// The views since the last certificate.
#[derive(Debug, Default)]
pub(super) struct Failures {
    views: usize,
    /// Those in which this node has waited in vain.
    expired: u32,
}

/// How long a follower waits for a certificate of its entries, in election timeouts: more than the most expensive call takes.
const FOLLOWER_PATIENCE: u32 = 3;

/// The same for a leader, whose wait includes the transfer of its blocks.
const LEADER_PATIENCE: u32 = 12;

/// How long after its turn a leader has to resign, in election timeouts.
const RESIGNATION_GRACE: u32 = 2;

/// How often the waits for an election and a certificate double, in case the network is merely slow: once for every two that expire.
const DOUBLINGS_MAX: u32 = 3;

impl Agreement {
    /// Asks the other voters to end the current view.
    pub fn time_out(&mut self, replica: &impl Replica) {
        self.sign_timeout(replica, self.view().max(self.record.closed));
        self.count_timeouts(replica);
    }

    /// Forgets the election of the current view.
    pub fn forget_leader(&mut self) {
        self.turn.election = None;
    }

    /// Begins `view`, if it is new. A quorum must have left all earlier ones.
    pub(super) fn enter(&mut self, view: View) {
        if view <= self.view() {
            return;
        }
        self.record_to_write().view = view;
        self.failures.views += 1;
        self.failures.expired += u32::from(self.turn.has_expired);
        self.turn = Turn { may_stand: true, accepts_old_blocks: self.have_all_failed(), ..Turn::default() };
        self.campaign = Default::default();
        self.attempt = Default::default();
        self.proposed = None;
    }

    /// Notes a new certificate of `view`.
    pub(super) fn note_certificate(&mut self, view: View) {
        self.failures = Failures::default();
        if view == self.view() {
            self.turn.has_certificate = true;
            self.turn.waiting_since = None;
        }
    }

    fn have_all_failed(&self) -> bool {
        self.base().voters().is_some_and(|voters| self.failures.views > voters.nodes().len())
    }

    /// Leaves a view whose owner cannot lead, without the wait. If no voter can, views must not follow each other that fast.
    pub(super) fn skip_view(&mut self, replica: &impl Replica) {
        if !self.have_all_failed() {
            self.time_out(replica);
        }
    }

    pub(super) fn timeout_of(&self, node: NodeId) -> Option<&Timeout> {
        self.record.timeouts.iter().find(|timeout| timeout.node == node)
    }

    pub(super) fn has_left(&self, node: NodeId, view: View) -> bool {
        self.timeout_of(node).is_some_and(|timeout| timeout.view >= view)
    }

    pub(super) fn on_timeouts(&mut self, replica: &impl Replica, timeouts: &[Timeout]) {
        let Some(voters) = self.base().voters().cloned() else { return };
        for timeout @ Timeout { node, view, signature } in timeouts {
            let is_news = *view >= self.view() && !self.has_left(*node, *view);
            if is_news && voters.has_signed(*node, &Timeout::text(voters.network(), *view), signature) {
                self.keep_timeout(*timeout);
            }
        }
        self.count_timeouts(replica);
    }

    fn keep_timeout(&mut self, timeout: Timeout) {
        let timeouts = &mut self.record_mut().timeouts;
        timeouts.retain(|earlier| earlier.node != timeout.node);
        timeouts.push(timeout);
    }

    fn sign_timeout(&mut self, replica: &impl Replica, view: View) {
        let Some(voters) = self.base().voters() else { return };
        if self.is_voter(replica) && !self.has_left(self.id, view) {
            let signature = Timeout::text(voters.network(), view).sign(replica.key());
            self.keep_timeout(Timeout { node: self.id, view, signature });
            self.broadcast_progress(replica);
        }
    }

    /// Leaves the views that an honest voter has left, and begins the one after those that a quorum has left.
    fn count_timeouts(&mut self, replica: &impl Replica) {
        let Some(voters) = self.base().voters().cloned() else { return };
        if let Some(view) = self.last_left(|view| includes_honest(&voters, |node| self.has_left(node, view))) {
            self.sign_timeout(replica, view);
        }
        let Some(left) = self.last_left(|view| voters.suffice(|node| self.has_left(node, view))) else { return };
        self.enter(View(left.0.saturating_add(1)));
        self.turn.repeat_at = self.schedule_repetition(replica);
        let Some(owner) = self.owner(self.view()).filter(|owner| *owner != self.id) else { return };
        if !replica.is_connected(owner) {
            return self.skip_view(replica);
        }
        self.send(owner, Message::Timeouts(self.record.timeouts.clone()));
        self.show_lock(owner);
    }

    /// The highest view of a timeout, from the current one on, that `is_left`.
    fn last_left(&self, is_left: impl Fn(View) -> bool) -> Option<View> {
        let views = self.record.timeouts.iter().map(|timeout| timeout.view);
        views.filter(|view| *view >= self.view() && is_left(*view)).max()
    }

    /// Times out if the view has failed, or is over.
    pub(super) fn watch_leader(&mut self, replica: &impl Replica, voters: &Cosigners) {
        let view = self.view();
        let has_resigned = self.owner(view).is_some_and(|owner| self.has_left(owner, view));
        if self.has_waited_in_vain(replica)
            || has_resigned
            || view <= self.record.closed
            || replica.has_lost_leader(view)
            || voters.nodes().len() > 1 && self.is_turn_over(replica)
        {
            self.time_out(replica);
        }
    }

    fn has_waited_in_vain(&mut self, replica: &impl Replica) -> bool {
        let timeouts = match self.leader() {
            None => 1,
            Some(_) if self.turn.has_certificate && replica.last() <= self.base().entry.index => {
                self.turn.waiting_since = None;
                return false;
            }
            Some(leader) if leader == self.id => LEADER_PATIENCE,
            Some(_) => FOLLOWER_PATIENCE,
        };
        let patience = replica.election_timeout() * (timeouts << (self.failures.expired / 2).min(DOUBLINGS_MAX));
        let since = *self.turn.waiting_since.get_or_insert(replica.now());
        self.turn.has_expired = self.is_due(replica, since.after(patience));
        self.turn.has_expired
    }

    fn is_turn_over(&mut self, replica: &impl Replica) -> bool {
        let Some(leader) = self.leader() else { return false };
        let end = self.turn.elected_at.get_or_insert(replica.now()).after(replica.turn_length());
        let grace = replica.election_timeout() * RESIGNATION_GRACE;
        self.is_due(replica, end.after(grace)) || leader == self.id && self.has_handed_over(replica, end)
    }

    /// A leader first has its log certified and copied to its successor, so that no request must be executed again.
    fn has_handed_over(&mut self, replica: &impl Replica, end_of_turn: Time) -> bool {
        let Some(successor) = self.owner(View(self.view().0.saturating_add(1))) else { return false };
        if self.turn.handing_over_since.is_none() {
            if !replica.is_handing_over() && !self.is_due(replica, end_of_turn) {
                return false;
            }
            self.outputs.push_back(Output::HandOver(successor));
        }
        let since = *self.turn.handing_over_since.get_or_insert(replica.now());
        let base = self.base().entry.index;
        let is_done = replica.last() <= base && !replica.is_catching_up(successor, base);
        is_done || self.is_due(replica, since.after(replica.election_timeout()))
    }
}
