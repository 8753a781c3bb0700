//! When a voter complains about its leader, and which complaints it passes on.

use std::time::Duration;

use synod_agreement::{Complaint, Message};
use synod_types::NodeId;

use crate::voter::*;

fn has_complaint(sent: &[Message]) -> bool {
    sent.iter().any(|message| matches!(message, Message::Complaint(_)))
}

fn complains(voter: &mut Voter) -> bool {
    voter.agreement.complain(&voter.log);
    has_complaint(&voter.wait(0))
}

#[test]
fn a_complaint_needs_a_leader_and_a_timely_disk() {
    let mut voter = Voter::new();
    voter.log.is_disk_late = true;
    assert!(!complains(&mut voter));
    voter.log.is_disk_late = false;
    voter.agreement.forget_leader();
    assert!(!complains(&mut voter));
    voter.elect(claim(1, 1, 1));
    assert!(complains(&mut voter));
}

#[test]
fn a_complaint_is_repeated_only_after_a_pause() {
    let mut voter = Voter::new();
    assert!(complains(&mut voter));
    assert!(!complains(&mut voter));
    voter.wait_for(Duration::from_millis(250));
    assert!(complains(&mut voter));
}

#[test]
fn a_complaint_counts_again_after_a_rotation_or_a_minute() {
    let mut voter = Voter::new();
    for (view, seconds, counts) in [(2, 0, true), (2, 60, false), (3, 0, true), (6, 0, false), (7, 0, true)] {
        voter.elect(claim(view, 1, 1));
        voter.wait(seconds);
        assert_eq!(has_complaint(&voter.receive(4, complaint(4, view))), counts, "view {view} after {seconds} s");
    }
}

#[test]
fn a_forged_complaint_or_one_of_another_view_is_dropped() {
    let Message::Complaint(of_node_4) = complaint(4, 1) else { panic!("this is a complaint") };
    let forged = Message::Complaint(Complaint { node: NodeId(3), ..of_node_4 });
    for invalid in [forged, complaint(4, 2)] {
        assert!(!has_complaint(&Voter::new().receive(4, invalid)));
    }
}

#[test]
fn an_idle_follower_asks_each_voter_in_turn_for_certificates() {
    let mut voter = Voter::idle();
    for peer in OTHERS {
        voter.wait(2);
        assert_eq!(voter.asked(), []);
        voter.wait(1);
        assert_eq!(voter.asked(), [peer]);
    }
}

#[test]
fn the_supply_is_checked_only_after_a_turns_first_certificate() {
    let mut voter = Voter::new();
    voter.log.committed = 0;
    assert!(!has_complaint(&voter.wait(3)));
}

#[test]
fn a_leader_does_not_check_its_own_supply() {
    let mut voter = Voter::leader();
    voter.certify(proposal(4, 1, 5));
    assert!(!has_complaint(&voter.wait(3)));
}
