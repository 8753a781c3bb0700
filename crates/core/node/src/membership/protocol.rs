//! Keeps the network's [protocol number](synod_governance::protocol) at what all nodes know.
//!
//! Each peer's channel reports the highest protocol that both ends know. The leader orders neither a proposal to raise the
//! number, nor the decision, unless all listed nodes are connected and know it. That affects when a decision is executed, not its
//! result. So only co-signers that take turns repeat the check, because their leader may lie.

use synod_governance::protocol::{FIRST, LATEST, LIFETIMES};
use synod_governance::statement::proposed;
use synod_governance::{Action, Refused, SetProtocol, Tables, check_platforms};
use synod_kv::State;
use synod_types::NodeId;

use crate::context::Context;
use crate::types::ClientRequest;

/// The highest protocol that all listed nodes are known to support.
pub fn protocol_of_all(cx: &Context) -> u32 {
    reported_by_all(cx).max(cx.governance().mode().protocol())
}

/// The highest protocol that this node supports, and that all other listed nodes report.
pub fn reported_by_all(cx: &Context) -> u32 {
    let listed = cx.log().chain.last().tip.signers.keys().nodes.keys();
    let reported = |node: &NodeId| cx.channels().protocol(*node).unwrap_or(FIRST);
    listed.filter(|node| **node != cx.id()).map(reported).fold(LATEST, u32::min)
}

/// Checks that all nodes can follow `request`, which leads to the tables `after`.
///
/// # Errors
/// If it proposes or decides a protocol that a node may not know, or a node on a platform of a later protocol. Also if it
/// skips protocol 6 while a source allows writes.
pub fn check_protocol(cx: &Context, request: &ClientRequest, after: &State) -> Result<(), Refused> {
    #[cfg(feature = "adversary")]
    if cx.skips_gate() {
        return Ok(());
    }
    let proposals: Vec<_> = request.calls.iter().filter_map(|call| proposed(call)).collect();
    let in_force = cx.governance().mode().protocol();
    proposals.iter().try_for_each(|body| check_platforms(&body.actions, in_force))?;
    if in_force < LIFETIMES {
        let proposes_skip = proposals.iter().any(|body| skips_protocol_6(&body.actions));
        // After a skip, the tables would give this wrong answer about the last transaction.
        let decides_skip = Tables::new(after).had_protocol_6_at(cx.log().chain.last().tip.seqno)?;
        if (proposes_skip || decides_skip) && has_source_with_writes(Tables::new(cx.governance().state()))? {
            return Err(Refused::ProtocolSkipped);
        }
    }
    let requested = proposals.iter().filter_map(|body| SetProtocol::requested(&body.actions));
    let (number, known) = (requested.fold(Tables::new(after).protocol()?, u32::max), protocol_of_all(cx));
    if number <= known { Ok(()) } else { Err(Refused::ProtocolUnknown { number, known }) }
}

/// Whether `actions` ask for a protocol above 6, and not for 6 itself.
fn skips_protocol_6(actions: &[Action]) -> bool {
    let step = Action::SetProtocol(SetProtocol { number: LIFETIMES });
    SetProtocol::requested(actions) > Some(LIFETIMES) && !actions.contains(&step)
}

fn has_source_with_writes(tables: Tables<'_>) -> Result<bool, Refused> {
    let sources = tables.sources()?;
    Ok(sources.iter().any(|source| source.entry.allows_writes()))
}
