//! The end of a run: all faults end. Then the cluster must make progress, converge, and have kept its promises.

use std::time::Duration;

use synod_governance::Tables;
use synod_node::Role;
use synod_types::tolerances::NODE_CLOCK_ERROR_MAX;
use synod_types::{Configuration, NodeId, Time};

use crate::adapters::Adapters;
use crate::check::audit::Audit;
use crate::check::{Checked, membership, violated};
use crate::governor::READABLE;
use crate::governor::assembly::Assembly;
use crate::machine::{Fate, Machine};
use crate::probes::Probes;
use crate::swarm::Decision;
use crate::world::World;

/// How long the cluster may take to serve all clients after the faults, in microseconds. This allows for an election or
/// two, a request that waits for [`synod_node::REQUEST_TIMEOUT`] at a node that has lost it, and slow links.
pub const RECOVERY_MAX: u64 = 20_000_000;

/// The property that a cluster violates if it makes no progress.
pub const SERVES_EVERYONE: &str = "a cluster without faults serves everyone";

impl World {
    /// Ends all faults and makes each client write once at each node. Returns how long that took.
    ///
    /// # Errors
    /// If it takes too long, or another violation.
    pub fn recover(&mut self) -> Checked<u64> {
        self.heal()?;
        self.governor.retire();
        self.await_turn_of_wrong_time()?;
        let first_request = self.history.asked().len();
        let nodes = self.participants();
        for client in 1..self.clients.len() {
            // Co-signatures make each block several times as expensive.
            let count = if client > 1 && self.swarm.rules.is_cosigned() { 0 } else { nodes.len() };
            self.force_writes(client, &nodes[..count]);
        }
        let began = self.now;
        self.settle()?;
        self.check_progress_despite_clocks(first_request)?;
        let recovery = self.now.since(began);
        let has_ejected = self.liars.keys().any(|liar| !self.truth.listed().contains(liar));
        if self.swarm.new_nodes > 0 || has_ejected {
            // The configuration changes between transactions. It counts as committed after the next transaction.
            self.write_and_settle()?;
        }
        self.await_conviction()?;
        if self.swarm.adapters != Adapters::Log {
            self.participants().into_iter().try_for_each(|node| self.compare_state(node))?;
        }
        Ok(recovery)
    }

    pub(crate) fn write_and_settle(&mut self) -> Checked {
        let nodes = self.participants();
        self.force_writes(1, &nodes[..1]);
        self.settle()
    }

    fn settle(&mut self) -> Checked {
        // A leader may serve each client just before another node would complain, and that node may have to wait for a minute.
        let patience = if self.liars.is_empty() { RECOVERY_MAX } else { 2 * RECOVERY_MAX };
        // A client pauses before each of its writes, of which each added node gets one more.
        let added = (self.participants().len() as u64).saturating_sub(self.swarm.nodes);
        if self.run_while_not(patience + added * self.swarm.workload.think.max, Self::is_settled)? {
            return Ok(());
        }
        let has_decided_and_settled = |world: &Self| world.governor.is_done() && world.is_settled();
        if self.remove_unconvicted_leader() && self.run_while_not(patience, has_decided_and_settled)? {
            return Ok(());
        }
        violated(SERVES_EVERYONE, self.summary())
    }

    /// Runs for longer than any request may wait, and checks that every request has a response.
    ///
    /// # Errors
    /// If a request has no response, or another violation.
    pub fn outlast_timeouts(&mut self) -> Checked {
        // Only its own clock stops a removed node that does not know of its removal, and that clock may be slow.
        let patience = synod_node::REQUEST_TIMEOUT * if self.swarm.new_nodes > 0 { 2 } else { 1 };
        let until = self.now.after(patience).plus(1_000_000);
        // Companions keep sending requests.
        let last_token = if self.swarm.adapters == Adapters::Log { u64::MAX } else { self.tokens };
        self.run_until(until)?;
        for (node, machine) in &self.machines {
            let sessions = machine.process.as_ref().map(|process| &process.sessions);
            if let Some((_, session)) = sessions.and_then(|sessions| sessions.range(..=last_token).next()) {
                return violated("everyone gets an answer", format!("node {node} has left {session:?} without one"));
            }
        }
        Ok(())
    }

    /// Ends all faults and starts all machines.
    ///
    /// # Errors
    /// The first violation.
    pub fn heal(&mut self) -> Checked {
        self.trace.note(self.now, NodeId(0), "all faults end", &[]);
        self.healed_at = Some(self.now);
        self.swarm.crash_between_actions_ppm = 0;
        self.swarm.crash_at_disk_step = None;
        self.swarm.corrupted_ppm = 0;
        self.swarm.locks_lost_ppm = 0;
        self.network.heal();
        let nodes = self.slots.clone();
        let pairs: Vec<_> =
            nodes.iter().flat_map(|a| nodes.iter().map(move |b| (*a, *b))).filter(|(a, b)| a != b).collect();
        self.unblock(&pairs);
        for (a, b) in self.network.pairs() {
            self.plan_dial(a, b);
        }
        for node in nodes {
            if self.status(node).is_some_and(|status| status.disk_low) {
                self.report_disk_space(node, false)?;
            }
            self.resume_disk(node);
            let now = self.now;
            let machine = self.machine(node);
            machine.disk.heal();
            if machine.paused_until > now {
                machine.paused_until = now;
                self.plan_wake(node, now.plus(1));
            }
            let machine = self.machine(node);
            if matches!(machine.fate, Fate::ToBeRolledBack { .. }) {
                machine.fate = Fate::Honest;
            }
            if machine.process.is_none() && machine.participates() && machine.incarnation > 0 {
                self.plan_start(1_000, node);
            }
        }
        self.start_the_listed();
        self.end_suspensions()?;
        self.end_equivocation()?;
        self.set_clocks_right()
    }

    /// A follower that has rejected corrupted blocks suspends their leader, even if the leader is correct. So this
    /// transfers leadership.
    fn end_suspensions(&mut self) -> Checked {
        match self.leader().filter(|_| self.probes.corrupted > 0) {
            Some(leader) => self.shut_down(leader),
            None => Ok(()),
        }
    }

    /// Sets clocks forward that are so far behind another clock or block that the node would reject new blocks.
    /// Otherwise the network would wait until these clocks have caught up.
    ///
    /// In a run with a true time, the nodes must cope without this help.
    fn set_clocks_right(&mut self) -> Checked {
        if self.swarm.has_true_time {
            return Ok(());
        }
        let now = self.now;
        let may_cosign = self.swarm.rules.is_cosigned()
            || self.swarm.decisions.iter().any(|(_, decision)| *decision == Decision::ToggleCosigning);
        let apart_max = if may_cosign { NODE_CLOCK_ERROR_MAX } else { CLOCKS_APART_MAX };
        let fastest = self.machines.values().map(|machine| machine.clock.shows(now)).fold(self.latest_block, Time::max);
        for node in self.slots.clone() {
            if may_cosign {
                // Co-signers tolerate only seconds, and these nodes do not compare their clocks.
                let clock = &mut self.machine(node).clock;
                *clock = clock.without_drift_from(now);
            }
            let behind = fastest.since(self.machines[&node].clock.shows(now));
            if behind > apart_max {
                self.set_clock_forward(node, behind.as_micros() as u64)?;
            }
        }
        Ok(())
    }

    /// The listed nodes that were not refused, and do not lie beside certificates.
    pub(crate) fn participants(&self) -> Vec<NodeId> {
        let listed = self.truth.listed();
        let participates = |machine: &&Machine| self.is_reliable(machine) && listed.contains(&machine.id);
        self.machines.values().filter(participates).map(|machine| machine.id).collect()
    }

    fn is_reliable(&self, machine: &Machine) -> bool {
        machine.participates() && !self.liars.contains_key(&machine.id)
    }

    /// Whether the configuration matches the node list, and removed nodes know of their removal, if any peer that they
    /// trust is running.
    pub(crate) fn is_followed(&self) -> bool {
        let listed = self.truth.listed();
        let trusts_a_running_peer = |machine: &Machine| {
            let tables = machine.process.as_ref().map(|process| process.node.governance_tables().committed());
            let known = tables.map(|tables| Tables::new(tables).nodes().expect(READABLE));
            known.is_some_and(|known| known.keys().any(|node| listed.contains(node)))
        };
        self.governor.is_done()
            && self.machines.values().filter(|machine| self.is_reliable(machine)).all(|machine| {
                let role = machine.status().map(|status| status.role);
                if listed.contains(&machine.id) {
                    return role.is_some_and(|role| !matches!(role, Role::Joining | Role::Removed));
                }
                let never_was = machine.id > self.truth.last_listed();
                role.is_none_or(|role| role == Role::Removed || never_was || !trusts_a_running_peer(machine))
            })
    }

    /// Whether the faults have ended, and the nodes are those that members have decided on.
    pub(crate) fn is_calm(&self) -> bool {
        self.healed_at.is_some() && self.is_followed()
    }

    /// The leader, if it has committed all its transactions, and has them on its disk.
    pub(crate) fn settled_leader(&self) -> Option<NodeId> {
        let committed = self.truth.last();
        let is_settled = |status: synod_node::Status| status.last == committed && status.committed == committed;
        self.leader().filter(|leader| self.status(*leader).is_some_and(is_settled))
    }

    /// Whether all clients were served, and all nodes have committed the same entries.
    pub fn is_settled(&self) -> bool {
        let committed = self.truth.last();
        let agrees = |machine: &Machine| {
            machine.process.as_ref().is_some_and(|process| {
                let status = process.node.status();
                status.committed == committed
                    && status.last == committed
                    && process.queue.is_empty()
                    && status.role != Role::Resuming
            })
        };
        let participants = self.participants();
        // No node complains about a leader that ignores an unknown actor.
        self.clients.iter().skip(usize::from(!self.liars.is_empty())).all(crate::client::Client::is_done)
            && participants.iter().all(|node| agrees(&self.machines[node]))
            && self.is_followed()
    }

    pub(crate) fn summary(&self) -> String {
        let of = |machine: &Machine| match machine.status() {
            Some(status) => {
                let role = status.role.name();
                format!(
                    "node {} {role} in view {} last {} committed {}",
                    machine.id, status.view, status.last, status.committed
                )
            }
            None => format!("node {} is down", machine.id),
        };
        let waiting = self.clients.iter().filter(|client| !client.is_done()).count();
        let machines: Vec<_> = self.slots.iter().map(|node| of(&self.machines[node])).collect();
        let listed: Vec<_> = self.truth.listed().iter().map(|node| node.0).collect();
        let decides = if self.governor.is_done() { "" } else { "members wait; " };
        format!("{decides}{waiting} clients wait; {listed:?} are listed; {}", machines.join("; "))
    }

    /// Compares all promises with all disks. `seed` selects the nodes whose files the offline verifier reads. The
    /// records of the other nodes are compared with these, byte for byte.
    ///
    /// # Errors
    /// The first violation.
    pub fn audit(&self, seed: u64) -> Checked {
        let Self { consortium, node_keys, truth, history, governor, .. } = self;
        let possible_auditors = self.assembly.as_ref().map_or(&[][..], Assembly::keys);
        let audit = Audit { consortium, node_keys, truth, history, governor, possible_auditors };
        // A node with an old disk was refused for that reason, or counts as a liar.
        let is_honest =
            |node| self.refusal(node).is_none() && !self.liars.contains_key(&node) && self.liar() != Some(node);
        self.statements.check(is_honest)?;
        self.sent_keys.check(truth.committed())?;
        let (listed, configuration) = membership::check(truth.committed(), &consortium.voters())?;
        let entries = self.tables().nodes().expect(READABLE);
        let is_voter = |node: &&NodeId| entries.get(node).is_none_or(|entry| entry.role.is_voter());
        let (voters, learners) = listed.iter().partition(is_voter);
        if listed != truth.listed() || configuration != (Configuration { voters, learners }) {
            let seen = format!("{listed:?} are listed, and {configuration:?} take part");
            return violated("consensus follows the node list", seen);
        }
        let nodes = self.participants();
        for node in &nodes {
            audit.disk(*node, &self.machines[node].disk)?;
        }
        let last = truth.committed().last().expect("genesis is committed").index;
        let last_block = |node| self.machines[node].disk.durable_at(last);
        if let Some(node) = nodes.iter().find(|node| last_block(node) != last_block(&nodes[0])) {
            return violated("all nodes end with the same ledger", format!("node {node} has another history"));
        }
        let all = seed.is_multiple_of(ALL_VERIFIED_EVERY);
        let chosen = nodes[(seed % nodes.len() as u64) as usize];
        for node in &nodes {
            if all || *node == chosen {
                let verified = audit.verify(*node, &self.machines[node].disk)?;
                if *node == chosen {
                    audit.replay(&verified)?;
                }
            }
        }
        Ok(())
    }

    /// The event counters, including those that are computed at the end.
    pub fn final_probes(&self) -> Probes {
        let again = self.history.asked().iter().filter(|asked| asked.times > 1 && asked.answer.is_some()).count();
        let statuses = self.machines.values().filter_map(Machine::status);
        Probes {
            views: self.truth.views_led() as u64,
            session_keys_received: self.sent_keys.count(),
            epochs: self.sent_keys.check(self.truth.committed()).unwrap_or_default(),
            committed: self.truth.committed().len() as u64,
            committed_by_successors: self.truth.committed_by_successors(),
            committed_by_minorities: self.truth.committed_by_minorities,
            answered_again: again as u64,
            changes: self.truth.changes() as u64,
            rotations: self.truth.rotations().count() as u64,
            removed: statuses.filter(|status| status.role == Role::Removed).count() as u64,
            ..self.probes
        }
    }
}

/// Half of what a follower tolerates, because clocks continue to drift.
const CLOCKS_APART_MAX: Duration = Duration::from_secs(synod_node::BLOCK_TIME_AHEAD_MAX.as_secs() / 2);

/// Verification takes two signature checks per block, and identical records give the same result. So most runs verify
/// only one node's files.
const ALL_VERIFIED_EVERY: u64 = 8;
