//! What a lying node does with the messages of [`synod_agreement`].

use synod_agreement::{Complaint, Message, Prepared, Progress, Proposal, Timeout};
use synod_crypto::Signature;
use synod_ledger::{Certificate, Cosigned, SignedText};
use synod_types::{Encode, LogIndex, NodeId, View};

use super::FAR_VIEWS;
use crate::context::Context;
use crate::event::Action;
use crate::peer::PeerMessage;
use crate::types::Lie;

impl Context {
    /// Whether this node keeps leading after its turn.
    pub const fn clings_to_office(&self) -> bool {
        matches!(self.adversary.lie, Some(Lie::Censor | Lie::RefuseBallots | Lie::StopTime | Lie::SplitLocks))
    }

    /// Handles `message` as a liar. Returns it if an honest node's code should too.
    pub fn collude_in_agreement(&mut self, from: NodeId, message: Message) -> Option<Message> {
        let answer = match (self.adversary.lie, &message) {
            (Some(Lie::CosignAnything), Message::Propose(proposal)) => {
                Message::Prepare(proposal.round, self.sign_text(&proposal.prepare_text()))
            }
            (Some(Lie::CosignAnything), Message::Lock(Prepared { proposal, .. })) => {
                Message::Cosign(proposal.round, self.sign_text(&proposal.cosign_text()))
            }
            (Some(Lie::CosignAnything), Message::Candidacy(claim, _)) => Message::Vote(self.sign_text(&claim.text())),
            (Some(Lie::Disturb | Lie::Censor | Lie::RefuseBallots), Message::Elected(election)) => {
                let view = election.claim.round.view;
                let signature = self.sign_text(&Complaint::text(self.log.chain.last().tip.network, view));
                self.send_undistorted(from, Message::Complaint(Complaint { node: self.id, view, signature }));
                return Some(message);
            }
            (Some(Lie::Equivocate), Message::Prepare(_, signature) | Message::Cosign(_, signature)) => {
                self.count_for_twin(from, *signature);
                return Some(message);
            }
            _ => return Some(message),
        };
        self.send_undistorted(from, answer);
        None
    }

    /// What this node sends instead of `message`, if anything.
    pub(super) fn distort_agreement(&mut self, to: NodeId, message: Message) -> Option<Message> {
        let Some(lie) = self.adversary.lie else { return Some(message) };
        let is_target = self.is_target(to);
        match (lie, message) {
            // It takes its turn in order to waste it.
            (_, message @ (Message::Candidacy(..) | Message::Elected(_))) => Some(message),
            (Lie::RaiseView, Message::Progress(progress)) if is_target => {
                let view = View(progress.round.view.0 + FAR_VIEWS);
                let signature = self.sign_text(&Timeout::text(self.log.chain.last().tip.network, view));
                Some(Message::Timeouts(vec![Timeout { node: self.id, view, signature }]))
            }
            (Lie::SplitLocks, message @ Message::Propose(_)) => Some(message),
            (Lie::SplitLocks, Message::Lock(prepared)) => {
                (is_target || prepared.proposal.statement.index.0.is_multiple_of(2)).then_some(Message::Lock(prepared))
            }
            (Lie::SplitLocks, message @ (Message::Certified(_) | Message::Bases(_))) => is_target.then_some(message),
            (Lie::Withhold | Lie::RaiseView | Lie::SplitLocks, _) => None,
            (Lie::HideWrites, Message::ReadBound(number, _)) => Some(Message::ReadBound(number, LogIndex(0))),
            (Lie::HideWrites, _) if is_target => None,
            (Lie::ForgeCertificate, Message::Propose(proposal @ Proposal { statement, round })) => {
                let signature = self.sign_text(&proposal.cosign_text());
                let signatures = self.voters().iter().map(|node| (*node, signature)).collect();
                Some(Message::Certified(Certificate { statement, round: Some(round), signatures }))
            }
            (Lie::Equivocate, Message::Propose(proposal)) => {
                // The true proposal comes last, because a voter answers only its last one.
                let has_twin = self.propose_twin(proposal);
                (!has_twin || self.adversary.victim != Some(to)).then_some(Message::Propose(proposal))
            }
            (Lie::Equivocate, Message::Lock(_) | Message::Certified(_))
                if self.adversary.victim == Some(to) && self.adversary.twin_round.is_some() =>
            {
                None
            }
            (_, Message::Progress(progress)) if self.clings_to_office() => {
                Some(Message::Progress(Progress { timeout: None, ..progress }))
            }
            (_, message) => Some(message),
        }
    }

    /// Asks all peers to prepare the twin of the proposed entry. Returns whether it has one.
    fn propose_twin(&mut self, Proposal { statement, round }: Proposal) -> bool {
        let Some((.., tip)) = self.adversary.twins.get(&statement.index) else { return false };
        if self.adversary.twin_round.is_none() {
            let twin = Proposal { statement: Cosigned { chain: tip.chain, root: tip.root, ..statement }, round };
            self.collect_for_twin(twin, &twin.prepare_text(), &Message::Propose(twin), &self.peers());
        }
        true
    }

    fn collect_for_twin(
        &mut self,
        Proposal { statement, round }: Proposal,
        text: &SignedText,
        request: &Message,
        voters: &[NodeId],
    ) {
        let signatures = vec![(self.id, self.sign_text(text))];
        self.adversary.twin_round = Some(Certificate { statement, round: Some(round), signatures });
        voters.iter().for_each(|voter| self.send_undistorted(*voter, request.clone()));
    }

    /// Counts a signature if it is for the twin, and shows the victim all that this node has.
    fn count_for_twin(&mut self, from: NodeId, signature: Signature) -> Option<()> {
        let voters = self.log.chain.last().certification.cosigners()?;
        let twin = self.adversary.twin_round.as_mut()?;
        let proposal = Proposal { statement: twin.statement, round: twin.round? };
        let text = if self.adversary.is_twin_prepared { proposal.cosign_text() } else { proposal.prepare_text() };
        let place = twin.signatures.binary_search_by_key(&from, |(node, _)| *node).err()?;
        twin.signatures.insert(place, voters.has_signed(from, &text, &signature).then_some((from, signature))?);
        let twin = twin.clone();
        if self.adversary.is_twin_prepared {
            self.send_undistorted(self.adversary.victim?, Message::Certified(twin));
            return Some(());
        }
        self.adversary.is_twin_prepared = voters.are_quorum(&twin.signatures);
        let signers = Vec::from_iter(twin.signatures.iter().map(|(node, _)| *node).filter(|node| *node != self.id));
        let request = Message::Lock(Prepared { proposal, signatures: twin.signatures });
        match self.adversary.is_twin_prepared {
            true => self.collect_for_twin(proposal, &proposal.cosign_text(), &request, &signers),
            false => self.send_undistorted(self.adversary.victim?, request),
        }
        Some(())
    }

    fn sign_text(&self, text: &SignedText) -> Signature {
        text.sign(self.log.chain.last().sealer.node_key())
    }

    fn send_undistorted(&mut self, to: NodeId, message: Message) {
        let message = PeerMessage::Agreement(Box::new(message));
        self.emit(Action::Send { to, lane: message.lane(), bytes: message.to_bytes().into() });
    }
}
