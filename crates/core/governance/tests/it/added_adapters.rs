//! `set_adapter` adds an adapter, but only with the consent that new code needs.

use synod_governance::bounded::{Set, TextBlob};
use synod_governance::entries::AutoVote;
use synod_governance::protocol::{PROTOCOL_5, PROTOCOL_6};
use synod_governance::*;
use synod_types::AdapterId;

use crate::attestation::refusals;
use crate::world::{NETWORK, Org, World, constitution, name};

/// Three members. One ballot changes settings, and two approve code.
fn lax(protocol: u32) -> (World, [Org; 3]) {
    let orgs = ["Alpha", "Beta", "Gamma"].map(Org::new);
    let mut constitution = constitution(&orgs.each_ref());
    constitution.protocol = Some(protocol);
    constitution.policies.insert(PolicyKey::Kind(ActionKind::SetAdapter), Policy::OneOfN);
    constitution.auto_votes.insert(ActionKind::SetAdapter, AutoVote::default());
    (World::of(&constitution), orgs)
}

fn set(adapter: &str, settings: &'static str) -> Vec<Action> {
    vec![Action::SetAdapter(SetAdapter { name: name(adapter), settings: TextBlob::new(settings).unwrap() })]
}

#[test]
fn an_addition_needs_the_policy_of_approve_code() {
    let (mut world, [a, b, _]) = lax(PROTOCOL_6);
    let next = AdapterId(world.tables().adapters().unwrap().len() as u8);
    let id = world.propose(&a, set("shop", "first")).unwrap();
    assert_eq!(world.accept(&a, id), Status::Open);
    assert_eq!(world.tables().adapter_name(next), None);
    assert_eq!(world.accept(&b, id), Status::Accepted);
    assert_eq!(world.tables().adapter_name(next), Some(name("shop")));
    assert_eq!(world.decide(&[&a], set("shop", "second")), Status::Accepted, "later settings do not");
}

#[test]
fn standing_rules_add_no_adapter() {
    let (mut world, members) = lax(PROTOCOL_6);
    let kinds = Set::new([ActionKind::SetAdapter]).unwrap();
    let body =
        RuleBody { rule: StandingRule { kinds, condition: Condition::Is(Predicate::ProposerIsMember) }, counter: 1 };
    for member in &members {
        world.request(member, &Request::SetStandingRule(member.sign(NETWORK, &body))).unwrap();
    }
    let id = world.propose(&members[0], set("shop", "first")).unwrap();
    assert_eq!(world.accept(&members[0], id), Status::Open);
    assert_eq!(world.accept(&members[1], id), Status::Accepted);
    let id = world.propose(&members[0], set("shop", "second")).unwrap();
    assert_eq!(world.status(id), Status::Accepted, "the rules do accept settings");
}

#[test]
fn additions_that_cannot_work_are_refused() {
    for (protocol, adapter, code) in
        [(PROTOCOL_5, "shop", "NoSuchAdapter"), (PROTOCOL_6, "bitcoin", "CustodyNeedsCosigning")]
    {
        let (mut world, [a, ..]) = lax(protocol);
        assert_eq!(refusals(world.propose(&a, set(adapter, ""))), [code]);
    }
}

#[test]
fn a_settlement_needs_the_policy_of_approve_code() {
    let (mut world, [a, b, _]) = lax(PROTOCOL_6);
    let order = |amount| SettleBitcoin { debt: name("reserve"), amount, remedy: Remedy::Pay, to: Some(name("there")) };
    let orders = || vec![Action::SettleBitcoin(order(1)), Action::SettleBitcoin(order(2))];
    assert_eq!(refusals(world.propose(&a, orders()))[0], "NoSuchAdapter");
    world.decide(&[&a, &b], vec![Action::SetCosigning(SetCosigning { value: Some(true) })]);
    assert_eq!(world.decide(&[&a, &b], set("bitcoin", "")), Status::Accepted);
    let id = world.propose(&a, orders()).unwrap();
    assert_eq!(world.accept(&a, id), Status::Open);
    assert_eq!(world.accept(&b, id), Status::Accepted);
    let recorded = [0, 1, 2].map(|number| world.tables().settlement(number).unwrap());
    assert_eq!(recorded, [Some(order(1)), Some(order(2)), None]);
}
