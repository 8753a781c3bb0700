//! A node reports that it has joined, and that it has all older records. Governance has the rules, in its own `joins.rs`.

use synod_governance::entries::{Join, JoinStage};
use synod_governance::{JoinReport, Request};

use crate::context::Context;
use crate::membership::{has_replaced_key, is_settled_learner};

/// This node's join in the committed tables, if the node has come further than they say.
pub fn unreported(cx: &Context) -> Option<Join> {
    let join = cx.governance().join(cx.id())?;
    let takes_part = cx.voters().contains(&cx.id()) || is_settled_learner(cx);
    if !takes_part || has_replaced_key(cx, cx.log().chain.committed()) {
        return None;
    }
    (JoinStage::reported(has_records(cx)) > join.stage).then_some(join)
}

/// The report that is due, if there is one.
pub fn report(cx: &Context) -> Option<Request> {
    let join = unreported(cx)?;
    let last = cx.log().chain.last();
    let report = JoinReport::new(last.tip.network, cx.id(), join.since, has_records(cx), last.sealer.node_key());
    Some(Request::ReportJoin(report))
}

/// A node learns of missing records before it gets the first message of a peer.
fn has_records(cx: &Context) -> bool {
    !cx.inventory().lacks_records(cx.id())
}
