//! When views end.

use synod_agreement::{Election, Message, Timeout};
use synod_types::ids::NUMBER_MAX;
use synod_types::{NodeId, View};

use crate::voter::*;

#[test]
fn one_voter_cannot_raise_the_view() {
    let mut voter = Voter::idle();
    voter.receive(4, timeouts(u64::MAX, &[4, 4, 5]));
    let claim = claim(7, 5, 5);
    voter.receive(4, Message::Elected(Election { claim, signatures: signatures(&claim.text(), &[3, 4]) }));
    assert!(!voter.times_out_within(1));
    assert_eq!(voter.agreement.view(), View(1));
    voter.receive(3, timeouts(8, &[3]));
    assert_eq!(voter.agreement.view(), View(9));
}

#[test]
fn a_voter_ends_a_turn_that_is_over_or_makes_no_certificates() {
    let mut voter = Voter::idle();
    assert!(!voter.times_out_within(301));
    assert!(voter.times_out_within(1));

    let mut voter = Voter::new();
    assert!(!voter.times_out_within(2));
    assert!(voter.times_out_within(1));
}

#[test]
fn a_voter_does_not_stand_again_in_the_view_of_its_start() {
    let stands = |sent: Vec<Message>| sent.iter().any(|message| matches!(message, Message::Candidacy(..)));
    let mut voter = Voter::idle();
    assert!(stands(voter.receive(2, timeouts(3, &OTHERS))));
    voter.restart();
    assert!(!stands(voter.wait(0)));
}

#[test]
fn the_complaints_of_one_voter_end_one_turn_in_each_rotation() {
    let mut voter = Voter::new();
    for (view, counts) in [(1, true), (2, false), (3, false), (5, true)] {
        voter.elect(claim(view, 5, 5));
        voter.receive(2, Message::Certified(certificate(proposal(view, 5, 5 + view))));
        voter.receive(4, complaint(4, view));
        assert_eq!(voter.times_out_within(2), counts, "view {view}");
    }
}

#[test]
fn a_voter_complains_if_it_does_not_get_certified_entries() {
    let complains = |voter: &mut Voter| voter.wait(3).iter().any(|message| matches!(message, Message::Complaint(_)));
    let mut voter = Voter::idle();
    voter.receive(3, Message::Certified(certificate(proposal(1, 5, 9))));
    assert!(!complains(&mut voter));
    assert!(complains(&mut voter));
    voter.log.committed = 9;
    assert!(!complains(&mut voter));
}

#[test]
fn a_late_leader_gets_more_time_whatever_the_others_do() {
    let mut voter = Voter::new();
    for (view, seconds) in [(1, 3), (5, 6), (9, 12), (13, 24), (17, 24)] {
        voter.elect(claim(view, 1, 1));
        assert!(!voter.times_out_within(seconds - 1) && voter.times_out_within(1), "view {view}");
        voter.elect(claim(view + 1, 1, 1));
    }
}

#[test]
fn no_quorum_begins_a_view_that_is_out_of_range() {
    for view in [NUMBER_MAX, u64::MAX - 1, u64::MAX] {
        let mut voter = Voter::idle();
        let before = voter.agreement.view();
        voter.receive(2, timeouts(view, &[2, 3, 4]));
        voter.wait(60);
        assert_eq!(voter.agreement.view(), before);
    }
}

#[test]
fn no_election_begins_a_view_that_is_out_of_range() {
    let mut voter = Voter::idle();
    voter.elect(claim(NUMBER_MAX + 1, 5, 5));
    assert_eq!((voter.agreement.view(), voter.agreement.leader()), (View(1), Some(NodeId(owner(1)))));
}

#[test]
fn timeouts_end_at_a_wrong_signature_or_a_repeated_voter() {
    let timeout = |node, view, signer| {
        let signature = Timeout::text(NETWORK, View(view)).sign(key(signer));
        Timeout { node: NodeId(node), view: View(view), signature }
    };
    let of_another_term = timeout(5, 8, 5);
    let forged = timeout(2, 8, 5);
    let earlier = timeout(3, 7, 3);
    for (first, view) in [(of_another_term, 9), (forged, 1), (earlier, 1)] {
        let mut voter = Voter::idle();
        voter.receive(5, Message::Timeouts(vec![first, timeout(3, 8, 3), timeout(4, 8, 4)]));
        assert_eq!(voter.agreement.view(), View(view), "{first:?}");
    }
}

#[test]
fn a_voter_times_out_when_its_leader_resigns_or_is_lost() {
    let mut voter = Voter::idle();
    voter.receive(2, timeouts(1, &[owner(1)]));
    assert_eq!(voter.timed_out(), Some(1));

    let mut voter = Voter::idle();
    voter.log.has_lost_leader = true;
    assert!(voter.times_out_within(0));
}

#[test]
fn a_follower_waits_for_a_certificate_only_of_new_entries() {
    let mut voter = Voter::idle();
    assert!(!voter.times_out_within(10));
    voter.log.last = 6;
    assert!(!voter.times_out_within(0));
    assert!(voter.times_out_within(3));
}

#[test]
fn each_leader_must_make_a_certificate_of_its_own() {
    for (certified_in, times_out) in [(1, true), (2, false)] {
        let certified = Message::Certified(certificate(proposal(certified_in, 1, 5)));
        let mut before_election = Voter::new();
        before_election.receive(2, certified.clone());
        before_election.elect(claim(2, 1, 1));
        assert_eq!(before_election.times_out_within(3), times_out);

        let mut after_election = Voter::new();
        after_election.elect(claim(2, 1, 1));
        after_election.receive(2, certified);
        assert_eq!(after_election.times_out_within(3), times_out);
    }
}

#[test]
fn the_wait_for_an_election_doubles_after_two_failures() {
    let mut voter = Voter::idle();
    for (view, seconds) in [(2, 1), (3, 1), (5, 2), (6, 2), (7, 4)] {
        voter.receive(2, timeouts(view - 1, &[2, 3]));
        assert!(!voter.times_out_within(seconds - 1) && voter.times_out_within(1), "view {view}");
    }
    voter.receive(2, Message::Certified(certificate(proposal(7, 5, 6))));
    voter.receive(2, timeouts(8, &[2, 3]));
    assert!(voter.times_out_within(2), "a certificate ends the series");
}

#[test]
fn an_unreachable_owner_is_skipped_until_all_have_failed() {
    let mut voter = Voter::idle();
    voter.log.cut_off = vec![3];
    for (view, is_skipped) in [(2, true), (6, true), (10, true), (14, true), (18, false)] {
        voter.receive(2, timeouts(view - 1, &[2, 4]));
        assert_eq!(voter.timed_out() == Some(view), is_skipped, "view {view}");
    }
}

#[test]
fn old_blocks_are_prepared_once_all_voters_have_failed() {
    let mut voter = Voter::new();
    voter.log.is_recent = false;
    for (view, prepares) in [(2, false), (3, false), (5, false), (6, true)] {
        voter.elect(claim(view, 1, 1));
        assert_eq!(voter.prepares(proposal(view, 1, 3)), prepares, "view {view}");
    }
}

#[test]
fn a_repeated_timeout_counts_once() {
    let mut voter = Voter::idle();
    for _ in 0..3 {
        assert_eq!(voter.receive(3, timeouts(1, &[3])), []);
    }
    assert_eq!(voter.agreement.view(), View(1));
}
