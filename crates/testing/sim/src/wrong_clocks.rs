//! Runs in which the time has a true value: clients sign with it, nodes compare their clocks, and one machine's clock may be wrong.
//!
//! The wrong clock stays wrong when the other faults end, and the cluster must then serve every write.

use synod_node::Event;
use synod_types::tolerances::CLOCK_COMPARISON_INTERVAL;
use synod_types::{NodeId, Time};

use crate::check::history::Asked;
use crate::check::{Checked, violated};
use crate::clock::Clock;
use crate::sabotage::Sabotage;
use crate::swarm::ClockFault;
use crate::world::{Local, World};

/// The property that a cluster violates if one wrong clock or one lie about the time makes a client give up.
pub const NO_CLOCK_STOPS_WRITES: &str = "no single clock stops writes";

/// A short turn, with the change of the leader.
const TURN_MICROSECONDS: u64 = 3_000_000;

impl World {
    /// Sets the system clock of a machine wrong by `seconds`.
    ///
    /// # Panics
    /// If the run has no true time, or a wrong clock already.
    pub fn set_wrong_clock(&mut self, node: NodeId, kind: ClockFault, seconds: i64) {
        assert!(self.swarm.has_true_time && self.host_clocks.wrong.is_none(), "a run has one wrong clock at a time");
        self.probes.wrong_clocks += 1;
        self.host_clocks.wrong = Some((node, seconds * 1_000_000));
        match kind {
            ClockFault::AtStart => self.crash_for(node, 1_000),
            ClockFault::HostJumps => {}
            ClockFault::NodeJumps => {
                self.machine(node).clock.ahead += seconds * 1_000_000;
                // The jump makes the timer of the comparison expire too.
                self.plan(0, node, Local::CompareClocks { repeats: false });
            }
        }
    }

    /// Sets the wrong system clock right. Its node keeps running.
    pub fn correct_clock(&mut self) {
        self.host_clocks.wrong = None;
    }

    /// The monotonic clock of a process that starts on `node`, if a correct machine has the clock `correct`.
    pub(crate) fn clock_at_start(&self, node: NodeId, correct: Clock) -> Clock {
        Clock { ahead: correct.ahead + self.host_error(node), ..correct }
    }

    fn host_error(&self, node: NodeId) -> i64 {
        self.host_clocks.wrong.filter(|(wrong, _)| *wrong == node).map_or(0, |(_, micros)| micros)
    }

    /// Tells a node the time of its host, as the enclave does. A run is too short for the slew to matter.
    pub(crate) fn compare_clocks(&mut self, node: NodeId, repeats: bool) -> Checked {
        if !self.swarm.has_true_time || self.swarm.sabotage == Some(Sabotage::ComparesNoClocks) {
            return Ok(());
        }
        let now = self.now;
        let host = Clock { ahead: self.host_error(node), gains_ppm: 0 }.shows(now);
        let local = self.machine(node).shows(now);
        let Some(process) = self.process(node) else { return Ok(()) };
        process.node.compare_clocks(local, host);
        if repeats {
            self.plan(CLOCK_COMPARISON_INTERVAL.as_micros() as u64, node, Local::CompareClocks { repeats });
        }
        self.event(node, Event::Timeout)
    }

    /// The network's time as `node` knows it.
    pub(crate) fn network_time(&self, node: NodeId) -> Time {
        let machine = &self.machines[&node];
        let local = machine.clock.shows(self.now);
        machine.process.as_ref().map_or(local, |process| process.node.network_time(local))
    }

    /// The time with which a client signs a request for `node`, and the time with which the node plans it.
    pub(crate) fn request_times(&self, node: NodeId) -> (Time, Time) {
        if !self.swarm.has_true_time {
            // No clock is the right one, so clients have that of the leader.
            let time = self.network_time(self.leader().unwrap_or(node)).max(self.latest_block);
            return (time, time);
        }
        let committed = self.machines[&node].process.as_ref().map_or(Time(0), |process| process.block_time);
        (Clock::default().shows(self.now), self.network_time(node).max(committed))
    }

    /// Where voters take turns, runs until the node with the wrong clock or the liar begins one. That is its chance to do harm.
    pub(crate) fn await_turn_of_wrong_time(&mut self) -> Checked {
        if !self.swarm.has_true_time || !self.swarm.rules.is_cosigned() {
            return Ok(());
        }
        let wrong = self.host_clocks.wrong.map(|(node, _)| node);
        let Some(node) = wrong.or(self.liars.keys().next().copied()) else { return Ok(()) };
        self.run_while_not(TURN_MICROSECONDS, |world| world.leader().is_some_and(|leader| leader != node))?;
        self.run_while_not(self.swarm.nodes * TURN_MICROSECONDS, |world| world.leader() == Some(node))?;
        Ok(())
    }

    /// Checks that the requests from the number `first` on were served before their clients gave up.
    pub(crate) fn check_progress_despite_clocks(&self, first: usize) -> Checked {
        let is_unserved = |asked: &&Asked| {
            self.swarm.has_true_time && self.consortium.is_actor(asked.actor.id) && asked.answer.is_none()
        };
        match self.history.asked()[first..].iter().find(is_unserved) {
            Some(asked) => violated(
                NO_CLOCK_STOPS_WRITES,
                format!("request {} got no result; {}", asked.request_id, self.summary()),
            ),
            None => Ok(()),
        }
    }
}
