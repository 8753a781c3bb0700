//! What a model checker sees of the machine.

use synod_agreement::Message;

use crate::voter::*;

fn state(voter: &Voter) -> String {
    format!("{:?}", voter.agreement.decisive_state())
}

#[test]
fn the_machine_remembers_its_last_two_signatures() {
    let mut voter = Voter::leader();
    let proposal = proposal(4, 1, 5);
    voter.collect(&proposal.prepare_text(), |signature| Message::Prepare(proposal.round, signature));
    assert_eq!(voter.agreement.locked_proposal(), Some(proposal));
    assert_eq!(voter.agreement.take_signed_texts(), [proposal.cosign_text(), proposal.prepare_text()]);
    assert_eq!(voter.agreement.take_signed_texts(), []);
}

#[test]
fn signatures_timers_and_old_timeouts_decide_nothing() {
    let mut voter = Voter::without_base();
    voter.agreement.learn(&voter.log, Voter::base_at(1));
    voter.receive(2, timeouts(0, &OTHERS));
    voter.elect(claim(1, 1, 1));
    voter.wait(2);
    voter.receive(2, Message::Bases(vec![Voter::base_at(1)]));
    assert_eq!(state(&voter), state(&Voter::new()));
}

#[test]
fn a_prepared_round_decides_nothing_on_a_later_base() {
    let mut voter = Voter::new();
    assert!(voter.prepares(proposal(1, 1, 5)));
    voter.receive(2, Message::Certified(certificate(proposal(1, 1, 5))));
    assert_eq!(state(&voter), state(&Voter::idle()));
}

#[test]
fn kept_requests_timeouts_and_prepared_rounds_are_decisive() {
    let without_leader = || {
        let mut voter = Voter::new();
        voter.agreement.forget_leader();
        voter
    };
    for message in [Message::Propose(proposal(1, 3, 4)), Message::Candidacy(claim(1, 3, 3), None), timeouts(1, &[3])] {
        let mut voter = without_leader();
        voter.receive(2, message.clone());
        assert_ne!(state(&voter), state(&without_leader()), "{message:?}");
    }
    let restarted = |last| {
        let mut voter = Voter::new();
        voter.log.last = last;
        voter.restart();
        state(&voter)
    };
    assert_ne!(restarted(1), restarted(2), "with entry 2, the voter may have prepared on entry 1");
}
