//! Checks what honest co-signers sign and pass on.
//!
//! A broken rule of the agreement leads to two histories only if several rare events coincide. The messages show it at once. This
//! counts by the manual, and calls none of the nodes' own rules.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use synod_agreement::{Claim, Election, Entry, Message, Prepared, Proposal};
use synod_crypto::{Signature, VerifyingKey};
use synod_ledger::{Certificate, Cosigners, Round, SignedText};
use synod_node::PeerMessage;
use synod_types::{Digest, LogIndex, NodeId, View};

use super::{Checked, violated};

/// What the messages of the agreement have shown so far.
#[derive(Debug, Default)]
pub struct Voters {
    /// The sets of co-signers, by their digests.
    sets: BTreeMap<Digest, Cosigners>,
    proposals: BTreeMap<Round, Vec<Proposal>>,
    /// The claims of candidates, each with the view of its proof if that is valid.
    candidacies: Vec<(Claim, Option<View>)>,
    /// The claims of all valid elections.
    elections: Vec<Claim>,
    /// By the digest of a voter's key.
    conduct: BTreeMap<Digest, Conduct>,
    /// The last proofs that have passed. A leader sends the same one to each voter.
    proven: Vec<Proof>,
}

/// The signatures of a text by the co-signers with a digest.
#[derive(Debug, PartialEq)]
struct Proof {
    by: Digest,
    label: &'static str,
    text: Vec<u8>,
    signatures: Vec<(NodeId, Signature)>,
}

/// What one honest voter has signed last.
#[derive(Clone, Copy, Debug, Default)]
struct Conduct {
    prepared: Option<Proposal>,
    cosigned: Option<Proposal>,
}

/// How many proofs are remembered.
const PROVEN_MAX: usize = 8;

impl Voters {
    /// The checker of a network that begins with these co-signers.
    pub fn new(first: Option<Cosigners>) -> Self {
        Self { sets: first.into_iter().map(|set| (set.digest(), set)).collect(), ..Self::default() }
    }

    /// Notes what a liar asks the voters to sign.
    pub fn note_message_of_liar(&mut self, bytes: &Bytes) {
        let Some((_, message)) = message_in(bytes) else { return };
        // A liar that makes up the co-signers needs no signature of theirs, and would switch off the checks of locks.
        let has_unknown_signers = match &message {
            Message::Elected(election) => !self.sets.contains_key(&election.claim.by),
            Message::Candidacy(_, Some(proof)) => !self.sets.contains_key(&proof.proposal.statement.by),
            _ => false,
        };
        if !has_unknown_signers {
            self.note(&message);
        }
    }

    /// Checks a message of an honest node, which has this key.
    ///
    /// # Errors
    /// If it breaks a rule of the agreement.
    pub fn check_message(&mut self, node: NodeId, key: &VerifyingKey, bytes: &Bytes) -> Checked {
        let Some((origin, message)) = message_in(bytes) else { return Ok(()) };
        if origin.is_some_and(|origin| origin != node) {
            return Ok(());
        }
        self.note(&message);
        match message {
            Message::Lock(prepared) | Message::Candidacy(_, Some(prepared)) => {
                let Prepared { proposal, signatures } = prepared;
                self.check_proof(node, proposal.statement.by, &proposal.prepare_text(), signatures)
            }
            Message::Elected(election) => {
                self.check_proof(node, election.claim.by, &election.claim.text(), election.signatures)
            }
            Message::Certified(certificate) => self.check_certificate(node, certificate),
            Message::Bases(bases) => bases.into_iter().try_for_each(|base| {
                self.sets.extend(base.cosigners.map(|set| (set.digest(), set)));
                base.certificate.map_or(Ok(()), |certificate| self.check_certificate(node, certificate))
            }),
            Message::Prepare(round, signature) => self.check_prepare(node, key, round, &signature),
            Message::Cosign(round, signature) => {
                let cosigned = self.signed_proposal(key, round, &signature, Proposal::cosign_text);
                self.conduct.entry(key.digest()).or_default().cosigned = cosigned;
                Ok(())
            }
            Message::Vote(signature) => self.check_vote(node, key, &signature),
            Message::ReadBound(_, bound) => self.check_read_bound(node, key, bound),
            _ => Ok(()),
        }
    }

    fn note(&mut self, message: &Message) {
        match message {
            Message::Propose(proposal) | Message::Lock(Prepared { proposal, .. }) => {
                add_once(self.proposals.entry(proposal.round).or_default(), *proposal);
            }
            Message::Candidacy(claim, proof) => {
                let is_valid = |proof: &&Prepared| {
                    let Prepared { proposal, signatures } = proof;
                    proposal.entry() == claim.entry
                        && self.is_proven(proposal.statement.by, &proposal.prepare_text(), signatures)
                };
                let view = proof.as_ref().filter(is_valid).map(|proof| proof.proposal.round.view);
                add_once(&mut self.candidacies, (*claim, view));
            }
            Message::Elected(Election { claim, signatures }) if self.is_proven(claim.by, &claim.text(), signatures) => {
                add_once(&mut self.elections, *claim);
            }
            _ => {}
        }
    }

    fn check_certificate(&mut self, node: NodeId, certificate: Certificate) -> Checked {
        let Certificate { statement, round, signatures } = certificate;
        self.check_proof(node, statement.by, &statement.text(round), signatures)
    }

    fn check_proof(
        &mut self,
        node: NodeId,
        by: Digest,
        text: &SignedText,
        signatures: Vec<(NodeId, Signature)>,
    ) -> Checked {
        let proof = Proof { by, label: text.label, text: text.bytes.clone(), signatures };
        if self.proven.contains(&proof) {
            return Ok(());
        }
        if !self.is_proven(by, text, &proof.signatures) {
            let signers = Vec::from_iter(proof.signatures.iter().map(|(signer, _)| signer.0));
            let seen = format!("node {node} sends \"{}\" in the names of {signers:?}", text.label);
            return violated("an honest node shows only proofs of more than two thirds", seen);
        }
        self.proven.truncate(PROVEN_MAX - 1);
        self.proven.insert(0, proof);
        Ok(())
    }

    /// Whether more than two thirds of the co-signers with the digest `by` have signed `text`. Also true if no honest node has shown
    /// these co-signers yet, as just after a switch of the mode.
    fn is_proven(&self, by: Digest, text: &SignedText, signatures: &[(NodeId, Signature)]) -> bool {
        let Some(set) = self.sets.get(&by) else { return true };
        let valid = signatures.iter().filter(|(signer, signature)| set.has_signed(*signer, text, signature));
        let signers: BTreeSet<_> = valid.map(|(signer, _)| *signer).collect();
        3 * signers.len() > 2 * set.nodes().len()
    }

    fn check_prepare(&mut self, node: NodeId, key: &VerifyingKey, round: Round, signature: &Signature) -> Checked {
        let Some(proposal) = self.signed_proposal(key, round, signature, Proposal::prepare_text) else { return Ok(()) };
        let earlier = self.conduct.entry(key.digest()).or_default().prepared.replace(proposal);
        if earlier.is_some_and(|earlier| earlier.round == round && earlier != proposal) {
            return violated("a voter prepares one entry in each round", format!("node {node} in {round:?}"));
        }
        match self.lock_against(key, round, proposal.entry()) {
            Some(lock) => {
                let seen = format!("node {node} prepares another one in {round:?} than in {:?}", lock.round);
                violated("a locked voter prepares only its locked entry", seen)
            }
            None => Ok(()),
        }
    }

    fn check_vote(&self, node: NodeId, key: &VerifyingKey, signature: &Signature) -> Checked {
        let mut claims = self.candidacies.iter().rev().map(|(claim, _)| claim);
        let Some(claim) = claims.find(|claim| is_signed(key, &claim.text(), signature)) else { return Ok(()) };
        let Some(lock) = self.lock_against(key, claim.round, claim.entry) else { return Ok(()) };
        let has_later_proof =
            |(other, proof): &(Claim, Option<View>)| other == claim && *proof >= Some(lock.round.view);
        if self.candidacies.iter().any(has_later_proof) {
            return Ok(());
        }
        let seen = format!("node {node} votes in {:?}, and has co-signed in {:?}", claim.round, lock.round);
        violated("a voter elects no candidate that would drop its locked entry", seen)
    }

    fn check_read_bound(&self, node: NodeId, key: &VerifyingKey, bound: LogIndex) -> Checked {
        match self.lock_of(key) {
            Some(lock) if bound < lock.statement.index => {
                let seen = format!("node {node} names entry {bound}, and has co-signed {}", lock.statement.index);
                violated("a voter tells readers what it has co-signed", seen)
            }
            _ => Ok(()),
        }
    }

    /// The voter's lock, if it is for another entry on the base of `round`.
    fn lock_against(&self, key: &VerifyingKey, round: Round, entry: Entry) -> Option<Proposal> {
        self.lock_of(key).filter(|lock| lock.round.base == round.base && lock.entry() != entry)
    }

    /// What the voter has co-signed last, unless a later election may have released it.
    fn lock_of(&self, key: &VerifyingKey) -> Option<Proposal> {
        let lock = self.conduct.get(&key.digest())?.cosigned?;
        let releases = |election: &Claim| {
            election.round.base == lock.round.base
                && election.round.view > lock.round.view
                && election.entry != lock.entry()
        };
        if self.elections.iter().any(releases) { None } else { Some(lock) }
    }

    fn signed_proposal(
        &self,
        key: &VerifyingKey,
        round: Round,
        signature: &Signature,
        text_of: fn(&Proposal) -> SignedText,
    ) -> Option<Proposal> {
        match self.proposals.get(&round)?.as_slice() {
            [only] => Some(*only),
            several => several.iter().copied().find(|proposal| is_signed(key, &text_of(proposal), signature)),
        }
    }
}

/// The message of the agreement in `bytes`, with its origin if it passes other nodes.
fn message_in(bytes: &Bytes) -> Option<(Option<NodeId>, Message)> {
    match PeerMessage::from_bytes(bytes) {
        Ok(PeerMessage::Agreement(message)) => Some((None, *message)),
        Ok(PeerMessage::Relayed(relayed)) => {
            message_in(&relayed.message).map(|(_, message)| (Some(relayed.origin), message))
        }
        _ => None,
    }
}

fn is_signed(key: &VerifyingKey, text: &SignedText, signature: &Signature) -> bool {
    key.verify_labelled(text.label, &text.bytes, signature).is_ok()
}

fn add_once<T: PartialEq>(items: &mut Vec<T>, item: T) {
    if !items.contains(&item) {
        items.push(item);
    }
}
