//! Continues a start from a snapshot.

use std::sync::Arc;

use bytes::Bytes;
use synod_consensus::Restored;
use synod_kv::{DiskMaps, State};
use synod_ledger::Checkpoint;
use synod_types::boundary::EntryKind;
use synod_types::{Decode, Digest, TxId, Untrusted};
use synod_worker::{ToWorker, WorkerSnapshot};

use crate::event::{Action, GovernanceCommitted, RestoredHistory};
use crate::governance::tables::GovernanceTables;
use crate::log::chain::{Chain, Position};
use crate::node::recover::entry;
use crate::node::start::Start;
use crate::resume::Disk;
use crate::snapshot::digest::state_digest;
use crate::snapshot::{FORMAT, NodeState, SnapshotRefused, parts};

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
        let genesis = self.node.cx.log.chain.committed();
        let seals = &self.node.cx.log.seals;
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
        self.node.cx.governance = governance;
        self.node.cx.log.seals.key_history = Arc::new(state.key_history);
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
        self.node.cx.actions.clear();
        self.node.cx.actions.push_back(Action::Restored(Box::new(restored)));
        let worker = WorkerSnapshot { seqno: position.tip.seqno, state: maps, payers: state.payers };
        self.node.cx.actions.push_back(Action::Worker(ToWorker::Restore(worker)));
        let txid = history.committed();
        self.node.cx.actions.push_back(Action::Committed { txid, time: position.tip.time });
        self.node.cx.log.services = services;
        self.node.cx.log.governed = state.governed;
        // The ledger after the snapshot may contain the digest that the leader announced.
        self.node.snapshots.ended(Some(checkpoint));
        self.node.snapshots.set_grown(state.grown);
        self.copy = state.is_copy.then_some(position.tip.index);
        self.node.cx.log.key_records = state.key_records;
        self.node.cx.log.history = history;
        self.node.cx.log.chain = Chain::new(position);
        self.disk = Disk::after(&prefix);
        self.restored = Restored::after(prefix);
        self.snapshot = Some(txid);
        Ok(txid)
    }
}
