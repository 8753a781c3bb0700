//! How a node begins to participate, follows the node list, leaves and stops.

use std::time::Duration;

use synod_governance::protocol::{self, LATEST};
use synod_types::{NodeId, Time};

use crate::commit_rule::witnesses::{Claim, Verdict};
use crate::event::{Action, Report};
use crate::log::synced::REPEAT_DELAY;
use crate::membership;
use crate::membership::reconfigure::Step;
use crate::node::Node;
use crate::peer::PeerMessage;
use crate::precautions::Precaution;
use crate::types::{Refusal, StopReason};

impl Node {
    pub(super) fn resume_if_confirmed(&mut self, now: Time) {
        if self.stopped || self.commit_rule.witnesses.holds_rollback() {
            return;
        }
        let Some(unconfirmed_peers) = self.cx.start_engine_if_confirmed(now) else { return };
        self.promises.unconfirmed_peers = Some(unconfirmed_peers);
        self.continuity.note_start(now, &self.cx);
        if self.membership.is_removed() {
            self.cx.consensus_mut().expect("the engine has just started").stop_campaigning();
        }
        self.commit_rule.limit_commits(&mut self.cx);
        // A node on another branch accepts no append, so only the repeated announcement shows its log to the peers.
        self.cx.announce_by(now.after(REPEAT_DELAY));
        // The next start should not have to apply as much of the ledger as this one.
        self.take_snapshot_if_due();
    }

    /// As leader, makes at most one step towards the node list. Every node checks whether it was removed or replaced.
    pub(super) fn reconfigure(&mut self, now: Time) {
        if membership::has_left(&self.cx, self.cx.id()) {
            self.leave();
        }
        if self.stopping.is_none()
            && let Some(reason) = membership::key_replacement(&self.cx)
        {
            self.shut_down(now, reason);
        }
        if self.leader.is_sealing() {
            return;
        }
        let may_promote = |node| self.commit_rule.discarded().allows_promotion(now, &self.cx, node);
        match membership::next_step(now, &self.cx, self.leader.is_leading(), may_promote) {
            Some(Step::Change(change)) => {
                let Some(consensus) = self.cx.consensus_mut() else { unreachable!("a leader's engine runs") };
                // If the engine refuses the change now, the next event retries it.
                let _ = consensus.change_configuration(change);
                self.drain_effects(now);
            }
            Some(Step::TransferLeadership) => {
                membership::transfer_leadership(&mut self.cx);
                self.drain_effects(now);
            }
            None => {}
        }
    }

    /// Handles the claim of a peer that members have removed this node, or that its disk was rolled back.
    pub(super) fn on_claim(&mut self, now: Time, witness: NodeId, claim: Claim) {
        let verdict = self.commit_rule.witnesses.hear(now, &self.cx, witness, claim);
        self.follow_verdict(witness, claim, verdict);
    }

    /// Asks a peer that has found no fault with this node for the commit rule, if a claim is held.
    pub(super) fn ask_for_commit_rule(&mut self, peer: NodeId) {
        if self.commit_rule.witnesses.holds_claim() {
            self.cx.send(peer, &PeerMessage::AskIfCosigned);
        }
    }

    /// A peer has answered that the network is co-signed.
    pub(super) fn on_cosigned(&mut self) {
        if let Some(held) = self.commit_rule.witnesses.give_up_claims() {
            self.report_dispute(held.witness);
        }
    }

    /// Decides on the held claims whose time is over.
    pub(super) fn decide_held_claims(&mut self, now: Time) {
        while let Some((held, verdict)) = self.commit_rule.witnesses.take_due(now, &self.cx) {
            self.follow_verdict(held.witness, held.claim, verdict);
        }
    }

    fn follow_verdict(&mut self, witness: NodeId, claim: Claim, verdict: Verdict) {
        match (verdict, claim) {
            (Verdict::Believed, Claim::Removed) => self.leave(),
            (Verdict::Believed, Claim::RolledBack(reason)) => self.stop(reason),
            (Verdict::Doubted, Claim::RolledBack(_)) => self.report_dispute(witness),
            (Verdict::Doubted, Claim::Removed) | (Verdict::Repeated, _) => {}
            // The answers show which peers do not support the claim.
            (Verdict::Held, _) => {
                let others: Vec<_> = self.cx.channels().connected().filter(|peer| *peer != witness).collect();
                others.into_iter().for_each(|peer| self.cx.send(peer, &PeerMessage::Resume));
            }
        }
    }

    /// A wiped node may know none of its witnesses. It must not stop on their word: that is final, and one liar could pose as all
    /// of them. So the operator decides.
    fn report_dispute(&mut self, witness: NodeId) {
        if !self.promises.is_dispute_reported {
            self.promises.is_dispute_reported = true;
            self.cx.emit(Action::Report(Report::DiskDisputed { witness }));
        }
    }

    /// Stops serving clients and refuses all waiting requests. Committed transactions can still be queried.
    pub(super) fn leave(&mut self) {
        if self.membership.is_removed() {
            return;
        }
        self.membership.mark_removed();
        self.commit_rule.retire();
        self.stop_leading();
        if let Some(consensus) = self.cx.consensus_mut() {
            consensus.stop_campaigning();
        }
        self.refuse_all(Refusal::NodeRemoved);
    }

    /// Stops a program that is older than the network's protocol, before it misjudges a block.
    pub(super) fn stop_if_outdated(&mut self) {
        if protocol::is_known(self.cx.governance().mode().protocol()) {
            return;
        }
        // Co-signers refuse a protocol that a lying leader orders too early, and must keep running to discard its block.
        let committed = self.cx.log().chain.committed();
        let awaits_commit = committed.takes(Precaution::AwaitCommittedProtocol);
        let in_force = if awaits_commit { committed.mode } else { self.cx.governance().mode() }.protocol();
        if !protocol::is_known(in_force) {
            self.stop(StopReason::ProtocolUnknown { in_force, known: LATEST });
        }
    }

    /// Shuts down. A leader first tries to transfer its leadership.
    pub(super) fn shut_down(&mut self, now: Time, reason: StopReason) {
        if membership::transfer_leadership(&mut self.cx) {
            self.stopping.get_or_insert((now.after(TRANSFER_TIMEOUT), reason));
        } else {
            self.stop(reason);
        }
    }

    /// Stops the node and refuses all waiting requests.
    pub(super) fn stop(&mut self, reason: StopReason) {
        if self.stopped {
            return;
        }
        self.stopped = true;
        self.commit_rule.retire();
        self.refuse_all(Refusal::Stopping);
        self.flush_answers();
        self.cx.emit(Action::Stop { reason });
    }
}

/// How long a stopping leader waits for its successor: a transfer takes one round trip and a sync, an election at worst
/// a second.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
