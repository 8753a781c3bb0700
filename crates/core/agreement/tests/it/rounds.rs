//! When a follower answers a proposal or a lock.

use synod_agreement::{Base, Message, Proposal};
use synod_types::{LogIndex, View};

use crate::voter::*;

fn has_prepared(sent: &[Message]) -> bool {
    sent.iter().any(|message| matches!(message, Message::Prepare(..)))
}

#[test]
fn a_signature_waits_for_the_execution_of_its_entry() {
    let mut voter = Voter::new();
    voter.log.is_executed = false;
    assert!(!voter.prepares(proposal(1, 1, 3)));
    assert_eq!(voter.agreement.unexecuted(), Some(LogIndex(3)));
    voter.log.is_executed = true;
    assert!(has_prepared(&voter.wait(0)));
    assert_eq!(voter.agreement.unexecuted(), None);
}

#[test]
fn a_signature_waits_until_peers_have_confirmed_the_disk() {
    let mut voter = Voter::new();
    voter.log.may_sign = false;
    assert!(!voter.prepares(proposal(1, 1, 3)));
    voter.log.may_sign = true;
    assert!(has_prepared(&voter.wait(0)));
}

#[test]
fn a_voter_prepares_only_what_it_endorses() {
    let mut voter = Voter::new();
    voter.log.is_endorsed = false;
    assert!(!voter.prepares(proposal(1, 1, 3)));
}

#[test]
fn a_proposal_must_follow_the_base_and_name_its_voters() {
    let mut by_others = proposal(1, 1, 3);
    by_others.statement.by = voters([1, 2, 3, 5]).digest();
    for invalid in [proposal(1, 1, 1), by_others] {
        assert!(!Voter::new().prepares(invalid));
        assert!(!Voter::new().cosigns(prepared(invalid)));
    }
}

#[test]
fn a_message_of_another_round_raises_a_question() {
    let lock = |proposal| Message::Lock(prepared(proposal));
    for message in [Message::Propose as fn(Proposal) -> Message, lock] {
        for (view, base, asked) in [(1, 1, &[][..]), (5, 1, &[2]), (1, 2, &[2])] {
            let mut voter = Voter::new();
            voter.receive(2, message(proposal(view, base, 3)));
            assert_eq!(voter.asked(), asked, "view {view} on base {base}");
        }
    }
}

#[test]
fn a_proposal_before_the_election_waits_for_it() {
    let mut voter = Voter::new();
    voter.agreement.forget_leader();
    assert!(!voter.prepares(proposal(1, 1, 3)));
    assert_eq!(voter.asked(), [2]);
    voter.elect(claim(1, 1, 1));
    assert_eq!(voter.receivers(|message| matches!(message, Message::Prepare(..))), [2]);
}

#[test]
fn an_early_proposal_outlasts_the_round_before_it() {
    let mut voter = Voter::new();
    assert!(!voter.prepares(proposal(1, 3, 4)));
    for of_another_round in [proposal(1, 0, 4), proposal(5, 1, 4)] {
        assert!(!voter.prepares(of_another_round));
    }
    assert!(voter.cosigns(prepared(proposal(1, 1, 3))));
    assert!(has_prepared(&voter.receive(2, Message::Certified(certificate(proposal(1, 1, 3))))));
}

#[test]
fn a_repeated_request_gets_the_same_signature() {
    let mut voter = Voter::new();
    let request = Message::Propose(proposal(1, 1, 3));
    let first = voter.receive(2, request.clone());
    assert!(has_prepared(&first));
    assert_eq!(voter.receive(2, request), first);
}

#[test]
fn a_lock_from_a_node_that_is_no_voter_raises_a_question() {
    let mut voter = Voter::new();
    voter.receive(5, Message::Lock(prepared(proposal(1, 1, 3))));
    assert_eq!(voter.agreement.locked(), None);
    assert_eq!(voter.asked(), [5]);
}

#[test]
fn a_message_in_the_nodes_own_name_is_ignored() {
    let mut voter = Voter::new();
    voter.receive(OWN, timeouts(1, &OTHERS));
    assert_eq!(voter.agreement.view(), View(1));
}

#[test]
fn a_node_that_is_no_voter_signs_no_timeout() {
    let mut voter = Voter::without_base();
    voter.agreement.learn(&voter.log, Base { cosigners: Some(voters([2, 3, 4, 5])), ..Voter::base_at(1) });
    assert!(!voter.times_out_within(60));
}
