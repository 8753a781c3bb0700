//! Who must agree before a key inherits an actor's id, and with it all of the actor's data.
//!
//! Members chose their policies for `replace_member` and `replace_participant` when a new key got no data. If one member may
//! replace a certificate, that member must not read a rival's data now. So a succession also needs one of two things:
//!
//! - The old key agrees: it has signed the proposal, or an accepting ballot. It could pass on its data anyway.
//! - Signed ballots satisfy the policy of `grant_auditor`, with which members could always disclose all data.
//!
//! Until then, the proposal stays open. It never takes effect without the inheritance, so each ballot can say what will happen.

use std::collections::BTreeSet;

use synod_kv::{KeyCodec, State};
use synod_types::ActorId;

use crate::actions::reason::{ActionReason, Reason};
use crate::actions::{Action, ActionKind, PolicyKey};
use crate::context::Work;
use crate::entries::{PolicyCount, Proposal};
use crate::policy::Verdict;
use crate::proposals::facts::Facts;
use crate::proposals::tally::{Choice, Tally};
use crate::protocol::{self, Feature};
use crate::tables::{BALLOTS, OPEN, PROTOCOL, ProposalId, Read, Tables};

/// An action that gives an id to another key.
pub(crate) struct Succession {
    /// The index of the action in its proposal.
    pub place: usize,
    /// The id that passes on.
    id: ActorId,
    /// Whether the key that has the id can agree. Links concern former actors, whose keys no longer authenticate.
    has_old_key: bool,
}

/// The successions among `actions`, by the tables before the first action.
///
/// Earlier actions cannot turn a renewal into a succession. Only a succession changes the key of an id, and it retires the key
/// that the renewal names.
pub(crate) fn successions(tables: Tables<'_>, actions: &[Action]) -> Read<Vec<Succession>> {
    let mut protocol = tables.protocol()?;
    let mut found = Vec::new();
    for (place, action) in actions.iter().enumerate() {
        match action {
            Action::SetProtocol(set) => protocol = protocol::highest(protocol, set.number),
            Action::ReplaceMember(replace) | Action::ReplaceParticipant(replace)
                if Feature::InheritedIds.is_in(protocol) && replace.changes_key(tables)? =>
            {
                found.push(Succession { place, id: replace.id, has_old_key: true });
            }
            Action::LinkActor(link) => found.push(Succession { place, id: link.predecessor, has_old_key: false }),
            Action::RestoreActor(restore) => {
                found.push(Succession { place, id: restore.predecessor, has_old_key: false });
            }
            _ => {}
        }
    }
    Ok(found)
}

/// The policy of `grant_auditor` with its verdict, if the proposal has a succession to which the old key has not agreed.
pub(crate) fn auditor_policy(
    tables: Tables<'_>,
    facts: &Facts<'_>,
    id: ProposalId,
    proposal: &Proposal,
) -> Read<Option<PolicyCount>> {
    let successions = successions(tables, &proposal.actions)?;
    if successions.is_empty() {
        return Ok(None);
    }
    let tally = facts.signed_tally(id)?;
    let consents: Vec<_> = successions.iter().map(|succession| succession.consent(facts, proposal, &tally)).collect();
    if consents.iter().all(|consent| *consent == Verdict::Accepted) {
        return Ok(None);
    }
    let key = PolicyKey::Kind(ActionKind::GrantAuditor);
    let (_, policy) = tables.policy_in_force(key)?;
    let may_still_agree = !consents.contains(&Verdict::Rejected);
    let verdict = match policy.evaluate(&tally) {
        Verdict::Rejected if may_still_agree => Verdict::Open,
        verdict => verdict,
    };
    Ok(Some(PolicyCount { of: key.name(), policy, verdict }))
}

/// The reasons against successions whose circumstances have changed since the proposal.
///
/// Ballots from before a new protocol did not say that the key inherits. And if the actor has got another key in the meantime,
/// the proposed one may be the thief's.
pub(crate) fn outdated_successions(state: &State, proposal: &Proposal) -> Read<Vec<ActionReason>> {
    let tables = Tables(state);
    let protocol_set_at = state.version(PROTOCOL.name(), &().key_bytes());
    let is_new_protocol = protocol_set_at.is_some_and(|seqno| seqno.0 > proposal.seqno);
    let mut reasons = Vec::new();
    for Succession { place, id, .. } in successions(tables, &proposal.actions)? {
        let is_new_key = tables.actor(&id)?.is_some_and(|actor| actor.since > proposal.seqno);
        if is_new_protocol || is_new_key {
            reasons.push(ActionReason { action: Some(place), reason: Reason::SuccessionOutdated { id } });
        }
    }
    Ok(reasons)
}

/// Those of `ids` that have passed to another key between two states.
pub(crate) fn with_new_key(ids: &BTreeSet<ActorId>, before: Tables<'_>, after: Tables<'_>) -> Read<Vec<ActorId>> {
    let mut found = Vec::new();
    for id in ids {
        if before.key_of(id)? != after.key_of(id)? {
            found.push(*id);
        }
    }
    Ok(found)
}

/// Removes the ballots that earlier keys of these `successors` have cast on open proposals.
///
/// They no longer count, but a thief's maximal counter would keep the successor from voting. No counter is needed against their
/// replay, because the earlier key no longer authenticates under this id.
pub(crate) fn remove_ballots(work: &mut Work<'_>, successors: &[ActorId]) -> Read<()> {
    if successors.is_empty() {
        return Ok(());
    }
    let open: Vec<_> = OPEN.range(&work.tx, ..).collect::<Result<_, _>>()?;
    for (proposal, _) in open {
        for successor in successors {
            if BALLOTS.has(&work.tx, &(proposal, *successor)) {
                BALLOTS.remove(&mut work.tx, &(proposal, *successor));
            }
        }
    }
    Ok(())
}

impl Succession {
    /// Whether the old key agrees. `tally` has only signed ballots. A ballot overrides the signature of the proposal.
    fn consent(&self, facts: &Facts<'_>, proposal: &Proposal, tally: &Tally) -> Verdict {
        if !self.has_old_key {
            return Verdict::Rejected;
        }
        let had_key = facts.since(&self.id).is_some_and(|since| since < proposal.seqno);
        let has_proposed = proposal.proposer == self.id && had_key;
        match tally.of(&self.id) {
            Some(Some(Choice::Accept)) => Verdict::Accepted,
            Some(Some(Choice::Reject)) => Verdict::Rejected,
            _ if has_proposed => Verdict::Accepted,
            Some(None) => Verdict::Open,
            // Participants cast no ballots.
            None => Verdict::Rejected,
        }
    }
}
