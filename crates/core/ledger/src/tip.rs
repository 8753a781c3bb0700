//! The tip: the state of the log that the next entry must continue.

use std::sync::Arc;

use synod_crypto::SALT_SIZE;
use synod_types::{ConfigurationChange, ConfigurationStep, Digest, Epoch, LogIndex, Seqno, Time, View, encode_fields};

use crate::block::SealedBlock;
use crate::chain::{chain_next, configuration_entry_digest, engine_entry_digest};
use crate::check::BlockRefused;
use crate::genesis::GenesisPublic;
use crate::governance::GovernancePublic;
use crate::header::BlockKind;
use crate::signers::Signers;

/// The state of the log after an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tip {
    /// The network.
    pub network: Digest,
    /// The entry's index.
    pub index: LogIndex,
    /// The view of the entry.
    pub entry_view: View,
    /// The chain over all entries up to this one.
    pub chain: Digest,
    /// The last transaction.
    pub seqno: Seqno,
    /// The view of the last transaction.
    pub tx_view: View,
    /// The root over all transactions.
    pub root: Digest,
    /// The time of the last block.
    pub time: Time,
    /// The highest committed seqno in any block.
    pub committed: Seqno,
    /// The epoch of the session keys.
    pub epoch: Epoch,
    /// The last view with an opening block.
    pub open_view: View,
    /// That view's salt.
    pub salt: [u8; SALT_SIZE],
    /// The keys that may sign the next block.
    pub signers: Arc<Signers>,
    /// Whether administrative parts are public, as set at genesis.
    pub admin_is_public: bool,
}

impl Tip {
    /// The tip after an engine entry, which starts a view.
    ///
    /// # Errors
    /// If the entry does not follow this tip, or its view has already started.
    pub fn after_engine_entry(&self, index: LogIndex, view: View) -> Result<Self, BlockRefused> {
        self.check_follows(index, view)?;
        if view == self.entry_view {
            return Err(BlockRefused::ViewBegunTwice { view });
        }
        let chain = chain_next(self.chain, engine_entry_digest(index, view));
        Ok(Self { index, entry_view: view, chain, ..self.clone() })
    }

    /// The tip after a configuration change.
    ///
    /// # Errors
    /// If the entry does not follow this tip, its view is not open, or the change does not match the current node list:
    /// only listed nodes may join, and only unlisted ones may leave.
    pub fn after_configuration_entry(
        &self,
        index: LogIndex,
        view: View,
        change: ConfigurationChange,
    ) -> Result<Self, BlockRefused> {
        self.check_follows(index, view)?;
        if view != self.open_view {
            return Err(BlockRefused::ViewNotOpened { view });
        }
        let is_listed = self.signers.keys().node(change.node).is_some();
        if is_listed == (change.step == ConfigurationStep::Remove) {
            return Err(BlockRefused::ConfigurationNotGoverned { change });
        }
        let chain = chain_next(self.chain, configuration_entry_digest(index, view, change));
        Ok(Self { index, entry_view: view, chain, ..self.clone() })
    }

    pub(crate) fn check_follows(&self, index: LogIndex, view: View) -> Result<(), BlockRefused> {
        if index != self.index.next() {
            return Err(BlockRefused::IndexOutOfOrder { expected: self.index.next(), found: index });
        }
        if view < self.entry_view {
            return Err(BlockRefused::ViewBackwards { before: self.entry_view, found: view });
        }
        Ok(())
    }

    /// The tip after a validated genesis block.
    pub(crate) fn after_genesis(block: &SealedBlock, public: &GenesisPublic) -> Self {
        let signers = Arc::new(Signers::new(public.keys.clone()));
        Self::after_block(block, signers, public.admin.is_some())
    }

    /// The tip after a block with this public part. It is valid only if the block is.
    pub(crate) fn after(&self, block: &SealedBlock, public: Option<&GovernancePublic>) -> Self {
        let header = &block.header;
        let signers = match (header.kind, public) {
            // Removed nodes may open views until the next transaction.
            (BlockKind::ViewStart | BlockKind::EpochStart | BlockKind::Certificate, _) => Arc::clone(&self.signers),
            // The previous nodes are lost, or must not take part any more.
            (BlockKind::Recovery, Some(public)) => Arc::new(self.signers.after(public).without_retiring()),
            (_, Some(public)) if public.changes_signers() => Arc::new(self.signers.after(public)),
            _ if self.signers.has_retiring() => Arc::new(self.signers.without_retiring()),
            _ => Arc::clone(&self.signers),
        };
        let mut next = Self::after_block(block, signers, self.admin_is_public);
        if header.count == 0 {
            next.tx_view = self.tx_view;
        }
        next
    }

    /// Whether `block` is the last entry of this log.
    pub fn ends_with(&self, block: &SealedBlock) -> bool {
        self.chain == chain_next(block.header.chain, block.entry_digest())
    }

    fn after_block(block: &SealedBlock, signers: Arc<Signers>, admin_is_public: bool) -> Self {
        let header = &block.header;
        Self {
            network: header.network,
            index: header.index,
            entry_view: header.view,
            chain: chain_next(header.chain, header.entry_digest()),
            seqno: header.last_seqno(),
            tx_view: header.view,
            root: header.root,
            time: header.time,
            committed: header.committed,
            epoch: header.epoch,
            open_view: header.view,
            salt: header.salt,
            signers,
            admin_is_public,
        }
    }
}

encode_fields! {
    Tip as "tip" {
        network, index, entry_view, chain, seqno, tx_view, root, time, committed, epoch, open_view, salt, signers,
        admin_is_public
    }
}
