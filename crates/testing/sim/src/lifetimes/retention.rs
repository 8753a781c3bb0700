//! Stands in for the thread that takes a real node through the steps of retention.
//!
//! The votes, the reports and the deletion of history are real. The simulated disk keeps its ledger, which the checks need; the lifetimes
//! with real processes delete that too.

use std::time::Duration;

use synod_explorer::Knowledge;
use synod_governance::entries::{Deletion, Horizon, HorizonMove, RetentionStep};
use synod_governance::{HorizonChoice, RetentionTask};
use synod_ledger::{SealedBlock, Verifier};
use synod_lsm::Manifest;
use synod_node::Event;
use synod_types::{LogIndex, NodeId, Seqno, Time};

use crate::check::Checked;
use crate::clock::EPOCH;
use crate::governor::READABLE;
use crate::machine::blocks;
use crate::swarm::Delay;
use crate::users::Task;
use crate::world::World;

/// Lets each running node take its next step now and then, until the lifetime ends.
pub async fn take_steps(task: &Task<'_>, knowledge: &Knowledge) -> Checked {
    while !knowledge.has_ended() {
        task.sleep(LOOK_INTERVAL).await;
        let mut world = task.world();
        for node in world.listed() {
            if world.is_serving(node)
                && let Some(step) = world.next_retention_step(node)
            {
                world.event(node, Event::Retention(Box::new(step)))?;
            }
        }
    }
    Ok(())
}

impl World {
    /// The time of a correct clock.
    pub(super) fn date(&self) -> Time {
        EPOCH.after(Duration::from_micros(self.now.0))
    }

    fn next_retention_step(&mut self, node: NodeId) -> Option<RetentionStep> {
        let time = self.date();
        match self.tables().retention_task(node, time, time).expect(READABLE)? {
            RetentionTask::Notice(step) => Some(step),
            RetentionTask::Delete(moved) => self.remove_snapshots_before(node, &moved).map(RetentionStep::Deleted),
            RetentionTask::Agree(choice) => {
                let snapshot = *self.machines[&node].manifests.keys().next_back()?;
                let own = choice.may_propose.then(|| self.last_expired_block(&choice, snapshot)).flatten();
                let horizon = choice.horizons(own.map(|block| self.horizon_at(&block)), snapshot).next()?;
                Some(choice.report(horizon))
            }
        }
    }

    /// The last block up to a `snapshot` that a node would propose.
    fn last_expired_block(&self, choice: &HorizonChoice, snapshot: LogIndex) -> Option<SealedBlock> {
        let candidates = self.truth.committed().iter().take(snapshot.0 as usize).skip(choice.after.0 as usize).rev();
        let mut candidates = blocks(candidates.filter(|record| record.index.0.is_multiple_of(HORIZON_SPACING)));
        candidates.find(|block| choice.retention.has_expired(block.header.time, choice.time))
    }

    fn horizon_at(&self, SealedBlock { header, .. }: &SealedBlock) -> Horizon {
        let mut verifier = Verifier::new();
        let mut outline_bytes = 0;
        for record in self.truth.committed().iter().take_while(|record| record.index < header.index) {
            if blocks([record]).any(|block| block.header.kind.is_in_outline()) {
                verifier.skip_to(record).expect("the committed ledger verifies");
                outline_bytes += if record.index > LogIndex(1) { record.payload.len() as u64 } else { 0 };
            }
        }
        let outline = verifier.outline_digest();
        Horizon { index: header.index.0, seqno: header.first_seqno.0, time: header.time.0, outline, outline_bytes }
    }

    /// Removes all older snapshots and their history, once the newest snapshot of `node` follows the `moved` horizon.
    fn remove_snapshots_before(&mut self, node: NodeId, moved: &HorizonMove) -> Option<Deletion> {
        let machine = self.machine(node);
        let (&newest, manifest) = machine.manifests.last_key_value()?;
        let manifest = Manifest::decode(manifest).expect("the node has written it");
        if manifest.upto().0 < moved.seqno || machine.disk.snapshot(newest).is_none() {
            return None;
        }
        machine.disk.retain_snapshots(|index| index >= newest);
        let horizon = Seqno(moved.horizon.seqno);
        let is_removed = self.process(node)?.store.snapshots_removed(manifest.complete_runs(), horizon);
        let oldest_remaining = manifest.oldest_remaining(horizon).0;
        is_removed.then_some(Deletion { horizon_index: moved.horizon.index, oldest_remaining })
    }
}

/// How soon a node notices the next step.
const LOOK_INTERVAL: Delay = Delay { min: 500_000, max: 1_500_000 };

/// A node proposes only every so many entries as a horizon, as a real one proposes only the starts of its files.
const HORIZON_SPACING: u64 = 32;
