//! Keeps the network's [protocol number](synod_governance::protocol) at what all nodes know.
//!
//! Each peer's channel reports the highest protocol that both ends know. The leader orders neither a proposal to raise the
//! number, nor the decision, unless all listed nodes are connected and know it. Followers do not repeat this check: it affects
//! when a decision is executed, not its result.

use synod_governance::protocol::{self, FIRST, LATEST};
use synod_governance::statement::proposed;
use synod_governance::{Refused, Tables};
use synod_kv::State;

use crate::event::{ClientRequest, StopReason};
use crate::node::Node;

impl Node {
    /// The highest protocol that all listed nodes are known to support.
    pub(crate) fn protocol_of_all(&self) -> u32 {
        let listed = self.log.chain.last().tip.signers.keys().nodes.keys();
        let reported = |node| self.membership.peer_protocols.get(node).copied().unwrap_or(FIRST);
        let lowest = listed.filter(|node| **node != self.id).map(reported).fold(LATEST, u32::min);
        lowest.max(self.governance.protocol())
    }

    /// Checks that all nodes can follow `request`, which leads to the tables `after`.
    ///
    /// # Errors
    /// If it proposes or decides a protocol that a node may not know.
    pub(crate) fn check_protocol(&self, request: &ClientRequest, after: &State) -> Result<(), Refused> {
        let proposals = request.calls.iter().filter_map(|call| proposed(call));
        let requested = proposals.filter_map(|body| protocol::requested(&body.actions));
        let (number, known) = (requested.fold(Tables::new(after).protocol()?, u32::max), self.protocol_of_all());
        if number <= known { Ok(()) } else { Err(Refused::ProtocolUnknown { number, known }) }
    }

    /// Stops a program that is older than the network's protocol, before it misjudges a block.
    pub(crate) fn stop_if_outdated(&mut self) {
        let in_force = self.governance.protocol();
        if in_force > LATEST {
            self.stop(StopReason::ProtocolUnknown { in_force, known: LATEST });
        }
    }
}
