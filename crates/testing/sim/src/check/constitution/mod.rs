//! A simple model of the constitution, which checks each governance transaction in the ledger.
//!
//! Nodes and audits execute the same code, so they agree on a wrong decision too. The model follows the manual instead. It reads the
//! actors and their policies from the tables before a transaction, but keeps its own record of proposals, ballots and standing rules,
//! and does its own counting.

pub(crate) mod policies;
mod statements;

use std::collections::{BTreeMap, BTreeSet};

use synod_governance::entries::Proposers;
use synod_governance::statement::{proposal_digest, rule_digest};
use synod_governance::{
    Action, ActionKind, BallotBody, Choice, Condition, Constitution, Event, Predicate, ProposalBody, ProposalId,
    Request, Role, RuleBody, RuleRemovalBody, StandingRule, Status, Tables, WithdrawalBody,
};
use synod_kv::State;
use synod_node::Audited;
use synod_types::{ActorId, Digest, Time};

use self::policies::{Support, is_carried, is_satisfied, members_of, policy_in_force};
use self::statements::{Key, Signer, open};
use super::{Checked, violated};
use crate::governor::READABLE;

/// What the transactions so far have said.
#[derive(Debug)]
pub struct Model {
    network: Digest,
    open: BTreeMap<ProposalId, OpenProposal>,
    /// The digests of all proposals that were ever submitted.
    submitted: BTreeSet<Digest>,
    rules: BTreeMap<(Key, Digest), StandingRule>,
    rule_counters: BTreeMap<Key, u64>,
}

#[derive(Debug)]
struct OpenProposal {
    digest: Digest,
    actions: Vec<Action>,
    proposer: ActorId,
    /// `None` once the proposer has lost the key with which it has proposed.
    proposer_key: Option<Key>,
    expires: Option<u64>,
    ballots: BTreeMap<Key, Choice>,
    /// The last counter of each key. It outlasts a removal.
    counters: BTreeMap<Key, u64>,
    /// The standing rules at the time of the proposal.
    rules: Vec<(Key, Digest)>,
    /// Whether members have since accepted an action of one of its kinds. It may then fail before its last ballot.
    is_overtaken: bool,
}

impl Model {
    /// The model of a network after its genesis block.
    pub const fn new(network: Digest) -> Self {
        Self {
            network,
            open: BTreeMap::new(),
            submitted: BTreeSet::new(),
            rules: BTreeMap::new(),
            rule_counters: BTreeMap::new(),
        }
    }

    /// Checks the transaction that leads from the first of these `states` to the second. Returns the actions that it has accepted.
    ///
    /// # Errors
    /// If the constitution does not allow it.
    pub fn check(&mut self, states: [&State; 2], transaction: &Audited) -> Checked<Vec<Action>> {
        let [before, after] = states.map(|state| Tables::new(state));
        let Some((caller, request)) = &transaction.asked else { return Ok(Vec::new()) };
        let voted_on = self.note_request(before, *caller, request, transaction)?;
        let mut accepted = Vec::new();
        for event in &transaction.events {
            match event {
                Event::Proposed { id, .. } if !self.open.contains_key(id) => self.note_proposal_of_node(after, *id),
                Event::Closed { id, decision }
                    if decision.status == Status::Withdrawn && !matches!(request, Request::Withdraw(_)) =>
                {
                    return violated("only its proposer withdraws a proposal", format!("proposal {id}"));
                }
                Event::Closed { id, decision } => {
                    accepted.extend(self.close(before, *id, decision.status, transaction.time)?);
                }
                _ => {}
            }
        }
        if let Some(proposal) = voted_on.and_then(|id| self.open.get(&id)) {
            proposal.check_still_open(before)?;
        }
        let needs_no_vote = request.is_for_nodes() || matches!(request, Request::Recover(_));
        if accepted.is_empty() && !needs_no_vote {
            check_unchanged(states)?;
        }
        check_able_to_decide(after)?;
        self.forget_former_keys(before, after);
        for proposal in self.open.values_mut() {
            proposal.is_overtaken |= proposal.actions.iter().any(|own| accepted.iter().any(|it| overtakes(it, own)));
        }
        Ok(accepted)
    }

    /// Returns the proposal, if the request is a ballot.
    fn note_request(
        &mut self,
        tables: Tables<'_>,
        caller: ActorId,
        request: &Request,
        transaction: &Audited,
    ) -> Checked<Option<ProposalId>> {
        let network = self.network;
        match request {
            Request::Propose(statement) => {
                let (body, signer) = open(tables, network, caller, statement)?;
                let id = transaction.proposal.expect("a proposal in the ledger has an ID");
                self.note_proposal(tables, id, body, signer, transaction.time)?;
            }
            Request::Vote(statement) => {
                let (ballot, signer) = open::<BallotBody>(tables, network, caller, statement)?;
                self.note_ballot(&ballot, signer)?;
                return Ok(Some(ballot.proposal));
            }
            Request::Withdraw(statement) => {
                let (withdrawal, signer) = open::<WithdrawalBody>(tables, network, caller, statement)?;
                if self.named(withdrawal.proposal, withdrawal.digest)?.proposer != signer.id {
                    return violated("only its proposer withdraws a proposal", format!("{signer:?} does"));
                }
            }
            Request::SetStandingRule(statement) => {
                let (RuleBody { rule, counter }, signer) = open(tables, network, caller, statement)?;
                raise_counter(&mut self.rule_counters, signer, counter)?;
                self.rules.insert((signer.key, rule_digest(&rule)), rule);
            }
            Request::RemoveStandingRule(statement) => {
                let (RuleRemovalBody { rule, counter }, signer) = open(tables, network, caller, statement)?;
                raise_counter(&mut self.rule_counters, signer, counter)?;
                self.rules.remove(&(signer.key, rule));
            }
            _ => {}
        }
        Ok(None)
    }

    fn note_proposal(
        &mut self,
        tables: Tables<'_>,
        id: ProposalId,
        body: ProposalBody,
        signer: Signer,
        time: Time,
    ) -> Checked {
        let digest = proposal_digest(&self.network, &body);
        if body.proposer != signer.id || !self.submitted.insert(digest) {
            return violated("only its proposer submits a proposal, and only once", format!("proposal {id}"));
        }
        if let Some(action) = body.actions.iter().find(|action| !may_propose(tables, signer, action)) {
            return violated("participants propose only what concerns themselves", format!("{action:?}"));
        }
        let default_seconds = tables.settings().expect(READABLE).proposal_expiry_seconds;
        let proposal = OpenProposal {
            digest,
            actions: body.actions.to_vec(),
            proposer: signer.id,
            proposer_key: Some(signer.key),
            expires: body.expires.or(default_seconds.map(|seconds| time.0 + seconds * 1_000_000)),
            ballots: BTreeMap::new(),
            counters: BTreeMap::new(),
            rules: self.rules.keys().copied().collect(),
            is_overtaken: false,
        };
        self.open.insert(id, proposal);
        Ok(())
    }

    /// A conviction opens a proposal without a statement.
    fn note_proposal_of_node(&mut self, tables: Tables<'_>, id: ProposalId) {
        let opened = tables.proposal(id).expect(READABLE).expect("the transaction has opened it");
        let proposal = OpenProposal {
            digest: opened.digest,
            actions: opened.actions.to_vec(),
            proposer: opened.proposer,
            proposer_key: Key::of(tables, &opened.proposer),
            expires: None,
            ballots: BTreeMap::new(),
            counters: BTreeMap::new(),
            rules: Vec::new(),
            is_overtaken: false,
        };
        self.open.insert(id, proposal);
    }

    fn note_ballot(&mut self, ballot: &BallotBody, signer: Signer) -> Checked {
        let proposal = self.named(ballot.proposal, ballot.digest)?;
        raise_counter(&mut proposal.counters, signer, ballot.counter)?;
        proposal.ballots.insert(signer.key, ballot.choice);
        Ok(())
    }

    fn named(&mut self, id: ProposalId, digest: Digest) -> Checked<&mut OpenProposal> {
        match self.open.get_mut(&id) {
            Some(proposal) if proposal.digest == digest => Ok(proposal),
            _ => violated("a statement counts only for the open proposal that it names", format!("proposal {id}")),
        }
    }

    /// Returns the actions of the proposal, if it is accepted.
    fn close(&mut self, tables: Tables<'_>, id: ProposalId, status: Status, time: Time) -> Checked<Vec<Action>> {
        let Some(proposal) = self.open.remove(&id) else {
            return violated("a proposal is closed once", format!("proposal {id} is {status:?}"));
        };
        let has_expired = proposal.expires.is_some_and(|expires| expires <= time.0);
        let is_allowed = match status {
            Status::Failed if proposal.is_overtaken => true,
            Status::Accepted | Status::Failed => {
                let support = proposal.support(tables, |key| self.has_accepting_rule(tables, &proposal, key));
                is_carried(tables, &proposal.actions, &support) && !has_expired && proposal.proposer_key.is_some()
            }
            Status::Rejected => !is_carried(tables, &proposal.actions, &proposal.possible_support(tables)),
            Status::Expired => has_expired,
            Status::Abandoned => proposal.proposer_key.is_none(),
            Status::Withdrawn | Status::Open => status == Status::Withdrawn,
        };
        if !is_allowed {
            let seen = format!("proposal {id} is {status:?} among {} members: {proposal:?}", members_of(tables).len());
            return violated("the constitution allows each decision", seen);
        }
        Ok(if status == Status::Accepted { proposal.actions } else { Vec::new() })
    }

    /// Whether a rule of the member with `key` has voted for the proposal, and may still do so.
    fn has_accepting_rule(&self, tables: Tables<'_>, proposal: &OpenProposal, key: Key) -> bool {
        let registered =
            proposal.rules.iter().filter(|(owner, _)| *owner == key).filter_map(|rule| self.rules.get(rule));
        registered.into_iter().any(|rule| {
            let covers = |action: &Action| {
                rule.kinds.contains(&action.kind()) && tables.auto_vote(action.kind()).expect(READABLE).is_some()
            };
            proposal.actions.iter().all(covers) && may_hold(&rule.condition, tables, proposal.proposer)
        })
    }

    /// A key that leaves the network loses its proposals, ballots and rules, even if it returns within the same decision.
    fn forget_former_keys(&mut self, before: Tables<'_>, after: Tables<'_>) {
        let lasting_key = |actor: &ActorId| {
            let since = |tables: Tables<'_>| tables.actor(actor).expect(READABLE).map(|entry| entry.since);
            Key::of(after, actor).filter(|_| since(before) == since(after))
        };
        let members: BTreeSet<_> = members_of(after).iter().filter_map(lasting_key).collect();
        self.rules.retain(|(key, _), _| members.contains(key));
        for proposal in self.open.values_mut() {
            proposal.ballots.retain(|key, _| members.contains(key));
            proposal.proposer_key.take_if(|key| lasting_key(&proposal.proposer) != Some(*key));
        }
    }
}

impl OpenProposal {
    /// The support by signed ballots, and by the rules of those members for whose key `has_rule` is true.
    fn support(&self, tables: Tables<'_>, has_rule: impl Fn(Key) -> bool) -> Support {
        let signed = self.members_where(tables, |_, choice| choice == Some(Choice::Accept));
        let automatic = self.members_where(tables, |key, choice| choice.is_none() && has_rule(key));
        Support { accepting: &signed | &automatic, consenting: self.with_proposer(&signed), signed }
    }

    /// The support if all members without a rejecting ballot signed an accepting one.
    fn possible_support(&self, tables: Tables<'_>) -> Support {
        let signed = self.members_where(tables, |_, choice| choice != Some(Choice::Reject));
        Support { accepting: signed.clone(), consenting: self.with_proposer(&signed), signed }
    }

    fn members_where(&self, tables: Tables<'_>, holds: impl Fn(Key, Option<Choice>) -> bool) -> BTreeSet<ActorId> {
        let mut members = members_of(tables);
        members.retain(|member| Key::of(tables, member).is_some_and(|key| holds(key, self.ballots.get(&key).copied())));
        members
    }

    /// The proposer agrees by its proposal, unless it has rejected it since.
    fn with_proposer(&self, members: &BTreeSet<ActorId>) -> BTreeSet<ActorId> {
        let mut consenting = members.clone();
        if self.proposer_key.is_some_and(|key| self.ballots.get(&key) != Some(&Choice::Reject)) {
            consenting.insert(self.proposer);
        }
        consenting
    }

    /// Checks that the ballots decide nothing yet.
    fn check_still_open(&self, tables: Tables<'_>) -> Checked {
        let is_decided = is_carried(tables, &self.actions, &self.support(tables, |_| false))
            || !is_carried(tables, &self.actions, &self.possible_support(tables));
        if is_decided {
            return violated("a ballot that decides a proposal closes it", format!("{self:?}"));
        }
        Ok(())
    }
}

/// Whether `accepted` may have changed the setting that `proposed` replaces. A new ID of a member changes the rules that name it.
fn overtakes(accepted: &Action, proposed: &Action) -> bool {
    let changes_id = matches!(accepted, Action::ResetMember(_) | Action::LinkActor(_));
    accepted.kind() == proposed.kind() || changes_id
}

fn raise_counter(counters: &mut BTreeMap<Key, u64>, signer: Signer, counter: u64) -> Checked {
    let last = counters.insert(signer.key, counter).unwrap_or(0);
    if signer.role != Role::Member || counter <= last {
        return violated("only members vote, and never by a replay", format!("{signer:?} with {counter} after {last}"));
    }
    Ok(())
}

fn may_propose(tables: Tables<'_>, signer: Signer, action: &Action) -> bool {
    let subject = match action {
        Action::ReplaceMember(replace) | Action::ReplaceParticipant(replace) | Action::ResetMember(replace) => {
            Some(replace.id)
        }
        Action::RemoveMember(remove) | Action::RemoveParticipant(remove) => Some(remove.id),
        Action::RemoveNode(remove) => tables.node(remove.node).expect(READABLE).map(|node| node.owner),
        Action::AddNode(add) => Some(add.owner),
        _ => None,
    };
    let is_open_to_all = tables.proposers_of(action.kind()).expect(READABLE) == Proposers::Actors;
    let may_be_renewal = action.kind() == ActionKind::ReplaceParticipant;
    signer.role == Role::Member || (is_open_to_all || may_be_renewal) && subject.is_none_or(|id| id == signer.id)
}

/// Whether a rule's condition holds for this proposer. Predicates about anything else count as true.
fn may_hold(condition: &Condition, tables: Tables<'_>, proposer: ActorId) -> bool {
    let holding = |parts: &[Condition]| parts.iter().filter(|part| may_hold(part, tables, proposer)).count();
    match condition {
        Condition::Is(Predicate::ProposerIs(actors)) => actors.0.contains(&proposer),
        Condition::Is(Predicate::ProposerIsMember) => members_of(tables).contains(&proposer),
        Condition::Is(_) => true,
        Condition::AllOf(parts) => holding(parts) == parts.len(),
        Condition::AnyOf(parts) => holding(parts) >= 1,
        Condition::AtLeast { k, of } => holding(of) >= *k as usize,
    }
}

fn check_unchanged(states: [&State; 2]) -> Checked {
    let [before, after] = states.map(|state| Constitution::from_state(state).expect(READABLE));
    if before != after {
        return violated("only an accepted proposal changes the constitution", format!("{before:?} became {after:?}"));
    }
    Ok(())
}

fn check_able_to_decide(tables: Tables<'_>) -> Checked {
    let members = members_of(tables);
    let is_stuck = |kind: &Option<ActionKind>| !is_satisfied(&policy_in_force(tables, *kind), &members, &members);
    match kinds().find(is_stuck) {
        Some(kind) => violated("the members can satisfy each policy", format!("not that of {kind:?}")),
        None => Ok(()),
    }
}

/// Each kind of action, and `None` for the default.
fn kinds() -> impl Iterator<Item = Option<ActionKind>> {
    ActionKind::ALL.iter().copied().map(Some).chain([None])
}
