//! Fills the context with what a starting node reads from its disk. The engine must not exist yet, because it has its own view of
//! the log and the vote.

use std::collections::VecDeque;
use std::sync::Arc;

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::SeedableRng;
use synod_ledger::KeyHistory;
use synod_types::{NodeId, Time, TxId};

use crate::clocks::Clocks;
use crate::context::disk::DiskWatch;
use crate::context::peers::Channels;
use crate::context::routes::Routes;
use crate::context::{Context, Engine};
use crate::governance::tables::GovernanceTables;
use crate::keys::recovery::KeyRecords;
use crate::log::chain::{Chain, Position};
use crate::log::history::History;
use crate::log::synced::{LogEnd, Synced};
use crate::log::vote_record::VoteRecord;
use crate::log::{Log, NewService};
use crate::requests::signatures::RequestVerifier;

/// What a snapshot replaces in a [`Log`].
pub struct SnapshotLog {
    /// The last entry in the snapshot.
    pub position: Position,
    pub key_history: KeyHistory,
    pub history: History,
    pub services: Vec<NewService>,
    pub key_records: KeyRecords,
    pub governed: (TxId, Time),
}

impl Context {
    /// The context of a node that has read only the genesis block. `seed` determines its random values.
    pub fn new(id: NodeId, log: Log, governance: GovernanceTables, seed: [u8; 32]) -> Self {
        Self {
            id,
            engine: Engine::Idle,
            log,
            record_ahead: None,
            disk: DiskWatch::default(),
            verifier: RequestVerifier::default(),
            governance,
            channels: Channels::default(),
            clocks: Clocks::new(id),
            routes: Routes::default(),
            inventory: Arc::default(),
            repeat_copies_at: Time(0),
            rng: ChaCha20Rng::from_seed(seed),
            actions: VecDeque::new(),
            #[cfg(feature = "adversary")]
            adversary: Default::default(),
        }
    }

    /// Replaces the state after the genesis block by that of a snapshot, and drops the actions for that block.
    pub fn continue_from_snapshot(&mut self, snapshot: SnapshotLog, governance: GovernanceTables) {
        self.assert_starting();
        self.log.chain = Chain::new(snapshot.position);
        self.log.seals.key_history = Arc::new(snapshot.key_history);
        self.log.history = snapshot.history;
        self.log.services = snapshot.services;
        self.log.key_records = snapshot.key_records;
        self.log.governed = snapshot.governed;
        self.governance = governance;
        self.actions.clear();
    }

    /// Adds a checked entry that is on the disk already.
    pub fn append_stored(&mut self, position: Position) {
        self.assert_starting();
        let index = position.record.index;
        let view = position.record.view;
        self.log.chain.note_checked(position);
        self.log.chain.append_checked(index, view);
    }

    /// Continues with the vote record on the disk.
    pub fn restore_vote_record(&mut self, record: VoteRecord) {
        self.assert_starting();
        self.log.vote_record = record;
    }

    /// Notes that the log on the disk ends at `end`.
    pub fn restore_synced_end(&mut self, end: LogEnd) {
        self.assert_starting();
        self.log.synced = Synced::new(end);
    }

    /// Seals the vote record for the slot `id` from now on. A recovery learns the slot of its node only from the ledger.
    pub fn seal_for_slot(&mut self, id: NodeId) {
        self.assert_starting();
        self.log.seals.set_slot(id);
    }

    fn assert_starting(&self) {
        assert!(matches!(self.engine, Engine::Idle), "only a starting node reads its disk");
    }
}
