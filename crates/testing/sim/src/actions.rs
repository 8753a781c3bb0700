//! Performs and checks the actions of nodes.

use bytes::Bytes;
use synod_kv::State;
use synod_ledger::{BlockKind, Checkpoint, SealedBlock};
use synod_node::{Action, BLOCK_TIME_AHEAD_MAX, Event, OldKeys, Response, RestoredHistory, Role, Snapshot, StopReason};
use synod_types::boundary::{Append, EntryKind, LedgerRange, LogRecord};
use synod_types::{Decode, NodeId, Seqno, Untrusted};
use synod_worker::{Executed, ToWorker};

use crate::check::{Checked, Violation, secrecy, violated};
use crate::clock::Instant;
use crate::copy::Offer;
use crate::disk::{Disk, Done, Ending, Job};
use crate::fragile::journal;
use crate::machine::{Fate, Item, Process, StartFacts};
use crate::sabotage::Sabotage;
use crate::swarm::{Delay, RuleSet};
use crate::trace::short;
use crate::world::{Local, ScheduledEvent, World};

/// How many times in a row a node may request a timeout in the past.
const SPINS_MAX: u32 = 20;

/// The gas that the worker uses per microsecond.
const GAS_PER_MICROSECOND: u64 = 1_000;

/// How long it takes to decrypt a block.
const OPENING_MICROSECONDS: u64 = 100;

/// How long it takes to write a snapshot.
const SNAPSHOT_TAKES: Delay = Delay { min: 1_000, max: 500_000 };

impl World {
    /// Lets a node handle an event, and performs its actions.
    pub(crate) fn event(&mut self, node: NodeId, event: Event) -> Checked {
        let now = self.now;
        self.machine(node).handle(now, event)?;
        self.perform_actions(node)
    }

    /// Performs the actions of a node. It may crash between any two of them.
    fn perform_actions(&mut self, node: NodeId) -> Checked {
        while let Some(action) = self.process(node).and_then(|process| process.node.poll_action()) {
            if self.chance.chance(self.swarm.crash_between_actions_ppm) && !self.is_rolling_back() {
                self.probes.crashes_between_actions += 1;
                self.crash(node, "crashes between actions");
                return Ok(());
            }
            self.perform_action(node, action)?;
        }
        self.watch(node)
    }

    fn perform_action(&mut self, node: NodeId, action: Action) -> Checked {
        match action {
            // A liar has listed it.
            Action::Send { to, .. } if !self.slots.contains(&to) && self.liar.is_some() => Ok(()),
            Action::Send { to, bytes } => {
                let kind = u64::from(bytes.first().copied().unwrap_or(u8::MAX));
                self.trace.note(self.now, node, "sends", &[("to", to.0), ("kind", kind), ("size", bytes.len() as u64)]);
                self.sent_keys.note(to, &bytes);
                let bytes = self.corrupt(node, bytes);
                for (at, packet) in self.network.send(self.now, node, to, &bytes) {
                    self.queue.push(at, ScheduledEvent::Arrival(packet));
                }
                Ok(())
            }
            Action::Append(append) => self.append(node, append),
            Action::ReadLedger { ticket, range } => {
                self.trace.note(self.now, node, "reads its ledger", &[("ticket", ticket.0)]);
                self.probes.reads_for_peers += u64::from(matches!(range, LedgerRange::Indexes { .. }));
                self.submit(node, Job::Read(ticket, range));
                Ok(())
            }
            Action::Open(opening) => {
                self.plan(OPENING_MICROSECONDS, node, Local::Done(opening.run()));
                Ok(())
            }
            Action::Worker(message) => self.hand_to_worker(node, message),
            Action::Reexecute(blocks) => self.through_worker(node, Item::Reexecute(blocks)),
            // Without rules for what nodes run, only the signature counts.
            Action::Attest(binding) => {
                self.plan(
                    OPENING_MICROSECONDS,
                    node,
                    Local::Done(Event::Attested { binding, evidence: Some(Bytes::new()) }),
                );
                Ok(())
            }
            Action::RemoveSnapshots { from } => {
                self.machine(node).disk.remove_snapshots(from);
                Ok(())
            }
            Action::Report(report) => self.reported(node, report),
            Action::Snapshot(snapshot) => self.through_worker(node, Item::Snapshot(snapshot)),
            Action::StateCompared { is_equal: true, index, committed } => {
                self.probes.states_compared += 1;
                if let Some(process) = self.process(node) {
                    process.offer = Offer { snapshot: Some(index), last: committed.0 };
                }
                Ok(())
            }
            Action::StateCompared { index, .. } if self.truth.is_forked(index) => Ok(()),
            Action::StateCompared { index, .. } => {
                violated("all nodes have the same state", format!("node {node} differs after entry {index}"))
            }
            Action::Restored(earlier) => self.restored(node, &earlier),
            Action::Respond(responses) => {
                let told = self.machines[&node].process.as_ref().map_or(Seqno(0), |process| process.told);
                self.through_worker(node, Item::Respond(responses, told))
            }
            Action::Answer { token, result } => self.through_worker(node, Item::Answer(token, result)),
            Action::Committed { txid, .. } => self.through_worker(node, Item::Committed(txid)),
            Action::Reauthenticate(_) => {
                violated("permanently authenticated clients are not asked again", node.to_string())
            }
            // In the simulation all nodes are connected, and clients use every node.
            Action::PeersChanged(_) | Action::Availability(_) => Ok(()),
            Action::OldKeys(report) => {
                match report {
                    OldKeys::Forgotten { .. } => self.probes.keys_forgotten += 1,
                    OldKeys::Restored { .. } => self.probes.keys_restored += 1,
                    OldKeys::Unavailable { .. } | OldKeys::ShareSent { .. } | OldKeys::ShareRefused { .. } => {}
                }
                Ok(())
            }
            Action::EpochBegan(keys) => {
                if let Some(process) = self.process(node) {
                    process.epoch = keys.epoch;
                }
                Ok(())
            }
            Action::ServiceRotated(service) => {
                let told = self.machines[&node].process.as_ref().map_or(Seqno(0), |process| process.told);
                self.truth.rotated(node, told, service.verifying_key())
            }
            Action::GovernanceCommitted(governed) => {
                if let Some(process) = self.process(node) {
                    process.offer.last = governed.committed.0;
                }
                self.tables_reported(node, governed.txid, &governed.state)
            }
            Action::Stop { reason } => self.stopped(node, reason),
        }
    }

    fn append(&mut self, node: NodeId, append: Append) -> Checked {
        secrecy::check_append(node, &append)?;
        for record in &append.records {
            self.truth.filed(node, record)?;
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
        let process = self.machines[&node].process.as_ref();
        // A later leader may send a node its own old blocks.
        let is_sealing = |process: &Process| process.node.status().view == header.view && header.signer == node;
        let is_early = |process: &&Process| is_sealing(process) && process.epoch != header.epoch;
        if header.count > 0 && process.filter(is_early).is_some() {
            let seen = format!("node {node}, entry {}, epoch {}", record.index, header.epoch);
            return violated("transactions are sealed only with committed session keys", seen);
        }
        let executes = process.and_then(|process| process.executes);
        if header.signer != node && header.time > self.machines[&node].clock.shows(self.now).after(BLOCK_TIME_AHEAD_MAX)
        {
            let seen = format!("node {node}, entry {}, made by node {}", record.index, header.signer);
            return violated("no block with a time far ahead is acknowledged", seen);
        }
        let facts = (header.view, header.first_seqno, header.time);
        let is_own = header.signer == node && header.kind == BlockKind::Application;
        if is_own && executes.is_some_and(|env| (env.view, env.first_seqno, env.time) != facts) {
            let seen = format!("node {node}, entry {}: {executes:?} became {facts:?}", record.index);
            return violated("a block's calls see its own facts", seen);
        }
        // Governance blocks contain the members' signatures, which differ from run to run.
        let is_governed = self.swarm.new_nodes > 0 || self.swarm.rules > RuleSet::Serial;
        Ok(if is_governed { 0 } else { short(&block.entry_digest().0) })
    }

    fn submit(&mut self, node: NodeId, job: Job) {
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
        self.probes.disk_steps += 1;
        let name = self.machines[&node].disk.next_step_name();
        self.trace.note(self.now, node, name, &[]);
        let draws_crash = self.machine(node).disk.draws_crash() && !self.is_rolling_back();
        if draws_crash || self.swarm.crash_at_disk_step == Some(self.probes.disk_steps) {
            self.probes.crashes_at_disk_steps += 1;
            self.crash(node, "crashes at a step of its disk");
            return Ok(());
        }
        let done = self.machine(node).disk.step();
        self.plan_disk_step(node);
        match done {
            Some(Done::Persisted(ticket)) => {
                self.note_sync(node);
                self.event(node, Event::Persisted(ticket))
            }
            Some(Done::Read(ticket, records)) => {
                let records = records.map(|records| records.into_iter().map(Untrusted::new).collect());
                self.event(node, Event::LedgerRead { ticket, records })
            }
            None => Ok(()),
        }
    }

    fn hand_to_worker(&mut self, node: NodeId, message: ToWorker) -> Checked {
        if let ToWorker::Commit { upto } = message {
            self.commit(node, upto)?;
        }
        if let (ToWorker::Execute(execute), Some(process)) = (&message, self.process(node)) {
            process.executes = Some(execute.env);
            self.truth.draws(node, execute.env.seed)?;
        }
        self.through_worker(node, Item::Message(message))
    }

    /// Checks a node's report that everything up to `upto` is committed.
    fn commit(&mut self, node: NodeId, upto: Seqno) -> Checked {
        self.trace.note(self.now, node, "commits", &[("upto", upto.0)]);
        let machines = &self.machines;
        let Some(before) = machines[&node].process.as_ref().map(|process| process.committed) else { return Ok(()) };
        let known = before.0 > 0 && self.truth.committed_at(before).is_some_and(|record| last(record) >= upto);
        if known {
            return violated("commits do not go back", format!("node {node} commits seqno {upto} again"));
        }
        let disks = || {
            Box::new(machines.iter().map(|(id, machine)| (*id, &machine.disk)))
                as Box<dyn Iterator<Item = (NodeId, &Disk)>>
        };
        let index = self.truth.commits(node, before, upto, disks)?;
        if let Some(process) = self.process(node) {
            process.committed = index;
            process.told = upto;
        }
        Ok(())
    }

    fn through_worker(&mut self, node: NodeId, item: Item) -> Checked {
        if self.swarm.sabotage == Some(Sabotage::AnswersOvertakeTheWorker) && matches!(item, Item::Respond(..)) {
            return self.let_out(node, item);
        }
        let Some(process) = self.process(node) else { return Ok(()) };
        let was_idle = process.queue.is_empty();
        process.queue.push_back(item);
        if was_idle {
            let after = self.swarm.worker.draw(&mut self.chance);
            self.plan(after, node, Local::WorkerTurn);
        }
        Ok(())
    }

    /// The worker handles a message. Blocks that use gas take some time.
    pub(crate) fn worker_turn(&mut self, node: NodeId) -> Checked {
        let Some(process) = self.process(node) else { return Ok(()) };
        let mut executed = None;
        if let Some(Item::Message(message)) = process.queue.pop_front_if(|item| matches!(item, Item::Message(_))) {
            executed = self.work(node, message)?;
        }
        let gas: u64 = executed.iter().flat_map(|block| &block.outcomes).map(|outcome| outcome.reply.gas).sum();
        match executed {
            Some(executed) if gas > 0 => {
                if let Some(process) = self.process(node) {
                    process.queue.push_front(Item::Working);
                }
                self.plan(gas / GAS_PER_MICROSECOND, node, Local::Executed(executed));
                Ok(())
            }
            executed => self.executed(node, executed),
        }
    }

    /// The worker finishes a message. Later responses are released.
    pub(crate) fn executed(&mut self, node: NodeId, executed: Option<Executed>) -> Checked {
        while let Some(item) =
            self.process(node).and_then(|process| process.queue.pop_front_if(|item| !matches!(item, Item::Message(_))))
        {
            self.let_out(node, item)?;
        }
        if self.process(node).is_some_and(|process| !process.queue.is_empty()) {
            let after = self.swarm.worker.draw(&mut self.chance);
            self.plan(after, node, Local::WorkerTurn);
        }
        executed.map_or(Ok(()), |executed| self.event(node, Event::Executed(executed)))
    }

    fn work(&mut self, node: NodeId, message: ToWorker) -> Checked<Option<Executed>> {
        let upto = match &message {
            ToWorker::Commit { upto } => Some(*upto),
            ToWorker::Restore(snapshot) => Some(snapshot.seqno),
            _ => None,
        };
        let executed = self.machine(node).work(message)?;
        if let (Some(upto), Some(process)) = (upto, self.process(node)) {
            let snapshot = process.reader.latest();
            if snapshot.seqno != upto {
                let seen = format!("node {node} shows seqno {} after committing {upto}", snapshot.seqno);
                return violated("snapshots show committed blocks", seen);
            }
            let moved = snapshot.state.disk_maps().map_or(Seqno(0), |disk| disk.upto());
            // The second is any earlier transaction.
            let written = [upto, Seqno(1 + upto.0.wrapping_mul(7_919) % upto.0)];
            let written = written.map(|seqno| (seqno, journal().get(&snapshot.state, &seqno.0.to_be_bytes())));
            let digest = snapshot.state.digest();
            self.trace.note(self.now, node, "shows", &[("seqno", upto.0), ("state", short(&digest.0))]);
            self.truth.state(node, upto, digest)?;
            for (seqno, found) in written {
                self.probes.reads_from_disk += u64::from(seqno <= moved);
                self.truth.journal(node, seqno, found)?;
            }
        }
        Ok(executed)
    }

    fn let_out(&mut self, node: NodeId, item: Item) -> Checked {
        match item {
            Item::Message(_) => unreachable!("messages are for the worker"),
            Item::Committed(_) | Item::Working => Ok(()),
            Item::Snapshot(snapshot) => {
                self.seal_snapshot(node, &snapshot);
                Ok(())
            }
            Item::Reexecute(blocks) => {
                let Some(event) = self.process(node).map(|process| process.reexecute(blocks)).transpose()? else {
                    return Ok(());
                };
                if let Event::Reexecuted(result) = &event {
                    self.probes.reexecuted += result.confirmed;
                }
                let after = self.swarm.worker.draw(&mut self.chance);
                self.plan(after, node, Local::Done(event));
                Ok(())
            }
            Item::Respond(responses, told) => {
                self.check_readable(node, &responses, told)?;
                responses.into_iter().try_for_each(|response| self.response(node, response))
            }
            Item::Answer(token, result) => self.query_answer(node, token, result),
        }
    }

    fn seal_snapshot(&mut self, node: NodeId, snapshot: &Snapshot) {
        let Some(process) = self.process(node) else { return };
        let mut parts = Vec::new();
        let worker = process.snapshot_of_worker();
        let Ok(checkpoint) = snapshot.seal(&worker, Vec::new(), |part| {
            parts.push(part);
            Ok::<_, std::convert::Infallible>(())
        });
        let takes = SNAPSHOT_TAKES.draw(&mut self.chance);
        self.plan(takes, node, Local::SnapshotStored(checkpoint, parts, worker.state));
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
        self.trace.note(self.now, node, "has a snapshot", &[("index", checkpoint.index.0)]);
        self.probes.snapshots += 1;
        match self.states.insert(checkpoint.index, checkpoint.digest) {
            Some(before) if before != checkpoint.digest && !self.truth.is_forked(checkpoint.index) => {
                let seen = format!("node {node} has another state after entry {}", checkpoint.index);
                return violated("all nodes have the same state", seen);
            }
            _ => {}
        }
        if self.crashes_at_step(node, "crashes before its snapshot is complete") {
            return Ok(());
        }
        self.machine(node).disk.store_snapshot(checkpoint.index, parts);
        if self.crashes_at_step(node, "crashes before it removes older history") {
            return Ok(());
        }
        if let Some(process) = self.process(node) {
            state.disk_maps().into_iter().for_each(|files| process.store.snapshot_completed(&**files));
        }
        // Without a size, the next one does not wait for the log to grow by as much.
        self.event(node, Event::SnapshotEnded(Some(Checkpoint { size: 0, ..checkpoint })))
    }

    /// Checks what a snapshot says about earlier transactions.
    fn restored(&mut self, node: NodeId, earlier: &RestoredHistory) -> Checked {
        self.probes.starts_from_snapshots += 1;
        let last = *earlier.views.last().expect("a snapshot contains the genesis transaction");
        earlier.views.iter().try_for_each(|txid| self.truth.must_be_committed(node, *txid))?;
        self.truth.governed(node, earlier.governed.txid.seqno, &earlier.governed.state)?;
        earlier
            .services
            .iter()
            .try_for_each(|service| self.truth.rotated(node, service.decided.seqno, service.verifying_key()))?;
        let index = self.truth.index_of(last.seqno);

        if let Some(process) = self.process(node) {
            process.told = last.seqno;
            process.committed = index;
            process.epoch = earlier.session_keys.last().map_or(process.epoch, |keys| keys.epoch);
        }
        Ok(())
    }

    /// Checks that a response leaves only after all transactions that the node had reported as committed are readable.
    fn check_readable(&self, node: NodeId, responses: &[Response], told: Seqno) -> Checked {
        let Some(process) = &self.machines[&node].process else { return Ok(()) };
        let shown = process.reader.latest().seqno;
        let answers = responses.iter().filter_map(|response| response.result.as_ref().ok());
        match answers.map(|answer| answer.txid.seqno).find(|seqno| *seqno <= told && *seqno > shown) {
            Some(seqno) => {
                let seen = format!("node {node} answers with seqno {seqno} and shows seqno {shown}");
                violated("answered writes can be read", seen)
            }
            None => Ok(()),
        }
    }

    /// Handles a timeout of the node.
    pub(crate) fn wake(&mut self, node: NodeId, at: Instant) -> Checked {
        match self.process(node) {
            Some(process) if process.wake_at == Some(at) => process.wake_at = None,
            _ => return Ok(()),
        }
        self.event(node, Event::Timeout)
    }

    /// Schedules a timeout, and cancels the previous one.
    pub(crate) fn plan_wake(&mut self, node: NodeId, at: Instant) {
        let after = at.since(self.now);
        let Some(process) = self.process(node) else { return };
        process.wake_at = Some(at);
        self.plan(after, node, Local::Wake(at));
    }

    /// Checks a node after each event: its leadership and its next timeout.
    fn watch(&mut self, node: NodeId) -> Checked {
        let now = self.now;
        let machine = self.machine(node);
        let shown = machine.shows(now);
        let clock = machine.clock;
        let Some(process) = &mut machine.process else { return Ok(()) };
        let status = process.node.status();
        if let Some(time) = process.node.poll_timeout() {
            process.spins = if time <= shown { process.spins + 1 } else { 0 };
            if process.spins > SPINS_MAX {
                let seen = format!("node {node} wants to be woken for {} us ago, again and again", shown.0 - time.0);
                return violated("an idle node sleeps", seen);
            }
            let at = clock.when(time).max(now.plus(1));
            if process.wake_at.is_none_or(|planned| at < planned) {
                self.plan_wake(node, at);
            }
        }
        if matches!(self.machines[&node].fate, Fate::RolledBack) && status.role != Role::Resuming {
            let seen = format!("node {node} is a {} in view {}", status.role.name(), status.view);
            return violated("a node with a rolled-back disk does not participate", seen);
        }
        if status.role == Role::Leader && self.truth.leads(node, status.view)? {
            self.trace.note(self.now, node, "leads", &[("view", status.view.0)]);
            self.check_leader_log(node)?;
        }
        Ok(())
    }

    /// Checks that a new leader's log contains everything that was committed in earlier views.
    fn check_leader_log(&self, node: NodeId) -> Checked {
        let Some(process) = &self.machines[&node].process else { return Ok(()) };
        let view = process.node.status().view;
        let lacks = |record: &&LogRecord| record.view < view && process.log.get(&record.index) != Some(&record.view);
        match self.truth.committed().iter().find(lacks) {
            Some(record) => {
                let seen = format!("node {node} leads view {view} without entry {}", record.index);
                violated("a leader's log contains all committed entries", seen)
            }
            None => Ok(()),
        }
    }

    fn stopped(&mut self, node: NodeId, reason: StopReason) -> Checked {
        self.trace.note(self.now, node, "stops", &[("asked", u64::from(reason == StopReason::Shutdown))]);
        self.trace.remark(self.now, node, || reason.to_string());
        let rolled_back = matches!(reason, StopReason::DiskRolledBack { .. } | StopReason::VoteRolledBack { .. });
        match self.machines[&node].fate {
            Fate::RolledBack if rolled_back => {
                self.probes.roll_backs_refused += 1;
                self.switch_off(node, Ending::Process);
                self.machine(node).fate = Fate::Refused;
                self.machine(node).refusal = Some(reason);
                Ok(())
            }
            _ if matches!(reason, StopReason::Suspended { .. }) => {
                self.switch_off(node, Ending::Process);
                self.machine(node).fate = Fate::Refused;
                Ok(())
            }
            _ if rolled_back => violated("only rolled-back disks are refused", reason.to_string()),
            _ => {
                self.probes.branches_dropped += u64::from(matches!(reason, StopReason::BranchDropped { .. }));
                self.probes.lease_restarts += u64::from(reason == StopReason::LeaseRenewal);
                self.switch_off(node, Ending::Process);
                let after = self.chance.between(1_000, 500_000);
                self.plan_start(after, node);
                Ok(())
            }
        }
    }

    /// Starts the machine, unless it is already running.
    pub(crate) fn start_if_down(&mut self, node: NodeId, incarnation: u64) -> Checked {
        let machine = &self.machines[&node];
        if machine.incarnation != incarnation || machine.process.is_some() || !machine.participates() {
            return Ok(());
        }
        if !self.copy_to(node)? {
            self.plan_start(1_000, node);
            return Ok(());
        }
        let retained_bytes_max = self.swarm.retained_bytes_max;
        let facts = StartFacts {
            seed: self.node_seeds.bytes(),
            retained_bytes_max,
            snapshot_interval: self.swarm.snapshot_interval,
            is_snapshot_damaged: self.chance.chance(self.swarm.snapshots_damaged_ppm),
        };
        let (now, consortium) = (self.now, self.consortium.clone());
        let clock = crate::world::clock(&self.swarm, &mut self.chance);
        let is_healed = self.healed_at.is_some();
        let machine = self.machine(node);
        if !is_healed {
            machine.clock = clock;
        }
        let started = machine.start(now, &consortium, facts);
        if matches!(machine.fate, Fate::Forged) {
            return self.forged(node, &started);
        }
        // Its own checks refuse the governance block that it has forged.
        if self.liar() == Some(node) && started.as_ref().is_err_and(|refused| refused.seen.contains("WritesDiffer")) {
            self.machine(node).fate = Fate::Refused;
            return Ok(());
        }
        let (actions, torn) = started?;
        if self.truth.sole_voter() == Some(node) {
            let machines = &self.machines;
            self.truth.forget_unseen(|| machines.values().map(|machine| &machine.disk));
        }
        self.probes.starts += 1;
        self.probes.torn_tails += u64::from(torn);
        self.trace.note(self.now, node, "starts", &[("torn", u64::from(torn))]);
        for action in actions {
            self.perform_action(node, action)?;
        }
        for peer in self.slots.clone() {
            if peer != node {
                self.plan_dial(node, peer);
            }
        }
        self.perform_actions(node)?;
        self.continue_to_lie(node)
    }

    /// Checks that a node rejects entries that its host has added to the log.
    fn forged(&mut self, node: NodeId, started: &Checked<(Vec<Action>, bool)>) -> Checked {
        if started.is_ok() {
            return violated("a node does not start from a forged log", format!("node {node} does"));
        }
        self.probes.forgeries_refused += 1;
        self.machine(node).fate = Fate::Refused;
        Ok(())
    }

    /// Tries to connect two nodes. If that fails while both are running, tries again later.
    pub(crate) fn dial(&mut self, a: NodeId, b: NodeId) {
        let runs = |node: NodeId| self.machines[&node].process.is_some();
        if !runs(a) || !runs(b) || self.network.stands(a, b) {
            return;
        }
        if !self.network.connect(a, b) {
            return self.plan_dial(a, b);
        }
        self.trace.note(self.now, a, "has a channel", &[("to", b.0)]);
        for (node, peer) in [(a, b), (b, a)] {
            let after = self.chance.below(300);
            self.plan(after, node, Local::PeerUp(peer));
        }
    }

    pub(crate) fn plan_dial(&mut self, a: NodeId, b: NodeId) {
        let after = self.network.dialling_time();
        self.queue.push(self.now.plus(after), ScheduledEvent::Dial(a, b));
    }

    pub(crate) fn plan_start(&mut self, after: u64, node: NodeId) {
        let incarnation = self.machines[&node].incarnation;
        self.queue.push(self.now.plus(after), ScheduledEvent::Start { node, incarnation });
    }
}

fn last(record: &LogRecord) -> Seqno {
    crate::check::truth::last_seqno(record)
}
