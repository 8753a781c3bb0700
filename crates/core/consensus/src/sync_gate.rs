//! Holds back messages until the state behind them is synced.
//!
//! A follower's messages may depend on all state up to the `Ready` that contained them. They are sent after that state
//! is on disk.

use std::collections::VecDeque;

use raft::eraftpb::Message;

/// The messages held back, in order.
#[derive(Debug, Default)]
pub(crate) struct SyncGate {
    held: VecDeque<Held>,
}

#[derive(Debug)]
struct Held {
    number: u64,
    /// Whether this group needs a sync of its own.
    syncs: bool,
    messages: Vec<Message>,
}

impl SyncGate {
    /// Whether no message is waiting for a sync.
    pub fn is_open(&self) -> bool {
        self.held.is_empty()
    }

    /// Holds back `messages` until everything up to `number` is synced.
    pub fn hold(&mut self, number: u64, syncs: bool, messages: Vec<Message>) {
        assert!(syncs || !self.is_open(), "what needs no sync waits only behind what does");
        self.held.push_back(Held { number, syncs, messages });
    }

    /// Everything up to `number` is synced. Returns the last persisted `Ready` and the messages to send. `None` if
    /// there is nothing new.
    pub fn synced(&mut self, number: u64) -> Option<(u64, Vec<Message>)> {
        self.held.iter().find(|held| held.syncs && held.number == number)?;
        let mut released: Option<(u64, Vec<Message>)> = None;
        while let Some(held) =
            self.held.pop_front_if(|held| held.number <= number || (released.is_some() && !held.syncs))
        {
            let (last, messages) = released.get_or_insert((0, Vec::new()));
            *last = held.number;
            messages.extend(held.messages);
        }
        released
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to(node: u64) -> Vec<Message> {
        vec![Message { to: node, ..Message::default() }]
    }

    fn released(gate: &mut SyncGate, number: u64) -> Option<(u64, Vec<u64>)> {
        gate.synced(number).map(|(last, messages)| (last, messages.iter().map(|m| m.to).collect()))
    }

    #[test]
    fn messages_are_released_in_order_after_sync() {
        let mut gate = SyncGate::default();
        gate.hold(1, true, to(1));
        gate.hold(2, false, to(2));
        gate.hold(3, true, to(3));
        gate.hold(4, false, to(4));
        for never_asked_for in [0, 2, 4, 5, u64::MAX] {
            assert_eq!(released(&mut gate, never_asked_for), None);
        }
        assert_eq!(released(&mut gate, 1), Some((2, vec![1, 2])));
        assert_eq!(released(&mut gate, 1), None);
        assert!(!gate.is_open());
        assert_eq!(released(&mut gate, 3), Some((4, vec![3, 4])));
        assert!(gate.is_open());
    }
}
