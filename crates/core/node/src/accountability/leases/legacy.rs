//! Leases before protocol 7. A reader of the latest protocol can skip this module.

use synod_governance::protocol::Feature;

use crate::context::Context;

/// Whether an open challenge or a late repair holds up all other leases, however long it lasts.
pub(super) fn waits_for_ever(cx: &Context) -> bool {
    !cx.governance().mode().has(Feature::IndependentLeases)
}
