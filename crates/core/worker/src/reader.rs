//! Lock-free reads of committed state from any thread.

use std::sync::{Arc, PoisonError, RwLock};

use synod_kv::State;
use synod_types::{AdapterId, Seqno, Time};

use crate::settings::{review, try_settings};
use crate::slot::Slot;
use crate::sources::{Asked, open_questions};
use crate::{AdapterKit, AdapterSettings, Due, Frontend, SettingsRefused, SetupError};

/// An immutable snapshot of the committed state.
#[derive(Clone, Debug, Default)]
pub struct Committed {
    /// The last included seqno.
    pub seqno: Seqno,
    /// The maps.
    pub state: State,
}

/// Provides the latest committed snapshot and the adapters' frontends on any thread.
#[derive(Clone)]
pub struct Reader {
    shared: Arc<Shared>,
}

struct Shared {
    /// Locked only to copy or replace the pointer.
    latest: RwLock<Arc<Committed>>,
    adapters: Vec<AdapterKit>,
}

impl Reader {
    pub(crate) fn new(adapters: &[AdapterKit]) -> Self {
        Self { shared: Arc::new(Shared { latest: RwLock::default(), adapters: adapters.to_vec() }) }
    }

    pub(crate) fn publish(&self, committed: Committed) {
        let committed = Arc::new(committed);
        let before = {
            // A panic cannot leave the pointer inconsistent.
            let mut latest = self.shared.latest.write().unwrap_or_else(PoisonError::into_inner);
            std::mem::replace(&mut *latest, committed)
        };
        // Drop outside the lock, because this may free the tree nodes that only this snapshot used.
        drop(before);
    }

    /// The latest committed snapshot.
    pub fn latest(&self) -> Arc<Committed> {
        Arc::clone(&self.shared.latest.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// The frontend of an adapter, if it exists.
    pub fn frontend(&self, adapter: AdapterId) -> Option<&dyn Frontend> {
        self.shared.adapters.get(usize::from(adapter.0)).map(|kit| &*kit.frontend)
    }

    /// The adapter with this name in paths.
    pub fn find(&self, name: &str) -> Option<AdapterId> {
        let place = self.shared.adapters.iter().position(|kit| kit.name == name)?;
        u8::try_from(place).ok().map(AdapterId)
    }

    /// The scheduled calls of all adapters: see [`Frontend::due`].
    pub fn due(&self, now: Time) -> Vec<(AdapterId, Due)> {
        let state = &self.latest().state;
        let adapters = (0..).map(AdapterId).zip(&self.shared.adapters);
        adapters.flat_map(|(id, kit)| kit.frontend.due(state, now).into_iter().map(move |due| (id, due))).collect()
    }

    /// The questions that nodes should fetch in `state`.
    pub fn questions(&self, state: &State) -> Vec<(AdapterId, Asked)> {
        open_questions(&self.shared.adapters, state)
    }

    /// The settings of each adapter by name, as far as they are readable.
    pub fn settings(&self) -> Vec<(&'static str, AdapterSettings)> {
        let state = &self.latest().state;
        let of = |kit: &AdapterKit| Some((kit.name, AdapterSettings::of(state, kit.name).ok()??));
        self.shared.adapters.iter().filter_map(of).collect()
    }

    /// The refused settings of adapters, if they were the latest decision, by adapter name.
    pub fn refused_settings(&self) -> impl Iterator<Item = (&'static str, SettingsRefused)> + '_ {
        let latest = self.latest();
        let of = move |kit: &AdapterKit| Some((kit.name, AdapterSettings::refused(&latest.state, kit.name)?));
        self.shared.adapters.iter().filter_map(of)
    }

    /// Validates settings for the adapter `name` on the latest committed snapshot. Has no effect. May take some tens of
    /// milliseconds.
    ///
    /// # Errors
    /// If the adapter refuses the settings, or [finds a mistake](crate::Adapter::review) in them. Unknown adapters accept everything.
    pub fn try_settings(&self, name: &str, settings: &[u8]) -> Result<(), SetupError> {
        let Some(kit) = self.shared.adapters.iter().find(|kit| kit.name == name) else { return Ok(()) };
        let (mut slot, latest) = (Slot::new(kit), self.latest());
        try_settings(&mut slot, &latest.state, settings)?;
        review(&slot, &latest.state, settings)
    }

    /// The [protocol number](crate::Adapter::protocol_needed) that these settings of the adapter `name` need.
    pub fn protocol_needed(&self, name: &str, settings: &[u8]) -> u32 {
        let kit = self.shared.adapters.iter().find(|kit| kit.name == name);
        kit.map_or(1, |kit| (kit.adapter)().protocol_needed(settings))
    }
}
