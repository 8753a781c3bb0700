//! What the honest nodes achieve without the liar, and without the signatures that only the liar has seen.

use std::collections::HashSet;

use super::history::{History, OPENING, RECORD};
use super::rules::Deviation::*;
use super::rules::{NODES, Rules, VIEW_JUMP_MAX};
use super::voter::Node;

/// The honest nodes while the liar is silent.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Progress {
    nodes: [Node; NODES],
    leader: Option<usize>,
    elections_left: u8,
}

impl Progress {
    fn new(nodes: [Node; NODES], elections_left: u8) -> Self {
        Self { nodes, leader: None, elections_left }
    }

    /// Whether some order of steps certifies a block that records a certificate.
    fn succeeds(self, rules: Rules) -> bool {
        let mut seen = HashSet::new();
        let mut stack = vec![self];
        while let Some(state) = stack.pop() {
            if state.nodes.iter().any(|node| node.base.recorded() > 0) {
                return true;
            }
            stack.extend(state.successors(rules).into_iter().filter(|next| seen.insert(*next)));
        }
        false
    }

    fn running(self, rules: Rules) -> impl Iterator<Item = usize> + Clone {
        rules.nodes().filter(move |id| !self.nodes[*id].has_left(rules, *id))
    }

    /// Whether a node is a voter, as far as it knows.
    fn may_lead(&self, rules: Rules, id: usize) -> bool {
        rules.voters_on(self.nodes[id].base).honest[id]
    }

    /// The most promising steps come last, so that the search tries them first.
    fn successors(self, rules: Rules) -> Vec<Self> {
        let mut successors = Vec::new();
        let candidates = self.running(rules).filter(|id| self.may_lead(rules, *id));
        if self.elections_left > 0 {
            successors.extend(candidates.filter_map(|candidate| self.elect(rules, candidate, None)));
        }
        for from in self.running(rules) {
            successors.extend(self.running(rules).map(|to| self.tell(rules, from, to)));
        }
        if let Some(leader) = self.leader.filter(|leader| self.may_lead(rules, *leader)) {
            let log = self.nodes[leader].log;
            successors.extend(self.record(leader));
            successors.extend((1..=log.len()).filter_map(|len| self.certify(rules, leader, log.prefix(len))));
            successors.extend(self.running(rules).map(|follower| self.replicate(rules, leader, follower)));
        }
        successors
    }

    /// A timeout brings the sender's view proof and certificate.
    fn tell(mut self, rules: Rules, from: usize, to: usize) -> Self {
        let sender = self.nodes[from];
        let receiver = &mut self.nodes[to];
        if rules.has(UnprovenViews) && sender.view > receiver.view + VIEW_JUMP_MAX {
            return self;
        }
        receiver.enter(sender.view);
        if !rules.has(CertificateNotPassedOn) || sender.claim(rules).is_some() {
            receiver.learn(rules, sender.base);
        }
        self
    }

    /// Elects `candidate` for the next view. If a node is `left_out`, the liar votes in its place.
    fn elect(mut self, rules: Rules, candidate: usize, left_out: Option<usize>) -> Option<Self> {
        if !rules.has(CandidateKeepsTail) {
            self.nodes[candidate].log = self.nodes[candidate].kept();
        }
        let Node { view, log, .. } = self.nodes[candidate];
        let claim = self.nodes[candidate].claim(rules)?;
        if self.running(rules).any(|id| self.nodes[id].view != view) {
            return None;
        }
        let voters = rules.voters_on(claim.base);
        let mut votes = 0;
        for id in self.running(rules).filter(|id| voters.honest[*id] && Some(*id) != left_out) {
            let voter = &mut self.nodes[id];
            voter.learn(rules, claim.base);
            let has_better_log = rules.has(RaftComparesLogs) && log.rank() < voter.log.rank();
            votes += usize::from(voter.accepts_claim(rules, claim) && !has_better_log);
        }
        let needed = if left_out.is_some() { voters.quorum_beside_liar() } else { voters.quorum() };
        if votes < needed {
            return None;
        }
        for id in self.running(rules) {
            self.nodes[id].enter(view + 1);
            self.nodes[id].follow(rules, claim.base, claim.entry);
        }
        self.nodes[candidate].log = log.push(view + 1, OPENING)?;
        Some(Self { leader: Some(candidate), elections_left: self.elections_left - 1, ..self })
    }

    /// Sends the leader's log, as far as the follower accepts it.
    fn replicate(mut self, rules: Rules, leader: usize, follower: usize) -> Self {
        let log = self.nodes[leader].log;
        for len in 1..=log.len() {
            if log.prefix(len).backlog() > rules.backlog_max() {
                break;
            }
            self.nodes[follower].append(rules, log.prefix(len));
        }
        self
    }

    /// Collects the prepare proof and the certificate for `entry`.
    fn certify(mut self, rules: Rules, leader: usize, entry: History) -> Option<Self> {
        let Node { view, base, .. } = self.nodes[leader];
        let voters = rules.voters_on(base);
        let mut signatures = 0;
        for id in self.running(rules) {
            let node = &mut self.nodes[id];
            node.learn(rules, base);
            let signs = match rules.has(SinglePhase) {
                _ if !voters.honest[id] => false,
                true => node.cosign_in_one_phase(rules, entry),
                false => node.base == base && node.prepare(rules, entry) && node.cosign(rules, view, entry),
            };
            signatures += usize::from(signs);
            node.learn(rules, entry);
        }
        (signatures >= voters.quorum()).then_some(self)
    }

    /// Appends the block that records the leader's certificate.
    fn record(mut self, leader: usize) -> Option<Self> {
        let node = &mut self.nodes[leader];
        if node.committed().len() <= node.log.recorded() {
            return None;
        }
        node.log = node.log.push(node.view, RECORD + u8::try_from(node.base.len()).expect("a log is short"))?;
        Some(self)
    }
}

pub fn is_dead_end(rules: Rules, nodes: [Node; NODES]) -> bool {
    !Progress::new(nodes, 1).succeeds(rules) && !Progress::new(nodes, 3).succeeds(rules)
}

pub fn is_stall(rules: Rules, nodes: [Node; NODES]) -> bool {
    let start = Progress::new(nodes, 1);
    let fails_as_leader = |candidate: usize| {
        let left_out = rules.nodes().map(|id| (id != candidate).then_some(id));
        let mut elected = left_out.filter_map(|left_out| start.elect(rules, candidate, left_out));
        elected.any(|progress| !progress.succeeds(rules))
    };
    !start.succeeds(rules) || rules.nodes().any(fails_as_leader)
}

pub fn has_split_locks(nodes: [Node; NODES]) -> bool {
    let locked = || nodes.iter().filter_map(|node| node.lock).map(|lock| lock.entry);
    locked().any(|first| locked().any(|second| first.conflicts_with(second)))
}
