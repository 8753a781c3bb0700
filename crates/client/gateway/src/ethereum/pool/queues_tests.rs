//! The rules for held transactions.

use super::*;
use crate::ethereum::test_transactions::{SENDER, signed};

const LIFETIME: Duration = Duration::from_secs(60);

fn sender() -> Sender {
    Sender { instance: "main".into(), address: SENDER }
}

fn candidate(user: &str, nonce: u64, (fee_cap, tip): (u128, u128)) -> Candidate {
    let params = format!(r#"["{}"]"#, signed(nonce, fee_cap, tip));
    let transaction = Arc::new(PendingTransaction::from_params(&params).unwrap());
    Candidate {
        transaction,
        request: RawValue::from_string(params).unwrap(),
        user: Some(user.into()),
        lifetime: LIFETIME,
    }
}

fn hold(queues: &mut Queues, nonce: u64, prices: (u128, u128)) -> Result<Outcomes, Refusal> {
    queues.hold(Instant::now(), &sender(), candidate("ann", nonce, prices))
}

fn refusal(outcomes: &Outcomes) -> Option<Refusal> {
    match &*outcomes.borrow() {
        Some(Outcome::Refused(refusal)) => Some(*refusal),
        _ => None,
    }
}

fn take_ready(queues: &mut Queues) -> Vec<u64> {
    queues.take_ready(&sender(), u64::MAX).into_iter().map(|(nonce, _)| nonce).collect()
}

#[test]
fn a_replacement_offers_a_tenth_more() {
    for (old, new, expected) in [
        ((100, 100), (110, 110), None),
        ((100, 100), (109, 110), Some(Refusal::Underpriced)),
        ((100, 100), (900, 109), Some(Refusal::Underpriced)),
        ((100, 100), (100, 100), Some(Refusal::AlreadyKnown)),
        ((5, 5), (6, 5), Some(Refusal::Underpriced)),
        ((5, 5), (6, 6), None),
        ((0, 0), (1, 0), None),
        ((1, 0), (0, 0), Some(Refusal::Underpriced)),
        ((100, 0), (110, 0), None),
        ((100, 0), (100, 50), Some(Refusal::Underpriced)),
        ((u128::MAX - 1, 0), (u128::MAX, 0), Some(Refusal::Underpriced)),
    ] {
        let mut queues = Queues::new();
        let first = hold(&mut queues, 1, old).unwrap();
        assert_eq!(hold(&mut queues, 1, new).err(), expected, "{old:?} to {new:?}");
        assert_eq!(refusal(&first), expected.is_none().then_some(Refusal::Replaced));
        assert_eq!((queues.places.len(), queues.nonces[&1]), (1, 1));
    }
}

#[test]
fn a_transaction_that_was_sent_cannot_be_replaced() {
    let mut queues = Queues::new();
    let held = [1, 2, 4].map(|nonce| hold(&mut queues, nonce, (0, 0)).unwrap());
    assert!(take_ready(&mut queues).is_empty());
    queues.advance(Instant::now(), &sender(), 1);
    assert_eq!(take_ready(&mut queues), [1, 2]);
    assert_eq!(hold(&mut queues, 2, (9, 9)).err(), Some(Refusal::TooLate));
    queues.put_back(&sender(), 2);
    assert!(hold(&mut queues, 2, (9, 9)).is_ok());
    assert_eq!(held.each_ref().map(refusal), [None, Some(Refusal::Replaced), None]);
}

#[test]
fn used_nonces_are_dropped_and_refused() {
    let mut queues = Queues::new();
    let overtaken = hold(&mut queues, 1, (0, 0)).unwrap();
    queues.advance(Instant::now(), &sender(), 3);
    assert_eq!(refusal(&overtaken), Some(Refusal::NonceTooLow { next: 3, nonce: 1 }));
    assert_eq!(hold(&mut queues, 2, (0, 0)).err(), Some(Refusal::NonceTooLow { next: 3, nonce: 2 }));
    assert!(queues.is_empty() && !queues.has_nonce(1));
}

#[test]
fn an_expired_transaction_is_gone() {
    let (mut queues, now) = (Queues::new(), Instant::now());
    let held = queues.hold(now, &sender(), candidate("ann", 1, (0, 0))).unwrap();
    let pause_at = |elapsed: Duration| queues.pause(now + elapsed, &sender()).map(|(pause, _)| pause);
    let pauses = [Duration::ZERO, LIFETIME / 2, LIFETIME - PAUSE_MIN, LIFETIME].map(pause_at);
    assert_eq!(pauses, [Some(PAUSE_MIN), Some(PAUSE_MAX), Some(PAUSE_MIN), None]);
    assert_eq!(refusal(&held), Some(Refusal::Expired));
    assert!(queues.is_empty() && !queues.has_sender(&sender()));
}

#[test]
fn a_full_share_still_takes_a_cancellation() {
    let (mut queues, now) = (Queues::new(), Instant::now());
    for nonce in 1..=EARLY_PER_SENDER_MAX as u64 {
        hold(&mut queues, nonce, (0, 0)).unwrap();
    }
    let other = Sender { address: Address::ZERO, ..sender() };
    for (sender, user, expected) in
        [(sender(), "bob", Some(Refusal::Full)), (other.clone(), "ann", Some(Refusal::Full)), (other, "bob", None)]
    {
        assert_eq!(queues.hold(now, &sender, candidate(user, 2_000, (0, 0))).err(), expected, "{sender:?} of {user}");
    }
    assert!(hold(&mut queues, 7, (1, 1)).is_ok());
}

#[test]
fn a_transaction_is_shown_only_to_its_user() {
    let (mut queues, held) = (Queues::new(), candidate("ann", 1, (0, 0)));
    let hash = held.transaction.hash();
    queues.hold(Instant::now(), &sender(), held).unwrap();
    for (instance, user, is_shown) in [
        ("main", Some("ann"), true),
        ("main", Some("bob"), false),
        ("main", None, false),
        ("other", Some("ann"), false),
    ] {
        assert_eq!(queues.find(instance, user, hash).is_some(), is_shown, "{user:?} on {instance}");
        assert_eq!(queues.list(instance, user).len(), usize::from(is_shown), "{user:?} on {instance}");
    }
}
