//! Random histories of a network, compared with a simple model.
//!
//! The model shares no code with the crate. It evaluates policies by enumeration, uses plain maps, and has no
//! encodings, signatures or counters. After every request, both must agree on its acceptance (or its error code), on
//! every proposal's status, and on members, policies and nodes. At the end, all accepted requests are executed again
//! from genesis.

mod life;
mod steps;

use std::collections::{BTreeMap, BTreeSet};

use synod_governance::bounded::Set;
use synod_governance::*;
use synod_types::NodeId;

use crate::world::{Org, new_node};

const ORGS: usize = 6;
const NAMES: [&str; ORGS] = ["Alpha", "Beta", "Gamma", "Delta", "Epsilon", "Zeta"];

#[derive(Clone, Debug, PartialEq)]
enum MPolicy {
    All,
    Most,
    Count(usize),
    TwoThirds,
    Needs(usize),
    Both(Box<MPolicy>, Box<MPolicy>),
    Either(Box<MPolicy>, Box<MPolicy>),
}

impl MPolicy {
    /// Whether these members' acceptance is enough.
    fn satisfied(&self, members: &BTreeSet<usize>, yes: &BTreeSet<usize>) -> bool {
        match self {
            Self::All => yes == members,
            Self::Most => yes.len() > members.len() - yes.len(),
            Self::Count(count) => yes.len() >= *count,
            Self::TwoThirds => 3 * yes.len() >= 2 * members.len(),
            Self::Needs(who) => yes.contains(who),
            Self::Both(a, b) => a.satisfied(members, yes) && b.satisfied(members, yes),
            Self::Either(a, b) => a.satisfied(members, yes) || b.satisfied(members, yes),
        }
    }

    fn real(&self, orgs: &[Org]) -> Policy {
        let two = |a: &Self, b: &Self| bounded::List::new(vec![a.real(orgs), b.real(orgs)]).unwrap();
        match self {
            Self::All => Policy::Unanimous,
            Self::Most => Policy::Majority,
            Self::Count(count) => Policy::MOfN(*count as u32),
            Self::TwoThirds => Policy::Fraction { num: 2, den: 3 },
            Self::Needs(who) => Policy::Required(Members(Set::new([orgs[*who].id()]).unwrap())),
            Self::Both(a, b) => Policy::AllOf(two(a, b)),
            Self::Either(a, b) => Policy::AnyOf(two(a, b)),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    AddMember,
    RemoveMember,
    AddParticipant,
    RemoveParticipant,
    AddNode,
    RemoveNode,
    SetPolicy,
}

const KINDS: [(Kind, ActionKind); 7] = [
    (Kind::AddMember, ActionKind::AddMember),
    (Kind::RemoveMember, ActionKind::RemoveMember),
    (Kind::AddParticipant, ActionKind::AddParticipant),
    (Kind::RemoveParticipant, ActionKind::RemoveParticipant),
    (Kind::AddNode, ActionKind::AddNode),
    (Kind::RemoveNode, ActionKind::RemoveNode),
    (Kind::SetPolicy, ActionKind::SetPolicy),
];

#[derive(Clone, Debug)]
enum MAction {
    AddMember(usize),
    RemoveMember(usize),
    AddParticipant(usize),
    RemoveParticipant(usize),
    AddNode(usize),
    RemoveNode(u64),
    SetPolicy(Option<Kind>, Option<MPolicy>),
}

impl MAction {
    fn kind(&self) -> Kind {
        match self {
            Self::AddMember(_) => Kind::AddMember,
            Self::RemoveMember(_) => Kind::RemoveMember,
            Self::AddParticipant(_) => Kind::AddParticipant,
            Self::RemoveParticipant(_) => Kind::RemoveParticipant,
            Self::AddNode(_) => Kind::AddNode,
            Self::RemoveNode(_) => Kind::RemoveNode,
            Self::SetPolicy(..) => Kind::SetPolicy,
        }
    }

    /// The action. `label` names a new node.
    fn real(&self, orgs: &[Org], label: &str) -> Action {
        let remove = |who: &usize| RemoveActor { id: orgs[*who].id() };
        match self {
            Self::AddMember(who) => Action::AddMember(orgs[*who].add()),
            Self::RemoveMember(who) => Action::RemoveMember(remove(who)),
            Self::AddParticipant(who) => Action::AddParticipant(orgs[*who].add()),
            Self::RemoveParticipant(who) => Action::RemoveParticipant(remove(who)),
            Self::AddNode(owner) => Action::AddNode(new_node(label, orgs[*owner].id())),
            Self::RemoveNode(slot) => Action::RemoveNode(RemoveNode { node: NodeId(*slot) }),
            Self::SetPolicy(kind, policy) => {
                let kind = kind.map(|kind| KINDS.iter().find(|(model, _)| *model == kind).unwrap().1);
                Action::SetPolicy(SetPolicy { kind, value: policy.as_ref().map(|policy| policy.real(orgs)) })
            }
        }
    }
}

/// The model's constitution.
#[derive(Clone, Debug)]
struct Rules {
    /// An actor, its role, and the request that added it.
    actors: BTreeMap<usize, (bool, u64)>,
    nodes: BTreeMap<u64, usize>,
    slots: u64,
    policies: BTreeMap<Option<Kind>, MPolicy>,
}

impl Rules {
    fn members(&self) -> BTreeSet<usize> {
        self.actors.iter().filter(|(_, (is_member, _))| *is_member).map(|(who, _)| *who).collect()
    }

    fn policy(&self, kind: Option<Kind>) -> MPolicy {
        let default = self.policies.get(&None).cloned().unwrap_or(MPolicy::Most);
        self.policies.get(&kind).cloned().unwrap_or(default)
    }

    /// The constitution after these actions; `None` if one of them, or the result, is invalid.
    fn after(&self, actions: &[MAction], now: u64) -> Option<Self> {
        let mut rules = self.clone();
        for action in actions {
            let possible = match action {
                MAction::AddMember(who) => rules.actors.insert(*who, (true, now)).is_none(),
                MAction::AddParticipant(who) => rules.actors.insert(*who, (false, now)).is_none(),
                MAction::RemoveMember(who) => rules.actors.remove(who).is_some_and(|(is_member, _)| is_member),
                MAction::RemoveParticipant(who) => rules.actors.remove(who).is_some_and(|(is_member, _)| !is_member),
                MAction::AddNode(owner) => {
                    rules.slots += 1;
                    rules.nodes.insert(rules.slots, *owner);
                    rules.actors.contains_key(owner)
                }
                MAction::RemoveNode(slot) => rules.nodes.remove(slot).is_some(),
                MAction::SetPolicy(kind, policy) => match policy {
                    Some(policy) => rules.policies.insert(*kind, policy.clone()).as_ref() != Some(policy),
                    None => rules.policies.remove(kind).is_some(),
                },
            };
            if !possible {
                return None;
            }
        }
        let members = rules.members();
        let reachable = rules.policies.values().all(|policy| policy.satisfied(&members, &members));
        let owned = rules.nodes.values().all(|owner| rules.actors.contains_key(owner));
        let (before, kept) =
            (self.nodes.len(), self.nodes.keys().filter(|slot| rules.nodes.contains_key(slot)).count());
        let enough_stay = if before == 2 { kept >= 1 } else { kept > before / 2 };
        (!members.is_empty() && reachable && owned && enough_stay).then_some(rules)
    }
}

#[derive(Clone, Debug)]
struct MProposal {
    proposer: usize,
    actions: Vec<MAction>,
    votes: BTreeMap<usize, (bool, u64)>,
    status: Status,
    expires: Option<u64>,
}

#[derive(Clone, Debug)]
struct Model {
    rules: Rules,
    proposals: Vec<MProposal>,
    now: u64,
    time: u64,
}

impl Model {
    fn status(&self, place: usize) -> Status {
        let proposal = &self.proposals[place];
        let is_over = proposal.expires.is_some_and(|expires| expires <= self.time);
        if proposal.status == Status::Open && is_over { Status::Expired } else { proposal.status }
    }

    fn propose(&mut self, who: usize, actions: &[MAction], expires: Option<u64>) -> Result<(), &'static str> {
        let Some((is_member, _)) = self.rules.actors.get(&who) else { return Err("NotAnActor") };
        let is_own = |action: &MAction| match action {
            MAction::AddNode(owner) => *owner == who,
            MAction::RemoveNode(slot) => self.rules.nodes.get(slot) == Some(&who),
            _ => false,
        };
        if !is_member && !actions.iter().all(is_own) {
            return Err("MayNotPropose");
        }
        self.rules.after(actions, self.now).ok_or("Actions")?;
        let actions = actions.to_vec();
        self.proposals.push(MProposal {
            proposer: who,
            actions,
            votes: BTreeMap::new(),
            status: Status::Open,
            expires,
        });
        Ok(())
    }

    fn vote(&mut self, who: usize, place: usize, yes: bool) -> Result<(), &'static str> {
        if !self.rules.members().contains(&who) {
            return Err("NotAMember");
        }
        if self.status(place) != Status::Open {
            return Err("ProposalClosed");
        }
        let since = self.rules.actors[&who].1;
        let before = self.proposals[place].votes.insert(who, (yes, self.now));
        let same = before.is_some_and(|(said, when)| said == yes && when > since);
        self.decide(place);
        if same && self.proposals[place].status == Status::Open {
            self.proposals[place].votes.insert(who, before.unwrap());
            return Err("AlreadyVoted");
        }
        Ok(())
    }

    fn decide(&mut self, place: usize) {
        let proposal = &self.proposals[place];
        let members = self.rules.members();
        let said = |choice| -> BTreeSet<usize> {
            let counts = |who: &usize, when: u64| members.contains(who) && when > self.rules.actors[who].1;
            let votes = proposal.votes.iter();
            votes.filter(|(who, (yes, when))| *yes == choice && counts(who, *when)).map(|(who, _)| *who).collect()
        };
        let (yes, no) = (said(true), said(false));
        let possible: BTreeSet<usize> = members.difference(&no).copied().collect();
        let mut deciders = Vec::new();
        for action in &proposal.actions {
            deciders.push(self.rules.policy(Some(action.kind())));
            if let MAction::SetPolicy(kind, _) = action {
                deciders.push(self.rules.policy(*kind));
            }
        }
        let status = if !deciders.iter().all(|policy| policy.satisfied(&members, &possible)) {
            Status::Rejected
        } else if deciders.iter().all(|policy| policy.satisfied(&members, &yes)) {
            match self.rules.after(&proposal.actions, self.now) {
                Some(after) => {
                    self.abandon(place, &after);
                    self.rules = after;
                    Status::Accepted
                }
                None => Status::Failed,
            }
        } else {
            Status::Open
        };
        self.proposals[place].status = status;
    }

    /// A removal abandons the actor's proposals, even if the actor is added again at once.
    fn abandon(&mut self, deciding: usize, after: &Rules) {
        for place in (0..self.proposals.len()).filter(|place| *place != deciding) {
            let proposer = self.proposals[place].proposer;
            let stays = after.actors.get(&proposer) == self.rules.actors.get(&proposer);
            if !stays && self.status(place) == Status::Open {
                self.proposals[place].status = Status::Abandoned;
            }
        }
    }

    fn withdraw(&mut self, who: usize, place: usize) -> Result<(), &'static str> {
        if !self.rules.actors.contains_key(&who) {
            return Err("NotAnActor");
        }
        if self.status(place) != Status::Open {
            return Err("ProposalClosed");
        }
        if self.proposals[place].proposer != who {
            return Err("NotTheProposer");
        }
        self.proposals[place].status = Status::Withdrawn;
        Ok(())
    }
}
