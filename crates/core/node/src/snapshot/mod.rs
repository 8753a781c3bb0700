//! Snapshots: the state of a node after a committed block, sealed for its disk. A node starts from its newest snapshot, and
//! replays only the ledger after it.
//!
//! ```text
//! node      after a commit, if the log has grown enough ── Snapshot ─▶ another thread ── parts ──▶ host
//! start     Start::new(genesis block) ── restore(parts) ── push(record) for the records after it
//! ```
//! The state is immutable, so the node continues meanwhile. A crash leaves an incomplete snapshot, which the host removes.
//! A damaged snapshot is refused as a whole: the node then starts from an older one, or from the genesis block.
//!
//! Only this node can read its snapshots, and only with the network's keys: see [`synod_crypto::SealingKey::snapshot`]. After its key
//! was replaced, it reads its whole ledger once.

mod copy;
mod digest;
mod header;
mod parts;
mod schedule;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rand_chacha::rand_core::Rng;
use synod_consensus::{LogPrefix, Restored};
use synod_crypto::{NetworkKeys, NodeKey, SALT_SIZE, ServiceKey};
use synod_kv::{DiskMaps, EntryRefused, State};
use synod_ledger::{Checkpoint, KeyHistory, ServiceIdentity, Tip};
use synod_types::boundary::EntryKind;
use synod_types::codec::DecodeReason;
use synod_types::{ActorId, Decode, DecodeError, Decoder, Digest, Encode, Encoder, LogIndex, Time, TxId, Untrusted};
use synod_worker::{ToWorker, WorkerSnapshot};

use crate::event::{Action, GovernanceCommitted, NewService, RestoredHistory};
use crate::governance::settings::SettingsProgress;
use crate::governance::tables::GovernanceTables;
use crate::keys::epochs::{EpochStart, EpochState};
use crate::keys::recovery::KeyRecords;
use crate::log::chain::{Chain, Position};
use crate::log::history::History;
use crate::node::recover::entry;
use crate::node::start::Start;
use crate::node::{Engine, Node};
use crate::requests::table::ExecutedRequests;
use crate::resume::Disk;
pub use copy::{ReceivedState, SnapshotCopy, open_snapshot};
use digest::state_digest;
use header::Header;
pub use header::PublicState;
pub use schedule::Schedule;

/// The state of a node after a committed block, without its worker. Cheap to create.
pub struct Snapshot {
    keys: NetworkKeys,
    salt: [u8; SALT_SIZE],
    position: Position,
    services: Vec<NewService>,
    governed: (TxId, Time),
    key_history: Arc<KeyHistory>,
    key_records: KeyRecords,
    history: History,
    prefix: LogPrefix,
    requests: ExecutedRequests,
    grown: u64,
}

/// Why a node cannot start from a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotRefused {
    /// The host could not read it.
    #[error("the snapshot cannot be read")]
    Unreadable(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The node had another key when it wrote the snapshot, or the header is damaged.
    #[error("the node had another key when it wrote the snapshot, or its header is damaged")]
    OtherKey,
    /// It was sealed with session keys that this node does not have.
    #[error("the session keys of the snapshot are unknown")]
    KeysUnknown,
    /// A part was changed, or parts are missing after it.
    #[error("part {number} of the snapshot is damaged, or parts after it are missing")]
    Damaged {
        /// The part. The first is 0.
        number: u32,
    },
    /// The files with older entries of append-only maps are missing, or another version wrote them.
    #[error("the history that belongs to the snapshot is not usable")]
    History(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// Another version wrote the snapshot.
    #[error("this version cannot decode the snapshot")]
    Malformed(#[from] DecodeError),
    /// Another version wrote the governance tables in the snapshot.
    #[error("this version cannot decode the governance tables in the snapshot")]
    Tables(#[from] EntryRefused),
}

impl Snapshot {
    /// The block.
    pub const fn index(&self) -> LogIndex {
        self.position.tip.index
    }

    /// The last transaction in it.
    pub const fn txid(&self) -> TxId {
        self.position.txid()
    }

    /// Seals the snapshot and passes its parts to `write`. This takes a second or more, so do it on another thread. A node that
    /// starts from the snapshot returns `events` in [`RestoredHistory`]: what the caller has kept of the reported events. Returns the
    /// digest of the state, for [`Event::SnapshotEnded`](crate::Event::SnapshotEnded).
    ///
    /// # Errors
    /// The first error of `write`.
    ///
    /// # Panics
    /// If `worker` is not the state after the same block.
    pub fn seal<E>(
        &self,
        worker: &WorkerSnapshot,
        events: Vec<u8>,
        mut write: impl FnMut(Bytes) -> Result<(), E>,
    ) -> Result<Checkpoint, E> {
        assert!(worker.seqno == self.position.tip.seqno, "both parts of a snapshot are of one block");
        let (tip, tables) = (&self.position.tip, [&self.position.tables, &worker.state]);
        let (state, mut size) = (self.state(worker), 0);
        let write = |part: Bytes| {
            size += part.len() as u64;
            write(part)
        };
        let mut parts = parts::Writer::begin(&state, &self.keys, self.position.sealer.node_key(), self.salt, write)?;
        parts.write(events)?;
        parts.requests(&self.requests)?;
        parts.entries(tables.into_iter().flat_map(State::entries))?;
        parts.finish(&worker.state.manifest())?;
        let digest = state_digest(&state, &self.requests, &self.position.tables, &worker.state);
        Ok(Checkpoint { index: tip.index, format: FORMAT, digest, size })
    }

    fn state(&self, worker: &WorkerSnapshot) -> NodeState {
        let Position { tip, settings, epoch, epochs, age, announced, .. } = &self.position;
        NodeState {
            tip: tip.clone(),
            settings: settings.clone(),
            epoch: *epoch,
            epochs: epochs.to_vec(),
            age: *age,
            services: self.services.clone(),
            governed: self.governed,
            key_history: (*self.key_history).clone(),
            key_records: self.key_records.clone(),
            history: self.history.clone(),
            prefix: self.prefix.clone(),
            payers: worker.payers.clone(),
            requesters: self.requests.actors.clone(),
            announced: *announced,
            grown: self.grown,
            is_copy: false,
        }
    }
}

/// The first part of a snapshot.
struct NodeState {
    tip: Tip,
    settings: SettingsProgress,
    epoch: EpochState,
    /// All epochs, the first one first.
    epochs: Vec<EpochStart>,
    age: Duration,
    services: Vec<NewService>,
    governed: (TxId, Time),
    key_history: KeyHistory,
    key_records: KeyRecords,
    history: History,
    prefix: LogPrefix,
    payers: Vec<ActorId>,
    /// The actors of the requests, by their numbers in the later parts.
    requesters: Vec<ActorId>,
    /// The last checkpoint in the log.
    announced: Option<Checkpoint>,
    /// See [`Schedule::grown`].
    grown: u64,
    /// Whether another node has sent the state.
    is_copy: bool,
}

/// Changes with every change of a type in a snapshot. Nodes ignore snapshots of other formats, and digests of such states.
const FORMAT: u8 = 4;

impl Encode for NodeState {
    fn encode(&self, out: &mut Encoder) {
        FORMAT.encode(out);
        self.tip.encode(out);
        self.settings.encode(out);
        self.epoch.encode(out);
        out.list(&self.epochs);
        parts::micros(self.age).encode(out);
        out.count(self.services.len());
        for NewService { identity, decided, time } in &self.services {
            out.raw(&*identity.key().expose_scalar());
            decided.encode(out);
            time.encode(out);
        }
        self.governed.0.encode(out);
        self.governed.1.encode(out);
        self.key_history.encode(out);
        self.key_records.encode(out);
        self.history.encode(out);
        self.prefix.encode(out);
        out.list(&self.payers);
        out.list(&self.requesters);
        self.announced.encode(out);
        self.grown.encode(out);
        self.is_copy.encode(out);
    }
}

impl Decode for NodeState {
    fn decode(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        input.reading("snapshot").constant(FORMAT)?;
        let tip = Tip::decode(input)?;
        let (settings, epoch) = (SettingsProgress::decode(input)?, EpochState::decode(input)?);
        let epochs = input.list(usize::MAX)?;
        let age = Duration::from_micros(u64::decode(input)?);
        let count = input.reading("service keys").count(usize::MAX)?;
        let services = (0..count).map(|_| {
            let key = ServiceKey::from_scalar(&input.array()?);
            let key = key.map_err(|_| input.error(DecodeReason::ValueNotAllowed))?;
            let identity = Arc::new(ServiceIdentity::new(key));
            Ok(NewService { identity, decided: TxId::decode(input)?, time: Time::decode(input)? })
        });
        let services = services.collect::<Result<_, DecodeError>>()?;
        let state = Self {
            tip,
            settings,
            epoch,
            epochs,
            age,
            services,
            governed: (TxId::decode(input)?, Time::decode(input)?),
            key_history: KeyHistory::decode(input)?,
            key_records: KeyRecords::decode(input)?,
            history: History::decode(input)?,
            prefix: LogPrefix::decode(input)?,
            payers: input.list(usize::MAX)?,
            requesters: input.list(usize::MAX)?,
            announced: Option::decode(input)?,
            grown: u64::decode(input)?,
            is_copy: bool::decode(input)?,
        };
        let (LogPrefix { last, next_seqno, .. }, tip) = (&state.prefix, &state.tip);
        let is_consistent = *last == tip.index
            && tip.seqno.0.checked_add(1) == Some(next_seqno.0)
            && state.history.committed() == TxId::new(tip.tx_view, tip.seqno);
        if is_consistent { Ok(state) } else { Err(input.error(DecodeReason::ValueNotAllowed)) }
    }
}

/// The public state in the first part of a snapshot, for a node without the network's keys. `None` if none of its own keys has
/// sealed it.
pub fn public_state<'k>(
    part: &[u8],
    network: Digest,
    own_keys: impl Iterator<Item = &'k NodeKey>,
) -> Option<PublicState> {
    Header::from_bytes(part).ok()?.open(network, own_keys)
}

impl Node {
    /// Takes a snapshot, if one is due and the last committed entry is a block: only blocks show that a snapshot belongs to a log.
    pub(crate) fn take_snapshot_if_due(&mut self) {
        let Engine::Running(consensus) = &self.engine else { return };
        if self.log.chain.committed().record.kind != EntryKind::Block || !self.snapshots.begin_if_due() {
            return;
        }
        let position = self.log.chain.committed().clone();
        let mut salt = [0; SALT_SIZE];
        self.rng.fill_bytes(&mut salt);
        self.actions.push_back(Action::Snapshot(Box::new(Snapshot {
            keys: self.log.seals.network_keys(position.sealer.keys()),
            salt,
            services: self.log.services.clone(),
            governed: self.log.governed,
            key_history: Arc::clone(&self.log.seals.key_history),
            key_records: self.log.key_records.clone(),
            history: self.log.history.clone(),
            prefix: consensus.prefix(position.tip.index, position.tip.seqno.next()),
            requests: self.requests.table.committed(self.leader.layers.count()),
            grown: self.snapshots.grown(),
            position,
        })));
    }

    /// Compares this node's state with the one that a leader has announced up to the committed block `position`.
    pub(crate) fn compare_state(&mut self, position: &Position) {
        if let Some((index, is_equal)) = self.snapshots.compare(position.announced) {
            let committed = (position.tip.index, position.tip.chain);
            self.actions.push_back(Action::StateCompared { index, committed, is_equal });
        }
    }
}

impl Start {
    /// Continues from a snapshot instead of the genesis block. Call it before [`Start::push`], which then ignores all records
    /// up to the snapshot. `open` gets the [manifest](DiskMaps::manifest), and opens its files. Returns the last transaction in the
    /// snapshot.
    ///
    /// # Errors
    /// If the snapshot is damaged or incomplete, its keys are unknown, or `open` fails. Nothing has changed then.
    pub fn restore<E, F>(
        &mut self,
        parts: impl IntoIterator<Item = Result<Untrusted<Bytes>, E>>,
        open: impl FnOnce(&[u8]) -> Result<Option<Arc<dyn DiskMaps>>, F>,
    ) -> Result<TxId, SnapshotRefused>
    where
        E: std::error::Error + Send + Sync + 'static,
        F: std::error::Error + Send + Sync + 'static,
    {
        let genesis = self.node.log.chain.committed();
        let seals = &self.node.log.seals;
        let keys = |check| seals.ring.find(check).map(|session| seals.network_keys(session));
        let mut parts = parts::Reader::begin(parts, genesis.tip.network, genesis.sealer.node_key(), keys)?;
        let state = parts.next(|part, _| Ok(NodeState::from_bytes(part)?))?.ok_or(parts.damaged())?;
        let events = parts.next(|part, _| Ok(Bytes::copy_from_slice(part)))?.ok_or(parts.damaged())?;
        let session_keys = seals.ring.find_all(&state.epochs).ok_or(SnapshotRefused::KeysUnknown)?;
        let Some(current) = session_keys.last().cloned() else { return Err(parts.damaged()) };

        let mut requests = self.node.requests.table.emptied(&state.requesters);
        let (mut tables, mut maps) = (State::default(), State::default());
        let mut manifest = Vec::new();
        let mut read = |part: &[u8], is_last| {
            if is_last {
                manifest = part.to_vec();
                return Ok(());
            }
            Ok(parts::read(part, state.payers.len(), &mut requests, (&mut tables, &mut maps))?)
        };
        while parts.next(&mut read)?.is_some() {}
        let governance = GovernanceTables::of(tables.clone())?;
        let digest = state_digest(&state, &requests.committed(0), &tables, &maps);
        let checkpoint = Checkpoint { index: state.tip.index, format: FORMAT, digest, size: parts.size() };
        if let Some(disk_maps) = open(&manifest).map_err(|error| SnapshotRefused::History(Box::new(error)))? {
            maps = maps.with_disk_maps(disk_maps);
        }

        let NodeState { tip, services, history, prefix, .. } = state;
        let link = Arc::new(seals.history_key(&session_keys[0]).link(current.epoch));
        let sealer = genesis.sealer.with_keys(current);
        let sealer = services.last().map(|last| sealer.with_service(Arc::clone(&last.identity))).unwrap_or(sealer);
        if *sealer.service_key() != tip.signers.keys().service {
            return Err(parts.damaged());
        }
        let position = Position {
            // Nothing reads these of a committed entry.
            parent_chain: Digest::default(),
            record: entry(&tip, EntryKind::Block, Bytes::new()),
            block: None,
            content: None,
            events: None,
            tables,
            settings: state.settings,
            sealer: Arc::new(sealer),
            epoch: state.epoch,
            epochs: Arc::new(state.epochs),
            link,
            recovery: Bytes::copy_from_slice(state.key_records.recovery_bytes()),
            age: state.age,
            announced: state.announced,
            tip,
        };
        self.node.requests.table = requests;
        self.node.governance = governance;
        self.node.log.seals.key_history = Arc::new(state.key_history);
        let (txid, time) = state.governed;
        let restored = RestoredHistory {
            views: history.last_of_views().collect(),
            governed: GovernanceCommitted {
                txid,
                committed: (position.tip.index, position.tip.chain),
                time,
                state: position.tables.clone(),
                events: Vec::new(),
            },
            services: services.clone(),
            session_keys: session_keys[1..].to_vec(),
            events,
        };
        // Those of the genesis block.
        self.node.actions.clear();
        self.node.actions.push_back(Action::Restored(Box::new(restored)));
        let worker = WorkerSnapshot { seqno: position.tip.seqno, state: maps, payers: state.payers };
        self.node.actions.push_back(Action::Worker(ToWorker::Restore(worker)));
        let txid = history.committed();
        self.node.actions.push_back(Action::Committed { txid, time: position.tip.time });
        self.node.log.services = services;
        self.node.log.governed = state.governed;
        // The ledger after the snapshot may contain the digest that the leader announced.
        self.node.snapshots.ended(Some(checkpoint));
        self.node.snapshots.set_grown(state.grown);
        self.copy = state.is_copy.then_some(position.tip.index);
        self.node.log.key_records = state.key_records;
        self.node.log.history = history;
        self.node.log.chain = Chain::new(position);
        self.disk = Disk::after(&prefix);
        self.restored = Restored::after(prefix);
        self.snapshot = Some(txid);
        Ok(txid)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use synod_crypto::{AdminKey, ApplicationKey, SessionKeys, sha256};
    use synod_ledger::{AdminRecord, Content, GenesisParts, check_genesis, seal_genesis};
    use synod_types::{Epoch, NodeId, Seqno, View};

    use super::*;

    /// The state after a genesis block, with each list filled.
    fn state() -> NodeState {
        let (service, node) = (ServiceKey::from_seed(&[1; 32]), NodeKey::from_seed(&[2; 32]));
        let (application, admin) = (ApplicationKey::new([3; 32]), AdminKey::new([4; 32]));
        let keys = SessionKeys { epoch: Epoch(1), application, admin };
        let content = Content { setup: Some(Bytes::new()), ..Content::default() };
        let parts = GenesisParts { content: &content, admin: &AdminRecord::default(), admin_is_public: false };
        let nodes = [(NodeId(1), node.verifying_key().clone())].into();
        let genesis = seal_genesis(&service, nodes, &keys, [5; 32], Time(6), parts, |_| Bytes::new()).unwrap();
        let (public, tip) = check_genesis(&genesis.block).unwrap();
        let (txid, identity) = (TxId::new(View(1), Seqno(1)), Arc::new(ServiceIdentity::new(service)));
        let mut history = History::default();
        history.commit(View(1), Seqno(1), Seqno(1));
        NodeState {
            settings: SettingsProgress::default(),
            epoch: EpochState::begin(&tip),
            epochs: vec![EpochStart::new(&keys, Time(6), Seqno(0))],
            age: Duration::from_secs(7),
            services: vec![NewService { identity, decided: txid, time: Time(8) }],
            governed: (txid, Time(6)),
            key_history: KeyHistory::new(&public.keys),
            key_records: KeyRecords::default(),
            history,
            prefix: LogPrefix {
                views: vec![(LogIndex(1), View(1))],
                changes: Vec::new(),
                last: LogIndex(1),
                next_seqno: Seqno(2),
            },
            payers: vec![ActorId([9; 32])],
            requesters: vec![ActorId([10; 32])],
            announced: Some(Checkpoint { index: LogIndex(1), format: 11, digest: Digest([12; 32]), size: 13 }),
            grown: 14,
            is_copy: true,
            tip,
        }
    }

    /// If this fails, a type in snapshots has changed: increase [`FORMAT`], so that nodes ignore older snapshots.
    #[test]
    fn the_format_is_unchanged() {
        let bytes = state().to_bytes();
        assert_eq!(sha256(&[&bytes]).to_hex(), "9985b261febad62fa254d0cc9858b6c6bb5cadc8fb2b05738a17b3d4a48e2a22");
        assert_eq!(NodeState::from_bytes(&bytes).unwrap().to_bytes(), bytes);
        assert!((0..bytes.len()).all(|end| NodeState::from_bytes(&bytes[..end]).is_err()));
    }
}
