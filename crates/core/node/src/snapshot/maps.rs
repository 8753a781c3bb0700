//! The worker's maps in a snapshot. They pass entry by entry, because the worker may be another process.

use std::error::Error;

use synod_kv::{Entry, agreed_part};
use synod_types::{ActorId, Digest, Seqno};
use synod_worker::WorkerSnapshot;

/// Provides the worker's maps for a new snapshot.
pub trait MapsSource<E> {
    /// See [`WorkerSnapshot::payers`].
    fn payers(&self) -> &[ActorId];

    /// Whether the manifest will have an [agreed part](synod_kv::agreed_part).
    fn has_agreed_history(&self) -> bool;

    /// Passes each entry to `write`. None may belong to governance.
    ///
    /// # Errors
    /// The first error of `write`, or one of the source, such as a manifest that contradicts [`Self::has_agreed_history`].
    fn for_each(&mut self, write: &mut dyn FnMut(Entry<'_>) -> Result<(), E>) -> Result<MapsEnd, E>;
}

/// What follows the entries.
pub struct MapsEnd {
    /// See [`synod_kv::State::digest`].
    pub digest: Digest,
    /// See [`synod_kv::State::manifest`].
    pub manifest: Vec<u8>,
}

/// Takes the worker's maps from a stored snapshot.
pub trait MapsSink {
    /// Takes the next entry.
    fn insert(&mut self, entry: Entry<'_>);

    /// Ends the state after transaction `seqno`, and opens the files of its manifest. Returns its [digest](synod_kv::State::digest).
    ///
    /// # Errors
    /// If the files are not usable.
    fn finish(
        &mut self,
        seqno: Seqno,
        payers: &[ActorId],
        manifest: &[u8],
    ) -> Result<Digest, Box<dyn Error + Send + Sync>>;
}

impl<E> MapsSource<E> for &WorkerSnapshot {
    fn payers(&self) -> &[ActorId] {
        &self.payers
    }

    fn has_agreed_history(&self) -> bool {
        agreed_part(&self.state.manifest()).is_some()
    }

    fn for_each(&mut self, write: &mut dyn FnMut(Entry<'_>) -> Result<(), E>) -> Result<MapsEnd, E> {
        self.state.entries().try_for_each(write)?;
        Ok(MapsEnd { digest: self.state.digest(), manifest: self.state.manifest() })
    }
}
