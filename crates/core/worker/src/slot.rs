//! The adapters of a worker, and the maps that belong to each.

use std::sync::Arc;

use synod_kv::{MapName, WriteSet};

use crate::{Adapter, AdapterKit, Frontend};

/// The names of the maps with notes begin with this, and end with the name of an adapter.
pub const ABRIDGED_PREFIX: &str = "worker.abridged.";

/// The prefix of the governance tables, before a dot. No adapter can have this name.
pub const GOVERNANCE: &str = "gov";

/// An adapter of the worker.
pub struct Slot {
    pub name: &'static str,
    pub adapter: Box<dyn Adapter>,
    pub frontend: Arc<dyn Frontend>,
    /// The map for its [notes](crate::abridged); `None` if its name is too long.
    pub notes: Option<MapName>,
    make: fn() -> Box<dyn Adapter>,
}

impl Slot {
    pub fn new(kit: &AdapterKit) -> Self {
        let notes = MapName::new(&[ABRIDGED_PREFIX, kit.name].concat()).ok();
        Self { name: kit.name, adapter: (kit.adapter)(), frontend: Arc::clone(&kit.frontend), notes, make: kit.adapter }
    }

    /// The kit from which another thread can make the same adapter.
    pub fn kit(&self) -> AdapterKit {
        AdapterKit { name: self.name, adapter: self.make, frontend: Arc::clone(&self.frontend) }
    }

    /// Replaces an adapter that failed. All persistent data is in the maps.
    pub fn renew(&mut self) {
        self.adapter = (self.make)();
    }
}

/// Asserts that an adapter wrote only to its own maps.
pub fn assert_own(adapter: &str, writes: &WriteSet) {
    assert!(is_own(adapter, writes), "adapter {adapter} wrote to a map that does not start with its name and a dot");
}

/// Asserts that the draft of an adapter appends to one of its own append-only maps.
pub fn assert_may_append(adapter: &str, map: &MapName) {
    let is_allowed = map.is_append_only() && is_own_map(adapter, map.as_str());
    assert!(is_allowed, "adapter {adapter} appended to a map that is not one of its append-only maps");
}

/// Whether all `writes` go to the maps of `adapter`.
pub fn is_own(adapter: &str, writes: &WriteSet) -> bool {
    writes.maps().all(|map| is_own_map(adapter, map.as_str()))
}

/// Whether `map` belongs to governance, whose tables are not in the worker.
pub fn is_governance_map(map: &str) -> bool {
    is_own_map(GOVERNANCE, map)
}

/// Whether `map` belongs to `adapter`.
pub fn is_own_map(adapter: &str, map: &str) -> bool {
    map.strip_prefix(adapter).is_some_and(|rest| rest.starts_with('.'))
}
