//! Before protocol 7, the leader cannot choose which node without a bond to suspend.

use synod_types::{NodeId, Time};

use crate::protocol::Feature;
use crate::tables::{Read, Tables};

impl Tables<'_> {
    /// The node that [`crate::Request::AdvanceBonds`] suspends if no other step is due. A leader may refuse that, which must not hold
    /// up the other steps.
    pub(crate) fn legacy_bond_suspension(&self, now: Time) -> Read<Option<NodeId>> {
        if self.has(Feature::ChosenBondSuspensions)? {
            return Ok(None);
        }
        Ok(self.unbonded_to_suspend(now)?.first().copied())
    }
}
