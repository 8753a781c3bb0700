//! Continues a start from a snapshot.

use std::error::Error;
use std::sync::Arc;

use bytes::Bytes;
use synod_consensus::Restored;
use synod_crypto::HistoryKey;
use synod_governance::{Constitution, Tables};
use synod_kv::{DiskMaps, Entry, StateBuilder, agreed_part};
use synod_ledger::Checkpoint;
use synod_types::boundary::EntryKind;
use synod_types::{ActorId, Decode, Digest, Seqno, TxId, Untrusted};
use synod_worker::{ToWorker, WorkerSnapshot};
use zeroize::Zeroizing;

use crate::context::SnapshotLog;
use crate::event::{Action, GovernanceCommitted, RestoredHistory};
use crate::governance::tables::GovernanceTables;
use crate::log::certification::{Certification, cosigners_among};
use crate::log::chain::Position;
use crate::log::credential_keys;
use crate::node::recover::entry;
use crate::node::start::Start;
use crate::resume::Disk;
use crate::snapshot::digest::state_digest;
use crate::snapshot::{
    FORMAT, MapsSink, NodeState, SHARED_FORMAT, SharedDigest, SnapshotFacts, SnapshotRefused, Voucher, parts,
};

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
        E: Error + Send + Sync + 'static,
        F: Error + Send + Sync + 'static,
    {
        let mut maps =
            LocalMaps { entries: StateBuilder::default(), open: Some(open), worker: WorkerSnapshot::default() };
        self.read_snapshot(parts, &mut maps, || ())?;
        self.node.cx.emit(Action::Worker(ToWorker::Restore(maps.worker)));
        Ok(self.report_snapshot_committed())
    }

    /// Like [`Self::restore`], for a worker in another process: its state goes to `maps`, and into no action.
    /// If another node has sent the snapshot or another key has written it, it calls `on_copy` before it relies on anything in it.
    ///
    /// # Errors
    /// As [`Self::restore`]. Only `maps` has changed then.
    pub fn restore_into<E: Error + Send + Sync + 'static>(
        &mut self,
        parts: impl IntoIterator<Item = Result<Untrusted<Bytes>, E>>,
        maps: &mut dyn MapsSink,
        on_copy: impl FnOnce(),
    ) -> Result<TxId, SnapshotRefused> {
        self.read_snapshot(parts, maps, on_copy)?;
        Ok(self.report_snapshot_committed())
    }

    /// Reports the last transaction of the snapshot as committed, and returns it. The worker must get its state before.
    fn report_snapshot_committed(&mut self) -> TxId {
        let txid = self.node.cx.log().history.committed();
        let time = self.node.cx.log().chain.committed().tip.time;
        self.node.cx.emit(Action::Committed { txid, time });
        txid
    }

    fn read_snapshot<E: Error + Send + Sync + 'static>(
        &mut self,
        parts: impl IntoIterator<Item = Result<Untrusted<Bytes>, E>>,
        maps: &mut dyn MapsSink,
        on_copy: impl FnOnce(),
    ) -> Result<(), SnapshotRefused> {
        let genesis = self.node.cx.log().chain.committed();
        let seals = &self.node.cx.log().seals;
        let keys = |check| seals.ring.find(check).map(|session| seals.network_keys(session));
        let mut parts = parts::Reader::begin(parts, genesis.tip.network, genesis.sealer.node_key(), keys)?;
        let state = parts.next(|part, _| Ok(NodeState::from_bytes(part)?))?.ok_or(parts.damaged())?;
        let voucher = parts.is_foreign().then(|| self.vouchers.get(&state.tip.index).ok_or(SnapshotRefused::OtherKey));
        let voucher = voucher.transpose()?;
        let is_copy = match voucher {
            Some(Voucher::Ledger { tip, .. }) if **tip != state.tip => return Err(SnapshotRefused::Unconfirmed),
            Some(voucher) => matches!(voucher, Voucher::Ledger { .. }),
            None => state.is_copy,
        };
        if is_copy || voucher.is_some() {
            on_copy();
        }
        let mut shared_digest = parts.is_shared().then(|| SharedDigest::of(&state, &parts.network_keys)).transpose()?;
        let read_events = |part: &[u8], _| {
            let covered = shared_digest.as_mut().map(|digest| digest.add_part(part)).transpose()?;
            Ok(Bytes::copy_from_slice(covered.filter(|_| voucher.is_some()).unwrap_or(part)))
        };
        let events = parts.next(read_events)?.ok_or(parts.damaged())?;
        let session_keys = seals.ring.find_all(&state.epochs).ok_or(SnapshotRefused::KeysUnknown)?;
        let Some(current) = session_keys.last().cloned() else { return Err(parts.damaged()) };
        // A copy is from a peer, and the key manager asserts that each epoch has one record.
        if !session_keys.iter().map(|keys| keys.epoch.0).eq(1..=state.tip.epoch.0) {
            return Err(parts.damaged());
        }

        let mut requests = self.node.requests.table.emptied(&state.requesters);
        let mut tables = StateBuilder::default();
        let mut manifest = Zeroizing::default();
        let mut read = |part: &[u8], is_last| {
            if is_last {
                manifest = Zeroizing::new(part.to_vec());
                return Ok(());
            }
            shared_digest.iter_mut().try_for_each(|digest| digest.add_part(part).map(drop))?;
            Ok(parts::read(part, state.payers.len(), &mut requests, &mut tables, maps)?)
        };
        while parts.next(&mut read)?.is_some() {}
        let finish =
            |digest: SharedDigest| agreed_part(&manifest).map(|files| digest.finish(files)).ok_or(parts.damaged());
        let shared_digest = shared_digest.map(finish).transpose()?;
        let tables = tables.finish();
        if voucher.is_some_and(|voucher| !shared_digest.is_some_and(|digest| voucher.admits(digest, &tables))) {
            return Err(SnapshotRefused::Unconfirmed);
        }
        let governance = GovernanceTables::of(tables.clone())?;
        // A copy from another node is confirmed only later, so governance may not have written these tables. `Certification` relies on
        // the keys of all voters, also of those that begin to co-sign later.
        cosigners_among(state.tip.network, Tables::new(&tables), |_| true)?;
        // The replay takes the constitution for readable, and looks up each decision that is due.
        if is_copy && (Constitution::from_state(&tables)?.is_none() || !state.settings.fits(&tables)) {
            return Err(parts.damaged());
        }
        let maps = maps.finish(state.tip.seqno, &state.payers, &manifest).map_err(SnapshotRefused::History)?;
        let (format, digest) = match shared_digest {
            Some(digest) => (SHARED_FORMAT, digest),
            None => (FORMAT, state_digest(&state, &requests.committed(0), &tables, maps)),
        };
        let checkpoint = Checkpoint { index: state.tip.index, format, digest, size: parts.size() };

        let NodeState { tip, services, history, prefix, .. } = state;
        let first_hybrid_epoch = session_keys.iter().find(|keys| keys.is_hybrid()).map(|keys| keys.epoch);
        let history_key = HistoryKey::of_epochs(&seals.network_keys(&current).service, &session_keys);
        let link = Arc::new(history_key.link(current.epoch));
        let credential_keys =
            credential_keys::keys_so_far(seals.service_key(), &services, &state.epochs, &session_keys);
        // The seal of an epoch relies on this.
        if first_hybrid_epoch.is_some() && !(current.is_hybrid() && governance.mode().has_hybrid_keys()) {
            return Err(parts.damaged());
        }
        let sealer = genesis.sealer.with_keys(current);
        let sealer = services.last().map(|last| sealer.with_service(Arc::clone(&last.identity))).unwrap_or(sealer);
        if *sealer.service_key() != tip.signers.keys().service {
            return Err(parts.damaged());
        }
        let restored_log = Restored::after(prefix.clone());
        let configuration = restored_log.configuration(self.consensus.voters.iter().copied()).ok_or(parts.damaged())?;
        let position = Position {
            certification: Certification::restore(state.certificates, configuration.voters, tip.network, &tables),
            // Nothing reads these of a committed entry.
            parent_chain: Digest::default(),
            record: entry(&tip, EntryKind::Block, Bytes::new()),
            block: None,
            content: None,
            events: None,
            tables,
            mode: governance.mode(),
            settings: state.settings,
            sealer: Arc::new(sealer),
            epoch: state.epoch,
            epochs: Arc::new(state.epochs),
            first_hybrid_epoch,
            link,
            recovery: Bytes::copy_from_slice(state.key_records.recovery_bytes()),
            age: state.age,
            announced: state.announced,
            tip,
        };
        self.node.requests.table = requests;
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
            credential_keys,
            session_keys: session_keys[1..].to_vec(),
            events,
        };
        // The ledger after the snapshot may contain the digest that the leader announced.
        self.node.snapshots.ended(Some(checkpoint));
        self.node.snapshots.continue_after(state.grown, position.tip.time);
        self.copy = is_copy.then_some(position.tip.index);
        let cosigners = position.snapshot_cosigners();
        self.snapshot_facts =
            Some(SnapshotFacts { index: position.tip.index, digest: shared_digest, is_copy, cosigners, manifest });
        self.disk = Disk::after(&prefix);
        self.restored = restored_log;
        self.snapshot = Some(history.committed());
        let log = SnapshotLog {
            position,
            key_history: state.key_history,
            history,
            services,
            key_records: state.key_records,
            governed: state.governed,
        };
        self.node.cx.continue_from_snapshot(log, governance);
        self.node.cx.emit(Action::Restored(Box::new(restored)));
        Ok(())
    }
}

/// Builds the worker's state in this process.
struct LocalMaps<O> {
    entries: StateBuilder,
    open: Option<O>,
    worker: WorkerSnapshot,
}

impl<O, F> MapsSink for LocalMaps<O>
where
    O: FnOnce(&[u8]) -> Result<Option<Arc<dyn DiskMaps>>, F>,
    F: Error + Send + Sync + 'static,
{
    fn insert(&mut self, entry: Entry<'_>) {
        self.entries.insert(entry);
    }

    fn finish(
        &mut self,
        seqno: Seqno,
        payers: &[ActorId],
        manifest: &[u8],
    ) -> Result<Digest, Box<dyn Error + Send + Sync>> {
        let mut state = std::mem::take(&mut self.entries).finish();
        if let Some(disk_maps) = self.open.take().expect("a snapshot ends once")(manifest)? {
            state = state.with_disk_maps(disk_maps);
        }
        self.worker = WorkerSnapshot { seqno, state, payers: payers.to_vec() };
        Ok(self.worker.state.digest())
    }
}
