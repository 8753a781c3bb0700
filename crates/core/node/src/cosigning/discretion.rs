//! Entries that a leader adds at its own discretion. Each is valid, but could stop the network at the wrong moment, so voters
//! prepare it only if they would add it too. If they do not, the next leader discards it.
//!
//! That ends a turn, so a liar must not be able to make honest leaders add such entries again and again.

use std::collections::BTreeMap;
use std::time::Duration;

use synod_governance::gate::{Gate, Transition};
use synod_governance::{Event, NodeEntry, ProposalId, Refused, Request, Status, Tables};
use synod_kv::State;
use synod_types::boundary::EntryKind;
use synod_types::{ConfigurationChange, ConfigurationStep, Decode, LogIndex, NodeId, Time};

use crate::context::Context;
use crate::log::chain::Position;
use crate::requests::inbox::{Origin, Waiting};
use crate::resume::PeerPromises;

/// How many entries a new voter may lag, by its announcements. These come later than the acknowledgements that a leader sees.
const PROMOTION_LAG_MAX: u64 = 256;

const READABLE: &str = "governance has read and written the tables";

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
    let gate = || gate_among_voters(parent, &parent.tables);
    let is_harmful = |event: &Event| match *event {
        Event::Paused { .. } => is_continuous,
        Event::LeaseEnded { node } | Event::BondMissing { node, .. } => {
            // Governance also counts on admitted voters that have not joined.
            !gate().can_spare(node) || cx.inventory().locks_vault(&gate(), &[node].into(), &gate().active())
        }
        Event::Closed { id, ref decision } if decision.status == Status::Accepted => {
            leaves_too_little(cx, id, parent, position)
        }
        _ => false,
    };
    // Each challenged node restarts.
    let earlier = challenged(parent);
    let may_be_challenged = |(node, entry): (&NodeId, &NodeEntry)| {
        earlier.contains_key(node) || earlier.is_empty() && !cx.must_keep_running(&gate(), *node, entry)
    };
    !events.iter().any(is_harmful) && challenged(position).iter().all(may_be_challenged)
}

/// The gate for `tables`, among the voters that have joined up to `position`.
fn gate_among_voters(position: &Position, tables: &State) -> Gate {
    Tables::new(tables).gate().expect(READABLE).among(position.certification.voters())
}

/// Whether the `accepted` proposal removes a voter too early, or locks the vault. A leader could order a ballot that the gate refuses.
fn leaves_too_little(cx: &Context, accepted: ProposalId, parent: &Position, position: &Position) -> bool {
    let before = gate_among_voters(parent, &parent.tables);
    let active = before.active();
    let open = Tables::new(&parent.tables).proposal(accepted).expect(READABLE);
    let transition = Transition {
        before: &before,
        after: &gate_among_voters(parent, &position.tables),
        actions: open.as_ref().map_or(&[], |proposal| &proposal.actions),
        reachable: &active,
        joined: &active,
        inventory: cx.inventory(),
    };
    // If standing rules accept a proposal at once, no table shows which losses it accepts.
    transition.check_tolerance().is_err() || open.is_some() && transition.loses_vault()
}

/// Whether `node`, which has `stored` the log up to an entry, could vote after the entry `last`.
///
/// A promotion enlarges the quorum, and ends the view. The new voter can verify the next election only if its log has passed all
/// recoveries, so it must have all changes of the configuration.
fn may_promote(cx: &Context, node: NodeId, stored: LogIndex, last: LogIndex) -> bool {
    let Some(consensus) = cx.consensus() else { return false };
    cx.channels().is_open(node)
        && last.0.saturating_sub(stored.0) <= PROMOTION_LAG_MAX
        && (stored.0..last.0).all(|index| consensus.change_at(LogIndex(index).next()).is_none())
}

/// The nodes whose leases have an open challenge.
fn challenged(position: &Position) -> BTreeMap<NodeId, NodeEntry> {
    let tables = Tables::new(&position.tables);
    let mut nodes = tables.nodes().expect(READABLE);
    nodes.retain(|node, entry| {
        tables.lease(*node, entry).expect(READABLE).is_some_and(|lease| lease.challenge.is_some())
    });
    nodes
}

/// As leader, refuses to advance a lease for another node. Only the leader knows when a node can be spared.
pub fn check_origin(cx: &Context, Waiting { origin, request, .. }: &Waiting) -> Result<(), Refused> {
    let is_refused = cx.governance().mode().takes_turns()
        && matches!(origin, Origin::Peer(..))
        && request.calls.iter().any(|call| matches!(Request::from_bytes(call), Ok(Request::AdvanceLease(_))));
    if is_refused { Err(Refused::NotDue) } else { Ok(()) }
}

/// How often each node's promotion was discarded, and when the next may follow. A new node could show its log only to the leader.
#[derive(Debug, Default)]
pub struct FailedPromotions(BTreeMap<NodeId, (u32, Time)>);

/// The pause after a discarded promotion begins with a second, and doubles this often: to about four minutes.
const PAUSE_DOUBLINGS_MAX: u32 = 8;

impl FailedPromotions {
    /// Notes that the entries from `from` on are about to leave the log.
    pub fn note_truncation(&mut self, now: Time, cx: &Context, from: LogIndex) {
        let records = cx.log().chain.uncommitted().map(|position| &position.record);
        for record in records.filter(|record| record.index >= from && record.kind == EntryKind::Configuration) {
            let change = ConfigurationChange::from_bytes(&record.payload).expect("the entry was checked");
            if change.step == ConfigurationStep::Promote {
                let (failures, retry_at) = self.0.entry(change.node).or_default();
                *retry_at = now.after(Duration::from_secs(1 << *failures));
                *failures = (*failures + 1).min(PAUSE_DOUBLINGS_MAX);
            }
        }
    }

    /// As leader: whether voters are likely to prepare the promotion of `node` now.
    pub fn allow(&self, now: Time, cx: &Context, node: NodeId) -> bool {
        if !cx.governance().mode().takes_turns() {
            return true;
        }
        let committed = cx.log().chain.committed().tip.index;
        self.0.get(&node).is_none_or(|(_, retry_at)| *retry_at <= now)
            && cx.peer_liveness(now).get(&node).is_some_and(|peer| may_promote(cx, node, peer.matched, committed))
    }
}
