//! Disaster recovery: a new node continues a ledger whose nodes have lost their majority for good.
//!
//! Without a majority, nothing can be decided in the network. So members sign the same [`RecoveryBody`] outside. It names one
//! exact history, so the signatures cannot continue another one.
//!
//! The last rules may allow no machine that still exists, as after a cloud's update of its firmware. So a recovery can change them.

use std::collections::BTreeSet;

use synod_types::codec::DecodeReason;
use synod_types::{ActorId, Decode, DecodeError, Decoder, Digest, Encode, Encoder, NodeId};

use crate::actions::reason::{ActionReason, Reason};
use crate::actions::{
    Action, ActionContext, ActionHandler, ActionKind, AddNode, RemoveNode, Roster, SetProtocol, request_rotation,
};
use crate::context::{Work, opened};
use crate::event::Event;
use crate::format::bounded::List;
use crate::limits::ACTIONS_MAX;
use crate::policy::Verdict;
use crate::proposals::decide::evaluate;
use crate::proposals::propose::skip_lost_ids;
use crate::proposals::tally::{Choice, Tally};
use crate::protocol::Feature;
use crate::refused::Refused;
use crate::request::Statement;
use crate::statement::{Body, StatementRefused, open};
use crate::tables::{NODES, RECOVERIES, Read, Tables};

/// A member's approval of one recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryBody {
    /// The seqno of the last transaction that continues.
    pub last: u64,
    /// The root over all transactions up to it.
    pub root: Digest,
    /// The node that continues the ledger. All others are removed.
    pub node: AddNode,
    /// Changes to the rules for what nodes run, which take effect first. Earlier releases cannot execute these, so they also raise a
    /// lower protocol to 6. The encoding omits an empty list.
    pub changes: List<Action, ACTIONS_MAX>,
}

impl RecoveryBody {
    /// The body of this approval. Does not verify the signer.
    ///
    /// # Errors
    /// If it is malformed, or another kind of statement.
    pub fn of(approval: &Statement) -> Result<Self, StatementRefused> {
        Ok(open(approval)?.0)
    }
}

impl Encode for RecoveryBody {
    fn encode(&self, out: &mut Encoder) {
        self.last.encode(out);
        self.root.encode(out);
        self.node.encode(out);
        if !self.changes.is_empty() {
            self.changes.encode(out);
        }
    }
}

impl Decode for RecoveryBody {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let mut body = Self {
            last: Decode::decode(input.reading("RecoveryBody.last"))?,
            root: Decode::decode(input.reading("RecoveryBody.root"))?,
            node: Decode::decode(input)?,
            changes: List::default(),
        };
        if !input.rest().is_empty() {
            body.changes = Decode::decode(input.reading("RecoveryBody.changes"))?;
            if body.changes.is_empty() {
                return Err(input.error(DecodeReason::ValueNotAllowed));
            }
        }
        Ok(body)
    }
}

impl Body for RecoveryBody {
    const CONTENT_TYPE: &'static str = "application/vnd.synod.recovery";

    /// Certificates expire while a network is down, and nothing can renew them before it works again.
    fn is_about_renewal(&self, _tables: Tables<'_>) -> Read<bool> {
        Ok(true)
    }
}

/// Replaces all nodes by a new one, and the service's key, if the policies for adding and removing nodes accept these
/// `approvals`.
pub(crate) fn recover(work: &mut Work<'_>, approvals: &[Statement]) -> Result<(), Refused> {
    let (recovery, members) = approved(work, approvals)?;
    if (recovery.last, recovery.root) != (work.env.seqno.0.saturating_sub(1), work.env.root) {
        return Err(Refused::OtherHistory);
    }
    let nodes: Vec<NodeId> = work.tables().nodes()?.into_keys().collect();
    let mut actions: Vec<_> = nodes.iter().map(|node| Action::RemoveNode(RemoveNode { node: *node })).collect();
    actions.push(Action::AddNode(recovery.node.clone()));
    let all = work.tables().members()?.into_keys();
    let tally = Tally::new(all.map(|member| (member, members.contains(&member).then_some(Choice::Accept))));
    let missing =
        evaluate(work.tables(), &actions, &tally)?.into_iter().find(|policy| policy.verdict != Verdict::Accepted);
    if let Some(missing) = missing {
        return Err(Refused::RecoveryNotAccepted { accepting: members.len(), policy: missing.policy.to_string() });
    }
    let missing_shares = work.tables().missing_shares(&work.tables().nodes()?)?;
    change_rules(work, &recovery.changes, &tally)?;
    nodes.iter().for_each(|node| NODES.remove(&mut work.tx, node));
    let mut reasons = Vec::new();
    let (kind, roster) = (ActionKind::AddNode, Roster::default());
    let context = ActionContext { tables: Tables(&work.tx), env: work.env, kind, roster: &roster };
    recovery.node.check(&context, &mut reasons)?;
    reasons.extend((!recovery.node.role.is_voter()).then_some(Reason::NoVoter));
    refuse_if_any(std::mem::take(&mut reasons))?;
    let node = work.tables().next_slot()?;
    recovery.node.apply(kind, work.env, &mut work.tx)?;
    reasons.extend(work.tables().check_shares(&work.tables().nodes()?, missing_shares)?);
    reasons.extend(work.tables().check_hybrid_keys()?);
    refuse_if_any(reasons)?;
    request_rotation(&mut work.tx)?;
    note_possible_loss(work)?;
    work.events.push(Event::Recovered { node, members: members.into_iter().collect() });
    Ok(())
}

/// Notes that lost transactions may have had this seqno and the next ones, so that nothing takes their IDs.
pub(crate) fn note_possible_loss(work: &mut Work<'_>) -> Read<()> {
    skip_lost_ids(work)?;
    if work.tables().has(Feature::RecordedRecoveries)? {
        RECOVERIES.put(&mut work.tx, &work.env.seqno.0, &work.env.time.0);
    }
    Ok(())
}

fn refuse_if_any(reasons: Vec<Reason>) -> Result<(), Refused> {
    if reasons.is_empty() {
        return Ok(());
    }
    Err(Refused::Actions { reasons: reasons.into_iter().map(|reason| ActionReason { action: None, reason }).collect() })
}

/// Applies the `changes` of a recovery, if the policy of each accepts `tally`.
fn change_rules(work: &mut Work<'_>, changes: &[Action], tally: &Tally) -> Result<(), Refused> {
    if !changes.is_empty() && !work.tables().has(Feature::RecoveryChanges)? {
        apply_change(
            work,
            None,
            &Action::SetProtocol(SetProtocol { number: Feature::RecoveryChanges.protocol() }),
            tally,
        )?;
    }
    for (place, change) in changes.iter().enumerate() {
        if !change.kind().changes_node_policy() {
            let reason = Reason::NotInRecovery { kind: change.kind() };
            return Err(Refused::Actions { reasons: vec![ActionReason { action: Some(place), reason }] });
        }
        apply_change(work, Some(place), change, tally)?;
    }
    Ok(())
}

fn apply_change(work: &mut Work<'_>, place: Option<usize>, change: &Action, tally: &Tally) -> Result<(), Refused> {
    let policies = evaluate(work.tables(), std::slice::from_ref(change), tally)?;
    if let Some(missing) = policies.iter().find(|policy| policy.verdict != Verdict::Accepted) {
        let policy = missing.policy.to_string();
        return Err(Refused::RecoveryChangeNotAccepted { accepting: tally.accepting(), kind: change.kind(), policy });
    }
    let reasons = change.check_and_apply(&mut work.tx, work.env, &mut Roster::default())?;
    if reasons.is_empty() {
        return Ok(());
    }
    Err(Refused::Actions {
        reasons: reasons.into_iter().map(|reason| ActionReason { action: place, reason }).collect(),
    })
}

/// The recovery that these statements approve, and the members who signed them.
fn approved(work: &Work<'_>, approvals: &[Statement]) -> Result<(RecoveryBody, BTreeSet<ActorId>), Refused> {
    let (mut recovery, mut members) = (None, BTreeSet::new());
    for (statement, place) in approvals.iter().zip(1..) {
        let refused = |why| Refused::Approval { place, why: Box::new(why) };
        let (body, member, _) = opened::<RecoveryBody>(work, statement).map_err(refused)?;
        if !work.tables().is_member(&member)? {
            return Err(refused(Refused::NotAMember { id: member }));
        }
        if *recovery.get_or_insert_with(|| body.clone()) != body {
            return Err(Refused::OtherRecovery { id: member });
        }
        members.insert(member);
    }
    Ok((recovery.ok_or(Refused::NoActions)?, members))
}
