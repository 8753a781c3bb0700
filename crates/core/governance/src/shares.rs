//! Keeps the network's keys recoverable after a stop of all nodes.
//!
//! A node that cannot seal its key loses it when it stops. Only its owner's share key then opens that organisation's share.
//!
//! Every such owner needs a share key, not just as many as the share threshold: convictions and expired leases remove nodes
//! without a vote, and the remaining owners must be able to recover.

use std::collections::{BTreeMap, BTreeSet};

use synod_types::{ActorId, NodeId};

use crate::actions::reason::Reason;
use crate::entries::NodeEntry;
use crate::protocol::Feature;
use crate::tables::{Read, SHARE_KEYS, Tables};

impl Tables<'_> {
    /// How many shares would be missing after a stop of all of these `nodes`.
    pub(crate) fn missing_shares(&self, nodes: &BTreeMap<NodeId, NodeEntry>) -> Read<usize> {
        Ok(missing_shares(nodes, |owner| SHARE_KEYS.has(self.0, owner)))
    }

    /// The reason against a change that leads to these `nodes`, if more shares would be missing than before it. A network
    /// that lacked share keys before protocol 3 can thus still govern, and add them one by one.
    pub(crate) fn check_shares(
        &self,
        nodes: &BTreeMap<NodeId, NodeEntry>,
        missing_before: usize,
    ) -> Read<Option<Reason>> {
        let missing = self.missing_shares(nodes)?;
        Ok((missing > missing_before && self.has(Feature::RequiredShareKeys)?)
            .then_some(Reason::ShareKeysMissing { missing }))
    }
}

/// The number of owners that have a node which cannot seal its key, and no share key.
pub(crate) fn missing_shares(nodes: &BTreeMap<NodeId, NodeEntry>, has_share_key: impl Fn(&ActorId) -> bool) -> usize {
    let at_risk = nodes.values().filter(|node| !node.is_suspended() && !node.seals_keys());
    at_risk.map(|node| node.owner).filter(|owner| !has_share_key(owner)).collect::<BTreeSet<_>>().len()
}
