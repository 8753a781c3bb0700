//! Step 7: when a voter leaves a view, and when the next one begins. Only progress depends on these timers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use synod_ledger::Cosigners;
use synod_types::ids::NUMBER_MAX;
use synod_types::{LogIndex, NodeId, Time, View};

use super::complaints::Supply;
use super::{Agreement, Output, includes_honest};
use crate::message::Message;
use crate::replica::Replica;
use crate::statements::{Election, Timeout};

/// What a node knows of the current view.
#[derive(Clone, Debug, Default)]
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
    pub has_certificate: bool,
    pub supply: Supply,
    /// Whether the current wait has lasted for an election timeout.
    is_late: bool,
    /// When the leader must resign.
    ends_at: Option<Time>,
    resigning_since: Option<Time>,
    /// As leader: an earlier base, and when the successor should have it.
    successor_check: (LogIndex, Time),
    /// Whether the successor has failed the last such check.
    is_successor_behind: bool,
}

impl Turn {
    pub fn end_by(&mut self, time: Time) {
        self.ends_at = Some(self.ends_at.map_or(time, |earlier| earlier.min(time)));
    }
}

/// The last views that have failed.
#[derive(Clone, Debug, Default)]
pub(super) struct Failures {
    /// All views since the last certificate.
    views: usize,
    /// Those among them in which this node has waited for the election in vain.
    elections: u32,
    /// For each leader, how many of its turns in a row have ended with a late certificate. Counted apart, so that a liar's quick turn
    /// does not shorten the waits for the others.
    leaders: BTreeMap<NodeId, u32>,
}

/// How long a follower waits for a certificate of its entries, in election timeouts: more than the most expensive call takes.
pub(super) const FOLLOWER_PATIENCE: u32 = 3;

/// The same for a leader, whose wait includes the transfer of its blocks.
const LEADER_PATIENCE: u32 = 12;

/// How long after its turn a leader has to resign, in election timeouts.
const RESIGNATION_GRACE: u32 = 2;

/// How often the waits for an election and a certificate double, in case the network is merely slow.
const DOUBLINGS_MAX: u32 = 3;

impl Agreement {
    /// Asks the other voters to end the current view.
    fn time_out(&mut self, replica: &impl Replica) {
        self.sign_timeout(replica, self.view().max(self.record.closed));
        self.count_timeouts(replica);
    }

    /// Forgets the election of the current view.
    pub fn forget_leader(&mut self) {
        self.turn.election = None;
    }

    /// Begins `view`, if it is new. A quorum must have left all earlier ones.
    ///
    /// A node that has missed the switch to co-signatures can be given invented voters, so even a proven view may be out of range.
    pub(super) fn enter(&mut self, view: View) {
        if view <= self.view() || view.0 > NUMBER_MAX {
            return;
        }
        match (self.leader(), self.turn.is_late) {
            (None, is_late) => self.failures.elections += u32::from(is_late),
            (Some(leader), true) => *self.failures.leaders.entry(leader).or_default() += 1,
            (Some(leader), false) => _ = self.failures.leaders.remove(&leader),
        }
        self.failures.views += 1;
        self.record_to_write().view = view;
        self.turn = Turn { may_stand: true, accepts_old_blocks: self.have_all_failed(), ..Turn::default() };
        self.campaign = Default::default();
        self.attempt = Default::default();
        self.proposed = None;
    }

    /// Notes a new certificate of `view`.
    pub(super) fn note_certificate(&mut self, view: View) {
        self.failures.views = 0;
        self.failures.elections = 0;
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

    /// Keeps the new timeouts. A message can cost only one verification in vain, and one for each voter that has signed a new timeout.
    ///
    /// A correct peer sends a wrong signature only if it has another base, in which that voter has another key. The two then exchange
    /// their bases, and repeat their timeouts.
    pub(super) fn on_timeouts(&mut self, replica: &impl Replica, timeouts: &[Timeout]) {
        let Some(voters) = self.base().voters().cloned() else { return };
        let mut verified = BTreeSet::new();
        for timeout @ Timeout { node, view, signature } in timeouts {
            let is_news = *view >= self.view() && !self.has_left(*node, *view);
            if !is_news || voters.key(*node).is_none() {
                continue;
            }
            let is_repeated = !verified.insert(*node);
            if is_repeated || !voters.has_signed(*node, &Timeout::text(voters.network(), *view), signature) {
                break;
            }
            self.keep_timeout(*timeout);
        }
        self.count_timeouts(replica);
    }

    fn keep_timeout(&mut self, timeout: Timeout) {
        assert!(!self.has_left(timeout.node, timeout.view), "a timeout replaces only an earlier one");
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
        if self.view() <= left {
            // No view follows that one.
            return;
        }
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
        let has_expired = self.poll_patience(replica);
        let is_over = voters.nodes().len() > 1 && self.poll_end_of_turn(replica);
        if has_resigned || has_expired || is_over || view <= self.record.closed || replica.has_lost_leader(view) {
            self.time_out(replica);
        }
    }

    /// Runs the timer for the election or the next certificate. Returns whether it has expired.
    fn poll_patience(&mut self, replica: &impl Replica) -> bool {
        let timeouts = match self.leader() {
            None => 1,
            Some(_) if self.turn.has_certificate && replica.last() <= self.base().entry.index => {
                self.turn.waiting_since = None;
                self.turn.is_late = false;
                return false;
            }
            Some(leader) if leader == self.id => LEADER_PATIENCE,
            Some(_) => FOLLOWER_PATIENCE,
        };
        let since = *self.turn.waiting_since.get_or_insert(replica.now());
        self.turn.is_late = self.poll_timer(replica, since.after(replica.election_timeout()));
        self.poll_timer(replica, since.after(self.stretched_timeout(replica) * timeouts))
    }

    /// The election timeout, doubled for every two failed elections, or for each late turn of the current leader.
    fn stretched_timeout(&self, replica: &impl Replica) -> Duration {
        let doublings = match self.leader() {
            None => self.failures.elections / 2,
            Some(leader) => self.failures.leaders.get(&leader).copied().unwrap_or(0),
        };
        replica.election_timeout() * (1 << doublings.min(DOUBLINGS_MAX))
    }

    /// Runs the timer for the turn, which counts from its first certificate. Returns whether the turn is over.
    fn poll_end_of_turn(&mut self, replica: &impl Replica) -> bool {
        if self.turn.has_certificate {
            self.turn.end_by(replica.now().after(replica.turn_length()));
        }
        if self.leader() == Some(self.id) {
            self.check_successor(replica);
            if replica.is_resigning() {
                self.turn.end_by(replica.now());
            }
        }
        let Some(end) = self.turn.ends_at else { return false };
        match self.leader() == Some(self.id) {
            true => self.poll_timer(replica, end) && self.poll_resignation(replica),
            false => self.poll_timer(replica, end.after(self.stretched_timeout(replica) * RESIGNATION_GRACE)),
        }
    }

    fn successor(&self) -> Option<NodeId> {
        self.owner(View(self.view().0.saturating_add(1)))
    }

    /// Notes whether the successor lags by more than a resignation may take, as it does if its disk hangs. Waiting for it would then only
    /// delay all writes.
    fn check_successor(&mut self, replica: &impl Replica) {
        let (index, due) = self.turn.successor_check;
        if replica.now() >= due {
            self.turn.is_successor_behind = self.successor().is_some_and(|next| replica.is_catching_up(next, index));
            self.turn.successor_check = (self.base().entry.index, replica.now().after(self.stretched_timeout(replica)));
        }
    }

    /// A leader first has its log certified and copied to its successor, so that no request must be executed again. Returns whether
    /// that is done, or has taken too long.
    fn poll_resignation(&mut self, replica: &impl Replica) -> bool {
        let Some(successor) = self.successor() else { return false };
        if self.turn.resigning_since.is_none() {
            self.outputs.push_back(Output::Resign(successor));
        }
        let since = *self.turn.resigning_since.get_or_insert(replica.now());
        let base = self.base().entry.index;
        let awaits_successor = !self.turn.is_successor_behind && replica.is_catching_up(successor, base);
        let is_done = replica.last() <= base && !awaits_successor;
        is_done || self.poll_timer(replica, since.after(self.stretched_timeout(replica)))
    }
}
