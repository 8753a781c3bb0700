//! Each predicate of standing rules, in a network where it holds and in one where it does not.

use synod_governance::bounded::{List, Set};
use synod_governance::entries::AutoVote;
use synod_governance::*;
use synod_types::NodeId;

use crate::world::{BUILD, NETWORK, Org, World, constitution, evidence, name, new_node, node, proven, set_rules};

/// Two members, of which Beta has rules with this condition on nodes and participants.
fn world(predicate: &Predicate, has_rules: bool) -> (World, [Org; 3]) {
    let orgs = ["Alpha", "Beta", "Papa"].map(Org::new);
    let mut constitution = constitution(&[&orgs[0], &orgs[1]]);
    constitution.actors.push((Role::Participant, orgs[2].add()));
    if has_rules {
        set_rules(&mut constitution);
    }
    let new = [ActionKind::AddNode, ActionKind::AddParticipant];
    let own = [ActionKind::RemoveNode, ActionKind::ReplaceNode];
    constitution.auto_votes = new.into_iter().map(|kind| (kind, AutoVote::default())).collect();
    constitution.auto_votes.extend(own.map(|kind| (kind, own_nodes(&[]))));
    let mut world = World::of(&constitution);
    let condition = || Condition::Is(predicate.clone());
    let of_owner = List::new(vec![Condition::Is(Predicate::OwnerIsProposer), condition()]).unwrap();
    let [_, beta, _] = &orgs;
    for (counter, kinds, condition) in [(1, new, condition()), (2, own, Condition::AllOf(of_owner))] {
        let rule = StandingRule { kinds: Set::new(kinds).unwrap(), condition };
        world.request(beta, &Request::SetStandingRule(beta.sign(NETWORK, &RuleBody { rule, counter }))).unwrap();
    }
    (world, orgs)
}

/// The limits of automatic votes on changes of existing nodes.
fn own_nodes(more: &[Predicate]) -> AutoVote {
    AutoVote { require: List::new([&[Predicate::OwnerIsProposer], more].concat()).unwrap() }
}

/// With evidence of her own machine, a member could otherwise take over any node, and get the keys of the network.
#[test]
fn rules_never_vote_on_the_nodes_of_others() {
    let (mut world, [a, b, _]) = world(&Predicate::CodeIsApproved, true);
    let limit = |kind, value| vec![Action::SetAutoVote(SetAutoVote { kind, value: Some(value) })];
    for kind in [ActionKind::ReplaceNode, ActionKind::RemoveNode] {
        let loose = AutoVote { require: List::new(vec![Predicate::CodeIsApproved]).unwrap() };
        let Err(Refused::Actions { reasons }) = world.propose(&a, limit(kind, loose)) else { panic!("{kind}") };
        assert_eq!(reasons[0].reason, Reason::AutoVoteForOthersNodes { kind });
        assert!(world.propose(&a, limit(kind, own_nodes(&[Predicate::CodeIsApproved]))).is_ok());
    }

    let admission = Admission { slot: Some(NodeId(1)), owner: None };
    let mut is_accepted = |proposer: &Org, address, has_evidence: bool| {
        let evidence = has_evidence.then(|| evidence(proposer, "vn1", &admission, BUILD));
        let replace = ReplaceNode { node: NodeId(1), name: None, owner: None, public_key: None, address, evidence };
        let id = world.propose(proposer, vec![Action::ReplaceNode(replace)]).unwrap();
        world.tables().ballot(id, &b.id()).unwrap().is_some()
    };
    assert!(is_accepted(&a, None, true), "the owner renews her node");
    assert!(!is_accepted(&b, None, true), "the node belongs to Alpha");
    let moved = Some(new_node("elsewhere", a.id()).address);
    assert!(!is_accepted(&a, moved, false), "old evidence proves nothing about a change");
}

#[test]
fn each_predicate_holds_only_as_documented() {
    let [a, b, p] = ["Alpha", "Beta", "Papa"].map(Org::new);
    let own = |org: &Org| Action::AddNode(new_node("vn2", org.id()));
    let participant = || Action::AddParticipant(Org::new("Quebec").add());
    // The network's only node is Alpha's.
    let replace = |owner: Option<&Org>| {
        Action::ReplaceNode(ReplaceNode {
            node: NodeId(1),
            owner: owner.map(|org| org.id()),
            name: None,
            public_key: None,
            address: Some(node("vn2", a.id()).address),
            evidence: None,
        })
    };
    let ids = |org: &Org| Predicate::ProposerIs(Members(Set::new([org.id()]).unwrap()));
    let kinds = |kind| Predicate::KindIs(Set::new([kind]).unwrap());
    // The predicate, the proposer, the action, and whether Beta's rule votes.
    let rows = [
        (ids(&a), &a, own(&a), true),
        (ids(&a), &p, own(&p), false),
        (Predicate::ProposerIsMember, &a, own(&p), true),
        (Predicate::ProposerIsMember, &p, own(&p), false),
        (Predicate::OwnerIsProposer, &p, own(&p), true),
        (Predicate::OwnerIsProposer, &a, own(&p), false),
        (Predicate::OwnerIsProposer, &a, participant(), false),
        (Predicate::OwnerIsProposer, &a, replace(None), true),
        (Predicate::OwnerIsProposer, &b, replace(None), false),
        // Proposing to take over a node does not make the proposer its owner.
        (Predicate::OwnerIsProposer, &b, replace(Some(&b)), false),
        (Predicate::OwnerIsProposer, &a, replace(Some(&b)), false),
        (Predicate::OwnerIsActor, &a, replace(None), true),
        (Predicate::OwnerIsActor, &b, replace(Some(&b)), false),
        (Predicate::ActorNodesFewerThan(2), &a, replace(None), true),
        (Predicate::ActorNodesFewerThan(1), &a, replace(None), false),
        (Predicate::OwnerIsActor, &a, own(&p), true),
        (Predicate::OwnerIsActor, &a, participant(), false),
        (Predicate::ActorNodesFewerThan(1), &p, own(&p), true),
        (Predicate::ActorNodesFewerThan(1), &a, own(&a), false),
        (Predicate::ActorNodesFewerThan(2), &a, own(&a), true),
        (Predicate::CodeIsApproved, &a, own(&a), false),
        (Predicate::TeeIsAllowed, &a, own(&a), false),
        (kinds(ActionKind::AddNode), &a, own(&a), true),
        (kinds(ActionKind::RemoveNode), &a, own(&a), false),
        (Predicate::NameEndsWith(name("2")), &a, own(&a), true),
        (Predicate::NameEndsWith(name("bec")), &a, participant(), true),
        (Predicate::NameEndsWith(name("3")), &a, own(&a), false),
        (Predicate::HostWithin(name("example.org")), &a, own(&a), true),
        (Predicate::HostWithin(name("vn2.example.org")), &a, own(&a), true),
        (Predicate::HostWithin(name("ample.org")), &a, own(&a), false),
        (Predicate::HostWithin(name("example.org")), &a, participant(), false),
    ];
    for (predicate, proposer, action, expected) in rows {
        let (mut world, orgs) = world(&predicate, false);
        let [_, beta, _] = &orgs;
        let proposer = orgs.iter().find(|org| org.id() == proposer.id()).unwrap();
        let id = world.propose(proposer, vec![action.clone()]).unwrap();
        let voted = world.tables().ballot(id, &beta.id()).unwrap().is_some();
        assert_eq!(voted, expected, "{predicate} on {}", action.summary());
    }
    // A rule covers all actions of a proposal, or none.
    let (mut world, [a, b, _]) = world(&kinds(ActionKind::AddNode), false);
    let id = world.propose(&a, vec![own(&a), participant()]).unwrap();
    assert_eq!(world.tables().ballot(id, &b.id()), Ok(None));
    let more = Action::AddNode(AddNode { owner: p.id(), ..new_node("vn3", p.id()) });
    let id = world.propose(&a, vec![more, replace(None)]).unwrap();
    assert_eq!(world.tables().ballot(id, &b.id()), Ok(None));
}

/// A new build of an approved release needs no vote of a person.
#[test]
fn rules_can_require_evidence_of_approved_code() {
    for predicate in [Predicate::CodeIsApproved, Predicate::TeeIsAllowed] {
        for has_rules in [true, false] {
            let (mut world, [a, b, _]) = world(&predicate, has_rules);
            let new = proven(&a, new_node("vn2", a.id()), BUILD);
            let id = world.propose(&a, vec![Action::AddNode(new)]).unwrap();
            let voted = world.tables().ballot(id, &b.id()).unwrap().is_some();
            assert_eq!(voted, has_rules, "{predicate}: without rules, evidence proves nothing that members approved");
        }
    }
}

#[test]
fn rules_beyond_new_limits_stop_voting() {
    let (mut world, [a, b, _]) = world(&Predicate::OwnerIsActor, false);
    let id = world.propose(&a, vec![Action::AddNode(new_node("vn2", a.id()))]).unwrap();
    assert!(world.tables().ballot(id, &b.id()).unwrap().is_some());
    let require = List::new(vec![Predicate::CodeIsApproved]).unwrap();
    let limit = SetAutoVote { kind: ActionKind::AddNode, value: Some(AutoVote { require }) };
    assert_eq!(world.decide(&[&a, &b], vec![Action::SetAutoVote(limit)]), Status::Accepted);
    let id = world.propose(&a, vec![Action::AddNode(new_node("vn3", a.id()))]).unwrap();
    assert_eq!(world.tables().ballot(id, &b.id()), Ok(None));
}

#[test]
fn a_member_takes_its_rules_along_when_it_is_removed() {
    let (mut world, [a, b, p]) = world(&Predicate::OwnerIsActor, false);
    assert_eq!(world.tables().standing_rules_of(&b.id()).unwrap().len(), 2);
    let out_and_in = vec![Action::RemoveMember(RemoveActor { id: b.id() }), Action::AddMember(b.add())];
    assert_eq!(world.decide(&[&a, &b], out_and_in), Status::Accepted);
    assert_eq!(world.tables().standing_rules_of(&b.id()).unwrap().len(), 0);
    let rule = RuleBody {
        rule: StandingRule {
            kinds: Set::new([ActionKind::AddNode]).unwrap(),
            condition: Condition::Is(Predicate::OwnerIsActor),
        },
        counter: 1,
    };
    let old = world.request(&b, &Request::SetStandingRule(b.sign(NETWORK, &rule))).map(|_| ());
    assert_eq!(old, Err(Refused::CounterNotAbove { counter: 1, last: 2 }));
    let participants = world.request(&p, &Request::SetStandingRule(p.sign(NETWORK, &rule))).map(|_| ());
    assert_eq!(participants, Err(Refused::NotAMember { id: p.id() }));
    let again = Request::SetStandingRule(b.sign(NETWORK, &RuleBody { counter: 3, ..rule.clone() }));
    assert!(world.request(&b, &again).is_ok());
    let known = Request::SetStandingRule(b.sign(NETWORK, &RuleBody { counter: 4, ..rule }));
    assert_eq!(world.request(&b, &known).map(|_| ()), Err(Refused::RuleKnown));
}

#[test]
fn members_with_expensive_rules_abstain() {
    let [a, b] = ["Alpha", "Beta"].map(Org::new);
    let mut constitution = constitution(&[&a, &b]);
    let kind = ActionKind::RotateServiceIdentity;
    constitution.auto_votes = [(kind, AutoVote::default())].into();
    let mut world = World::of(&constitution);
    let is = || Condition::Is(Predicate::ProposerIsMember);
    let long = Condition::AllOf(List::new(vec![is(); limits::PARTS_MAX - 1]).unwrap());
    for (org, condition) in [(&a, long), (&b, is())] {
        let rule = StandingRule { kinds: Set::new([kind]).unwrap(), condition };
        world.request(org, &Request::SetStandingRule(org.sign(NETWORK, &RuleBody { rule, counter: 1 }))).unwrap();
    }
    for (actions, expected) in [(64, [true, true]), (65, [false, true])] {
        let actions = vec![Action::RotateServiceIdentity(RotateServiceIdentity {}); actions];
        let id = world.propose(&a, actions).unwrap();
        let voted = [&a, &b].map(|org| world.tables().ballot(id, &org.id()).unwrap().is_some());
        assert_eq!(voted, expected);
    }
}
