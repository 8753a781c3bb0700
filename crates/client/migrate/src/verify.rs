//! Verifies and decrypts the entries of a ledger of block format 1.
//!
//! Blocks have the fields of format 2, and the same keys, trees and signatures. The differences:
//!
//! ```text
//! header                      begins with 1: u16, which signatures, the chain and the sealed parts cover
//! public part of genesis      1: u8, service key, node list, two check values, administrative record (or none)
//! public part of governance   1: u8, node list (or none), service key (or none), administrative record (or none)
//! ```

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_crypto::{SealingKey, SessionKeys, VerifyingKey, labels, sha256};
use synod_kv::WriteSet;
use synod_ledger::{
    ActorRecord, AdminRecord, BlockHeader, BlockKind, BlockRefused, CHAIN_START, Content, RequestRecord, SealedBlock,
    block_entry_digest, chain_next, check_parts, configuration_entry_digest, engine_entry_digest,
};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::limits::NODES_MAX;
use synod_types::{
    AdapterId, ConfigurationChange, Decode, DecodeError, Decoder, Digest, Encode, LogIndex, NodeId, Seqno, View,
};

use crate::FORMAT;
use crate::error::Flaw;

/// A verified block, decrypted.
pub(crate) struct Block {
    pub(crate) header: BlockHeader,
    /// The key of the service from the next block on, if this block sets it.
    pub(crate) service: Option<VerifyingKey>,
    /// The writes to the governance tables.
    pub(crate) governance: WriteSet,
    /// The writes of the adapters in the genesis block.
    pub(crate) setup: WriteSet,
    /// The transactions of an application block.
    pub(crate) transactions: Vec<Transaction>,
}

/// A call that wrote.
pub(crate) struct Transaction {
    pub(crate) adapter: AdapterId,
    pub(crate) actor: ActorRecord,
    pub(crate) writes: WriteSet,
}

/// The state of a ledger that the next entry must continue.
pub(crate) struct Verifier {
    candidates: Vec<SessionKeys>,
    /// `None` before the genesis block.
    keys: Option<Keys>,
    /// The last entry.
    pub(crate) end: (View, LogIndex),
    chain: Digest,
    seqno: Seqno,
    root: Digest,
}

/// The keys of the next block.
struct Keys {
    network: Digest,
    session: SessionKeys,
    service: VerifyingKey,
    nodes: Nodes,
    /// The node list before its last change. Removed nodes may still open a view.
    former: Nodes,
}

type Nodes = BTreeMap<NodeId, VerifyingKey>;

/// The public part of a block.
#[derive(Default)]
struct Public {
    nodes: Option<Nodes>,
    service: Option<VerifyingKey>,
    admin: Option<AdminRecord>,
}

impl Verifier {
    /// Before the genesis block, which chooses among `candidates`.
    pub(crate) fn new(candidates: &[SessionKeys]) -> Self {
        let (end, seqno, root) = Default::default();
        Self { candidates: candidates.to_vec(), keys: None, end, chain: CHAIN_START, seqno, root }
    }

    /// Verifies the next record, and returns its block.
    pub(crate) fn record(&mut self, record: &LogRecord) -> Result<Option<Block>, Flaw> {
        let (index, view, expected) = (record.index, record.view, self.end.1.next());
        if index != expected {
            return Err(BlockRefused::IndexOutOfOrder { expected, found: index }.into());
        }
        let (entry, block) = match record.kind {
            EntryKind::Engine => (engine_entry_digest(index, view), None),
            EntryKind::Configuration => {
                (configuration_entry_digest(index, view, ConfigurationChange::from_bytes(&record.payload)?), None)
            }
            EntryKind::Block => {
                let sealed = decode(&record.payload)?;
                self.check_position(record, &sealed.header)?;
                (block_entry_digest(index, view, digest(&sealed.header)), Some(self.block(&sealed)?))
            }
        };
        (self.end, self.chain) = ((view, index), chain_next(self.chain, entry));
        Ok(block)
    }

    fn check_position(&self, record: &LogRecord, header: &BlockHeader) -> Result<(), BlockRefused> {
        if (header.index, header.view, header.chain) != (record.index, record.view, self.chain) {
            return Err(BlockRefused::OtherHistory);
        }
        if header.first_seqno != self.seqno.next() {
            return Err(BlockRefused::SeqnoOutOfOrder { expected: self.seqno.next(), found: header.first_seqno });
        }
        if header.parent_root == self.root { Ok(()) } else { Err(BlockRefused::OtherParentRoot) }
    }

    fn block(&mut self, sealed: &SealedBlock) -> Result<Block, Flaw> {
        check_parts(sealed)?;
        let header = &sealed.header;
        let public = match (header.kind, self.keys.is_some()) {
            (BlockKind::Genesis, false) => self.begin(sealed)?,
            (BlockKind::Governance, true) => Public::from_bytes(&sealed.public)?,
            (BlockKind::ViewStart | BlockKind::Application, true) => Public::default(),
            (kind, _) => return Err(BlockRefused::ShapeNotAllowed { kind }.into()),
        };
        let keys = self.keys.as_mut().ok_or(BlockRefused::NotAGenesisBlock)?;
        keys.check_signatures(sealed)?;
        let block = keys.open(sealed, &public)?;
        if let Some(nodes) = public.nodes {
            keys.former = std::mem::replace(&mut keys.nodes, nodes);
        }
        if let Some(service) = public.service {
            keys.service = service;
        }
        (self.seqno, self.root) = (header.last_seqno(), header.root);
        Ok(block)
    }

    /// Takes the keys from the genesis block.
    fn begin(&mut self, genesis: &SealedBlock) -> Result<Public, Flaw> {
        let mut input = Decoder::new(&genesis.public);
        input.reading("genesis public part").constant(1u8)?;
        let (service, nodes) = (VerifyingKey::decode(&mut input)?, decode_nodes(&mut input)?);
        let checks = (Digest::decode(&mut input)?, Digest::decode(&mut input)?);
        let admin = Option::decode(&mut input)?;
        input.finish()?;
        let fits = |keys: &&SessionKeys| (keys.application.check_value(), keys.admin.check_value()) == checks;
        let session = self.candidates.iter().find(fits).ok_or(Flaw::NoKeys)?.clone();
        let network = sha256(&[b"synod network v1\0", &genesis.header.salt, &genesis.public]);
        self.keys = Some(Keys { network, session, service: service.clone(), nodes, former: Nodes::new() });
        Ok(Public { nodes: None, service: Some(service), admin })
    }
}

impl Keys {
    fn check_signatures(&self, sealed: &SealedBlock) -> Result<(), BlockRefused> {
        let (header, signer) = (&sealed.header, sealed.header.signer);
        if header.network != self.network {
            return Err(BlockRefused::OtherNetwork);
        }
        let allowed = match header.kind {
            BlockKind::Genesis => [Some(&self.service), None],
            BlockKind::ViewStart => [self.nodes.get(&signer), self.former.get(&signer)],
            _ => [self.nodes.get(&signer), None],
        };
        let digest = digest(header);
        let has_signed =
            |key: &VerifyingKey| key.verify_labelled(labels::SIGN_HEADER, &digest.0, &sealed.node_signature).is_ok();
        if !allowed.into_iter().flatten().any(has_signed) {
            return Err(BlockRefused::NodeSignatureInvalid { signer });
        }
        if sealed.service_signed(&self.service) { Ok(()) } else { Err(BlockRefused::ServiceSignatureInvalid) }
    }

    fn open(&self, sealed: &SealedBlock, public: &Public) -> Result<Block, Flaw> {
        let header = &sealed.header;
        let (view, signer, salt, zero) = (header.view, header.signer, &header.salt, Digest::default());
        let associated = digest(&BlockHeader { application: zero, admin: zero, ..header.clone() });
        let open = |key: SealingKey, part: &[u8]| key.open(header.first_seqno.0, 0, &associated.0, part);
        let mut content = Content::default();
        if !sealed.application.is_empty() {
            let key = SealingKey::application(&self.session.application, view, signer, salt);
            content = Content::from_shared(&Bytes::from(open(key, &sealed.application)?))?;
        }
        let mut admin = public.admin.clone();
        if !sealed.admin.is_empty() {
            let key = SealingKey::admin(&self.session.admin, view, signer, salt);
            admin = Some(AdminRecord::from_bytes(&open(key, &sealed.admin)?)?);
        }
        let transactions = transactions(&content.requests)?;
        let counts = (usize::from(admin.is_some()), transactions.len());
        let expected = match header.kind {
            BlockKind::Genesis | BlockKind::Governance => (header.count as usize, 0),
            _ => (0, header.count as usize),
        };
        if counts != expected {
            return Err(BlockRefused::ShapeNotAllowed { kind: header.kind }.into());
        }
        let writes = |bytes: Option<Bytes>| bytes.map_or(Ok(WriteSet::default()), |bytes| WriteSet::from_bytes(&bytes));
        let (governance, setup) = (writes(admin.map(|admin| admin.write_set))?, writes(content.setup)?);
        Ok(Block { header: header.clone(), service: public.service.clone(), governance, setup, transactions })
    }
}

fn transactions(requests: &[RequestRecord]) -> Result<Vec<Transaction>, DecodeError> {
    let mut transactions = Vec::new();
    for RequestRecord { adapter, actor, calls, .. } in requests {
        for writes in calls.iter().filter_map(|call| call.write_set.as_ref()) {
            let writes = WriteSet::from_bytes(writes)?;
            transactions.push(Transaction { adapter: *adapter, actor: *actor, writes });
        }
    }
    Ok(transactions)
}

impl Decode for Public {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        input.reading("governance public part").constant(1u8)?;
        let nodes = if bool::decode(input)? { Some(decode_nodes(input)?) } else { None };
        Ok(Self { nodes, service: Option::decode(input)?, admin: Option::decode(input)? })
    }
}

fn decode_nodes(input: &mut Decoder<'_>) -> Result<Nodes, DecodeError> {
    let count = input.reading("node list").count(NODES_MAX)?;
    (0..count).map(|_| Ok((NodeId::decode(input)?, VerifyingKey::decode(input)?))).collect()
}

/// Decodes a block as one of format 2, which has the same fields.
fn decode(payload: &[u8]) -> Result<SealedBlock, Flaw> {
    let mut input = Decoder::new(payload);
    match u16::decode(input.reading("block header"))? {
        FORMAT => Ok(SealedBlock::from_shared(&Bytes::from([&2u16.to_le_bytes()[..], input.rest()].concat()))?),
        other => Err(Flaw::OtherFormat(other)),
    }
}

/// The digest of a header in format 1.
fn digest(header: &BlockHeader) -> Digest {
    sha256(&[labels::SIGN_HEADER.as_bytes(), &[0], &FORMAT.to_le_bytes(), &header.to_bytes()[size_of::<u16>()..]])
}
