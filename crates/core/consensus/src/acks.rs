//! Suppresses redundant acknowledgements.
//!
//! The engine answers every append. With one block in progress at a time, a separate append announces each commit
//! (`announce_commit`). Its answer only repeats the previous acknowledgement, and would make up a quarter of all
//! messages. This module suppresses that answer once. It answers a repeated announcement, so that a leader recovers
//! from a lost acknowledgement. If one sync releases several acknowledgements, only the last one is sent.

use raft::eraftpb::{Message, MessageType};
use synod_types::NodeId;

/// The last acknowledgement of this follower.
#[derive(Debug, Default)]
pub(crate) struct Acks {
    last: Option<Ack>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Ack {
    to: u64,
    term: u64,
    index: u64,
}

impl Acks {
    /// Whether `append` only announces the commit of the last acknowledged entry, so that no answer is needed. True at
    /// most once per acknowledgement, and never for an earlier leader, which must learn of `term`.
    pub fn is_announcement(&mut self, term: u64, append: &Message) -> bool {
        let acknowledged = Ack { to: append.from, term: append.term, index: append.index };
        let is_known = self.last == Some(acknowledged) && append.commit >= append.index && append.term == term;
        let is_announcement = append.msg_type == MessageType::MsgAppend && append.entries.is_empty() && is_known;
        if is_announcement {
            self.last = None;
        }
        is_announcement
    }

    /// Notes that `message` is sent.
    pub fn sent(&mut self, message: &Message) {
        if let Some(ack) = ack(message) {
            self.last = Some(ack);
        }
    }

    /// Messages to `node` may have been lost.
    pub fn unreachable(&mut self, node: NodeId) {
        self.last.take_if(|last| last.to == node.0);
    }
}

/// The acknowledgement in `message`, if there is one.
fn ack(message: &Message) -> Option<Ack> {
    let is_ack = message.msg_type == MessageType::MsgAppendResponse && !message.reject;
    is_ack.then_some(Ack { to: message.to, term: message.term, index: message.index })
}

/// Removes the answer to an announcement from `messages`.
pub(crate) fn drop_answer(messages: &mut Vec<Message>) {
    messages.pop_if(|message| ack(message).is_some());
}

/// Removes acknowledgements from `messages` that a later one includes.
pub(crate) fn drop_included(messages: &mut Vec<Message>) {
    let mut last: Option<Ack> = None;
    messages.reverse();
    messages.retain(|message| {
        let Some(ack) = ack(message) else { return true };
        let is_included =
            last.is_some_and(|last| (last.to, last.term) == (ack.to, ack.term) && last.index >= ack.index);
        if !is_included {
            last = Some(ack);
        }
        !is_included
    });
    messages.reverse();
}

#[cfg(test)]
mod tests {
    use raft::eraftpb::Entry;

    use super::*;

    fn acknowledgement(to: u64, term: u64, index: u64) -> Message {
        Message { msg_type: MessageType::MsgAppendResponse, to, term, index, ..Message::default() }
    }

    fn append(from: u64, term: u64, index: u64, commit: u64) -> Message {
        Message { msg_type: MessageType::MsgAppend, from, term, index, commit, ..Message::default() }
    }

    #[test]
    fn only_the_first_commit_announcement_needs_no_response() {
        let sent = || {
            let mut acks = Acks::default();
            acks.sent(&acknowledgement(1, 2, 9));
            acks
        };
        let mut acks = sent();
        assert!(acks.is_announcement(2, &append(1, 2, 9, 9)));
        assert!(!acks.is_announcement(2, &append(1, 2, 9, 9)), "it asks again");
        let with_entries = Message { entries: vec![Entry::default()].into(), ..append(1, 2, 9, 9) };
        for other in [append(3, 2, 9, 9), append(1, 3, 9, 9), append(1, 2, 8, 9), append(1, 2, 9, 8), with_entries] {
            assert!(!sent().is_announcement(2, &other), "{other:?}");
        }
        assert!(!sent().is_announcement(3, &append(1, 2, 9, 9)), "its leader is one of the past");
        let mut acks = sent();
        acks.unreachable(NodeId(3));
        acks.sent(&Message { reject: true, ..acknowledgement(1, 2, 4) });
        assert!(acks.is_announcement(2, &append(1, 2, 9, 9)));
        let mut acks = sent();
        acks.unreachable(NodeId(1));
        assert!(!acks.is_announcement(2, &append(1, 2, 9, 9)), "the acknowledgement may be lost");
    }

    #[test]
    fn only_the_last_of_several_acknowledgements_is_sent() {
        let refusal = Message { reject: true, ..acknowledgement(1, 2, 8) };
        let mut messages =
            vec![acknowledgement(1, 2, 8), refusal.clone(), acknowledgement(1, 2, 9), acknowledgement(1, 2, 9)];
        drop_included(&mut messages);
        assert_eq!(messages, [refusal, acknowledgement(1, 2, 9)]);
        let different = [acknowledgement(1, 2, 9), acknowledgement(3, 4, 5)];
        let mut messages = different.to_vec();
        drop_included(&mut messages);
        assert_eq!(messages, different);
    }
}
