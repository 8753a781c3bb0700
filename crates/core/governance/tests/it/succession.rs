//! A new key inherits an actor's id, but only with the consent that a disclosure needs.

use synod_attest::VendorRoots;
use synod_crypto::chain::ChainRefused;
use synod_governance::bounded::{Blob, Set};
use synod_governance::document::{Document, to_toml};
use synod_governance::entries::AutoVote;
use synod_governance::protocol::{PROTOCOL_5, PROTOCOL_6};
use synod_governance::view::AsOf;
use synod_governance::*;
use synod_pki::{Holder, ca, leaf};
use synod_types::{ActorId, Decode, Digest, Encode, NodeId, TxId, View};

use crate::world::{NETWORK, Org, START, World, constitution, name, new_node, rotate};

/// Three members and a participant. One ballot satisfies the policies for replacing a certificate.
fn lax(protocol: u32) -> (Constitution, [Org; 4]) {
    let orgs = ["Alpha", "Beta", "Gamma", "Papa"].map(Org::new);
    let mut constitution = constitution(&[&orgs[0], &orgs[1], &orgs[2]]);
    constitution.protocol = Some(protocol);
    constitution.actors.push((Role::Participant, orgs[3].add()));
    for kind in [ActionKind::ReplaceMember, ActionKind::ReplaceParticipant] {
        constitution.policies.insert(PolicyKey::Kind(kind), Policy::OneOfN);
    }
    (constitution, orgs)
}

fn new_key(id: ActorId, heir: &Org) -> ReplaceActor {
    ReplaceActor { id, name: None, certificate: Some(heir.add().certificate), pins: None }
}

/// The actor that the key of `org` authenticates.
fn actor_of(world: &World, org: &Org) -> Option<ActorId> {
    let caller = identify(world.tables(), &[org.certificate.der().to_vec()], START).unwrap();
    caller.ok().map(|caller| caller.actor)
}

/// Like [`World::request`], for a caller whose id is not the digest of its key.
fn execute_as(world: &mut World, caller: &Caller, request: &Request) -> Result<Outcome, Refused> {
    let seqno = world.seqno.next();
    let env = Env { network: NETWORK, seqno, time: START, root: Digest::default(), vendors: VendorRoots::PRODUCTION };
    let outcome = execute(&world.state, &env, caller, request)?;
    world.seqno = seqno;
    world.state.apply(&outcome.writes, seqno);
    Ok(outcome)
}

fn propose_as(world: &mut World, heir: &Org, actions: Vec<Action>) -> ProposalId {
    let caller = identify(world.tables(), &[heir.certificate.der().to_vec()], START).unwrap().unwrap();
    let body = ProposalBody { proposer: caller.actor, ..world.body(heir, actions) };
    execute_as(world, &caller, &Request::Propose(heir.sign(NETWORK, &body))).unwrap().proposal.unwrap()
}

fn refusal(world: &mut World, org: &Org, action: Action) -> &'static str {
    let Err(Refused::Actions { reasons }) = world.propose(org, vec![action]) else { panic!("it must be refused") };
    reasons[0].reason.code()
}

#[test]
fn a_new_key_inherits_the_id_and_retires_the_old_one() {
    let (genesis, [a, b, c, _]) = lax(PROTOCOL_6);
    let [second, third] = ["second", "third"].map(Org::new);
    let mut world = World::of(&genesis);
    let own = world.propose(&a, rotate()).unwrap();
    let other = world.propose(&b, rotate()).unwrap();
    world.accept(&a, other);

    for (old, new) in [(&a, &second), (&second, &third)] {
        let before = world.seqno;
        let session = AuthDependencies::of(&world.state, &[old.id()]);
        assert_eq!(world.decide(&[&b, &c], vec![Action::ReplaceMember(new_key(a.id(), new))]), Status::Accepted);
        assert_eq!(actor_of(&world, new), Some(a.id()));
        assert_eq!(actor_of(&world, old), None);
        assert_ne!(AuthDependencies::of(&world.state, &[old.id()]), session, "open sessions authenticate again");
        assert!(LastChange::of(&world.state).is_after(before, &world.state, &a.id()), "and so do queued writes");
    }
    assert_eq!(world.tables().node(NodeId(1)).unwrap().unwrap().owner, a.id());
    assert_eq!(world.status(own), Status::Abandoned);
    assert_eq!(world.tables().tally(other).unwrap().accepting(), 0, "the old key may have been stolen");
    propose_as(&mut world, &third, rotate());

    let shown = Constitution::from_state(&world.state).unwrap().unwrap();
    let document = Document::parse(&to_toml(&shown)).unwrap();
    assert_eq!(document.constitution(), &shown);
    // Released clients ignore comments.
    let text = to_toml(&shown);
    let without_comments: Vec<_> = text.lines().filter(|line| !line.starts_with('#')).collect();
    let released = Document::parse(&without_comments.join("\n")).unwrap();
    assert_eq!(released.constitution().actor_named("Alpha"), Some(third.id()));
    assert_eq!(shown.actor_named("Alpha"), Some(a.id()));
    assert_eq!(shown.resolve_actor(&third.id()), a.id());
    assert_eq!(shown.after(&[], START), shown);
    assert_eq!(shown.genesis_writes(START).unwrap_err()[0].reason.code(), "FounderInherits");
}

#[test]
fn retired_keys_never_return() {
    let (genesis, [a, b, c, p]) = lax(PROTOCOL_6);
    let [second, third] = ["second", "third"].map(Org::new);
    let mut world = World::of(&genesis);
    for heir in [&second, &third] {
        world.decide(&[&a, &b], vec![Action::ReplaceParticipant(new_key(p.id(), heir))]);
    }
    assert_eq!(refusal(&mut world, &a, Action::ReplaceParticipant(new_key(p.id(), &p))), "KeyRetired");
    assert_eq!(refusal(&mut world, &a, Action::AddMember(third.add())), "ActorExists");
    world.decide(&[&a, &b], vec![Action::RemoveParticipant(RemoveActor { id: p.id() })]);
    for retired in [&p, &second] {
        assert_eq!(refusal(&mut world, &a, Action::AddParticipant(retired.add())), "KeyRetired");
        assert_eq!(refusal(&mut world, &a, Action::ResetMember(new_key(c.id(), retired))), "KeyRetired");
    }
    world.decide(&[&a, &b], vec![Action::AddParticipant(third.add())]);
    assert_eq!(actor_of(&world, &third), Some(p.id()));
}

#[test]
fn a_lax_policy_alone_discloses_nothing() {
    let heir = Org::new("heir");
    let papa = Org::new("Papa");
    let take = Action::ReplaceParticipant(new_key(papa.id(), &heir));
    let remove = Action::RemoveParticipant(RemoveActor { id: papa.id() });
    let AddActor { name, certificate, pins } = heir.add();
    let restore = Action::RestoreActor(RestoreActor { predecessor: papa.id(), name, certificate, pins });
    let link = Action::LinkActor(LinkActor { id: Org::new("Alpha").id(), predecessor: papa.id() });
    let rows = [
        (PROTOCOL_6, vec![take.clone()]),
        (PROTOCOL_6, vec![remove.clone(), Action::AddParticipant(papa.add()), take.clone()]),
        (PROTOCOL_6, vec![remove.clone(), restore]),
        (PROTOCOL_6, vec![remove, link]),
        (PROTOCOL_5, vec![Action::SetProtocol(SetProtocol { number: PROTOCOL_6 }), take]),
    ];
    for (protocol, actions) in rows {
        let (mut genesis, [a, b, ..]) = lax(protocol);
        genesis.policies.insert(PolicyKey::Default, Policy::OneOfN);
        genesis.policies.insert(PolicyKey::Kind(ActionKind::GrantAuditor), Policy::Majority);
        let mut world = World::of(&genesis);
        let id = world.propose(&a, actions).unwrap();
        assert_eq!(world.accept(&a, id), Status::Open);

        let as_of = AsOf { network: NETWORK, txid: TxId::new(View(2), world.seqno), time: START, txid_of: &|_| None };
        let shown = view::proposal(world.tables(), &as_of, id, None).unwrap().unwrap();
        assert!(shown.summary.summary.last().unwrap().starts_with("the new key will read everything"), "{shown:?}");
        assert_eq!(shown.policies.last().unwrap().of.as_str(), "grant_auditor");
        assert_eq!(world.accept(&b, id), Status::Accepted);
    }
}

#[test]
fn the_old_key_agrees_by_ballot_or_by_proposal() {
    let (mut genesis, [a, b, c, p]) = lax(PROTOCOL_6);
    genesis.policies.insert(PolicyKey::Kind(ActionKind::GrantAuditor), Policy::Unanimous);
    genesis.proposers.insert(ActionKind::ReplaceParticipant, entries::Proposers::Actors);
    let mut world = World::of(&genesis);

    let id = world.propose(&p, vec![Action::ReplaceParticipant(new_key(p.id(), &Org::new("one")))]).unwrap();
    assert_eq!(world.accept(&a, id), Status::Accepted);

    let replace = Action::ReplaceMember(new_key(c.id(), &Org::new("two")));
    let id = world.propose(&c, vec![replace.clone()]).unwrap();
    assert_eq!(world.vote(&c, id, Choice::Reject), Ok(Status::Rejected), "a ballot takes the proposal's consent back");

    let rival = Action::ReplaceMember(new_key(b.id(), &Org::new("three")));
    let id = world.propose(&c, vec![replace.clone(), rival]).unwrap();
    assert_eq!(world.accept(&c, id), Status::Open, "consent covers only the own data");

    let id = world.propose(&a, vec![replace]).unwrap();
    assert_eq!(world.vote(&b, id, Choice::Reject), Ok(Status::Open), "the old key may still agree");
    assert_eq!(world.accept(&c, id), Status::Accepted);
}

#[test]
fn standing_rules_disclose_nothing() {
    let (mut genesis, [a, b, c, p]) = lax(PROTOCOL_6);
    genesis.auto_votes.insert(ActionKind::ReplaceMember, AutoVote::default());
    genesis.auto_votes.insert(ActionKind::ReplaceParticipant, AutoVote::default());
    let mut world = World::of(&genesis);
    let kinds = Set::new([ActionKind::ReplaceMember, ActionKind::ReplaceParticipant]).unwrap();
    let rule = StandingRule { kinds, condition: Condition::Is(Predicate::ProposerIsMember) };
    let body = RuleBody { rule, counter: u64::MAX };
    for member in [&a, &b, &c] {
        world.request(member, &Request::SetStandingRule(member.sign(NETWORK, &body))).unwrap();
    }
    let heir = Org::new("heir");
    for action in [Action::ReplaceParticipant(new_key(p.id(), &heir)), Action::ReplaceMember(new_key(c.id(), &heir))] {
        let id = world.propose(&a, vec![action]).unwrap();
        assert_eq!(world.accept(&a, id), Status::Open);
    }

    let id = world.propose(&c, vec![Action::ReplaceMember(new_key(c.id(), &heir))]).unwrap();
    assert_eq!(world.status(id), Status::Accepted, "with the old key's consent, rules vote");
    assert!(world.tables().standing_rules_of(&c.id()).unwrap().is_empty());
    assert_eq!(world.tables().standing_counter(&c.id()), Ok(0), "a thief's counter does not bind the successor");
}

#[test]
fn a_thiefs_ballot_does_not_block_the_successor() {
    let (genesis, [a, b, c, _]) = lax(PROTOCOL_6);
    let heir = Org::new("heir");
    let mut world = World::of(&genesis);
    let id = world.propose(&b, rotate()).unwrap();
    let first = world.ballot(&a, id, Choice::Accept);
    let stolen = BallotBody { counter: u64::MAX, ..world.ballot(&a, id, Choice::Reject) };
    world.request(&a, &Request::Vote(a.sign(NETWORK, &stolen))).unwrap();
    world.accept(&b, id);
    assert_eq!(world.decide(&[&b, &c], vec![Action::ReplaceMember(new_key(a.id(), &heir))]), Status::Accepted);

    let caller = identify(world.tables(), &[heir.certificate.der().to_vec()], START).unwrap().unwrap();
    assert!(execute_as(&mut world, &caller, &Request::Vote(a.sign(NETWORK, &stolen))).is_err());
    let outcome = execute_as(&mut world, &caller, &Request::Vote(heir.sign(NETWORK, &first))).unwrap();
    assert_eq!(outcome.status, Some(Status::Accepted));
}

#[test]
fn successions_fail_after_a_new_protocol_or_key() {
    let (genesis, [a, b, _, p]) = lax(PROTOCOL_5);
    let mut world = World::of(&genesis);
    let replace = |key: &'static str| vec![Action::ReplaceParticipant(new_key(p.id(), &Org::new(key)))];
    for change in [vec![Action::SetProtocol(SetProtocol { number: PROTOCOL_6 })], replace("other")] {
        let id = world.propose(&a, replace("heir")).unwrap();
        assert_eq!(world.decide(&[&a, &b], change), Status::Accepted);
        world.accept(&a, id);
        assert_eq!(world.accept(&b, id), Status::Failed);
    }
}

#[test]
fn a_reset_removes_a_key_that_vetoes_disclosure() {
    let (mut genesis, [a, b, ..]) = lax(PROTOCOL_6);
    genesis.policies.insert(PolicyKey::Kind(ActionKind::GrantAuditor), Policy::Unanimous);
    let mut world = World::of(&genesis);
    let heir = Org::new("heir");
    assert_eq!(world.decide(&[&b], vec![Action::ResetMember(new_key(a.id(), &heir))]), Status::Accepted);
    assert_eq!(actor_of(&world, &a), None);
    assert_eq!(actor_of(&world, &heir), Some(heir.id()));
    assert_eq!(world.tables().node(NodeId(1)).unwrap().unwrap().owner, heir.id());
}

#[test]
fn members_link_a_replacement_of_an_earlier_protocol() {
    let (genesis, [a, b, c, _]) = lax(PROTOCOL_5);
    let [heir, archive] = ["heir", "archive"].map(Org::new);
    let mut world = World::of(&genesis);
    world.decide(&[&b], vec![Action::ReplaceMember(new_key(a.id(), &heir))]);
    assert_eq!(actor_of(&world, &heir), Some(heir.id()));
    let link = |predecessor: ActorId| Action::LinkActor(LinkActor { id: heir.id(), predecessor });
    assert_eq!(refusal(&mut world, &b, link(a.id())), "KindNeedsProtocol");
    world.decide(&[&b, &c], vec![Action::SetProtocol(SetProtocol { number: PROTOCOL_6 })]);

    assert_eq!(refusal(&mut world, &b, link(c.id())), "PredecessorIsActor");
    assert_eq!(world.decide(&[&heir, &b], vec![link(a.id())]), Status::Accepted);
    assert_eq!(actor_of(&world, &heir), Some(a.id()));
    assert_eq!(world.tables().node(NodeId(1)).unwrap().unwrap().owner, a.id());
    assert_eq!(
        refusal(&mut world, &b, Action::AddParticipant(AddActor { name: name("Delta"), ..a.add() })),
        "KeyRetired"
    );

    let AddActor { name, certificate, pins } = archive.add();
    let restore = Action::RestoreActor(RestoreActor { predecessor: heir.id(), name, certificate, pins });
    assert_eq!(Action::from_bytes(&restore.to_bytes()), Ok(restore.clone()));
    assert_eq!(world.decide(&[&b, &c], vec![restore]), Status::Accepted);
    assert_eq!(actor_of(&world, &archive), Some(heir.id()));
    assert_eq!(actor_of(&world, &heir), Some(a.id()));
}

#[test]
fn an_heir_renews_its_certificate_and_adds_nodes() {
    let (genesis, [a, b, _, p]) = lax(PROTOCOL_6);
    let heir = Org::new("heir");
    let mut world = World::of(&genesis);
    world.decide(&[&a, &b], vec![Action::ReplaceParticipant(new_key(p.id(), &heir))]);

    // `synod node init` knows only the digest of the owner's key.
    let id = propose_as(&mut world, &heir, vec![Action::AddNode(new_node("vn2", heir.id()))]);
    world.accept(&a, id);
    assert_eq!(world.accept(&b, id), Status::Accepted);
    assert_eq!(world.tables().node(NodeId(2)).unwrap().unwrap().owner, p.id());

    let validity = synod_crypto::x509::Validity::days(START, 30);
    let certificate = synod_crypto::x509::organisation_certificate(&heir.key, heir.name, validity);
    let renewed = Org { certificate, ..heir.clone() };
    let id = propose_as(&mut world, &heir, vec![Action::ReplaceParticipant(new_key(p.id(), &renewed))]);
    assert_eq!(world.accept(&a, id), Status::Accepted);
    assert_eq!(actor_of(&world, &renewed), Some(p.id()));
}

#[test]
fn revocation_lists_belong_to_their_key() {
    let org_of = |ca: &Holder| Org { name: "Bank", key: ca.key.clone(), certificate: ca.certificate.clone() };
    let [old, new] = ["old", "new"].map(|label| ca(label, None));
    let id = org_of(&old).id();
    let (mut genesis, [a, b, ..]) = lax(PROTOCOL_6);
    genesis.actors.push((Role::Participant, org_of(&old).add()));
    let mut world = World::of(&genesis);
    let revoke =
        |ca: &Holder, number: u64, leaves: &[&Holder]| Request::Revoke(Blob::new(ca.crl(number, leaves)).unwrap());
    world.request(&org_of(&old), &revoke(&old, 100, &[])).unwrap();
    world.decide(&[&a, &b], vec![Action::ReplaceParticipant(new_key(id, &org_of(&new)))]);

    let clerk = leaf("clerk", &new, "a");
    let chain = [clerk.der(), new.der()];
    let caller = identify(world.tables(), &chain, START).unwrap().unwrap();
    assert_eq!(caller.actor, id);
    let before = world.seqno;
    let session = AuthDependencies::of(&world.state, &[org_of(&new).id()]);
    execute_as(&mut world, &caller, &revoke(&new, 1, &[&clerk])).unwrap();
    assert_eq!(identify(world.tables(), &chain, START).unwrap(), Err(ChainRefused::Revoked.into()));
    assert_ne!(AuthDependencies::of(&world.state, &[org_of(&new).id()]), session);
    assert!(LastChange::of(&world.state).is_after(before, &world.state, &id));
}

#[test]
fn the_new_actions_match_their_vectors() {
    let id = ActorId([1; 32]);
    let reset = Action::ResetMember(ReplaceActor { id, name: None, certificate: None, pins: None });
    assert_eq!(reset.to_bytes(), [&[53][..], &[1; 32], &[0; 3]].concat());
    let link = Action::LinkActor(LinkActor { id, predecessor: ActorId([2; 32]) });
    assert_eq!(link.to_bytes(), [&[54][..], &[1; 32], &[2; 32]].concat());
    let heir = Org::new("heir").add();
    let AddActor { name, certificate, pins } = heir.clone();
    let restore = Action::RestoreActor(RestoreActor { predecessor: id, name, certificate, pins });
    assert_eq!(restore.to_bytes(), [&[55][..], &[1; 32], &heir.to_bytes()].concat());
}
