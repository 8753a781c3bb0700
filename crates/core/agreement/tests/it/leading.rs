//! How a leader makes a certificate, and how it resigns.

use synod_agreement::{Base, Message, Output};
use synod_crypto::Signature;
use synod_ledger::{Round, SignedText};
use synod_types::{LogIndex, NodeId, View};

use crate::voter::*;

const ROUND: Round = Round { view: View(4), base: LogIndex(1) };

fn is_lock(message: &Message) -> bool {
    matches!(message, Message::Lock(_))
}

/// The leader of view 4, whose whole log is certified. Node 2 is its successor.
fn idle_leader() -> Voter {
    let mut voter = Voter::leader();
    voter.certify(proposal(4, 1, 5));
    voter.log.committed = 5;
    voter
}

fn has_resigned(voter: &Voter) -> bool {
    voter.outputs.contains(&Output::Resign(NodeId(2)))
}

/// Delivers signatures of `text` that name another round, and signatures of another text.
fn send_invalid(voter: &mut Voter, text: &SignedText, message: fn(Round, Signature) -> Message) {
    voter.collect(text, |signature| message(Round::default(), signature));
    voter.collect(&claim(4, 1, 1).text(), |signature| message(ROUND, signature));
}

#[test]
fn a_leader_certifies_its_log_in_two_phases() {
    let mut voter = Voter::leader();
    let proposal = proposal(4, 1, 5);
    assert_eq!(voter.receivers(|message| *message == Message::Propose(proposal)), OTHERS);
    voter.collect(&proposal.prepare_text(), |signature| Message::Prepare(ROUND, signature));
    assert_eq!(voter.receivers(is_lock), OTHERS);
    let sent = voter.collect(&proposal.cosign_text(), |signature| Message::Cosign(ROUND, signature));
    let [Message::Certified(certificate)] = &sent[..] else { panic!("the leader has sent {sent:?}") };
    assert!(voters([1, 2, 3, 4]).have_certified(certificate));
    assert_eq!(voter.agreement.base().entry, entry(5));
}

#[test]
fn a_leader_counts_only_valid_signatures_of_its_round() {
    let mut voter = Voter::leader();
    let proposal = proposal(4, 1, 5);
    send_invalid(&mut voter, &proposal.prepare_text(), Message::Prepare);
    assert_eq!(voter.agreement.locked(), None);
    voter.collect(&proposal.prepare_text(), |signature| Message::Prepare(ROUND, signature));
    send_invalid(&mut voter, &proposal.cosign_text(), Message::Cosign);
    assert_eq!(voter.agreement.locked(), Some(entry(5)));
}

#[test]
fn a_lock_waits_for_replication_and_has_no_spare_signature() {
    let mut voter = Voter::leader();
    voter.log.replicated = Some(4);
    for (node, signature) in signatures(&proposal(4, 1, 5).prepare_text(), &OTHERS) {
        assert_eq!(voter.receive(node.0, Message::Prepare(ROUND, signature)), []);
    }
    voter.log.replicated = Some(5);
    let Some(Message::Lock(prepared)) = voter.wait(0).pop() else { panic!("the leader asks for co-signatures") };
    assert_eq!(Vec::from_iter(prepared.signatures.iter().map(|(node, _)| node.0)), [1, 2, 3]);
}

#[test]
fn a_leader_announces_a_handover_with_the_next_voters() {
    let successors = voters([1, 2, 3, 5]);
    let mut voter = Voter::candidate();
    voter.log.voters[1] = successors.clone();
    let sent = voter.collect(&claim(4, 1, 1).text(), Message::Vote);
    let Some(&Message::Propose(handover)) = sent.last() else { panic!("the leader proposes") };
    let sent = voter.certify(handover);
    assert_eq!(voter.agreement.base().voters(), Some(&successors));
    assert!(sent.contains(&Message::Bases(vec![voter.agreement.base().clone()])));
}

#[test]
fn a_leader_waits_longer_for_a_certificate_than_its_followers() {
    let mut voter = Voter::leader();
    assert!(!voter.times_out_within(11));
    assert!(voter.times_out_within(1));
}

#[test]
fn a_leader_resigns_at_the_end_of_its_turn() {
    let mut voter = idle_leader();
    assert!(!voter.times_out_within(299) && !has_resigned(&voter));
    assert!(voter.times_out_within(1) && has_resigned(&voter));
}

#[test]
fn a_resignation_waits_one_timeout_for_the_last_certificate() {
    let mut voter = idle_leader();
    voter.log.last = 6;
    voter.log.is_resigning = true;
    assert!(!voter.times_out_within(0) && has_resigned(&voter));
    assert!(voter.times_out_within(1) && !has_resigned(&voter));
}

#[test]
fn a_resignation_waits_until_the_successor_has_the_log() {
    let mut voter = idle_leader();
    voter.log.lagging = Some((2, 4));
    voter.log.is_resigning = true;
    assert!(!voter.times_out_within(0));
    voter.log.lagging = Some((2, 5));
    assert!(voter.times_out_within(0));
}

#[test]
fn a_resignation_does_not_wait_for_a_successor_that_hangs() {
    let mut voter = idle_leader();
    voter.log.lagging = Some((2, 4));
    voter.wait(1);
    voter.wait(1);
    voter.log.is_resigning = true;
    assert!(voter.times_out_within(0));
}

#[test]
fn the_turn_of_a_single_voter_never_ends() {
    let mut voter = Voter::without_base();
    voter.log.voters = [voters([OWN]), voters([OWN])];
    voter.agreement.learn(&voter.log, Base { cosigners: Some(voters([OWN])), ..Voter::base_at(1) });
    voter.wait(0);
    assert_eq!(voter.agreement.base().entry, entry(5));
    voter.wait(1_000);
    assert_eq!(voter.agreement.view(), View(1));
}
