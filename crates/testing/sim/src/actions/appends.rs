//! Checks what a node appends to its ledger, and advances the node's disk step by step.

use synod_ledger::{BlockKind, SealedBlock};
use synod_node::{BLOCK_TIME_AHEAD_MAX, Event};
use synod_types::boundary::{Append, EntryKind, LogRecord};
use synod_types::{Decode, NodeId};

use crate::adapters::Adapters;
use crate::check::{Checked, Violation, secrecy, violated};
use crate::disk::Job;
use crate::machine::Process;
use crate::swarm::RuleSet;
use crate::trace::short;
use crate::world::{Local, World};

impl World {
    pub(super) fn append(&mut self, node: NodeId, append: Append) -> Checked {
        secrecy::check_append(node, &append)?;
        self.record(|recording| recording.note_records(&append.records));
        self.record(|recording| recording.note_files(append.vote.clone()));
        for record in &append.records {
            let is_ahead = self.process(node).is_some_and(|process| process.node.has_deferred_work());
            if is_ahead && self.truth.has_falsified_signature(record) {
                self.probes.falsified_written_ahead += 1;
            } else {
                self.truth.filed(node, record)?;
            }
            let digest = self.check_block(node, record)?;
            let fields = [("index", record.index.0), ("view", record.view.0), ("count", u64::from(record.count))];
            self.trace.note(self.now, node, "appends", &fields);
            self.trace.note(self.now, node, "  entry", &[("digest", digest)]);
        }
        let view = append.vote.as_ref().map_or(0, |vote| short(vote).swap_bytes());
        let cut = append.truncate_from.map_or(0, |from| from.0);
        self.trace.note(self.now, node, "files", &[("ticket", append.ticket.0), ("cut", cut), ("vote", view)]);
        if let Some(from) = append.truncate_from {
            self.truth.truncated(node, from, &self.machines)?;
            self.probes.truncations += 1;
        }
        if let Some(process) = self.process(node) {
            if let Some(from) = append.truncate_from {
                process.log.split_off(&from);
            }
            process.log.extend(append.records.iter().map(|record| (record.index, record.view)));
        }
        self.submit(node, Job::Append(append));
        Ok(())
    }

    /// Checks that the block's header matches what its calls saw. Returns a digest of the entry without its signatures.
    fn check_block(&mut self, node: NodeId, record: &LogRecord) -> Checked<u64> {
        if record.kind != EntryKind::Block {
            return Ok(0);
        }
        let block = SealedBlock::from_shared(&record.payload)
            .map_err(|error| Violation { claim: "nodes file blocks", seen: format!("node {node}: {error}") })?;
        let header = &block.header;
        self.latest_block = self.latest_block.max(header.time);
        let stored = self.host_clocks.stored.entry(node).or_default();
        let stored_before = std::mem::replace(stored, header.time.max(*stored));
        let process = self.machines[&node].process.as_ref();
        // A later leader may send a node its own old blocks.
        let is_sealing = |process: &Process| process.node.status().view == header.view && header.signer == node;
        let is_early = |process: &&Process| is_sealing(process) && process.epoch != header.epoch;
        if header.count > 0 && process.filter(is_early).is_some() {
            let seen = format!("node {node}, entry {}, epoch {}", record.index, header.epoch);
            return violated("transactions are sealed only with committed session keys", seen);
        }
        let executed = process.and_then(|process| process.executed.get(&header.first_seqno));
        let known = stored_before.max(process.map_or(stored_before, |process| process.block_time));
        if header.signer != node && header.time > self.network_time(node).after(BLOCK_TIME_AHEAD_MAX).max(known) {
            let seen = format!("node {node}, entry {}, made by node {}", record.index, header.signer);
            return violated("no block with a time far ahead is acknowledged", seen);
        }
        let facts = (header.view, header.first_seqno, header.time);
        let is_own = process.is_some_and(is_sealing) && header.kind == BlockKind::Application;
        if is_own && executed.is_none_or(|env| (env.view, env.first_seqno, env.time) != facts) {
            let seen = format!("node {node}, entry {}: {executed:?} became {facts:?}", record.index);
            return violated("a block's calls see its own facts", seen);
        }
        // Governance blocks contain the members' signatures, which differ from run to run.
        let is_governed = self.swarm.new_nodes > 0
            || self.swarm.rules > RuleSet::Serial
            || self.swarm.adapters != Adapters::Log
            || self.swarm.has_assembly;
        Ok(if is_governed { 0 } else { short(&block.entry_digest().0) })
    }

    pub(super) fn submit(&mut self, node: NodeId, job: Job) {
        if self.machine(node).disk.submit(job) {
            self.plan_disk_step(node);
        }
    }

    fn plan_disk_step(&mut self, node: NodeId) {
        if let Some(after) = self.machine(node).disk.next_step_takes() {
            self.plan(after, node, Local::DiskStep);
        }
    }

    /// Finishes a step of the disk. The node may crash before each step.
    pub(crate) fn disk_step(&mut self, node: NodeId) -> Checked {
        if self.holds_disk_step(node) {
            return Ok(());
        }
        self.probes.disk_steps += 1;
        let name = self.machines[&node].disk.next_step_name();
        self.trace.note(self.now, node, name, &[]);
        let draws_crash = self.machine(node).disk.draws_crash() && !self.is_rolling_back();
        if draws_crash || self.swarm.crash_at_disk_step == Some(self.probes.disk_steps) {
            self.probes.crashes_at_disk_steps += 1;
            self.crash(node, "crashes at a step of its disk");
            return Ok(());
        }
        let event = self.machine(node).disk.step();
        self.plan_disk_step(node);
        if let Some(Event::Persisted(_)) = event {
            self.note_sync(node);
        }
        event.map_or(Ok(()), |event| self.event(node, event))
    }
}
