//! The upload of a payload's content to a node.

use synod_companion::OwnCall;
use synod_explorer::Checked;
use synod_governance::bounded::List;
use synod_governance::{Request, Tables};
use synod_types::{ActorId, AdapterId, Encode, NodeId};

use super::Simulation;
use crate::governor::READABLE;
use crate::swarm::Delay;
use crate::world::World;

impl Simulation<'_> {
    /// Sends a content to a node, and returns whether that acknowledges it. A node that members may remove takes the steps of the
    /// enclave (`payloads/departure.rs`).
    pub(super) async fn store_payload(&self, node: NodeId, id: u64, content: &[u8]) -> Checked<bool> {
        let consortium = self.knowledge.consortium();
        let Some(holder) = consortium.nodes.get(&node).map(|node| node.owner) else { return Ok(false) };
        let departure = {
            let mut world = self.task.world();
            if !world.is_serving(node) || !world.store_payload(node, id, content)? {
                return Ok(false);
            }
            let departure = tables_at(&world, node).expect("it is serving").departure().expect(READABLE);
            if !departure.nodes.contains(&node) {
                return Ok(believes_to_hold(&world, node, holder));
            }
            for keeper in consortium.nodes_of(holder).into_iter().filter(|keeper| !departure.nodes.contains(keeper)) {
                if world.is_serving(keeper) && world.store_payload(keeper, id, content)? {
                    return Ok(true);
                }
            }
            let call = Request::AnnounceDeparture(List::default()).to_bytes().into();
            world.schedule_own(node, vec![OwnCall { actor: holder, adapter: AdapterId::GOVERNANCE, call }])?;
            departure
        };
        self.task.sleep(COMMIT_WAIT).await;
        let world = self.task.world();
        let is_superseded = |tables: Tables<'_>| tables.departure().expect(READABLE).seqno > departure.seqno;
        Ok(tables_at(&world, node).is_some_and(is_superseded) && believes_to_hold(&world, node, holder))
    }
}

/// The tables that a node has committed, if it runs.
fn tables_at(world: &World, node: NodeId) -> Option<Tables<'_>> {
    let process = world.machines[&node].process.as_ref()?;
    Some(Tables::new(process.node.governance_tables().committed()))
}

/// Whether its own tables list `node` as one of `holder`.
fn believes_to_hold(world: &World, node: NodeId, holder: ActorId) -> bool {
    let entry = tables_at(world, node).and_then(|tables| tables.node(node).expect(READABLE));
    entry.is_some_and(|entry| entry.owner == holder)
}

/// How long a leaving node waits for the commit of a later departure.
const COMMIT_WAIT: Delay = Delay { min: 10_000, max: 300_000 };
