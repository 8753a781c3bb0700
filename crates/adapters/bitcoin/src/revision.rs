//! Which rules are in force.
//!
//! Nodes and auditors execute old calls again, so those must keep their results. The first revision is that of protocol 5. The
//! second begins with the first [mandate](synod_companion::custody::Mandate), which nodes accept from protocol 6 on.

use synod_kv::{Lookup, Map, Tx};

use crate::stored::Records as _;

/// Whether the second revision is in force.
pub fn is_second(view: &impl Lookup) -> bool {
    CONVICTIONS.has(view, &())
}

/// What the last mandate has said; `None` in the first revision.
pub fn convictions(view: &impl Lookup) -> Option<u64> {
    CONVICTIONS.find(view, &())
}

pub fn note_mandate(tx: &mut Tx<'_>, convictions: u64) {
    CONVICTIONS.put(tx, &(), &convictions);
}

static CONVICTIONS: Map<(), u64> = Map::from_static("bitcoin.mandate");
