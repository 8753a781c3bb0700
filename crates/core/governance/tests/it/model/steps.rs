//! The random steps of a history.

use proptest::prelude::*;

use super::{KINDS, MAction, MPolicy, ORGS};

#[derive(Clone, Copy, Debug)]
pub(super) enum Who {
    Actor(usize),
    Anybody(usize),
}

/// A step of a random actor. Proposals are counted from the latest one.
#[derive(Clone, Debug)]
pub(super) enum Step {
    Propose(Who, Vec<MAction>, Option<u64>),
    Vote(Who, usize, bool),
    Withdraw(Who, usize),
    Wait(u64),
}

fn policy() -> impl Strategy<Value = MPolicy> {
    let leaf = prop_oneof![
        Just(MPolicy::All),
        Just(MPolicy::Most),
        Just(MPolicy::TwoThirds),
        (1..4usize).prop_map(MPolicy::Count),
        (0..ORGS).prop_map(MPolicy::Needs),
    ];
    leaf.prop_recursive(2, 4, 2, |inner| {
        prop_oneof![
            (inner.clone(), inner.clone()).prop_map(|(a, b)| MPolicy::Both(a.into(), b.into())),
            (inner.clone(), inner).prop_map(|(a, b)| MPolicy::Either(a.into(), b.into())),
        ]
    })
}

fn action() -> impl Strategy<Value = MAction> {
    let kind = prop::option::of(prop::sample::select(KINDS.map(|(kind, _)| kind).to_vec()));
    prop_oneof![
        3 => (0..ORGS).prop_map(MAction::AddMember),
        3 => (0..ORGS).prop_map(MAction::RemoveMember),
        1 => (0..ORGS).prop_map(MAction::AddParticipant),
        1 => (0..ORGS).prop_map(MAction::RemoveParticipant),
        2 => (0..ORGS).prop_map(MAction::AddNode),
        2 => (1..6u64).prop_map(MAction::RemoveNode),
        3 => (kind, prop::option::weighted(0.8, policy())).prop_map(|(kind, policy)| MAction::SetPolicy(kind, policy)),
    ]
}

/// Usually a current actor, sometimes any other.
fn who() -> impl Strategy<Value = Who> {
    prop_oneof![8 => (0..ORGS).prop_map(Who::Actor), 1 => (0..ORGS).prop_map(Who::Anybody)]
}

pub(super) fn step() -> impl Strategy<Value = Step> {
    let expires = prop::option::weighted(0.2, 1..40u64);
    let actions = prop_oneof![4 => prop::collection::vec(action(), 1), 1 => prop::collection::vec(action(), 2..4)];
    prop_oneof![
        6 => (who(), actions, expires).prop_map(|(who, actions, expires)| Step::Propose(who, actions, expires)),
        12 => (who(), 0..4usize, prop::bool::weighted(0.85)).prop_map(|(who, back, yes)| Step::Vote(who, back, yes)),
        1 => (who(), 0..3usize).prop_map(|(who, back)| Step::Withdraw(who, back)),
        1 => (1..20u64).prop_map(Step::Wait),
    ]
}
