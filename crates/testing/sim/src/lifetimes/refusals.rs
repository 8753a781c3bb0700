//! Whether the reason of a refusal is true. This counts by the manual, and calls none of the nodes' own rules.

use std::collections::BTreeSet;

use serde_json::Value;
use synod_governance::protocol::PROTOCOL_6;
use synod_governance::{Action, RemoveNode, ReplaceNode, SetCosigning};
use synod_types::NodeId;

use super::nodes::{are_enough, voters};
use super::records::{copies, has_adapter, is_cosigned};
use super::vault::current_reader;
use crate::governor::READABLE;
use crate::world::World;

/// What a proposal would do.
#[derive(Default)]
struct Change {
    removed: BTreeSet<NodeId>,
    rekeyed: BTreeSet<NodeId>,
    cosigning: Option<bool>,
    adapter: Option<String>,
}

/// Whether the `refusal` of a proposal with these `actions` names only causes that hold.
pub fn is_true_reason(world: &World, actions: &[Action], refusal: &Value) -> bool {
    let change = Change::of(actions);
    let holds = |cause: &Value| cause["code"].as_str().is_some_and(|code| change.causes(world, code));
    match refusal["reasons"].as_array() {
        Some(reasons) => reasons.iter().all(holds),
        None => holds(refusal),
    }
}

/// Whether a funded key has a share on one of the `lost` nodes, and too few on the others that run.
pub fn locks_vault(world: &World, lost: &BTreeSet<NodeId>) -> bool {
    let duties =
        current_reader(world).and_then(|reader| synod_bitcoin::duties(&reader.latest().state, world.latest_block));
    duties.into_iter().flat_map(|duties| duties.funded_keys).any(|key| {
        let mut holders = world.listed();
        holders.retain(|node| key.holders.contains(world.machines[node].key.verifying_key().point()));
        let remaining = holders.iter().filter(|node| !lost.contains(node) && world.is_serving(**node));
        holders.iter().any(|node| lost.contains(node)) && remaining.count() < key.threshold.into()
    })
}

impl Change {
    fn of(actions: &[Action]) -> Self {
        let mut change = Self::default();
        for action in actions {
            match action {
                Action::RemoveNode(RemoveNode { node }) => change.removed.extend([node]),
                Action::ReplaceNode(ReplaceNode { node, .. }) => change.rekeyed.extend([node]),
                Action::SetCosigning(SetCosigning { value }) => change.cosigning = *value,
                Action::SetAdapter(set) => change.adapter = Some(set.name.as_str().to_owned()),
                _ => {}
            }
        }
        change
    }

    fn causes(&self, world: &World, code: &str) -> bool {
        let before = voters(world);
        let remaining = &before - &self.removed;
        let unchanged = &remaining - &self.rekeyed;
        match code {
            "CustodyNeedsCosigning" if self.adapter.as_deref() == Some(synod_bitcoin::NAME) => !is_cosigned(world),
            "CustodyNeedsCosigning" => self.cosigning == Some(false) && has_adapter(world, synod_bitcoin::NAME),
            "NoSuchAdapter" => self.adapter.is_some() && world.tables().protocol().expect(READABLE) < PROTOCOL_6,
            "NoVoter" | "NodeCount" => remaining.is_empty(),
            "TooFewNodesStay" => {
                2 * unchanged.len() <= remaining.len() || 2 * unchanged.len() <= before.len() && before.len() > 2
            }
            "TooFewNodesAnswer" => {
                let running = unchanged.into_iter().filter(|node| world.is_serving(*node)).collect();
                !are_enough(world, self.cosigning.unwrap_or(is_cosigned(world)), &running, &remaining)
            }
            "LossNotAccepted" => {
                self.removed.iter().any(|node| self.has_last_copy(world, *node))
                    || locks_vault(world, &(&self.removed | &self.rekeyed))
            }
            _ => false,
        }
    }

    fn has_last_copy(&self, world: &World, node: NodeId) -> bool {
        let is_last = |id: &u64| copies(world, *id).iter().all(|holder| self.removed.contains(holder));
        world.machines[&node].payloads.keys().any(is_last)
    }
}
