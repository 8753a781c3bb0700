//! Seals and stores the snapshots of nodes, and checks those from which nodes start.

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_crypto::DecryptionKey;
use synod_kv::State;
use synod_ledger::{Checkpoint, Verifier};
use synod_node::{Event, RestoredHistory, SHARED_FORMAT, Snapshot, Voucher, is_shared};
use synod_types::boundary::LogRecord;
use synod_types::{LogIndex, NodeId};

use crate::check::{Checked, secrecy, violated};
use crate::consortium::Keys;
use crate::governor::READABLE;
use crate::machine::blocks;
use crate::swarm::Delay;
use crate::world::{Local, World};

impl World {
    pub(super) fn seal_snapshot(&mut self, node: NodeId, snapshot: &Snapshot) {
        let Some(process) = self.process(node) else { return };
        let mut parts = Vec::new();
        let mut worker = process.worker.snapshot();
        if worker.state.runs().is_some() {
            // As in the worker, the snapshot waits for its files. A conversion advances by one segment for each.
            let (pending, committed) = (process.store.latest().keep_for(worker.state.clone()), || worker.state.clone());
            process.store.forget_failures();
            process
                .store
                .flush(&committed)
                .and_then(|()| process.store.convert(&committed))
                .expect("this disk has space");
            worker.state = pending.settle().expect("all runs were written");
        }
        let Ok(checkpoint) = snapshot.seal(&worker, Vec::new(), |part| {
            parts.push(part);
            Ok::<_, std::convert::Infallible>(())
        });
        self.tables_of_snapshots.insert(snapshot.index(), snapshot.tables().digest());
        let takes = SNAPSHOT_TAKES.draw(&mut self.chance);
        self.plan(takes, node, Local::SnapshotStored(checkpoint, parts, Box::new(worker.state)));
    }

    /// Counts a step of a snapshot like one of the ledger, and crashes the node if the run has chosen this step.
    fn crashes_at_step(&mut self, node: NodeId, what: &'static str) -> bool {
        self.probes.disk_steps += 1;
        let crashes = self.swarm.crash_at_disk_step == Some(self.probes.disk_steps);
        if crashes {
            self.probes.crashes_at_disk_steps += 1;
            self.crash(node, what);
        }
        crashes
    }

    /// A snapshot is on disk. A crash before this leaves none.
    pub(crate) fn snapshot_stored(
        &mut self,
        node: NodeId,
        checkpoint: Checkpoint,
        parts: Vec<Bytes>,
        state: &State,
    ) -> Checked {
        secrecy::check_snapshot(node, &parts)?;
        secrecy::check_history(node, &self.machines[&node].disk.history)?;
        if let Some(recording) = &mut self.recording {
            recording.note_snapshot(&self.machines[&node].key, checkpoint.index, &parts);
            recording.note_files(self.machines[&node].disk.history.contents());
        }
        self.trace.note(self.now, node, "has a snapshot", &[("index", checkpoint.index.0)]);
        self.probes.snapshots += 1;
        match self.states.insert((checkpoint.index, checkpoint.format), checkpoint.digest) {
            Some(before) if before != checkpoint.digest && !self.truth.is_forked(checkpoint.index) => {
                let seen = format!("node {node} has another state after entry {}", checkpoint.index);
                return violated("all nodes have the same state", seen);
            }
            _ => {}
        }
        if self.crashes_at_step(node, "crashes before its snapshot is complete") {
            return Ok(());
        }
        self.machine(node).store_snapshot(checkpoint.index, parts, state.manifest());
        if self.crashes_at_step(node, "crashes before it removes older history") {
            return Ok(());
        }
        if let Some(process) = self.process(node) {
            state.disk_maps().into_iter().for_each(|files| process.store.snapshot_completed(&**files));
        }
        // Without a size, the next one does not wait for the log to grow by as much.
        self.event(node, Event::SnapshotEnded(Some(Checkpoint { size: 0, ..checkpoint })))
    }

    /// Lets a machine with a new key keep its shared snapshots, with the vouchers that its enclave would find.
    pub(super) fn vouch_for_snapshots(&mut self, node: NodeId) {
        let is_cosigned = self.tables().mode().expect(READABLE).is_cosigned();
        let disk = &self.machines[&node].disk;
        let voucher = |index: LogIndex| {
            disk.snapshot(index).filter(|parts| is_shared(&parts[0]) && !self.truth.is_forked(index))?;
            let tables = *self.tables_of_snapshots.get(&index)?;
            if is_cosigned {
                return Some(Voucher::Cosigners { digest: *self.states.get(&(index, SHARED_FORMAT))?, tables });
            }
            let mut verifier = Verifier::new();
            let is_outlined = |record: &&LogRecord| blocks([*record]).any(|block| block.header.kind.is_in_outline());
            for record in disk.readable().take_while(|record| record.index < index).filter(is_outlined) {
                verifier.skip_to(record).ok()?;
            }
            let (_, tip) = verifier.skip_to(disk.readable().find(|record| record.index == index)?).ok()?;
            Some(Voucher::Ledger { tip: Box::new(tip.clone()), tables })
        };
        let vouched = |index: &LogIndex| Some((*index, voucher(*index)?));
        let vouchers: BTreeMap<_, _> = self.machines[&node].manifests.keys().filter_map(vouched).collect();
        self.probes.snapshots_of_earlier_keys += vouchers.len() as u64;
        self.machine(node).disk.retain_snapshots(|index| vouchers.contains_key(&index));
        self.machine(node).vouchers = vouchers;
    }

    /// Checks what a snapshot says about earlier transactions.
    pub(super) fn restored(&mut self, node: NodeId, earlier: &RestoredHistory) -> Checked {
        self.probes.starts_from_snapshots += 1;
        let last = *earlier.views.last().expect("a snapshot contains the genesis transaction");
        earlier.views.iter().try_for_each(|txid| self.truth.must_be_committed(node, *txid))?;
        self.truth.governed(node, earlier.governed.txid.seqno, &earlier.governed.state)?;
        earlier
            .services
            .iter()
            .try_for_each(|service| self.truth.rotated(node, service.decided.seqno, service.verifying_key()))?;
        let is_reported = |key: &DecryptionKey| self.credential_keys.contains(&key.encryption_key().digest());
        let is_hybrid = self.swarm.keys == Keys::Hybrid || earlier.session_keys.iter().any(|keys| keys.is_hybrid());
        if earlier.credential_keys.is_empty() == is_hybrid || !earlier.credential_keys.iter().all(is_reported) {
            return violated("a snapshot yields the same keys for credentials as its blocks", format!("node {node}"));
        }
        let index = self.truth.index_of(last.seqno);

        if let Some(process) = self.process(node) {
            process.told = last.seqno;
            process.committed = index;
            process.epoch = earlier.session_keys.last().map_or(process.epoch, |keys| keys.epoch);
        }
        Ok(())
    }
}

/// How long it takes to write a snapshot.
const SNAPSHOT_TAKES: Delay = Delay { min: 1_000, max: 500_000 };
