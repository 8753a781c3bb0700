//! Who gets a vote, what a candidate claims, and which elections a node follows.

use synod_agreement::{Claim, Message, Prepared};
use synod_types::ids::NUMBER_MAX;
use synod_types::{NodeId, View};

use crate::voter::*;

/// A voter in view 2, which has no leader yet.
fn undecided() -> Voter {
    let mut voter = Voter::new();
    voter.receive(2, timeouts(1, &OTHERS));
    voter
}

/// The last claim among the `sent` messages.
fn claimed(sent: &[Message]) -> Option<Claim> {
    sent.iter().rev().find_map(|message| match message {
        Message::Candidacy(claim, _) => Some(*claim),
        _ => None,
    })
}

#[test]
fn only_the_owner_of_an_undecided_view_gets_a_vote() {
    let mut voter = undecided();
    assert_eq!(voter.receive(4, Message::Candidacy(claim(2, 1, 1), None)), []);
    assert!(voter.votes(claim(2, 1, 1), None));
    voter.elect(claim(2, 1, 1));
    assert!(!voter.votes(claim(2, 1, 1), None));
}

#[test]
fn a_claim_needs_a_proof_from_an_earlier_view_on_the_base() {
    let mut voter = undecided();
    let forged = Prepared { proposal: proposal(1, 1, 3), ..prepared(proposal(1, 1, 4)) };
    for invalid in [None, Some(forged), Some(prepared(proposal(2, 1, 3))), Some(prepared(proposal(1, 2, 3)))] {
        assert!(!voter.votes(claim(2, 1, 3), invalid));
    }
    assert!(!voter.votes(Claim { by: NETWORK, ..claim(2, 1, 1) }, None));
    assert!(voter.votes(claim(2, 1, 3), Some(prepared(proposal(1, 1, 3)))));
}

#[test]
fn a_candidacy_on_a_later_base_waits_for_its_certificate() {
    let mut voter = undecided();
    assert!(!voter.votes(claim(2, 3, 3), None));
    assert_eq!(voter.asked(), [owner(2)]);
    voter.receive(3, Message::Certified(certificate(proposal(1, 1, 3))));
    assert_eq!(voter.receivers(|message| matches!(message, Message::Vote(_))), [owner(2)]);
}

#[test]
fn a_locked_voter_shows_its_lock_to_the_next_owner() {
    let mut voter = Voter::new();
    let lock = prepared(proposal(1, 1, 3));
    let is_lock = |message: &Message| *message == Message::Lock(lock.clone());
    assert!(voter.cosigns(lock.clone()));
    voter.receive(2, timeouts(1, &OTHERS));
    assert_eq!(voter.receivers(is_lock), [owner(2)]);
    assert_eq!(voter.receivers(|message| matches!(message, Message::Timeouts(_))), [owner(2)]);
    assert!(!voter.votes(claim(2, 1, 1), None));
    assert_eq!(voter.receivers(is_lock), [owner(2)]);
}

#[test]
fn a_candidate_asks_again_only_the_missing_voters() {
    let is_candidacy = |message: &Message| matches!(message, Message::Candidacy(..));
    let mut voter = Voter::candidate();
    assert_eq!(voter.receivers(is_candidacy), OTHERS);
    voter.receive(2, Message::Vote(claim(4, 1, 1).text().sign(key(2))));
    assert_eq!(voter.receivers(is_candidacy), []);
    voter.wait(1);
    assert_eq!(voter.receivers(is_candidacy), [3, 4]);
}

#[test]
fn forged_votes_elect_no_candidate() {
    let mut voter = Voter::candidate();
    voter.collect(&claim(4, 1, 3).text(), Message::Vote);
    assert_eq!(voter.agreement.leader(), None);
    voter.collect(&claim(4, 1, 1).text(), Message::Vote);
    assert_eq!(voter.agreement.leader(), Some(NodeId(OWN)));
}

#[test]
fn a_candidate_claims_the_latest_valid_lock_that_it_holds() {
    let mut voter = Voter::candidate();
    let forged = Prepared { proposal: proposal(3, 1, 5), ..prepared(proposal(3, 1, 4)) };
    for (lock, index) in [
        (prepared(proposal(1, 1, 2)), 2),
        (prepared(proposal(2, 1, 3)), 3),
        (prepared(proposal(1, 1, 2)), 3),
        (prepared(proposal(2, 1, 4)), 3),
        (prepared(proposal(3, 1, 6)), 3),
        (forged, 3),
    ] {
        let shown = lock.proposal;
        voter.receive(2, Message::Lock(lock));
        assert_eq!(claimed(&voter.wait(1)), Some(claim(4, 1, index)), "after {shown:?}");
    }
}

#[test]
fn an_owner_that_lacks_its_base_leaves_the_view_at_once() {
    let mut voter = Voter::new();
    voter.receive(2, Message::Certified(certificate(proposal(1, 1, 9))));
    assert_eq!(claimed(&voter.receive(2, timeouts(3, &OTHERS))), None);
    assert_eq!(voter.timed_out(), Some(4));
}

#[test]
fn a_stalled_disk_ends_no_campaign_but_begins_none() {
    let mut voter = Voter::candidate();
    voter.log.is_disk_stalled = true;
    assert!(!voter.times_out_within(0));
    assert_eq!(claimed(&voter.receive(2, Message::Certified(certificate(proposal(1, 1, 3))))), None);
    assert_eq!(voter.timed_out(), Some(4));
}

#[test]
fn a_node_follows_only_the_first_election_of_its_view() {
    let mut voter = undecided();
    voter.elect(claim(1, 1, 1));
    assert_eq!(voter.agreement.leader(), None);
    voter.elect(claim(2, 1, 3));
    voter.elect(claim(2, 1, 4));
    assert_eq!(voter.agreement.claimed(), Some(entry(3)));
}

#[test]
fn an_election_by_other_voters_only_raises_a_question() {
    let mut voter = Voter::new();
    voter.elect(Claim { by: voters([1, 2, 3, 5]).digest(), ..claim(2, 1, 1) });
    assert_eq!(voter.agreement.view(), View(1));
    assert_eq!(voter.asked(), [2]);
}

#[test]
fn an_election_can_begin_the_last_view() {
    let mut voter = Voter::new();
    voter.elect(claim(NUMBER_MAX, 1, 1));
    assert_eq!(voter.agreement.view(), View(NUMBER_MAX));
}
