//! Applies the rules of [`super::suspects`] to the engine's messages.

use std::time::Duration;

use synod_consensus::Admitted;
use synod_types::{NodeId, Time, View};

use super::SinglePhase;
use crate::commit_rule::{CommitRule, Parts};
use crate::context::Context;
use crate::peer::PeerMessage;
use crate::peer::legacy::Cosign;

/// How long a leader has to hand over, in maximum election timeouts.
const HAND_OVER_TIMEOUTS: u32 = 2;

/// How long the nodes have to elect a leader before suspects are let in, in the same unit.
const TURN_TIMEOUTS: u32 = 3;

impl CommitRule {
    /// Handles a message of the single phase.
    pub fn on_legacy_message(&mut self, now: Time, parts: Parts<'_>, from: NodeId, message: Cosign) {
        if self.runs_agreement(parts.cx) {
            self.compare_progress(now, &parts, from);
        } else {
            self.legacy.on_message(parts.cx, &mut self.certificates, from, message);
        }
    }

    /// Whether to drop a message with which a suspect would lead, or raise the view. A leader that `is_ignored` becomes one.
    pub fn ignores_legacy_suspect(
        &mut self,
        now: Time,
        cx: &Context,
        from: NodeId,
        admitted: &Admitted,
        is_ignored: bool,
    ) -> bool {
        let (Some(consensus), Some(view)) = (cx.consensus(), admitted.view()) else { return false };
        if !has_suspects(cx) {
            return false;
        }
        if is_ignored {
            self.legacy.suspects.add(now, from, view);
        }
        let turn = timeouts(cx, TURN_TIMEOUTS);
        match admitted.is_from_leader() {
            true => view >= consensus.view() && self.legacy.suspects.ignores(now, from, turn),
            false => {
                view > consensus.view()
                    && !admitted.is_pre_vote()
                    && !self.legacy.suspects.admits_response(now, from, turn)
            }
        }
    }

    /// Notes what a message of the leader or candidate `from` has changed. `before` is this node's view and leader before it.
    pub fn note_legacy_election(&mut self, now: Time, cx: &Context, from: NodeId, before: (View, Option<NodeId>)) {
        let Some(consensus) = cx.consensus() else { return };
        if !has_suspects(cx) {
            return;
        }
        if consensus.view() > before.0 {
            self.legacy.suspects.note_raised(now, from, consensus.view());
        } else if before.1.is_none() && consensus.leader() == Some(from) {
            self.legacy.suspects.pardon(now, from);
        }
    }

    /// Handles a complaint. Returns whether this node leads, and must hand over. A follower passes the complaint on, because a liar could
    /// hide it from an honest leader.
    #[must_use]
    pub fn on_legacy_complaint(&mut self, now: Time, cx: &mut Context, from: NodeId, view: View) -> bool {
        let Some(consensus) = cx.consensus() else { return false };
        let Some(leader) = consensus.leader().filter(|_| consensus.view() == view) else { return false };
        if !has_suspects(cx) || cx.is_unlisted(from) || !self.legacy.note_complaint(now, cx, from) {
            return false;
        }
        if leader != cx.id() {
            cx.send(leader, &PeerMessage::Complaint(view));
        }
        #[cfg(feature = "adversary")]
        if cx.is_lying() {
            return false;
        }
        leader == cx.id()
    }
}

impl SinglePhase {
    /// When to call [`Self::depose`].
    pub const fn depose_at(&self) -> Option<Time> {
        self.complaints.deadline()
    }

    /// Notes the current leader, if there is one.
    pub fn note_leader(&mut self, now: Time, cx: &Context) {
        if let Some(consensus) = cx.consensus()
            && let Some(leader) = consensus.leader()
        {
            self.complaints.note_leader(leader);
            self.suspects.note_leader(now, leader);
            if consensus.view_at(consensus.committed()) == Some(consensus.view()) {
                self.suspects.note_success(leader);
            }
        }
    }

    /// Complains about the leader.
    pub fn complain(&mut self, now: Time, cx: &mut Context) {
        let Some(view) = cx.consensus().map(|consensus| consensus.view()) else { return };
        if self.note_complaint(now, cx, cx.id()) {
            cx.peers().into_iter().for_each(|peer| cx.send(peer, &PeerMessage::Complaint(view)));
        }
    }

    fn note_complaint(&mut self, now: Time, cx: &Context, from: NodeId) -> bool {
        self.complaints.note_complaint(now, from, now.after(timeouts(cx, HAND_OVER_TIMEOUTS)))
    }

    /// The leader has not handed over in time.
    pub fn depose(&mut self, now: Time, cx: &Context) {
        // A leader could hide in a pause of its heartbeats, so it need not be the current one.
        if let (Some(leader), Some(consensus)) = (self.complaints.take_accused(), cx.consensus())
            && leader != cx.id()
        {
            self.suspects.add(now, leader, consensus.view());
        }
    }
}

/// Whether voters co-sign, but the engine elects their leaders.
fn has_suspects(cx: &Context) -> bool {
    let chain = &cx.log().chain;
    (chain.committed().certification.expects_certificates() || chain.last().certification.expects_certificates())
        && cx.consensus().is_some_and(|consensus| consensus.appointment().is_none())
}

fn timeouts(cx: &Context, count: u32) -> Duration {
    let Some(consensus) = cx.consensus() else { return Duration::ZERO };
    consensus.election_timeout().1 * count
}
