use synod_threshold::ShareRefused;
use synod_threshold::legacy::{Dealing, SealedShare};
use synod_types::{ActorId, Decode, Encode};

use crate::committee::{CONTEXT, Committee, actor, key};

/// As after a change of the committee and back: old shares are not valid in the new dealing.
#[test]
fn shares_are_bound_to_their_dealing() {
    let (one, other) = (Committee::new(1, 2, 3), Committee::new(2, 2, 3));
    let mixed = [&commitments(&one.dealing)[..], &shares(&other.dealing)].concat();
    let dealing = Dealing::from_bytes(&mixed).unwrap();
    for number in 1..=3 {
        let opened = dealing.open_own_share(&CONTEXT, actor(number), &key(number));
        assert_eq!(opened.unwrap_err(), ShareRefused::CannotBeOpened { holder: actor(number) });
    }
}

/// Otherwise the recipient could not tell which of them stated the wrong holder.
#[test]
fn the_dealers_shares_are_not_accepted_as_sent_ones() {
    let committee = Committee::new(1, 2, 3);
    let dealt = SealedShare::from_bytes(&shares(&committee.dealing)[4 + ActorId::SIZE..][..SealedShare::SIZE]).unwrap();
    let opened = committee.dealing.open_sent_share(&CONTEXT, actor(1), &dealt, &key(1));
    assert_eq!(opened.unwrap_err(), ShareRefused::CannotBeOpened { holder: actor(1) });
}

fn commitments(dealing: &Dealing) -> Vec<u8> {
    dealing.to_bytes()[..4 + dealing.threshold() * 33].to_vec()
}

fn shares(dealing: &Dealing) -> Vec<u8> {
    dealing.to_bytes()[4 + dealing.threshold() * 33..].to_vec()
}
