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
use crate::requests::inbox::{Lane, Waiting};
use crate::types::SessionValidity;

/// The most bytes of governance blocks for each actor while disk space is low: some thousand ballots, or the largest
/// proposal. The default reserve is enough for more than a hundred actors.
pub const RESERVE_BYTES_PER_ACTOR_MAX: usize = 8 << 20;

/// Whose quota of the reserve a governance request uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Payer {
    Actor(ActorId),
    /// The requests of nodes have no signature of the actor that they name.
    Node(NodeId),
}

impl Payer {
    fn of(waiting: &Waiting) -> Self {
        match waiting.account().forwarder {
            Some(node) if waiting.request.validity == SessionValidity::OF_NODE => Self::Node(node),
            _ => Self::Actor(waiting.request.actor),
        }
    }
}

/// The nodes that are low on disk space or memory, and the use of the reserve.
#[derive(Debug, Default)]
pub struct DiskSpace {
    /// The nodes that last reported little space.
    low: BTreeSet<NodeId>,
    /// The nodes that last reported enough. Those in neither set have reported nothing since this node's start.
    enough: BTreeSet<NodeId>,
    /// The bytes of governance blocks that this node has written as leader for each actor, since space was last
    /// sufficient.
    used: BTreeMap<Payer, usize>,
    /// The other use of the reserve.
    pub deletions: Deletions,
}

impl DiskSpace {
    /// Notes the report of a node.
    pub fn update(&mut self, node: NodeId, is_low: bool) {
        if is_low {
            self.low.insert(node);
            self.enough.remove(&node);
        } else {
            self.low.remove(&node);
            self.enough.insert(node);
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

    /// Whether `node` is known not to be low.
    pub fn has_reported_enough(&self, node: NodeId) -> bool {
        self.enough.contains(&node)
    }

    /// Resets the actors' quotas of the reserve: space is sufficient again.
    pub fn is_sufficient(&mut self) {
        self.used.clear();
        self.deletions = Deletions::default();
    }

    /// Counts the governance block of a request, which has `size` bytes.
    pub fn charge(&mut self, waiting: &Waiting, size: usize) {
        *self.used.entry(Payer::of(waiting)).or_default() += size;
    }

    /// Whether this request may use the reserve.
    pub fn may_use_reserve(&self, waiting: &Waiting) -> bool {
        let used = || self.used.get(&Payer::of(waiting)).copied().unwrap_or_default();
        Lane::of(&waiting.request) == Lane::Governance && used() < RESERVE_BYTES_PER_ACTOR_MAX
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use synod_types::{AdapterId, RequestId, Time};

    use super::*;
    use crate::requests::inbox::{Inbox, Origin};
    use crate::requests::priority::Priority;
    use crate::types::ClientRequest;

    fn forwarded(actor: u8, adapter: AdapterId, validity: SessionValidity) -> Waiting {
        let request = ClientRequest {
            token: 1,
            connection: 0,
            actor: ActorId([actor; 32]),
            validity,
            request_id: RequestId::default(),
            adapter,
            calls: vec![Bytes::new()],
            speculations: Vec::new(),
            signed: None,
            expiry: None,
        };
        let mut inbox = Inbox::default();
        inbox.distrusts_peers = true;
        inbox.admit(Time(0), Origin::Peer(NodeId(2), 1, Priority::Heavy), request, None).unwrap();
        inbox.drain().remove(0)
    }

    #[test]
    fn each_actor_has_a_quota_of_the_reserve_for_governance() {
        let request = |actor, adapter| forwarded(actor, adapter, SessionValidity::default());
        let ballot = request(1, AdapterId::GOVERNANCE);
        let mut space = DiskSpace::default();
        assert!(!space.may_use_reserve(&request(1, AdapterId(0))));
        space.charge(&ballot, RESERVE_BYTES_PER_ACTOR_MAX - 1);
        assert!(space.may_use_reserve(&ballot));
        space.charge(&ballot, 1);
        assert!(!space.may_use_reserve(&ballot));
        assert!(space.may_use_reserve(&request(2, AdapterId::GOVERNANCE)));
        space.is_sufficient();
        assert!(space.may_use_reserve(&ballot));
    }

    #[test]
    fn a_node_cannot_spend_the_quota_of_a_member_that_it_names() {
        let of_node = |actor| forwarded(actor, AdapterId::GOVERNANCE, SessionValidity::OF_NODE);
        let mut space = DiskSpace::default();
        space.charge(&of_node(1), RESERVE_BYTES_PER_ACTOR_MAX);
        assert!(!space.may_use_reserve(&of_node(2)));
        assert!(space.may_use_reserve(&forwarded(1, AdapterId::GOVERNANCE, SessionValidity::default())));
    }
}
