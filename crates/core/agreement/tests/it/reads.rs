//! Linearizable reads.

use synod_agreement::Message;
use synod_types::LogIndex;

use crate::voter::*;

fn ask(voter: &mut Voter, context: u64) -> u64 {
    voter.agreement.read(context);
    let Some(Message::Read(number)) = voter.wait(0).pop() else { panic!("the voter asks the others") };
    number
}

#[test]
fn a_read_waits_for_the_lock_of_an_honest_voter() {
    let mut voter = Voter::new();
    let number = ask(&mut voter, 7);
    voter.receive(2, Message::ReadBound(number, LogIndex(0)));
    voter.receive(5, Message::ReadBound(number, LogIndex(0)));
    voter.receive(3, Message::ReadBound(number, LogIndex(4)));
    voter.receive(3, Message::Certified(certificate(proposal(1, 1, 4))));
    assert_eq!(voter.confirmed_reads, []);
    voter.log.committed = 4;
    voter.wait(0);
    assert_eq!(voter.confirmed_reads, [7]);
}

#[test]
fn a_liar_delays_no_read_and_old_answers_confirm_none() {
    let mut voter = Voter::new();
    let first = ask(&mut voter, 7);
    voter.agreement.read(8);
    for (peer, bound) in [(2, u64::MAX), (3, 1), (4, 1), (3, 1), (4, 1)] {
        voter.receive(peer, Message::ReadBound(first, LogIndex(bound)));
    }
    assert_eq!(voter.confirmed_reads, [7]);
}

#[test]
fn a_voter_reports_its_lock() {
    let mut voter = Voter::new();
    assert!(voter.cosigns(prepared(proposal(1, 1, 3))));
    voter.restart();
    assert!(voter.receive(3, Message::Read(9)).contains(&Message::ReadBound(9, LogIndex(3))));
}

#[test]
fn a_read_takes_detours_if_channels_are_too_few() {
    let mut voter = Voter::new();
    voter.log.cut_off = vec![3, 4];
    ask(&mut voter, 7);
    assert_eq!(voter.detours, [3, 4]);
}

#[test]
fn a_silent_voter_delays_only_one_read() {
    let mut voter = Voter::new();
    voter.log.cut_off = vec![4];
    let number = ask(&mut voter, 7);
    voter.receive(2, Message::ReadBound(number, LogIndex(1)));
    assert_eq!(voter.detours, [], "the voters with a channel could suffice");
    voter.wait(1);
    assert_eq!(voter.detours, [4]);
    voter.receive(4, Message::ReadBound(number, LogIndex(1)));
    assert_eq!(voter.confirmed_reads, [7]);
    ask(&mut voter, 8);
    assert_eq!(voter.detours, [4, 4]);
}

/// Delivers the answers of `peers` that no entry after the first may have a certificate.
fn answer(voter: &mut Voter, number: u64, peers: &[u64]) {
    for peer in peers {
        voter.receive(*peer, Message::ReadBound(number, LogIndex(1)));
    }
}

#[test]
fn detours_end_after_ten_seconds() {
    let mut voter = Voter::new();
    voter.log.cut_off = vec![4];
    let number = ask(&mut voter, 7);
    voter.wait(1);
    answer(&mut voter, number, &[2, 4]);
    voter.wait(10);
    ask(&mut voter, 8);
    assert_eq!(voter.detours, [4]);
}

#[test]
fn a_read_waits_until_the_log_is_committed_up_to_the_base() {
    let mut voter = Voter::new();
    voter.receive(2, Message::Certified(certificate(proposal(1, 1, 4))));
    let number = ask(&mut voter, 7);
    answer(&mut voter, number, &OTHERS);
    voter.log.committed = 5;
    voter.wait(0);
    assert_eq!(voter.confirmed_reads, [], "other voters may decide after the base");
    voter.log.committed = 4;
    voter.wait(0);
    assert_eq!(voter.confirmed_reads, [7]);
}

#[test]
fn an_unconfirmed_disk_answers_no_read() {
    let mut voter = Voter::new();
    voter.log.may_sign = false;
    assert_eq!(voter.receive(3, Message::Read(9)), []);
    let number = ask(&mut voter, 7);
    answer(&mut voter, number, &[2, 3]);
    assert_eq!(voter.confirmed_reads, []);
}

#[test]
fn reads_can_be_cancelled() {
    let mut voter = Voter::new();
    voter.agreement.read(6);
    ask(&mut voter, 7);
    voter.agreement.read(8);
    voter.agreement.read(9);
    voter.agreement.retain_reads(|context| context % 2 == 1);
    assert_eq!(voter.agreement.take_reads(), [9, 7]);
    assert_eq!(voter.agreement.take_reads(), []);
}
