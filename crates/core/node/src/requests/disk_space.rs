//! Disk space and memory: which nodes have little, and which requests are still accepted.
//!
//! Each operator reserves some space. A host notifies its node when less is free, and the nodes notify each other. When
//! nothing commits without a node that is low on space, the leader refuses all requests that extend the ledger,
//! except governance requests and deletions of payloads. Members use the reserve to remove the actor that filled the disks.
//!
//! Low nodes do not affect writes while the others can commit. Otherwise a single host could stop all writes with
//! a false report. This way it takes as many hosts as could stop the network anyway. A node that stays low uses up its
//! reserve and then stops.

use std::collections::{BTreeMap, BTreeSet};

use synod_types::{ActorId, NodeId};

use crate::requests::deletions::Deletions;
use crate::requests::inbox::Lane;
use crate::types::ClientRequest;

/// The most bytes of governance blocks for each actor while disk space is low: some thousand ballots, or the largest
/// proposal. The default reserve is enough for more than a hundred actors.
pub const RESERVE_BYTES_PER_ACTOR_MAX: usize = 8 << 20;

/// The nodes that are low on disk space or memory, and the use of the reserve.
#[derive(Debug, Default)]
pub struct DiskSpace {
    /// The nodes that last reported little space.
    low: BTreeSet<NodeId>,
    /// The bytes of governance blocks that this node has written as leader for each actor, since space was last
    /// sufficient.
    used: BTreeMap<ActorId, usize>,
    /// The other use of the reserve.
    pub deletions: Deletions,
}

impl DiskSpace {
    /// Notes the report of a node.
    pub fn update(&mut self, node: NodeId, is_low: bool) {
        if is_low {
            self.low.insert(node);
        } else {
            self.low.remove(&node);
        }
    }

    /// The nodes that are low.
    pub const fn low_nodes(&self) -> &BTreeSet<NodeId> {
        &self.low
    }

    /// Whether `node` is low.
    pub fn is_low(&self, node: NodeId) -> bool {
        self.low.contains(&node)
    }

    /// Resets the actors' shares of the reserve: space is sufficient again.
    pub fn is_sufficient(&mut self) {
        self.used.clear();
        self.deletions = Deletions::default();
    }

    /// Counts a governance block of `size` bytes against the share of `actor`.
    pub fn charge(&mut self, actor: ActorId, size: usize) {
        *self.used.entry(actor).or_default() += size;
    }

    /// Whether `request` may use the reserve.
    pub fn may_use_reserve(&self, request: &ClientRequest) -> bool {
        let used = || self.used.get(&request.actor).copied().unwrap_or_default();
        Lane::of(request) == Lane::Governance && used() < RESERVE_BYTES_PER_ACTOR_MAX
    }
}

#[cfg(test)]
mod tests {
    use synod_types::{AdapterId, RequestId};

    use super::*;
    use crate::types::SessionValidity;

    #[test]
    fn each_actor_has_a_share_of_the_reserve_for_governance() {
        let request = |actor, adapter| ClientRequest {
            token: 1,
            connection: 0,
            actor: ActorId([actor; 32]),
            validity: SessionValidity::default(),
            request_id: RequestId::default(),
            adapter,
            calls: Vec::new(),
            speculations: Vec::new(),
            signed: None,
        };
        let mut space = DiskSpace::default();
        assert!(!space.may_use_reserve(&request(1, AdapterId(0))));
        space.charge(ActorId([1; 32]), RESERVE_BYTES_PER_ACTOR_MAX - 1);
        assert!(space.may_use_reserve(&request(1, AdapterId::GOVERNANCE)));
        space.charge(ActorId([1; 32]), 1);
        assert!(!space.may_use_reserve(&request(1, AdapterId::GOVERNANCE)));
        assert!(space.may_use_reserve(&request(2, AdapterId::GOVERNANCE)));
        space.is_sufficient();
        assert!(space.may_use_reserve(&request(1, AdapterId::GOVERNANCE)));
    }
}
