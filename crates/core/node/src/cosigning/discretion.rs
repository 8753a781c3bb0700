//! Entries that a leader adds at its own discretion. Each is valid, but could stop the network at the wrong moment, so voters
//! prepare it only if they would add it too. If they do not, the next leader discards it.

use synod_governance::{Event, Tables};
use synod_types::{ConfigurationStep, LogIndex, NodeId};

use crate::context::Context;
use crate::log::chain::Position;
use crate::resume::PeerPromises;

/// How many entries a new voter may lag, by its announcements. These come later than the acknowledgements that a leader sees.
const PROMOTION_LAG_MAX: u64 = 256;

/// Whether this voter accepts the entry `position` after `parent`. `is_continuous` says that it knows of no stop of all nodes.
pub fn endorses(
    cx: &Context,
    peers: &PeerPromises,
    is_continuous: bool,
    parent: &Position,
    position: &Position,
) -> bool {
    if let Some(change) = cx.consensus().and_then(|consensus| consensus.change_at(position.tip.index)) {
        let stored = peers.of(change.node).index;
        return change.step != ConfigurationStep::Promote || may_promote(cx, change.node, stored, parent.tip.index);
    }
    let Some(events) = &position.events else { return true };
    let is_false_pause = is_continuous && matches!(events[..], [Event::Paused { .. }]);
    // Each challenged node restarts.
    !is_false_pause && open_challenges(position) <= open_challenges(parent).max(1)
}

/// Whether `node`, which has `stored` the log up to an entry, could vote after the entry `last`.
///
/// A promotion enlarges the quorum, and ends the view. The new voter can verify the next election only if its log has passed all
/// recoveries, so it must have all changes of the configuration.
pub fn may_promote(cx: &Context, node: NodeId, stored: LogIndex, last: LogIndex) -> bool {
    let Some(consensus) = cx.consensus() else { return false };
    cx.channels().is_open(node)
        && last.0.saturating_sub(stored.0) <= PROMOTION_LAG_MAX
        && (stored.0..last.0).all(|index| consensus.change_at(LogIndex(index).next()).is_none())
}

fn open_challenges(position: &Position) -> usize {
    const READABLE: &str = "governance has read and written the tables";
    let tables = Tables::new(&position.tables);
    let nodes = tables.nodes().expect(READABLE);
    nodes.iter().filter_map(|(node, entry)| tables.lease(*node, entry).expect(READABLE)?.challenge).count()
}
