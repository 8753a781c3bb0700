//! The node's cryptographic operations: sealing, checking and opening blocks, and sealing the vote record.

use std::sync::Arc;

use bytes::Bytes;
use synod_crypto::{
    HistoryKey, LedgerKeys, NetworkKeys, NodeKey, SALT_SIZE, SealingKey, ServiceKey, SessionKeys, VerifyingKey,
};
use synod_governance::Tables;
use synod_kv::{EntryRefused, State};
use synod_ledger::{
    AdminRecord, BlockKind, BlockRefused, BlockTooLarge, CHAIN_START, Content, EpochPublic, GenesisPublic,
    GovernancePublic, KeyHistory, Moment, OpenRefused, PublicChange, Sealed, SealedBlock, Sealer, ServiceIdentity, Tip,
    check, check_alone, check_genesis, open,
};
use synod_misbehaviour::{Evidence, Proof};
use synod_types::boundary::{EntryKind, LogRecord};
use synod_types::{
    ConfigurationChange, ConfigurationStep, Decode, DecodeError, Digest, Encode, Epoch, NodeId, Seqno, Time,
};
use synod_worker::BlockEnv;

use crate::epochs::KeyRing;
use crate::governance::audit::{AuditRefused, reexecute};
use crate::governance::auditors::Place;
use crate::governance::recovery::{HistoryShares, RecoveryRecord, needs_new_record};
use crate::governance::settings::is_as_decided;
use crate::governance::{self, Governance, rotates};
use crate::probe::{Probe, Stage};
use crate::reads::opening::BlockKeys;
use crate::replication::chain::{Position, Readable};
use crate::resume::vote_record::VoteRecord;

/// The private keys of this node and the public keys of all nodes.
#[derive(Clone, Debug)]
pub struct Seals {
    id: NodeId,
    /// The first key of the service.
    service_key: ServiceKey,
    /// The session keys that this node has not forgotten.
    pub ring: KeyRing,
    /// Every public key of the network, up to the end of this node's log.
    keys: Arc<KeyHistory>,
    own_key: VerifyingKey,
    network: Digest,
}

/// Why an entry is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CheckRefused {
    /// The payload is not a block.
    #[error("the entry is not a block")]
    NotABlock(#[from] DecodeError),
    /// The block does not extend the ledger, or its signature is invalid.
    #[error("the block does not extend the ledger")]
    Block(#[from] BlockRefused),
    /// The block was sealed with other keys, or its content does not match its header.
    #[error("the block cannot be decrypted")]
    Sealed(#[from] OpenRefused),
    /// The number of write sets differs from the number of transactions.
    #[error("the block lacks the write set of a transaction")]
    WithoutContent,
    /// A write set of the block cannot be decoded.
    #[error("a write set of the block cannot be decoded")]
    WriteSet(#[source] DecodeError),
    /// The governance request leads to another result.
    #[error("the block contradicts its governance request")]
    Governance(#[from] AuditRefused),
    /// The block applies settings that members did not decide, or that the adapter already has.
    #[error("the block applies settings that are not the next decided ones")]
    SettingsNotDue,
    /// The block announces another service key than the derived one.
    #[error("the block announces an unexpected service key")]
    ServiceDiffers,
    /// None of this node's keys opens the genesis block.
    #[error("this node does not have the first session keys")]
    FirstKeysUnknown,
    /// The epoch's keys are unknown to this node.
    #[error("this node does not have the session keys of epoch {epoch}")]
    KeysUnknown {
        /// The epoch that begins with the block, or the first one if the block needs the history key.
        epoch: Epoch,
        /// The check value of its keys.
        check: Digest,
    },
    /// The shares of the network's keys differ from those that this node computes.
    #[error("the block contains wrong shares of the network's keys")]
    SharesDiffer,
    /// The entry would let a validator vote.
    #[error("the entry would let a validator vote")]
    ValidatorPromoted,
    /// The record contradicts the header of its block.
    #[error("the record contradicts the header of its block")]
    RecordDiffers,
}

impl Seals {
    /// The keys of node `id`. The genesis block contains the public keys of the network.
    ///
    /// # Errors
    /// If the record is not a genesis block, or its keys are unknown.
    pub fn new(
        id: NodeId,
        genesis: &LogRecord,
        node_key: NodeKey,
        LedgerKeys { service: service_key, session }: LedgerKeys,
    ) -> Result<(Self, GenesisPublic, Position), CheckRefused> {
        let block = decode(genesis)?;
        let (public, tip) = check_genesis(&block)?;
        let (own_key, keys) = (node_key.verifying_key().clone(), Arc::new(KeyHistory::new(&public.keys)));
        let first = session.iter().find(|keys| public.fits(keys)).ok_or(CheckRefused::FirstKeysUnknown)?.clone();
        let history = HistoryKey::of_first_epoch(&NetworkKeys { service: service_key.clone(), session: first.clone() });
        let sealer = Sealer::new(id, node_key, service_key.clone(), first);
        let seals = Self { id, service_key, ring: KeyRing::new(&session), keys, own_key, network: tip.network };
        let position = Position::genesis(tip, genesis.clone(), block, sealer, history.link(Epoch(1)));
        Ok((seals, public, position))
    }

    /// The first public key of the service, as this node knows it.
    pub fn service_key(&self) -> &VerifyingKey {
        self.service_key.verifying_key()
    }

    /// The public key of this node's credential.
    pub const fn own_key(&self) -> &VerifyingKey {
        &self.own_key
    }

    /// Gives this node another slot.
    pub const fn set_slot(&mut self, id: NodeId) {
        self.id = id;
    }

    /// Whether the slot `node` was ever listed in a committed block.
    pub fn had_slot(&self, node: NodeId) -> bool {
        self.keys.had_slot(node)
    }

    /// Whether the slot `node` ever had the key with this digest in a committed block.
    pub fn had_key(&self, node: NodeId, key: Digest) -> bool {
        self.keys.had_key(node, key)
    }

    /// The keys that the slot `node` has had in committed blocks, newest first.
    pub fn keys_of(&self, node: NodeId) -> impl Iterator<Item = &VerifyingKey> {
        self.keys.keys_of(node)
    }

    /// The proof with `evidence` against `node`, which has `key`.
    pub fn accuse(&self, node: NodeId, key: VerifyingKey, evidence: Evidence) -> Proof {
        Proof::new(&self.service_key, self.network, node, key, evidence)
    }

    /// Whether this node's slot ever had this node's key in a committed block.
    pub fn had_own_key(&self) -> bool {
        self.had_key(self.id, self.own_key.digest())
    }

    /// All keys that are split among share holders in the epoch with these session keys.
    pub fn network_keys(&self, session: &SessionKeys) -> NetworkKeys {
        NetworkKeys { service: self.service_key.clone(), session: session.clone() }
    }

    /// The recovery record of the genesis block.
    ///
    /// # Errors
    /// If this version cannot decode the tables.
    pub fn first_recovery(&self, genesis: &Position) -> Result<RecoveryRecord, EntryRefused> {
        let keys = self.network_keys(genesis.sealer.keys());
        first_recovery(&genesis.tables, &keys, self.network, genesis.tip.time)
    }

    /// The history key, from the session keys of the first epoch.
    pub fn history_key(&self, first: &SessionKeys) -> HistoryKey {
        HistoryKey::of_first_epoch(&self.network_keys(first))
    }

    /// The new recovery record after a block that extends `parent` and leads to `tables`, if they need one.
    ///
    /// # Errors
    /// [`CheckRefused::KeysUnknown`] if they need one, and this node has forgotten keys.
    pub fn recovery_after(
        &self,
        parent: &Position,
        tables: &State,
        time: Time,
    ) -> Result<Option<RecoveryRecord>, CheckRefused> {
        if !needs_new_record(&parent.tables, tables).expect("governance has read and written the tables") {
            return Ok(None);
        }
        let forgotten = CheckRefused::KeysUnknown { epoch: Epoch(1), check: parent.epochs[0].check };
        let session = self.ring.find_all(&parent.epochs).ok_or(forgotten)?;
        let (keys, history) = (self.network_keys(parent.sealer.keys()), self.history_key(&session[0]));
        let recovery = || {
            let (before, mut granted) = (Tables::new(&parent.tables).auditors()?, Tables::new(tables).auditors()?);
            granted.retain(|key, auditor| before.get(key) != Some(auditor));
            let place =
                Place { network: self.network, chain: parent.tip.chain, time, keys: &keys, history: Some(&history) };
            let grants = place.grants(granted.into_values(), &session);
            RecoveryRecord::new(tables, &keys, HistoryShares::Split(&history), self.network, parent.tip.chain, grants)
        };
        Ok(Some(recovery().expect("governance has read and written the tables")))
    }

    /// The service identity after a rotation in the block that extends `parent` and has this salt.
    pub fn next_service(&self, parent: &Position, salt: &[u8; SALT_SIZE]) -> Arc<ServiceIdentity> {
        Arc::new(parent.sealer.service().next(parent.sealer.keys(), parent.tip.network, parent.tip.chain, salt))
    }

    /// Seals the block that opens `moment.view`, after `parent`.
    pub fn seal_view_start(&self, parent: &Position, moment: Moment, salt: [u8; SALT_SIZE]) -> Position {
        position(parent, parent.sealer.view_start(&parent.tip, moment, salt))
    }

    /// Seals the block that begins the epoch with these session keys, after `parent`.
    pub fn seal_epoch_start(&self, parent: &Position, moment: Moment, keys: SessionKeys) -> Position {
        let public = self.epoch_public(parent, &keys, moment.time.max(parent.tip.time));
        let sealer = parent.sealer.with_keys(keys);
        position(parent, sealer.epoch_start(&parent.tip, moment, &public)).with_epoch(sealer)
    }

    /// The public part of the block that begins the epoch with these session keys, after `parent`. All nodes compute the
    /// same.
    fn epoch_public(&self, parent: &Position, session: &SessionKeys, time: Time) -> EpochPublic {
        let (network, keys, chain) = (self.network, self.network_keys(session), parent.tip.chain);
        let last = RecoveryRecord::from_bytes(&parent.recovery).expect("nodes check the records that they acknowledge");
        let recovery = || {
            let auditors = Tables::new(&parent.tables).auditors()?;
            let grants = Place { network, chain, time, keys: &keys, history: None }
                .grants(auditors.into_values(), std::slice::from_ref(session));
            RecoveryRecord::new(&parent.tables, &keys, HistoryShares::Keep(&last), network, chain, grants)
        };
        EpochPublic {
            check: session.check_value(),
            previous: keys.seal_previous(network, &parent.link, parent.sealer.keys()).into(),
            recovery: recovery().expect("governance has read and written the tables").to_bytes().into(),
        }
    }

    /// Seals a block with the transactions in `content`, after `parent`.
    ///
    /// # Errors
    /// If the block exceeds the size limit.
    pub fn seal(
        &self,
        parent: &Position,
        moment: Moment,
        content: &Content,
        probe: &mut dyn Probe,
    ) -> Result<Position, BlockTooLarge> {
        let draft = parent.sealer.application_draft(&parent.tip, moment, content)?;
        probe.passed(Stage::Sealed);
        let position = position(parent, parent.sealer.sign(draft)).with_content(content);
        probe.passed(Stage::Signed);
        Ok(position)
    }

    /// Seals the block of a governance transaction, after `parent`.
    ///
    /// # Errors
    /// If the block exceeds the size limit.
    pub fn seal_governance(
        &self,
        parent: &Position,
        moment: Moment,
        admin: &AdminRecord,
        change: PublicChange,
        governance: Governance,
    ) -> Result<Position, BlockTooLarge> {
        let sealed = parent.sealer.governance(&parent.tip, moment, admin, change)?;
        Ok(position(parent, sealed).with_governance(governance))
    }

    /// Seals the block with which this node continues the ledger after a disaster.
    ///
    /// # Errors
    /// If the block exceeds the size limit.
    pub fn seal_recovery(
        &self,
        parent: &Position,
        moment: Moment,
        salt: [u8; SALT_SIZE],
        admin: &AdminRecord,
        change: PublicChange,
        governance: Governance,
    ) -> Result<Position, BlockTooLarge> {
        let sealed = parent.sealer.recovery(&parent.tip, moment, salt, admin, change)?;
        Ok(position(parent, sealed).with_governance(governance))
    }

    /// Every public key of the network, up to the last committed block.
    pub fn key_history(&self) -> Arc<KeyHistory> {
        Arc::clone(&self.keys)
    }

    /// Replaces the key history with that of a snapshot.
    pub fn set_key_history(&mut self, keys: KeyHistory) {
        self.keys = Arc::new(keys);
    }

    /// Notes the keys after a committed block. Returns whether the service key is new.
    pub fn note_keys(&mut self, tip: &Tip) -> bool {
        Arc::make_mut(&mut self.keys).note(tip.signers.keys())
    }

    /// Checks that `record` extends `parent`: its signatures, its encoding, and the result of a governance request. So
    /// the node rejects a block that it could not apply before it acknowledges it, and opens each block only once.
    ///
    /// # Errors
    /// If a check fails.
    pub fn check(&self, record: &LogRecord, parent: &Position) -> Result<Position, CheckRefused> {
        let (tip, block) = match record.kind {
            EntryKind::Engine => (parent.tip.after_engine_entry(record.index, record.view)?, None),
            EntryKind::Configuration => {
                let change = ConfigurationChange::from_bytes(&record.payload)?;
                let entry =
                    Tables::new(&parent.tables).node(change.node).expect("governance has read and written the tables");
                if change.step == ConfigurationStep::Promote && entry.is_some_and(|entry| !entry.role.is_voter()) {
                    return Err(CheckRefused::ValidatorPromoted);
                }
                (parent.tip.after_configuration_entry(record.index, record.view, change)?, None)
            }
            EntryKind::Block => {
                let block = decode(record)?;
                (check(&block, &parent.tip)?, Some(block))
            }
        };
        let position = Position::after(parent, tip, record.clone(), block);
        match position.block.clone() {
            Some(block) if record.count > 0 => self.opened(&block, parent, position),
            Some(block) if block.header.kind == BlockKind::EpochStart => self.epoch_started(&block, parent, position),
            _ => Ok(position),
        }
    }

    /// Checks the first block of an epoch against its keys.
    fn epoch_started(
        &self,
        block: &SealedBlock,
        parent: &Position,
        position: Position,
    ) -> Result<Position, CheckRefused> {
        let public = EpochPublic::from_bytes(&block.public)?;
        let unknown = CheckRefused::KeysUnknown { epoch: block.header.epoch, check: public.check };
        let keys = self.ring.find(public.check).ok_or(unknown)?;
        if keys.epoch != block.header.epoch {
            return Err(CheckRefused::SharesDiffer);
        }
        Ok(position.with_epoch(parent.sealer.with_keys(keys.clone())))
    }

    /// Like [`Self::check`], for a record that this node has not acknowledged yet: also checks the shares of the network's
    /// keys. This takes milliseconds.
    ///
    /// # Errors
    /// If a check fails.
    pub fn check_new(&self, record: &LogRecord, parent: &Position) -> Result<Position, CheckRefused> {
        let position = self.check(record, parent)?;
        self.check_shares(&position, parent)?;
        Ok(position)
    }

    fn check_shares(&self, position: &Position, parent: &Position) -> Result<(), CheckRefused> {
        let Some(block) = &position.block else { return Ok(()) };
        let is_right = match block.header.kind {
            BlockKind::EpochStart => {
                EpochPublic::from_bytes(&block.public)?
                    == self.epoch_public(parent, position.sealer.keys(), block.header.time)
            }
            BlockKind::Governance | BlockKind::Recovery => {
                let recovery = match self.recovery_after(parent, &position.tables, block.header.time) {
                    // This node may get no keys any more, but must learn that members have removed its key.
                    Err(_) if self.is_listed(parent) && !self.is_listed(position) => {
                        RecoveryRecord::from_bytes(&position.recovery)?;
                        return Ok(());
                    }
                    recovery => recovery?.map(|recovery| recovery.to_bytes().into()),
                };
                GovernancePublic::from_bytes(&block.public)?.recovery == recovery
            }
            BlockKind::Genesis | BlockKind::ViewStart | BlockKind::Application => true,
        };
        if is_right { Ok(()) } else { Err(CheckRefused::SharesDiffer) }
    }

    fn is_listed(&self, position: &Position) -> bool {
        position.tip.signers.keys().node(self.id) == Some(&self.own_key)
    }

    /// Adds the decrypted content of its block to the position.
    fn opened(&self, block: &SealedBlock, parent: &Position, position: Position) -> Result<Position, CheckRefused> {
        let opened = open(block, parent.sealer.keys())?;
        let (content, governance) = match (opened.content, opened.admin) {
            (Some(content), _) if !is_as_decided(&content, &parent.settings, &parent.tables) => {
                return Err(CheckRefused::SettingsNotDue);
            }
            (Some(content), _) => (content, None),
            (None, Some(admin)) => {
                let (audited, tables) = reexecute(&parent.tables, block, &admin)?;
                let service = rotates(&parent.tables, &tables).then(|| self.next_service(parent, &block.header.salt));
                let expected = service.as_ref().unwrap_or(parent.sealer.service()).verifying_key();
                if position.tip.signers.keys().service != *expected {
                    return Err(CheckRefused::ServiceDiffers);
                }
                (governance::content(&admin)?, Some(Governance { tables, events: audited.events, service }))
            }
            (None, None) => return Err(CheckRefused::WithoutContent),
        };
        let readable = Readable::new(block.header.first_seqno, content).map_err(CheckRefused::WriteSet)?;
        if readable.apply.write_sets.len() != block.header.count as usize {
            return Err(CheckRefused::WithoutContent);
        }
        let position = position.with_content(&readable.content);
        let position = Position { content: Some(Arc::new(readable)), ..position };
        Ok(match governance {
            Some(governance) => position.with_governance(governance),
            None => position,
        })
    }

    /// Whether a record from the host's disk is the entry with this index and view. `opens_view` says whether the
    /// previous entry has an earlier view. `change` is the configuration change that this node knows at this index, if
    /// any.
    ///
    /// The first entry of a view is an unsigned engine entry. Configuration changes are unsigned too, but known. All
    /// other entries are signed blocks. So the host cannot replace a block with an unsigned entry.
    pub fn is_authentic(&self, record: &LogRecord, opens_view: bool, change: Option<ConfigurationChange>) -> bool {
        match record.kind {
            EntryKind::Engine => opens_view,
            EntryKind::Configuration => change.is_some_and(|change| record.payload == change.to_bytes()),
            EntryKind::Block => {
                !opens_view && decode(record).is_ok_and(|block| check_alone(&block, &*self.keys).is_ok())
            }
        }
    }

    /// The keys for opening committed blocks on another thread.
    pub fn block_keys(&self) -> BlockKeys {
        BlockKeys { ring: self.ring.clone(), history: Arc::clone(&self.keys), network: self.network }
    }

    /// Encrypts the vote record for the host.
    pub fn seal_vote(&self, record: &VoteRecord) -> Bytes {
        record.seal(&self.vote_key(), self.network)
    }

    /// Decrypts a record from [`Self::seal_vote`]; `None` for other data.
    pub fn open_vote(&self, sealed: &[u8]) -> Option<VoteRecord> {
        let (view, sealed) = sealed.split_first_chunk::<8>()?;
        let plain = self.vote_key().open(u64::from_le_bytes(*view), 0, &self.network.0, sealed).ok()?;
        VoteRecord::from_bytes(&plain).ok()
    }

    fn vote_key(&self) -> SealingKey {
        SealingKey::vote(&self.service_key, self.id)
    }
}

/// The recovery record of a new network, which starts at `time`.
///
/// # Errors
/// If this version cannot decode the tables.
pub fn first_recovery(
    tables: &State,
    keys: &NetworkKeys,
    network: Digest,
    time: Time,
) -> Result<RecoveryRecord, EntryRefused> {
    let place = Place { network, chain: CHAIN_START, time, keys, history: None };
    let grants = place.grants(Tables::new(tables).auditors()?.into_values(), std::slice::from_ref(&keys.session));
    let history = HistoryKey::of_first_epoch(keys);
    RecoveryRecord::new(tables, keys, HistoryShares::Split(&history), network, CHAIN_START, grants)
}

/// Decodes the block of a record and checks the record against its header.
pub(crate) fn decode(record: &LogRecord) -> Result<SealedBlock, CheckRefused> {
    let block = SealedBlock::from_shared(&record.payload)?;
    let header = &block.header;
    let facts = (header.index, header.view, header.first_seqno, header.count, EntryKind::Block);
    if facts == (record.index, record.view, record.first_seqno, record.count, record.kind) {
        Ok(block)
    } else {
        Err(CheckRefused::RecordDiffers)
    }
}

fn position(parent: &Position, sealed: Sealed) -> Position {
    let record = sealed.block.to_record();
    Position::after(parent, sealed.tip, record, Some(sealed.block))
}

/// The header fields that the leader also gave to the worker.
pub const fn moment(env: &BlockEnv, committed: Seqno) -> Moment {
    Moment { view: env.view, time: env.time, committed }
}

#[cfg(test)]
mod tests {
    use synod_crypto::{AdminKey, ApplicationKey};
    use synod_ledger::{AdminRecord, CallRecord, GenesisParts, RequestRecord, seal_genesis};
    use synod_types::{AdapterId, Epoch, RequestId, Time, View};

    use super::*;

    fn session_keys(application: u8) -> SessionKeys {
        let (application, admin) = (ApplicationKey::new([application; 32]), AdminKey::new([9; 32]));
        SessionKeys { epoch: Epoch(1), application, admin }
    }

    /// A checker, and the first block with transactions of an elected leader, sealed with `keys`.
    fn block_under(keys: SessionKeys, written: Vec<u8>) -> (Seals, Position, LogRecord) {
        let (service_key, node_key) = (ServiceKey::from_seed(&[1; 32]), NodeKey::from_seed(&[2; 32]));
        let nodes = [(NodeId(1), node_key.verifying_key().clone())].into();
        let (content, admin) = (Content { setup: Some(Bytes::new()), ..Content::default() }, AdminRecord::default());
        let parts = GenesisParts { content: &content, admin: &admin, admin_is_public: false };
        let genesis =
            seal_genesis(&service_key, nodes, &session_keys(1), [3; 32], Time(1), parts, |_| Bytes::new()).unwrap();
        let genesis = genesis.block.to_record();

        let ledger_keys = LedgerKeys { service: service_key, session: vec![session_keys(1)] };
        let (checker, _, first) = Seals::new(NodeId(1), &genesis, node_key, ledger_keys).unwrap();
        let own = first.clone();
        let first = Position { sealer: Arc::new(first.sealer.with_keys(keys)), ..first };
        let elected = first.tip.after_engine_entry(first.tip.index.next(), View(2)).unwrap();
        let elected = Position::after(&first, elected, genesis.clone(), None);
        let moment = Moment { view: View(2), time: Time(2), committed: Seqno(1) };
        let opened = checker.seal_view_start(&elected, moment, [4; 32]);
        let call = CallRecord { write_set: Some(Bytes::from(written)), ..CallRecord::default() };
        let request = RequestRecord {
            adapter: AdapterId(0),
            actor: synod_ledger::ActorRecord::default(),
            request_id: RequestId([5; 16]),
            calls: vec![call],
        };
        let content = Content { requests: vec![request], ..Content::default() };
        let block = checker.seal(&opened, moment, &content, &mut crate::probe::NoProbe).unwrap();
        (checker, Position { sealer: own.sealer, ..opened }, block.record)
    }

    #[test]
    fn checking_rejects_blocks_that_cannot_be_decrypted_or_decoded() {
        let (checker, parent, record) = block_under(session_keys(1), synod_kv::WriteSet::default().to_bytes());
        let checked = checker.check(&record, &parent).unwrap();
        assert_eq!(checked.content.unwrap().content.requests[0].request_id, RequestId([5; 16]));

        let (checker, parent, record) = block_under(session_keys(7), synod_kv::WriteSet::default().to_bytes());
        assert!(
            matches!(checker.check(&record, &parent), Err(CheckRefused::Sealed(_))),
            "all of its signatures are right"
        );

        let (checker, parent, record) = block_under(session_keys(1), b"no write set".to_vec());
        assert!(matches!(checker.check(&record, &parent), Err(CheckRefused::WriteSet(_))));
    }
}
