//! Passes what the node has committed to the parts that serve clients and peers: the same during replay and afterwards.

use std::sync::Arc;

use synod_api::{Contents, Service};
use synod_node::{Action, RestoredHistory};
use synod_peers::{KeyProvider, NodeKeys, Rotation};
use synod_types::{Decode, Seqno};

use crate::snapshots;

/// The parts of the enclave that follow the committed ledger.
pub struct Publisher {
    /// Shared state of all client sessions.
    pub service: Arc<Service>,
    /// The public keys of the nodes.
    pub nodes: Arc<NodeKeys>,
    /// What other nodes need to start.
    pub keys: Arc<KeyProvider>,
    /// The service keys.
    pub rotation: Rotation,
}

impl Publisher {
    /// Executes an action that reports something committed.
    ///
    /// # Panics
    /// On any other action.
    pub fn publish(&mut self, action: Action) {
        let Self { service, nodes, keys, rotation } = self;
        match action {
            Action::Restored(restored) => {
                let RestoredHistory { views, governed, services, session_keys, events } = *restored;
                keys.session.extend(&session_keys);
                services.into_iter().for_each(|next| rotation.rotated(next));
                nodes.govern(&governed.state);
                // Another version may have written them. Older events are then reconstructed from the tables.
                let last = views.last().map_or(Seqno(0), |last| last.seqno);
                let events = Contents::from_bytes(&events).unwrap_or_else(|_| Contents::after(last));
                service.restored(&views, governed, events);
            }
            Action::Committed { txid, time } => service.committed.record_block(txid, time),
            Action::ServiceRotated(next) => rotation.rotated(next),
            Action::EpochBegan(session) => keys.session.extend(&[session]),
            Action::GovernanceCommitted(governed) => {
                keys.copy.note_committed(governed.committed);
                nodes.govern(&governed.state);
                service.governed(governed);
            }
            Action::StateCompared { index, committed, is_equal, may_be_copied } => {
                if is_equal && may_be_copied {
                    keys.copy.note_committed(committed);
                    keys.copy.confirm(index);
                }
                snapshots::compared(service, index, is_equal);
            }
            other => unreachable!("an action that reports nothing committed: {other:?}"),
        }
    }
}
