//! Expired certificates and their renewal.

use synod_crypto::chain::ChainRefused;
use synod_crypto::x509::{Validity, actor_certificate};
use synod_governance::bounded::Set;
use synod_governance::entries::CertificateDer;
use synod_governance::*;
use synod_types::Time;

use crate::world::{NETWORK, Org, START, World, constitution, name, rotate};

/// Three days after genesis, when certificates of two days have expired.
const LATER: Time = Time(START.0 + 3 * 86_400_000_000);

/// An organisation with a certificate that is valid for `days` from a time on.
fn org(name: &'static str, from: Time, days: u32) -> Org {
    let key = Org::new(name).key;
    Org { certificate: actor_certificate(&key, name, Validity::days(from, days)), name, key }
}

/// Gives the organisation this certificate.
fn replace(org: &Org) -> ReplaceActor {
    let certificate = Some(CertificateDer::of(&org.certificate));
    ReplaceActor { id: org.id(), name: None, certificate, pins: None }
}

/// The members North, South and East and the participant Port, after three days, with their old and new certificates.
fn world() -> (World, [Org; 4], [Org; 4]) {
    const NAMES: [&str; 4] = ["North", "South", "East", "Port"];
    let (old, new) = (NAMES.map(|name| org(name, START, 2)), NAMES.map(|name| org(name, LATER, 365)));
    let mut constitution = constitution(&[&old[0], &old[1], &old[2]]);
    constitution.actors.push((Role::Participant, old[3].add()));
    let mut world = World::of(&constitution);
    world.time = LATER;
    (world, old, new)
}

#[test]
fn members_with_expired_certificates_can_renew_them() {
    let (mut world, old, new) = world();
    let expired = Refused::Identity { why: ChainRefused::Expired { whose: "the actor's" }.into() };
    let renewals: Vec<_> = new[..3].iter().map(|org| Action::ReplaceMember(replace(org))).collect();
    assert_eq!(world.propose(&old[0], renewals.clone()), Err(expired.clone()), "the expired certificate says nothing");

    let id = world.propose(&new[0], renewals).unwrap();
    assert_eq!(world.vote(&old[1], id, Choice::Accept), Err(expired));
    assert_eq!(world.accept(&new[0], id), Status::Open);
    assert_eq!(world.accept(&new[2], id), Status::Accepted);
    let late = world.vote(&new[1], id, Choice::Accept);
    assert_eq!(late, Err(Refused::ProposalClosed { id, status: Status::Accepted }));

    let all = [&new[0], &new[1], &new[2]];
    assert_eq!(world.decide(&all, rotate()), Status::Accepted, "they govern as before");
    let participant = vec![Action::ReplaceParticipant(replace(&new[3]))];
    assert_eq!(world.decide(&all, participant), Status::Accepted);
}

#[test]
fn expired_actors_may_only_renew_certificates() {
    let (mut world, old, new) = world();
    let [north, south, _, port] = &new;
    let expired = |result: Result<ProposalId, Refused>| assert_eq!(result, Err(Refused::CertificateExpired));
    expired(world.propose(north, rotate()));
    expired(world.propose(north, [vec![Action::ReplaceMember(replace(north))], rotate()].concat()));
    let renamed = ReplaceActor { name: Some(name("West")), ..replace(north) };
    expired(world.propose(north, vec![Action::ReplaceMember(renamed)]));
    let unpinned = ReplaceActor { pins: Some(Pins::default()), ..replace(north) };
    expired(world.propose(north, vec![Action::ReplaceMember(unpinned)]));
    let other_key = ReplaceActor { id: north.id(), ..replace(&org("West", LATER, 365)) };
    expired(world.propose(north, vec![Action::ReplaceMember(other_key)]));
    expired(world.propose(north, vec![Action::AddParticipant(org("West", LATER, 365).add())]));

    let kinds = Set::new([ActionKind::ReplaceMember]).unwrap();
    let proposer = Predicate::ProposerIs(Members(Set::new([south.id()]).unwrap()));
    let rule = StandingRule { kinds, condition: Condition::Is(proposer) };
    let rule = Request::SetStandingRule(north.sign(NETWORK, &RuleBody { rule, counter: 1 }));
    assert_eq!(world.request(north, &rule), Err(Refused::CertificateExpired));

    // What was open before the certificates expired.
    world.time = START;
    let before = world.propose(&old[0], rotate()).unwrap();
    world.time = LATER;
    expired(world.vote(south, before, Choice::Accept).map(|_| before));
    let digest = world.tables().proposal(before).unwrap().unwrap().digest;
    let withdrawal = Request::Withdraw(north.sign(NETWORK, &WithdrawalBody { proposal: before, digest }));
    assert_eq!(world.request(north, &withdrawal), Err(Refused::CertificateExpired));

    // A participant renews its own certificate, by the members' decision.
    expired(world.propose(port, vec![Action::RemoveNode(RemoveNode { node: synod_types::NodeId(1) })]));
    let others = world.propose(port, vec![Action::ReplaceMember(replace(south))]);
    assert_eq!(others, Err(Refused::MayNotPropose { place: 1, kind: ActionKind::ReplaceMember }));
    let id = world.propose(port, vec![Action::ReplaceParticipant(replace(port))]).unwrap();
    assert_eq!(world.vote(port, id, Choice::Accept), Err(Refused::NotAMember { id: port.id() }));
    assert_eq!([north, south].map(|member| world.accept(member, id)), [Status::Open, Status::Accepted]);
}

#[test]
fn renewed_certificates_work_before_and_after_the_vote() {
    let (mut world, old, new) = world();
    let scope = |world: &World, org: &Org, at| {
        let found = identify(world.tables(), &[org.certificate.der().to_vec()], at).unwrap();
        found.map(|caller| caller.scope)
    };
    let early = org("North", START, 365);
    assert_eq!(scope(&world, &early, START), Ok(Scope::Full), "before the registered one expires");
    assert_eq!(scope(&world, &new[0], LATER), Ok(Scope::Renewal));
    let expired = |whose| Err(IdentityRefused::Chain(ChainRefused::Expired { whose }));
    assert_eq!(scope(&world, &old[0], LATER), expired("the actor's"));
    let renewal = vec![Action::ReplaceMember(replace(&new[0]))];
    assert_eq!(world.decide(&[&new[0], &new[1]], renewal), Status::Accepted);
    assert_eq!(scope(&world, &new[0], LATER), Ok(Scope::Full));
    assert_eq!(scope(&world, &early, LATER), Ok(Scope::Full), "until it expires itself");
    assert_eq!(scope(&world, &old[0], LATER), expired("the leaf's"));
}
