use synod_threshold::legacy::{Dealing, Share};
use synod_threshold::{KEYS_MAX, KeyAgreement, ThresholdRefused, TooFewShares};

use crate::committee::{CONTEXT, Committee, actor, holders, key, recipient};

/// All M of N up to 7 of 7, with shares that a recipient got from the holders.
#[test]
fn any_m_shares_restore_the_secret_and_fewer_do_not() {
    for count in 1..=7 {
        for threshold in 1..=usize::from(count) {
            let mut committee = Committee::new(count, threshold, count);
            let shares: Vec<_> = (1..=count)
                .map(|number| {
                    let sent = committee.sent_share(number);
                    committee.dealing.open_sent_share(&CONTEXT, actor(number), &sent, &recipient()).unwrap()
                })
                .collect();
            for subset in subsets(&shares) {
                let expected = match subset.len() {
                    found if found < threshold => Err(TooFewShares { found, threshold }),
                    _ => Ok(committee.secret.clone()),
                };
                assert_eq!(committee.dealing.combine(&subset), expected, "{threshold} of {count}: {subset:?}");
            }
        }
    }
}

fn subsets(shares: &[Share]) -> impl Iterator<Item = Vec<Share>> {
    let is_in = |subset: u32, index: usize| subset >> index & 1 == 1;
    (0..1 << shares.len())
        .map(move |subset| (0..shares.len()).filter(|i| is_in(subset, *i)).map(|i| shares[i].clone()).collect())
}

#[test]
fn a_repeated_share_counts_once() {
    let committee = Committee::new(1, 3, 5);
    let mut shares = vec![committee.share(2), committee.share(2), committee.share(4)];
    assert_eq!(committee.dealing.combine(&shares), Err(TooFewShares { found: 2, threshold: 3 }));
    shares.push(committee.share(1));
    assert_eq!(committee.dealing.combine(&shares), Ok(committee.secret));
}

#[test]
fn shares_of_another_dealing_do_not_combine() {
    let (one, other) = (Committee::new(1, 2, 3), Committee::new(2, 2, 3));
    for (found, shares) in [(0, [other.share(1), other.share(2)]), (1, [one.share(1), other.share(2)])] {
        assert_eq!(one.dealing.combine(&shares), Err(TooFewShares { found, threshold: 2 }));
    }
    let with_wrong_one = [one.share(1), other.share(1), other.share(2), one.share(3)];
    assert_eq!(one.dealing.combine(&with_wrong_one), Ok(one.secret));
}

/// As after a change of the committee: the same secret, new shares.
#[test]
fn a_restored_secret_can_be_dealt_again() {
    let mut old = Committee::new(1, 2, 3);
    let secret = old.dealing.combine(&[old.share(1), old.share(3)]).unwrap();
    let dealing = Dealing::new(&CONTEXT, &secret, 3, &holders(4), &mut old.rng).unwrap();
    let new = Committee { dealing, ..old };
    assert_eq!(new.dealing.combine(&[new.share(4), new.share(1), new.share(2)]), Ok(secret));
}

#[test]
fn impossible_thresholds_are_refused() {
    let mut committee = Committee::new(1, 1, 1);
    let many = u8::try_from(KEYS_MAX).unwrap();
    for (threshold, count) in [(0, 0), (0, 3), (4, 3), (1, 0), (1, many + 1)] {
        let refused = Dealing::new(&CONTEXT, &committee.secret, threshold, &holders(count), &mut committee.rng);
        assert_eq!(refused, Err(ThresholdRefused { threshold, holders: count.into() }));
    }
    Committee::new(1, many.into(), many);
}

#[test]
fn secrets_are_never_printed() {
    let committee = Committee::new(1, 2, 3);
    assert_eq!(format!("{:?}", committee.secret), "Secret(<redacted>)");
    assert_eq!(format!("{:?}", committee.share(1)), format!("Share {{ holder: {:?}, .. }}", actor(1)));
    assert_eq!(format!("{:?}", key(1)), format!("PrivateKey(<redacted>, {:?})", key(1).public_key()));
}
