//! Disks that hang without an error, and continue later.

use synod_node::Event;
use synod_types::NodeId;

use crate::check::Checked;
use crate::disk::Stall;
use crate::world::{Local, ScheduledEvent, World};

/// After how many microseconds the host reports a read that does not return.
const READ_REPORTED_AFTER: u64 = 5_000_000;

impl World {
    /// Lets the disk of a node hang from its next step on. A restart does not end that.
    pub fn stall_disk(&mut self, node: NodeId) {
        self.trace.note(self.now, node, "has a disk that hangs", &[]);
        self.probes.disk_stalls += 1;
        self.stalls.entry(node).or_default();
    }

    /// Lets the disk of a node continue, if it hangs.
    pub fn resume_disk(&mut self, node: NodeId) {
        let Some(Stall { stuck }) = self.stalls.remove(&node) else { return };
        self.trace.note(self.now, node, "has a disk that continues", &[]);
        if stuck == Some(self.machines[&node].incarnation) {
            self.plan(0, node, Local::DiskStep);
            self.plan(0, node, Local::Done(Event::ReadsStalled(false)));
        }
    }

    /// Holds the step that is due, if the disk hangs. Returns whether it does.
    pub(crate) fn holds_disk_step(&mut self, node: NodeId) -> bool {
        let Some(stall) = self.stalls.get_mut(&node) else { return false };
        let machine = &self.machines[&node];
        stall.stuck = Some(machine.incarnation);
        if machine.disk.is_reading() {
            self.queue.push(self.now.plus(READ_REPORTED_AFTER), ScheduledEvent::ReadOverdue(node));
        }
        true
    }

    /// Tells the node if its disk thread is still stuck in a read.
    pub(crate) fn report_overdue_read(&mut self, node: NodeId) -> Checked {
        let machine = &self.machines[&node];
        let is_stuck = self.stalls.get(&node).is_some_and(|stall| stall.stuck == Some(machine.incarnation));
        if is_stuck && machine.disk.is_reading() && self.is_serving(node) {
            return self.event(node, Event::ReadsStalled(true));
        }
        Ok(())
    }
}
