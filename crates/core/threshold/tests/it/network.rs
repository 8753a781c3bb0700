use std::collections::BTreeMap;

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use synod_crypto::{
    AdminKey, ApplicationKey, DecryptionKey, HistoryKey, NetworkKeys, NodeKey, NodesKey, ServiceKey, SessionKeys,
    sha256,
};
use synod_threshold::{
    EncryptionKeyMissing, HistoryShare, HistoryShares, KeyAgreement, KeyShares, PrivateKey, Recipient, SealedShares,
    ShareRefused, Shares, SplitKeys, TooFewShares,
};
use synod_types::{ActorId, Decode, Digest, Encode, Epoch};

use crate::committee::actor;

const NETWORK: Digest = Digest([1; 32]);

/// Three actors, of which the first has two nodes.
const OWNERS: [u8; 4] = [1, 1, 2, 3];

fn keys(epoch: u8, is_hybrid: bool) -> NetworkKeys {
    let session = SessionKeys {
        epoch: Epoch(epoch.into()),
        application: ApplicationKey::new([epoch; 32]),
        admin: AdminKey::new([epoch + 10; 32]),
        nodes: is_hybrid.then(|| NodesKey::new([epoch + 20; 32])),
    };
    NetworkKeys { service: ServiceKey::from_seed(&[7; 32]), session }
}

fn node(number: usize) -> PrivateKey {
    let decryption_key = DecryptionKey::from_seed(&[100 + number as u8; 32]);
    PrivateKey::from(&NodeKey::from_seed(&[number as u8; 32]).with_decryption_key(Some(decryption_key)))
}

fn holders() -> BTreeMap<ActorId, Vec<Recipient>> {
    let mut holders = BTreeMap::<_, Vec<_>>::new();
    for (number, owner) in OWNERS.into_iter().enumerate() {
        holders.entry(actor(owner)).or_default().push(node(number).recipient());
    }
    holders
}

fn split(keys: &NetworkKeys, history: HistoryShares<'_>) -> SplitKeys {
    let split = SplitKeys::new(NETWORK, keys, history, 2, &holders(), &[7; 32]).unwrap();
    SplitKeys::from_bytes(&split.to_bytes()).unwrap()
}

fn first_record(is_hybrid: bool) -> (NetworkKeys, HistoryKey, SplitKeys) {
    let keys = keys(1, is_hybrid);
    let history = HistoryKey::of_first_epoch(&keys);
    let record = split(&keys, HistoryShares::Split(&history));
    (keys, history, record)
}

/// The shares that these nodes send to another one.
fn sent<const N: usize>(record: &SplitKeys, nodes: [usize; 2]) -> [Shares<N>; 2] {
    nodes.map(|number| {
        let (owner, recipient) = (actor(OWNERS[number]), node(9));
        let own: Shares<N> = record.open_own(NETWORK, owner, &node(number)).unwrap();
        let sent = record.seal(NETWORK, &own, &recipient.recipient(), &mut ChaCha20Rng::from_seed([8; 32])).unwrap();
        record.open_sent(NETWORK, owner, &SealedShares::from_bytes(&sent.to_bytes()).unwrap(), &recipient).unwrap()
    })
}

#[test]
fn nodes_of_two_actors_restore_all_keys() {
    for is_hybrid in [false, true] {
        let (keys, history, record) = first_record(is_hybrid);
        assert_eq!(record.is_hybrid(), is_hybrid);
        let too_few = record.combine(&sent(&record, [0, 1])).map(drop);
        assert_eq!(too_few, Err(TooFewShares { found: 1, threshold: 2 }.into()), "two nodes of one actor");
        for pair in [[0, 2], [1, 3], [2, 3]] {
            let (restored, restored_history) = record.combine(&sent(&record, pair)).unwrap();
            assert_eq!(restored_history, history);
            assert_eq!(restored.session, keys.session);
            assert_eq!(restored.service.verifying_key(), keys.service.verifying_key());
        }
        assert_eq!(record.combine_history(&sent(&record, [0, 3])), Ok(history));
        let elsewhere = record.open_own::<4>(Digest([2; 32]), actor(2), &node(2));
        assert_eq!(elsewhere.map(drop), Err(ShareRefused::CannotBeOpened { holder: actor(2) }));
    }
}

#[test]
fn an_auditor_gets_no_share_of_the_nodes_key() {
    let (keys, _, record) = first_record(true);
    assert_eq!(record.combine_session(&sent(&record, [0, 2])), Ok(SessionKeys { nodes: None, ..keys.session }));
}

#[test]
fn a_record_knows_its_keys() {
    for is_hybrid in [false, true] {
        let (own, _, record) = first_record(is_hybrid);
        assert!(record.is_of(&own));
        let other_nodes_key = SessionKeys { nodes: Some(NodesKey::generate()), ..own.session.clone() };
        let others = [
            keys(1, !is_hybrid),
            keys(2, is_hybrid),
            NetworkKeys { service: ServiceKey::generate(), ..own.clone() },
            NetworkKeys { session: other_nodes_key, ..own },
        ];
        assert!(!others.iter().any(|other| record.is_of(other)));
    }
}

#[test]
fn a_later_epoch_takes_the_history_shares_from_before() {
    let (_, history, first) = first_record(true);
    let mut next = split(&keys(2, true), HistoryShares::Keep(&first));
    assert!(next.omits_history() && !first.omits_history());
    let without: Result<HistoryShare, _> = next.open_own(NETWORK, actor(2), &node(2));
    assert_eq!(without.map(drop), Err(ShareRefused::HoldsNoShare { actor: actor(2) }));

    next.complete_with(first);
    let (restored, restored_history) = next.combine(&sent(&next, [0, 2])).unwrap();
    assert_eq!((restored.session, restored_history), (keys(2, true).session, history));
}

#[test]
fn hybrid_shares_never_use_the_key_on_the_curve() {
    let (.., record) = first_record(true);
    let classical = PrivateKey::from(&NodeKey::from_seed(&[2; 32]));
    assert_eq!(classical.public_key(), node(2).public_key());
    assert_eq!(record.open_own::<4>(NETWORK, actor(2), &classical).map(drop), Err(ShareRefused::DecryptionKeyMissing));

    let own: KeyShares = record.open_own(NETWORK, actor(2), &node(2)).unwrap();
    let sent = record.seal(NETWORK, &own, &classical.recipient(), &mut ChaCha20Rng::from_seed([8; 32]));
    assert_eq!(sent, Err(EncryptionKeyMissing));
}

/// A key's owner tries the shares of all holders, and takes the first that open.
#[test]
fn a_copied_encryption_key_opens_no_other_share() {
    let mut holders = holders();
    holders.get_mut(&actor(1)).unwrap()[0].hybrid = node(2).recipient().hybrid;
    let (keys, history, _) = first_record(true);
    let record = SplitKeys::new(NETWORK, &keys, HistoryShares::Split(&history), 2, &holders, &[7; 32]).unwrap();
    let opens = |holder| record.open_own::<4>(NETWORK, actor(holder), &node(2)).is_ok();
    assert_eq!([1, 2].map(opens), [false, true]);
}

/// Followers compare these bytes with the leader's, and later releases must read them.
#[test]
fn hybrid_records_match_their_vector() {
    let bytes = first_record(true).2.to_bytes();
    assert_eq!(sha256(&[&bytes]).to_hex(), "243b94747ef7cc1ec4847044fdcc028b7012368527e80a24faebe05cefa7f678");
    assert!((0..bytes.len()).step_by(7).all(|end| SplitKeys::from_bytes(&bytes[..end]).is_err()));
}
