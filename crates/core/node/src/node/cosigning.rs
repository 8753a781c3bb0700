//! Connects [`crate::cosigning`] to the engine, to the execution of blocks, and to elections.

use std::time::Duration;

use synod_consensus::Admitted;
use synod_types::{ActorId, NodeId, Time, View};

use crate::context::Engine;
use crate::cosigning::progress::PATIENCE;
use crate::log::chain::{Position, commit_limit};
use crate::membership;
use crate::node::Node;
use crate::peer::PeerMessage;
use crate::peer::cosigning::Cosign;

/// How long a leader has to hand over, in maximum election timeouts.
const HAND_OVER_TIMEOUTS: u32 = 2;

/// How long the nodes have to elect a leader before suspects are let in, in the same unit.
const TURN_TIMEOUTS: u32 = 3;

/// The least time that an actor may wait for a leader, in maximum election timeouts: these grow with the round trips.
const PATIENCE_TIMEOUTS: u32 = 3;

impl Node {
    pub(super) fn on_cosign(&mut self, from: NodeId, message: Cosign) {
        let Engine::Running(consensus) = &self.cx.engine else { return };
        let is_leader = consensus.leader() == Some(from);
        #[cfg(feature = "adversary")]
        let Some(message) = self.cx.collude(from, message) else { return };
        self.cosigning.on_message(&mut self.cx, from, is_leader, message);
    }

    /// Takes the steps towards the next certificate that are due.
    pub(super) fn cosign(&mut self, now: Time) {
        if !self.cx.is_running() || !self.cx.log.chain.last().certification.was_active() {
            // The entry that began it may have been replaced.
            return self.cosigning.on_role_changed();
        }
        self.cosigning.accept_early(&self.cx);
        self.commit_certified(now);
        self.cosigning.ask(now, &mut self.cx);
        if let Some((index, may_try)) = self.cosigning.due(&self.cx) {
            if self.validation.has_executed(&self.cx, index) {
                self.cosigning.sign(&mut self.cx);
            } else if may_try && self.validation.execute_log(&mut self.cx, &mut self.requests.table, index) {
                self.cosigning.note_tried();
            }
        }
        self.commit_certified(now);
        if self.leader.is_leading() && self.cosigning.record(now, &mut self.cx) {
            self.drain_effects(now);
        }
        // This node's own co-signature may have ended a round.
        self.cosigning.ask(now, &mut self.cx);
        if let Engine::Running(consensus) = &self.cx.engine
            && let Some(leader) = consensus.leader()
        {
            self.suspects.note_leader(now, leader);
        }
    }

    fn commit_certified(&mut self, now: Time) {
        self.limit_commits();
        self.drain_effects(now);
    }

    /// Commits what is certified, and keeps the engine from committing what needs a certificate.
    pub(super) fn limit_commits(&mut self) {
        let (Engine::Running(consensus), chain) = (&mut self.cx.engine, &self.cx.log.chain) else { return };
        let (certified, limit) = commit_limit(chain.positions(), self.cosigning.certified());
        consensus.limit_commits(limit);
        if chain.last().certification.was_active() {
            consensus.commit(certified);
        }
    }

    /// Like [`Self::limit_commits`] for the log after a message, whose entries were checked. They may switch co-signatures on.
    pub(super) fn limit_commits_for(&mut self, admitted: &Admitted) {
        let (Engine::Running(consensus), chain) = (&mut self.cx.engine, &self.cx.log.chain) else { return };
        let entries = admitted.entries();
        if entries.records.is_empty() {
            return;
        }
        let kept = chain.positions().take_while(|position| position.tip.index <= entries.after);
        let new = entries.records.iter().filter_map(|record| chain.checked(record.index, record.view));
        let positions: Vec<&Position> = kept.chain(new).collect();
        consensus.limit_commits(commit_limit(positions.into_iter(), self.cosigning.certified()).1);
    }

    /// Whether to drop a message with which a suspect would lead, or raise the view.
    pub(super) fn ignores_suspect(&mut self, now: Time, from: NodeId, admitted: &Admitted) -> bool {
        let (Engine::Running(consensus), Some(view)) = (&self.cx.engine, admitted.view()) else { return false };
        if !self.cx.log.chain.is_cosigned() {
            return false;
        }
        if self.ignored_leader.ignores(now, from, view) {
            self.suspects.add(now, from, view);
        }
        let turn = self.timeouts(TURN_TIMEOUTS);
        match admitted.is_from_leader() {
            true => view >= consensus.view() && self.suspects.ignores(now, from, turn),
            false => {
                view > consensus.view() && !admitted.is_pre_vote() && !self.suspects.admits_response(now, from, turn)
            }
        }
    }

    /// Notes what a message of the leader or candidate `from` has changed. `before` is this node's view and leader before it.
    pub(super) fn note_election(&mut self, now: Time, from: NodeId, before: (View, Option<NodeId>)) {
        let Engine::Running(consensus) = &self.cx.engine else { return };
        if !self.cx.log.chain.is_cosigned() {
            return;
        }
        if consensus.view() > before.0 {
            self.suspects.note_raised(now, from, consensus.view());
        } else if before.1.is_none() && consensus.leader() == Some(from) {
            self.suspects.pardon(now, from);
        }
    }

    /// Notes that a forwarded request of `actor` is open, and complains if the actor has waited for too long.
    pub(super) fn note_waiting(&mut self, now: Time, actor: ActorId) {
        let Engine::Running(consensus) = &self.cx.engine else { return };
        // This node knows that such requests are refused.
        if self.cx.governance.actor(&actor).is_none() || self.cx.governance.is_paused() {
            return;
        }
        let (view, patience) = (consensus.view(), PATIENCE.max(self.timeouts(PATIENCE_TIMEOUTS)));
        if self.complaints.note_waiting(now, actor, patience) && self.note_complaint(now, self.cx.id) {
            self.cx.peers().into_iter().for_each(|peer| self.cx.send(peer, &PeerMessage::Complaint(view)));
        }
    }

    /// A leader hands over. A follower passes the complaint on, because a liar could hide it from an honest leader.
    pub(super) fn on_complaint(&mut self, now: Time, from: NodeId, view: View) {
        let Engine::Running(consensus) = &self.cx.engine else { return };
        let Some(leader) = consensus.leader().filter(|_| consensus.view() == view) else { return };
        if !self.cx.log.chain.is_cosigned() || self.cx.is_unlisted(from) || !self.note_complaint(now, from) {
            return;
        }
        if leader != self.cx.id {
            return self.cx.send(leader, &PeerMessage::Complaint(view));
        }
        #[cfg(feature = "adversary")]
        if self.cx.adversary.lie.is_some() {
            return;
        }
        membership::transfer_leadership(&mut self.cx);
    }

    fn note_complaint(&mut self, now: Time, from: NodeId) -> bool {
        self.complaints.note_complaint(now, from, now.after(self.timeouts(HAND_OVER_TIMEOUTS)))
    }

    /// The leader has not handed over in time.
    pub(super) fn depose(&mut self, now: Time) {
        // A leader could hide in a pause of its heartbeats, so it need not be the current one.
        if let (Some(leader), Engine::Running(consensus)) = (self.complaints.take_accused(), &self.cx.engine)
            && leader != self.cx.id
        {
            self.suspects.add(now, leader, consensus.view());
        }
    }

    fn timeouts(&self, count: u32) -> Duration {
        let Engine::Running(consensus) = &self.cx.engine else { return Duration::ZERO };
        consensus.election_timeout().1 * count
    }
}
