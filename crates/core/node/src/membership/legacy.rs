//! The leader's estimate of who has joined, for protocols whose tables do not record that.

use synod_governance::gate::Gate;
use synod_governance::protocol::Feature;
use synod_types::{LogIndex, Time};

use crate::context::Context;

/// As leader: `gate` with that estimate, if the protocol needs one.
pub fn estimate_joins(now: Time, cx: &Context, gate: Gate) -> Gate {
    if cx.governance().mode().has(Feature::RecordedJoins) {
        return gate;
    }
    let with_log = cx.peer_liveness(now).into_iter().filter(|(_, peer)| peer.matched > LogIndex(0));
    gate.with_estimated_joins(&with_log.map(|(node, _)| node).collect())
}
