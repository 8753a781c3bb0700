//! Voting policies: which ballots accept a proposal.
//!
//! Policies are a fixed set of types and not a language, so that an audit gives the same result years later. Each
//! policy is monotone: one more acceptance never changes a verdict to rejection. A proposal is therefore rejected as
//! soon as not even the acceptance of all remaining members could satisfy the policy.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use synod_types::{ActorId, Threshold, encode_fields};

use crate::format::bounded::{List, Set};
use crate::format::macros::tagged;
use crate::limits::{DEPTH_MAX, LIST_MAX, PARTS_MAX};
use crate::proposals::tally::{Choice, Tally};

tagged! {
    /// A condition on the ballots of a proposal. `n` is the number of current members.
    #[derive(Default)]
    pub enum Policy["policy", DEPTH_MAX] {
        /// All `n` members accept.
        0 => Unanimous,
        /// More than half of `n` accept. The default.
        #[default]
        1 => Majority,
        /// At least this many accept.
        2 => MOfN(u32),
        /// One member accepts.
        3 => OneOfN,
        /// At least this fraction of `n`, rounded up, accepts.
        4 => Fraction {
            /// The numerator, at least 1.
            num: u32,
            /// The denominator, at least the numerator.
            den: u32,
        },
        /// Each of these members accepts.
        5 => Required(Members),
        /// All of these policies accept.
        6 => AllOf(List<Policy, LIST_MAX>),
        /// One of these policies accepts.
        7 => AnyOf(List<Policy, LIST_MAX>),
        /// At least `k` of these policies accept.
        8 => AtLeast {
            /// The minimum number.
            k: u32,
            /// The policies.
            of: List<Policy, LIST_MAX>,
        },
    }
}

/// Members by their ids.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(transparent)]
pub struct Members(pub Set<ActorId, LIST_MAX>);

impl Members {
    /// These members with `to` in the place of `from`.
    pub(crate) fn with_replaced(&self, from: &ActorId, to: &ActorId) -> Self {
        let renamed = self.0.iter().map(|id| if id == from { *to } else { *id });
        Self(Set::new(renamed).expect("at most as many as there were"))
    }
}

impl<'de> Deserialize<'de> for Members {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let texts: Vec<String> = Vec::deserialize(deserializer)?;
        let actors: Option<Vec<ActorId>> = texts.iter().map(|text| ActorId::from_hex(text)).collect();
        let actors = actors.ok_or_else(|| D::Error::custom("not an actor's id: 64 hexadecimal digits"))?;
        Set::new(actors).map(Self).map_err(D::Error::custom)
    }
}

encode_fields! { Members { 0 } }

tagged! {
    /// A policy's verdict on a tally.
    #[derive(Copy)]
    pub enum Verdict {
        /// The policy accepts.
        0 => Accepted,
        /// The policy cannot accept any more.
        1 => Rejected,
        /// The result depends on further ballots.
        2 => Open,
    }
}

/// The reason why a policy is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PolicyRefused {
    /// A threshold that is always met, or never.
    #[error("a threshold is between 1 and the number of what it counts")]
    Threshold,
    /// A combination or a list of required members is empty.
    #[error("a combination has at least one part")]
    Empty,
    /// The policy is nested too deeply or has too many parts.
    #[error("nested deeper than {DEPTH_MAX} or of more than {PARTS_MAX} parts")]
    TooLarge,
}

impl Policy {
    /// Evaluates this policy on `tally`.
    ///
    /// ```
    /// use synod_governance::{Choice, Policy, Tally, Verdict};
    /// use synod_types::ActorId;
    ///
    /// let tally = Tally::new([
    ///     (ActorId([1; 32]), Some(Choice::Accept)),
    ///     (ActorId([2; 32]), None),
    ///     (ActorId([3; 32]), Some(Choice::Reject)),
    /// ]);
    /// assert_eq!(Policy::OneOfN.evaluate(&tally), Verdict::Accepted);
    /// assert_eq!(Policy::Majority.evaluate(&tally), Verdict::Open);
    /// assert_eq!(Policy::Unanimous.evaluate(&tally), Verdict::Rejected);
    /// ```
    pub fn evaluate(&self, tally: &Tally) -> Verdict {
        let members = tally.members();
        match self {
            Self::Unanimous => counted(members, tally),
            Self::Majority => counted(Threshold::Ballots.of(members as usize) as u64, tally),
            Self::MOfN(m) => counted(u64::from(*m), tally),
            Self::OneOfN => counted(1, tally),
            Self::Fraction { num, den } => counted((members * u64::from(*num)).div_ceil(u64::from(*den).max(1)), tally),
            Self::Required(Members(required)) => {
                at_least(required.len(), required.iter().map(|id| member_verdict(tally.of(id))))
            }
            Self::AllOf(of) => at_least(of.len(), of.iter().map(|policy| policy.evaluate(tally))),
            Self::AnyOf(of) => at_least(1, of.iter().map(|policy| policy.evaluate(tally))),
            Self::AtLeast { k, of } => at_least(*k as usize, of.iter().map(|policy| policy.evaluate(tally))),
        }
    }

    /// Whether `members` could satisfy the policy if all of them accepted.
    pub fn is_reachable(&self, members: impl IntoIterator<Item = ActorId>) -> bool {
        self.evaluate(&Tally::of_all_accepting(members)) == Verdict::Accepted
    }

    /// Checks everything that does not depend on the current members.
    ///
    /// # Errors
    /// If a threshold is always or never met, or the policy is too large.
    pub fn check(&self) -> Result<(), PolicyRefused> {
        let mut parts = 0;
        self.check_level(1, &mut parts)
    }

    /// Replaces the required member `from` by `to` everywhere.
    #[must_use]
    pub fn with_member_replaced(&self, from: &ActorId, to: &ActorId) -> Self {
        let each = |of: &List<Self, LIST_MAX>| {
            List::new(of.iter().map(|policy| policy.with_member_replaced(from, to)).collect())
                .expect("as many as there were")
        };
        match self {
            Self::Required(required) => Self::Required(required.with_replaced(from, to)),
            Self::AllOf(of) => Self::AllOf(each(of)),
            Self::AnyOf(of) => Self::AnyOf(each(of)),
            Self::AtLeast { k, of } => Self::AtLeast { k: *k, of: each(of) },
            other => other.clone(),
        }
    }

    fn check_level(&self, depth: usize, parts: &mut usize) -> Result<(), PolicyRefused> {
        *parts += 1;
        if depth > DEPTH_MAX || *parts > PARTS_MAX {
            return Err(PolicyRefused::TooLarge);
        }
        match self {
            Self::Unanimous | Self::Majority | Self::OneOfN => Ok(()),
            Self::MOfN(0) => Err(PolicyRefused::Threshold),
            Self::MOfN(_) => Ok(()),
            Self::Fraction { num, den } if *num == 0 || num > den => Err(PolicyRefused::Threshold),
            Self::Fraction { .. } => Ok(()),
            Self::Required(Members(required)) if required.is_empty() => Err(PolicyRefused::Empty),
            Self::Required(_) => Ok(()),
            Self::AtLeast { k, of } if *k == 0 || *k as usize > of.len() => Err(PolicyRefused::Threshold),
            Self::AllOf(of) | Self::AnyOf(of) | Self::AtLeast { of, .. } => {
                if of.is_empty() {
                    return Err(PolicyRefused::Empty);
                }
                of.iter().try_for_each(|policy| policy.check_level(depth + 1, parts))
            }
        }
    }
}

/// The verdict if `needed` members must accept.
fn counted(needed: u64, tally: &Tally) -> Verdict {
    let (accepting, possible) = (tally.accepting(), tally.members() - tally.rejecting());
    verdict(needed, accepting, possible)
}

fn at_least(needed: usize, verdicts: impl Iterator<Item = Verdict>) -> Verdict {
    let (mut accepted, mut possible) = (0, 0);
    for verdict in verdicts {
        accepted += u64::from(verdict == Verdict::Accepted);
        possible += u64::from(verdict != Verdict::Rejected);
    }
    verdict(needed as u64, accepted, possible)
}

fn verdict(needed: u64, accepted: u64, possible: u64) -> Verdict {
    if accepted >= needed {
        Verdict::Accepted
    } else if possible < needed {
        Verdict::Rejected
    } else {
        Verdict::Open
    }
}

/// The verdict of one required member. Non-members cannot accept.
fn member_verdict(choice: Option<Option<Choice>>) -> Verdict {
    match choice {
        Some(Some(Choice::Accept)) => Verdict::Accepted,
        Some(None) => Verdict::Open,
        Some(Some(Choice::Reject)) | None => Verdict::Rejected,
    }
}

/// A short description of the policy.
impl std::fmt::Display for Policy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let each = |of: &[Self]| of.iter().map(Self::to_string).collect::<Vec<_>>().join(", ");
        match self {
            Self::Unanimous => f.write_str("unanimous"),
            Self::Majority => f.write_str("majority"),
            Self::MOfN(m) => write!(f, "{m} of all members"),
            Self::OneOfN => f.write_str("one of all members"),
            Self::Fraction { num, den } => write!(f, "{num}/{den} of all members"),
            Self::Required(Members(required)) => {
                let ids: Vec<_> = required.iter().map(|id| id.to_hex()[..16].to_owned()).collect();
                write!(f, "required({})", ids.join(", "))
            }
            Self::AllOf(of) => write!(f, "all of ({})", each(of)),
            Self::AnyOf(of) => write!(f, "any of ({})", each(of)),
            Self::AtLeast { k, of } => write!(f, "at least {k} of ({})", each(of)),
        }
    }
}

#[cfg(test)]
mod tests {
    use synod_types::{Decode, Encode};

    use super::*;

    fn id(n: u8) -> ActorId {
        ActorId([n; 32])
    }

    /// Builds a tally with one member per letter: `a` accepts, `r` rejects, others have not voted.
    fn tally(said: &str) -> Tally {
        Tally::new((1..).zip(said.chars()).map(|(n, c)| {
            (
                id(n),
                match c {
                    'a' => Some(Choice::Accept),
                    'r' => Some(Choice::Reject),
                    _ => None,
                },
            )
        }))
    }

    fn required(ids: &[u8]) -> Policy {
        Policy::Required(Members(Set::new(ids.iter().map(|n| id(*n))).unwrap()))
    }

    fn list(policies: Vec<Policy>) -> List<Policy, LIST_MAX> {
        List::new(policies).unwrap()
    }

    #[test]
    fn each_policy_evaluates_as_documented() {
        use Policy::*;
        use Verdict::{Accepted, Open, Rejected};
        let both = || list(vec![OneOfN, required(&[3])]);
        let rows = [
            (Unanimous, "aaa", Accepted),
            (Unanimous, "aa-", Open),
            (Unanimous, "aar", Rejected),
            (Majority, "aa-", Accepted),
            (Majority, "aa--", Open),
            (Majority, "aarr", Rejected),
            (Majority, "a-rr", Rejected),
            (MOfN(3), "aaa-", Accepted),
            (MOfN(3), "aar-", Open),
            (MOfN(3), "aarr", Rejected),
            (MOfN(3), "aa", Rejected),
            (OneOfN, "a---", Accepted),
            (OneOfN, "rrr-", Open),
            (OneOfN, "rrrr", Rejected),
            (Fraction { num: 2, den: 3 }, "aa-", Accepted),
            (Fraction { num: 2, den: 3 }, "aa--", Open),
            (Fraction { num: 2, den: 3 }, "aaa-", Accepted),
            (Fraction { num: 1, den: 1 }, "aa-", Open),
            (required(&[1, 3]), "a-a", Accepted),
            (required(&[1, 3]), "aa-", Open),
            (required(&[1, 3]), "aar", Rejected),
            (required(&[9]), "aaa", Rejected),
            (AllOf(both()), "--a", Accepted),
            (AllOf(both()), "a--", Open),
            (AllOf(both()), "a-r", Rejected),
            (AnyOf(both()), "a-r", Accepted),
            (AnyOf(both()), "r-r", Open),
            (AnyOf(both()), "rrr", Rejected),
            (AtLeast { k: 2, of: list(vec![required(&[1]), required(&[2]), required(&[3])]) }, "a-a", Accepted),
            (AtLeast { k: 2, of: list(vec![required(&[1]), required(&[2]), required(&[3])]) }, "r-a", Open),
            (AtLeast { k: 2, of: list(vec![required(&[1]), required(&[2]), required(&[3])]) }, "r-r", Rejected),
        ];
        for (policy, said, expected) in rows {
            assert_eq!(policy.evaluate(&tally(said)), expected, "{policy} on {said}");
            assert_eq!(Policy::from_bytes(&policy.to_bytes()), Ok(policy));
        }
    }

    #[test]
    fn trivial_and_impossible_policies_are_refused() {
        use PolicyRefused::{Empty, Threshold, TooLarge};
        let nested = (0..DEPTH_MAX).fold(Policy::OneOfN, |inner, _| Policy::AllOf(list(vec![inner])));
        let rows = [
            (Policy::MOfN(0), Threshold),
            (Policy::Fraction { num: 0, den: 2 }, Threshold),
            (Policy::Fraction { num: 3, den: 2 }, Threshold),
            (Policy::Fraction { num: 0, den: 0 }, Threshold),
            (required(&[]), Empty),
            (Policy::AllOf(list(vec![])), Empty),
            (Policy::AnyOf(list(vec![])), Empty),
            (Policy::AtLeast { k: 0, of: list(vec![Policy::OneOfN]) }, Threshold),
            (Policy::AtLeast { k: 2, of: list(vec![Policy::OneOfN]) }, Threshold),
            (Policy::AnyOf(list(vec![Policy::OneOfN; LIST_MAX])), TooLarge),
            (nested, TooLarge),
        ];
        for (policy, expected) in rows {
            assert_eq!(policy.check(), Err(expected), "{policy}");
        }
        assert_eq!(Policy::default().check(), Ok(()));
    }

    #[test]
    fn deeply_nested_encodings_are_refused() {
        let mut bytes = [6, 1, 0, 0, 0].repeat(1_000_000);
        bytes.push(1);
        assert!(Policy::from_bytes(&bytes).is_err());
    }

    #[test]
    fn a_threshold_above_the_members_is_unreachable() {
        let members = || (1..=3).map(id);
        for (policy, reachable) in
            [(Policy::MOfN(3), true), (Policy::MOfN(4), false), (required(&[3]), true), (required(&[4]), false)]
        {
            assert_eq!(policy.is_reachable(members()), reachable, "{policy}");
        }
        assert!(!Policy::Majority.is_reachable([]));
    }

    #[test]
    fn a_replaced_member_is_required_under_its_new_id() {
        let policy = Policy::AllOf(list(vec![required(&[1, 2]), Policy::Majority]));
        let expected = Policy::AllOf(list(vec![required(&[2, 9]), Policy::Majority]));
        assert_eq!(policy.with_member_replaced(&id(1), &id(9)), expected);
    }
}
