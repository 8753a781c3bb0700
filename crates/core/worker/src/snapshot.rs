//! The state of a worker, as part of a node's snapshot.

use synod_kv::State;
use synod_types::{ActorId, Seqno};

/// The committed state of a worker. Cheap to clone.
#[derive(Clone, Default)]
pub struct WorkerSnapshot {
    /// The last included seqno.
    pub seqno: Seqno,
    /// The maps of the adapters and of the worker.
    pub state: State,
    /// The actors behind the payers in `state`, by number from 1 on.
    pub payers: Vec<ActorId>,
}
