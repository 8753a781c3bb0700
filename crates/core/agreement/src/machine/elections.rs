//! Steps 3 and 4: the election of a view's owner, and the locks that it releases.

use synod_crypto::Signature;
use synod_ledger::Cosigners;
use synod_types::NodeId;
use synod_types::ids::NUMBER_MAX;

use super::{Agreement, Disk, Output};
use crate::message::Message;
use crate::replica::Replica;
use crate::statements::{Claim, Election, Prepared};
use crate::tally::Tally;

/// The election of the current view, until it is decided.
#[derive(Clone, Debug, Default)]
pub(super) struct Campaign {
    /// The owner's unverified request for a vote. It may be for a later base.
    pub request: Option<(Claim, Option<Prepared>)>,
    /// As owner: the votes so far.
    pub votes: Option<(Claim, Tally)>,
}

impl Campaign {
    pub fn forget_votes(&mut self) {
        self.votes = None;
    }
}

impl Agreement {
    pub(super) fn elect(&mut self, replica: &impl Replica, voters: &Cosigners) {
        if self.turn.election.is_some() || self.view() <= self.record.closed {
            return;
        }
        if self.owner(self.view()) == Some(self.id) {
            self.stand(replica, voters);
        }
        self.vote(replica, voters);
        // The view must be on disk, or this node could lead it again after a crash.
        if self.disk == Disk::Current
            && let Some((claim, votes)) = &self.campaign.votes
            && let Some(signatures) = votes.quorum()
        {
            let election = Election { claim: *claim, signatures };
            self.outputs.push_back(Output::Broadcast(Message::Elected(election.clone())));
            self.follow(election);
        }
    }

    /// Asks for votes. The claim changes when a voter shows a later certificate or lock.
    fn stand(&mut self, replica: &impl Replica, voters: &Cosigners) {
        let round = self.record.round();
        let is_held = |prepared: &&Prepared| replica.may_lead(round.view, prepared.proposal.entry());
        let proof = self.claimable.as_ref().filter(is_held).or(self.record.lock.as_ref()).cloned();
        let entry = proof.as_ref().map_or(self.base().entry, |proof| proof.proposal.entry());
        let earlier = self.campaign.votes.take();
        // A campaign that has begun continues: if all disks are that slow, the next voter would not be quicker.
        let is_unfit = earlier.is_none() && replica.is_disk_stalled();
        if is_unfit || !self.turn.may_stand || !self.is_voter(replica) || !replica.may_lead(round.view, entry) {
            return self.skip_view(replica);
        }
        let claim = Claim { by: voters.digest(), round, entry };
        let earlier = earlier.filter(|(earlier, _)| *earlier == claim);
        let mut votes = earlier.map_or_else(|| Tally::new(claim.text()), |(_, votes)| votes);
        for voter in self.missing_voters(replica, voters, &mut votes) {
            self.send(voter, Message::Timeouts(self.record.timeouts.clone()));
            self.send(voter, Message::Candidacy(claim, proof.clone()));
        }
        self.campaign.request = (!votes.contains(self.id)).then(|| (claim, proof.clone()));
        self.campaign.votes = Some((claim, votes));
        self.claimable = proof;
    }

    pub(super) fn on_candidacy(&mut self, replica: &impl Replica, from: NodeId, claim: Claim, proof: Option<Prepared>) {
        if claim.round != self.record.round() {
            self.ask(replica, from);
        }
        if claim.round.view == self.view() && self.owner(self.view()) == Some(from) {
            self.campaign.request = Some((claim, proof));
        }
    }

    fn vote(&mut self, replica: &impl Replica, voters: &Cosigners) {
        let round = self.record.round();
        let Some(owner) = self.owner(round.view).filter(|_| self.may_sign(replica)) else { return };
        let Some((claim, proof)) = self.campaign.request.take_if(|(claim, _)| claim.round == round) else { return };
        let is_justified = match &proof {
            None => claim.entry == self.base().entry,
            Some(proof) => {
                claim.entry == proof.proposal.entry()
                    && proof.proposal.round.view < round.view
                    && self.is_prepared(proof)
            }
        };
        if !is_justified || claim.by != voters.digest() {
            return;
        }
        let view_of = |prepared: &Prepared| prepared.proposal.round.view;
        if self.record.lock.as_ref().map(view_of) > proof.as_ref().map(view_of) {
            return self.show_lock(owner);
        }
        assert!(round.view > self.record.closed, "a closed view may have had another leader");
        let signature = self.sign(replica, claim.text());
        match owner == self.id {
            true => self.count_vote(owner, signature),
            false => self.send(owner, Message::Vote(signature)),
        }
    }

    pub(super) fn show_lock(&mut self, candidate: NodeId) {
        if let Some(lock) = &self.record.lock {
            self.send(candidate, Message::Lock(lock.clone()));
        }
    }

    pub(super) fn count_vote(&mut self, from: NodeId, signature: Signature) {
        if let (Some((_, votes)), Some(voters)) = (&mut self.campaign.votes, self.record.base.voters()) {
            votes.add(voters, from, signature, from == self.id);
        }
    }

    pub(super) fn on_elected(&mut self, replica: &impl Replica, from: NodeId, election: Election) {
        let claim = election.claim;
        let view = claim.round.view;
        if view < self.view() || view.0 > NUMBER_MAX || view == self.view() && self.turn.election.is_some() {
            return;
        }
        if self.base().voters().map(Cosigners::digest) != Some(claim.by) {
            return self.ask(replica, from);
        }
        if !self.is_proven(&claim.text(), &election.signatures) {
            return;
        }
        self.enter(view);
        match self.owner(view) == Some(self.id) {
            // This node has won before its start.
            true => self.turn.may_stand = false,
            false => self.follow(election),
        }
    }

    fn follow(&mut self, election: Election) {
        let Claim { round, entry, .. } = election.claim;
        assert_eq!(round.view, self.view(), "a node enters a view before it follows its leader");
        assert!(self.turn.election.is_none(), "a view has one leader");
        // If the locked entry had a certificate, an honest one of these voters would be locked on it too, and would have refused.
        let is_released = |Prepared { proposal, .. }: &mut Prepared| {
            proposal.round.base == round.base && proposal.round.view < round.view && proposal.entry() != entry
        };
        self.record_mut().lock.take_if(is_released);
        self.turn.election = Some(election);
        self.turn.may_stand = false;
        self.turn.waiting_since = None;
        self.campaign = Campaign::default();
        if let Some(certified) = self.base().certificate.as_ref().and_then(|certificate| certificate.round)
            && certified.view == round.view
        {
            self.note_certificate(round.view);
        }
    }
}
