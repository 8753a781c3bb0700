//! Other quorums than majorities, around an engine that counts only those.
//!
//! While members have chosen a [`QuorumRule`], this module decides what is committed, and holds back granted votes until they are
//! a quorum. Such a quorum always includes the engine's majority.
//!
//! # Changes
//! A rule is in the log, like the voters. A commit or an election needs a quorum of *every* rule and set of voters from the
//! committed entry to the end of the log, as in joint consensus (Raft dissertation, section 4.3). A candidate that lacks a
//! committed entry thus shares a rule and its voters with the commit of the first entry that it lacks.
//!
//! A promotion is the exception, because the new voter may not know of it, and then can neither lead nor vote for a shorter log.
//! Elections therefore ignore a pending promotion until a block with transactions follows it. Up to the commit of that block,
//! commits take a majority, which overlaps with every majority of the earlier voters (section 4.1).

use std::collections::{BTreeMap, BTreeSet};

use raft::StateRole;
use raft::eraftpb::{Message, MessageType};
use synod_types::boundary::LogRecord;
use synod_types::{ConfigurationStep, NodeId, QuorumRule};

use super::Raft;
use crate::status::Status;

/// The rules, and the state of an election under them.
#[derive(Debug, Default)]
pub(crate) struct FlexibleQuorums {
    /// The rules from the committed entry to the end of the log. Empty if all are majorities.
    pub(super) rules: Vec<QuorumRule>,
    /// Whether a block with transactions is known to be committed after the last promotion.
    is_settled: bool,
    /// The granted votes of the current round that the engine has not seen.
    votes: BTreeMap<NodeId, Message>,
}

impl Raft {
    /// See [`Consensus::set_quorum_rules`](crate::Consensus::set_quorum_rules).
    pub(super) fn follow_rules(&mut self, mut rules: Vec<QuorumRule>) {
        if rules.iter().all(QuorumRule::is_majority) {
            rules.clear();
        }
        // No node has a group, so the engine then commits only what all voters have (`majority.rs`, `committed_index`).
        self.raw.raft.enable_group_commit(!rules.is_empty());
        self.quorums.rules = rules;
        self.settle();
    }

    /// As leader, commits what the quorums of the rules have stored.
    pub(crate) fn commit_by_rules(&mut self) {
        let raft = &self.raw.raft;
        // Under a limit, the same entries would be committed, announced and taken back without end.
        let committed = self.replicated_index().0;
        if self.quorums.rules.is_empty() || raft.state != StateRole::Leader || committed == raft.raft_log.last_index() {
            return;
        }
        let matched = |node: NodeId| raft.prs().get(node.0).map_or(0, |progress| progress.matched);
        let voter_sets = self.voter_sets(|_| true);
        let majority = (!self.quorums.is_settled || self.is_promoting()).then(QuorumRule::default);
        let commits = |index: &u64| {
            let mut rules = self.quorums.rules.iter().chain(&majority);
            rules.all(|rule| voter_sets.iter().all(|voters| rule.commits(voters, |node| matched(node) >= *index)))
        };
        let mut indexes: Vec<_> =
            self.configuration.members().map(matched).filter(|index| *index > committed).collect();
        indexes.sort_unstable();
        if let Some(&index) = indexes[..indexes.partition_point(commits)].last() {
            let raft = &mut self.raw.raft;
            // This refuses an entry of an earlier view (section 3.6.2).
            if raft.r.raft_log.maybe_commit(index, raft.r.term) && raft.should_bcast_commit() {
                raft.bcast_append();
            }
        }
    }

    /// Notes committed entries, in order.
    pub(crate) fn note_committed(&mut self, records: &[LogRecord]) {
        for record in records {
            let is_promotion =
                self.change_at(record.index).is_some_and(|change| change.step == ConfigurationStep::Promote);
            self.quorums.is_settled = !is_promotion && (self.quorums.is_settled || record.count > 0);
        }
    }

    /// Whether `message` grants a vote that [`Self::count_vote`] must see in place of the engine.
    pub(crate) fn is_held_back(&self, message: &Message) -> bool {
        let raft = &self.raw.raft;
        let is_awaited = match (raft.state, message.msg_type) {
            (StateRole::PreCandidate, MessageType::MsgRequestPreVoteResponse) => message.term >= raft.term,
            (StateRole::Candidate, MessageType::MsgRequestVoteResponse) => message.term == raft.term,
            _ => false,
        };
        is_awaited && !message.reject && !self.quorums.rules.is_empty()
    }

    /// Holds a granted vote, and passes all of them on once they are a quorum.
    pub(crate) fn count_vote(&mut self, vote: Message) {
        self.quorums.votes.insert(NodeId(vote.from), vote);
        let has_voted = |node| node == self.id || self.quorums.votes.contains_key(&node);
        let voter_sets = self.electors();
        if self.quorums.rules.iter().all(|rule| voter_sets.iter().all(|voters| rule.elects(voters, has_voted))) {
            for vote in std::mem::take(&mut self.quorums.votes).into_values() {
                self.raw.step(vote).expect("the engine accepts admitted messages");
            }
        }
    }

    /// Begins a round if the engine's new `messages` request votes, and also asks the learners whose votes are needed.
    pub(crate) fn begin_election(&mut self, messages: &mut Vec<Message>) {
        let asks = |it: &&Message| matches!(it.msg_type, MessageType::MsgRequestVote | MessageType::MsgRequestPreVote);
        let Some(request) = messages.iter().rfind(asks).cloned() else { return };
        self.quorums.votes.clear();
        if !self.quorums.rules.is_empty() {
            let electors: BTreeSet<_> = self.electors().into_iter().flatten().collect();
            let learners = electors.difference(&self.configuration.voters);
            messages.extend(learners.map(|learner| Message { to: learner.0, ..request.clone() }));
        }
    }

    pub(super) fn is_promoting(&self) -> bool {
        self.raw.store().log.changes_under_way().any(|change| change.step == ConfigurationStep::Promote)
    }

    /// The sets of voters of which a candidate needs a quorum.
    fn electors(&self) -> Vec<BTreeSet<NodeId>> {
        let log = &self.raw.store().log;
        self.voter_sets(|index| {
            log.change_at(index).is_some_and(|change| change.step != ConfigurationStep::Promote)
                || log.next_seqno_after(index) < log.next_seqno_after(log.last())
        })
    }

    /// The current voters, and those after each pending change whose index `counts`.
    fn voter_sets(&self, counts: impl Fn(u64) -> bool) -> Vec<BTreeSet<NodeId>> {
        let log = &self.raw.store().log;
        let after = |index| log.configuration_at(&self.start, index).expect("each change was checked").voters;
        let pending = log.indexes_of_changes_under_way().filter(|index| counts(*index)).map(after);
        std::iter::once(self.configuration.voters.clone()).chain(pending).collect()
    }
}
