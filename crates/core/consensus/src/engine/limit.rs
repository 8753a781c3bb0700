//! A limit on commits, for a node that needs more than a quorum's acknowledgements or a leader's word.
//!
//! The library has no such limit. It only raises its commit index, and acts on it in the next `Ready`. So the index is lowered again
//! before that. The engine then behaves as if it had not learned of the commit yet, which Raft allows at any time.

use synod_types::LogIndex;

use super::Raft;

/// The limit, and what it has held back.
#[derive(Debug, Default)]
pub(crate) struct CommitLimit {
    limit: Option<LogIndex>,
    /// The commit index after the last check. It never decreases.
    allowed: u64,
    held: Option<Held>,
}

/// The last entry that the engine would have committed.
#[derive(Clone, Copy, Debug)]
struct Held {
    index: u64,
    /// The term of the entry. A leader that lies may replace it without a new term of its own.
    entry_term: u64,
    /// The term of the engine at that time.
    term: u64,
}

impl CommitLimit {
    pub(super) const fn new(committed: u64) -> Self {
        Self { limit: None, allowed: committed, held: None }
    }
}

impl Raft {
    /// Takes back what the engine has committed beyond the limit.
    pub(crate) fn hold_commits(&mut self) {
        let replicated = self.replicated_index().0;
        let (limit, raft) = (&mut self.commit_limit, &mut self.raw.raft);
        let wanted = raft.raft_log.committed;
        limit.allowed = limit.limit.map_or(wanted, |index| wanted.min(index.0.max(limit.allowed)));
        if wanted > limit.allowed {
            let held = |entry_term| Held { index: replicated, entry_term, term: raft.term };
            limit.held = raft.raft_log.term(replicated).ok().map(held);
            raft.raft_log.committed = limit.allowed;
        }
    }

    /// See [`Status::replicated`](crate::Status::replicated).
    pub(super) fn replicated_index(&self) -> LogIndex {
        let raft = &self.raw.raft;
        let is_current = |held: &Held| held.term == raft.term && raft.raft_log.match_term(held.index, held.entry_term);
        LogIndex(raft.raft_log.committed.max(self.commit_limit.held.filter(is_current).map_or(0, |held| held.index)))
    }

    /// See [`Consensus::limit_commits`](crate::Consensus::limit_commits).
    pub(super) const fn set_commit_limit(&mut self, limit: Option<LogIndex>) {
        self.commit_limit.limit = limit;
    }

    /// See [`Consensus::commit`](crate::Consensus::commit).
    pub(super) fn commit_unasked(&mut self, index: LogIndex) {
        self.commit_limit.allowed = self.commit_limit.allowed.max(index.0);
        // The limit may have risen too.
        let wanted = self.replicated_index().max(index);
        if wanted.0 > self.raw.raft.raft_log.committed {
            self.raw.raft.raft_log.commit_to(wanted.0);
            self.settle();
        }
    }
}
