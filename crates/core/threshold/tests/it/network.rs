use std::collections::BTreeMap;

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use synod_crypto::{HistoryKey, NetworkKeys, NodeKey, ServiceKey, SessionKeys};
use synod_threshold::{KeyAgreement, PrivateKey, PublicKey, ShareRefused, SplitHistoryKey, SplitKeys, TooFewShares};
use synod_types::{Decode, Digest, Encode, Epoch};

use crate::committee::actor;

const NETWORK: Digest = Digest([1; 32]);

fn keys() -> NetworkKeys {
    NetworkKeys { service: ServiceKey::generate(), session: SessionKeys::generate(Epoch(1)) }
}

/// Three actors, of which the first has two nodes.
#[test]
fn nodes_of_two_actors_restore_all_keys() {
    let nodes = [1, 2, 3, 4].map(|seed| NodeKey::from_seed(&[seed; 32]));
    let owners = [1, 1, 2, 3].map(actor);
    let mut holders = BTreeMap::<_, Vec<_>>::new();
    for (owner, node) in owners.iter().zip(&nodes) {
        holders.entry(*owner).or_default().push(PublicKey::from(node.verifying_key()));
    }
    let (keys, mut rng) = (keys(), ChaCha20Rng::from_seed([7; 32]));
    let history = HistoryKey::of_first_epoch(&keys);
    let split = SplitHistoryKey::new(NETWORK, &history, 2, &holders, &mut rng).unwrap();
    let split = SplitKeys::new(NETWORK, &keys, split, 2, &holders, &mut rng).unwrap();
    let split = SplitKeys::from_bytes(&split.to_bytes()).unwrap();

    let recipient = PrivateKey::from(&NodeKey::from_seed(&[9; 32]));
    let shares: Vec<_> = owners
        .iter()
        .zip(&nodes)
        .map(|(owner, node)| {
            let own = split.open_own(NETWORK, *owner, &PrivateKey::from(node)).unwrap();
            let sent = split.seal(NETWORK, &own, recipient.public_key(), &mut rng);
            split.open_sent(NETWORK, *owner, &sent, &recipient).unwrap()
        })
        .collect();
    let too_few = split.combine(&shares[..2]).map(drop);
    assert_eq!(too_few, Err(TooFewShares { found: 1, threshold: 2 }), "two nodes of one actor");
    for pair in [[0, 2], [1, 3], [2, 3]] {
        let (restored, restored_history) = split.combine(&pair.map(|node| shares[node].clone())).unwrap();
        assert_eq!(restored_history, history);
        assert_eq!(restored.session, keys.session);
        assert_eq!(restored.service.verifying_key(), keys.service.verifying_key());
    }
    let elsewhere = split.open_own(Digest([2; 32]), actor(2), &PrivateKey::from(&nodes[2]));
    assert_eq!(elsewhere.map(drop), Err(ShareRefused::CannotBeOpened { holder: actor(2) }));
}
