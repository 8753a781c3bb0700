//! The committed governance tables, as client sessions see them.
//!
//! They are replaced as a whole: during replay of the ledger, and after each committed governance transaction, before
//! its request is answered.

use std::sync::{Arc, OnceLock};

use synod_governance::Tables;
use synod_kv::State;
use synod_types::{Time, TxId};
use synod_worker::Reply;
use tokio::sync::watch;

/// The latest governance tables. Shared between threads.
#[derive(Default)]
pub struct GovernanceTables(watch::Sender<Arc<GovernanceSnapshot>>);

/// The governance tables after one transaction.
#[derive(Clone, Default)]
pub struct GovernanceSnapshot {
    /// The last governance transaction, or the genesis block.
    pub(crate) txid: TxId,
    /// The ledger time of that transaction.
    pub(crate) time: Time,
    /// The tables.
    pub(crate) state: State,
    /// The encoded constitution, cached after the first request: it is long, and the same for all clients.
    pub(crate) constitution: OnceLock<Reply>,
    /// The names of the adapters, cached likewise, because their entries contain long settings.
    adapters: OnceLock<Vec<String>>,
}

impl GovernanceSnapshot {
    /// The tables after transaction `txid`.
    pub const fn new(txid: TxId, time: Time, state: State) -> Self {
        Self { txid, time, state, constitution: OnceLock::new(), adapters: OnceLock::new() }
    }

    /// Whether the network has the adapter `name`.
    pub(crate) fn has_adapter(&self, name: &str) -> bool {
        let read = || Tables::new(&self.state).adapter_names().expect("the node has read these tables");
        self.adapters.get_or_init(read).iter().any(|known| known == name)
    }
}

impl GovernanceTables {
    /// Replaces the tables.
    pub fn replace(&self, snapshot: GovernanceSnapshot) {
        self.0.send_replace(Arc::new(snapshot));
    }

    /// The current tables.
    pub fn latest(&self) -> Arc<GovernanceSnapshot> {
        Arc::clone(&self.0.borrow())
    }

    /// Subscribes to changes. Slow receivers see only the latest tables.
    pub fn subscribe(&self) -> watch::Receiver<Arc<GovernanceSnapshot>> {
        self.0.subscribe()
    }
}
