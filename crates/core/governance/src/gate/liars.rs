//! Steps that leave fewer co-signers for a while.
//!
//! Only a certificate ends that time. Liars who reach a third meanwhile can withhold it, and so stop the network for good.

use std::collections::BTreeSet;

use synod_types::NodeId;

use super::{Gate, Need, Shortfall, Transition};
use crate::entries::voters;
use crate::protocol::LIFETIMES;

impl Gate {
    /// How many co-signers may lie without stopping the network, while all others run.
    pub(super) fn liars_tolerated(&self) -> usize {
        if !self.is_cosigned || self.protocol < LIFETIMES {
            return 0;
        }
        self.margin(Need::Certificates, &self.active()).unwrap_or(0)
    }

    /// Whether the other `running` nodes are sure to commit the next key of `node`, which loses its key in a restart. That is never
    /// so where the network tolerates liars: together with the missing node, they would reach a third.
    pub fn can_renew_key(&self, node: NodeId, running: &BTreeSet<NodeId>) -> bool {
        self.liars_tolerated() == 0 && self.continues(&(running - &BTreeSet::from([node])))
    }
}

impl Transition<'_> {
    /// Checks that a replacement of voters tolerates as many liars on its way as at its start, or at its end. Members may still
    /// choose to have fewer voters.
    ///
    /// The result does not depend on which nodes respond, so all voters agree on it.
    ///
    /// # Errors
    /// If a co-signer must stay until the admitted voters have joined.
    pub fn check_tolerance(&self) -> Result<(), Shortfall> {
        let Self { before, after, .. } = *self;
        let Some((node, _)) = before.cosigners().find(|(node, _)| !after.lists(*node)) else { return Ok(()) };
        let completed = Gate { voters: voters(&after.nodes), ..after.clone() };
        let needed = before.liars_tolerated().min(completed.liars_tolerated());
        if after.liars_tolerated() >= needed {
            return Ok(());
        }
        let is_worth_waiting = completed.among(&voters(&before.nodes)).liars_tolerated() >= needed;
        Err(if is_worth_waiting { Shortfall::RemovedTooEarly { node } } else { Shortfall::ReplacedAtOnce { node } })
    }
}
