//! The leader asks the [gate](synod_governance::gate) whether enough remains, before it orders a governance transaction.

use synod_governance::bounded::List;
use synod_governance::departure::Departure;
use synod_governance::gate::{Shortfall, Transition};
use synod_governance::statement::proposed;
use synod_governance::{Event, ProposalId, Request, Status, Tables, UnchangedTables};
use synod_kv::State;
use synod_types::Time;
use synod_worker::Reply;

use crate::context::Context;
use crate::governance::error;
use crate::types::ClientRequest;

/// Why the leader does not order a request yet.
pub struct Postponed {
    pub shortfall: Shortfall,
    /// What the leader must order first.
    pub first: Option<Box<Request>>,
}

impl From<Shortfall> for Postponed {
    fn from(shortfall: Shortfall) -> Self {
        Self { shortfall, first: None }
    }
}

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
) -> Result<(), Postponed> {
    #[cfg(feature = "adversary")]
    if cx.skips_gate() {
        return Ok(());
    }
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
    let reachable = cx.reachable(now);
    // The departure of an abandoned removal stays in force, so a count that began after it may be months old. Running nodes
    // repeat their counts. For a stopped node, the records decide, as they would after a new departure.
    let inventory = cx.inventory().counted_by(&reachable);
    let transition = Transition {
        before: &cx.gate(before),
        after: &cx.gate(after),
        actions: &actions,
        reachable: &reachable,
        joined: &cx.joined(now),
        inventory: &inventory,
    };
    transition.check_quorums()?;
    transition.check_adapters(cx.governance().adapters())?;
    if accepted.is_none() {
        return Ok(check_automatic_step(&transition, events)?);
    }
    transition.check_tolerance()?;
    let departure = Tables::new(before).departure().expect("governance can decode its own tables");
    check_announced(&transition, &departure)?;
    transition.check_counts(cx.id(), departure.seqno)?;
    let recent = inventory.counted_since(departure.seqno);
    let with_recent_counts = Transition { inventory: &recent, ..transition };
    match with_recent_counts.losses().first() {
        Some(loss) => Err((*loss).into()),
        None => Ok(()),
    }
}

/// Checks that the last `departure` names all nodes that would lose their payloads.
fn check_announced(transition: &Transition<'_>, departure: &Departure) -> Result<(), Postponed> {
    let mut departing = transition.departing();
    let Some(&node) = departing.iter().find(|node| !departure.nodes.contains(node)) else { return Ok(()) };
    // Two removals would otherwise undo each other's departure again and again.
    departing.extend(departure.nodes.iter().filter(|node| transition.before.lists(**node)));
    let nodes = List::new(departing.into_iter().collect()).expect("all these nodes are listed");
    Err(Postponed {
        shortfall: Shortfall::Uncounted { node },
        first: Some(Box::new(Request::AnnounceDeparture(nodes))),
    })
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

/// A suspension must not take the last margin. Convictions and key renewals may: the node's share is stolen or lost already.
fn check_automatic_step(transition: &Transition<'_>, events: &[Event]) -> Result<(), Shortfall> {
    let suspends = events.iter().any(|event| matches!(event, Event::LeaseEnded { .. } | Event::BondMissing { .. }));
    if suspends { transition.check_suspension() } else { Ok(()) }
}
