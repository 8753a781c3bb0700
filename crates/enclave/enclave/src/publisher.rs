//! Passes what the node has committed to the parts that serve clients and peers: the same during replay and afterwards.

use std::sync::Arc;

use synod_api::{Contents, Service};
use synod_crypto::DecryptionKey;
use synod_governance::{Mode, Tables};
use synod_node::{Action, NewService, RestoredHistory};
use synod_peers::{KeyProvider, NodeKeys, Rotation};
use synod_transport::Lock;
use synod_types::{Decode, Seqno};

use crate::snapshots;
use crate::sources::CredentialKeys;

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
    /// The keys for the credentials of sources.
    pub credential_keys: Arc<Lock<CredentialKeys>>,
}

impl Publisher {
    /// Executes an action that reports something committed.
    ///
    /// # Panics
    /// On any other action.
    pub fn publish(&mut self, action: Action) {
        let Self { service, nodes, keys, rotation, credential_keys } = self;
        let mut rotate = |next: NewService| {
            credential_keys.lock().services.push(Arc::clone(&next.identity));
            rotation.rotated(next);
        };
        let add_credential_key = |key: DecryptionKey| {
            *service.committed.credential_key.lock() = Some(key.encryption_key().clone());
            credential_keys.lock().hybrid.push(key);
        };
        match action {
            Action::Restored(restored) => {
                let RestoredHistory { views, governed, services, credential_keys: restored_keys, session_keys, events } =
                    *restored;
                keys.session.extend(&session_keys);
                services.into_iter().for_each(rotate);
                restored_keys.into_iter().for_each(add_credential_key);
                nodes.govern(&governed.state);
                // Another version may have written them. Older events are then reconstructed from the tables.
                let last = views.last().map_or(Seqno(0), |last| last.seqno);
                let events = Contents::from_bytes(&events).unwrap_or_else(|_| Contents::after(last));
                service.restored(&views, governed, events);
            }
            Action::Committed { txid, time } => service.committed.record_block(txid, time),
            Action::ServiceRotated(next) => rotate(next),
            Action::SignersChanged(signers) => {
                rotation.publish_signers(signers.clone());
                *service.committed.signers.lock() = signers;
            }
            Action::CredentialKeyAdded(key) => add_credential_key(key),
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
                } else if is_equal && Tables::new(&nodes.tables()).mode().is_ok_and(Mode::certifies_snapshots) {
                    keys.copy.confirm_cosigned(index);
                }
                snapshots::compared(service, index, is_equal);
            }
            other => unreachable!("an action that reports nothing committed: {other:?}"),
        }
    }
}
