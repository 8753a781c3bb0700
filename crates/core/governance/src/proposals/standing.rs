//! Standing rules: votes that members cast in advance.
//!
//! A member registers a rule: "for these kinds of actions, under this condition, I accept". When a proposal is
//! submitted, the rules of each member are evaluated, in the order of member ids. A rule that covers *every* action of
//! the proposal casts the member's vote, and the ballot records the rule. New rules do not vote on proposals that are
//! already open.
//!
//! For each kind of action, the constitution sets whether rules may vote, and the minimum conditions. Rules that
//! violate these limits are refused. If the limits change later, existing rules that violate them stop voting.

use std::collections::BTreeMap;

use synod_types::ActorId;

use crate::actions::ActionKind;
use crate::document::short;
use crate::entries::AutoVote;
use crate::format::bounded::{List, Name, Set};
use crate::format::macros::{record, tagged};
use crate::limits::{DEPTH_MAX, LIST_MAX, PARTS_MAX};
use crate::policy::Members;
use crate::proposals::facts::Case;
use crate::protocol;

record! {
    /// A member's standing rule. It accepts matching proposals.
    pub struct StandingRule {
        /// The kinds of actions that the rule covers.
        pub kinds: Set<ActionKind, LIST_MAX>,
        /// The condition on each action.
        pub condition: Condition,
    }
}

tagged! {
    /// A predicate on an action, its proposer and the tables.
    pub enum Predicate {
        /// One of these actors proposed the action.
        0 => ProposerIs(Members),
        /// A member proposed it.
        1 => ProposerIsMember,
        /// The node's owner proposed the action, and the owner stays the same.
        2 => OwnerIsProposer,
        /// The node's owner is an actor.
        3 => OwnerIsActor,
        /// The node's (new) owner has fewer nodes than this, including those in earlier open proposals.
        4 => ActorNodesFewerThan(u32),
        /// Evidence in the action proves that the node runs approved code.
        5 => CodeIsApproved,
        /// Evidence in the action proves that the node runs on an allowed platform.
        6 => TeeIsAllowed,
        /// The action is of one of these kinds.
        7 => KindIs(Set<ActionKind, LIST_MAX>),
        /// The new name has this suffix.
        8 => NameEndsWith(Name),
        /// The node's host is in this domain.
        9 => HostWithin(Name),
    }
}

tagged! {
    /// A condition on an action.
    pub enum Condition["condition", DEPTH_MAX] {
        /// This predicate holds.
        0 => Is(Predicate),
        /// All of these hold.
        1 => AllOf(List<Condition, LIST_MAX>),
        /// One of these holds.
        2 => AnyOf(List<Condition, LIST_MAX>),
        /// At least `k` of these hold.
        3 => AtLeast {
            /// The minimum number.
            k: u32,
            /// The conditions.
            of: List<Condition, LIST_MAX>,
        },
    }
}

/// The properties of an action that predicates use.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Subject {
    /// The node's owner after the action.
    pub owner: Option<ActorId>,
    /// The node's previous owner, if the owner changes.
    pub taken_from: Option<ActorId>,
    /// Whether the owner gets an additional node.
    pub adds_node: bool,
    /// Whether evidence in the action proves what the node runs. Proposals with evidence that violates the rules are refused.
    pub has_evidence: bool,
    /// The new name in the action.
    pub name: Option<Name>,
    /// The node's host.
    pub host: Option<String>,
}

/// The reason why a standing rule is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RuleRefused {
    /// The rule covers no kinds, or a part of its condition is empty or has an invalid threshold.
    #[error("the rule covers no kind of action, or its condition is empty or has an invalid threshold")]
    Empty,
    /// The condition is nested too deeply or has too many parts.
    #[error("the condition is nested deeper than {DEPTH_MAX} or has more than {PARTS_MAX} parts")]
    TooLarge,
    /// The constitution allows no automatic votes on this kind of action.
    #[error("the constitution allows no automatic votes on {kind}")]
    KindNotAllowed {
        /// The kind.
        kind: ActionKind,
    },
    /// The rule lacks a condition that the constitution requires.
    #[error("the constitution requires the condition {required} in rules for {kind}")]
    BeyondLimit {
        /// The kind.
        kind: ActionKind,
        /// The missing condition.
        required: Predicate,
    },
}

impl StandingRule {
    /// Checks the rule itself, and the limits of each kind that it covers.
    ///
    /// # Errors
    /// The first error.
    pub(crate) fn check(&self, limits: &BTreeMap<ActionKind, AutoVote>) -> Result<(), RuleRefused> {
        if self.kinds.is_empty() {
            return Err(RuleRefused::Empty);
        }
        self.condition.check_level(1, &mut 0)?;
        for kind in self.kinds.iter() {
            let limit = limits.get(kind).ok_or(RuleRefused::KindNotAllowed { kind: *kind })?;
            if let Some(required) = self.missing(limit) {
                return Err(RuleRefused::BeyondLimit { kind: *kind, required });
            }
        }
        Ok(())
    }

    fn missing(&self, limit: &AutoVote) -> Option<Predicate> {
        limit.require.iter().find(|required| !self.condition.implies(required)).cloned()
    }

    /// Whether the rule, registered at `seqno`, accepts this action. Consumes `steps`.
    pub(crate) fn accepts(&self, case: &Case<'_>, seqno: u64, steps: &mut usize) -> bool {
        self.kinds.contains(&case.kind) && self.condition.holds(case, seqno, steps)
    }
}

impl Condition {
    /// Whether the condition holds. Conditions have no negation, so running out of `steps` can only make a rule
    /// abstain.
    fn holds(&self, case: &Case<'_>, seqno: u64, steps: &mut usize) -> bool {
        if *steps == 0 {
            return false;
        }
        *steps -= 1;
        match self {
            Self::Is(predicate) => predicate.holds(case, seqno),
            Self::AllOf(of) => of.iter().all(|condition| condition.holds(case, seqno, steps)),
            Self::AnyOf(of) => of.iter().any(|condition| condition.holds(case, seqno, steps)),
            Self::AtLeast { k, of } => {
                let mut holding = 0;
                of.iter().any(|condition| {
                    holding += u32::from(condition.holds(case, seqno, steps));
                    holding >= *k
                })
            }
        }
    }

    /// Whether the condition holds only if `required` holds. The check is structural: it may miss an implication, but
    /// never reports a wrong one.
    pub fn implies(&self, required: &Predicate) -> bool {
        let implying = |of: &[Self]| of.iter().filter(|condition| condition.implies(required)).count();
        match self {
            Self::Is(predicate) => predicate.implies(required),
            Self::AllOf(of) => implying(of) >= 1,
            Self::AnyOf(of) => implying(of) == of.len(),
            // Any `k` of the parts must include one that implies it.
            Self::AtLeast { k, of } => of.len() - implying(of) < *k as usize,
        }
    }

    /// The protocol that has all kinds of actions that it names.
    pub(crate) fn protocol(&self) -> u32 {
        match self {
            Self::Is(predicate) => predicate.kinds().map(ActionKind::protocol).reduce(protocol::highest),
            Self::AllOf(of) | Self::AnyOf(of) | Self::AtLeast { of, .. } => {
                of.iter().map(Self::protocol).reduce(protocol::highest)
            }
        }
        .unwrap_or(protocol::FIRST)
    }

    fn check_level(&self, depth: usize, parts: &mut usize) -> Result<(), RuleRefused> {
        *parts += 1;
        if depth > DEPTH_MAX || *parts > PARTS_MAX {
            return Err(RuleRefused::TooLarge);
        }
        match self {
            Self::Is(_) => Ok(()),
            Self::AtLeast { k, of } if *k == 0 || *k as usize > of.len() => Err(RuleRefused::Empty),
            Self::AllOf(of) | Self::AnyOf(of) | Self::AtLeast { of, .. } => {
                if of.is_empty() {
                    return Err(RuleRefused::Empty);
                }
                of.iter().try_for_each(|condition| condition.check_level(depth + 1, parts))
            }
        }
    }
}

impl Predicate {
    /// The kinds of actions that it names.
    pub(crate) fn kinds(&self) -> impl Iterator<Item = ActionKind> {
        let kinds = if let Self::KindIs(kinds) = self { Some(kinds) } else { None };
        kinds.into_iter().flat_map(|kinds| kinds.iter().copied())
    }

    fn holds(&self, case: &Case<'_>, seqno: u64) -> bool {
        let Case { facts, subject, .. } = case;
        match self {
            // A new actor may have the key of a former one; the rule does not mean the new actor.
            Self::ProposerIs(Members(ids)) => {
                ids.contains(&case.proposer) && facts.since(&case.proposer).is_some_and(|since| since < seqno)
            }
            Self::ProposerIsMember => facts.is_member(&case.proposer),
            // A proposer that takes over a node is not its established owner.
            Self::OwnerIsProposer => subject.owner == Some(case.proposer) && subject.taken_from.is_none(),
            Self::OwnerIsActor => subject.owner.is_some_and(|owner| facts.is_actor(&owner)),
            Self::ActorNodesFewerThan(k) => {
                subject.owner.is_some_and(|owner| facts.node_count_of(&owner) + case.nodes_pending < *k)
            }
            Self::CodeIsApproved => case.code_is_approved,
            Self::TeeIsAllowed => case.tee_is_allowed,
            Self::KindIs(kinds) => kinds.contains(&case.kind),
            Self::NameEndsWith(end) => subject.name.as_ref().is_some_and(|name| name.as_str().ends_with(end.as_str())),
            Self::HostWithin(domain) => subject.host.as_ref().is_some_and(|host| is_within(host, domain.as_str())),
        }
    }

    /// Replaces the actor `from` by `to` everywhere.
    pub(crate) fn with_actor_replaced(&self, from: &ActorId, to: &ActorId) -> Self {
        match self {
            Self::ProposerIs(proposers) => Self::ProposerIs(proposers.with_replaced(from, to)),
            other => other.clone(),
        }
    }

    /// Whether the predicate can never hold.
    pub(crate) fn is_unsatisfiable(&self) -> bool {
        match self {
            Self::ProposerIs(Members(ids)) => ids.is_empty(),
            Self::ActorNodesFewerThan(k) => *k == 0,
            Self::KindIs(kinds) => kinds.is_empty(),
            _ => false,
        }
    }

    /// Whether this holds only if `other` holds.
    fn implies(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::ProposerIs(Members(some)), Self::ProposerIs(Members(all))) => some.is_subset(all),
            (Self::ActorNodesFewerThan(k), Self::ActorNodesFewerThan(limit)) => k <= limit,
            (Self::KindIs(some), Self::KindIs(all)) => some.is_subset(all),
            (Self::NameEndsWith(end), Self::NameEndsWith(limit)) => end.as_str().ends_with(limit.as_str()),
            (Self::HostWithin(domain), Self::HostWithin(limit)) => is_within(domain.as_str(), limit.as_str()),
            // A proposer is always an actor.
            (Self::OwnerIsProposer, Self::OwnerIsActor) => true,
            (this, other) => this == other,
        }
    }
}

/// The form in documents.
impl std::fmt::Display for Predicate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&short(self))
    }
}

/// Whether `host` is `domain` or a subdomain of it: `vn1.example.org` is within `example.org`, `elsewhere-example.org`
/// is not.
fn is_within(host: &str, domain: &str) -> bool {
    host.strip_suffix(domain).is_some_and(|before| before.is_empty() || before.ends_with('.'))
}

#[cfg(test)]
mod tests {
    use synod_types::{Decode, Encode};

    use super::*;

    fn is(predicate: Predicate) -> Condition {
        Condition::Is(predicate)
    }

    fn list(conditions: &[Condition]) -> List<Condition, LIST_MAX> {
        List::new(conditions.to_vec()).unwrap()
    }

    fn ids(ids: &[u8]) -> Predicate {
        Predicate::ProposerIs(Members(Set::new(ids.iter().map(|id| ActorId([*id; 32]))).unwrap()))
    }

    #[test]
    fn stricter_predicates_imply_looser_ones() {
        let name = |text: &str| Name::new(text).unwrap();
        let kinds = |kinds: &[ActionKind]| Predicate::KindIs(Set::new(kinds.iter().copied()).unwrap());
        let rows = [
            (Predicate::ActorNodesFewerThan(2), Predicate::ActorNodesFewerThan(3)),
            (ids(&[1]), ids(&[1, 2])),
            (kinds(&[ActionKind::AddNode]), kinds(&[ActionKind::AddNode, ActionKind::RemoveNode])),
            (Predicate::NameEndsWith(name("-eu-west")), Predicate::NameEndsWith(name("-west"))),
            (Predicate::HostWithin(name("eu.example.org")), Predicate::HostWithin(name("example.org"))),
            (Predicate::OwnerIsProposer, Predicate::OwnerIsActor),
        ];
        for (strict, loose) in rows {
            assert!(strict.implies(&loose) && strict.implies(&strict) && loose.implies(&loose), "{strict} and {loose}");
            assert!(!loose.implies(&strict), "{loose} and {strict}");
        }
        let host = Predicate::HostWithin(name("elsewhere-example.org"));
        assert!(!host.implies(&Predicate::HostWithin(name("example.org"))));
    }

    #[test]
    fn conditions_imply_what_every_branch_implies() {
        let (code, tee) = (is(Predicate::CodeIsApproved), is(Predicate::TeeIsAllowed));
        let member = is(Predicate::ProposerIsMember);
        let rows = [
            (code.clone(), true),
            (tee.clone(), false),
            (Condition::AllOf(list(&[tee.clone(), code.clone()])), true),
            (Condition::AnyOf(list(&[tee.clone(), code.clone()])), false),
            (Condition::AnyOf(list(&[code.clone(), Condition::AllOf(list(&[code.clone(), tee.clone()]))])), true),
            // Two of the three parts imply it, so any two parts include one; a single part may not.
            (Condition::AtLeast { k: 2, of: list(&[code.clone(), code.clone(), tee.clone()]) }, true),
            (Condition::AtLeast { k: 1, of: list(&[code.clone(), code.clone(), tee.clone()]) }, false),
            (Condition::AtLeast { k: 2, of: list(&[code.clone(), member.clone(), tee.clone()]) }, false),
            (Condition::AtLeast { k: 3, of: list(&[code, member, tee]) }, true),
        ];
        for (condition, expected) in rows {
            assert_eq!(condition.implies(&Predicate::CodeIsApproved), expected, "{condition:?}");
            assert_eq!(Condition::from_bytes(&condition.to_bytes()), Ok(condition));
        }
    }

    #[test]
    fn a_condition_without_parts_or_too_large_is_refused() {
        let one = || is(Predicate::OwnerIsActor);
        let nested = (0..DEPTH_MAX).fold(one(), |inner, _| Condition::AllOf(list(&[inner])));
        let rows = [
            (Condition::AllOf(list(&[])), RuleRefused::Empty),
            (Condition::AnyOf(list(&[])), RuleRefused::Empty),
            (Condition::AtLeast { k: 0, of: list(&[one()]) }, RuleRefused::Empty),
            (Condition::AtLeast { k: 2, of: list(&[one()]) }, RuleRefused::Empty),
            (Condition::AllOf(list(&vec![one(); LIST_MAX])), RuleRefused::TooLarge),
            (nested, RuleRefused::TooLarge),
        ];
        for (condition, expected) in rows {
            assert_eq!(condition.check_level(1, &mut 0), Err(expected), "{condition:?}");
        }
        let mut bytes = [1, 1, 0, 0, 0].repeat(1_000_000);
        bytes.extend([0, 1]);
        assert!(Condition::from_bytes(&bytes).is_err());
    }
}
