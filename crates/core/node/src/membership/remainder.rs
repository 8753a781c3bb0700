//! The leader asks the [gate](synod_governance::gate) whether enough remains, before it orders a governance transaction.

use std::collections::BTreeSet;
use std::time::Duration;

use synod_governance::gate::{Shortfall, Transition};
use synod_governance::statement::proposed;
use synod_governance::{Event, ProposalId, Status, Tables, UnchangedTables};
use synod_kv::State;
use synod_types::{LogIndex, NodeId, Time};
use synod_worker::Reply;

use crate::context::Context;
use crate::governance::error;
use crate::types::ClientRequest;

/// How long after a proposal the leader waits for fresh counts of payloads. A node with a hung worker must not delay its removal.
const COUNT_TIMEOUT: Duration = Duration::from_secs(3);

/// Checks `request`, which has these `events` and leads to the tables `after`.
///
/// # Errors
/// If too little would remain.
pub fn check(
    now: Time,
    cx: &Context,
    request: &ClientRequest,
    events: &[Event],
    after: &State,
) -> Result<(), Shortfall> {
    let before = cx.governance().state();
    let accepted = events.iter().find_map(accepted_proposal);
    if accepted.is_none() && UnchangedTables::between(before, after).nodes() {
        return Ok(());
    }
    let open = accepted.and_then(|id| Tables::new(before).proposal(id).expect("governance can decode its own tables"));
    let actions = match &open {
        Some(proposal) => proposal.actions.clone(),
        // Standing rules accept a proposal in the transaction that submits it.
        None => request.calls.iter().find_map(|call| proposed(call)).map(|body| body.actions).unwrap_or_default(),
    };
    let peers = cx.peer_liveness(now).into_iter();
    let with_log = peers.filter(|(_, peer)| peer.matched > LogIndex(0)).map(|(node, _)| node);
    let joined: BTreeSet<NodeId> = with_log.chain(cx.voters().iter().copied()).collect();
    let transition = Transition {
        before: &cx.gate(before),
        after: &cx.gate(after),
        actions: &actions,
        reachable: &cx.reachable(now),
        joined: &joined,
        inventory: cx.inventory(),
    };
    transition.check_quorums()?;
    let Some(id) = accepted else { return check_automatic_step(&transition, events) };
    if open.is_some_and(|proposal| now < Time(proposal.time).after(COUNT_TIMEOUT)) {
        transition.check_counts(id)?;
    }
    match transition.losses().first() {
        Some(loss) => Err(*loss),
        None => Ok(()),
    }
}

/// The response to a refused request. Not 409: the same ballot succeeds once nodes have started, or have made their copies.
pub fn refusal(shortfall: Shortfall) -> Reply {
    error(503, shortfall.code(), &shortfall.to_string(), shortfall.hint())
}

fn accepted_proposal(event: &Event) -> Option<ProposalId> {
    match event {
        Event::Closed { id, decision } if decision.status == Status::Accepted => Some(*id),
        _ => None,
    }
}

/// A suspension must not lock the vault. Convictions and key renewals may: the node's share is stolen or lost already.
fn check_automatic_step(transition: &Transition<'_>, events: &[Event]) -> Result<(), Shortfall> {
    let suspends = events.iter().any(|event| matches!(event, Event::LeaseEnded { .. } | Event::BondMissing { .. }));
    if suspends && transition.locks_vault() {
        return Err(Shortfall::Vault);
    }
    Ok(())
}
