//! Honest nodes on a network that needs no time.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use synod_node::Role;
use synod_types::{NodeId, Time};

use super::machine::{Input, Machine};

pub struct Cluster {
    pub machines: BTreeMap<NodeId, Machine>,
    pub now: Time,
    /// All inputs so far, each with its receiver.
    pub history: Vec<(NodeId, Time, Input)>,
    in_flight: VecDeque<(NodeId, Input)>,
}

impl Cluster {
    /// Connects machines that have started.
    pub fn new(now: Time, machines: impl IntoIterator<Item = Machine>) -> Self {
        let machines: BTreeMap<_, _> = machines.into_iter().map(|machine| (machine.id, machine)).collect();
        let mut in_flight = VecDeque::new();
        for node in machines.keys() {
            let peers = machines.keys().filter(|peer| *peer != node);
            in_flight.extend(peers.map(|peer| (*node, Input::Connected(*peer))));
        }
        Self { machines, now, history: Vec::new(), in_flight }
    }

    pub fn leader(&self) -> Option<NodeId> {
        let leads = |machine: &&Machine| machine.node.as_ref().is_some_and(|node| node.status().role == Role::Leader);
        self.machines.values().find(leads).map(|machine| machine.id)
    }

    pub fn send(&mut self, node: NodeId, input: Input) {
        self.in_flight.push_back((node, input));
    }

    /// Runs until `is_done` holds and no message is in flight, for at most `limit`. Returns whether it holds.
    pub fn run_until(&mut self, limit: Duration, is_done: impl Fn(&Self) -> bool) -> bool {
        let end = self.now.after(limit);
        loop {
            while let Some((node, input)) = self.in_flight.pop_front() {
                self.deliver(node, input);
            }
            if is_done(self) {
                return true;
            }
            let timeouts = self.machines.values().filter_map(|it| Some((it.node.as_ref()?.poll_timeout()?, it.id)));
            let Some((due, node)) = timeouts.min().filter(|(due, _)| *due <= end) else { return false };
            self.now = self.now.max(due);
            self.deliver(node, Input::Timeout);
        }
    }

    fn deliver(&mut self, node: NodeId, input: Input) {
        let Some(machine) = self.machines.get_mut(&node) else { return };
        self.history.push((node, self.now, input.clone()));
        machine.handle(self.now, input);
        self.in_flight.extend(machine.sent.drain(..).map(|(to, bytes)| (to, Input::Message { from: node, bytes })));
    }
}
