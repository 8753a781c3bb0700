//! Keeps a [key renewal](synod_governance::KeyRenewal) from displacing a node that runs.
//!
//! Two machines with copies of one disk would otherwise take the slot from each other at each restart. Followers do not repeat this
//! check: it affects when a renewal is executed, not its result.

use synod_governance::{Event, Refused};
use synod_types::Time;

use crate::context::Context;

/// As leader, checks a governance transaction with these events.
///
/// # Errors
/// If it renews the key of this node, or of one that responds.
pub fn check_stopped(now: Time, cx: &Context, events: &[Event]) -> Result<(), Refused> {
    let responds = |node| cx.peer_liveness(now).get(&node).is_some_and(|peer| peer.is_reachable);
    events.iter().try_for_each(|event| match *event {
        Event::KeyRenewed { node, .. } if node == cx.id() || responds(node) => Err(Refused::NodeRunning { node }),
        _ => Ok(()),
    })
}
