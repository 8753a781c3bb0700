//! Seals blocks on the leader.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use synod_crypto::{
    HmacKey, NodeKey, SALT_SIZE, SEAL_OVERHEAD, SIGNATURE_SIZE, SealingKey, ServiceKey, SessionKeys, Signature,
    VerifyingKey, cose, labels, sha256,
};
use synod_types::{Digest, Encode, Encoder, LogIndex, NodeId, Seqno, Time, TxId, View, limits};

use crate::block::SealedBlock;
use crate::certificate::Certificate;
use crate::chain::CHAIN_START;
use crate::content::{AdminRecord, CallRecord, Content, RequestRecord, Speculated};
use crate::epoch::EpochPublic;
use crate::genesis::{GenesisPublic, NodeKeys};
use crate::governance::GovernancePublic;
use crate::header::{BlockHeader, BlockKind};
use crate::leaves::{Subtree, hash_subtrees, transactions};
use crate::merkle::{next_root, tree};
use crate::pool::JobPool;
use crate::receipt::protected_header;
use crate::tip::Tip;

/// Seals the blocks of one node, with the current keys of the service and the epoch.
#[derive(Clone, Debug)]
pub struct Sealer {
    node: NodeId,
    node_key: NodeKey,
    service: Arc<ServiceIdentity>,
    keys: SessionKeys,
    evidence_key: HmacKey,
}

/// The time, the view and the committed seqno of a new block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    /// The leader's view.
    pub view: View,
    /// The current time. The block gets the time of the previous block if that is later.
    pub time: Time,
    /// The highest seqno that the leader knows as committed.
    pub committed: Seqno,
}

/// A sealed block and the tip after it.
#[derive(Clone, Debug)]
pub struct Sealed {
    /// The block.
    pub block: SealedBlock,
    /// The tip after it.
    pub tip: Tip,
}

impl Sealer {
    /// A sealer for `node`.
    pub fn new(node: NodeId, node_key: NodeKey, service_key: ServiceKey, keys: SessionKeys) -> Self {
        let evidence_key = keys.application.evidence_key();
        Self { node, node_key, service: Arc::new(ServiceIdentity::new(service_key)), keys, evidence_key }
    }

    /// The sealer after a rotation of the service's key.
    #[must_use]
    pub fn with_service(&self, service: Arc<ServiceIdentity>) -> Self {
        Self { service, ..self.clone() }
    }

    /// The sealer of the epoch with these session keys.
    #[must_use]
    pub fn with_keys(&self, keys: SessionKeys) -> Self {
        Self { evidence_key: keys.application.evidence_key(), keys, ..self.clone() }
    }

    /// The sealer of this node in another slot.
    #[must_use]
    pub fn with_node(&self, node: NodeId) -> Self {
        Self { node, ..self.clone() }
    }

    /// The node's key.
    pub const fn node_key(&self) -> &NodeKey {
        &self.node_key
    }

    /// The session keys of the epoch.
    pub const fn keys(&self) -> &SessionKeys {
        &self.keys
    }

    /// The service's identity.
    pub const fn service(&self) -> &Arc<ServiceIdentity> {
        &self.service
    }

    /// The service's public key.
    pub fn service_key(&self) -> &VerifyingKey {
        self.service.key.verifying_key()
    }

    /// The block that opens `moment.view` with a fresh `salt`.
    ///
    /// # Panics
    /// If the view is not higher than all opened views. The caller was just elected to it.
    pub fn view_start(&self, tip: &Tip, moment: Moment, salt: [u8; SALT_SIZE]) -> Sealed {
        assert!(moment.view > tip.open_view, "view {} must be higher than {}", moment.view, tip.open_view);
        let header = BlockHeader { salt, ..self.header(tip, moment, BlockKind::ViewStart) };
        self.without_transactions(tip, header, Bytes::new())
    }

    /// The block that begins the epoch of this sealer, after the last block of the previous epoch.
    ///
    /// # Panics
    /// If it is another epoch's, or the view is not open.
    pub fn epoch_start(&self, tip: &Tip, moment: Moment, public: &EpochPublic) -> Sealed {
        assert_eq!(self.keys.epoch, tip.epoch.next(), "epochs follow each other");
        assert_eq!(moment.view, tip.open_view, "a leader seals only in its open view");
        let header = self.header(tip, moment, BlockKind::EpochStart);
        self.without_transactions(tip, header, public.to_bytes().into())
    }

    /// The block that records `certificate`. It keeps the time of `tip`, because the next block may be in execution already.
    pub fn certificate(&self, tip: &Tip, certificate: &Certificate) -> Sealed {
        let moment = Moment { view: tip.open_view, time: tip.time, committed: certificate.statement.seqno };
        let header = self.header(tip, moment, BlockKind::Certificate);
        self.without_transactions(tip, header, certificate.to_bytes().into())
    }

    /// Seals a block with the transactions in `content`: each call with a write set is one.
    ///
    /// # Errors
    /// If the block would be too large. Nothing was sealed at this index then.
    ///
    /// # Panics
    /// If there are no or too many transactions, or the view is not open.
    pub fn application(&self, tip: &Tip, moment: Moment, content: &Content) -> Result<Sealed, BlockTooLarge> {
        Ok(self.sign(self.application_draft(tip, moment, content, &JobPool::default())?))
    }

    /// Seals a block with one governance transaction. `change` sets the signers of later blocks. Genesis determines
    /// whether `admin` is sealed.
    ///
    /// # Errors
    /// If the block would be too large.
    ///
    /// # Panics
    /// If the view is not open.
    pub fn governance(
        &self,
        tip: &Tip,
        moment: Moment,
        admin: &AdminRecord,
        change: PublicChange,
    ) -> Result<Sealed, BlockTooLarge> {
        assert_eq!(moment.view, tip.open_view, "a leader seals only in its open view");
        self.governing(tip, self.header(tip, moment, BlockKind::Governance), admin, change)
    }

    /// Seals the block with which this node continues the ledger after a disaster. It opens `moment.view` with a fresh `salt`.
    ///
    /// # Errors
    /// If the block would be too large.
    ///
    /// # Panics
    /// If the view is not higher than all opened views.
    pub fn recovery(
        &self,
        tip: &Tip,
        moment: Moment,
        salt: [u8; SALT_SIZE],
        admin: &AdminRecord,
        change: PublicChange,
    ) -> Result<Sealed, BlockTooLarge> {
        assert!(moment.view > tip.open_view, "view {} must be higher than {}", moment.view, tip.open_view);
        let header = BlockHeader { salt, ..self.header(tip, moment, BlockKind::Recovery) };
        self.governing(tip, header, admin, change)
    }

    fn governing(
        &self,
        tip: &Tip,
        header: BlockHeader,
        admin: &AdminRecord,
        change: PublicChange,
    ) -> Result<Sealed, BlockTooLarge> {
        check_size(None, Some(admin), change.recovery.as_ref().map_or(0, Bytes::len))?;
        let PublicChange { nodes, service, recovery, horizon } = change;
        let public_admin = tip.admin_is_public.then(|| admin.clone());
        let public = GovernancePublic { nodes, service, recovery, admin: public_admin, horizon };
        let parts = Parts {
            public: Bytes::from(public.to_bytes()),
            content: None,
            admin: Some(admin),
            admin_is_public: tip.admin_is_public,
        };
        let block = build(header, &parts, &self.keys, &self.evidence_key, &JobPool::default());
        Ok(self.sign(Draft { tip: tip.after(&block, Some(&public)), block }))
    }

    /// The header as far as the tip and the moment determine it.
    fn header(&self, tip: &Tip, moment: Moment, kind: BlockKind) -> BlockHeader {
        BlockHeader {
            network: tip.network,
            kind,
            index: tip.index.next(),
            view: moment.view,
            first_seqno: tip.seqno.next(),
            count: 0,
            signer: self.node,
            epoch: self.keys.epoch,
            time: moment.time.max(tip.time),
            // An earlier leader may have known a higher committed seqno, which stays valid.
            committed: moment.committed.max(tip.committed),
            salt: tip.salt,
            chain: tip.chain,
            parent_root: tip.root,
            root: tip.root,
            public: Digest::default(),
            application: Digest::default(),
            admin: Digest::default(),
        }
    }

    fn without_transactions(&self, tip: &Tip, header: BlockHeader, public: Bytes) -> Sealed {
        let parts = Parts { public, content: None, admin: None, admin_is_public: false };
        let block = build(header, &parts, &self.keys, &self.evidence_key, &JobPool::default());
        self.sign(Draft { tip: tip.after(&block, None), block })
    }

    /// Like [`Self::application`], without the signatures. Hashes the leaves in `pool`.
    ///
    /// # Errors
    /// If the block would be too large.
    ///
    /// # Panics
    /// As [`Self::application`].
    pub fn application_draft(
        &self,
        tip: &Tip,
        moment: Moment,
        content: &Content,
        pool: &JobPool,
    ) -> Result<Draft, BlockTooLarge> {
        assert_eq!(moment.view, tip.open_view, "a leader seals only in its open view");
        application_size(content)?;
        let header = self.header(tip, moment, BlockKind::Application);
        let parts = Parts { public: Bytes::new(), content: Some(content), admin: None, admin_is_public: false };
        let block = build(header, &parts, &self.keys, &self.evidence_key, pool);
        Ok(Draft { tip: tip.after(&block, None), block })
    }

    /// Signs a block: the header with the node's key, the root with the service's key. The service signs both of a recovery.
    pub fn sign(&self, Draft { mut block, tip }: Draft) -> Sealed {
        let digest = block.header.digest();
        block.node_signature = match block.header.kind {
            BlockKind::Recovery => self.service.key.sign_labelled(labels::SIGN_HEADER, &digest.0),
            _ => self.node_key.sign_labelled(labels::SIGN_HEADER, &digest.0),
        };
        block.service_signature = self.service.sign(block.header.root);
        Sealed { block, tip }
    }

    /// Turns a `recovery` into a [self-signed one](SealedBlock::self_signed_by), which nodes of earlier protocols expect.
    pub fn self_signed(&self, mut recovery: Sealed) -> Sealed {
        let digest = recovery.block.header.digest();
        recovery.block.node_signature = self.node_key.sign_labelled(labels::SIGN_HEADER, &digest.0);
        recovery
    }
}

/// An unsigned block.
#[derive(Clone, Debug)]
pub struct Draft {
    block: SealedBlock,
    tip: Tip,
}

/// What a governance transaction changes in the public part of the ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PublicChange {
    /// The new node list, if it changes.
    pub nodes: Option<BTreeMap<NodeId, VerifyingKey>>,
    /// The new service key, if it changes.
    pub service: Option<VerifyingKey>,
    /// The new recovery record, if it changes: see [`GovernancePublic::recovery`].
    pub recovery: Option<Bytes>,
    /// The new horizon, if it moves.
    pub horizon: Option<crate::PublicHorizon>,
}

/// The content of the genesis block.
#[derive(Clone, Copy, Debug)]
pub struct GenesisParts<'a> {
    /// The adapters' writes.
    pub content: &'a Content,
    /// The governance writes.
    pub admin: &'a AdminRecord,
    /// Whether administrative parts are public in this network.
    pub admin_is_public: bool,
}

/// Seals the genesis block, with the first transaction, which creates governance tables and adapters' maps. `recovery`
/// returns the recovery record for the network's ID.
///
/// # Errors
/// If the block would be too large.
///
/// # Panics
/// If there are too many nodes. The genesis document must be validated first.
pub fn seal_genesis(
    service_key: &ServiceKey,
    nodes: BTreeMap<NodeId, VerifyingKey>,
    keys: &SessionKeys,
    salt: [u8; SALT_SIZE],
    time: Time,
    GenesisParts { content, admin, admin_is_public }: GenesisParts<'_>,
    recovery: impl FnOnce(Digest) -> Bytes,
) -> Result<Sealed, BlockTooLarge> {
    check_size(Some(content), Some(admin), 0)?;
    assert!(nodes.len() <= limits::NODES_MAX, "a network has at most {} nodes", limits::NODES_MAX);
    let service = ServiceIdentity::new(service_key.clone());
    let mut public = GenesisPublic {
        keys: NodeKeys { service: service_key.verifying_key().clone(), nodes },
        application_check: keys.application.check_value(),
        admin_check: keys.admin.check_value(),
        admin: admin_is_public.then(|| admin.clone()),
        recovery: Bytes::new(),
    };
    let network = public.network(&salt);
    public.recovery = recovery(network);
    let header = BlockHeader {
        network,
        kind: BlockKind::Genesis,
        index: LogIndex(1),
        view: View(1),
        first_seqno: Seqno(1),
        count: 0,
        signer: NodeId(0),
        epoch: keys.epoch,
        time,
        committed: Seqno(0),
        salt,
        chain: CHAIN_START,
        parent_root: Digest::default(),
        root: Digest::default(),
        public: Digest::default(),
        application: Digest::default(),
        admin: Digest::default(),
    };
    let parts =
        Parts { public: Bytes::from(public.to_bytes()), content: Some(content), admin: Some(admin), admin_is_public };
    let evidence_key = keys.application.evidence_key();
    let mut block = build(header, &parts, keys, &evidence_key, &JobPool::default());
    block.node_signature = service_key.sign_labelled(labels::SIGN_HEADER, &block.header.digest().0);
    block.service_signature = service.sign(block.header.root);
    Ok(Sealed { tip: Tip::after_genesis(&block, &public), block })
}

/// The service's key, with the constant protected header of its receipts.
#[derive(Debug)]
pub struct ServiceIdentity {
    key: ServiceKey,
    protected: Vec<u8>,
}

impl ServiceIdentity {
    /// The identity of the service that holds `key`.
    pub fn new(key: ServiceKey) -> Self {
        Self { protected: protected_header(key.verifying_key()), key }
    }

    /// The key, which also signs certificates.
    pub const fn key(&self) -> &ServiceKey {
        &self.key
    }

    /// Its public part.
    pub const fn verifying_key(&self) -> &VerifyingKey {
        self.key.verifying_key()
    }

    /// The next identity if members decide so in the block after the log `chain`, which has this salt.
    #[must_use]
    pub fn next(&self, keys: &SessionKeys, network: Digest, chain: Digest, salt: &[u8; SALT_SIZE]) -> Self {
        Self::new(keys.application.next_service_key(&self.key, network, chain, salt))
    }

    fn sign(&self, root: Digest) -> Signature {
        cose::sign1(&self.key, &self.protected, &root.0)
    }
}

struct Parts<'a> {
    public: Bytes,
    content: Option<&'a Content>,
    admin: Option<&'a AdminRecord>,
    /// Whether `public` contains the administrative part, which is then not sealed.
    admin_is_public: bool,
}

/// The placeholder for missing signatures.
const UNSIGNED: Signature = Signature([0; SIGNATURE_SIZE]);

/// Completes `header` and seals the parts. The signatures are zero.
fn build(
    mut header: BlockHeader,
    parts: &Parts<'_>,
    keys: &SessionKeys,
    evidence_key: &HmacKey,
    pool: &JobPool,
) -> SealedBlock {
    let (view, first) = (header.view, header.first_seqno);
    let transactions = transactions(header.kind, parts.content, parts.admin, &parts.public);
    let with_root = |Subtree { digests, .. }| (tree(&digests).expect("a subtree has leaves"), digests);
    let subtrees = hash_subtrees(transactions, TxId::new(view, first), evidence_key, pool, with_root);
    let (roots, digests): (Vec<Digest>, Vec<_>) = subtrees.into_iter().unzip();
    let leaves = digests.concat();
    let is_empty = matches!(header.kind, BlockKind::ViewStart | BlockKind::EpochStart | BlockKind::Certificate);
    assert!(
        leaves.is_empty() == is_empty && leaves.len() <= limits::BLOCK_TRANSACTIONS_MAX,
        "{} transactions in a block of kind {:?}",
        leaves.len(),
        header.kind
    );
    header.count = leaves.len() as u32;
    header.root = next_root(header.parent_root, &roots);
    header.public = sha256(&[&parts.public]);

    let associated = header.associated();
    let (leader, salt) = (header.signer, &header.salt);
    let application = parts.content.map(|content| {
        let key = SealingKey::application(&keys.application, view, leader, salt);
        seal_part(&key, first, associated, content, content_size(content))
    });
    let admin = parts.admin.filter(|_| !parts.admin_is_public).map(|admin| {
        let key = SealingKey::admin(&keys.admin, view, leader, salt);
        seal_part(&key, first, associated, admin, PART_OVERHEAD + admin.write_set.len() + admin.detail.len())
    });
    let (application, admin) = (application.unwrap_or_default(), admin.unwrap_or_default());
    header.application = sha256(&[&application]);
    header.admin = sha256(&[&admin]);

    SealedBlock {
        node_signature: UNSIGNED,
        service_signature: UNSIGNED,
        header,
        leaves,
        public: parts.public.clone(),
        application,
        admin,
    }
}

fn seal_part(key: &SealingKey, first: Seqno, associated: Digest, part: &impl Encode, size: usize) -> Bytes {
    let mut plaintext = Encoder::with_capacity(size + SEAL_OVERHEAD);
    part.encode(&mut plaintext);
    Bytes::from(key.seal(first.0, 0, &associated.0, plaintext.finish()))
}

/// An upper bound of the size of the application block with `content`.
///
/// # Errors
/// If [`Sealer::application`] would refuse it.
pub fn application_size(content: &Content) -> Result<usize, BlockTooLarge> {
    check_size(Some(content), None, 0)
}

/// Refuses oversized content before anything is sealed. `recovery` is the size of the recovery record.
fn check_size(content: Option<&Content>, admin: Option<&AdminRecord>, recovery: usize) -> Result<usize, BlockTooLarge> {
    let admin = admin.map_or(0, |admin| admin.write_set.len() + admin.detail.len());
    let leaves = content.map_or(1, |content| content.writing_calls().count()) * size_of::<Digest>();
    let size = content.map_or(0, content_size) + admin + recovery + leaves + BLOCK_OVERHEAD_MAX;
    if size <= limits::BLOCK_BYTES_MAX { Ok(size) } else { Err(BlockTooLarge { size }) }
}

/// An upper bound of a part's encoded size without its checkpoint, for which [`BLOCK_OVERHEAD_MAX`] has room.
fn content_size(content: &Content) -> usize {
    let call = |call: &CallRecord| {
        CALL_OVERHEAD + call.input.len() + call.write_set.as_ref().map_or(0, Bytes::len) + call.reply.len()
    };
    let request = |request: &RequestRecord| REQUEST_OVERHEAD + request.calls.iter().map(call).sum::<usize>();
    let setup = content.setup.as_ref().map_or(0, Bytes::len);
    let speculated =
        |it: &Speculated| SPECULATED_OVERHEAD + it.speculations.iter().map(|it| 4 + it.len()).sum::<usize>();
    PART_OVERHEAD
        + setup
        + content.signed.iter().map(|(_, request)| request.size()).sum::<usize>()
        + content.requests.iter().map(request).chain(content.speculated.iter().map(speculated)).sum::<usize>()
}

/// An upper bound of a call's overhead: three lengths, two tags, claims.
const CALL_OVERHEAD: usize = 48;
/// An upper bound of a request's overhead: adapter, actor, request id, count.
const REQUEST_OVERHEAD: usize = 56;
/// An upper bound of a speculated request's overhead: place, node, key, signature, count.
const SPECULATED_OVERHEAD: usize = 152;
/// An upper bound of a part's overhead: format, seed, counts, the authentication tag.
const PART_OVERHEAD: usize = 64;
/// An upper bound for header, lengths, signatures, a checkpoint, and the public part with every node's key.
const BLOCK_OVERHEAD_MAX: usize = 8 << 10;

/// The block would be too large.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the block would take about {size} bytes, which is too large")]
pub struct BlockTooLarge {
    /// The approximate size in bytes.
    pub size: usize,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn speculations_count_towards_the_size_of_a_block() {
        let speculations = vec![Bytes::from(vec![0; 1_000]); 10];
        let speculated = Speculated { request: 0, node: NodeId(1), key: [0; _], signature: UNSIGNED, speculations };
        let content = Content { speculated: vec![speculated; 100], ..Content::default() };
        assert!(content.to_bytes().len() <= content_size(&content));
    }
}
