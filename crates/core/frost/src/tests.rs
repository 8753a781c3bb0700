use synod_crypto::{NodeKey, random_bytes};
use synod_types::{Decode, Digest, Encode, Time};

use super::*;

const ITEMS: [Item; 2] = [
    Item { digest: [1; 32], merkle_root: [2; 32], offset: None },
    Item { digest: [3; 32], merkle_root: [4; 32], offset: Some([5; 32]) },
];
const NOW: Time = Time(0);

fn key(place: usize) -> NodeKey {
    NodeKey::from_seed(&[place as u8; 32])
}

fn holders() -> Vec<Holder> {
    (0..4).map(|place| Holder::new(key(place))).collect()
}

/// Runs a ceremony, in which `change` may alter the bodies of the last holder. Also returns the faults.
fn ceremony(change: impl Fn(Step, &mut Vec<u8>)) -> (Ceremony, Vec<Fault>) {
    let points = (0..4).map(|place| *key(place).verifying_key().point()).collect();
    let (mut ceremony, mut holders, mut faults) = (Ceremony::new(Digest([9; 32]), points), holders(), Vec::new());
    for place in (0..4).cycle().take(16) {
        match holders[place].generate(&ceremony, &random_bytes()) {
            Ok(Some(Message { id, holder, step, mut body, .. })) => {
                if place == 3 {
                    change(step, &mut body);
                }
                let _ = ceremony.receive(NOW, &Message::new(id, holder, step, body, &key(place)));
            }
            other => faults.extend(other.err()),
        }
    }
    (Ceremony::from_bytes(&ceremony.to_bytes()).unwrap(), faults)
}

fn honest() -> Ceremony {
    ceremony(|_, _| ()).0
}

fn next(holder: &mut Holder, ceremony: &Ceremony, round: &Round) -> Option<Message> {
    holder.sign(ceremony, round, &ITEMS, &random_bytes()).ok().flatten()
}

/// Lets each of `places` send one message.
fn turn(holders: &mut [Holder], places: &[usize], ceremony: &Ceremony, round: &mut Round) {
    for place in places {
        if let Some(message) = next(&mut holders[*place], ceremony, round) {
            round.receive(NOW, ceremony, &ITEMS, &message).unwrap();
        }
    }
}

#[test]
fn holders_sign_after_all_have_restarted() {
    let ceremony = honest();
    assert!(ceremony.public_key().is_some());
    let mut round = Round::new(NOW, Digest([1; 32]), &ceremony);
    turn(&mut holders(), &[3, 1, 2, 0, 0, 1, 2, 3], &ceremony, &mut round);
    assert_eq!(round.signatures().map(<[_]>::len), Some(2));
}

#[test]
fn fewer_holders_than_the_threshold_sign_nothing() {
    let ceremony = honest();
    for needed in [2, 3] {
        let mut round = Round::among(NOW, Digest([1; 32]), &ceremony, needed);
        turn(&mut holders(), &[0, 1, 0, 1, 0, 1], &ceremony, &mut round);
        assert_eq!(round.signatures(), None);
    }

    // Among four holders, more than two thirds are as many as a majority. Other sizes show the difference.
    for (size, threshold) in [(4, 3), (5, 4), (6, 5), (7, 5)] {
        let points = (0..size).map(|place| *key(place).verifying_key().point()).collect();
        assert_eq!(Ceremony::new(Digest([9; 32]), points).threshold(), threshold, "{size} holders");
    }
}

#[test]
fn a_ceremony_with_a_lie_gives_no_key() {
    // The proof's scalar, the share of the first holder, and the test signature.
    for (step, place, faults) in
        [(Step::Commitment, 63, true), (Step::KeyShares, 70, true), (Step::SignatureShares, 31, false)]
    {
        let (ceremony, found) = ceremony(|now, body| {
            if now == step {
                body[place] ^= 1;
            }
        });
        assert_eq!((ceremony.public_key(), found.contains(&Fault::Cheated(3))), (None, faults), "{step:?}");
    }
    let (longer, _) = ceremony(|_, body| body.extend_from_within(64..97));
    assert_eq!((longer.public_key(), longer.awaited()), (None, vec![3]));
}

#[test]
fn a_round_goes_on_without_a_silent_or_lying_signer() {
    let ceremony = honest();
    for lies in [false, true] {
        let (mut round, mut holders) = (Round::new(NOW, Digest([1; 32]), &ceremony), holders());
        turn(&mut holders, &[0, 1, 2, 1, 2], &ceremony, &mut round);
        if lies {
            let wrong = Message::new(round.id, 0, Step::SignatureShares, vec![1; 64], &key(0));
            round.receive(NOW, &ceremony, &ITEMS, &wrong).unwrap();
        } else {
            assert!(!round.expire(NOW) && round.expire(NOW.after(ROUND_TIMEOUT)));
        }
        assert_eq!(round.awaited(), [1, 2, 3]);
        turn(&mut holders, &[0, 1, 2, 3, 1, 2, 3], &ceremony, &mut round);
        assert!(round.signatures().is_some() && !round.expire(Time(u64::MAX)));
    }
}

#[test]
fn nonces_sign_once_although_the_ledger_forks() {
    let (ceremony, mut holders) = (honest(), holders());
    let mut one = Round::new(NOW, Digest([1; 32]), &ceremony);
    let mut other = one.clone();
    turn(&mut holders, &[0, 1, 2], &ceremony, &mut one);
    turn(&mut holders, &[0, 1, 3], &ceremony, &mut other);
    let first = next(&mut holders[0], &ceremony, &one).unwrap();
    assert_eq!(next(&mut holders[0], &ceremony, &other), Some(first));
    // Neither a restart nor forgetting brings them back.
    (0..2).for_each(|_| holders[0].forget_finished());
    for holder in [&mut holders[0], &mut Holder::new(key(0))] {
        assert_eq!(holder.sign(&ceremony, &other, &ITEMS, &random_bytes()), Err(Fault::Outdated));
    }
}

#[test]
fn every_changed_message_is_refused() {
    let ceremony = honest();
    let mut round = Round::new(NOW, Digest([1; 32]), &ceremony);
    let genuine = next(&mut holders()[0], &ceremony, &round).unwrap().to_bytes();
    for place in 0..genuine.len() {
        let mut changed = genuine.clone();
        changed[place] ^= 1;
        let received = Message::from_bytes(&changed).map(|message| round.receive(NOW, &ceremony, &ITEMS, &message));
        assert_ne!(received, Ok(Ok(())), "byte {place}");
    }
}

#[test]
fn holders_that_have_signed_in_a_fork_get_a_new_round() {
    let (ceremony, mut holders) = (honest(), holders());
    let mut round = Round::new(NOW, Digest([1; 32]), &ceremony);
    turn(&mut holders, &[0, 1, 2, 0, 1, 2], &ceremony, &mut round.clone());
    turn(&mut holders, &[0, 1, 2, 3], &ceremony, &mut round);
    assert_eq!(round.awaited(), [0, 1, 2]);
    assert!(!round.expire(NOW.after(ROUND_TIMEOUT)) && round.expire(NOW.after(60 * ROUND_TIMEOUT)));
    turn(&mut holders, &[0, 1, 2, 0, 1, 2], &ceremony, &mut round);
    assert!(round.signatures().is_some());
}

/// Lets the keys of `nodes` repair the share of the first holder for key 4. `change` may alter each message of the last helper.
fn repair(ceremony: &mut Ceremony, nodes: &[usize], change: impl Fn(&Repair, &mut Message)) -> (bool, Vec<Fault>) {
    let nodes = Vec::from_iter(nodes.iter().map(|node| *key(*node).verifying_key().point()));
    let mut repair = Repair::new(Digest([2; 32]), 0, *key(4).verifying_key().point(), vec![2, 1, 3]);
    let (mut is_done, mut faults) = (false, Vec::new());
    for node in [0, 1, 2, 3, 0, 1, 2, 3, 0, 4] {
        match Holder::new(key(node)).repair(ceremony, &repair, &nodes, &random_bytes()) {
            Ok(Some(mut message)) => {
                if node == 3 {
                    change(&repair, &mut message);
                }
                let message = Message::new(message.id, message.holder, message.step, message.body, &key(node));
                is_done = repair.receive(ceremony, &message) == Ok(true);
                repair = Repair::from_bytes(&repair.to_bytes()).unwrap();
            }
            other => faults.extend(other.err()),
        }
    }
    (is_done, faults)
}

#[test]
fn a_new_key_signs_with_a_repaired_share() {
    let mut ceremony = honest();
    let public_key = ceremony.public_key();
    assert_eq!(repair(&mut ceremony, &[1, 2, 3, 4], |_, _| ()), (true, vec![]));
    let ceremony = Ceremony::from_bytes(&ceremony.to_bytes()).unwrap();
    let (mut round, mut holders) = (Round::new(NOW, Digest([1; 32]), &ceremony), holders());
    assert_eq!(next(&mut holders[0], &ceremony, &round), None, "the old key has no place");
    holders[0] = Holder::new(key(4));
    turn(&mut holders, &[0, 1, 2, 0, 1, 2], &ceremony, &mut round);
    assert!(round.signatures().is_some() && ceremony.public_key() == public_key);
}

#[test]
fn a_repair_with_a_lie_changes_no_holder() {
    let before = honest();
    for (step, fault) in [(Step::Deltas, Fault::Cheated(3)), (Step::Sigma, Fault::WrongRepair)] {
        let mut ceremony = before.clone();
        let damage = |_: &Repair, message: &mut Message| message.body[70] ^= u8::from(message.step == step);
        assert_eq!((repair(&mut ceremony, &[1, 2, 3, 4], damage), &ceremony), ((false, vec![fault]), &before));
    }
    // The ciphertext is valid, but the sum is not.
    let other_sigma = |repair: &Repair, message: &mut Message| {
        if message.step == Step::Sigma {
            let (nodes, mut other) = (repair.holders_afterwards(&before), repair.clone());
            other.deltas[2] = None;
            let again = Holder::new(key(3)).repair(&before, &other, &nodes, &random_bytes());
            other.deltas[2] = Some(again.unwrap().unwrap().body);
            *message = Holder::new(key(3)).repair(&before, &other, &nodes, &random_bytes()).unwrap().unwrap();
        }
    };
    assert_eq!(repair(&mut before.clone(), &[1, 2, 3, 4], other_sigma), (false, vec![Fault::WrongRepair]));
}

#[test]
fn helpers_encrypt_only_to_known_nodes() {
    let mut ceremony = honest();
    for nodes in [[0, 1, 2, 3], [0, 1, 3, 4]] {
        assert_eq!(repair(&mut ceremony, &nodes, |_, _| panic!("a helper has sent something")), (false, vec![]));
    }
}

#[test]
fn helpers_refuse_a_record_that_sends_all_deltas_to_one_node() {
    let (mut ceremony, voters) = (honest(), [1, 2, 3, 4].map(|node| *key(node).verifying_key().point()));
    let repair = Repair::new(Digest([2; 32]), 0, voters[3], vec![1, 2, 3]);
    let sends = |ceremony: &Ceremony| Holder::new(key(1)).repair(ceremony, &repair, &voters, &random_bytes()).unwrap();
    assert!(sends(&ceremony).is_some());
    ceremony.holders[2..].fill(voters[3]);
    assert_eq!(sends(&ceremony), None);
}

#[test]
fn only_the_new_key_confirms_a_repair() {
    let mut ceremony = honest();
    let mut repair = Repair::new(Digest([2; 32]), 0, *key(4).verifying_key().point(), vec![]);
    for signer in [0, 1] {
        let message = Message::new(repair.id(&ceremony), 0, Step::Confirmation, Vec::new(), &key(signer));
        assert_eq!(repair.receive(&mut ceremony, &message), Err(Refused::NotGenuine));
    }
}
