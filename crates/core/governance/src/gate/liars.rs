//! Steps that leave fewer co-signers for a while.
//!
//! Only a certificate ends that time. Liars who reach a third meanwhile can withhold it, and so stop the network for good.

use std::collections::BTreeSet;
use std::time::Duration;

use synod_types::NodeId;

use super::{Gate, Need, Shortfall, Transition};
use crate::entries::{Lease, voters};
use crate::limits::TURN_SECONDS;
use crate::protocol::LIFETIMES;

/// How much leaders can shorten a deadline: each may choose the time of a block within a minute in either direction.
const DEADLINE_UNCERTAINTY: Duration = Duration::from_secs(120);

impl Gate {
    /// How many co-signers may lie without stopping the network, while all others run.
    pub(super) fn liars_tolerated(&self) -> usize {
        if !self.is_cosigned || self.protocol < LIFETIMES {
            return 0;
        }
        self.margin(Need::Certificates, &self.active()).unwrap_or(0)
    }

    /// Whether the other `running` nodes could commit the next key of `node`, which loses its key in a restart. If the network
    /// tolerates a liar, they must be enough without any one of them.
    pub fn can_renew_key(&self, node: NodeId, running: &BTreeSet<NodeId>) -> bool {
        let others = running - &BTreeSet::from([node]);
        let has_margin = || self.margin(Need::Certificates, &others).is_some_and(|margin| margin > 0);
        self.continues(&others) && (self.liars_tolerated() == 0 || has_margin())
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
        if after.liars_tolerated() < before.liars_tolerated().min(completed.liars_tolerated()) {
            return Err(Shortfall::RemovedTooEarly { node });
        }
        Ok(())
    }
}

/// How many whole turns fit into the time in which a challenged node may renew its lease.
pub(super) fn turns_to_respond(lease_seconds: Option<u64>, turn_seconds: Option<u32>) -> u64 {
    let Some(lease) = lease_seconds.map(Duration::from_secs) else { return u64::MAX };
    let certain = Lease::response_time(lease).saturating_sub(DEADLINE_UNCERTAINTY);
    // A constitution that is not checked yet may have a turn of zero seconds.
    certain.as_secs() / u64::from(turn_seconds.unwrap_or(TURN_SECONDS).max(1))
}
