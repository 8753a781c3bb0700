//! What a voter signs, and which certificates it believes.

use synod_agreement::{Base, Message, Prepared};
use synod_ledger::Certificate;

use crate::voter::*;

#[test]
fn a_voter_prepares_one_entry_in_a_round_even_after_a_crash() {
    // The entry 2 follows the base at once, so its round is the last one that the voter can have prepared.
    for last in [2, 5] {
        let mut voter = Voter::new();
        voter.log.last = last;
        assert!(voter.prepares(proposal(1, 1, 2)));
        assert!(voter.prepares(proposal(1, 1, 2)), "the answer may have been lost");
        assert!(!voter.prepares(proposal(1, 1, 4)));

        voter.restart();
        voter.log.last = 6;
        voter.elect(claim(1, 1, 1));
        assert!(!voter.prepares(proposal(1, 1, 4)));
        voter.receive(2, Message::Certified(certificate(proposal(1, 1, last))));
        assert!(voter.prepares(proposal(1, last, 6)), "it cannot have prepared on this base");
    }
}

#[test]
fn only_the_leader_can_use_up_a_round() {
    let mut voter = Voter::new();
    voter.receive(3, Message::Propose(proposal(1, 1, 4)));
    assert!(voter.prepares(proposal(1, 1, 3)));
}

#[test]
fn a_cosignature_needs_a_quorum_of_the_current_round_and_a_written_lock() {
    let mut voter = Voter::new();
    voter.elect(claim(2, 1, 1));
    let current = proposal(2, 1, 3);
    for signers in [&[2, 3][..], &[2, 3, 3], &[2, 3, 5]] {
        assert!(
            !voter.cosigns(Prepared { proposal: current, signatures: signatures(&current.prepare_text(), signers) })
        );
    }
    assert!(!voter.cosigns(Prepared { proposal: current, ..prepared(proposal(1, 1, 3)) }));
    assert!(!voter.cosigns(prepared(proposal(1, 1, 3))));
    assert!(!voter.cosigns(prepared(proposal(2, 2, 3))));
    voter.is_disk_stuck = true;
    assert!(!voter.cosigns(prepared(current)));
    voter.is_disk_stuck = false;
    assert!(voter.cosigns(prepared(current)));
    voter.restart();
    assert_eq!(voter.agreement.locked(), Some(entry(3)));
}

#[test]
fn a_locked_voter_elects_only_a_claim_that_is_as_recent() {
    let mut voter = Voter::new();
    voter.elect(claim(2, 1, 1));
    assert!(voter.cosigns(prepared(proposal(2, 1, 3))));
    voter.receive(2, timeouts(4, &OTHERS));
    assert!(!voter.votes(claim(5, 1, 1), None));
    assert!(!voter.votes(claim(5, 1, 4), Some(prepared(proposal(1, 1, 4)))));
    assert!(!voter.votes(claim(5, 1, 4), Some(prepared(proposal(2, 1, 3)))));
    assert!(voter.votes(claim(5, 1, 3), Some(prepared(proposal(2, 1, 3)))));
    assert!(voter.votes(claim(5, 1, 4), Some(prepared(proposal(3, 1, 4)))));
}

#[test]
fn only_a_later_election_on_the_same_base_releases_a_lock() {
    let mut voter = Voter::new();
    voter.receive(2, Message::Certified(certificate(proposal(1, 1, 2))));
    assert!(voter.cosigns(prepared(proposal(1, 2, 3))));
    for keeps in [claim(1, 2, 2), claim(2, 1, 2), claim(3, 2, 3)] {
        voter.restart();
        voter.elect(keeps);
        assert_eq!(voter.agreement.locked(), Some(entry(3)));
        assert!(!voter.prepares(proposal(keeps.round.view.0, 2, 4)));
    }
    voter.elect(claim(5, 2, 2));
    assert!(voter.prepares(proposal(5, 2, 4)));
}

#[test]
fn old_blocks_are_prepared_only_if_the_election_claims_them() {
    let mut voter = Voter::new();
    voter.log.is_recent = false;
    assert!(!voter.prepares(proposal(1, 1, 3)));
    voter.elect(claim(2, 1, 3));
    assert!(voter.prepares(proposal(2, 1, 3)));
}

#[test]
fn a_candidate_claims_the_lock_of_a_voter_and_proposes_it_first() {
    let mut voter = Voter::new();
    voter.receive(2, timeouts(3, &OTHERS));
    voter.receive(2, Message::Lock(prepared(proposal(1, 1, 3))));
    let [_, sent] = [2, 3].map(|node| voter.receive(node, Message::Vote(claim(4, 1, 3).text().sign(key(node)))));
    assert!(sent.contains(&Message::Propose(proposal(4, 1, 3))));
}

#[test]
fn a_certificate_needs_one_round_and_names_the_next_voters() {
    let mut voter = Voter::new();
    let successors = voters([1, 2, 3, 5]);
    let mut handover = proposal(1, 1, 9);
    handover.statement.next = Some(successors.digest());
    let mut mixed = certificate(proposal(1, 1, 3));
    mixed.signatures[0] = certificate(proposal(2, 1, 3)).signatures[0];
    let only_prepared = Certificate { signatures: prepared(proposal(1, 1, 3)).signatures, ..mixed };
    for invalid in [mixed, only_prepared, certificate(handover)] {
        voter.receive(2, Message::Certified(invalid));
        assert_eq!(voter.agreement.base().entry, entry(1));
    }
    voter.receive(5, Message::Bases(vec![Base::certified(certificate(handover), Some(successors.clone()))]));
    assert_eq!(voter.agreement.base().voters(), Some(&successors));
    assert!(voter.times_out_within(1), "a change of the voters ends the view");
}

#[test]
fn the_word_of_one_peer_begins_no_turns() {
    let mut voter = Voter::without_base();
    for (peer, index) in [(2, 99), (2, 99), (3, 7)] {
        voter.receive(peer, Message::Bases(vec![Voter::base_at(index)]));
        assert!(!voter.agreement.base().takes_turns);
    }
    voter.receive(4, Message::Bases(vec![Voter::base_at(7)]));
    assert_eq!(voter.agreement.base(), &Voter::base_at(7));
}
