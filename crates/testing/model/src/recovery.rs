//! What the honest nodes achieve once the liars fall silent, and the network delivers every message at once.

use std::collections::VecDeque;

use synod_agreement::{Message, Output};
use synod_types::{NodeId, View};

use crate::node::{Event, Node};
use crate::replica::ELECTION_TIMEOUT;

/// The clocks advance in steps of this part of an election timeout, which is how often the agreement repeats its messages.
const TICKS_PER_TIMEOUT: u32 = 4;

/// How long a recovery may take, in election timeouts: five times the longest wait for a certificate before it doubles.
const TIMEOUTS_MAX: u32 = 60;

/// Whether each of the `nodes` gets the certificate of a fresh entry, before they have won more than `elections_max` later views.
pub fn succeeds(nodes: Vec<Node<'_>>, elections_max: usize) -> bool {
    let first_view = nodes.iter().map(Node::view).max().expect("a case has honest nodes");
    let mut recovery = Recovery { nodes, in_flight: VecDeque::new(), first_view, elections: 0 };
    for _ in 0..TIMEOUTS_MAX * TICKS_PER_TIMEOUT {
        while recovery.deliver() || recovery.sync() || recovery.replicate() {
            if recovery.elections > elections_max {
                return false;
            }
            if recovery.nodes.iter().all(|node| node.base().has_fresh_entry()) {
                return true;
            }
        }
        recovery.tick();
    }
    false
}

struct Recovery<'n> {
    nodes: Vec<Node<'n>>,
    /// Each message with the position of its receiver, and its sender.
    in_flight: VecDeque<(usize, NodeId, Message)>,
    /// Elections up to this view do not count, because the liars may have spoken in the name of its owner.
    first_view: View,
    elections: usize,
}

impl Recovery<'_> {
    /// Delivers one message. Returns whether there was one.
    fn deliver(&mut self) -> bool {
        let Some((receiver, sender, message)) = self.in_flight.pop_front() else { return false };
        self.handle(receiver, &Event::Receive(vec![(sender, message)]));
        true
    }

    /// Completes one write. Returns whether there was one.
    fn sync(&mut self) -> bool {
        let Some(writer) = self.nodes.iter().position(Node::is_writing) else { return false };
        self.handle(writer, &Event::Sync);
        true
    }

    /// Lets each leader append its fresh entry, and send its log to its followers. Returns whether a log has changed.
    fn replicate(&mut self) -> bool {
        let leaders = self.nodes.iter().filter(|node| node.is_leading());
        let offers =
            Vec::from_iter(leaders.map(|node| (node.view(), node.id(), node.log().with_fresh_entry(node.view()))));
        let mut has_changed = false;
        for (view, leader, log) in offers {
            for receiver in 0..self.nodes.len() {
                let node = &self.nodes[receiver];
                if node.view() == view && node.leader() == Some(leader) && node.log() != log {
                    self.handle(receiver, &Event::Replicate(log));
                    has_changed |= self.nodes[receiver].log() == log;
                }
            }
        }
        has_changed
    }

    fn tick(&mut self) {
        for position in 0..self.nodes.len() {
            let time = self.nodes[position].time_after(ELECTION_TIMEOUT / TICKS_PER_TIMEOUT);
            self.handle(position, &Event::WaitUntil(time));
        }
    }

    fn handle(&mut self, position: usize, event: &Event) {
        let sender = self.nodes[position].id();
        for output in self.nodes[position].handle(event).outputs {
            match output {
                Output::Send(to, message) | Output::Detour(to, message) => self.send(sender, &message, |id| id == to),
                Output::Broadcast(message) => {
                    let is_won = matches!(&message, Message::Elected(won) if won.claim.round.view > self.first_view);
                    self.elections += usize::from(is_won);
                    self.send(sender, &message, |id| id != sender);
                }
                Output::Certified(_) | Output::Resign(_) | Output::ReadsConfirmed(_) => {}
            }
        }
    }

    fn send(&mut self, sender: NodeId, message: &Message, is_receiver: impl Fn(NodeId) -> bool) {
        let receivers = self.nodes.iter().enumerate().filter(|(_, node)| is_receiver(node.id()));
        self.in_flight.extend(receivers.map(|(position, _)| (position, sender, message.clone())));
    }
}
