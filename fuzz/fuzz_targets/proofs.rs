//! Feeds arbitrary bytes to the decoder and the verifier of proofs of misbehaviour.

#![no_main]

use libfuzzer_sys::fuzz_target;
use synod_crypto::{ServiceKey, labels};
use synod_fuzz::consortium::node_key;
use synod_fuzz::network::Recording;
use synod_fuzz::{canonical, seeds};
use synod_misbehaviour::{
    Acknowledgement, EntryRef, Evidence, InvalidBlock, Offence, Proof, Signed, SignedHeader, VoteStatement,
};
use synod_types::{Encode, View};

fuzz_target!(init: seeds::write(valid_inputs), |bytes: &[u8]| {
    let Some(proof) = canonical::<Proof>(bytes) else { return };
    let _ = (proof.verify_evidence(), proof.digest());
    let other_service = ServiceKey::from_seed(&[1; 32]);
    assert!(proof.verify(other_service.verifying_key()).is_err(), "this service has signed nothing");
    let _ = signed_again(proof).verify_evidence();
});

/// The same accusation against a node that has really signed the evidence.
fn signed_again(mut proof: Proof) -> Proof {
    let key = node_key(proof.node);
    let sign = |signed: &mut SignedHeader| {
        signed.signature = key.sign_labelled(labels::SIGN_HEADER, &signed.header.digest().0);
    };
    match &mut proof.evidence {
        Evidence::Equivocation(blocks) => blocks.iter_mut().for_each(sign),
        Evidence::InvalidBlock(invalid) => sign(&mut invalid.signed),
        Evidence::Denial(statements) => {
            statements.0 = Signed::new(statements.0.statement, proof.network, &key);
            statements.1 = Signed::new(statements.1.statement, proof.network, &key);
        }
    }
    proof.key = key.verifying_key().clone();
    proof
}

fn valid_inputs() -> [Vec<u8>; 3] {
    let recording = Recording::of_scene(0);
    let network = recording.founding.network;
    let key = node_key(recording.leader);
    let blocks = recording.leaders_blocks();
    let entry = EntryRef::of_block(&blocks[1].header);
    let acknowledged = Signed::new(Acknowledgement { view: entry.view, entry }, network, &key);
    let vote = Signed::new(VoteStatement { view: View(9), last: EntryRef::default(), dropped: None }, network, &key);
    let evidence = [
        Evidence::Equivocation(Box::new([&blocks[1], &blocks[2]].map(SignedHeader::of))),
        Evidence::Denial(Box::new((acknowledged, vote))),
        Evidence::InvalidBlock(Box::new(InvalidBlock::new(Offence::WrongExecution, &blocks[1]))),
    ];
    let accuse = |evidence| {
        Proof::new(&recording.keys.service, network, recording.leader, key.verifying_key().clone(), evidence)
    };
    evidence.map(|evidence| accuse(evidence).to_bytes())
}
