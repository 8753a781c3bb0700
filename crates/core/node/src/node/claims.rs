//! What a node does when a peer claims that members have removed it, or that its disk was rolled back.

use synod_types::{NodeId, Time};

use crate::commit_rule::witnesses::{Claim, Verdict};
use crate::event::{Action, Report};
use crate::node::Node;
use crate::peer::PeerMessage;

impl Node {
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
}
