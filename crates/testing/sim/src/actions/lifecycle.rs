//! Stops nodes, starts them again, and connects them to their peers.

use std::time::Duration;

use synod_node::{Action, StopReason};
use synod_types::NodeId;

use crate::check::{Checked, violated};
use crate::disk::Ending;
use crate::governor::READABLE;
use crate::machine::{Fate, StartFacts};
use crate::sabotage::Sabotage;
use crate::world::{Local, ScheduledEvent, World};

impl World {
    pub(super) fn stopped(&mut self, node: NodeId, reason: StopReason) -> Checked {
        self.trace.note(self.now, node, "stops", &[("asked", u64::from(reason == StopReason::Shutdown))]);
        self.trace.remark(self.now, node, || reason.to_string());
        let rolled_back = matches!(reason, StopReason::DiskRolledBack { .. } | StopReason::VoteRolledBack { .. });
        match self.machines[&node].fate {
            Fate::RolledBack if rolled_back => {
                self.probes.roll_backs_refused += 1;
                self.switch_off(node, Ending::Process);
                self.machine(node).fate = Fate::Refused;
                self.machine(node).refusal = Some(reason);
            }
            // A liar has claimed views that it never had.
            _ if matches!(reason, StopReason::Suspended { .. }) || rolled_back && self.liars.contains_key(&node) => {
                self.switch_off(node, Ending::Process);
                self.machine(node).fate = Fate::Refused;
            }
            _ if rolled_back => return violated("only rolled-back disks are refused", reason.to_string()),
            _ => {
                self.probes.branches_dropped += u64::from(matches!(reason, StopReason::BranchDropped { .. }));
                if reason == StopReason::LeaseRenewal {
                    self.probes.lease_restarts += 1;
                    self.machine(node).lease_restart_at = Some(self.now);
                }
                self.switch_off(node, Ending::Process);
                let after = self.chance.between(1_000, 500_000);
                self.plan_start(after, node);
            }
        }
        Ok(())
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
        let facts = StartFacts {
            seed: self.node_seeds.bytes(),
            times: self.swarm.times,
            retained_bytes_max: self.swarm.retained_bytes_max,
            snapshot_interval: self.swarm.snapshot_interval,
            is_snapshot_damaged: self.chance.chance(self.swarm.snapshots_damaged_ppm),
        };
        // A damaged snapshot would be refused for that reason.
        let has_forged_copy = std::mem::take(&mut self.machine(node).has_forged_copy);
        let facts = StartFacts { is_snapshot_damaged: facts.is_snapshot_damaged && !has_forged_copy, ..facts };
        let (now, consortium) = (self.now, self.consortium.clone());
        let clock = crate::world::clock(&self.swarm, &mut self.chance);
        let clock = self.clock_at_start(node, clock);
        let keeps_its_clock = self.healed_at.is_some() && !self.swarm.has_true_time;
        self.take_accepted_key(node);
        let machine = self.machines.get_mut(&node).expect("the cluster has this slot");
        if !keeps_its_clock {
            machine.clock = clock;
        }
        let started = machine.start(now, (&consortium, &self.node_keys), facts);
        self.probes.forged_snapshots_refused += std::mem::take(&mut machine.forgeries_refused);
        if matches!(machine.fate, Fate::Forged) {
            return self.forged(node, &started);
        }
        if has_forged_copy {
            return self.check_start_from_forged_copy(node, started.err());
        }
        // Its own checks refuse the governance block that it has forged.
        let has_lied = self.liar() == Some(node) || self.liars.contains_key(&node);
        if has_lied && started.as_ref().is_err_and(|refused| refused.seen.contains("WritesDiffer")) {
            self.machine(node).fate = Fate::Refused;
            return Ok(());
        }
        let (actions, torn) = started?;
        if self.truth.sole_voter() == Some(node) {
            self.truth.forget_unseen(&self.machines);
        }
        if self.swarm.sabotage == Some(Sabotage::WaitsForDiskForever) {
            self.process(node).expect("it has just started").node.set_disk_deadline(Duration::MAX);
        }
        self.truth.starts(node);
        self.probes.starts += 1;
        self.probes.torn_tails += u64::from(torn);
        self.trace.note(self.now, node, "starts", &[("torn", u64::from(torn))]);
        self.announce_role(node);
        for action in actions {
            self.perform_action(node, action)?;
        }
        for peer in self.slots.clone() {
            if peer != node {
                self.plan_dial(node, peer);
            }
        }
        self.perform_actions(node)?;
        self.compare_clocks(node, true)?;
        self.plan_replay(node);
        self.continue_to_lie(node)
    }

    /// Gives a machine its next key, if members have accepted it.
    fn take_accepted_key(&mut self, node: NodeId) {
        let Some(entry) = self.tables().node(node).expect(READABLE) else { return };
        let machine = self.machine(node);
        if let Some(key) = machine.next_key.take_if(|key| key.verifying_key().to_spki_der() == entry.public_key[..]) {
            machine.key = key;
            machine.has_new_key = true;
            self.vouch_for_snapshots(node);
        }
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
