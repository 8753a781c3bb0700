//! Opens a block with the leader's keys, and seals it again after a change.

use bytes::Bytes;
use synod_crypto::{SessionKeys, labels, sha256};
use synod_ledger::{
    AdminRecord, BlockHeader, BlockKind, Content, GovernancePublic, Moment, PublicChange, SealedBlock, Sealer, Tip,
    open,
};
use synod_types::{Decode, LogIndex, Seqno, View};

use super::scenes::Recording;
use crate::consortium::node_key;

/// A block without encryption and signatures.
pub struct PlainBlock {
    /// Sealing replaces the count, the root and the digests of the parts.
    pub header: BlockHeader,
    pub parts: Parts,
    sealer: Sealer,
    /// For what a header does not say.
    genesis_tip: Tip,
}

pub enum Parts {
    Application(Content),
    Governance(AdminRecord, GovernancePublic),
    /// The public part of a block without transactions.
    Public(Bytes),
}

impl PlainBlock {
    /// Opens one of the leader's blocks in `recording`.
    pub fn open(recording: &Recording, block: &SealedBlock) -> Self {
        let header = block.header.clone();
        let keys = recording.keys.session.iter().find(|keys| keys.epoch == header.epoch).expect("the epoch has begun");
        let opened = open(block, keys).expect("the block is honest");
        let parts = match (opened.content, opened.admin) {
            (Some(content), _) => Parts::Application(content),
            (None, Some(admin)) => {
                Parts::Governance(admin, GovernancePublic::from_bytes(&block.public).expect("the block is honest"))
            }
            (None, None) => Parts::Public(block.public.clone()),
        };
        let mut sealer =
            Sealer::new(header.signer, node_key(header.signer), recording.keys.service.clone(), keys.clone());
        if let Some(service) = recording.services.iter().find(|service| block.service_signed(service.verifying_key())) {
            sealer = sealer.with_service(service.clone());
        }
        Self { header, parts, sealer, genesis_tip: recording.genesis_tip.clone() }
    }

    /// The block with valid digests and signatures; `None` for an application part without a transaction.
    pub fn seal(self) -> Option<SealedBlock> {
        let header = &self.header;
        let keys = SessionKeys { epoch: header.epoch, ..self.sealer.keys().clone() };
        let sealer = self.sealer.with_node(header.signer).with_keys(keys);
        let moment = Moment { view: header.view, time: header.time, committed: header.committed };
        let tip = self.parent();
        let before_view = Tip { open_view: View(0), ..tip.clone() };
        let sealed = match self.parts {
            Parts::Application(content) => {
                content.writing_calls().next()?;
                sealer.application(&tip, moment, &content)
            }
            Parts::Governance(admin, GovernancePublic { nodes, service, recovery, .. }) => {
                let change = PublicChange { nodes, service, recovery };
                match header.kind {
                    BlockKind::Recovery => sealer.recovery(&before_view, moment, header.salt, &admin, change),
                    _ => sealer.governance(&tip, moment, &admin, change),
                }
            }
            // A sealer takes no arbitrary bytes for these. Such blocks encrypt nothing, so only the header needs a new signature.
            Parts::Public(public) => {
                let mut block = sealer.view_start(&before_view, moment, header.salt).block;
                block.header = BlockHeader { kind: header.kind, public: sha256(&[&public]), ..block.header };
                block.node_signature = sealer.node_key().sign_labelled(labels::SIGN_HEADER, &block.header.digest().0);
                return Some(SealedBlock { public, ..block });
            }
        };
        Some(sealed.expect("inputs are smaller than the largest block").block)
    }

    /// The tip after which a sealer makes this header.
    fn parent(&self) -> Tip {
        let header = &self.header;
        Tip {
            network: header.network,
            index: LogIndex(header.index.0 - 1),
            chain: header.chain,
            seqno: Seqno(header.first_seqno.0 - 1),
            root: header.parent_root,
            time: header.time,
            committed: header.committed,
            open_view: header.view,
            salt: header.salt,
            ..self.genesis_tip.clone()
        }
    }
}
