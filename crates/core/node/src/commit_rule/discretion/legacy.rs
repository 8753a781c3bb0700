//! How voters of protocol 6 judge challenges and suspensions. A reader of the latest protocol can skip this module.
//!
//! Honest leaders of release 0.2.0 trust a platform that seals keys, keep only funded keys of the vault, and do not know which
//! validators have joined. Under the later rules, they would lose each of their turns.

use synod_governance::gate::Gate;
use synod_governance::{Event, NodeEntry};
use synod_types::NodeId;

use crate::context::Context;

/// Whether this voter objects to `event`, because it suspends a node that the network needs.
pub(super) fn refuses_suspension(cx: &Context, gate: &Gate, event: &Event) -> bool {
    match *event {
        Event::LeaseEnded { node } | Event::BondMissing { node } => {
            !gate.can_spare(node) || locks_vault(cx, gate, node)
        }
        _ => false,
    }
}

/// Whether this voter objects to the challenge that would restart `node`, while `open_challenges` others await their responses.
pub(super) fn refuses_restart(
    cx: &Context,
    gate: &Gate,
    node: NodeId,
    entry: &NodeEntry,
    open_challenges: usize,
) -> bool {
    open_challenges > 0
        || !entry.seals_keys() && locks_vault(cx, gate, node)
        || Context::restart_stops_network(gate, node, entry, &gate.active())
}

fn locks_vault(cx: &Context, gate: &Gate, node: NodeId) -> bool {
    cx.inventory().locks_vault(gate, &[node].into(), &gate.active())
}
