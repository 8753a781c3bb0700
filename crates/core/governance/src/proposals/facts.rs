//! Facts for the predicates of standing rules, read once per proposal, and the selection of ballots that count.
//!
//! A rule votes when a proposal is submitted. Its ballot counts only while the rule would still cast it: the rule must
//! be registered, respect the constitution's limits, and hold for every action on the current tables. Otherwise an
//! actor could exceed a limit by submitting many proposals at once.

use std::collections::BTreeMap;

use synod_types::{ActorId, Digest};

use crate::actions::{ActionKind, SettleBond};
use crate::entries::{AutoVote, Proposal, Role, Source};
use crate::limits::RULE_STEPS_MAX;
use crate::proposals::standing::{StandingRule, Subject};
use crate::proposals::tally::Tally;
use crate::tables::{ProposalId, Read, STANDING, Tables};

/// Cached facts from the tables.
pub(crate) struct Facts<'t> {
    tables: Tables<'t>,
    /// Each actor's role and the seqno of its addition.
    actors: BTreeMap<ActorId, (Role, u64)>,
    nodes_of: BTreeMap<ActorId, u32>,
    limits: BTreeMap<ActionKind, AutoVote>,
}

/// An action with the context that predicates need.
pub(crate) struct Case<'a> {
    pub facts: &'a Facts<'a>,
    pub proposer: ActorId,
    pub kind: ActionKind,
    pub subject: Subject,
    pub code_is_approved: bool,
    pub tee_is_allowed: bool,
    /// The number of nodes that the owner gets by earlier open proposals and earlier actions of this one.
    pub nodes_pending: u32,
}

impl<'t> Facts<'t> {
    pub fn read(tables: Tables<'t>) -> Read<Self> {
        let actors = tables.actors()?.into_iter().map(|(id, actor)| (id, (actor.role, actor.since))).collect();
        let mut nodes_of: BTreeMap<ActorId, u32> = BTreeMap::new();
        for node in tables.nodes()?.values() {
            *nodes_of.entry(node.owner).or_default() += 1;
        }
        Ok(Self { tables, actors, nodes_of, limits: tables.auto_votes()? })
    }

    /// The members, by id.
    pub fn members(&self) -> impl Iterator<Item = &ActorId> {
        self.actors.iter().filter(|(_, (role, _))| *role == Role::Member).map(|(id, _)| id)
    }

    /// Whether `id` is a member.
    pub fn is_member(&self, id: &ActorId) -> bool {
        self.actors.get(id).is_some_and(|(role, _)| *role == Role::Member)
    }

    /// Whether `id` is an actor.
    pub fn is_actor(&self, id: &ActorId) -> bool {
        self.actors.contains_key(id)
    }

    /// The seqno since which `id` is an actor.
    pub fn since(&self, id: &ActorId) -> Option<u64> {
        self.actors.get(id).map(|(_, since)| *since)
    }

    /// The number of nodes of an actor.
    pub fn node_count_of(&self, owner: &ActorId) -> u32 {
        self.nodes_of.get(owner).copied().unwrap_or(0)
    }

    /// Prepares the actions of a proposal for rules. `pending` counts the nodes in earlier open proposals.
    pub fn cases<'a>(
        &'a self,
        proposal: &Proposal,
        mut pending: impl FnMut(&ActorId) -> Read<u32>,
    ) -> Read<Vec<Case<'a>>> {
        let proposer = proposal.proposer;
        let mut before: BTreeMap<ActorId, u32> = BTreeMap::new();
        let mut cases = Vec::new();
        for action in proposal.actions.iter() {
            let subject = action.handler().subject(self.tables)?;
            let nodes_pending = match subject.owner {
                Some(owner) => {
                    let count = before.get(&owner).map_or_else(|| pending(&owner), |count| Ok(*count))?;
                    before.insert(owner, count + u32::from(subject.adds_node));
                    count
                }
                None => 0,
            };
            let policy = if subject.has_evidence { self.tables.node_policy()? } else { None };
            let code_is_approved = policy.as_ref().is_some_and(|policy| !policy.allows_unknown_code);
            let tee_is_allowed = subject.has_evidence && self.tables.allows_platforms()?;
            let kind = action.kind();
            cases.push(Case { facts: self, proposer, kind, subject, code_is_approved, tee_is_allowed, nodes_pending });
        }
        Ok(cases)
    }

    /// Whether a rule registered at `seqno` accepts a proposal and respects the current limits. `steps` is the
    /// remaining evaluation budget; a rule that exceeds it does not accept.
    pub fn accepts(&self, rule: &StandingRule, seqno: u64, cases: &[Case<'_>], steps: &mut usize) -> bool {
        cases.iter().all(|case| rule.accepts(case, seqno, steps)) && rule.check(&self.limits).is_ok()
    }

    /// The ballots that count: those cast by current members during their membership, and automatic ballots whose rule
    /// still accepts.
    pub fn tally(&self, id: ProposalId, proposal: &Proposal) -> Read<Tally> {
        let mut cases = None;
        let mut said = BTreeMap::new();
        for (member, ballot) in self.tables.ballots(id)? {
            if !self.counts_since(&member, ballot.seqno) {
                continue;
            }
            if let Source::Standing(rule) = &ballot.source {
                if cases.is_none() {
                    cases = Some(self.cases(proposal, |_| Ok(0))?);
                }
                if !self.still_accepts(&member, rule, cases.as_deref().unwrap_or_default())? {
                    continue;
                }
            }
            said.insert(member, ballot.choice);
        }
        let excluded = SettleBond::interested_party(&proposal.actions, self.members(), self.tables)?;
        Ok(Tally::new(
            self.members()
                .filter(|member| Some(**member) != excluded)
                .map(|member| (*member, said.get(member).copied())),
        ))
    }

    /// Like [`Self::tally`], without automatic ballots.
    pub fn signed_tally(&self, id: ProposalId) -> Read<Tally> {
        let mut ballots = self.tables.ballots(id)?;
        ballots.retain(|member, ballot| {
            matches!(ballot.source, Source::Signed(_)) && self.counts_since(member, ballot.seqno)
        });
        Ok(Tally::new(self.members().map(|member| (*member, ballots.get(member).map(|ballot| ballot.choice)))))
    }

    /// Whether `member` is a member and already was one at `seqno`.
    pub fn counts_since(&self, member: &ActorId, seqno: u64) -> bool {
        self.actors.get(member).is_some_and(|(role, since)| *role == Role::Member && seqno > *since)
    }

    fn still_accepts(&self, member: &ActorId, rule: &[u8], cases: &[Case<'_>]) -> Read<bool> {
        let Ok(digest) = rule.try_into().map(Digest) else { return Ok(false) };
        let record = STANDING.get(self.tables.0, &(*member, digest))?;
        Ok(record.is_some_and(|record| self.accepts(&record.rule, record.seqno, cases, &mut RULE_STEPS_MAX.clone())))
    }
}
