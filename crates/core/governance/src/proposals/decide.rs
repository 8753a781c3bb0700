//! Counts ballots and closes proposals.

use std::collections::{BTreeMap, BTreeSet};

use synod_kv::{KeyCodec, State, Tx};
use synod_types::{ActorId, NodeId};

use crate::actions::reason::{ActionReason, Reason, notes};
use crate::actions::{Action, PolicyKey, Roster};
use crate::attestation::remove_violators;
use crate::check::{check, check_kept};
use crate::context::{Env, Work};
use crate::entries::voters;
use crate::entries::{Count, Decision, NodeEntry, PolicyCount, Proposal, Status};
use crate::event::Event;
use crate::format::bounded::List;
use crate::limits::{EVIDENCE_PER_PROPOSAL_MAX, EXPIRED_PER_TRANSACTION_MAX};
use crate::policy::{Policy, Verdict};
use crate::proposals::facts::Facts;
use crate::proposals::operators::note_departed_operator;
use crate::proposals::outdated::outdated_settings;
use crate::proposals::powers::further_policies;
use crate::proposals::replaced_settings::record_replaced;
use crate::proposals::succession::{outdated_successions, remove_ballots, with_new_key};
use crate::proposals::tally::Tally;
use crate::protocol::Feature;
use crate::tables::{
    ABANDONED, DECIDED, DECISIONS, EXPIRING, Mark, NODES, NODES_PENDING, OPEN, PROPOSALS, ProposalId, Read, Tables,
};

/// Counts the ballots on an open proposal. The proposal is accepted once all applicable policies accept it, and
/// rejected once one of them can no longer accept it. An [outdated](super::outdated) proposal fails without further ballots.
/// Returns whether the proposal was closed.
///
/// Uses the policies and members from before the proposal's own actions.
pub(crate) fn decide(work: &mut Work<'_>, id: ProposalId, proposal: &Proposal) -> Read<bool> {
    let facts = Facts::read(work.tables())?;
    let tally = facts.tally(id, proposal)?;
    let mut policies = evaluate(work.tables(), &proposal.actions, &tally)?;
    policies.extend(further_policies(work.tables(), &facts, id, proposal)?);
    if policies.iter().any(|policy| policy.verdict == Verdict::Rejected) {
        close(work, id, proposal, Status::Rejected, (&tally, policies), &[])?;
        return Ok(true);
    }
    let mut reasons = Vec::new();
    if work.tables().has(Feature::PinnedSettings)? {
        reasons = outdated_settings(work.state, proposal)?;
    }
    if reasons.is_empty() && policies.iter().any(|policy| policy.verdict == Verdict::Open) {
        return Ok(false);
    }
    // The actions were valid at submission, but may have become impossible.
    let mut scratch = Tx::resume(work.state, work.tx.writes().clone());
    reasons.extend(outdated_keys(work.state, proposal));
    reasons.extend(outdated_successions(work.state, proposal)?);
    if reasons.is_empty() {
        reasons = apply_actions(&mut scratch, work.env, &proposal.actions)?;
    }
    if !reasons.is_empty() {
        close(work, id, proposal, Status::Failed, (&tally, policies), &reasons)?;
        return Ok(true);
    }
    let mut touched = BTreeSet::new();
    for action in proposal.actions.iter() {
        touched.extend(action.handler().actors(Tables(&scratch))?);
    }
    let changes = actor_changes(&touched, work.tables(), Tables(&scratch))?;
    let successors = with_new_key(&touched, work.tables(), Tables(&scratch))?;
    record_replaced(&mut scratch, work.tables(), id, &proposal.actions)?;
    work.tx = scratch;
    close(work, id, proposal, Status::Accepted, (&tally, policies), &[])?;
    work.events.extend(changes.events);
    note_departed_operator(work)?;
    abandon(work, &changes.gone)?;
    remove_ballots(work, &successors)?;
    Ok(true)
}

/// The reasons against new keys for nodes that have changed since the proposal. Members may have replaced such a key after a
/// theft, and would admit it again.
fn outdated_keys(tables: &State, proposal: &Proposal) -> Vec<ActionReason> {
    let has_changed = |node: &NodeId| {
        let version = tables.version(NODES.name(), &node.key_bytes());
        version.is_some_and(|version| version.0 > proposal.seqno)
    };
    let outdated = (0..).zip(proposal.actions.iter()).filter_map(|(place, action)| match action {
        Action::ReplaceNode(change) if change.public_key.is_some() && has_changed(&change.node) => {
            Some(ActionReason { action: Some(place), reason: Reason::NodeChanged { node: change.node } })
        }
        _ => None,
    });
    outdated.collect()
}

/// Marks the open proposals of removed actors. Later transactions close them in small batches, so that removing an
/// actor with many proposals stays cheap.
fn abandon(work: &mut Work<'_>, gone: &BTreeSet<ActorId>) -> Read<()> {
    if gone.is_empty() {
        return Ok(());
    }
    let open: Vec<_> = OPEN.range(&work.tx, ..).collect::<Result<_, _>>()?;
    for (id, _) in open.iter().filter(|(_, open)| gone.contains(&open.proposer)) {
        ABANDONED.put(&mut work.tx, id, &Mark {});
    }
    Ok(())
}

/// Closes proposals of removed actors, then expired proposals, oldest first, up to a maximum number. These decisions do
/// not record the policies, which bounds their size.
pub(crate) fn close_expired(work: &mut Work<'_>) -> Read<()> {
    let bound = (work.env.time.0, ProposalId::MAX);
    let abandoned: Vec<_> =
        ABANDONED.range(work.state, ..).take(EXPIRED_PER_TRANSACTION_MAX).collect::<Result<_, _>>()?;
    let over: Vec<_> = EXPIRING
        .range(work.state, ..=bound)
        .filter(|entry| !matches!(entry, Ok(((_, id), _)) if ABANDONED.has(work.state, id)))
        .take(EXPIRED_PER_TRANSACTION_MAX - abandoned.len())
        .collect::<Result<_, _>>()?;
    if abandoned.is_empty() && over.is_empty() {
        return Ok(());
    }
    // Closing proposals changes nothing that the counting of ballots depends on.
    let facts = Facts::read(Tables(work.state))?;
    let abandoned = abandoned.into_iter().map(|(id, _)| (id, Status::Abandoned));
    for (id, status) in abandoned.chain(over.into_iter().map(|((_, id), _)| (id, Status::Expired))) {
        if let Some(proposal) = work.tables().proposal(id)? {
            let tally = facts.tally(id, &proposal)?;
            close(work, id, &proposal, status, (&tally, Vec::new()), &[])?;
        }
    }
    Ok(())
}

/// Closes a proposal that its proposer withdraws.
pub(crate) fn close_withdrawn(work: &mut Work<'_>, id: ProposalId, proposal: &Proposal) -> Read<()> {
    let tally = Facts::read(work.tables())?.tally(id, proposal)?;
    close(work, id, proposal, Status::Withdrawn, (&tally, Vec::new()), &[])
}

/// The status of a proposal after the changes so far.
pub(crate) fn status_of(work: &Work<'_>, id: ProposalId) -> Read<Status> {
    Ok(work.tables().status(id, work.env.time)?.expect("a request is about a proposal that there is"))
}

/// The key of a proposal in the list of expiring proposals, if it expires.
pub(crate) fn expire_key(id: ProposalId, proposal: &Proposal) -> Option<(u64, ProposalId)> {
    proposal.expires.map(|expires| (expires, id))
}

/// Applies these actions to `tx` and returns every reason against them.
///
/// Reasons against single actions come first. The constitution as a whole is checked only if there are none.
pub(crate) fn apply_actions(tx: &mut Tx<'_>, env: &Env, actions: &[Action]) -> Read<Vec<ActionReason>> {
    if let Some(reason) = excess_evidence(actions, EVIDENCE_PER_PROPOSAL_MAX) {
        return Ok(vec![reason]);
    }
    let nodes = Tables(tx).nodes()?;
    let missing_shares = Tables(tx).missing_shares(&nodes)?;
    let had_groups = Tables(tx).quorum_rule()?.has_groups(&voters(&nodes));
    let mut all = Vec::new();
    let mut roster = Roster::default();
    if actions.iter().any(|action| action.kind().is_about_actors()) {
        roster = Roster::read(Tables(tx))?;
    }
    for (place, action) in actions.iter().enumerate() {
        if action.has_evidence() && is_evidence_refused(&all) {
            // One refusal is enough, and verifying evidence takes time.
            continue;
        }
        let reasons = match action {
            // A new node has no slot before the decision, so a ballot could not show what this installs.
            Action::ReplaceNode(change) if !nodes.contains_key(&change.node) => {
                vec![Reason::NoSuchNode { node: change.node }]
            }
            // Only votes need the bond. A node that renews its key or recovers the network has a deadline for it.
            _ => {
                let missing_bond = Tables(tx).missing_bond(action)?;
                action.check_and_apply(tx, env, &mut roster)?.into_iter().chain(missing_bond).collect()
            }
        };
        all.extend(reasons.into_iter().map(|reason| ActionReason { action: Some(place), reason }));
    }
    if all.is_empty() {
        let changes_rules = actions.iter().any(|action| action.kind().changes_node_policy());
        let removed = if changes_rules { remove_violators(tx)? } else { Vec::new() };
        let mut reasons = check(Tables(tx))?;
        if reasons.is_empty() {
            let after = Tables(tx).nodes()?;
            let rule = Tables(tx).quorum_rule()?;
            reasons.extend(check_kept(&nodes, &after, &rule));
            // A recovery may have removed a group. Members must still be able to govern then.
            reasons.extend((had_groups && !rule.has_groups(&voters(&after))).then_some(Reason::TooFewGroups));
            reasons.extend(Tables(tx).check_shares(&after, missing_shares)?);
        }
        if !reasons.is_empty() {
            reasons.splice(0..0, removed);
        }
        all.extend(reasons.into_iter().map(|reason| ActionReason { action: None, reason }));
    }
    Ok(all)
}

/// The reason against actions that contain evidence about more than `max` nodes.
pub(crate) fn excess_evidence(actions: &[Action], max: usize) -> Option<ActionReason> {
    let count = actions.iter().filter(|action| action.has_evidence()).count();
    (count > max).then_some(ActionReason { action: None, reason: Reason::TooMuchEvidence { count, max } })
}

fn is_evidence_refused(reasons: &[ActionReason]) -> bool {
    reasons.iter().any(|reason| matches!(reason.reason, Reason::EvidenceRefused { .. }))
}

/// Evaluates each policy that applies to one of these actions, once.
pub(crate) fn evaluate(tables: Tables<'_>, actions: &[Action], tally: &Tally) -> Read<Vec<PolicyCount>> {
    let keys = actions.iter().flat_map(Action::decided_by);
    let policies: BTreeMap<PolicyKey, Policy> = keys.map(|key| tables.policy_in_force(key)).collect::<Read<_>>()?;
    let judged = policies.into_iter().map(|(key, policy)| {
        let verdict = policy.evaluate(tally);
        PolicyCount { of: key.name(), policy, verdict }
    });
    Ok(judged.collect())
}

fn close(
    work: &mut Work<'_>,
    id: ProposalId,
    proposal: &Proposal,
    status: Status,
    (tally, policies): (&Tally, Vec<PolicyCount>),
    reasons: &[ActionReason],
) -> Read<()> {
    let decision = Decision {
        status,
        seqno: work.env.seqno.0,
        time: work.env.time.0,
        count: count(tally),
        policies: List::new(policies).expect("at most one for each kind of action"),
        reasons: notes(reasons),
    };
    let effects = match status {
        Status::Accepted => effects(&proposal.actions, work.tables())?,
        _ => Vec::new(),
    };
    let tx = &mut work.tx;
    DECISIONS.put(tx, &id, &decision);
    DECIDED.put(tx, &(decision.seqno, id), &Mark {});
    PROPOSALS.put(tx, &id, &proposal.closed(&effects));
    if let Some(open) = OPEN.get(tx, &id)? {
        for pending in open.nodes_pending.iter() {
            let left = NODES_PENDING.get(tx, &pending.owner)?.unwrap_or(0).saturating_sub(pending.count);
            NODES_PENDING.set(tx, &pending.owner, (left > 0).then_some(&left));
        }
    }
    if ABANDONED.has(tx, &id) {
        ABANDONED.remove(tx, &id);
    }
    OPEN.remove(tx, &id);
    if let Some(key) = expire_key(id, proposal) {
        EXPIRING.remove(tx, &key);
    }
    work.events.push(Event::Closed { id, decision });
    Ok(())
}

/// For each action that took effect, the code of the node that it admitted, or an empty text. The node list names the code
/// only until the node is replaced.
fn effects(actions: &[Action], tables: Tables<'_>) -> Read<Vec<String>> {
    let nodes = tables.nodes()?;
    let admitted = |action: &Action| match action {
        Action::AddNode(new) => nodes.iter().find(|(_, node)| node.public_key == new.public_key),
        // Other changes admit nothing, such as a new name.
        Action::ReplaceNode(change) if change.evidence.is_some() || change.public_key.is_some() => {
            nodes.get_key_value(&change.node)
        }
        _ => None,
    };
    let effect = |action| match admitted(action) {
        Some((slot, NodeEntry { claims: Some(claims), .. })) => {
            format!("node {slot} runs code {} on {}: ", claims.code.to_hex(), claims.tee())
        }
        Some((slot, _)) => format!("nothing proves which code node {slot} runs: "),
        None => String::new(),
    };
    Ok(actions.iter().map(effect).collect())
}

/// The number of members, acceptances and rejections.
pub(crate) fn count(tally: &Tally) -> Count {
    let small = |count: u64| u32::try_from(count).expect("there are at most a thousand members");
    Count { members: small(tally.members()), accepting: small(tally.accepting()), rejecting: small(tally.rejecting()) }
}

/// The changes of actors between two states of the tables.
pub(crate) struct ActorChanges {
    pub events: Vec<Event>,
    /// Removed actors, and actors whose identity changed.
    pub gone: BTreeSet<ActorId>,
}

/// Compares these actors in two states.
pub(crate) fn actor_changes(touched: &BTreeSet<ActorId>, before: Tables<'_>, after: Tables<'_>) -> Read<ActorChanges> {
    let (mut removed, mut others, mut gone) = (Vec::new(), Vec::new(), BTreeSet::new());
    for &id in touched {
        match (before.actor(&id)?, after.actor(&id)?) {
            (Some(_), None) => {
                gone.insert(id);
                removed.push(Event::ActorRemoved { id });
            }
            (None, Some(_)) => others.push(Event::ActorAdded { id }),
            (Some(old), Some(new)) if old != new => {
                // The actor has a new key, or was removed and added again. Its open proposals end in both cases.
                if old.since != new.since {
                    gone.insert(id);
                }
                others.push(Event::ActorChanged { id });
            }
            _ => {}
        }
    }
    removed.append(&mut others);
    Ok(ActorChanges { events: removed, gone })
}
