//! The rule's own messages, and what the engine's messages and a peer's promises must pass.

use synod_agreement::{Message, Progress};
use synod_consensus::{Admitted, NewEntries, Summary};
use synod_types::{NodeId, Time, View};

use super::{CommitRule, Parts};
use crate::context::Context;
use crate::resume::PeerPromises;

impl CommitRule {
    /// Handles a message of the agreement.
    pub fn on_message(&mut self, now: Time, parts: Parts<'_>, from: NodeId, message: Message) {
        if !parts.cx.is_running() {
            return;
        }
        #[cfg(feature = "adversary")]
        let Some(message) = parts.cx.collude_in_agreement(from, message) else { return };
        if matches!(message, Message::Progress(Progress { takes_turns: true, .. })) {
            self.turns.trials.hear_of_turns();
        }
        self.turns.agreement.handle(&parts.replica(now, &self.leader_quotas), from, message);
        self.perform_agreement(parts);
    }

    /// Exchanges proofs with a peer that follows another rule, view or leader.
    pub fn compare_progress(&mut self, now: Time, parts: &Parts<'_>, peer: NodeId) {
        self.turns.agreement.ask(&parts.replica(now, &self.leader_quotas), peer);
    }

    /// Notes a message for the engine, before any check.
    pub fn note_consensus(&mut self, now: Time, cx: &Context, from: NodeId, message: Summary) {
        self.turns.try_leaders(now, cx, from, message);
    }

    /// Whether the appends of `peer` are worth a check.
    pub fn may_follow(&self, cx: &Context, peer: NodeId) -> bool {
        !self.runs_agreement(cx) || self.turns.agreement.leader() == Some(peer)
    }

    /// Whether these entries of a leader would replace one that this node must keep.
    pub fn protects_from(&self, cx: &Context, entries: &NewEntries) -> bool {
        self.turns.protects_from(cx, entries)
    }

    /// Whether these entries of a leader must wait until this node has learned of a certificate.
    pub fn is_backlog_full(&self, cx: &Context, entries: &NewEntries) -> bool {
        self.turns.is_backlog_full(cx, entries)
    }

    /// Notes that the log of `leader` differs from this one where the engine sees no difference.
    pub fn discard_twins(&self, cx: &mut Context, leader: NodeId) {
        self.turns.discard_twins(cx, leader);
    }

    /// Passes a message whose entries were checked to the engine. They may switch co-signatures on.
    pub fn step_engine(&self, cx: &mut Context, admitted: Admitted) {
        self.certificates.limit_commits_for(cx, &admitted);
        let consensus = cx.consensus_mut().expect("the engine has admitted the message");
        consensus.step(admitted).expect("the state has not changed since the admission");
    }

    /// Whether a lying co-signer may pose as `peer`, a slot that members have yet to assign. If this node remembered promises in
    /// that name, the true node would take its empty disk for a rolled back one.
    pub fn may_be_invented(&self, cx: &Context, peer: NodeId) -> bool {
        self.turns.are_in_force(cx) && !cx.log().is_listed(peer)
    }

    /// Whether a peer's promise in `view` binds it. The peer may yet abandon a view that has no proof.
    pub fn is_binding(&self, cx: &Context, view: View) -> bool {
        !self.runs_agreement(cx) || view <= self.turns.agreement.view()
    }

    /// Forgets the promises that peers abandon now that `view` has a leader.
    pub fn release_promises(&self, cx: &Context, promises: &mut PeerPromises, view: View) {
        if self.runs_agreement(cx) {
            promises.forget_views_after(view);
        }
    }
}
