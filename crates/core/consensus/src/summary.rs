//! What a message says about the log of its sender.
//!
//! Raft identifies an entry by its index and view. A leader that lies can give two entries the same ones, so the node compares
//! the content of logs as well, with digests and signatures beside these messages.

use synod_types::{Decode, Decoder, LogIndex, View};

use crate::format::{FORMAT, PeerMessage, VoteKind};

/// The part of a message that the node checks before `admit`. Reading it does not decode entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Summary {
    /// The sender's entries follow its entry `after`.
    Append {
        /// The previous entry.
        after: LogIndex,
        /// The view of that entry.
        after_view: View,
    },
    /// The sender claims to lead.
    Heartbeat {
        /// Its view.
        view: View,
    },
    /// The sender has synced the receiver's log up to `index`.
    Accepted {
        /// The last entry.
        index: LogIndex,
    },
    /// The sender is a candidate.
    VoteRequest {
        /// The view in which it has voted for itself; `None` for a pre-vote.
        view: Option<View>,
    },
    /// The sender votes for the receiver. Not for pre-votes.
    Vote {
        /// The view of the vote.
        view: View,
    },
    /// Any other message, or a malformed one.
    Other,
}

impl Summary {
    /// The summary of a message from [`crate::Effect::Send`].
    pub fn of(message: &[u8]) -> Self {
        if let Some(fields) = message.strip_prefix(&[FORMAT, APPEND]) {
            let mut input = Decoder::new(fields);
            return match (View::decode(&mut input), LogIndex::decode(&mut input), View::decode(&mut input)) {
                (Ok(_), Ok(after), Ok(after_view)) => Self::Append { after, after_view },
                _ => Self::Other,
            };
        }
        match PeerMessage::from_bytes(message) {
            Ok(PeerMessage::Heartbeat { view, .. }) => Self::Heartbeat { view },
            Ok(PeerMessage::AppendAccepted { index, .. }) => Self::Accepted { index },
            Ok(PeerMessage::VoteRequest { view, kind, .. }) => {
                Self::VoteRequest { view: (kind != VoteKind::PreVote).then_some(view) }
            }
            Ok(PeerMessage::VoteResponse { view, kind, granted: true, .. }) if kind != VoteKind::PreVote => {
                Self::Vote { view }
            }
            _ => Self::Other,
        }
    }
}

/// The kind of [`PeerMessage::Append`].
const APPEND: u8 = 1;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_are_summarised_without_their_entries() {
        let (after, after_view) = (LogIndex(7), View(2));
        let append = PeerMessage::Append { view: View(3), after, after_view, commit: LogIndex(5), entries: Vec::new() };
        assert_eq!(Summary::of(&append.to_bytes()), Summary::Append { after, after_view });
    }

    #[test]
    fn only_granted_and_binding_votes_are_votes() {
        let view = View(3);
        let summary = |kind, granted| {
            let response = PeerMessage::VoteResponse { view, kind, granted, commit: LogIndex(1), commit_view: View(1) };
            Summary::of(&response.to_bytes())
        };
        assert_eq!(summary(VoteKind::Vote, true), Summary::Vote { view });
        assert_eq!([summary(VoteKind::Vote, false), summary(VoteKind::PreVote, true)], [Summary::Other; 2]);
    }
}
