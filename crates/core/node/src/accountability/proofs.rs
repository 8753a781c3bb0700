//! The proofs that a node holds, until a conviction records them.
//!
//! A node sends each pending proof to all peers. Once a proof is conclusive, the node ignores the culprit, which deposes it if
//! it leads, and requests the conviction. An accusation of an invalid block is conclusive with the findings of a majority of
//! the voters: each of them checks the block itself first.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use synod_crypto::VerifyingKey;
use synod_governance::Request;
use synod_governance::entries::{Consequence, EncodedProof};
use synod_ledger::SealedBlock;
use synod_misbehaviour::{Evidence, InvalidBlock, Offence, Proof, Statement};
use synod_types::{Digest, Encode, NodeId, Time, View};

use super::READABLE;
use crate::event::{Action, Report};
use crate::node::Node;
use crate::peer::PeerMessage;

/// The latest proof against each node for each kind of offence.
#[derive(Debug, Default)]
pub struct Proofs(BTreeMap<(NodeId, Offence), Held>);

#[derive(Debug)]
struct Held {
    proof: Proof,
    /// The digest of the culprit's key.
    key: Digest,
    /// Since when the proof is sufficient for a conviction.
    conclusive_since: Option<Time>,
    /// Whether the culprit is listed and not convicted.
    is_pending: bool,
    /// Whether this node ignores the culprit.
    is_ignored: bool,
}

/// How long nodes ignore a culprit whose fate members decide: enough for an election and the conviction. It must end by
/// itself, because a node that lags behind may get the conviction only from the culprit.
const DEPOSITION: Duration = Duration::from_secs(10);

impl Proofs {
    /// Whether any proof waits for its conviction.
    pub fn are_pending(&self) -> bool {
        self.0.values().any(|held| held.is_pending)
    }

    /// The proof that the leader of `view` has equivocated.
    pub fn equivocation_in(&self, view: View) -> Option<&Proof> {
        let mut proofs = self.0.values().map(|held| &held.proof);
        proofs.find(|proof| (proof.evidence.offence(), proof.evidence.view()) == (Offence::Equivocation, view))
    }

    /// The held proof of the same offence as `proof`, or of a later one of its kind.
    fn covering(&self, proof: &Proof) -> Option<&Proof> {
        let held = self.0.get(&(proof.node, proof.evidence.offence()))?;
        (held.proof.evidence.view() >= proof.evidence.view()).then_some(&held.proof)
    }
}

impl Node {
    /// Whether to ignore all messages of `peer`.
    pub(crate) fn ignores(&self, peer: NodeId) -> bool {
        let has_key = |held: &Held| self.membership.peer_keys.get(&peer).is_none_or(|key| *key == held.key);
        self.accountability.proofs.0.values().any(|held| held.proof.node == peer && held.is_ignored && has_key(held))
    }

    /// Whether the leader of `view` is known to have equivocated.
    pub(crate) fn has_equivocated(&self, view: View) -> bool {
        let is_convicted = |node| {
            let conviction = self.committed_tables().conviction(node, Offence::Equivocation).expect(READABLE);
            conviction.is_some_and(|conviction| conviction.view == view.0)
        };
        self.accountability.proofs.equivocation_in(view).is_some()
            || self.log.seals.key_history().slots().any(is_convicted)
    }

    /// Holds `evidence` against `node`, if it is signed with one of the node's keys.
    pub(crate) fn accuse(&mut self, now: Time, node: NodeId, evidence: Evidence) {
        let held = self.accountability.proofs.0.get(&(node, evidence.offence()));
        // Peers repeat their statements, and a leader its blocks.
        if held.is_some_and(|held| held.proof.evidence.view() >= evidence.view()) {
            return;
        }
        let accuse = |key: &VerifyingKey| self.log.seals.accuse(node, key.clone(), evidence.clone());
        let Some(mut proof) = self.keys_of(node).map(accuse).find(|proof| proof.verify_evidence().is_ok()) else {
            return;
        };
        let (finding, network) = (proof.finding(), proof.network);
        if let Evidence::InvalidBlock(invalid) = &mut proof.evidence {
            invalid.findings.insert(self.id, finding.signature(network, self.log.chain.last().sealer.node_key()));
        }
        self.hold(now, proof);
    }

    /// Accuses the signer of `block`, which this node has found invalid.
    pub(crate) fn accuse_signer(&mut self, now: Time, offence: Offence, block: &SealedBlock) {
        self.accuse(now, block.header.signer, Evidence::InvalidBlock(Box::new(InvalidBlock::new(offence, block))));
    }

    /// Handles a proof that a peer holds.
    pub(crate) fn on_proof(&mut self, now: Time, from: NodeId, proof: Proof) {
        let is_ours =
            proof.network == self.log.chain.last().tip.network && self.keys_of(proof.node).any(|key| *key == proof.key);
        if !is_ours || self.key_of_peer(from).is_none() {
            return;
        }
        if self.accountability.proofs.covering(&proof).is_some() {
            return self.add_findings(now, &proof);
        }
        if proof.verify(self.log.seals.service_key()).is_err() {
            return;
        }
        match &proof.evidence {
            _ if self.committed_tables().is_conclusive(&proof).expect(READABLE) => self.hold(now, proof),
            Evidence::InvalidBlock(invalid) if invalid.offence == Offence::WrongExecution => {
                self.confirm(from, &invalid.signed.header)
            }
            // Each follower checks the governance blocks that it receives.
            _ => {}
        }
    }

    /// Adds the valid findings in `other` to the held proof of the same offence.
    fn add_findings(&mut self, now: Time, other: &Proof) {
        let Some(mut proof) =
            self.accountability.proofs.covering(other).filter(|held| held.finding() == other.finding()).cloned()
        else {
            return;
        };
        let (Evidence::InvalidBlock(own), Evidence::InvalidBlock(theirs)) = (&mut proof.evidence, &other.evidence)
        else {
            return;
        };
        let listed = self.log.chain.committed().tip.signers.keys();
        let new = other.witnesses(|node| listed.node(node).filter(|_| !own.findings.contains_key(&node)).cloned());
        own.findings.extend(new.iter().map(|node| (*node, theirs.findings[node])));
        if !new.is_empty() {
            self.hold(now, proof);
        }
    }

    /// Keeps a verified proof, and has the next review send it.
    pub(crate) fn hold(&mut self, now: Time, proof: Proof) {
        if proof.node == self.id {
            return;
        }
        self.actions.push_back(Action::Report(Report::Proof(Box::new(proof.clone()))));
        let conclusive_since = self.committed_tables().is_conclusive(&proof).expect(READABLE).then_some(now);
        let held = Held {
            key: proof.key.digest(),
            conclusive_since,
            is_pending: true,
            is_ignored: conclusive_since.is_some(),
            proof,
        };
        self.accountability.proofs.0.insert((held.proof.node, held.proof.evidence.offence()), held);
        self.accountability.review_at = now;
    }

    /// Sends the pending proofs to all peers. Returns the request for the next conviction.
    pub(super) fn review_proofs(&mut self, now: Time) -> Option<Request> {
        let tables = synod_governance::Tables::new(self.governance.committed());
        let consequences = tables.settings().expect(READABLE).consequences;
        let (mut pending, mut conviction) = (Vec::new(), None);
        for held in self.accountability.proofs.0.values_mut() {
            let is_listed = tables.culprit(&held.proof).expect(READABLE).is_some();
            held.is_pending = is_listed && !tables.is_convicted(&held.proof).expect(READABLE);
            let members_decide = consequences.of(held.proof.evidence.offence()) == Consequence::Propose;
            let is_ignored =
                |since| !is_listed || held.is_pending && !(members_decide && now.since(since) > DEPOSITION);
            held.is_ignored = held.conclusive_since.is_some_and(is_ignored);
            if held.is_pending {
                pending.push(without_block(&held.proof));
                conviction = conviction.or(held.conclusive_since.map(|_| &held.proof));
            }
        }
        let conviction = conviction.map(|proof| EncodedProof::new(proof.to_bytes()).expect("proofs have a limit"));
        for proof in pending {
            let (culprit, message) = (proof.node, PeerMessage::Proof(Box::new(proof)));
            self.peers().into_iter().filter(|peer| *peer != culprit).for_each(|peer| self.send(peer, &message));
        }
        conviction.map(Request::Convict)
    }
}

/// The proof for peers, which check the blocks in their own logs.
fn without_block(proof: &Proof) -> Proof {
    let mut proof = proof.clone();
    if let Evidence::InvalidBlock(invalid) = &mut proof.evidence {
        invalid.attached = Bytes::new();
    }
    proof
}
