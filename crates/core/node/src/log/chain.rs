//! The uncommitted part of the log, with the state after each entry.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_crypto::LinkKey;
use synod_governance::{Event, Mode, Tables};
use synod_kv::State;
use synod_ledger::{BlockKind, Checkpoint, Content, Cosigned, Cosigners, RequestRecord, SealedBlock, Sealer, Tip};
use synod_types::boundary::LogRecord;
use synod_types::{DecodeError, Digest, Epoch, LogIndex, Seqno, TxId, View};
use synod_worker::Apply;

use crate::governance::Governance;
use crate::governance::settings::{SettingsProgress, applied};
use crate::keys::epochs::{EpochStart, EpochState};
use crate::keys::recovery::recovery_after_block;
use crate::log::certification::{Certification, Recorded};
use crate::log::synced::LogEnd;
use crate::precautions::{Precaution, Precautions};
use crate::requests::table::ageing;

/// The decrypted content of another node's block.
#[derive(Debug)]
pub struct Readable {
    /// Its requests.
    pub content: Content,
    /// Its writes, for the worker.
    pub apply: Apply,
}

impl Readable {
    /// Decodes the write sets of the block that begins with `first_seqno`.
    ///
    /// # Errors
    /// If one is not canonical.
    pub fn new(first_seqno: Seqno, content: Content) -> Result<Self, DecodeError> {
        let write_sets = content.requests.iter().flat_map(|request| {
            request.calls.iter().filter_map(|call| Some((request.actor.id, call.write_set.as_ref()?)))
        });
        Ok(Self { apply: Apply::from_encoded(first_seqno, write_sets)?, content })
    }
}

/// An entry that was checked, with the state after it.
#[derive(Clone, Debug)]
pub struct Position {
    /// The state that the next entry extends.
    pub tip: Tip,
    /// The chain digest before the entry.
    pub parent_chain: Digest,
    /// The entry as the host stores it.
    pub record: LogRecord,
    /// The block; `None` for engine entries.
    pub block: Option<Arc<SealedBlock>>,
    /// The decrypted content of the block; `None` for blocks that this node sealed, and for entries without
    /// transactions.
    pub content: Option<Arc<Readable>>,
    /// The events of the governance transaction, if there is one.
    pub events: Option<Arc<[Event]>>,
    /// The governance tables after the entry.
    pub tables: State,
    /// The mode that these tables select for the next entry.
    pub mode: Mode,
    /// The settings that adapters have received up to this entry.
    pub settings: SettingsProgress,
    /// Seals the next block, with the keys of the service and the epoch after the entry.
    pub sealer: Arc<Sealer>,
    /// The state of the epoch.
    pub epoch: EpochState,
    /// All epochs up to the entry, the first one first.
    pub epochs: Arc<Vec<EpochStart>>,
    /// The first of them with hybrid keys. All later ones have hybrid keys too.
    pub first_hybrid_epoch: Option<Epoch>,
    /// The link key of the epoch. It is shared, so that moving a position leaves no copy in memory.
    pub link: Arc<LinkKey>,
    /// The last recovery record up to the entry, encoded.
    pub recovery: Bytes,
    /// The age of the log at this entry, for the expiry of request IDs. See [`ageing`].
    pub age: Duration,
    /// The last checkpoint that a leader has announced up to this entry.
    pub announced: Option<Checkpoint>,
    /// Who must co-sign the next entry, and the recorded certificates.
    pub certification: Certification,
}

impl Position {
    /// The genesis block. Its tables are not decoded yet.
    pub fn genesis(tip: Tip, record: LogRecord, block: SealedBlock, sealer: Sealer, link: LinkKey) -> Self {
        Self {
            epoch: EpochState::begin(&tip),
            epochs: Arc::new(vec![EpochStart::new(sealer.keys(), tip.time, Seqno(0))]),
            link: Arc::new(link),
            first_hybrid_epoch: sealer.keys().is_hybrid().then_some(Epoch(1)),
            recovery: recovery(&block, &Bytes::new()),
            tip,
            parent_chain: Digest::default(),
            record,
            block: Some(Arc::new(block)),
            content: None,
            events: None,
            tables: State::default(),
            mode: mode_of(&State::default()),
            settings: SettingsProgress::default(),
            sealer: Arc::new(sealer),
            age: Duration::ZERO,
            announced: None,
            certification: Certification::default(),
        }
    }

    /// An entry that extends `parent` and keeps its governance tables, settings and keys.
    pub fn after(parent: &Self, tip: Tip, record: LogRecord, block: Option<SealedBlock>) -> Self {
        Self {
            age: parent.age + ageing(&parent.tip, &tip),
            tip,
            parent_chain: parent.tip.chain,
            record,
            recovery: block.as_ref().map_or_else(|| parent.recovery.clone(), |block| recovery(block, &parent.recovery)),
            block: block.map(Arc::new),
            content: None,
            events: None,
            tables: parent.tables.clone(),
            mode: parent.mode,
            settings: parent.settings.clone(),
            sealer: Arc::clone(&parent.sealer),
            epoch: parent.epoch,
            epochs: Arc::clone(&parent.epochs),
            first_hybrid_epoch: parent.first_hybrid_epoch,
            link: Arc::clone(&parent.link),
            announced: parent.announced,
            certification: parent.certification.clone(),
        }
    }

    /// Adds the result of the governance transaction in the block.
    #[must_use]
    pub fn with_governance(self, governance: Governance) -> Self {
        let Governance { tables, events, service } = governance;
        let mode = mode_of(&tables);
        let settings = self.settings.with_governance(&self.tables, &tables);
        let epoch = self.epoch.with_governance(&self.tables, &tables);
        let is_recovery = self.kind() == Some(BlockKind::Recovery);
        let certification = self.certification.after_governance(&self.tip, &tables, is_recovery, self.mode);
        let sealer = match service {
            Some(service) => Arc::new(self.sealer.with_service(service)),
            None => self.sealer,
        };
        Self { tables, mode, settings, epoch, sealer, certification, events: Some(events.into()), ..self }
    }

    /// Begins an epoch with the keys of `sealer`, and this link key.
    #[must_use]
    pub fn with_epoch(mut self, sealer: Sealer, link: LinkKey) -> Self {
        let keys = sealer.keys();
        Arc::make_mut(&mut self.epochs).push(EpochStart::new(keys, self.tip.time, self.tip.seqno));
        self.first_hybrid_epoch = self.first_hybrid_epoch.or(keys.is_hybrid().then_some(keys.epoch));
        Self { epoch: EpochState::begin(&self.tip), sealer: Arc::new(sealer), link: Arc::new(link), ..self }
    }

    /// Whether members have decided on hybrid keys, and their first epoch has not begun yet.
    pub const fn awaits_hybrid_keys(&self) -> bool {
        self.mode.has_hybrid_keys() && self.first_hybrid_epoch.is_none()
    }

    /// The epoch whose keys yield the history key, with its record.
    pub fn history_epoch(&self) -> (Epoch, &EpochStart) {
        let epoch = self.first_hybrid_epoch.unwrap_or(Epoch(1));
        (epoch, &self.epochs[epoch.0 as usize - 1])
    }

    /// The first transaction that hybrid keys protect, even if it does not exist yet; `None` without hybrid keys.
    pub fn protected_from(&self) -> Option<Seqno> {
        self.first_hybrid_epoch.map(|_| self.history_epoch().1.after.plus(1))
    }

    /// Whether nodes take this precaution for the next entry.
    #[inline]
    pub fn takes(&self, precaution: Precaution) -> bool {
        Precautions::new(self.mode, self.certification.need()).include(precaution)
    }

    /// The last transaction up to the entry.
    pub const fn txid(&self) -> TxId {
        TxId::new(self.tip.tx_view, self.tip.seqno)
    }

    /// The decrypted content of another node's block.
    pub fn readable(&self) -> &Readable {
        self.content.as_deref().expect("blocks of other nodes were decrypted when they were checked")
    }

    /// The requests of another node's block, each with its last transaction.
    pub fn requests(&self) -> impl Iterator<Item = (&RequestRecord, TxId)> {
        let view = self.record.view;
        self.readable().content.requests.iter().scan(self.record.first_seqno, move |next, request| {
            *next = next.plus(request.calls.iter().filter(|call| call.write_set.is_some()).count() as u64);
            Some((request, TxId::new(view, Seqno(next.0 - 1))))
        })
    }

    /// Whether this is the first block of an epoch.
    pub fn begins_epoch(&self) -> bool {
        self.kind() == Some(BlockKind::EpochStart)
    }

    /// The kind of the block; `None` for other entries, and after the commit.
    pub fn kind(&self) -> Option<BlockKind> {
        self.block.as_ref().map(|block| block.header.kind)
    }

    /// The last entry that this one proves committed, with a certificate or with the signatures of members.
    pub fn proves(&self) -> Option<LogIndex> {
        match self.kind()? {
            BlockKind::Certificate => Some(self.certification.recorded().index),
            BlockKind::Recovery if self.certification.has_ever_needed_certificate() => Some(self.tip.index),
            _ => None,
        }
    }

    /// Adds the settings that the block applies and the checkpoint that it announces, if any.
    #[must_use]
    pub fn with_content(mut self, content: &Content) -> Self {
        self.announced = content.checkpoint.or(self.announced);
        match applied(content) {
            Some(applied) => Self { settings: self.settings.applied(&applied), ..self },
            None => self,
        }
    }

    /// Whether this is `record`, checked after `parent`.
    pub fn is(&self, record: &LogRecord, parent: &Tip) -> bool {
        self.parent_chain == parent.chain && self.record == *record
    }

    /// The co-signers who must confirm a snapshot of this entry; `None` without co-signatures.
    pub fn snapshot_cosigners(&self) -> Option<Cosigners> {
        let cosigners = self.certification.records().departing().or(self.certification.cosigners());
        cosigners.filter(|_| self.mode.certifies_snapshots()).cloned()
    }
}

fn mode_of(tables: &State) -> Mode {
    Tables::new(tables).mode().expect("governance has read and written the tables")
}

/// The recovery record after a block. The checks of a block refuse a public part or a record that cannot be decoded.
fn recovery(block: &SealedBlock, previous: &Bytes) -> Bytes {
    recovery_after_block(block, previous).unwrap_or_else(|_| previous.clone())
}

/// All entries from the last committed one to the end of the log, and checked entries that the engine has not appended
/// yet.
#[derive(Debug)]
pub struct Chain {
    positions: VecDeque<Position>,
    checked: BTreeMap<(LogIndex, View), Position>,
}

impl Chain {
    /// A chain that begins with the committed entry `committed`.
    pub fn new(committed: Position) -> Self {
        Self { positions: VecDeque::from([committed]), checked: BTreeMap::new() }
    }

    /// The last committed entry.
    pub fn committed(&self) -> &Position {
        self.positions.front().expect("the committed position never leaves")
    }

    /// The last entry of the log.
    pub fn last(&self) -> &Position {
        self.positions.back().expect("the committed position never leaves")
    }

    /// The index and the view of the last entry.
    pub fn end(&self) -> LogEnd {
        let tip = &self.last().tip;
        (tip.index, tip.entry_view)
    }

    /// The entry at `index`, if it is the last committed one or later.
    pub fn at(&self, index: LogIndex) -> Option<&Position> {
        let offset = index.0.checked_sub(self.committed().tip.index.0)?;
        self.positions.get(usize::try_from(offset).ok()?)
    }

    /// The uncommitted entries.
    pub fn uncommitted(&self) -> impl DoubleEndedIterator<Item = &Position> {
        self.positions.iter().skip(1)
    }

    /// The last committed entry, and the uncommitted ones.
    pub fn positions(&self) -> impl DoubleEndedIterator<Item = &Position> + Clone {
        self.positions.iter()
    }

    /// What to co-sign for the entry `index`, and who does. `None` if it can have no certificate of its own, or is not in memory.
    pub fn statement_at(&self, index: LogIndex) -> Option<(Cosigned, &Cosigners)> {
        let open = self.last().certification.open_handover().filter(|(statement, _)| statement.index == index);
        open.or_else(|| self.at(index).and_then(|position| position.certification.statement(&position.tip)))
    }

    /// Whether the certificate that `position` records, if any, is for an entry of its own log. That log leaves this one after
    /// `joins_after`, and continues with `new`. Any certified entry before the committed one is on it.
    pub fn has_recorded_entry(&self, position: &Position, joins_after: LogIndex, new: &[Digest]) -> bool {
        let Recorded { index, chain, .. } = position.certification.recorded();
        if position.kind() != Some(BlockKind::Certificate) {
            return true;
        }
        match index.0.checked_sub(joins_after.next().0) {
            Some(place) => new.get(place as usize) == Some(&chain),
            None => self.at(index).is_none_or(|own| own.tip.chain == chain),
        }
    }

    /// The check values of the session keys of all epochs in the log, and of those that checked entries begin.
    pub fn epoch_checks(&self) -> BTreeSet<Digest> {
        let checked = self.checked.values().filter_map(|position| position.epochs.last());
        self.last().epochs.iter().chain(checked).map(|epoch| epoch.check).collect()
    }

    /// Stores a checked entry until the engine appends it.
    pub fn note_checked(&mut self, position: Position) {
        self.checked.insert((position.record.index, position.record.view), position);
    }

    /// Forgets the checked entries of a message that the engine does not get.
    pub fn forget_checked(&mut self) {
        self.checked.clear();
    }

    /// The checked entry at `index` of `view`.
    pub fn checked(&self, index: LogIndex, view: View) -> Option<&Position> {
        self.checked.get(&(index, view))
    }

    /// Appends the checked entry at `index` of `view`.
    ///
    /// # Panics
    /// If the entry was not checked, or is not the next one.
    pub fn append_checked(&mut self, index: LogIndex, view: View) -> &Position {
        let position = self.checked.remove(&(index, view)).expect("the engine appends only entries that were checked");
        assert_eq!(index, self.last().tip.index.next(), "the engine appends contiguous entries");
        assert_eq!(position.parent_chain, self.last().tip.chain, "an entry was checked after the one that it follows");
        assert!(position.tip.seqno >= self.last().tip.seqno, "no entry takes a transaction back");
        self.positions.push_back(position);
        // Other checked entries at this or an earlier index are superseded.
        self.checked = self.checked.split_off(&(index.next(), View(0)));
        self.last()
    }

    /// Removes the entry at `from` and all later ones.
    ///
    /// # Panics
    /// If `from` is committed.
    pub fn truncate(&mut self, from: LogIndex) {
        let committed = self.committed().tip.index;
        assert!(from > committed, "entry {from} is committed: {committed}");
        self.positions.truncate(usize::try_from(from.0 - committed.0).expect("positions are in memory"));
    }

    /// Commits the next entry and returns it. The chain drops its content.
    ///
    /// # Panics
    /// If all entries are committed.
    pub fn commit_next(&mut self) -> Position {
        self.positions.pop_front();
        let committed = self.positions.front_mut().expect("only entries of the log commit");
        let whole = committed.clone();
        committed.block = None;
        committed.content = None;
        committed.record.payload = Bytes::new();
        whole
    }
}
