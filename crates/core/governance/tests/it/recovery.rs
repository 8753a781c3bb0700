//! Members continue a ledger with a new node after a disaster.

use synod_governance::bounded::List;
use synod_governance::view::{AsOf, Wanted, Which};
use synod_governance::*;
use synod_types::{Digest, NodeId};

use crate::world::*;

/// A request with the approval of each of these members.
fn request(approvals: &[(&Org, RecoveryBody)]) -> Request {
    let signed = approvals.iter().map(|(org, body)| org.sign(NETWORK, body)).collect();
    Request::Recover(List::new(signed).unwrap())
}

#[test]
fn a_majority_of_the_members_replaces_all_nodes_by_a_new_one() {
    let [a, b, c] = ["Alpha", "Beta", "Gamma"].map(Org::new);
    let mut constitution = constitution(&[&a, &b, &c]);
    constitution.nodes.insert(NodeId(4), node("vn4", b.id()));
    let mut world = World::of(&constitution);
    let body = RecoveryBody {
        last: world.seqno.0,
        root: Digest::default(),
        node: new_node("rescue", a.id()),
        changes: Default::default(),
    };
    let own = |org| (org, body.clone());
    let other = |org: &Org| (&b, RecoveryBody { node: new_node("other", org.id()), ..body.clone() });
    let outsider = Org::new("Omega");

    let mut refused = |approvals: &[_]| world.request(&a, &request(approvals)).unwrap_err();
    assert_eq!(refused(&[]), Refused::NoActions);
    assert!(matches!(refused(&[own(&a)]), Refused::RecoveryNotAccepted { accepting: 1, .. }));
    assert!(
        matches!(refused(&[own(&a), own(&a)]), Refused::RecoveryNotAccepted { accepting: 1, .. }),
        "the same member twice"
    );
    assert_eq!(refused(&[own(&a), other(&b)]), Refused::OtherRecovery { id: b.id() });
    let unknown = refused(&[own(&a), own(&outsider)]);
    assert!(matches!(unknown, Refused::Approval { place: 2, why } if why.code() == "Identity"));
    for wrong in
        [RecoveryBody { last: body.last + 1, ..body.clone() }, RecoveryBody { root: Digest([1; 32]), ..body.clone() }]
    {
        assert_eq!(refused(&[(&a, wrong.clone()), (&b, wrong)]), Refused::OtherHistory);
    }
    let taken = RecoveryBody { node: new_node("rescue", outsider.id()), ..body.clone() };
    assert!(matches!(refused(&[(&a, taken.clone()), (&b, taken)]), Refused::Actions { .. }));

    let before = world.tables().service().unwrap().rotations;
    let outcome = world.request(&a, &request(&[own(&a), own(&c)])).unwrap();
    let node = NodeId(5);
    let mut members = vec![a.id(), c.id()];
    members.sort();
    assert_eq!(outcome.events, [Event::Recovered { node, members }]);
    assert_eq!(world.tables().nodes().unwrap().into_keys().collect::<Vec<_>>(), [node]);
    assert_eq!(world.tables().service().unwrap().rotations, before + 1);
    // The approvals are for one history.
    assert_eq!(world.request(&a, &request(&[own(&a), own(&c)])).unwrap_err(), Refused::OtherHistory);
}

#[test]
fn no_proposal_gets_the_id_of_a_lost_one() {
    let a = Org::new("Alpha");
    for (protocol, expected) in [(protocol::PROTOCOL_5, 2), (protocol::PROTOCOL_6, START.0 / 1_000 + 1)] {
        let mut constitution = constitution(&[&a]);
        constitution.protocol = Some(protocol);
        let mut world = World::of(&constitution);
        assert_eq!(world.propose(&a, rotate()), Ok(1));
        let body = RecoveryBody {
            last: world.seqno.0,
            root: Digest::default(),
            node: new_node("rescue", a.id()),
            changes: Default::default(),
        };
        let last_kept = world.seqno;
        world.request(&a, &request(&[(&a, body)])).unwrap();
        assert_eq!(world.tables().recovered_before(last_kept), Ok(None));
        let recovered_at = world.tables().recovered_before(world.seqno.next()).unwrap();
        assert_eq!(recovered_at.is_some(), protocol == protocol::PROTOCOL_6);
        world.check_missed();
        assert_eq!(world.propose(&a, rotate()), Ok(expected));
        world.check_missed();

        let as_of = AsOf { network: NETWORK, txid: Default::default(), time: world.time, txid_of: &|_| None };
        let wanted = Wanted { which: Which::All, awaiting: None, after: 0, count_max: 100 };
        let list = view::proposals(world.tables(), &as_of, &wanted, None).unwrap();
        assert_eq!(list.proposals.iter().map(|proposal| proposal.id).collect::<Vec<_>>(), [1, expected]);
        assert_eq!(list.next, None);
    }
}

#[test]
fn share_keys_follow_their_actors() {
    let [a, b] = ["Alpha", "Beta"].map(Org::new);
    let mut world = World::genesis(&[&a]);
    let key = node("share", a.id()).public_key;
    let set = |public_key| Action::SetShareKey(SetShareKey { id: a.id(), public_key });
    let malformed = world.propose(&a, vec![set(Some(bounded::Blob::new(vec![1]).unwrap()))]).unwrap_err();
    assert!(malformed.to_string().contains("not on P-256"), "{malformed}");
    world.decide(&[&a], vec![set(Some(key.clone()))]);
    assert_eq!(world.tables().share_key(&a.id()).unwrap(), Some(key.clone()));

    // A public key of another organisation.
    let taken = AddNode { public_key: key.clone(), ..new_node("stolen", a.id()) };
    let refused = world.propose(&a, vec![Action::AddNode(taken)]).unwrap_err();
    assert!(refused.to_string().contains("already a share key"), "{refused}");
    let of_node = world.tables().nodes().unwrap().into_values().next().unwrap().public_key;
    let refused = world.propose(&a, vec![set(Some(of_node))]).unwrap_err();
    assert!(refused.to_string().contains("has the same key"), "{refused}");

    let replace = ReplaceActor { id: a.id(), name: None, certificate: Some(b.add().certificate), pins: None };
    world.decide(&[&a], vec![Action::ReplaceMember(replace)]);
    assert_eq!(world.tables().share_key(&a.id()).unwrap(), None);
    assert_eq!(world.tables().share_key(&b.id()).unwrap(), Some(key));
}
