//! Injects faults.

use synod_node::{Event, Refusal, Role};
use synod_types::boundary::FreeSpace;
use synod_types::{NodeId, View};

use crate::check::Checked;
use crate::clock::Instant;
use crate::disk::Ending;
use crate::machine::{Fate, Session};
use crate::network::tampering::Requests;
use crate::swarm::{Direction, Fault, Target};
use crate::world::{Delivery, Local, ScheduledEvent, World};

impl World {
    /// Injects a fault.
    pub(crate) fn inject(&mut self, fault: Fault) -> Checked {
        if self.healed_at.is_some() || self.is_rolling_back() {
            return Ok(());
        }
        self.trace.remark(self.now, NodeId(0), || format!("{fault:?}"));
        match fault {
            Fault::Crash { target, lasts } => {
                for node in self.hit(target) {
                    let down = self.chance.between(1_000, lasts.max(1_000));
                    self.crash_for(node, down);
                }
            }
            Fault::Pause { target, lasts } => {
                for node in self.hit(target) {
                    self.pause(node, lasts);
                }
            }
            Fault::LongPause { target, lasts, stops_clock } => {
                for node in self.hit(target) {
                    self.pause_for_long(node, lasts, stops_clock);
                }
            }
            Fault::LateCopy { by } => self.delay_next_copy(by),
            Fault::Partition { target, direction, lasts } => self.partition(target, direction, lasts),
            Fault::Sever { target, lasts } => {
                for node in self.hit(target) {
                    let peer = *self.chance.pick(&self.others(node));
                    let pairs = self.sever(node, peer);
                    self.queue.push(self.now.plus(lasts), ScheduledEvent::Unblock(pairs));
                }
            }
            Fault::Cut { target } => {
                for node in self.hit(target) {
                    self.cut_all(node);
                }
            }
            Fault::Shutdown { target } => {
                for node in self.hit(target) {
                    self.shut_down(node)?;
                }
            }
            Fault::ClockStep { target, by } => {
                for node in self.hit(target) {
                    self.set_clock_forward(node, by)?;
                }
            }
            Fault::WrongClock { target, kind, seconds } => {
                if let Some(node) = self.hit(target).pop() {
                    self.set_wrong_clock(node, kind, seconds);
                }
            }
            Fault::CorrectClock => self.correct_clock(),
            Fault::LowDisk { target, lasts } => {
                for node in self.hit(target) {
                    self.report_disk_space(node, true)?;
                    self.plan(lasts, node, Local::DiskSpaceAgain);
                }
            }
            Fault::StalledDisk { target, lasts } => {
                for node in self.hit(target) {
                    self.stall_disk(node);
                    self.queue.push(self.now.plus(lasts), ScheduledEvent::DiskResumes(node));
                }
            }
            Fault::Lie(lie) => self.begin_to_lie(lie)?,
            Fault::Tamper { target } => {
                if let Some(wanted) = self.hit(target).pop() {
                    let node = self.tolerated_liar(wanted);
                    self.begin_tampering(node, Requests::Altered);
                }
            }
            Fault::OldDisk { target, loses } => {
                if let Some(node) = self.hit(target).pop() {
                    let image = self.machine(node).disk.image();
                    self.queue.push(self.now.plus(loses), ScheduledEvent::OldDisk(node, image));
                }
            }
            Fault::RollBack { target } => self.begin_roll_back(target),
            Fault::Forge { target } => {
                let chosen = self.hit(target).into_iter().find(|node| self.may_be_rolled_back(*node));
                chosen.into_iter().for_each(|node| self.forge(node));
            }
        }
        Ok(())
    }

    /// The running nodes that a fault affects.
    fn hit(&mut self, target: Target) -> Vec<NodeId> {
        let mut running = self.running();
        self.chance.shuffle(&mut running);
        match target {
            Target::Leader => self.leader().or(running.first().copied()).into_iter().collect(),
            Target::Anyone => running.into_iter().take(1).collect(),
            Target::Two => running.into_iter().take(2).collect(),
            Target::Everyone => running,
        }
    }

    /// Crashes the process. The machine stays off.
    pub fn crash(&mut self, node: NodeId, how: &'static str) {
        if self.machines[&node].process.is_none() {
            return;
        }
        self.trace.note(self.now, node, how, &[]);
        let after = if self.healed_at.is_none() { self.chance.between(1_000, 1_500_000) } else { 10_000 };
        self.crash_until(after, node);
    }

    /// Crashes the process and restarts it later.
    pub fn crash_for(&mut self, node: NodeId, micros: u64) {
        if self.machines[&node].process.is_none() {
            return;
        }
        self.trace.note(self.now, node, "crashes", &[("for", micros)]);
        self.crash_until(micros, node);
    }

    /// Crashes a process or cuts the power of its machine. A power loss often follows a crash.
    fn crash_until(&mut self, micros: u64, node: NodeId) {
        self.probes.crashes += 1;
        if self.chance.chance(self.swarm.power_fails_ppm) {
            self.switch_off(node, Ending::Power);
        } else {
            self.probes.process_crashes += 1;
            let mid_write = self.chance.chance(250_000);
            self.switch_off(node, if mid_write { Ending::ProcessMidWrite } else { Ending::Process });
            if self.chance.chance(POWER_FAILS_AFTER_PPM) {
                let after = self.chance.between(0, POWER_FAILS_WITHIN);
                self.queue.push(self.now.plus(micros + after), ScheduledEvent::PowerFails(node));
            }
        }
        self.plan_start(micros, node);
    }

    /// Cuts the power of a machine soon after its process has crashed.
    pub(crate) fn lose_power(&mut self, node: NodeId) {
        if self.healed_at.is_some() || !matches!(self.machines[&node].fate, Fate::Honest) || self.is_rolling_back() {
            return;
        }
        self.trace.note(self.now, node, "loses power", &[]);
        self.probes.losses_of_power_after += 1;
        self.switch_off(node, Ending::Power);
        self.plan_start(1_000, node);
    }

    /// Ends the process and closes its connections.
    pub(crate) fn switch_off(&mut self, node: NodeId, ending: Ending) {
        let sessions = self.machine(node).end(ending);
        for (token, session) in sessions {
            match session {
                Session::Write { client, request } => self.break_connection(client, request),
                Session::Govern { .. } => self.break_from_members(),
                Session::User { task } | Session::UserQuery { task } => {
                    self.respond_to_user(task, token, Delivery::Refused(Refusal::Stopping));
                }
                _ => {}
            }
        }
        for peer in self.slots.clone() {
            if peer != node && self.network.cut(node, peer) {
                self.plan_peer_gone(peer, node);
            }
        }
    }

    /// Schedules the notification of `node` that its channel to `peer` has closed.
    fn plan_peer_gone(&mut self, node: NodeId, peer: NodeId) {
        let after = if self.chance.chance(800_000) { self.chance.below(1_000) } else { self.chance.below(2_000_000) };
        self.plan(after, node, Local::PeerGone(peer));
    }

    /// Pauses a machine.
    pub fn pause(&mut self, node: NodeId, micros: u64) {
        self.trace.note(self.now, node, "stands still", &[("for", micros)]);
        self.probes.pauses += 1;
        let until = self.now.plus(micros);
        self.machine(node).paused_until = until;
    }

    /// Sets a node's clock forward.
    ///
    /// # Errors
    /// The first violation.
    pub fn set_clock_forward(&mut self, node: NodeId, micros: u64) -> Checked {
        self.trace.note(self.now, node, "has its clock set forward", &[("by", micros)]);
        self.machine(node).clock.ahead += i64::try_from(micros).expect("clocks differ by minutes");
        self.event(node, Event::Timeout)
    }

    /// Reports the disk space of a node.
    ///
    /// # Errors
    /// The first violation.
    pub fn report_disk_space(&mut self, node: NodeId, is_low: bool) -> Checked {
        self.trace.note(self.now, node, "measures its disk", &[("low", u64::from(is_low))]);
        self.event(node, Event::FreeSpace(FreeSpace { disk_low: is_low, ..FreeSpace::default() }))
    }

    /// Shuts a node down.
    ///
    /// # Errors
    /// The first violation.
    pub fn shut_down(&mut self, node: NodeId) -> Checked {
        let leads = self.status(node).is_some_and(|status| status.role == Role::Leader);
        self.trace.note(self.now, node, "is asked to stop", &[("leads", u64::from(leads))]);
        self.probes.leadership_transfers += u64::from(leads);
        self.event(node, Event::Shutdown)
    }

    fn partition(&mut self, target: Target, direction: Direction, lasts: u64) {
        let inside = self.hit(target);
        let outside: Vec<_> = self.slots.iter().copied().filter(|node| !inside.contains(node)).collect();
        let mut pairs = Vec::new();
        for a in &inside {
            for b in &outside {
                if direction != Direction::Inbound {
                    pairs.push((*a, *b));
                }
                if direction != Direction::Outbound {
                    pairs.push((*b, *a));
                }
            }
        }
        self.block(&pairs);
        self.queue.push(self.now.plus(lasts), ScheduledEvent::Unblock(pairs));
    }

    /// Blocks links, each from its first to its second node.
    pub fn block(&mut self, pairs: &[(NodeId, NodeId)]) {
        self.probes.partitions += 1;
        for (from, to) in pairs {
            self.trace.note(self.now, *from, "no longer reaches", &[("node", to.0)]);
            self.network.block(*from, *to, true);
        }
    }

    /// Unblocks links and delivers the held messages.
    pub fn unblock(&mut self, pairs: &[(NodeId, NodeId)]) {
        for (from, to) in pairs {
            self.trace.note(self.now, *from, "reaches again", &[("node", to.0)]);
            for packet in self.network.block(*from, *to, false) {
                self.queue.push(self.now, ScheduledEvent::Arrival(packet));
            }
        }
    }

    /// Closes the channel between two nodes, and blocks its links. Returns these.
    pub fn sever(&mut self, a: NodeId, b: NodeId) -> Vec<(NodeId, NodeId)> {
        let pairs = vec![(a, b), (b, a)];
        self.block(&pairs);
        self.cut(a, b);
        pairs
    }

    fn cut_all(&mut self, node: NodeId) {
        self.others(node).into_iter().for_each(|peer| self.cut(node, peer));
    }

    fn cut(&mut self, node: NodeId, peer: NodeId) {
        if self.network.cut(node, peer) {
            self.probes.cuts += 1;
            self.trace.note(self.now, node, "loses its channel", &[("to", peer.0)]);
            self.plan_peer_gone(node, peer);
            self.plan_peer_gone(peer, node);
            self.plan_dial(node, peer);
        }
    }

    /// Takes an image of a node's disk for a later rollback.
    fn begin_roll_back(&mut self, target: Target) {
        let node = self.hit(target).into_iter().find(|node| self.may_be_rolled_back(*node));
        let (Some(node), true) = (node, self.is_all_well()) else {
            return self.queue.push(self.now.plus(ROLL_BACK_PAUSE), ScheduledEvent::Fault(Fault::RollBack { target }));
        };
        let image = self.machine(node).disk.image();
        let witnesses = self.witnesses(node);
        self.machine(node).fate = Fate::ToBeRolledBack { image, witnesses, went_on_at: None };
        let after = self.chance.between(50_000, 800_000);
        self.queue.push(self.now.plus(after), ScheduledEvent::RollBack(node));
    }

    /// Notes that a node relies on a sync of its disk.
    pub(crate) fn note_sync(&mut self, node: NodeId) {
        let now = self.now;
        let machine = self.machine(node);
        if let Fate::ToBeRolledBack { image, went_on_at: at @ None, .. } = &mut machine.fate
            && machine.disk.went_on_since(image)
        {
            *at = Some(now);
        }
    }

    /// Rolls back the disk of a node while it is off, if a peer has seen its later progress.
    pub(crate) fn roll_back(&mut self, node: NodeId) {
        let Fate::ToBeRolledBack { witnesses, went_on_at, .. } = &self.machines[&node].fate else { return };
        let are_there = *witnesses == self.witnesses(node) && self.healed_at.is_none();
        let is_seen =
            self.is_all_well() && went_on_at.is_some_and(|at| self.was_heard_since(at.plus(TOLD_WITHIN), node));
        if are_there && !is_seen {
            return self.queue.push(self.now.plus(ROLL_BACK_PAUSE), ScheduledEvent::RollBack(node));
        }
        let goes_on = are_there && self.may_be_rolled_back(node);
        let fate = std::mem::replace(&mut self.machine(node).fate, Fate::Honest);
        if let Fate::ToBeRolledBack { image, .. } = fate
            && goes_on
        {
            self.probes.leaders_rolled_back += u64::from(self.leader() == Some(node));
            self.put_disk_back(node, image);
        }
    }

    /// The peer processes that can detect a rollback of `node`.
    fn witnesses(&self, node: NodeId) -> Vec<(NodeId, u64)> {
        let peers = self.machines.iter().filter(|(id, machine)| **id != node && machine.process.is_some());
        peers.map(|(id, machine)| (*id, machine.incarnation)).collect()
    }

    /// Whether a peer has received a message that `node` sent after `at`, and thus all earlier ones.
    fn was_heard_since(&self, at: Instant, node: NodeId) -> bool {
        let processes = self.machines.values().filter_map(|machine| machine.process.as_ref());
        processes.filter_map(|process| process.heard.get(&node)).any(|heard| *heard > at)
    }

    /// Whether all nodes are running and connected.
    fn is_all_well(&self) -> bool {
        self.network.keeps_order()
            && self.running().len() == self.consortium.nodes.len()
            && self.network.pairs().iter().all(|(a, b)| self.network.is_clear(*a, *b))
            && self.machines.values().all(|machine| machine.paused_until <= self.now)
    }

    /// Whether a rolled-back node has not been refused yet. Other faults wait for that, because running peers must
    /// detect the rollback.
    pub(crate) fn is_rolling_back(&self) -> bool {
        self.machines.values().any(|machine| matches!(machine.fate, Fate::RolledBack))
    }

    /// Crashes a node, rolls back its disk, and restarts it.
    pub fn put_disk_back(&mut self, node: NodeId, image: crate::medium::Image) {
        self.trace.note(self.now, node, "is rolled back", &[]);
        self.probes.roll_backs += 1;
        self.switch_off(node, Ending::Process);
        let machine = self.machine(node);
        machine.disk.put_back(image);
        machine.fate = Fate::RolledBack;
        self.plan_start(50_000, node);
    }

    /// Crashes a node and adds an engine entry with a later view to its log. With it the node would win any election.
    pub fn forge(&mut self, node: NodeId) {
        self.trace.note(self.now, node, "has a host that forges", &[]);
        let view = self.status(node).map_or(View(0), |status| status.view);
        self.switch_off(node, Ending::Power);
        let machine = self.machine(node);
        machine.disk.forge_engine_entry(View(view.0 + FORGED_VIEWS_AHEAD));
        machine.fate = Fate::Forged;
        self.plan_start(50_000, node);
    }

    /// At most one disk is rolled back, and only if the others have a quorum.
    fn may_be_rolled_back(&self, node: NodeId) -> bool {
        let honest = |id: &NodeId| matches!(self.machines[id].fate, Fate::Honest);
        let others_honest = self.consortium.nodes.iter().filter(|id| **id != node).all(honest);
        others_honest && self.consortium.nodes.len() > 2
    }
}

/// How long it takes at most until all peers know of a sync, whatever the clocks.
const TOLD_WITHIN: u64 = 200_000;

/// How long a rollback waits before it checks again whether a peer would detect it.
const ROLL_BACK_PAUSE: u64 = 100_000;

/// How often a power loss follows a crash, in a million.
const POWER_FAILS_AFTER_PPM: u32 = 300_000;

/// How soon after the restart the power is lost: often before the first sync.
const POWER_FAILS_WITHIN: u64 = 300_000;

/// More than the number of views that the node may enter meanwhile, so that the forged entry differs from its own ones.
const FORGED_VIEWS_AHEAD: u64 = 100;
