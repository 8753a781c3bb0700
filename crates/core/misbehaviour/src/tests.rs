//! What proofs prove, and what they do not.

use synod_crypto::{NodeKey, ServiceKey, labels};
use synod_ledger::{BlockHeader, BlockKind};
use synod_types::{Decode, Digest, Encode, Epoch, LogIndex, NodeId, Seqno, Time, View};

use crate::*;

const NETWORK: Digest = Digest([7; 32]);
const CULPRIT: NodeId = NodeId(2);

fn key(node: NodeId) -> NodeKey {
    NodeKey::from_seed(&[node.0 as u8; 32])
}

fn service() -> ServiceKey {
    ServiceKey::from_seed(&[0; 32])
}

fn accuse(evidence: Evidence) -> Proof {
    Proof::new(&service(), NETWORK, CULPRIT, key(CULPRIT).verifying_key().clone(), evidence)
}

fn check(proof: &Proof) -> Result<(), ProofRefused> {
    proof.verify(service().verifying_key()).map(drop)
}

/// A block with the transactions 10 to 12, at index 5 of view 3.
fn header() -> BlockHeader {
    let zero = Digest::default();
    BlockHeader {
        network: NETWORK,
        kind: BlockKind::Application,
        index: LogIndex(5),
        view: View(3),
        first_seqno: Seqno(10),
        count: 3,
        signer: CULPRIT,
        epoch: Epoch(1),
        time: Time(1),
        committed: Seqno(9),
        salt: [0; 32],
        chain: zero,
        parent_root: zero,
        root: zero,
        public: zero,
        application: zero,
        admin: zero,
    }
}

fn signed(header: BlockHeader, signer: NodeId) -> SignedHeader {
    SignedHeader { signature: key(signer).sign_labelled(labels::SIGN_HEADER, &header.digest().0), header }
}

fn equivocation(other: BlockHeader, signer: NodeId) -> Proof {
    accuse(Evidence::Equivocation(Box::new([signed(header(), CULPRIT), signed(other, signer)])))
}

/// The culprit has acknowledged [`header`] in view 3, and votes.
fn denial(vote: VoteStatement) -> Proof {
    let acknowledged = Acknowledgement { view: View(3), entry: EntryRef::of_block(&header()) };
    let key = key(CULPRIT);
    accuse(Evidence::Denial(Box::new((Signed::new(acknowledged, NETWORK, &key), Signed::new(vote, NETWORK, &key)))))
}

fn invalid_block(witnesses: &[(u64, u64)]) -> Proof {
    let signed = signed(header(), CULPRIT);
    let mut invalid = InvalidBlock {
        computation: None,
        offence: Offence::WrongExecution,
        signed,
        attached: "block".into(),
        findings: [].into(),
    };
    let finding = accuse(Evidence::InvalidBlock(Box::new(invalid.clone()))).finding();
    let sign = |(node, signer): &(u64, u64)| (NodeId(*node), finding.signature(NETWORK, &key(NodeId(*signer))));
    invalid.findings = witnesses.iter().map(sign).collect();
    accuse(Evidence::InvalidBlock(Box::new(invalid)))
}

#[test]
fn only_two_blocks_at_one_place_prove_equivocation() {
    let other = BlockHeader { root: Digest([1; 32]), ..header() };
    let at = |index, seqno, count| BlockHeader { index: LogIndex(index), first_seqno: Seqno(seqno), count, ..header() };
    for (other, signer, expected) in [
        (other.clone(), CULPRIT, Ok(())),
        (at(6, 12, 1), CULPRIT, Ok(())),
        (header(), CULPRIT, Err(ProofRefused::NoContradiction)),
        (at(6, 13, 1), CULPRIT, Err(ProofRefused::NoContradiction)),
        // A block without transactions names the next seqno.
        (at(4, 10, 0), CULPRIT, Err(ProofRefused::NoContradiction)),
        (BlockHeader { view: View(4), ..header() }, CULPRIT, Err(ProofRefused::NoContradiction)),
        (BlockHeader { network: Digest([8; 32]), ..header() }, CULPRIT, Err(ProofRefused::NotSigned)),
        (other, NodeId(3), Err(ProofRefused::NotSigned)),
    ] {
        assert_eq!(check(&equivocation(other.clone(), signer)), expected, "{other:?}");
    }
}

#[test]
fn only_a_later_vote_without_the_entry_proves_denial() {
    let entry = EntryRef::of_block(&header());
    let shorter = EntryRef { index: LogIndex(4), ..entry };
    for (view, last, dropped, is_denial) in [
        (4, shorter, None, true),
        (4, EntryRef { view: View(2), index: LogIndex(9), ..entry }, None, true),
        (4, EntryRef { chain: Digest([1; 32]), ..entry }, None, true),
        (4, shorter, Some(2), true),
        (4, entry, None, false),
        (5, EntryRef { view: View(4), ..shorter }, None, false),
        (3, shorter, None, false),
        (4, shorter, Some(3), false),
    ] {
        let vote = VoteStatement { view: View(view), last, dropped: dropped.map(View) };
        assert_eq!(check(&denial(vote)).is_ok(), is_denial, "{vote:?}");
    }
}

#[test]
fn findings_count_only_from_other_nodes_with_their_keys() {
    let proof = invalid_block(&[(1, 1), (2, 2), (3, 1), (4, 4)]);
    assert!(matches!(proof.verify(service().verifying_key()), Ok(Verified::SignedBlock(_))));
    assert_eq!(proof.witnesses(|node| Some(key(node).verifying_key().clone())), [NodeId(1), NodeId(4)]);
    assert_eq!(proof.digest(), invalid_block(&[]).digest());
}

#[test]
fn a_follower_is_accused_by_its_own_statement_only() {
    let with_computation = |signer| {
        let Evidence::InvalidBlock(mut invalid) = invalid_block(&[]).evidence else { unreachable!() };
        invalid.computation = Some(Signed::new(Computation { digest: Digest([5; 32]) }, NETWORK, &key(signer)));
        accuse(Evidence::InvalidBlock(invalid))
    };
    let proof = with_computation(CULPRIT);
    assert_eq!(check(&proof), Ok(()));
    assert_eq!(Proof::from_bytes(&proof.to_bytes()), Ok(proof));
    assert_eq!(check(&with_computation(NodeId(3))), Err(ProofRefused::NotSigned));
}

#[test]
fn no_changed_or_missing_byte_of_a_contradiction_verifies() {
    let vote = VoteStatement { view: View(4), last: EntryRef::default(), dropped: None };
    for proof in [equivocation(BlockHeader { time: Time(2), ..header() }, CULPRIT), denial(vote)] {
        assert_eq!(Proof::from_pem(&proof.to_pem()).as_ref(), Ok(&proof));
        let bytes = proof.to_bytes();
        for at in 0..bytes.len() {
            assert!(Proof::from_bytes(&bytes[..at]).is_err());
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert!(!Proof::from_bytes(&changed).is_ok_and(|changed| check(&changed).is_ok()), "byte {at}");
        }
    }
}

#[test]
fn a_proof_belongs_to_one_service() {
    let (proof, other) = (invalid_block(&[(1, 1)]), ServiceKey::from_seed(&[9; 32]));
    assert_eq!(Proof::from_bytes(&proof.to_bytes()).as_ref(), Ok(&proof));
    assert_eq!(proof.verify(other.verifying_key()), Err(ProofRefused::OtherService));
}
