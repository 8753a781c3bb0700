//! The actors that may send requests.
//!
//! The table is replaced as a whole: during replay of the ledger, and after each committed change of actors, before
//! that change is answered. Sessions look their actor up for each request, because its kind may change.
//! [`crate::identity`] decides when a session ends. The leader authorizes each write once more when it orders it.

use std::collections::HashMap;
use std::sync::{PoisonError, RwLock};

use synod_types::ActorId;
use synod_worker::ActorFacts;

/// The current actors. Shared between threads.
#[derive(Default)]
pub struct Actors(RwLock<HashMap<ActorId, ActorFacts>>);

impl Actors {
    /// Replaces all actors.
    pub fn replace(&self, actors: impl IntoIterator<Item = ActorFacts>) {
        let actors = actors.into_iter().map(|facts| (facts.id, facts)).collect();
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = actors;
    }

    /// Looks up an actor.
    pub fn find(&self, actor: ActorId) -> Option<ActorFacts> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).get(&actor).copied()
    }
}
