//! Applies committed entries to the log, the governance tables and the keys.

use std::sync::Arc;

use synod_crypto::SessionKeys;
use synod_types::{Epoch, LogIndex};

use crate::context::Context;
use crate::event::{Action, GovernanceCommitted};
use crate::log::NewService;
use crate::log::chain::Position;
use crate::log::credential_keys;

impl Context {
    /// Commits the next entry in the chain, and returns it for the other steps of its commit.
    pub fn commit_next(&mut self) -> Position {
        let terms_before = self.log.chain.committed().certification.voter_terms().clone();
        let position = self.log.chain.commit_next();
        self.routes.note_committed(position.record.payload.len());
        if position.certification.voter_terms().differ_from(&terms_before) {
            self.emit(Action::SignersChanged(self.log.signer_history()));
        }
        position
    }

    /// Notes the shares of keys in a committed block, and reports the keys if it begins an epoch.
    pub fn commit_keys(&mut self, position: &Position) {
        if let Some(block) = &position.block {
            self.log.key_records.note(block).expect("the block was checked before");
        }
        if position.begins_epoch() {
            assert_eq!(position.epochs.len(), position.tip.epoch.0 as usize, "each epoch has one record of its keys");
            self.emit(Action::EpochBegan(position.sealer.keys().clone()));
            if position.first_hybrid_epoch == Some(position.tip.epoch) {
                self.report_credential_key(position);
            }
        }
    }

    /// Reports the key for credentials that a committed block yields, if the network has hybrid keys.
    pub fn report_credential_key(&mut self, position: &Position) {
        if let Some(key) = credential_keys::new_key(position) {
            self.emit(Action::CredentialKeyAdded(key));
        }
    }

    /// Adds the transactions of a committed block to the history.
    pub fn commit_transactions(&mut self, position: &Position) {
        let upto = position.txid();
        self.log.history.commit(upto.view, position.record.first_seqno, upto.seqno);
    }

    /// Commits a governance block: its tables become visible to readers, and its events are emitted.
    pub fn commit_governance(&mut self, position: &Position) {
        let Some(events) = &position.events else { return };
        let txid = position.txid();
        let time = position.tip.time;
        self.log.governed = (txid, time);
        if self.log.seals.note_keys(&position.tip) {
            let service = NewService { identity: Arc::clone(position.sealer.service()), decided: txid, time };
            self.log.services.push(service.clone());
            self.emit(Action::ServiceRotated(service));
            // Each recovery replaces the key, and verifiers need to know its node.
            self.emit(Action::SignersChanged(self.log.signer_history()));
            self.report_credential_key(position);
        }
        if !self.governance.commit(position.record.index) {
            self.adopt_governance(position);
            self.governance.commit(position.record.index);
        }
        self.emit(Action::GovernanceCommitted(GovernanceCommitted {
            txid,
            committed: (position.tip.index, position.tip.chain),
            time,
            state: self.governance.committed().clone(),
            events: events.to_vec(),
        }));
    }

    /// Proposes a governance block, and adds its tables as a layer.
    pub fn propose_governance(&mut self, block: Position) -> LogIndex {
        let tables = block.tables.clone();
        let index = self.propose(block);
        self.governance.push(index, tables).expect("governance can decode its own tables");
        index
    }

    /// Adds the tables of another node's block as a layer, if it is a governance block.
    pub fn adopt_governance(&mut self, position: &Position) {
        if position.events.is_some() {
            let pushed = self.governance.push(position.record.index, position.tables.clone());
            pushed.expect("governance wrote these tables here, when the block was checked");
        }
    }

    /// Keeps the session keys of an epoch.
    pub fn add_session_keys(&mut self, keys: SessionKeys) {
        self.log.seals.ring.add(keys);
    }

    /// Forgets the session keys of epochs whose first block was refused or truncated.
    pub fn forget_unused_session_keys(&mut self) {
        self.log.seals.ring.retain(&self.log.chain.epoch_checks());
    }

    /// Forgets the session keys of the epochs up to `upto`.
    pub fn forget_session_keys(&mut self, upto: Epoch) {
        self.log.seals.ring.forget_up_to(upto);
    }
}
