//! The node's cryptographic operations: sealing, checking and opening blocks, and sealing the vote record.

mod checking;

use std::sync::Arc;

use bytes::Bytes;
use synod_crypto::{
    HistoryKey, LedgerKeys, LinkKey, NetworkKeys, NodeKey, PreviousKeys, SALT_SIZE, SealingKey, ServiceKey,
    SessionKeys, VerifyingKey,
};
use synod_governance::Tables;
use synod_governance::protocol::Feature;
use synod_kv::{EntryRefused, State};
use synod_ledger::{
    AdminRecord, BlockTooLarge, Certificate, Checkpoint, Content, Draft, EpochPublic, GenesisPublic, JobPool,
    KeyHistory, Moment, PublicChange, Sealed, Sealer, ServiceIdentity, Tip, check_genesis,
};
use synod_misbehaviour::{Evidence, Proof};
use synod_threshold::HistoryShares;
use synod_types::boundary::LogRecord;
use synod_types::{Decode, Digest, Encode, Epoch, NodeId, Time};

use crate::governance::Governance;
use crate::keys::auditors::Place;
use crate::keys::epochs::KeyRing;
use crate::keys::recovery::{RecoveryRecord, first_recovery, needs_new_record};
use crate::log::chain::Position;
use crate::log::vote_record::VoteRecord;
use crate::probe::{Probe, Stage};

pub use self::checking::{CheckRefused, Unverified};
pub(crate) use self::checking::{decode, may_be_speculated};

/// The private keys of this node and the public keys of all nodes.
#[derive(Clone, Debug)]
pub struct Seals {
    id: NodeId,
    /// The first key of the service.
    service_key: ServiceKey,
    /// The session keys that this node has not forgotten.
    pub ring: KeyRing,
    /// Every public key of the network, up to the last committed block.
    pub key_history: Arc<KeyHistory>,
    /// Hashes the leaves of large blocks.
    pub hashing: JobPool,
    own_key: VerifyingKey,
    network: Digest,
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
        let (own_key, key_history) = (node_key.verifying_key().clone(), Arc::new(KeyHistory::new(&public.keys)));
        let first = session.iter().find(|keys| public.fits(keys)).ok_or(CheckRefused::FirstKeysUnknown)?.clone();
        let history = HistoryKey::of_first_epoch(&NetworkKeys { service: service_key.clone(), session: first.clone() });
        let sealer = Sealer::new(id, node_key, service_key.clone(), first);
        let seals = Self {
            id,
            service_key,
            ring: KeyRing::new(&session),
            key_history,
            hashing: JobPool::default(),
            own_key,
            network: tip.network,
        };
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

    /// The proof with `evidence` against `node`, which has `key`.
    pub fn accuse(&self, node: NodeId, key: VerifyingKey, evidence: Evidence) -> Proof {
        Proof::new(&self.service_key, self.network, node, key, evidence)
    }

    /// Whether this node's slot ever had this node's key in a committed block.
    pub fn had_own_key(&self) -> bool {
        self.key_history.had_key(self.id, self.own_key.digest())
    }

    /// Whether the node list at `position` contains this node with its own key.
    pub fn lists_own_key(&self, position: &Position) -> bool {
        position.tip.signers.keys().node(self.id) == Some(&self.own_key)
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

    /// The history key, from the session keys of its [first epoch](Position::history_epoch).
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
        let session = self.ring.find_all(&parent.epochs).ok_or_else(|| old_keys_unknown(parent))?;
        let keys = self.network_keys(parent.sealer.keys());
        let history = HistoryKey::of_epochs(&self.service_key, &session);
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

    /// Seals the block that records `certificate`, after `parent`.
    pub fn seal_certificate(&self, parent: &Position, certificate: &Certificate) -> Position {
        let certification = parent.certification.after_record(certificate);
        Position { certification, ..position(parent, parent.sealer.certificate(&parent.tip, certificate)) }
    }

    /// Whether this node has the keys that the first block of the epoch after `parent` needs.
    pub fn can_begin_epoch(&self, parent: &Position) -> bool {
        !parent.awaits_hybrid_keys() || self.ring.find(parent.history_epoch().1.check).is_some()
    }

    /// Seals the block that begins the epoch with these session keys, after `parent`.
    ///
    /// # Panics
    /// Unless this node [can begin it](Self::can_begin_epoch).
    pub fn seal_epoch_start(&self, parent: &Position, moment: Moment, keys: SessionKeys) -> Position {
        assert_eq!(keys.is_hybrid(), parent.mode.has_hybrid_keys(), "an epoch has the keys that members have decided");
        let public = self.epoch_public(parent, &keys, moment.time.max(parent.tip.time));
        let public = public.expect("the caller has checked that the node can begin the epoch");
        let link = self.link_before(parent, &keys).next();
        let sealer = parent.sealer.with_keys(keys);
        position(parent, sealer.epoch_start(&parent.tip, moment, &public)).with_epoch(sealer, link)
    }

    /// The link key with which the epoch with these session keys encrypts those of `parent`.
    fn link_before(&self, parent: &Position, next: &SessionKeys) -> LinkKey {
        match parent.awaits_hybrid_keys() {
            true => self.history_key(next).link(parent.tip.epoch),
            false => LinkKey::clone(&parent.link),
        }
    }

    /// The public part of the block that begins the epoch with these session keys, after `parent`. All nodes compute the
    /// same.
    ///
    /// The first hybrid epoch yields a new history key, because a recording of the old shares will reveal the old one. It keeps the
    /// old one for the epochs before it.
    fn epoch_public(&self, parent: &Position, session: &SessionKeys, time: Time) -> Result<EpochPublic, CheckRefused> {
        let (network, keys, chain) = (self.network, self.network_keys(session), parent.tip.chain);
        let last = RecoveryRecord::from_bytes(&parent.recovery).expect("nodes check the records that they acknowledge");
        let mut previous = PreviousKeys { session: parent.sealer.keys().clone(), history: None };
        let mut new_history = None;
        if parent.awaits_hybrid_keys() {
            let first = self.ring.find(parent.history_epoch().1.check).ok_or_else(|| old_keys_unknown(parent))?;
            previous.history = Some(self.history_key(first));
            new_history = Some(self.history_key(session));
        }
        let recovery = || {
            let auditors = Tables::new(&parent.tables).auditors()?;
            let grants = Place { network, chain, time, keys: &keys, history: None }
                .grants(auditors.into_values(), std::slice::from_ref(session));
            let history = new_history.as_ref().map_or(HistoryShares::Keep(&last.keys), HistoryShares::Split);
            RecoveryRecord::new(&parent.tables, &keys, history, network, chain, grants)
        };
        Ok(EpochPublic {
            check: session.check_value(),
            previous: keys.seal_previous(network, &self.link_before(parent, session), &previous).into(),
            recovery: recovery().expect("governance has read and written the tables").to_bytes().into(),
        })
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
        let draft = parent.sealer.application_draft(&parent.tip, moment, content, &self.hashing)?;
        probe.passed(Stage::Sealed);
        let position = position(parent, parent.sealer.sign(draft)).with_content(content);
        probe.passed(Stage::Signed);
        Ok(position)
    }

    /// Signs a block with requests that announces `checkpoint`, after `parent`.
    pub fn sign(&self, parent: &Position, draft: Draft, checkpoint: Option<Checkpoint>) -> Position {
        let sealed = parent.sealer.sign(draft);
        assert_eq!(sealed.block.header.chain, parent.tip.chain, "no entry has come in between");
        Position { announced: checkpoint.or(parent.announced), ..position(parent, sealed) }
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
        let mut sealed = parent.sealer.recovery(&parent.tip, moment, salt, admin, change)?;
        if !parent.mode.has(Feature::SignedDecisions) {
            sealed = parent.sealer.self_signed(sealed);
        }
        Ok(position(parent, sealed).with_governance(governance))
    }

    /// Notes the keys after a committed block. Returns whether the service key is new.
    pub fn note_keys(&mut self, tip: &Tip) -> bool {
        Arc::make_mut(&mut self.key_history).note(tip.signers.keys())
    }

    /// The ID of the network.
    pub const fn network(&self) -> Digest {
        self.network
    }

    /// Encrypts the vote record for the host.
    pub fn seal_vote(&self, record: &VoteRecord) -> Bytes {
        record.seal(&self.vote_key(), self.network)
    }

    /// Decrypts a record from [`Self::seal_vote`]; `None` for other data.
    pub fn open_vote(&self, sealed: &[u8]) -> Option<VoteRecord> {
        VoteRecord::open(sealed, &self.vote_key(), self.network)
    }

    fn vote_key(&self) -> SealingKey {
        SealingKey::vote(&self.service_key, self.id)
    }
}

/// The refusal that makes a node restore the keys that it has forgotten.
fn old_keys_unknown(parent: &Position) -> CheckRefused {
    let (epoch, first) = parent.history_epoch();
    CheckRefused::KeysUnknown { epoch, check: first.check }
}

fn position(parent: &Position, sealed: Sealed) -> Position {
    let record = sealed.block.to_record();
    let mut position = Position::after(parent, sealed.tip, record, Some(sealed.block));
    position.certification.note_size(&position.record, parent.mode);
    position
}

#[cfg(test)]
mod backlog_tests;
#[cfg(test)]
mod governance_tests;
#[cfg(test)]
mod tests;
